"""Turn the warnings of a cluster's newest backup into findings of the cluster, with one finding for each cause.

The warnings that foretell or show an outage:

- `certificate_expires`: A control-plane certificate expires within 30 days. The node needs `openssl`. Certificates that
  renew themselves are not checked: kubelet's and OpenShift's. K3s and RKE2 renew theirs only when they restart, so they
  are checked.
- `wal_too_short`: etcd's write-ahead log covers less time than the cluster's schedule, or its group's, leaves between
  backups, and continuous backup is off. It is checked only if Holdfast runs commands on the nodes.
- `corrupt_alarm`: etcd has a CORRUPT alarm, or its members' revisions disagree. If it is known which member is wrong,
  the snapshot comes from another; otherwise from the one with the highest revision.
- `database_near_quota`: The database file has reached 80 % of etcd's quota. Before etcd 3.6, the quota is known only if
  Holdfast runs commands on the nodes.
- `nospace_alarm`: etcd has reached its quota, and rejects writes.
- `etcd_clusters_differ`: Nodes run separate etcds under the same ids. The backup has the data of the majority, or else
  of the one with the highest revision.

A lost quorum, a NOSPACE or CORRUPT alarm and a split cluster make `holdfast status` exit 1, and raise
`ClusterDegradedAlarm`. These findings end with the next backup that does not have them.
"""

from collections.abc import Sequence

from holdfast.models.backup import ClusterWarning
from holdfast.models.plan import Finding, info, refuse, warn

# etcd is down, rejects writes or serves wrong data. These need attention, and raise an alarm.
DEGRADED_CODES = ("quorum_lost", "nospace_alarm", "corrupt_alarm", "etcd_clusters_differ")
# What would block a restore: a fault, or a set-up that someone chose (restore/plan/rules/rehearsal.py).
RESTORE_BLOCKED, RESTORE_LIMITED = "restore_blocked", "restore_limited"
NO_CLUSTER = "backup_without_cluster"
_HINT = "Find the cause: holdfast member status ID"
# Warnings that only restate another.
_SYMPTOMS = {
    "quorum_lost": ("endpoint_failed", "member_cut_off"),
    "nospace_alarm": ("database_near_quota",),
}


def warning_findings(warnings: Sequence[ClusterWarning], when: str) -> list[Finding]:
    symptoms = {code for each in warnings for code in _SYMPTOMS.get(each.code, ())}
    by_code: dict[str, list[ClusterWarning]] = {}
    for each in warnings:
        if each.code not in symptoms:
            by_code.setdefault(each.code, []).append(each)
    findings = []
    for code, same in by_code.items():
        finding = info if code == RESTORE_LIMITED else warn
        finding = refuse if code in DEGRADED_CODES else finding
        text = f"{'; '.join(each.text for each in same)} ({when})"
        steps = len(same) - 1 + sum(each.escalation for each in same)
        hints = [each.hint for each in same] if code == RESTORE_BLOCKED else [same[0].hint]  # each has its own cure
        findings.append(finding(code, text, " ".join(hints) or _HINT).escalated(steps))
    return findings

"""Checks of etcd before a backup. Most only warn, because an unhealthy cluster needs a backup more than any other.

A lost quorum only causes a warning, as do an etcd release with a known bug, and a client certificate of Holdfast's that
expires within 14 days.
"""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta

from holdfast.backup.rules.corruption import alarmed_members, corrupt_members, has_unattributed_corruption
from holdfast.backup.rules.member_choice import quorum_lost
from holdfast.backup.rules.node_findings import sort_findings
from holdfast.catalogue.rules.cluster_findings import RESTORE_LIMITED
from holdfast.common.text.figures import human_bytes, plural
from holdfast.models.backup import ClusterWarning
from holdfast.models.etcd import EtcdFacts, Member, MemberStatus
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.runs.rules.etcd_versions import fixed_in, known_bugs, upgrade_prerequisite
from holdfast.runs.rules.node_facts import ETCD_CLUSTERS_DIFFER

# etcd's own suggested maximum. Above this size, restores and restarts become slow.
LARGE_DATABASE_BYTES = 8 * 1024**3
# Report a database if more than this fraction of it is free pages, because snapshots include them.
MAX_FREE_FRACTION = 0.5
# Warn at this fraction of the quota. etcd rejects writes once the quota is reached.
NEAR_QUOTA = 0.8
# Free pages are not worth reporting in a database smaller than this.
SMALL_DATABASE_BYTES = 64 * 1024**2

# Warn this long before Holdfast's client certificate expires, in case the operator is on holiday. Unlike kubeadm's
# certificates, this one is not renewed automatically.
EXPIRY_WARNING_PERIOD = timedelta(days=14)
CONTROL_PLANE_WARNING_PERIOD = timedelta(days=30)


def backup_findings(facts: EtcdFacts, *, through_nodes: bool = False) -> tuple[Finding, ...]:
    """Check etcd. Findings are sorted by level, then in the order of the checks.

    `through_nodes` means that etcd was queried by commands on the nodes, so members need no configured endpoint.
    """
    if facts.is_sqlite:
        return ()
    checks = (
        _quorum,
        _partitioned_members,
        _failures,
        _nospace,
        _corrupt,
        _client_certificate,
        _known_bugs,
        _quota,
        _large_database,
        _mixed_versions,
        _learners,
        _free_pages,
        _members_without_endpoint,
        _unstarted_members,
    )
    findings = [
        finding
        for check in checks
        for finding in check(facts)
        if not (through_nodes and check is _members_without_endpoint)
    ]
    return sort_findings(findings)


def cluster_warnings(findings: Sequence[Finding], cluster_id: str) -> tuple[ClusterWarning, ...]:
    """Return the findings that a backup's manifest records for `holdfast status`."""
    return tuple(
        ClusterWarning(
            code=each.code,
            text=each.text,
            hint=each.hint.replace("status ID", f"status {cluster_id}"),
            escalation=each.escalation,
        )
        for each in findings
        if each.level == "warn" or each.code == RESTORE_LIMITED
    )


def _quorum(facts: EtcdFacts) -> Iterator[Finding]:
    if facts.statuses and quorum_lost(facts):
        yield warn(
            "quorum_lost",
            "no member has a leader: the quorum is lost, or an election is running. The snapshot holds one member's "
            "state and may lack the latest writes",
            "Keep this backup: it may be the newest state available. To find the cause: holdfast member status ID",
        )


def _partitioned_members(facts: EtcdFacts) -> Iterator[Finding]:
    leaderless = [status for status in facts.statuses if status.leader_id == "0"]
    if leaderless and not quorum_lost(facts):
        yield warn(
            "member_cut_off",
            f"{_labels(facts, leaderless)} cannot see a leader, although other members can",
            "Check that member's peer connections (port 2380).",
        ).escalated(len(leaderless) - 1)


def _failures(facts: EtcdFacts) -> Iterator[Finding]:
    for failure in facts.failures:
        if failure.code == ETCD_CLUSTERS_DIFFER:
            yield warn(failure.code, failure.message, failure.hint)
        else:
            yield warn("endpoint_failed", f"{failure.code}: {failure.message}", failure.hint)


def _nospace(facts: EtcdFacts) -> Iterator[Finding]:
    if any(alarm.kind == "NOSPACE" for alarm in facts.alarms):
        yield warn(
            "nospace_alarm",
            "a NOSPACE alarm is active: the cluster rejects writes until space is freed; snapshots still work",
            "Compact, defragment each member, then disarm the alarm. For the commands: holdfast member status ID",
        )


def _corrupt(facts: EtcdFacts) -> Iterator[Finding]:
    if has_unattributed_corruption(facts):
        sign = "a CORRUPT alarm is active" if alarmed_members(facts) else "the members' data differs"
        text = f"{sign}, and it is unknown which member is wrong; the snapshot may come from that one"
        yield warn("corrupt_alarm", text, "To compare the members: holdfast member status ID")
        return
    corrupt = corrupt_members(facts) - {"0"}
    if not corrupt:
        return
    voting = {status.member_id for status in facts.statuses if not status.is_learner}
    if voting and voting <= corrupt:
        yield refuse(
            "members_corrupt",
            "every responding voting member has a CORRUPT alarm",
            "Do not restart them. Compare HashKV per member, and restore from the newest verified backup.",
        )
        return
    names = ", ".join(sorted(_member_label(facts, member_id) for member_id in corrupt))
    problem = "a CORRUPT alarm is active" if corrupt <= alarmed_members(facts) else "etcd's data is corrupt"
    yield warn(
        "corrupt_alarm",
        f"{problem} on {names}; the snapshot comes from another member",
        "Replace that member. For the command: holdfast member status ID",
    ).escalated(len(corrupt) - 1)


def _client_certificate(facts: EtcdFacts) -> Iterator[Finding]:
    remaining = facts.client_certificate_left
    if remaining is not None and remaining < EXPIRY_WARNING_PERIOD:
        yield warn(
            "client_certificate_expires",
            f"the etcd client certificate expires in {_duration(remaining)}, after which backups will fail",
            "Issue a new one from etcd's CA, and store it in the cluster's secret.",
        ).escalated(_expiry_steps(remaining))


def check_certificate_expiry(surveys: Sequence[NodeSurvey], hint: str, now: datetime) -> Iterator[Finding]:
    """Warn about control-plane certificates that expire soon. Expiry is the one outage that can be predicted."""
    limit = (now + CONTROL_PLANE_WARNING_PERIOD).timestamp()
    due = sorted((expiry, each.node, path) for each in surveys for path, expiry in each.expiries if expiry < limit)
    if due:
        first = datetime.fromtimestamp(due[0][0], UTC)
        nodes = ", ".join(sorted({node for _, node, _ in due}))
        when = f"expire on {first:%Y-%m-%d}" if first > now else f"expired on {first:%Y-%m-%d}"
        text = f"certificates on {nodes} {when}, which stops the control plane; the first is {due[0][2]}"
        yield warn("certificate_expires", text, hint).escalated(_expiry_steps(first - now))


def _expiry_steps(remaining: timedelta) -> int:
    return sum(remaining < timedelta(days=days) for days in (7, 2, 0))


def _known_bugs(facts: EtcdFacts) -> Iterator[Finding]:
    """Warn about serious etcd bugs. Minor bugs are listed only for members that have no serious one."""
    bugs = {status.member_id: known_bugs(status.version) for status in facts.statuses}
    serious = [status for status in facts.statuses if any(bug.serious for bug in bugs[status.member_id])]
    others = [status for status in facts.statuses if bugs[status.member_id] and status not in serious]
    if serious:
        yield warn(
            "etcd_version_flawed",
            _describe_bugs(facts, serious, serious=True),
            "Upgrade etcd. Until then, check that the hashes are equal: etcdctl endpoint hashkv "
            f"--cluster.{_upgrade_prerequisites(serious)}",
        )
    if others:
        yield info(
            "etcd_version_flawed",
            _describe_bugs(facts, others, serious=False),
            f"Upgrade when you can.{_upgrade_prerequisites(others)}",
        )


def _describe_bugs(facts: EtcdFacts, statuses: list[MemberStatus], *, serious: bool) -> str:
    descriptions = {
        f"{bug.text} (fixed in {fixed_in(status.version, bug)})": None
        for status in statuses
        for bug in known_bugs(status.version)
        if bug.serious == serious
    }
    return f"etcd {_versions(statuses)} on {_labels(facts, statuses)}: {'; '.join(descriptions)}"


def _upgrade_prerequisites(statuses: list[MemberStatus]) -> str:
    return "".join(f" {text}" for text in sorted({upgrade_prerequisite(status.version) for status in statuses} - {""}))


def _quota(facts: EtcdFacts) -> Iterator[Finding]:
    """Compare the file size, including free pages, with the quota, if that is known."""
    full = [status for status in facts.statuses if status.db_size > NEAR_QUOTA * status.db_size_quota > 0]
    if full and not any(alarm.kind == "NOSPACE" for alarm in facts.alarms):
        worst = max(full, key=lambda status: status.db_size / status.db_size_quota)
        percent = 100 * worst.db_size // worst.db_size_quota
        yield warn(
            "database_near_quota",
            f"the database file uses {percent} % of its {_quota_size(worst.db_size_quota)} quota "
            f"({_labels(facts, full)}); at 100 % the cluster rejects writes",
            "Compact, then defragment each member, the leader last; or raise --quota-backend-bytes.",
        ).escalated(sum(percent >= step for step in (90, 95, 98)))


def _large_database(facts: EtcdFacts) -> Iterator[Finding]:
    largest = max((status.db_size for status in facts.statuses), default=0)
    if largest > LARGE_DATABASE_BYTES:
        yield warn(
            "database_large",
            f"the database file is {_gib(largest)}, more than etcd's suggested maximum of 8 GiB: restores are slow",
            "See what uses the space: holdfast snapshot inspect FILE. Then compact and defragment.",
        )


def _mixed_versions(facts: EtcdFacts) -> Iterator[Finding]:
    if len({status.version for status in facts.statuses}) > 1:
        yield info(
            "versions_mixed",
            f"the members run different versions: {_versions(facts.statuses)}",
            "This is normal during an upgrade. Restore with the etcd version that took the snapshot.",
        )


def _learners(facts: EtcdFacts) -> Iterator[Finding]:
    learners = {status.member_id for status in facts.statuses if status.is_learner}
    learners |= {member.member_id for member in facts.members if member.is_learner}
    if learners:
        names = ", ".join(sorted(_member_label(facts, member_id) for member_id in learners))
        yield info(
            "learner_present",
            f"learners are not used for snapshots: {names}",
            "Promote each learner when it has caught up, or remove it.",
        )


def _free_pages(facts: EtcdFacts) -> Iterator[Finding]:
    sparse = [
        status
        for status in facts.statuses
        if status.db_size > SMALL_DATABASE_BYTES and status.db_size_in_use < (1 - MAX_FREE_FRACTION) * status.db_size
    ]
    if sparse:
        worst = min(sparse, key=lambda status: status.db_size_in_use / status.db_size)
        free = 100 - round(100 * worst.db_size_in_use / worst.db_size)
        yield info(
            "database_sparse",
            f"up to {free} % of the database file is free pages ({_labels(facts, sparse)}); snapshots include them",
            "Defragment each member, the leader last, one at a time.",
        )


def _members_without_endpoint(facts: EtcdFacts) -> Iterator[Finding]:
    responding = {status.member_id for status in facts.statuses}
    failed = {failure.endpoint for failure in facts.failures}
    without_endpoint = [
        member
        for member in facts.members
        if member.name and member.member_id not in responding and not failed & set(member.client_urls)
    ]
    # A failed endpoint may belong to one of these members even though its address is not in the member list, for
    # example if it is a load balancer.
    listed_urls = {url for member in facts.members for url in member.client_urls}
    if len(without_endpoint) > len(failed - listed_urls):
        yield info(
            "member_without_endpoint",
            f"no endpoint is configured for {_names(without_endpoint)}",
            "Add its client URL to transport.endpoints, so that a backup still works when the others are down.",
        )


def _unstarted_members(facts: EtcdFacts) -> Iterator[Finding]:
    unstarted = [member for member in facts.members if not member.name]
    if unstarted:
        yield info(
            "member_not_started",
            f"these members were added but never started: {_names(unstarted)}",
            "Start or remove them: an unstarted member still counts towards the quorum.",
        )


def _member_label(facts: EtcdFacts, member_id: str) -> str:
    names = (member.name for member in facts.members if member.member_id == member_id)
    return next(names, "") or f"member {member_id}"


def _labels(facts: EtcdFacts, statuses: list[MemberStatus]) -> str:
    return ", ".join(sorted(_member_label(facts, status.member_id) for status in statuses))


def _names(members: list[Member]) -> str:
    return ", ".join(sorted(member.name or f"member {member.member_id}" for member in members))


def _versions(statuses: list[MemberStatus] | tuple[MemberStatus, ...]) -> str:
    return ", ".join(sorted({status.version for status in statuses}))


def _duration(remaining: timedelta) -> str:
    """Format as days, or as hours on the last day, rounding down so as never to overstate the time left."""
    count, unit = (
        (remaining.days, "day") if remaining >= timedelta(days=1) else (remaining // timedelta(hours=1), "hour")
    )
    return plural(count, unit)


def _quota_size(size: int) -> str:
    return _gib(size) if size >= 1024**3 else human_bytes(size)


def _gib(size: int) -> str:
    return f"{size / 1024**3:.1f} GiB"

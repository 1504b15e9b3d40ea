"""The table of rules: which objects each needs, how serious it is, and how it is worded.

The dangers, by what happened since the backup, with their effect and whether `--prevent-dangers` prevents them:

- an application's leader may have changed, and that is not kept: a former leader takes over. Preventable: manually.
- a claim was recreated, and its former volume retained: it gets that volume back. Preventable: no.
- a volume became `Retain`, and the restore is exact: it is `Delete` again. Preventable: yes.
- an account, binding, permission or token was removed, and that is not kept: it works again. Preventable: yes.
- a Job's end is not kept, or a CronJob ran: it may run again. Preventable: yes.
- a claim's `Delete` volume was deleted: the claim has no disk. Preventable: no.
- Karpenter or Cluster API added a machine, whose record is not kept: the machine may be terminated or abandoned.
  Preventable: no.
- an object that was being deleted was recreated: it is deleted. Preventable: no.

Warnings cover Services, outdated pods, operators, kept permissions and trust, volumes, Secrets, images, custom
resources, load balancers, policies and nodes.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from datetime import datetime
from typing import NamedTuple

from holdfast.formats.kubernetes.etcd_key import SYSTEM_NAMESPACE, ParsedKey
from holdfast.models.undoes import Level
from holdfast.objects.rules.outside import MACHINE_RECORDS
from holdfast.restore.impact.rules import dangers, disruptions
from holdfast.restore.impact.rules.access import BINDINGS, RETURNS, REVOKED, ROLES, STAYS_REVOKED, Revocations
from holdfast.restore.impact.rules.changes import DEFINITIONS, WORKLOADS, Changes, Effect, ObjectChange, Prevention


class Rule(NamedTuple):
    """`text` takes the subjects of its effects. `prevention` is the step that makes their writes.

    A plan names `shown` of the effects. Dangers and the rules that are `one_by_one` get a line for each, and the others
    share one. The outcome repeats the dangers, and the rules that are a `task`.
    """

    level: Level
    text: str = "{}"
    prevention: Prevention | None = None
    shown: int = 5
    one_by_one: bool = False
    task: bool = False


# workloads/rules finds some effects while it selects records, so no command lists them later.
_UNLISTED = 25
LEADER_STALE = "leader_stale"
DISKS_UNKNOWN = "disks_unknown"
# In the order in which they are shown.
RULES = {
    LEADER_STALE: Rule("danger", shown=_UNLISTED),
    "disk_swapped": Rule("danger", shown=_UNLISTED),
    "retain_lost": Rule("danger", prevention="keep-retain"),
    REVOKED: Rule("danger", prevention="repeat-revocations"),
    "deletion_resumes": Rule("danger"),
    "cronjob_repeats": Rule("danger", prevention="suspend-jobs"),
    "job_repeats": Rule("danger", prevention="suspend-jobs"),
    "disk_gone": Rule("danger"),
    "machine_forgotten": Rule("danger"),
    "leader_released": Rule(
        "warning",
        "locks that may be stale come back without a holder: {}. Patroni then elects the member with the newest data; "
        "another application may elect whichever comes first",
        shown=_UNLISTED,
    ),
    "service_interrupted": Rule(
        "warning", "Services lose all their endpoints until new pods are ready: {}", shown=_UNLISTED, task=True
    ),
    "service_moves": Rule("warning", "clients of these Services may fail: {}", shown=_UNLISTED, task=True),
    "permission_lost": Rule(
        "warning", "newer pods lose permissions, and may fail until they are replaced: {}", shown=_UNLISTED, task=True
    ),
    "operator_decides": Rule(
        "warning", "these resources go back, and their operators decide what stops: {}", shown=_UNLISTED, task=True
    ),
    "owners_unread": Rule("warning", "too many have changed to read their owners, so all go back: {}"),
    "permission_kept": Rule("warning", "newer permissions stay: {}", shown=_UNLISTED, task=True),
    "trust_kept": Rule(
        "warning",
        "these also trust the running pods' certificates, until you apply their manifests again: {}",
        shown=_UNLISTED,
        task=True,
    ),
    STAYS_REVOKED: Rule("warning", shown=_UNLISTED, one_by_one=True, task=True),
    "pods_outdated": Rule("warning", shown=_UNLISTED, one_by_one=True, task=True),
    "volume_retained": Rule("warning", shown=_UNLISTED, one_by_one=True, task=True),
    "volume_forgotten": Rule("warning", "new volumes are forgotten, and their disks orphaned: {}", task=True),
    DISKS_UNKNOWN: Rule(
        "warning",
        "the newest known state is from {}, so disks that were created later may now have no owner. "
        "Look for them in your storage system before you recreate their claims",
        task=True,
    ),
    "secret_reverts": Rule("warning", "Secrets go back to their old values: {}", task=True),
    "stateful_image_reverts": Rule("warning", "old code may meet migrated data in StatefulSets: {}"),
    "definition_reverts": Rule("warning", "custom resources go back: {}"),
    "address_changes": Rule("warning", "load balancers: {}"),
    "policy_changes": Rule("warning", "policies: {}"),
    RETURNS: Rule("warning", "access returns that belongs to an application or to Kubernetes: {}"),
    "node_changes": Rule("warning", "nodes joined or left: {}"),
    "deletion_pending": Rule("warning", "pending deletions will be finished: {}"),
    "job_unfinished": Rule("warning", "unfinished Jobs will run, perhaps again: {}"),
    "cronjob_due": Rule("warning", "CronJobs are due, and may repeat a run: {}"),
    "certificate_expired": Rule("warning", "Secrets hold expired certificates: {}"),
    "job_stays_finished": Rule("note", "Jobs that have finished since the backup stay finished: {}"),
    "image_reverts": Rule("note", "images go back: {}"),
    "namespace_vanishes": Rule("note", "new namespaces disappear: {}"),
    "service_vanishes": Rule("note", "new Services disappear: {}", shown=_UNLISTED),
    "pods_stop": Rule("note", "new workloads disappear, and their pods stop: {}"),
}
NEVER_READ = ("events", "leases", "pods")
# The resources that `effects_in_backup` needs.
READ_IN_BACKUP = ("namespaces", "persistentvolumeclaims", "persistentvolumes", "cronjobs", "jobs", "secrets")
_POLICIES = (
    *("mutatingadmissionpolicies", "mutatingadmissionpolicybindings", "mutatingwebhookconfigurations"),
    *("validatingadmissionpolicies", "validatingadmissionpolicybindings", "validatingwebhookconfigurations"),
    "networkpolicies",
)
# Dangers come first. A revocation is recognized only after the namespaces and workloads are known.
READING_ORDER = (
    *("namespaces", "persistentvolumeclaims", "persistentvolumes", "jobs", *WORKLOADS),
    *("serviceaccounts", *BINDINGS, *ROLES, "secrets", DEFINITIONS, "services", "ingresses", *_POLICIES, "nodes"),
    *MACHINE_RECORDS,
)
_HELM_RELEASE = "sh.helm.release."
# What a rule raises for an object whose fields have the wrong form.
_MALFORMED = (AttributeError, KeyError, TypeError, ValueError)

type _Check = Callable[[ObjectChange], Iterable[Effect]]


class Verdict(NamedTuple):
    effects: list[Effect]
    malformed: int  # the objects that a rule could not judge


def reading_rank(key: ParsedKey, *, existed: bool, exists: bool) -> int | None:
    """Return how early to decode a changed object, or None if it matters only if its deletion was pending."""
    if key.resource not in READING_ORDER or key.name.startswith(_HELM_RELEASE):
        return None
    if key.resource in ("nodes", *_POLICIES, *MACHINE_RECORDS) and existed and exists:
        return None
    if key.resource in ("jobs", "persistentvolumeclaims", "secrets", "serviceaccounts", *ROLES) and not existed:
        return None
    return READING_ORDER.index(key.resource)


def is_other_cluster(changes: Changes) -> bool:
    """Return whether the present is an emptied or new cluster, in which everything would look deleted."""
    return SYSTEM_NAMESPACE in changes.deleted_namespaces


def effects_of(changes: Changes) -> Verdict:
    """Apply every rule, except to what an earlier restore has rewound."""
    access = Revocations(changes)

    def bound(rule: Callable[[ObjectChange, Changes], Iterable[Effect]]) -> _Check:
        return lambda change: rule(change, changes)

    checks: tuple[tuple[Iterable[ObjectChange], _Check], ...] = (
        (changes.of("persistentvolumes"), bound(dangers.retain_lost)),
        (changes.of(*BINDINGS), access.binding),
        (changes.of("serviceaccounts"), access.account),
        (changes.of("secrets"), access.token),
        (changes.of(*ROLES), access.role),
        (changes.objects, bound(dangers.deletion_resumes)),
        (changes.of("cronjobs"), bound(dangers.cron_job_repeats)),
        (changes.of("jobs"), bound(dangers.job_repeats)),
        (changes.of("persistentvolumes"), bound(dangers.disk_gone)),
        (changes.of("persistentvolumes"), bound(disruptions.volume_forgotten)),
        (changes.of("secrets"), bound(disruptions.secret_reverts)),
        (changes.of(*WORKLOADS), bound(disruptions.image_reverts)),
        (changes.of(DEFINITIONS), bound(disruptions.definition_reverts)),
        (changes.of("services", "ingresses"), bound(disruptions.address_changes)),
        (changes.of(*_POLICIES), bound(disruptions.policy_changes)),
        (changes.of(*MACHINE_RECORDS), bound(disruptions.machine_forgotten)),
        (changes.of("nodes"), bound(disruptions.node_changes)),
        (changes.of("namespaces", *WORKLOADS), bound(disruptions.workload_stops)),
    )
    return _apply((change, check) for objects, check in checks for change in objects if not changes.is_rewound(change))


def effects_in_backup(objects: Iterable[ObjectChange], now: datetime) -> Verdict:
    """Judge a backup's objects, which have only `before`, when nothing newer exists."""
    return _apply((each, lambda change: disruptions.in_backup(change, now)) for each in objects)


def _apply(checks: Iterable[tuple[ObjectChange, _Check]]) -> Verdict:
    effects: list[Effect] = []
    malformed = set()
    for change, check in checks:
        try:
            effects += check(change)
        except _MALFORMED:
            malformed.add(change.key)
    return Verdict(in_order(_counted(effects)), len(malformed))


def in_order(effects: Iterable[Effect]) -> list[Effect]:
    order = list(RULES)
    return sorted(effects, key=lambda each: order.index(each.code))


def _counted(effects: list[Effect]) -> Iterator[Effect]:
    for effect, count in Counter(effects).items():
        yield replace(effect, subject=f"{count} in {effect.subject}") if effect.code == "pods_stop" else effect

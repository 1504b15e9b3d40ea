"""Find the replica counts that autoscalers have set. They answer to the present load, so they are facts."""

from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.manifest import dig
from holdfast.restore.workloads.rules.owners import find_owner
from holdfast.restore.workloads.rules.pod_facts import Owner, owner_of
from holdfast.restore.workloads.rules.records import Records, SnapshotMerge, uid_of

_AUTOSCALERS = "horizontalpodautoscalers"


def autoscaled_replicas(merge: SnapshotMerge) -> dict[Owner, int]:
    """Return the counts that differ from the backup's, within the limits of the backup's autoscalers.

    An autoscaler is off while its workload has no replicas, so zero is a person's count, and goes back.
    """
    scaled_now, found = {_target(merge.newest, key) for key in merge.newest.keys_of(_AUTOSCALERS)}, {}
    for autoscaler in merge.backup.keys_of(_AUTOSCALERS):
        target = _target(merge.backup, autoscaler)
        key = find_owner(merge.backup, target) if target and target in scaled_now else None
        if not (target and key and merge.differs(key)):
            continue
        old, limits = merge.backup.read(key), merge.backup.read(autoscaler)["spec"]
        before, now = dig(old, "spec", "replicas"), dig(merge.newest.read(key), "spec", "replicas")
        if not (isinstance(before, int) and isinstance(now, int) and now):
            continue
        replicas = min(max(now, limits.get("minReplicas") or 1), limits.get("maxReplicas") or now)
        if replicas != before:
            found[target._replace(uid=uid_of(old))] = replicas
    return found


def _target(records: Records, key: ParsedKey) -> Owner | None:
    reference = dig(records.read(key), "spec", "scaleTargetRef") if records.is_readable(key) else None
    return owner_of({"apiVersion": "apps/v1", "uid": "", **reference}, key.namespace) if reference else None

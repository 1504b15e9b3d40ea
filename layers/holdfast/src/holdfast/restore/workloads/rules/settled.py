"""Keep what was settled after the backup: a Job's end, a volume's `Retain`, and the removal of a person's access.

These rules hold whenever the newer state is known, also if the running pods cannot be kept. Only `--exact` skips them.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime

from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.key_patterns import matches_key
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.access import BINDINGS, STAYS_REVOKED, Revocations
from holdfast.restore.impact.rules.changes import Changes, Effect, ObjectChange, Present
from holdfast.restore.impact.rules.dangers import has_ended
from holdfast.restore.workloads.rules.records import Records, SnapshotMerge, UnreadableError, effective_edits, uid_of

_POLICY = "persistentVolumeReclaimPolicy"
_NOT_DELETED = dict.fromkeys(("metadata.deletionTimestamp", "metadata.deletionGracePeriodSeconds"))
# A kind with more changes than this is not searched for what a binding owns.
_MAX_CHANGED = 20_000
# The rules for bindings do not depend on the time.
_ANY_TIME = datetime.min.replace(tzinfo=UTC)


@dataclass(frozen=True)
class Rewind:
    """What a restore goes back over.

    `source` names the backup as the arguments of `holdfast object restore`. `deleted` are the key patterns of the
    deletion that the user is undoing. `fork` is that of `EarlierRestores`.
    """

    source: str = "ID BACKUP"
    deleted: Collection[str] = ()
    fork: int | None = None


def select_settled(merge: SnapshotMerge, rewind: Rewind) -> list[Effect]:
    """Change the mix, and return what the plan must name."""
    _keep_retain(merge)
    return [*_keep_finished_jobs(merge), *_keep_revocations(merge, rewind)]


def _changed(merge: SnapshotMerge, resource: str) -> Iterator[ObjectChange]:
    """Yield the backup's readable objects that the newest state has in another version."""
    for key in merge.backup.keys_of(resource):
        if key in merge.newest and merge.differs(key) and _can_read(merge, key):
            change = ObjectChange(key, merge.backup.read(key), merge.newest.read(key))
            if not change.is_recreated:
                yield change


def _can_read(merge: SnapshotMerge, key: ParsedKey) -> bool:
    try:
        merge.backup.read(key)
        merge.newest.read(key)
    except UnreadableError:
        return False
    return True


def _keep_retain(merge: SnapshotMerge) -> None:
    for volume in _changed(merge, "persistentvolumes"):
        if dig(volume.after, "spec", _POLICY) == "Retain":
            merge.edit(volume.key, effective_edits(merge.read(volume.key), {f"spec.{_POLICY}": "Retain"}))


def _keep_finished_jobs(merge: SnapshotMerge) -> Iterator[Effect]:
    """Its pods stay as they are too, because kubelet would start one that the restored data shows as running."""
    finished = {uid_of(job.after): job for job in _changed(merge, "jobs") if has_ended(job.after)}
    finished = {uid: job for uid, job in finished.items() if not has_ended(job.before)}
    for job in finished.values():
        merge.keep(job.key, effective_edits(job.after, _NOT_DELETED))
        yield Effect("job_stays_finished", job.name)
    namespaces = {job.key.namespace for job in finished.values()}
    for key in merge.backup.keys_of("pods") if finished else ():
        if key.namespace in namespaces and merge.backup.is_readable(key):
            pod = merge.backup.read_metadata(key)
            if any(owner.get("uid") in finished for owner in entries(pod, "metadata", "ownerReferences")):
                merge.changes.pop(key, None)
                merge.keep(key)


def _keep_revocations(merge: SnapshotMerge, rewind: Rewind) -> Iterator[Effect]:
    if all(key in merge.newest for resource in BINDINGS for key in merge.backup.keys_of(resource)):
        return
    keys = [key for resource in BINDINGS for key in merge.keys_of(resource) if merge.differs(key)]
    keys += sorted({ParsedKey("namespaces", "", key.namespace) for key in keys if key.namespace})
    if not all(_can_read(merge, key) for key in keys):  # it may be a renamed binding
        return
    objects = [ObjectChange(key, _with_revision(merge.backup, key), merge.newest.read(key)) for key in keys]
    backup = Present(_ANY_TIME, rewind.source)
    revoked = Revocations(Changes(objects, backup, _ANY_TIME, fork=rewind.fork)).of_people()
    revoked = [binding for binding in revoked if not matches_key(rewind.deleted, binding.key)]
    owners = _owners_among(merge, {uid_of(binding.before) for binding in revoked} - {""})
    for binding in revoked:
        if uid_of(binding.before) not in owners:
            merge.drop(binding.key)
            to_do = f"To bring it back: {binding.restore_command(backup)}"
            yield Effect(STAYS_REVOKED, f"{binding.label} stays deleted", to_do, name=binding.name)


def _owners_among(merge: SnapshotMerge, uids: set[str]) -> set[str]:
    """Return the UIDs without which the garbage collector would delete a restored object.

    What an object owned has changed with its deletion. An encrypted Secret hides its owners, and is not counted.
    """
    owners = set[str]()
    for resource in sorted(merge.backup.resources) if uids else ():
        for key in merge.backup.changed_keys(merge.newest, resource, _MAX_CHANGED) or ():
            value = merge.backup.value(key) if key in merge.backup else b""
            if any(uid.encode() in value for uid in uids) and merge.backup.is_readable(key):
                references = entries(merge.backup.read_metadata(key), "metadata", "ownerReferences")
                owners.update(str(reference.get("uid")) for reference in references)
    return owners & uids


def _with_revision(records: Records, key: ParsedKey) -> Object:
    found = records.read(key)
    if revision := records.revision(key):
        return found | {"metadata": found["metadata"] | {"resourceVersion": str(revision)}}
    return found

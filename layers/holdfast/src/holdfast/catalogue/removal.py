"""Removing one backup after a final check, in an order that is safe to interrupt.

1. Remove its catalogue keys, so that the catalogue never lists a missing backup. Retention still finds the objects.

2. Remove its manifest. The remaining objects are now leftovers, which the next retention run would remove.

3. Remove its secrets, then the other files. In the opposite order, an interruption would leave secrets without a
snapshot, which is ambiguous: the snapshot might be behind a delete marker or in another bucket.

Objects are deleted one by one, because DeleteObjects guarantees no order. After a lock has expired, `verified.json`
goes first: if the store still enforces the lock, that deletion fails and nothing is lost.
"""

from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from functools import partial

from holdfast.adapters.storage.base import LockState, ObjectLocks
from holdfast.catalogue.bundles import secret_keys
from holdfast.catalogue.catalog import file_sizes, find_backup
from holdfast.catalogue.catalog_index import remove_catalog_keys
from holdfast.catalogue.damage import doubtful_damage
from holdfast.catalogue.holds import hold_keys
from holdfast.catalogue.rules.retention import Lock, lock_reason
from holdfast.common.naming import EVIDENCE_FILES, FILES, HELD, VERIFIED, backup_key, backup_prefix
from holdfast.errors import RefusedError, none_on
from holdfast.models.audit import Removal
from holdfast.models.backup import State
from holdfast.models.base import is_merged
from holdfast.models.retention import Verdict
from holdfast.runs.audit.recording import record, recorded_labels
from holdfast.runs.services import Services

# A backup is kept if its state has improved since the plan was made. For each state, these are the better states.
_IMPROVEMENTS: dict[State, tuple[State, ...]] = {
    "unsealed": ("sealed", "verified"),
    "sealed": ("verified",),
    "damaged": ("verified",),
}
# Checking a backup for locks takes three calls, so planning checks only the newest candidates, which are the most
# likely to be locked. Every backup is checked again before it is removed.
MAX_LOCK_CHECKS = 50


def locks_of(services: Services, cluster_id: str, removals: Iterable[Verdict]) -> dict[str, Lock]:
    """Return the locks of the newest backups that are due for removal, checking one object per backup.

    `removals` must be sorted oldest first.
    """
    locks: dict[str, Lock] = {}
    for verdict in [*removals][-MAX_LOCK_CHECKS:]:
        keys = _existing_keys(services, cluster_id, verdict.backup_id)
        if keys:
            locks[verdict.backup_id] = lock_state(services.locks, keys[-1])
    return locks


def lock_state(locks: ObjectLocks, key: str) -> LockState:
    """Return an object's lock, or an empty LockState if the object no longer exists."""
    return none_on("object_not_found", lambda: locks.lock_state(key)) or LockState()


def _existing_keys(services: Services, cluster_id: str, backup: str) -> list[str]:
    """Return the backup's existing keys, the manifest first and the snapshot last."""
    stored = {info.key for info in services.reader.list(backup_prefix(cluster_id, backup))}
    return [key for name in FILES if (key := backup_key(cluster_id, backup, name)) in stored]


def remove_if_still_eligible(
    services: Services, cluster_id: str, verdict: Verdict, now: datetime, *, by: str = ""
) -> str:
    """Remove a backup. Return why it was kept, or "" if it was removed. `by` names the actor in the audit trail."""
    reason = _change_since_plan(services, cluster_id, verdict)
    if reason:
        return reason
    locks = [*_locks(services, cluster_id, verdict.backup_id)]
    reason = next((reason for lock in locks if (reason := lock_reason(lock, now))), "")
    was_locked = any(lock.until for lock in locks)
    if not reason and not is_merged(verdict.backup_id):  # the evidence does not cover merged backups
        _record_removal(services, cluster_id, verdict, locks, by)
    # Check again: a hold may have been placed during the calls above.
    reason = reason or _hold_reason(services, cluster_id, verdict.backup_id)
    return reason or _remove_unless_locked(
        partial(remove_backup, was_locked=was_locked), services, cluster_id, verdict.backup_id
    )


def _record_removal(services: Services, cluster_id: str, verdict: Verdict, locks: list[LockState], by: str) -> None:
    lock = next((each for each in locks if each.until), LockState())
    removal = Removal(
        subject=cluster_id,
        at=services.clock(),
        by=by,
        backup_id=verdict.backup_id,
        state=verdict.state,
        size=verdict.size,
        reason=verdict.reason,
        lock_mode=lock.mode,
        locked_until=lock.until,
    )
    record(services, removal, verdict.backup_id)


def begun_removals(services: Services, cluster_id: str) -> set[str]:
    """Return the ids of the backups whose removal has begun or ended, according to the audit trail."""
    return recorded_labels(services, Removal, cluster_id)


def _change_since_plan(services: Services, cluster_id: str, verdict: Verdict) -> str:
    backup = verdict.backup_id
    reason = _hold_reason(services, cluster_id, backup)
    if reason:
        return reason
    stored = find_backup(services.reader, cluster_id, backup)
    if stored and stored.state in _IMPROVEMENTS.get(verdict.state, ()):
        return f"it was {verdict.state} and is now {stored.state}"
    if stored and stored.size and verdict.state == "damaged" and not verdict.size:
        return "its missing snapshot has reappeared"
    is_verifiable = stored is not None and stored.size > 0 and stored.state != "unsealed"
    if verdict.state == "damaged" and is_verifiable and doubtful_damage(services.reader, cluster_id, backup):
        return f"it may be intact; to check it: holdfast backup verify {cluster_id} {backup}"
    return ""


def _hold_reason(services: Services, cluster_id: str, backup: str) -> str:
    is_held = any(any(services.reader.list(key)) for key in hold_keys(cluster_id, backup))
    return "it was put on hold after the plan was made" if is_held else ""


def _locks(services: Services, cluster_id: str, backup: str) -> Iterator[LockState]:
    """Yield the lock of every object, because an interrupted run may have locked only some."""
    for key in _existing_keys(services, cluster_id, backup):
        yield lock_state(services.locks, key)
    for key in secret_keys(services.secrets_reader, cluster_id, backup):
        yield lock_state(services.secrets_locks, key)


def _remove_unless_locked(
    remove: Callable[[Services, str, str], None], services: Services, cluster_id: str, backup: str
) -> str:
    """Call `remove`. Return the store's message if an object is locked, otherwise ""."""
    try:
        remove(services, cluster_id, backup)
    except RefusedError as error:
        if error.code != "object_locked":
            raise
        return error.message
    return ""


def remove_backup(services: Services, cluster_id: str, backup: str, *, was_locked: bool = False) -> None:
    """Remove all versions of a backup's files. Objects that Holdfast did not create are left alone.

    Set `was_locked` if the backup had a lock that appears to have expired. In that case `verified.json` is removed
    first, as a test. If the local clock is ahead and the lock still applies, the store rejects this first removal, and
    the backup keeps its catalogue entry.
    """
    if was_locked:
        services.remover.remove([backup_key(cluster_id, backup, VERIFIED)])
    remove_catalog_keys(services, cluster_id, backup)
    # Most backups have no evidence, and each key costs a request. Retention has no permission to delete a hold.
    skipped = {HELD, *set(EVIDENCE_FILES).difference(file_sizes(services.reader, cluster_id, backup))}
    manifest, *others = (backup_key(cluster_id, backup, name) for name in FILES if name not in skipped)
    services.remover.remove([manifest])
    _remove_secrets(services, cluster_id, backup)
    services.remover.remove(others)


def _remove_secrets(services: Services, cluster_id: str, backup: str) -> None:
    services.secrets_remover.remove(secret_keys(services.secrets_reader, cluster_id, backup))


def remove_orphan(services: Services, cluster_id: str, backup: str) -> str:
    """Remove orphaned secrets. Return why they were kept, or "" if they were removed."""
    return _remove_unless_locked(_remove_secrets, services, cluster_id, backup)


def remove_superseded(services: Services, keys: Iterable[str]) -> None:
    """Remove superseded catalogue keys, skipping any that the bucket's default Object Lock retention protects."""
    for key in keys:
        try:
            services.remover.remove([key])
        except RefusedError as error:
            if error.code != "object_locked":
                raise

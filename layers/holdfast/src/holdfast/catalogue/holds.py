"""Holds: `held.json` protects a backup from retention. With Object Lock, legal holds also block any other deletion.

That file and its marker are written first and removed last, so an interrupted command is safe to repeat. To protect
objects that were added later, such as the runbook, hold the backup again.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Literal

from holdfast.adapters.storage.base import LockState, ObjectLocks, read_or_none
from holdfast.catalogue.catalog import find_backup
from holdfast.catalogue.evidence import record_evidence
from holdfast.catalogue.rules.catalog_key import hold_key
from holdfast.common.naming import (
    FILES,
    HELD,
    INDEX_FILES,
    MANIFEST,
    backup_key,
    backup_of_bundle_key,
    backup_prefix,
    parse_backup_id,
)
from holdfast.errors import PermanentError
from holdfast.models.backup import Hold
from holdfast.runs.services import Services

Bucket = Literal["snapshots", "secrets"]


@dataclass(frozen=True)
class HoldResult:
    """The result of placing or releasing a hold.

    `objects` lists the objects whose legal hold was set or cleared, and `without_lock` lists the buckets without Object
    Lock. `existing_hold` is set if the backup was already on hold; that hold stays in effect.
    """

    objects: tuple[tuple[Bucket, str], ...]
    without_lock: tuple[Bucket, ...]
    existing_hold: Hold | None = None


@dataclass(frozen=True)
class ObjectLockStatus:
    """One object's lock. `state` is None if the caller has no permission to read the lock."""

    bucket: Bucket
    key: str
    state: LockState | None


def hold(services: Services, cluster_id: str, backup: str, *, reason: str = "", held_by: str = "") -> HoldResult:
    """Place a hold on a backup. `held_by` defaults to the caller. An existing hold keeps its author and reason.

    Raises PermanentError `backup_unknown` if the backup does not exist or is removed concurrently.
    """
    parse_backup_id(backup)
    _require_backup(services, cluster_id, backup)
    existing = hold_of(services, cluster_id, backup)
    details = existing or Hold(held_by=held_by or services.identity.caller(), held_at=services.clock(), reason=reason)
    record_evidence(services.writer, cluster_id, backup, HELD, details)
    result = _apply_to_objects(services, cluster_id, backup, lambda locks, key: locks.hold(key))
    _require_backup(services, cluster_id, backup)
    return replace(result, existing_hold=existing)


def unhold(services: Services, cluster_id: str, backup: str) -> HoldResult:
    """Release a hold, idempotently.

    The stack's Lambda functions cannot do this, because they have no permission to delete `held.json`.
    """
    parse_backup_id(backup)
    result = _apply_to_objects(services, cluster_id, backup, lambda locks, key: locks.release(key), reverse=True)
    # One at a time: an interruption must not leave a hold that no listing shows.
    was_marked = sum(services.remover.remove([key]) for key in hold_keys(cluster_id, backup))
    if not (was_marked or result.objects or result.without_lock):
        raise _unknown_backup_error(cluster_id, backup)
    return result


def hold_of(services: Services, cluster_id: str, backup: str) -> Hold | None:
    """Return a backup's hold. An unreadable record counts as an anonymous hold."""
    bodies = (read_or_none(services.reader, key) for key in hold_keys(cluster_id, backup))
    body = next((each for each in bodies if each is not None), None)
    if body is None:
        return None
    try:
        return Hold.model_validate_json(body)
    except ValueError:
        return Hold()


def hold_keys(cluster_id: str, backup: str) -> tuple[str, str]:
    """Return the keys of a hold's record and of its marker. Either one protects the backup."""
    return backup_key(cluster_id, backup, HELD), hold_key(cluster_id, backup)


def lock_statuses(
    services: Services, cluster_id: str, backup: str, *, bundles_of: str = ""
) -> tuple[ObjectLockStatus, ...]:
    """Return each object's lock. If the caller may not list the secrets, they appear as one row without a state.

    `bundles_of` is the backup whose secrets a merged backup uses.
    """
    owner = bundles_of or backup
    locks_by_bucket = _locks_by_bucket(services)
    keys: dict[Bucket, list[str] | None] = {
        "snapshots": _snapshot_keys(services, cluster_id, backup),
        "secrets": _if_allowed(lambda: _secret_keys(services, cluster_id, owner)),
    }
    rows: list[ObjectLockStatus] = []
    for bucket, listed in keys.items():
        if listed is None:
            rows.append(ObjectLockStatus(bucket, backup_prefix(cluster_id, owner), None))
        rows += [
            ObjectLockStatus(bucket, key, _if_allowed(partial(locks_by_bucket[bucket].lock_state, key)))
            for key in listed or ()
        ]
    return tuple(rows)


def _if_allowed[T](request: Callable[[], T]) -> T | None:
    try:
        return request()
    except PermanentError as error:
        if error.code != "storage_access_denied":
            raise
        return None


def _require_backup(services: Services, cluster_id: str, backup: str) -> None:
    entry = find_backup(services.reader, cluster_id, backup)
    if entry is None or entry.state == "unsealed":
        raise _unknown_backup_error(cluster_id, backup)


def _unknown_backup_error(cluster_id: str, backup: str) -> PermanentError:
    hint = f"List the backups: holdfast backup list {cluster_id}"
    return PermanentError("backup_unknown", f"cluster {cluster_id} has no backup {backup}", hint=hint)


def _apply_to_objects(
    services: Services,
    cluster_id: str,
    backup: str,
    action: Callable[[ObjectLocks, str], None],
    *,
    reverse: bool = False,
) -> HoldResult:
    locks_by_bucket = _locks_by_bucket(services)
    done: list[tuple[Bucket, str]] = []
    without_lock: set[Bucket] = set()
    objects: list[tuple[Bucket, str]] = [("snapshots", key) for key in _snapshot_keys(services, cluster_id, backup)]
    objects += [("secrets", key) for key in _secret_keys(services, cluster_id, backup)]
    for bucket, key in reversed(objects) if reverse else objects:
        if bucket in without_lock:
            continue
        try:
            action(locks_by_bucket[bucket], key)
        except PermanentError as error:
            if error.code == "object_lock_unsupported":
                without_lock.add(bucket)
            elif error.code != "object_not_found":
                raise
            continue
        done.append((bucket, key))
    return HoldResult(tuple(done), tuple(sorted(without_lock)))


def _locks_by_bucket(services: Services) -> dict[Bucket, ObjectLocks]:
    return {"snapshots": services.locks, "secrets": services.secrets_locks}


def _snapshot_keys(services: Services, cluster_id: str, backup: str) -> list[str]:
    """Return the backup's keys with the manifest first, because a removal deletes the manifest first."""
    prefix = backup_prefix(cluster_id, backup)
    names = set(FILES).difference(INDEX_FILES, [HELD])
    keys = [info.key for info in services.reader.list(prefix) if info.key.removeprefix(prefix) in names]
    return sorted(keys, key=lambda each: (each != f"{prefix}{MANIFEST}", each))


def _secret_keys(services: Services, cluster_id: str, backup: str) -> list[str]:
    objects = services.secrets_reader.list(backup_prefix(cluster_id, backup))
    return [info.key for info in objects if backup_of_bundle_key(info.key) == backup]

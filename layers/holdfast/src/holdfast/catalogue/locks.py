"""The Lock state: apply Object Lock to a verified backup.

Lock runs after Verify, so that damaged backups can still be removed. The lock period begins at the start time that Step
Functions reports for the run. That way, every retry computes the same date, and a wrong local clock cannot set an
irreversible lock that lasts too long.

Rules for locks:

- The lock period begins at the run's start time in Step Functions, so a wrong clock cannot prolong a lock.
- Locks can only be extended. A change to `lock` applies to backups that are verified later.
- Only verified backups are locked. A restore's emergency backup is not locked automatically.
- Verifying a backup in the console locks it; `holdfast backup verify` does not.
"""

from collections.abc import Iterator
from datetime import datetime, timedelta

from holdfast.adapters.storage.base import ObjectLocks
from holdfast.common.naming import (
    GZIPPED_SNAPSHOT,
    MANIFEST,
    SIGNATURE,
    SNAPSHOT,
    VERIFIED,
    backup_key,
    backup_of_bundle_key,
    backup_prefix,
    parse_backup_id,
)
from holdfast.common.text.figures import plural
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.cluster import LockSpec
from holdfast.models.run import BackupRun, BackupState
from holdfast.runs.progress import enter_phase
from holdfast.runs.services import Services

# The files to lock. The runbook is not among them, because it is written after this state.
_FILES_TO_LOCK = (MANIFEST, SIGNATURE, VERIFIED, SNAPSHOT, GZIPPED_SNAPSHOT)


def lock(services: Services, state: BackupState) -> BackupState:
    """Lock the backup's objects. A store without Object Lock only causes a warning."""
    run, spec = state.run, state.lock
    if spec is None:
        return state
    enter_phase(services, run, "Lock")
    until = _lock_start(state) + timedelta(days=spec.days)
    if until <= services.clock():
        if state.read_again:
            return state
        period = plural(spec.days, "day")
        expired = f"the backup is not locked: its lock period of {period} already ended at {until:%Y-%m-%d %H:%M}Z"
        return state.model_copy(update={"warnings": (*state.warnings, expired)})
    warnings = (
        *_lock_all("snapshots", services.locks, _snapshot_keys(services, run), spec, until),
        *_lock_all("secrets", services.secrets_locks, _secret_keys(services, run), spec, until),
    )
    return state.model_copy(update={"warnings": (*state.warnings, *warnings)})


def _lock_start(state: BackupState) -> datetime:
    """Return the start of the lock period. Verifying a backup later does not move the start forward."""
    if not state.read_again:
        return state.run.started_at
    taken_at, _ = parse_backup_id(state.run.backup_id)
    return min(taken_at, state.run.started_at)


def _lock_all(bucket: str, locks: ObjectLocks, keys: list[str], spec: LockSpec, until: datetime) -> Iterator[str]:
    for key in keys:
        try:
            locks.lock(key, spec.mode, until)
        except RefusedError as error:
            if error.code != "lock_would_be_shorter":
                raise
            yield error.message
        except PermanentError as error:
            if error.code != "object_lock_unsupported":
                raise
            yield f"the {bucket} bucket has no Object Lock, so the backup is not locked there"
            return


def _snapshot_keys(services: Services, run: BackupRun) -> list[str]:
    stored = {info.key for info in services.reader.list(backup_prefix(run.cluster_id, run.backup_id))}
    keys = {name: backup_key(run.cluster_id, run.backup_id, name) for name in _FILES_TO_LOCK}
    if keys[VERIFIED] not in stored:
        raise PermanentError(
            "backup_not_verified",
            f"backup {run.backup_id} was not verified, so it is not locked",
            hint=f"Verify it: holdfast backup verify {run.cluster_id} {run.backup_id}",
        )
    return [key for key in keys.values() if key in stored]


def _secret_keys(services: Services, run: BackupRun) -> list[str]:
    objects = services.secrets_reader.list(backup_prefix(run.cluster_id, run.backup_id))
    return [info.key for info in objects if backup_of_bundle_key(info.key) == run.backup_id]

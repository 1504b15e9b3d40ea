"""Decide whether a snapshot file belongs to a cluster, and plan its import. snapshot_time.py dates it.

An import among the other backups:

- An import is `latest` only if it is the newest by its date, and does not look emptied.
- Neither an import nor its drill clears an alarm about the other backups, or fills a gap in the evidence.
- To detect a loss of data, Holdfast compares each new backup with earlier ones. It uses an import for that only after
  you have restored it. If the import looks emptied, you must also accept it with `holdfast retention accept`.
- Retention applies the rule for manual backups, but a new import can push out only older imports. Each import stays for
  at least seven days.
"""

from collections.abc import Sequence
from datetime import datetime

from holdfast.backup.rules.parts import part_size
from holdfast.backup.rules.snapshot_time import TOLERANCE
from holdfast.common.naming import backup_id, identity_digest, upload_key
from holdfast.errors import DamagedError, InvalidInputError, RefusedError
from holdfast.models.backup import BackupEntry
from holdfast.models.cluster import ClusterSpec
from holdfast.models.database import DatabaseSummary
from holdfast.models.imports import Upload
from holdfast.models.node import OwnSnapshot
from holdfast.models.plan import BackupPlan, Finding, MemberChoice, refuse, warn
from holdfast.models.run import BackupRun


def require_etcd(spec: ClusterSpec) -> None:
    """Raise RefusedError `driver_unsupported` if the cluster's backups are not snapshots of etcd."""
    if spec.objects_only:
        raise RefusedError(
            "driver_unsupported",
            f"{spec.id} is backed up through its Kubernetes API, so it cannot have snapshots of etcd",
            hint="Read the file without importing it: holdfast snapshot inspect FILE",
        )


def origin_findings(
    spec: ClusterSpec, file: str, database: DatabaseSummary, entries: Sequence[BackupEntry]
) -> tuple[Finding, ...]:
    """Compare a file with the cluster's backups, by the UID of kube-system. Every restore keeps that UID."""
    known = {each.identity for each in entries if each.identity and each.is_witness}
    if not database.resources and spec.driver != "other":
        text = f"{file} holds no Kubernetes objects, so it is not a snapshot of {spec.id}"
        return (refuse("own_snapshot_of_other_cluster", text, "Check the file. To import it anyway, add --force."),)
    if known and database.cluster_uid and identity_digest(database.cluster_uid) not in known:
        members = ", ".join(database.head.members) or "unknown"
        text = (
            f"{file} is from another cluster: the namespace kube-system has a UID that no backup of {spec.id} has "
            f"(etcd members: {members})"
        )
        hint = f"Check the file and the cluster id. If {spec.id} was reinstalled since the snapshot, add --force."
        return (refuse("own_snapshot_of_other_cluster", text, hint),)
    return ()


def is_compared(database: DatabaseSummary, entries: Sequence[BackupEntry]) -> bool:
    """Return whether `origin_findings` had an identity on both sides."""
    return bool(database.cluster_uid) and any(each.identity and each.is_witness for each in entries)


def imported_backup_id(cluster_id: str, upload: Upload, name: str) -> str:
    """Return the id of the backup that an upload becomes. A repeated command gives the same id."""
    companion = f"machines {upload.given_sha256}" if upload.given_sha256 else upload.companion_sha256
    return backup_id(upload.taken_at, "manual", f"{cluster_id} {upload.sha256} {companion} {name}")


def plan_import(spec: ClusterSpec, run: BackupRun, upload: Upload, now: datetime) -> BackupPlan:
    """Raises InvalidInputError `time_invalid` if the upload is dated in the future."""
    if upload.taken_at > run.started_at + TOLERANCE:
        text = f"{upload.file} is dated in the future: {upload.taken_at:%Y-%m-%dT%H:%M:%SZ}"
        raise InvalidInputError("time_invalid", text, hint="Check this machine's clock, then import the file again.")
    key, reason = upload_key(spec.id, run.run_id), f"{upload.file} was imported, and dated by {upload.dated_by}"
    return BackupPlan(
        cluster_id=spec.id,
        run_id=run.run_id,
        backup_id=run.backup_id,
        kind=run.kind,
        made_at=now,
        driver=spec.driver,
        transport=spec.transport.kind,
        etcd_cluster_id="",
        member=MemberChoice(endpoint="", member_id="", name="", version="", reason=reason),
        expected_bytes=upload.raw_size,
        part_bytes=part_size(upload.raw_size),
        adopted=OwnSnapshot(name=upload.file, path=key, size=upload.raw_size, taken_at=upload.taken_at),
        surveys=upload.surveys,
        upload=upload.model_copy(update={"surveys": ()}),
        findings=tuple(warn("imported", text) for text in upload.warnings),
    )


def changed_upload_error(key: str) -> DamagedError:
    text = f"{key} is not the file that was checked before its upload"
    return DamagedError("object_sha256_mismatch", text, hint="Find out who wrote to the backups, then import it again.")

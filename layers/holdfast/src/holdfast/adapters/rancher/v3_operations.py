"""Snapshots and restore progress of RKE1 clusters provisioned by Rancher 2.11 or earlier.

Each snapshot is a `/v3` object. A restore is a flag in the cluster's configuration, which Rancher clears on success.
Rancher retries a failing restore forever and never reports it as failed.

On RKE1, Rancher takes one snapshot at a time, and reports neither a snapshot's size nor its host. It retries a failed
restore every few minutes; Holdfast shows the error, and times out after 60 minutes.
"""

from collections.abc import Iterable

from holdfast.adapters.rancher.base import Object
from holdfast.adapters.rancher.models import Operation, Progress, RancherSnapshot
from holdfast.adapters.rancher.parsing import list_at, number_at, section_at, text_at, value_at
from holdfast.adapters.rancher.snapshots import MIN_TIME, parse_time

BACKUPS = "etcdbackups"
RESTORING = "Restore"


def v3_snapshots(objects: Iterable[Object]) -> tuple[RancherSnapshot, ...]:
    """Parse `/v3` backup objects, newest first."""
    snapshots = map(_snapshot, objects)
    return tuple(sorted(snapshots, key=lambda each: (each.taken_at or MIN_TIME, each.name), reverse=True))


def _snapshot(resource: Object) -> RancherSnapshot:
    s3 = section_at(resource, "backupConfig", "s3BackupConfig")
    bucket, folder = (text_at(s3, each).strip("/") for each in ("bucketName", "folder"))
    progress = backup_progress(resource)
    unfinished = "" if progress.state == "succeeded" else "it is incomplete"
    return RancherSnapshot(
        name=name_of(resource),
        file=text_at(resource, "filename").rpartition("/")[2],
        node="",
        place=f"s3://{bucket}{f'/{folder}' if folder else ''}" if s3 else "on the servers",
        taken_at=parse_time(text_at(resource, "created")),
        size=0,
        kubernetes=text_at(resource, "status", "kubernetesVersion"),
        why_not=(progress.words or "it failed") if progress.state == "failed" else unfinished,
    )


def name_of(resource: Object) -> str:
    """Return the object's name without its cluster id prefix."""
    return text_at(resource, "id").rpartition(":")[2]


def backup_progress(resource: Object) -> Progress:
    """Return a snapshot's progress. The phase is "" while it is queued behind another."""
    created, completed = (_condition(resource, each) for each in ("Created", "Completed"))
    message = _message_of(completed) or _message_of(created)
    state = text_at(completed, "status")
    if state == "True":
        return Progress(phase="Finished", state="succeeded")
    if state == "False":
        return Progress(phase="Failed", state="failed", words=message)
    if text_at(created, "status") == "True":
        return Progress(phase="Save", state="running", words=message)
    return Progress(phase="", state="waiting", words=message or "Rancher saves one snapshot of a cluster at a time")


def requested_restore(cluster: Object) -> Operation | None:
    """Return the unfinished restore, if any."""
    settings = section_at(cluster, "spec", "rancherKubernetesEngineConfig", "restore")
    if settings.get("restore") is not True:
        return None
    snapshot = text_at(settings, "snapshotName").rpartition(":")[2]
    return Operation(kind="restore", snapshot=snapshot, number=node_version(cluster))


def node_version(cluster: Object) -> int:
    """Return `status.nodeVersion`, a counter that Rancher increments when it clears the restore flag."""
    return number_at(cluster, "status", "nodeVersion")


def restore_progress(cluster: Object, operation: Operation) -> Progress:
    """Return a restore's progress. It has not started if the flag is unset and the node version is unchanged."""
    updated = _condition(cluster, "Updated")
    if requested_restore(cluster) is not None:
        prefix = "Rancher is retrying after this error: " if text_at(updated, "status") == "False" else ""
        return Progress(phase=RESTORING, state="running", words=(prefix + _message_of(updated))[:300])
    if node_version(cluster) > operation.number:
        return Progress(phase="Finished", state="succeeded")
    return Progress(phase="", state="waiting", words="no restore is requested in the cluster's Rancher configuration")


def _condition(resource: Object, name: str) -> object:
    return next((each for each in list_at(resource, "status", "conditions") if value_at(each, "type") == name), {})


def _message_of(condition: object) -> str:
    message = text_at(condition, "message") or text_at(condition, "reason")
    return " ".join(message.split())[:300]

"""Request RKE1 snapshots and restores through the actions of Rancher's `/v3` API.

An action is never sent twice. If the response is lost, Holdfast reads Rancher's objects to find out whether the action
started.
"""

from collections.abc import Iterator
from datetime import datetime, timedelta

from holdfast.adapters.rancher.base import Object, Rancher
from holdfast.adapters.rancher.conflicts import concurrent_request, outcome_unknown, replaced
from holdfast.adapters.rancher.models import ManagedCluster, Operation, Progress
from holdfast.adapters.rancher.parsing import CLUSTERS, text_at, value_at
from holdfast.adapters.rancher.snapshots import MIN_TIME, parse_time
from holdfast.adapters.rancher.v3_operations import (
    BACKUPS,
    backup_progress,
    name_of,
    node_version,
    requested_restore,
    restore_progress,
)
from holdfast.errors import PermanentError, RefusedError, TransientError

_ATTEMPTS = 10
# Rancher's default snapshot timeout is five minutes. A snapshot that was running when Rancher crashed stays unfinished
# forever.
_ABANDONED_AFTER = timedelta(hours=1)


def list_backup_objects(rancher: Rancher, cluster: ManagedCluster) -> list[Object]:
    """List the cluster's backup objects. Raises RefusedError `rancher_cannot` if Rancher no longer has that kind."""
    try:
        objects = rancher.v3_objects(BACKUPS, clusterId=cluster.id)
    except PermanentError as error:
        if error.code != "rancher_not_found":
            raise
        raise RefusedError(
            "rancher_cannot",
            f"this Rancher has no snapshots of {cluster.name}: Rancher 2.12 and later do not support RKE1",
            hint="Restore it with Holdfast over ssh or ssm: docs/distributions/rke1.md",
        ) from None
    return [each for each in objects if text_at(each, "clusterId") == cluster.id]


def last_request(rancher: Rancher, cluster: ManagedCluster, kind: str) -> Operation | None:
    """Return the unfinished restore if `kind` is "restore", otherwise the newest manually requested snapshot."""
    if kind == "restore":
        return requested_restore(_cluster_object(rancher, cluster))
    manual = [each for each in list_backup_objects(rancher, cluster) if each.get("manual") is True]
    newest = max(manual, key=lambda each: (text_at(each, "created"), name_of(each)), default=None)
    return Operation(kind="save", operation=name_of(newest)) if newest else None


def active_operations(
    rancher: Rancher, cluster: ManagedCluster, kind: str, now: datetime | None
) -> Iterator[tuple[Operation, Progress]]:
    """Yield the running and requested operations, except snapshots that are old enough to count as abandoned."""
    if kind == "restore":
        current = _cluster_object(rancher, cluster)
        work = requested_restore(current)
        if work is not None:
            yield work, restore_progress(current, work)
        return
    for each in list_backup_objects(rancher, cluster):
        started = parse_time(text_at(each, "created")) or MIN_TIME
        if now is None or now - started < _ABANDONED_AFTER:
            yield Operation(kind="save", operation=name_of(each)), backup_progress(each)


def request_operation(
    rancher: Rancher, cluster: ManagedCluster, work: Operation, *, last_seen: Operation | None
) -> Operation:
    """Request `work` from Rancher. See `rancher_work.request_operation` for details."""
    return (
        _restore(rancher, cluster, work, last_seen)
        if work.kind == "restore"
        else _save(rancher, cluster, work, last_seen)
    )


def _save(rancher: Rancher, cluster: ManagedCluster, work: Operation, last_seen: Operation | None) -> Operation:
    cause = TransientError(
        "rancher_unavailable", f"{rancher.url} did not report which snapshot of {cluster.name} it started"
    )
    try:
        resource = rancher.v3_act("clusters", cluster.id, "backupEtcd", {})
        if name := text_at(resource, "metadata", "name"):
            return work.model_copy(update={"operation": name})
    except TransientError as error:
        cause = error
    try:
        newest = last_request(rancher, cluster, "save")
    except TransientError:
        newest = None
    if newest is None or newest == last_seen:
        raise outcome_unknown(cause) from None
    return newest


def _restore(rancher: Rancher, cluster: ManagedCluster, work: Operation, last_seen: Operation | None) -> Operation:
    payload = {
        "etcdBackupId": f"{cluster.id}:{work.snapshot}",
        "restoreRkeConfig": "" if work.config == "none" else work.config,
    }
    conflict: TransientError | None = None
    for _ in range(_ATTEMPTS):
        current = _cluster_object(rancher, cluster)
        if _snapshot_name(requested_restore(current)) != _snapshot_name(last_seen):
            raise concurrent_request(cluster.name)
        started = work.model_copy(update={"number": node_version(current)})
        try:
            rancher.v3_act("clusters", cluster.id, "restoreFromEtcdBackup", payload)
        except TransientError as error:
            if error.code == "rancher_conflict":  # Rancher wrote to the same object; our request was not stored
                conflict = error
                continue
            if _has_started(rancher, cluster, started):
                return started
            raise outcome_unknown(error) from None
        return started
    raise conflict or concurrent_request(cluster.name)


def _has_started(rancher: Rancher, cluster: ManagedCluster, work: Operation) -> bool:
    """Return whether the restore has started; False if Rancher is unreachable."""
    try:
        return _snapshot_name(requested_restore(_cluster_object(rancher, cluster))) == work.snapshot
    except TransientError:
        return False


def completed_restores(rancher: Rancher, cluster: ManagedCluster) -> int:
    """Return the counter that Rancher increments when it completes a restore."""
    return node_version(_cluster_object(rancher, cluster))


def was_received(rancher: Rancher, cluster: ManagedCluster, work: Operation) -> bool:
    """Return whether Rancher is running this restore.

    Raises PermanentError `rancher_work_replaced` if it may have ended already, which leaves no trace of its snapshot.
    """
    current = _cluster_object(rancher, cluster)
    if _snapshot_name(requested_restore(current)) == work.snapshot:
        return True
    if node_version(current) != work.number:
        text = f"Rancher has updated {cluster.name} since this restore was sent, and does not show whether it ran"
        raise PermanentError("rancher_work_replaced", text, hint="Check the cluster's data.")
    return False


def _snapshot_name(work: Operation | None) -> str:
    return work.snapshot if work else ""


def poll(rancher: Rancher, cluster: ManagedCluster, work: Operation) -> Progress:
    """Poll the operation. Raises PermanentError `rancher_work_replaced`."""
    if work.kind == "restore":
        current = _cluster_object(rancher, cluster)
        if _snapshot_name(requested_restore(current)) not in ("", work.snapshot):
            raise replaced(cluster.name)
        return restore_progress(current, work)
    resource = next((each for each in list_backup_objects(rancher, cluster) if name_of(each) == work.operation), None)
    if resource is None:
        raise replaced(cluster.name)
    return backup_progress(resource)


def _cluster_object(rancher: Rancher, cluster: ManagedCluster) -> Object:
    resource = rancher.get(CLUSTERS, cluster.id)
    if resource is None or not value_at(resource, "spec", "rancherKubernetesEngineConfig"):
        hint = "Check that the cluster still exists and is visible to the token's user."
        raise PermanentError("rancher_not_found", f"Rancher has no configuration for {cluster.name}", hint=hint)
    return resource

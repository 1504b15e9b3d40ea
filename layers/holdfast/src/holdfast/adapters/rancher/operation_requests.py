"""Build Rancher's restore and snapshot requests, and read their progress.

On a provisioned cluster, an operation is started by changing a counter in the cluster's configuration. Its phases
appear on the control plane object. A failing restore stays stuck and never reaches a failed phase. On an imported
cluster (Rancher 2.15 and later), each operation is a separate object.
"""

from collections.abc import Mapping
from typing import Literal

from holdfast.adapters.rancher.base import Object
from holdfast.adapters.rancher.models import ManagedCluster, Operation, Progress
from holdfast.adapters.rancher.parsing import list_at, number_at, section_at, text_at

CONTROL_PLANES = "rke.cattle.io.rkecontrolplanes"
OPERATIONS = {
    "restore": "operation.cattle.io.etcdsnapshotrestores",
    "save": "operation.cattle.io.etcdsnapshotsaves",
}
SECTIONS = {"restore": "etcdSnapshotRestore", "save": "etcdSnapshotCreate"}
# Minutes after which a phase counts as stuck. The phase "" means that the operation has not started yet. It may never
# start, because Rancher silently skips snapshots of clusters that are not ready. `Restore` is slow because it downloads
# and unpacks the database.
DEADLINES: Mapping[str, Mapping[str, int]] = {
    "restore": {"": 10, "Shutdown": 20, "Restore": 60},
    "save": {"": 10, "Started": 60, "Save": 60},
}
DEFAULT_DEADLINE = 30
_FINAL_STATES: Mapping[str, Literal["succeeded", "failed"]] = {
    "Finished": "succeeded",
    "Failed": "failed",
    "Succeeded": "succeeded",
    "Canceled": "failed",
}


def requested_operation(cluster: Object, kind: str) -> Operation | None:
    """Return the latest request in the cluster's configuration."""
    section = section_at(cluster, "spec", "rkeConfig", SECTIONS[kind])
    if not section:
        return None
    return Operation(
        kind="restore" if kind == "restore" else "save",
        snapshot=text_at(section, "name"),
        config=text_at(section, "restoreRKEConfig") or ("none" if kind == "restore" else ""),
        number=number_at(section, "generation"),
    )


def with_operation(cluster: Object, operation: Operation) -> Object:
    """Return a copy of the cluster's configuration that requests the operation."""
    request: Object = {"generation": operation.number}
    if operation.kind == "restore":
        request |= {"name": operation.snapshot, "restoreRKEConfig": operation.config}
    settings = section_at(cluster, "spec", "rkeConfig") | {SECTIONS[operation.kind]: request}
    return cluster | {"spec": section_at(cluster, "spec") | {"rkeConfig": settings}}


def without_snapshot_request(cluster: Object) -> Object:
    """Return a copy of the cluster's configuration in which Rancher gives up its current snapshot."""
    settings = {
        name: each for name, each in section_at(cluster, "spec", "rkeConfig").items() if name != SECTIONS["save"]
    }
    return cluster | {"spec": section_at(cluster, "spec") | {"rkeConfig": settings}}


def withdrawn(restore: Operation) -> Operation:
    """Return the request that replaces a withdrawn one. Rancher ignores a restore that names no snapshot.

    The number stays, so that no later request can equal a finished one that is still in the control plane's status.
    """
    return restore.model_copy(update={"snapshot": "", "config": "none"})


def progress_of(control_plane: Object, operation: Operation) -> Progress:
    """Return the operation's progress. If the status still shows another request, ours has not started."""
    section = SECTIONS[operation.kind]
    current = section_at(control_plane, "status", section)
    phase = text_at(control_plane, "status", f"{section}Phase")
    message = _status_message(control_plane)
    if (
        number_at(current, "generation") != operation.number
        or text_at(current, "name") != operation.snapshot
        or not phase
    ):
        return Progress(phase="", state="waiting", words=message)
    state = _FINAL_STATES.get(phase, "running")
    return Progress(phase=phase, state=state, words="" if state == "succeeded" else message)


def _status_message(resource: Object) -> str:
    """Return the message in which Rancher says what it is waiting for or what failed."""
    conditions = {text_at(each, "type"): each for each in list_at(resource, "status", "conditions")}
    for name in ("Failed", "Canceled", "InProgress", "Pending", "Reconciled", "Provisioned", "Ready"):
        message = " ".join(text_at(conditions.get(name), "message").split())
        if message:
            return message[:300]
    return ""


def operation_resource(cluster: ManagedCluster, operation: Operation) -> Object:
    """Build the object that requests the operation.

    Rancher keeps the object for a day after completion, so we can read the result.
    """
    kind = "ETCDSnapshotRestore" if operation.kind == "restore" else "ETCDSnapshotSave"
    reference = {"apiVersion": "management.cattle.io/v3", "kind": "Cluster", "name": cluster.id}
    arguments = {"args": {"name": operation.snapshot}} if operation.snapshot else {}
    name = {"name": operation.operation} if operation.operation else {"generateName": "holdfast-"}
    return {
        "apiVersion": "operation.cattle.io/v1alpha1",
        "kind": kind,
        "metadata": {**name, "namespace": cluster.id},
        "spec": {"clusterRef": reference, "ttl": 86_400, **arguments},
    }


def operation_progress(resource: Object) -> Progress:
    phase, step = text_at(resource, "status", "phase"), text_at(resource, "status", "step")
    state = _FINAL_STATES.get(phase, "waiting" if phase in ("", "Pending") else "running")
    shown = {"running": step, "waiting": ""}.get(state, phase)
    return Progress(phase=shown, state=state, words=_status_message(resource))


def deadline_minutes(kind: str, phase: str) -> int:
    return DEADLINES[kind].get(phase, DEFAULT_DEADLINE)

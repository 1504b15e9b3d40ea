"""The demo's point-in-time restore: an object that no backup contains comes back from the continuous log."""

import time

from holdfast.continuous.rules.targets import describe_point
from holdfast.continuous.timeline import read_timeline
from holdfast.errors import DamagedError, PermanentError
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import RecoveryPoint, RecoveryTarget
from holdfast.models.object_restore import ObjectRequest
from holdfast.models.restore import ChangeRequest
from holdfast.restore.approvals.approval import approve
from holdfast.restore.outcomes.follow import follow_change
from holdfast.runs.services import Services
from holdfast_emulator.demo.restore_run import APPROVED_BY, start_and_plan, successful_outcome
from holdfast_emulator.demo.scene import ConfigMapName, Scene
from holdfast_emulator.demo.view import DemoView
from holdfast_emulator.demo.workspace import CLUSTER_ID, SECRET, Folder, store_node_certificate
from holdfast_emulator.stack import StackInfo

_SHORT_LIVED = ConfigMapName("default", "in-no-backup")
_DATA = {"note": "created and deleted after the last backup"}
_FIRST_RANGE_TIMEOUT_S = 300.0


def restore_from_log(
    view: DemoView, services: Services, folder: Folder, stack: StackInfo, scene: Scene
) -> RecoveryPoint | None:
    """Return the restored point, or None if the scene has no API server.

    Raises PermanentError `demo_backup_failed` or `demo_restore_failed`, or DamagedError `demo_mismatch`.
    """
    config_maps = scene.config_maps()
    if config_maps is None:
        return None
    view.step("Turn on continuous backup, which records every change between backups")
    view.note("continuous: {every: 10s}, with etcd's port as the capture_transport: Run Command allows one a minute")
    store_node_certificate(stack, scene)
    spec = services.clusters.get(CLUSTER_ID).model_dump()
    # Applying a schedule with a rate would start a backup at once, beside the one that the capture starts.
    spec["schedule"]["paused"] = True
    etcd = {"kind": "etcd", "endpoints": scene.endpoints, "credentials": SECRET}
    changes = {"continuous": {"every": "10s"}, "capture_transport": etcd}
    apply_cluster(services, ClusterSpec.model_validate(spec | changes))
    _wait_for_first_range(view, services, folder)
    view.step(f"Create and delete ConfigMap {_SHORT_LIVED}, then restore it from the log")
    config_maps.create(*_SHORT_LIVED, _DATA)
    config_maps.delete(*_SHORT_LIVED)
    namespace, name = _SHORT_LIVED.namespace, f"configmap/{_SHORT_LIVED.name}"
    view.note(f"holdfast object restore {CLUSTER_ID} --before-deletion {name} -n {namespace} {name}")
    request = ChangeRequest(
        cluster=CLUSTER_ID,
        target=RecoveryTarget(before_deletion=name, namespace=namespace),
        objects=ObjectRequest(namespace=namespace, names=(name,)),
    )
    run_id, plan = start_and_plan(view, services, folder, request)
    for line in describe_point(plan.point) if plan.point else ():
        view.note(line)
    approve(services, CLUSTER_ID, run_id, approved_by=APPROVED_BY, confirmation=CLUSTER_ID, digest=plan.digest)
    view.progress("approved by the demo; restoring")
    *_, last = follow_change(services, CLUSTER_ID, run_id, sleep=time.sleep)
    successful_outcome(last, folder)
    if config_maps.read(*_SHORT_LIVED) != _DATA:
        raise DamagedError("demo_mismatch", f"ConfigMap {_SHORT_LIVED} did not come back from the log")
    view.note(f"ConfigMap {_SHORT_LIVED} is back with its data")
    return plan.point


def _wait_for_first_range(view: DemoView, services: Services, folder: Folder) -> None:
    """Wait until the log has a base, and the backup that made it has ended."""
    view.progress("waiting for the first capture, and for the backup that it starts")
    deadline = time.monotonic() + _FIRST_RANGE_TIMEOUT_S
    while time.monotonic() < deadline:
        is_idle = all(run.outcome for run in services.runs.list(CLUSTER_ID, 1))
        if is_idle and (ranges := read_timeline(services.reader, CLUSTER_ID).ranges):
            view.note(f"every revision from {ranges[-1].first_revision} on can be restored")
            return
        time.sleep(1)
    raise PermanentError(
        "demo_backup_failed",
        f"the continuous log had no range after {_FIRST_RANGE_TIMEOUT_S:.0f} s",
        hint=f"see the stack's log: {folder.home.log}",
    )

"""The demo's object restore: a deleted ConfigMap comes back while the cluster keeps running."""

import time

from holdfast.errors import DamagedError
from holdfast.models.object_restore import ObjectRequest
from holdfast.models.restore import ChangeRequest
from holdfast.objects.rules.summary import cli_arguments, impact
from holdfast.restore.approvals.approval import approve
from holdfast.restore.objects.results import results_of
from holdfast.restore.outcomes.follow import follow_change
from holdfast.restore.records.run_state import change_status
from holdfast.runs.services import Services
from holdfast_emulator.demo.restore_run import APPROVED_BY, start_and_plan, successful_outcome
from holdfast_emulator.demo.scene import ADDED, Scene
from holdfast_emulator.demo.view import DemoView
from holdfast_emulator.demo.workspace import CLUSTER_ID, Folder


def restore_deleted(view: DemoView, services: Services, folder: Folder, scene: Scene, backup: str) -> None:
    """Restore `scene.deleted`. Raises PermanentError `demo_restore_failed` or DamagedError `demo_mismatch`."""
    objects = ObjectRequest(namespace=scene.deleted.namespace, names=(f"configmap/{scene.deleted.name}",))
    view.step("Restore only the deleted ConfigMap, while the cluster keeps running")
    view.note(f"holdfast object restore {CLUSTER_ID} {backup} {cli_arguments(objects)}")
    request = ChangeRequest(cluster=CLUSTER_ID, backup=backup, objects=objects)
    run_id, plan = start_and_plan(view, services, folder, request)
    for name, value in impact(plan.objects) if plan.objects else ():
        view.note(f"{name}: {value}")
    approve(services, CLUSTER_ID, run_id, approved_by=APPROVED_BY, confirmation=CLUSTER_ID, digest=plan.digest)
    view.progress("approved by the demo; restoring")
    *_, last = follow_change(services, CLUSTER_ID, run_id, sleep=time.sleep)
    successful_outcome(last, folder)
    if not scene.is_deleted_config_map_back() or scene.is_new_config_map_gone():
        raise DamagedError("demo_mismatch", f"the object restore did not restore exactly {scene.deleted}")
    results = results_of(change_status(services, CLUSTER_ID, run_id).records).values()
    view.note(", ".join(f"{each.label} {each.result}" for each in results if each.written) + f"; {ADDED} is untouched")

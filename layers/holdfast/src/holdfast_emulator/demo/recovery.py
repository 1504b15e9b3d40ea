"""The second half of the demo: the cluster is changed, lost, and restored by the state machine."""

import time
from collections.abc import Callable

from holdfast.backup.verification import load_report
from holdfast.models.restore import ChangeRequest
from holdfast.restore.approvals.approval import approve
from holdfast.restore.outcomes.follow import follow_change
from holdfast.restore.records.run_state import change_status
from holdfast.runs.services import Services
from holdfast_emulator.demo.backups import ProvenBackup
from holdfast_emulator.demo.figures import Recovery
from holdfast_emulator.demo.measurements import recovery_of
from holdfast_emulator.demo.object_restore import restore_deleted
from holdfast_emulator.demo.restore_run import APPROVED_BY, start_and_plan, successful_outcome
from holdfast_emulator.demo.scene import ADDED, Scene
from holdfast_emulator.demo.view import DemoView
from holdfast_emulator.demo.workspace import CLUSTER_ID, Folder


def destroy_and_restore(
    view: DemoView, services: Services, folder: Folder, scene: Scene, backup: ProvenBackup, register: Callable[[], None]
) -> Recovery:
    """Change, destroy and restore the cluster. `register` registers replacement machines with Holdfast.

    Raises PermanentError `demo_restore_failed`, `demo_api_failed` or `machine_failed`, or DamagedError `demo_mismatch`
    if the result differs from the backup.
    """
    view.step("After the backup: one object is added and another is deleted")
    scene.change_config_maps()
    view.note(f"ConfigMap {ADDED} is added, ConfigMap {scene.deleted} is deleted")
    backup_id = backup.manifest.backup_id
    if scene.kubeconfig():
        restore_deleted(view, services, folder, scene, backup_id)
    if scene.kubeconfig() and not scene.keeps_writes:
        scene.delete_config_map()
        view.note(f"ConfigMap {scene.deleted} is deleted again, to test the full restore")
    scene.destroy(view)
    if scene.machines_lost:
        register()
    return approve_and_restore(view, services, folder, scene, backup)


def approve_and_restore(
    view: DemoView, services: Services, folder: Folder, scene: Scene, backup: ProvenBackup, *, has_deletion: bool = True
) -> Recovery:
    """Restore the destroyed cluster and check it. `has_deletion` is whether `scene.deleted` was ever deleted.

    Raises the same errors as `destroy_and_restore`.
    """
    backup_id = backup.manifest.backup_id
    request = ChangeRequest(cluster=CLUSTER_ID, backup=None if scene.keeps_writes else backup_id, mode=scene.mode)
    work = f" of {backup_id}: it checks the nodes" if request.backup else ": it replays the nodes' write-ahead logs"
    view.step(f"Start a restore{work}, makes a plan and waits for approval")
    run_id, plan = start_and_plan(view, services, folder, request)
    view.plan(plan)
    view.step("The demo approves its own plan (normally an operator does); then the phases run")
    view.note(f"equivalent to: holdfast restore approve {run_id}")
    approval = approve(
        services, CLUSTER_ID, run_id, approved_by=APPROVED_BY, confirmation=CLUSTER_ID, digest=plan.digest
    )
    observations = follow_change(services, CLUSTER_ID, run_id, sleep=time.sleep)
    # Skip observations that still show the approval request, which stays on record briefly after it is answered.
    observed = view.change(each for each in observations if each.question is None)
    outcome = successful_outcome(observed, folder)
    view.step("The cluster is back: check its objects and compare its members")
    records = change_status(services, CLUSTER_ID, run_id).records
    report = load_report(services.reader, CLUSTER_ID, plan.backup_id or backup_id)
    recovery = recovery_of(
        plan, approval, records, scene, report, followed_by=outcome.followed_by, has_deletion=has_deletion
    )
    if recovery.kept:
        also = f", and so is {recovery.back}" if recovery.back else ""
        view.note(f"no write is lost: {recovery.kept}, created after the backup, is there{also}")
    else:
        view.note(f"{recovery.gone}, created after the backup, is gone; {recovery.back}, deleted after it, is restored")
    members = ", ".join(f"{node} {each.hash}" for node, each in recovery.hashes.items())
    if expected := recovery.hash_backup:
        basis = "the backup" if request.backup else "the backup and the logs"
        view.note(f"HashKV at revision {recovery.revision}: {members}; expected from {basis}: {expected.hash}")
    else:
        view.note(f"HashKV: {members}; not compared with the backup, whose revision this etcd is too old to hash")
    if note := scene.run_extra_checks():
        view.note(note)
    return recovery

"""The demo's two backups: a scheduled backup that is test-restored, and a backup of the restored cluster."""

import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass

from holdfast.backup.download import download
from holdfast.backup.start_backup import start_manual
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import list_backups, load_manifest
from holdfast.catalogue.rules.assessment import is_verified
from holdfast.errors import DamagedError, PermanentError
from holdfast.models.backup import Manifest, VerificationReport
from holdfast.models.run import Outcome
from holdfast.runs.following import POLL_S, Observation, follow
from holdfast.runs.services import Services
from holdfast_emulator.demo.figures import PostRestoreBackup
from holdfast_emulator.demo.proof import ComparisonResult, restore_and_compare
from holdfast_emulator.demo.scene import Scene
from holdfast_emulator.demo.source import Source
from holdfast_emulator.demo.view import DemoView
from holdfast_emulator.demo.workspace import CLUSTER_ID, Folder

SCHEDULE_TIMEOUT_S = 60.0


@dataclass(frozen=True)
class ProvenBackup:
    """A verified backup that was restored into a throw-away member."""

    observed: Observation
    outcome: Outcome
    manifest: Manifest
    report: VerificationReport
    restored: ComparisonResult


def back_up(
    view: DemoView, services: Services, folder: Folder, source: Source, run_schedules: Callable[[], None] | None = None
) -> ProvenBackup:
    """Follow the scheduled backup and test-restore it. `run_schedules` replaces EventBridge Scheduler.

    Raises PermanentError `demo_schedule_silent` or `demo_backup_failed`, or DamagedError `demo_mismatch`.
    """
    observed, outcome = _follow_scheduled_run(view, services, folder, run_schedules)
    manifest, report = _show_backups(view, services, outcome)
    return ProvenBackup(
        observed, outcome, manifest, report, _test_restore(view, services, folder, source, manifest, report)
    )


def back_up_again(
    view: DemoView, services: Services, folder: Folder, scene: Scene, started_run_id: str
) -> PostRestoreBackup:
    """Back up and verify the restored cluster, which etcd considers a new cluster.

    `started_run_id` is the backup run that the restore started, or "". Raises PermanentError `demo_backup_failed` or
    DamagedError `demo_mismatch`.
    """
    view.step(f"Back up the restored cluster{' (started by the restore)' if started_run_id else ''}")
    run_id = started_run_id or start_manual(services, CLUSTER_ID, uuid.uuid4().hex).run_id
    _, outcome = _follow(view, services, folder, run_id)
    if outcome.backup_id is None:
        raise PermanentError("demo_backup_failed", f"run {run_id} did not create a backup")
    database = load_report(services.reader, CLUSTER_ID, outcome.backup_id).database
    if database.hash_kv is None:
        raise DamagedError("demo_mismatch", "the snapshot was taken in the middle of a compaction: it has no HashKV")
    client, revision = scene.client(), database.hash_kv.revision
    member_hashes = {
        node.name: client.hash_kv(endpoint, revision)
        for node, endpoint in zip(scene.nodes, scene.endpoints, strict=True)
    }
    backup = PostRestoreBackup(
        run_id=run_id,
        backup_id=outcome.backup_id,
        seconds=round((outcome.finished_at - outcome.started_at).total_seconds(), 1),
        hash_backup=database.hash_kv,
        hashes=member_hashes,
        keys=database.live_keys,
    )
    if backup.differences:
        raise DamagedError(
            "demo_mismatch", "; ".join(backup.differences), hint="the backup does not match the members' data"
        )
    view.note(f"verified: at revision {revision}, backup {backup.backup_id} has the same data as every member")
    return backup


def _follow_scheduled_run(
    view: DemoView, services: Services, folder: Folder, run_schedules: Callable[[], None] | None
) -> tuple[Observation, Outcome]:
    if run_schedules:
        view.step("The schedule fires; the state machine that runs on AWS takes the backup, in this process")
        view.progress("backing up")
        run_schedules()
    else:
        view.step("EventBridge Scheduler fires; Step Functions takes the backup, phase by phase")
        view.progress("waiting for the schedule to fire")
    run_id = _wait_for_first_run(services, folder)
    return _follow(view, services, folder, run_id)


def _follow(view: DemoView, services: Services, folder: Folder, run_id: str) -> tuple[Observation, Outcome]:
    """Follow a run, and raise unless it succeeds."""
    view.note(f"run {run_id}")
    observed = view.run(follow(services, CLUSTER_ID, run_id, sleep=time.sleep, just_started=True))
    outcome = observed.record.outcome if observed.record else None
    if outcome is None or outcome.status != "succeeded":
        error = outcome.error if outcome else None
        raise PermanentError(
            "demo_backup_failed",
            f"[{error.code}] {error.message}" if error else f"run {run_id} has no outcome",
            hint=f"see the log: {folder.log}",
        )
    return observed, outcome


def _wait_for_first_run(services: Services, folder: Folder) -> str:
    deadline = time.monotonic() + SCHEDULE_TIMEOUT_S
    while time.monotonic() < deadline:
        if runs := services.runs.list(CLUSTER_ID, 1):
            return runs[0].run_id
        time.sleep(POLL_S)
    raise PermanentError(
        "demo_schedule_silent",
        f"no run started within {SCHEDULE_TIMEOUT_S:.0f} s of creating the schedule",
        hint=f"see the log: {folder.log}",
    )


def _show_backups(view: DemoView, services: Services, outcome: Outcome) -> tuple[Manifest, VerificationReport]:
    view.step("List the backups and their verification results")
    entries = list_backups(services.reader, CLUSTER_ID)
    newest = next((entry.backup_id for entry in entries if is_verified(entry.state)), None)
    if newest is None or newest != outcome.backup_id:
        raise PermanentError("demo_backup_failed", f"backup {outcome.backup_id} is not listed as verified")
    manifest, _ = load_manifest(services.reader, CLUSTER_ID, newest)
    report = load_report(services.reader, CLUSTER_ID, newest)
    view.backups(entries, report)
    return manifest, report


def _test_restore(
    view: DemoView,
    services: Services,
    folder: Folder,
    source: Source,
    manifest: Manifest,
    report: VerificationReport,
) -> ComparisonResult:
    view.step("Download the backup, restore it into a throw-away member and compare it with the source")
    view.progress("downloading")
    path, _ = download(services, CLUSTER_ID, manifest.backup_id, folder.work / "download")
    view.progress("restoring with etcdutl")
    restored = restore_and_compare(path, folder.work / "restored", source.client(), manifest, report)
    comparison = restored.comparison
    view.note(
        f"the source, the restored member and the file match at revision {comparison.revision}: "
        f"HashKV {comparison.hash_source.hash}, {comparison.keys_source} keys"
    )
    return restored

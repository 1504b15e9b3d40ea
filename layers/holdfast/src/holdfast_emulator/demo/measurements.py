"""Compute the demo's figures from its run records and the live members."""

from collections.abc import Iterator

from holdfast.errors import DamagedError, none_on
from holdfast.models.approval import Approval
from holdfast.models.backup import VerificationReport
from holdfast.models.drill import DrillRecord
from holdfast.models.etcd import HashKV
from holdfast.models.restore import CHANGE_PHASES, RestorePlan, StepRecord
from holdfast.restore.records.journal import ALL_NODES
from holdfast_emulator.demo.backups import ProvenBackup
from holdfast_emulator.demo.figures import DemoFigures, PhaseTime, PostRestoreBackup, Recovery
from holdfast_emulator.demo.scene import ADDED, Scene


def figures_of(
    scene: type[Scene],
    backup: ProvenBackup,
    recovery: Recovery | None,
    backup_after: PostRestoreBackup | None,
    drill: DrillRecord | None,
    not_shown: str,
    seconds: float,
) -> DemoFigures:
    manifest, report, outcome = backup.manifest, backup.report, backup.outcome
    snapshot = manifest.snapshot
    snapshot_s = (snapshot.finished_at - snapshot.started_at).total_seconds()
    return DemoFigures(
        cluster_id=manifest.cluster_id,
        run_id=manifest.run_id,
        backup_id=manifest.backup_id,
        raw_size=snapshot.raw_size,
        size=snapshot.size,
        snapshot_seconds=round(snapshot_s, 3),
        mb_per_second=round(snapshot.raw_size / 1e6 / snapshot_s, 1) if snapshot_s > 0 else 0.0,
        verify_seconds=report.seconds,
        run_seconds=round((outcome.finished_at - outcome.started_at).total_seconds(), 2),
        restore_seconds=backup.restored.seconds,
        total_seconds=round(seconds, 1),
        sha256=snapshot.sha256,
        revision=report.database.head.revision,
        live_keys=report.database.live_keys,
        phases=backup.observed.entered_phases,
        member=manifest.source.member_name,
        member_reason=manifest.source.reason,
        etcd_version=manifest.source.etcd_version,
        comparison=backup.restored.comparison,
        restore=recovery,
        backup_after=backup_after,
        drill=drill,
        not_shown=not_shown,
        distribution=scene.driver,
        stand_in=scene.stand_in if recovery else "",
    )


def recovery_of(
    plan: RestorePlan,
    approval: Approval,
    records: tuple[StepRecord, ...],
    scene: Scene,
    report: VerificationReport,
    *,
    followed_by: str,
    has_deletion: bool = True,
) -> Recovery:
    """Measure the restore from its step `records`.

    Raises DamagedError `demo_mismatch` if the cluster differs from the backup.
    """
    done = [record for record in records if record.status == "done" and not record.undo]
    on_nodes = [record for record in done if record.node != ALL_NODES]
    expected = plan.expected_hash
    if expected is None:
        raise DamagedError("demo_mismatch", "the backup has no expected HashKV for the restored members")
    client, is_gone = scene.client(), scene.is_new_config_map_gone()
    members = {node.name: endpoint for node, endpoint in zip(scene.nodes, scene.endpoints, strict=True)}

    def hashes_at(revision: int) -> dict[str, HashKV]:
        return {node: client.hash_kv(endpoint, revision) for node, endpoint in members.items()}

    # A replayed log is compacted up to its revision, at which etcd 3.5.1 refuses to hash.
    hashes = none_on("etcd_revision_compacted", lambda: hashes_at(expected.revision))
    back = None
    if has_deletion:
        back = str(scene.deleted) if scene.is_deleted_config_map_back() else ""
    recovery = Recovery(
        run_id=plan.run_id,
        digest=plan.digest,
        approved_by=approval.approved_by,
        seconds=round((max(record.at for record in on_nodes) - approval.approved_at).total_seconds(), 1),
        phases=tuple(_phase_times(plan, on_nodes)),
        steps=len({record.step for record in on_nodes}),
        commands=len(on_nodes),
        revision=expected.revision,
        hash_backup=expected if hashes else None,
        hashes=hashes or hashes_at(expected.revision + 1),
        keys_backup=report.database.live_keys,
        keys={node: client.key_count(endpoint, "", revision=expected.revision) for node, endpoint in members.items()},
        gone=str(ADDED) if is_gone and not scene.keeps_writes else "",
        kept=str(ADDED) if scene.keeps_writes and not is_gone else "",
        back=back,
        followed_by=followed_by,
    )
    if recovery.differences:
        raise DamagedError(
            "demo_mismatch", "; ".join(recovery.differences), hint="the restored data differs from the backup"
        )
    return recovery


def _phase_times(plan: RestorePlan, records: list[StepRecord]) -> Iterator[PhaseTime]:
    phase_of = {step.name: step.phase for step in plan.steps}
    for phase in CHANGE_PHASES:
        in_phase = [record for record in records if phase_of[record.step] == phase]
        if in_phase:
            seconds = (
                max(record.at for record in in_phase) - min(record.started_at for record in in_phase)
            ).total_seconds()
            yield PhaseTime(phase=phase, seconds=round(seconds, 1))

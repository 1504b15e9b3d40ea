"""A restore releases the lease while it awaits approval, so a backup may be running when it continues."""

from datetime import timedelta

import pytest

from builders.changes import restore_plan
from builders.fake_node_restores import restorable_cluster
from builders.phases import STEPS, PhaseScene, phase_scene
from builders.runs import run_record
from builders.services import START, MemoryServices
from holdfast.common.naming import run_key
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.approval import Approval
from holdfast.models.restore import ChangeRequest, ChangeRun, PhaseState, RestoreStep
from holdfast.restore.approvals.approval import request_approval
from holdfast.restore.execution.phase import advance
from holdfast.restore.records.run_state import find_approval, load_plan
from holdfast.restore.started import start

NAME = "nodes-restore"
LEASE_DURATION = timedelta(minutes=5)


def awaiting_approval() -> tuple[MemoryServices, ChangeRun]:
    services, _, backup = restorable_cluster()
    (spec,) = services.clusters.list()
    request = ChangeRequest(cluster=spec.id, backup=backup, allow=("cluster_healthy",))
    state = start(services, request, NAME, START, None)
    while state.poll:
        state = start(services, request, NAME, START, state.poll)
    request_approval(services, state.run, "a-token")
    return services, state.run


def test_backup_can_start_while_a_restore_awaits_approval() -> None:
    services, run = awaiting_approval()
    now = services.clock()
    services.leases.acquire(run.cluster_id, "a-backup", now=now, expires_at=now + LEASE_DURATION)


def test_approved_restore_waits_for_the_running_backup() -> None:
    services, run = awaiting_approval()
    now = services.clock()
    services.leases.acquire(run.cluster_id, "a-backup", now=now, expires_at=now + LEASE_DURATION)
    digest = load_plan(services, run).digest
    approval = Approval(cluster=run.cluster_id, digest=digest, approved_by="a test", approved_at=now)
    work = PhaseState(run=run, phase="Shutdown", approval=approval)
    steps = run_key(run.cluster_id, run.run_id, "steps/")

    waiting = advance(services, work)
    assert waiting.pending is not None
    assert advance(services, waiting).pending is not None
    assert list(services.bucket.list(steps)) == []
    record = services.runs.get(run.cluster_id, run.run_id)
    assert (record.question, record.progress.phase) == (
        None,
        "Shutdown",
    )  # no longer awaiting approval, so abort stops it
    assert find_approval(services, run) == approval

    services.leases.release(run.cluster_id, "a-backup")
    with pytest.raises(PermanentError, match="fetch"):  # the step started, but the node doubles do not know its script
        advance(services, waiting)
    assert list(services.bucket.list(steps))


def scene_with_lease_held(holder: str, job: str, steps: tuple[RestoreStep, ...] = STEPS) -> PhaseScene:
    """Return an approved run while another run holds the lease."""
    scene = phase_scene(restore_plan(steps=steps))
    services, now = scene.services, scene.services.clock()
    services.leases.acquire("prod-1", holder, now=now, expires_at=now + LEASE_DURATION)
    services.runs.open(run_record(holder, job=job))
    return scene


@pytest.mark.parametrize("job", ["restore", "replace-member"])
def test_an_approved_restore_does_not_wait_for_another_change(job: str) -> None:
    """The other change may fix the cluster, and the restore would then take it down again."""
    scene = scene_with_lease_held("another-change", job)
    with pytest.raises(RefusedError, match="lease_held") as caught:
        scene.poll("Shutdown")
    assert "another-change" in caught.value.message
    assert scene.nodes.ran == []


def test_a_phase_without_steps_waits_for_a_backup_too() -> None:
    """Empty hosts have nothing to stop, so their Shutdown phase has no steps."""
    scene = scene_with_lease_held("a-backup", "backup", STEPS[2:])
    waiting = scene.poll("Shutdown")
    assert waiting.pending is not None
    scene.services.leases.release("prod-1", "a-backup")
    assert scene.poll("Shutdown", waiting).pending is None

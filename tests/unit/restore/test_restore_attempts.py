"""A restore step first stops its earlier attempt, which may still be running on a node that was unreachable."""

import pytest

from builders.changes import restore_plan
from builders.phases import STEPS, PhaseScene, phase_scene
from holdfast.adapters.transports.base import Running
from holdfast.errors import HoldfastError, TransientError
from holdfast.models.command import Command, CommandResult


@pytest.fixture
def scene(monkeypatch: pytest.MonkeyPatch) -> PhaseScene:
    """A run whose stop-api step failed: n2 became unreachable after the step started there, and is now back."""
    scene = phase_scene(restore_plan(steps=STEPS), polls=5)
    before = scene.poll("Shutdown")
    run = scene.transport.run

    def unreachable(node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:
        if node == "n2":
            raise TransientError("node_unreachable", "n2: no route to host")
        return run(node, key, command, handle)

    with monkeypatch.context() as patched:
        patched.setattr(scene.transport, "run", unreachable)
        with pytest.raises(HoldfastError, match="no route to host"):
            scene.run_phase("Shutdown", before)
    return scene


def test_a_resumed_run_stops_the_previous_attempt(scene: PhaseScene) -> None:
    scene.poll("Shutdown")
    assert scene.transport.cancelled == [("n2", f"{scene.run.run_id}.shutdown.stop-api.1")]
    assert scene.transport.started[-1] == ("n2", f"{scene.run.run_id}.shutdown.stop-api.2")


def test_a_rollback_stops_the_step_before_undoing_it(scene: PhaseScene) -> None:
    scene.poll("Rollback")
    assert ("n2", f"{scene.run.run_id}.shutdown.stop-api.1") in scene.transport.cancelled

"""A restore on in-memory nodes that fails at one step on one node.

Before the point of no return, everything is rolled back. After it, a resumed run completes without repeating a finished
step.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from itertools import count
from typing import Any, Literal

import pytest

from builders.changes import RUN
from builders.phases import PhaseScene, failing, phase_scene
from builders.restore_shapes import NOW
from builders.services import services_with
from doubles.memory_transports import MemoryTransport
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.distributions import planner_of
from holdfast.errors import HoldfastError, RefusedError, TransientError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.restore import CHANGE_PHASES, ChangeRequest, RestorePlan, RestoreStep
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.records.step_states import past_no_return

type FailureMode = Literal["gives up", "is gone", "is gone for a moment"]
type Case = tuple[str, str]  # a step and a node

FAILURE_MODES: tuple[FailureMode, ...] = ("gives up", "is gone", "is gone for a moment")
_READY = {"cluster_id": "c1", "leader": "a1", "version": "3.5.21", "voters": 3, "learners": 0, "alike": 3}
# Reports of the scripts that most restores run. `rebuild`, `etcd_ready` and `count_keys` add fields from the plan.
_REPORTS: dict[str, dict[str, Any]] = {
    "fetch": {"bytes": 4_096},
    "forget_new": {"removed": True},
    "rebuild": {"members": ["a1", "a2", "a3"], "tool": "etcdutl", "owner": "0:0", "mode": "700"},
    "swap": {"kept": "/var/lib/etcd.holdfast-run/old"},
    "etcd_ready": {**_READY, "member_id": "a1", "revision": 77, "hash": 4711, "compact_revision": 0},
    "count_keys": {},
    "node_ready": {"ready": True, "renewed": True},
}


def plan_restore(
    spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest
) -> RestorePlan:
    return planner_of(spec.driver).plan(
        spec, observed, backup, request, run_id=RUN, emergency=None, findings=(), now=NOW
    )


@dataclass(frozen=True)
class FaultInjector:
    """Injects faults into `plan`. `reports` holds the reports of the distribution's own scripts."""

    plan: RestorePlan
    spec: ClusterSpec
    reports: Mapping[str, dict[str, Any]]

    @property
    def cases(self) -> list[Case]:
        return [(step.name, command.node) for step in self.plan.steps for command in step.commands]

    @property
    def _nodes(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(node for _, node in self.cases))

    def scene(self) -> PhaseScene:
        scene = phase_scene(self.plan, services_with(self.spec))
        scene.transport = MemoryTransport(self._nodes, scene.nodes.program)
        scene.services.transport = scene.transport
        for script in (*_REPORTS, *self.reports):
            scene.nodes.reports[script] = lambda node, script=script: self._report(script, node)  # type: ignore[misc]
        return scene

    def assert_recovers(self, step_name: str, node: str, failure_mode: FailureMode) -> None:
        scene = self.scene()
        _break_once(scene, self.plan.step(step_name), node, failure_mode)
        if failure_mode == "is gone for a moment":
            run_all_phases(scene)
            assert self.finished_cases(scene) == set(self.cases)
            return
        with pytest.raises(HoldfastError, match="the test says so"):
            run_all_phases(scene)
        assert (step_name, node) not in self.finished_cases(scene)
        scene.nodes.on_start = lambda _script, _node: None
        if past_no_return(self.plan, scene.journal):
            self._assert_resumes(scene)
        else:
            self._assert_rolls_back(scene)

    def finished_cases(self, scene: PhaseScene) -> set[Case]:
        """Return the finished (step, node) pairs. Records of agreement between nodes have no node and are skipped."""
        records = [each for each in scene.journal.records() if each.status == "done" and not each.undo]
        return {(each.step, each.node) for each in records if each.node in self._nodes}

    def _assert_resumes(self, scene: PhaseScene) -> None:
        with pytest.raises(RefusedError, match="past_no_return"):
            scene.run_phase("Rollback")
        before, started = self.finished_cases(scene), _start_counts(scene)
        run_all_phases(scene)
        assert self.finished_cases(scene) == set(self.cases)
        assert {each: _start_counts(scene)[each] for each in before} == {each: started[each] for each in before}

    def _assert_rolls_back(self, scene: PhaseScene) -> None:
        ran = len(scene.nodes.ran)
        scene.run_phase("Rollback")
        undone = [script for script, _ in scene.nodes.ran[ran:]]
        started_steps = {each.step for each in scene.journal.records() if each.status == "started" and not each.undo}
        assert set(undone) == {self.plan.step(name).undo for name in started_steps} - {""}

    def _report(self, script: str, node: str) -> dict[str, Any]:
        """Return a script's report, with the requested revision bump and the backup's HashKV and key counts."""
        report = dict((_REPORTS | dict(self.reports))[script])
        values: dict[str, str] = next((each.values for each in self._commands(script) if each.node == node), {})
        expected = self.plan.expected_hash
        if script == "rebuild":
            report["bumped"] = int(values.get("bump") or 0)
        elif script == "etcd_ready" and expected:
            at = int(values.get("at") or 0)
            report |= {"at": at, "hash": expected.hash, "compact_revision": expected.compact_revision}
        elif script == "count_keys":
            counts = dict(self.plan.counts)
            report |= {"other": counts.pop("other keys", 0), "resources": counts}
        return report

    def _commands(self, script: str) -> Any:
        return next((step.commands for step in self.plan.steps if step.script == script), ())


def run_all_phases(scene: PhaseScene) -> None:
    for phase in CHANGE_PHASES:
        if scene.plan.steps_of(phase):
            scene.run_phase(phase)


def _break_once(scene: PhaseScene, step: RestoreStep, node: str, failure_mode: FailureMode) -> None:
    """Make `step` fail on `node`, but not the earlier steps that use the same script."""
    steps = scene.plan.steps[: scene.plan.steps.index(step)]
    earlier = sum(each.script == step.script and node in {one.node for one in each.commands} for each in steps)
    original, calls, started = scene.nodes.reports[step.script], count(), count()

    def answer(current_node: str) -> dict[str, Any]:
        return failing() if current_node == node and next(calls) == earlier else original(current_node)

    def on_start(script: str, current_node: str) -> None:
        number = next(started) if (script, current_node) == (step.script, node) else -1
        if number == earlier or (failure_mode == "is gone" and number > earlier):
            raise TransientError("node_unreachable", "the test says so")

    if failure_mode == "gives up":
        scene.nodes.reports[step.script] = answer
    else:
        scene.nodes.on_start = on_start


def _start_counts(scene: PhaseScene) -> Counter[Case]:
    return Counter((each.step, each.node) for each in scene.journal.records() if each.status == "started")

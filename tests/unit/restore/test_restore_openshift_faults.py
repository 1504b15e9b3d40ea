"""Every step of every OpenShift plan fails once on every host, with a failing script and with an unreachable host.

Before the vendor's script, everything is rolled back. After it, a resumed run completes. No finished step runs twice.
"""

from collections.abc import Iterator
from itertools import count
from operator import itemgetter
from typing import Any

import pytest

from builders import openshift_observations as members
from builders import openshift_shapes as shapes
from builders.changes import RUN
from builders.openshift_shapes import MIDDLE, NEWEST, OLDEST, SINGLE, ClusterRelease
from builders.phases import PhaseScene, failing, phase_scene
from builders.restore_shapes import NOW
from builders.services import services_with
from doubles.memory_transports import MemoryTransport
from holdfast.distributions import planner_of
from holdfast.distributions.openshift.shared_steps import guard_left_off
from holdfast.errors import HoldfastError, RefusedError, TransientError
from holdfast.models.restore import (
    CHANGE_PHASES,
    ChangeEndedEvent,
    ChangeFailedEvent,
    ChangeRequest,
    EndedState,
    ExecutionContext,
    FailureDecision,
    RestorePlan,
    RestoreStep,
)
from holdfast.models.run import CaughtError, Outcome
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.outcomes.outcome import decide, end
from holdfast.restore.records.step_states import past_no_return, step_states


def planned(era: ClusterRelease, given: ChangeRequest | None = None) -> RestorePlan:
    request = given or shapes.request()
    chosen = None if request.quorum else shapes.backup(era)
    return planner_of("openshift").plan(
        shapes.spec(era),
        shapes.observed_cluster(era, 1),
        chosen,
        request,
        run_id=RUN,
        emergency=None,
        findings=(),
        now=NOW,
    )


def replaced(before: ObservedCluster) -> RestorePlan:
    """Plan the replacement of a member that has lost its machine or keeps crashing."""
    planner, request, spec = planner_of("openshift"), ChangeRequest(cluster="prod-1", replace="m3"), members.spec()
    found = planner.findings(spec, before, None, request, members.NOW)
    return planner.plan(spec, before, None, request, run_id=RUN, emergency=None, findings=found, now=members.NOW)


PLANS = {
    "4.4": (OLDEST, planned(OLDEST)),
    "4.11": (MIDDLE, planned(MIDDLE)),
    "4.18": (NEWEST, planned(NEWEST)),
    "single": (SINGLE, planned(SINGLE)),
    "quorum": (NEWEST, planned(NEWEST, shapes.quorum_request())),
    "lost-machine": (NEWEST, replaced(members.observed_cluster(members.machine_off(), unreachable=(3,)))),
    "crashing-member": (NEWEST, replaced(members.observed_cluster(members.crashing()))),
}
_VENDOR = {"script": "it", "kept": "/var/lib/etcd-backup/member", "words": ["starting restore-etcd static pod"]}
_ALONE = {"member_id": "a1", "cluster_id": "c2", "version": "3.5.18", "revision": 9_001}
REPORTS: dict[str, dict[str, Any]] = {
    "openshift/check_host": {"containers": 40},
    "openshift/fetch": {"bytes": 4_096},
    "openshift/fetch_bundle": {"files": 60},
    "openshift/forget": {"removed": True},
    "openshift/tidy": {"removed": True},
    "openshift/save_old": {"kept": ""},
    "openshift/put_old_back": {"kept": ""},
    "openshift/stop_pod": {"stopped": ["etcd"]},
    "openshift/put_pod_back": {"back": ["etcd"], "down": []},
    "openshift/put_data_aside": {"kept": "/var/lib/holdfast-old/run/etcd"},
    "openshift/put_data_back": {"kept": ""},
    "openshift/disable_etcd": {"stopped": ["etcd"]},
    "openshift/enable_etcd": {"back": ["etcd"], "down": []},
    "openshift/cluster_restore": _VENDOR,
    "openshift/quorum_restore": _VENDOR,
    "openshift/copy_data": {"kept": "/var/lib/holdfast-old/run/etcd-copy"},
    "openshift/forget_copy": {"removed": True},
    "restart_kubelet": {"active": True},
    "openshift/etcd_alone": _ALONE,
    "openshift/api_back": {"ready": True},
    "openshift/guard_off": {"guard": "off", "was": "on"},
    "openshift/guard_on": {"guard": "on", "was": "on"},
    "openshift/redeploy": {"kind": "etcd", "before": 6, "revision": 7},
    "openshift/wait_stable": {"stable": True, "by": "oc"},
    "openshift/members_settled": {"voters": 3, "pods": 3, "revision": 7},
    "openshift/nodes_ready": {"ready": ["m1"], "away": []},
    "openshift/pods_back": {"away": 0, "warnings": []},
    "openshift/still_lost": {"voters": 3, "healthy": 2},
    "openshift/save_machine": {"machine": "master-3", "kept": "/var/lib/holdfast-old/run/machine.json"},
    "openshift/forget_machine": {"removed": True},
    "openshift/delete_secrets": {"deleted": ["etcd-peer-m3"]},
    "openshift/delete_machine": {"machine": "master-2"},
    "openshift/create_machine": {"machine": "master-3", "node": "m4"},
    "openshift/rejoin": {"voters": 3, "healthy": 3, "redeployed": False},
    "remove_member": {"removed": True},
}


def cases() -> Iterator[Any]:
    for name, (_, plan) in PLANS.items():
        for step in plan.steps:
            for command in step.commands:
                yield pytest.param(name, step.name, command.node, id=f"{name}-{step.name}-{command.node}")


CASES = list(cases())


def scene_of(name: str) -> PhaseScene:
    era, plan = PLANS[name]
    scene = phase_scene(plan, services_with(shapes.spec(era)))
    scene.transport = MemoryTransport(era.nodes, scene.nodes.program)
    scene.services.transport = scene.transport
    ticks = count(1, 100)  # no certificate request ever arrives
    scene.nodes.reports = {script: _always(report) for script, report in REPORTS.items()}
    scene.nodes.reports["openshift/csr_round"] = lambda _node: {"now": 1_700_000_000 + next(ticks)}
    return scene


def _always(report: dict[str, Any]) -> Any:
    return lambda _node: report


def fail_once(scene: PhaseScene, step: RestoreStep, node: str) -> None:
    """Make the step's script fail once on that host. Earlier steps that use the same script still succeed."""
    usual, before = scene.nodes.reports[step.script], _earlier_runs(scene.plan, step, node)
    calls = count()

    def respond(host: str) -> dict[str, Any]:
        return failing() if host == node and next(calls) == before else usual(host)

    scene.nodes.reports[step.script] = respond


def _earlier_runs(plan: RestorePlan, step: RestoreStep, node: str) -> int:
    """Return how often the same script has already run on that host. A wave of requests may take several rounds."""
    earlier = plan.steps[: plan.steps.index(step)]
    same = [each for each in earlier if each.script == step.script and node in {one.node for one in each.commands}]
    return sum(2 if "serving" in each.name else 1 for each in same)


def run_all_phases(scene: PhaseScene) -> None:
    for phase in CHANGE_PHASES:
        if scene.plan.steps_of(phase):
            scene.run_phase(phase)


def done_steps(scene: PhaseScene) -> set[tuple[str, str]]:
    records = scene.journal.records()
    return {(each.step, each.node) for each in records if each.status == "done" and not each.undo}


def all_of(plan: RestorePlan) -> set[tuple[str, str]]:
    return {(step.name, command.node) for step in plan.steps for command in step.commands}


@pytest.mark.parametrize("name", PLANS)
def test_each_plan_completes_if_nothing_fails(name: str) -> None:
    scene = scene_of(name)
    run_all_phases(scene)
    assert {each for each in done_steps(scene) if each[1].startswith("m")} == all_of(scene.plan)


@pytest.mark.parametrize(("name", "at", "node"), CASES)
def test_a_failure_is_rolled_back_before_the_vendors_script_and_resumed_after_it(name: str, at: str, node: str) -> None:
    scene = scene_of(name)
    step = scene.plan.step(at)
    fail_once(scene, step, node)
    with pytest.raises(HoldfastError, match="the test says so"):
        run_all_phases(scene)
    assert (at, node) not in done_steps(scene)
    if past_no_return(scene.plan, scene.journal):
        _assert_resumes(scene)
    else:
        _assert_rolls_back(scene)


def fail_and_end(scene: PhaseScene, at: str, *, can_switch_on: bool = True) -> Outcome:
    step = scene.plan.step(at)
    fail_once(scene, step, step.commands[0].node)
    with pytest.raises(HoldfastError, match="the test says so"):
        run_all_phases(scene)
    if not can_switch_on:
        scene.nodes.reports["openshift/guard_on"] = lambda _node: failing()
    error = CaughtError(Error="TransientError", Cause="{}")
    execution = ExecutionContext.model_validate({"Name": RUN, "StartTime": scene.services.clock()})
    failure = decide(scene.services, ChangeFailedEvent(execution=execution, run=scene.run, error=error))
    ended = EndedState(run=scene.run, decided=FailureDecision(failure=failure))
    outcome = end(scene.services, ChangeEndedEvent(execution=execution, state=ended))
    assert isinstance(outcome, Outcome)
    return outcome


def steps_without_the_guard() -> Iterator[tuple[str, str]]:
    for name, (_, plan) in PLANS.items():
        steps = [step.name for step in plan.steps if step.commands]
        if "guard-off" in steps:
            yield from ((name, at) for at in steps[steps.index("guard-off") : steps.index("guard-on") + 1])


@pytest.mark.parametrize(("name", "at"), list(steps_without_the_guard()))
def test_a_failed_run_switches_the_guard_on_and_would_switch_it_off_again(name: str, at: str) -> None:
    scene = scene_of(name)
    outcome = fail_and_end(scene, at)
    assert "undid guard-off by running guard-on" in outcome.warnings[0]
    assert guard_left_off(scene.plan, scene.journal) == ()
    off = scene.plan.step("guard-off")
    assert not scene.journal.is_done(off, off.commands[0].node)
    assert next(each.state for each in step_states(scene.plan, scene.journal) if each.step == off) == "open"


@pytest.mark.parametrize(("at", "off"), [("api-back", False), ("wait-stable", True), ("tidy", False)])
def test_a_guard_that_stays_off_is_the_first_thing_that_the_outcome_says(at: str, off: bool) -> None:
    outcome = fail_and_end(scene_of("4.18"), at, can_switch_on=False)
    assert outcome.error
    firsts = (outcome.error.hint.splitlines()[0], *outcome.warnings[:1])
    assert {"oc patch etcd/cluster" in each for each in firsts} == {off}


def _assert_resumes(scene: PhaseScene) -> None:
    with pytest.raises(RefusedError) as refused:
        scene.run_phase("Rollback")
    assert refused.value.code == "past_no_return"
    before, ran = done_steps(scene), len(scene.nodes.ran)
    run_all_phases(scene)
    assert {each for each in done_steps(scene) if each[1].startswith("m")} == all_of(scene.plan)
    vendor_runs = [
        each for each in scene.nodes.ran[ran:] if each[0] in ("openshift/cluster_restore", "openshift/quorum_restore")
    ]
    was_done = any(each[0] in ("cluster-restore", "quorum-restore") for each in before)
    has_script = any(step.name in ("cluster-restore", "quorum-restore") for step in scene.plan.steps)
    assert len(vendor_runs) == (1 if has_script and not was_done else 0)


# The inverse of each script that may run before the point of no return. Read-only scripts have none.
_UNDONE_BY = {
    "openshift/check_host": None,
    "openshift/still_lost": None,
    "openshift/fetch": "openshift/forget",
    "openshift/fetch_bundle": "openshift/forget",
    "openshift/save_old": "openshift/put_old_back",
    "openshift/save_machine": "openshift/forget_machine",
    "openshift/copy_data": "openshift/forget_copy",
    "openshift/stop_pod": "openshift/put_pod_back",
    "openshift/disable_etcd": "openshift/enable_etcd",
    "openshift/put_data_aside": "openshift/put_data_back",
}


def _assert_rolls_back(scene: PhaseScene) -> None:
    """Check that exactly what the hosts ran is undone, in reverse order. Within a step, hosts go in any order."""
    ran = list(scene.nodes.ran)
    expected = [(undo, host) for script, host in reversed(ran) if (undo := _UNDONE_BY[script])]
    scene.run_phase("Rollback")
    undone = scene.nodes.ran[len(ran) :]
    assert [script for script, _ in undone] == [script for script, _ in expected]
    assert sorted(undone, key=itemgetter(1)) == sorted(expected, key=itemgetter(1))


@pytest.mark.parametrize(("name", "at", "node"), CASES)
def test_a_briefly_unreachable_host_never_fails_a_run(name: str, at: str, node: str) -> None:
    """The host is polled again, and its step runs only once."""
    scene = scene_of(name)
    step = scene.plan.step(at)
    starts = count()

    def on_start(script: str, host: str) -> None:
        if script == step.script and host == node and next(starts) == 0:
            raise TransientError("node_unreachable", "the test took it away")

    scene.nodes.on_start = on_start
    run_all_phases(scene)
    assert {each for each in done_steps(scene) if each[1].startswith("m")} == all_of(scene.plan)


def test_the_faults_reach_every_host_and_every_irreversible_step() -> None:
    faults = [each.values for each in CASES]
    assert {node for name, _, node in faults if name == "4.18"} == {"m1", "m2", "m3"}
    assert {(name, step) for name, step, _ in faults} >= {
        *((name, "cluster-restore") for name in ("4.4", "4.11", "4.18", "single")),
        ("quorum", "quorum-restore"),
        ("lost-machine", "delete-machine"),
        ("crashing-member", "remove-member"),
    }

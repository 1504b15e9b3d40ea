"""A complete `holdfast csr approve` run against a control-plane host double behind a real sshd.

Requests that pass the checks are approved in two waves, the others are reported, and an interrupted run is resumed.
"""

import time
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime

import pytest

from builders.command_line import holdfast
from builders.csrs import W1, W2, client, pem, serving, subject_of
from builders.node_services import CLUSTER
from builders.openshift_csrs import JoiningMachines
from builders.openshift_scene import OpenShiftScene, openshift_scene
from builders.restore_faults import Fault, Run
from builders.restore_machine import ChangeMachine, Killed, Stopped
from holdfast.adapters.transports.base import Running
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore import ChangeRun, RestorePlan
from holdfast.models.run import Outcome
from holdfast.restore.approvals.approval import decline
from holdfast.restore.execution.csrs import inspect_csrs
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.run_state import run_of
from holdfast.runs.services import Services

pytestmark = pytest.mark.exhaustive
NO_FAULT = Fault("fails", "none")
FIRST, SECOND, UNKNOWN, IMPOSTOR = "csr-a-worker-1", "csr-b-worker-1", "csr-unknown", "csr-thief"
REFUSED = [
    f"the certificate request {name} was not approved: {why}"
    for name, why in (
        (UNKNOWN, "there is no node worker-9, no Machine is waiting for it, and --node does not specify it"),
        (IMPOSTOR, "192.0.2.11: not a name or address of worker-2"),
    )
]
# How long a wave waits for the kubelet's second request, which follows as soon as its first certificate is signed.
QUIET_S = "20"


@pytest.fixture(scope="module")
def joining(tmp_path_factory: pytest.TempPathFactory) -> Iterator[JoiningMachines]:
    with openshift_scene(tmp_path_factory.mktemp("joining"), members=1) as scene:
        scene.request_fields = {"csrs": True}
        yield JoiningMachines(scene)


@pytest.fixture(autouse=True)
def waiting(joining: JoiningMachines) -> None:
    """Create requests from a returning machine, an unknown machine, and a node that impersonates another."""
    joining.clear(W1, W2)
    now = datetime.now(UTC)
    stolen = pem(subject_of("worker-2"), ["worker-2"], ["192.0.2.11"])
    joining.submit(
        client("worker-1", FIRST, at=now),
        client("worker-9", UNKNOWN, at=now),
        serving(W2, IMPOSTOR, request=stolen, at=now),
    )


@pytest.fixture
def scene(joining: JoiningMachines) -> OpenShiftScene:
    """Return the scene with a plan from Started, whose first wave waits a little for the kubelet."""
    planned = joining.scene.plan()
    joining.scene.cached_plan = with_longer_wait(planned)
    return joining.scene


def with_longer_wait(plan: RestorePlan) -> RestorePlan:
    first, *others = plan.steps
    (command,) = first.commands
    longer = command.model_copy(update={"values": command.values | {"quiet_s": QUIET_S}})
    return plan.model_copy(update={"steps": (first.model_copy(update={"commands": (longer,)}), *others)})


@dataclass
class Interruption(Fault):
    """Interrupts the first round that approves a request, before it runs on the host or `after`.

    "stopped" ends the execution. "killed" ends only the function, which is then called again.
    """

    kind: str = "stopped"  # type: ignore[assignment]
    step: str = "csrs-client"
    after: bool = False

    def run(self, node: str, command: Command, run: Run) -> Running | CommandResult:
        if self.hits or not command.values.get("approve"):
            return run(command)
        self.hits.append(node)
        while self.after and not isinstance(run(command), CommandResult):
            time.sleep(0.05)
        raise Stopped if self.kind == "stopped" else Killed


def assert_both_waves_done(joining: JoiningMachines, outcome: Outcome) -> None:
    assert outcome.status == "succeeded", outcome.error
    assert outcome.job == "approve-csrs"
    assert joining.approvals == [[FIRST], [SECOND]]
    assert joining.approved() == {FIRST, SECOND}
    assert [each for each in outcome.warnings if "certificate request" in each] == REFUSED
    services = joining.scene.services
    assert services.notifier.outcomes[-1] == outcome
    assert services.leases.holder(CLUSTER) is None


def test_valid_requests_are_approved_in_two_waves_and_others_are_reported(
    joining: JoiningMachines, scene: OpenShiftScene
) -> None:
    with joining.kubelet(W1, FIRST, SECOND):
        outcome = scene.restore_as_planned(NO_FAULT)
    assert_both_waves_done(joining, outcome)
    journal = Journal(scene.services, run_of(scene.services.runs.get(CLUSTER, outcome.run_id)))
    approved = {
        step: [name for each in journal.records_of([step]) for name in each.report["approved"]]
        for step in ("csrs-client", "csrs-serving")
    }
    assert approved == {"csrs-client": [FIRST], "csrs-serving": [SECOND]}


def test_a_dry_run_shows_the_plan_and_starts_nothing(joining: JoiningMachines) -> None:
    services = joining.scene.services
    started = set(services.restore_executions.payloads)
    result = holdfast("csr", "approve", CLUSTER, "--node", "worker-9", "--dry-run", services=services)
    assert result.code == 0, result.stderr
    assert result.stdout.endswith(f"holdfast csr approve {CLUSTER} --node worker-9\n")
    assert (joining.approved(), set(services.restore_executions.payloads)) == (set(), started)


def test_declined_plan_approves_nothing(joining: JoiningMachines) -> None:
    def decline_plan(services: Services, run: ChangeRun) -> None:
        decline(services, run.cluster_id, run.run_id, declined_by="ops")

    scene = joining.scene
    machine = ChangeMachine(scene.services, on_wait=scene.wait, approve=decline_plan)
    outcome = machine.execute(scene.next_run_name(), scene.request())
    assert outcome.error
    assert (outcome.status, outcome.error.code) == ("refused", "approval_declined")
    assert "Nothing was changed." in outcome.error.hint
    assert (joining.approvals, joining.approved()) == ([], set())
    assert scene.services.leases.holder(CLUSTER) is None


@pytest.mark.parametrize("after", [pytest.param(False, marks=pytest.mark.exhaustive), True])
def test_run_stopped_between_decision_and_approval_can_be_resumed(
    joining: JoiningMachines, scene: OpenShiftScene, *, after: bool
) -> None:
    interruption = Interruption(after=after)
    with joining.kubelet(W1, FIRST, SECOND):
        stopped = scene.restore_as_planned(interruption)
        assert interruption.hits
        assert stopped.error
        assert f"holdfast restore resume {stopped.run_id}" in stopped.error.hint
        assert joining.approvals == ([[FIRST]] if after else [])
        assert scene.services.leases.holder(CLUSTER) is None
        outcome = scene.resume_or_abort(stopped.run_id, 2, "resume")
    assert_both_waves_done(joining, outcome)


def test_function_killed_before_recording_an_approval_is_retried(
    joining: JoiningMachines, scene: OpenShiftScene
) -> None:
    interruption = Interruption(kind="killed", after=True)
    with joining.kubelet(W1, FIRST, SECOND):
        outcome = scene.restore_as_planned(interruption)
    assert interruption.hits
    assert_both_waves_done(joining, outcome)


def test_inspection_lists_pending_requests_with_verdicts_and_approves_nothing(joining: JoiningMachines) -> None:
    services = joining.scene.services
    found = inspect_csrs(
        services, services.clusters.get(CLUSTER), "csrs-1", wait=lambda pending: joining.scene.wait(pending.wait_s)
    )
    verdicts = {each.name: (each.action, each.code, each.node) for each in found.requests}
    assert verdicts == {
        FIRST: ("approve", "returns", "worker-1"),
        UNKNOWN: ("refuse", "node_unknown", "worker-9"),
        IMPOSTOR: ("refuse", "names_differ", "worker-2"),
    }
    assert (found.host, found.not_ready) == ("n1", ("worker-1", "worker-lost"))
    assert joining.approvals == []
    assert services.leases.holder(CLUSTER) is None

"""Contract for execution stores: in memory, in a data folder, and Step Functions (on moto)."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import pytest

from builders.data_folders import Scripted, local_runner
from builders.moto_aws import ACCOUNT, REGION, FailingClient, moto_aws
from builders.waiting import wait_for
from doubles.memory_executions import MemoryExecutions
from holdfast.adapters.executions.base import Executions, ExecutionView
from holdfast.adapters.executions.runner import LocalExecutions
from holdfast.adapters.executions.stepfunctions import StepFunctionsExecutions
from holdfast.errors import HoldfastError, PermanentError, TransientError

ARN = f"arn:aws:states:{REGION}:{ACCOUNT}:stateMachine:backup"
NAME = "prod-1-20261120T120000Z-r-1a2b3c"
PAYLOAD = json.dumps({"cluster": "prod-1", "kind": "recurring"})
# The cluster "slow" keeps the execution running, "broken" makes it fail, and any other passes through two phases.
MACHINE = {
    "StartAt": "Started",
    "States": {
        "Started": {
            "Type": "Choice",
            "Choices": [
                {"Variable": "$.cluster", "StringEquals": "slow", "Next": "Snapshot"},
                {"Variable": "$.cluster", "StringEquals": "broken", "Next": "Failed"},
            ],
            "Default": "Finished",
        },
        "Snapshot": {"Type": "Wait", "Seconds": 600, "Next": "Finished"},
        "Finished": {"Type": "Pass", "End": True},
        "Failed": {"Type": "Fail", "Error": "PermanentError", "Cause": "no member answers"},
    },
}


@dataclass(frozen=True)
class Machine:
    """An execution store, with hooks that drive its executions.

    `finish` runs an execution of the given cluster to its end, or simulates that in memory. `wait_for_start` waits for
    the first state, because moto cannot stop an execution before it.
    """

    executions: Executions
    finish: Callable[[str, str], None]
    wait_for_start: Callable[[str], None]


@pytest.fixture(params=["memory", "stepfunctions", "folder"])
def machine(request: pytest.FixtureRequest) -> Iterator[Machine]:
    if request.param == "memory":
        memory = MemoryExecutions()
        yield Machine(memory, lambda name, cluster: _simulate(memory, name, cluster), lambda _name: None)
        return
    if request.param == "folder":
        with local_runner(request.getfixturevalue("tmp_path"), Scripted(MACHINE)) as runner:
            local = LocalExecutions(runner, "backup")
            yield Machine(local, lambda *_: runner.wait(), lambda name: _wait_for_start(local, name))
        return
    with _stepfunctions() as machine:
        yield machine


@contextmanager
def _stepfunctions() -> Iterator[Machine]:
    with moto_aws({"stepfunctions": {"execute_state_machine": True}}) as client:
        states = client("stepfunctions")
        role = f"arn:aws:iam::{ACCOUNT}:role/machine"
        states.create_state_machine(name="backup", definition=json.dumps(MACHINE), roleArn=role)
        executions = StepFunctionsExecutions(states, ARN)
        yield Machine(
            executions, lambda name, _: _wait_for_end(executions, name), lambda name: _wait_for_start(executions, name)
        )
        for execution in states.list_executions(stateMachineArn=ARN, statusFilter="RUNNING")["executions"]:
            _wait_for_start(executions, execution["name"])
            states.stop_execution(executionArn=execution["executionArn"])


def _simulate(memory: MemoryExecutions, name: str, cluster: str) -> None:
    for phase in ("Started", "Failed" if cluster == "broken" else "Finished"):
        memory.enter(name, phase)
    failure = {"error": "PermanentError", "cause": "no member answers"} if cluster == "broken" else {}
    memory.finish(name, **failure, output="" if failure else memory.payloads[name])


def _wait_for_end(executions: Executions, name: str) -> None:
    for _ in range(10_000):
        if executions.view(name).status != "RUNNING":
            return
    raise AssertionError(f"{name} did not finish")


def _wait_for_start(executions: Executions, name: str) -> None:
    wait_for(lambda: executions.view(name).phases or None, f"the first state of {name}")


def start(machine: Machine, name: str, cluster: str) -> bool:
    return machine.executions.start(name, json.dumps({"cluster": cluster}))


def test_a_new_name_starts_an_execution(machine: Machine) -> None:
    assert start(machine, NAME, "slow") is True
    assert machine.executions.view(NAME).status == "RUNNING"


def test_the_same_name_and_input_while_it_runs_starts_nothing(machine: Machine) -> None:
    start(machine, NAME, "slow")

    assert start(machine, NAME, "slow") is False


def test_the_same_name_with_another_input_starts_nothing(machine: Machine) -> None:
    start(machine, NAME, "slow")

    assert start(machine, NAME, "prod-2") is False


def test_same_name_starts_nothing_after_the_execution_finished(machine: Machine) -> None:
    start(machine, NAME, "prod-1")
    machine.finish(NAME, "prod-1")

    assert start(machine, NAME, "prod-1") is False


def test_a_view_names_the_phases_in_order(machine: Machine) -> None:
    start(machine, NAME, "prod-1")
    machine.finish(NAME, "prod-1")

    view = machine.executions.view(NAME)
    assert view == ExecutionView(NAME, "SUCCEEDED", ("Started", "Finished"))
    assert len(view.times) in (0, 2)  # the in-memory store records no times
    assert list(view.times) == sorted(view.times)


def test_view_has_the_input_and_the_output(machine: Machine) -> None:
    start(machine, NAME, "prod-1")
    machine.finish(NAME, "prod-1")

    view = machine.executions.view(NAME)
    assert json.loads(view.input) == json.loads(view.output) == {"cluster": "prod-1"}


def test_a_view_of_a_failed_execution_carries_error_and_cause(machine: Machine) -> None:
    start(machine, NAME, "broken")
    machine.finish(NAME, "broken")

    expected = ExecutionView(NAME, "FAILED", ("Started", "Failed"), "PermanentError", "no member answers")
    assert machine.executions.view(NAME) == expected


def test_unknown_execution_is_named_in_the_error(machine: Machine) -> None:
    with pytest.raises(PermanentError, match="nothing-1") as caught:
        machine.executions.view("nothing-1")

    assert caught.value.code == "run_unknown"


def test_an_execution_is_stopped(machine: Machine) -> None:
    start(machine, NAME, "slow")
    machine.wait_for_start(NAME)

    machine.executions.stop(NAME, "ops aborted it")

    _wait_for_end(machine.executions, NAME)
    assert machine.executions.view(NAME).status == "ABORTED"


def test_stopping_a_finished_execution_changes_nothing(machine: Machine) -> None:
    start(machine, NAME, "prod-1")
    machine.finish(NAME, "prod-1")

    machine.executions.stop(NAME, "ops aborted it")

    assert machine.executions.view(NAME).status == "SUCCEEDED"


def test_stopping_an_unknown_execution_is_an_error(machine: Machine) -> None:
    with pytest.raises(PermanentError, match="nothing-1") as caught:
        machine.executions.stop("nothing-1", "ops aborted it")

    assert caught.value.code == "run_unknown"


@pytest.mark.parametrize("approved", [True, False])
def test_task_token_can_be_used_only_once(*, approved: bool) -> None:
    """In memory only: unlike AWS, moto and the embedded stack accept a token that was already used."""
    executions, token = MemoryExecutions(), "token-1"
    executions.wait_for(token)
    if approved:
        executions.answer(token, "{}")
    else:
        executions.decline(token, "Holdfast.Declined", "ops declined it")

    with pytest.raises(PermanentError) as answered_again:
        executions.answer(token, "{}")
    with pytest.raises(PermanentError) as declined_again:
        executions.decline(token, "Holdfast.Declined", "ops declined it")
    assert answered_again.value.code == declined_again.value.code == "question_closed"


def test_unknown_task_token_is_rejected(machine: Machine) -> None:
    with pytest.raises(PermanentError) as caught:
        machine.executions.answer("no-such-token", "{}")

    assert caught.value.code == "question_closed"


def test_a_missing_state_machine_is_named() -> None:
    """Use `start`: for `view`, AWS would only report that the execution does not exist."""
    with moto_aws() as client:
        states = client("stepfunctions")
        states.create_state_machine(
            name="other", definition=json.dumps(MACHINE), roleArn=f"arn:aws:iam::{ACCOUNT}:role/machine"
        )
        with pytest.raises(PermanentError, match="stateMachine:backup") as caught:
            StepFunctionsExecutions(states, ARN).start(NAME, PAYLOAD)

    assert caught.value.code == "state_machine_missing"


class TwoPages:
    """A client with a two-page history and an execution that awaits a redrive. moto supports neither."""

    times = tuple(datetime(2026, 11, 20, 12, minute, tzinfo=UTC) for minute in range(3))

    def __init__(self, client: Any) -> None:
        self.exceptions = client.exceptions

    def describe_execution(self, **_: Any) -> dict[str, Any]:
        return {"status": "PENDING_REDRIVE"}

    def get_paginator(self, name: str) -> "TwoPages":
        assert name == "get_execution_history"
        return self

    def paginate(self, **_: Any) -> list[dict[str, Any]]:
        entered = [
            {"timestamp": at, "stateEnteredEventDetails": {"name": name}}
            for name, at in zip(("Started", "Snapshot", "Seal"), self.times, strict=True)
        ]
        return [{"events": [{"type": "ExecutionStarted"}, *entered[:2]]}, {"events": entered[2:]}]


def test_paginated_history_is_read_fully_and_a_pending_redrive_counts_as_running() -> None:
    with moto_aws() as client:
        view = StepFunctionsExecutions(TwoPages(client("stepfunctions")), ARN).view(NAME)

    assert view == ExecutionView(NAME, "RUNNING", ("Started", "Snapshot", "Seal"), times=TwoPages.times)


CALLS: list[Callable[[Executions], object]] = [
    lambda executions: executions.start(NAME, PAYLOAD),
    lambda executions: executions.view(NAME),
    lambda executions: executions.stop(NAME, "ops aborted it"),
    lambda executions: executions.answer("token", "{}"),
    lambda executions: executions.decline("token", "Holdfast.Declined", "ops declined it"),
]


@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize(
    ("aws_code", "status", "family", "code"),
    [
        ("ThrottlingException", 400, TransientError, "executions_unavailable"),
        ("ServiceUnavailable", 503, TransientError, "executions_unavailable"),
        ("AccessDeniedException", 400, PermanentError, "executions_access_denied"),
        ("InvalidName", 400, PermanentError, "executions_refused"),
    ],
)
def test_step_functions_errors_are_classified(
    call: Callable[[Executions], object], aws_code: str, status: int, family: type[HoldfastError], code: str
) -> None:
    with moto_aws() as client, pytest.raises(family) as caught:
        call(StepFunctionsExecutions(FailingClient(client("stepfunctions"), aws_code, status), ARN))

    assert caught.value.code == code


def test_a_double_keeps_payloads_and_fails_on_demand() -> None:
    memory = MemoryExecutions()
    memory.fail("start", TransientError("executions_unavailable", "on demand"))

    with pytest.raises(TransientError):
        memory.start(NAME, PAYLOAD)
    memory.start(NAME, PAYLOAD)
    assert memory.payloads == {NAME: PAYLOAD}

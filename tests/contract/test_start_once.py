"""Starting an execution with a single request, as schedules do by the hundreds in the same minute."""

import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from builders.moto_aws import ACCOUNT, REGION, FailingClient, moto_aws
from doubles.memory_executions import MemoryExecutions
from holdfast.adapters.executions.base import Executions
from holdfast.adapters.executions.stepfunctions import StepFunctionsExecutions
from holdfast.errors import HoldfastError, PermanentError, TransientError

ARN = f"arn:aws:states:{REGION}:{ACCOUNT}:stateMachine:backup"
NAME = "prod-1-20261120T120000Z-r-1a2b3c"
PAYLOAD = json.dumps({"cluster": "prod-1", "kind": "recurring"})
MACHINE = {"StartAt": "Work", "States": {"Work": {"Type": "Wait", "Seconds": 600, "End": True}}}


class RecordingClient:
    """A client that records which requests are made."""

    def __init__(self, client: Any) -> None:
        self._client = client
        self.requests: list[str] = []

    def __getattr__(self, name: str) -> Any:
        if name != "exceptions":
            self.requests.append(name)
        return getattr(self._client, name)


@pytest.fixture
def states() -> Iterator[Any]:
    with moto_aws() as client:
        stepfunctions = client("stepfunctions")
        role = f"arn:aws:iam::{ACCOUNT}:role/machine"
        stepfunctions.create_state_machine(name="backup", definition=json.dumps(MACHINE), roleArn=role)
        yield stepfunctions


def test_one_request_starts_an_execution(states: Any) -> None:
    client = RecordingClient(states)
    assert StepFunctionsExecutions(client, ARN).start_once(NAME, PAYLOAD) is True
    assert client.requests == ["start_execution"]
    (started,) = states.list_executions(stateMachineArn=ARN)["executions"]
    assert started["name"] == NAME


@pytest.mark.parametrize("make", [lambda _: MemoryExecutions(), lambda states: StepFunctionsExecutions(states, ARN)])
def test_a_name_that_is_taken_starts_nothing(states: Any, make: Callable[[Any], Executions]) -> None:
    executions = make(states)
    executions.start_once(NAME, PAYLOAD)
    assert executions.start_once(NAME, json.dumps({"cluster": "prod-2"})) is False


def test_repeated_start_returns_the_first_response_while_the_execution_runs(states: Any) -> None:
    """The StartExecution API reference specifies this for the same name and input."""
    executions = StepFunctionsExecutions(states, ARN)
    assert [executions.start_once(NAME, PAYLOAD) for _ in range(3)] == [True, True, True]
    assert len(states.list_executions(stateMachineArn=ARN)["executions"]) == 1


@pytest.mark.parametrize(
    ("aws_code", "family", "code"),
    [
        ("ThrottlingException", TransientError, "executions_unavailable"),
        ("AccessDeniedException", PermanentError, "executions_access_denied"),
    ],
)
def test_start_errors_are_classified(states: Any, aws_code: str, family: type[HoldfastError], code: str) -> None:
    with pytest.raises(family) as caught:
        StepFunctionsExecutions(FailingClient(states, aws_code, 400), ARN).start_once(NAME, PAYLOAD)
    assert caught.value.code == code

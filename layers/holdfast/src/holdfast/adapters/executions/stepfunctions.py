"""Executions of one state machine on AWS Step Functions (a standard workflow)."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any, get_args

from holdfast.adapters.aws import AwsErrors
from holdfast.adapters.executions.base import ExecutionView, Status
from holdfast.adapters.executions.failures import question_closed, run_unknown
from holdfast.errors import PermanentError

_ERRORS = AwsErrors(
    unavailable="executions_unavailable",
    denied="executions_access_denied",
    refused="executions_refused",
    denied_hint="grant the role this Step Functions action on the state machine (for reads, on its executions)",
)


class StepFunctionsExecutions:
    def __init__(self, client: Any, state_machine_arn: str) -> None:
        self._client = client
        self._state_machine_arn = state_machine_arn

    def start(self, name: str, payload: str) -> bool:
        """Check the name first, because StartExecution does not always report a duplicate (see `start_once`).

        Concurrent callers may both get True, but only one execution starts.
        """
        return not self._exists(name) and self.start_once(name, payload)

    def start_once(self, name: str, payload: str) -> bool:
        """Call StartExecution once.

        Step Functions rejects a duplicate name only if the existing execution has ended or had different input.
        Otherwise it repeats its first response, which looks like a new start.
        """
        with _ERRORS.translate(f"start the execution {name}"):
            try:
                self._client.start_execution(stateMachineArn=self._state_machine_arn, name=name, input=payload)
            except self._client.exceptions.ExecutionAlreadyExists:
                return False
            except self._client.exceptions.StateMachineDoesNotExist as error:
                raise PermanentError(
                    "state_machine_missing",
                    f"there is no state machine {self._state_machine_arn}",
                    hint="deploy the stack, or check the region and the stack's output StateMachineArn",
                ) from error
        return True

    def view(self, name: str) -> ExecutionView:
        with _ERRORS.translate(f"describe the execution {name}"):
            try:
                description = self._client.describe_execution(executionArn=self._arn(name))
                entered = tuple(self._entered_states(name))
            except self._client.exceptions.ExecutionDoesNotExist:
                raise run_unknown(name) from None
        return ExecutionView(
            name=name,
            status=_status(description["status"]),
            phases=tuple(phase for phase, _ in entered),
            times=tuple(at for _, at in entered),
            error=description.get("error") or "",
            cause=description.get("cause") or "",
            input=description.get("input") or "",
            output=description.get("output") or "",
        )

    def stop(self, name: str, cause: str) -> None:
        with _ERRORS.translate(f"stop the execution {name}"):
            try:
                self._client.stop_execution(executionArn=self._arn(name), error="Holdfast.Aborted", cause=cause)
            except self._client.exceptions.ExecutionDoesNotExist:
                raise run_unknown(name) from None

    def answer(self, token: str, payload: str) -> None:
        with self._task_token_errors("send the approval"):
            self._client.send_task_success(taskToken=token, output=payload)

    def decline(self, token: str, error: str, cause: str) -> None:
        with self._task_token_errors("decline the approval"):
            self._client.send_task_failure(taskToken=token, error=error, cause=cause)

    @contextmanager
    def _task_token_errors(self, action: str) -> Iterator[None]:
        exceptions = self._client.exceptions
        with _ERRORS.translate(action):
            try:
                yield
            except exceptions.TaskDoesNotExist, exceptions.TaskTimedOut, exceptions.InvalidToken:
                raise question_closed() from None

    def _exists(self, name: str) -> bool:
        with _ERRORS.translate(f"look up the execution {name}"):
            try:
                self._client.describe_execution(executionArn=self._arn(name))
            except self._client.exceptions.ExecutionDoesNotExist:
                return False
        return True

    def _entered_states(self, name: str) -> Iterator[tuple[str, datetime]]:
        pages = self._client.get_paginator("get_execution_history").paginate(
            executionArn=self._arn(name), includeExecutionData=False
        )
        for page in pages:
            for event in page["events"]:
                if "stateEnteredEventDetails" in event:
                    yield event["stateEnteredEventDetails"]["name"], event["timestamp"].astimezone(UTC)

    def _arn(self, name: str) -> str:
        return f"{self._state_machine_arn.replace(':stateMachine:', ':execution:', 1)}:{name}"


def _status(text: str) -> Status:
    """Map an AWS status to `Status`. PENDING_REDRIVE has no equivalent and counts as running."""
    known: tuple[Status, ...] = get_args(Status.__value__)
    return next((status for status in known if status == text), "RUNNING")

"""The runner honours a definition's retries, waits and timeouts, and hands executions from process to process."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest

from builders.data_folders import Scripted, local_runner
from builders.waiting import wait_for
from holdfast.adapters.executions.asl import Json, StatesError
from holdfast.adapters.executions.runner import LocalExecutions
from holdfast.errors import PermanentError

INVOKE = "arn:aws:states:::lambda:invoke"
SLEEPER = {"StartAt": "Sleep", "States": {"Sleep": {"Type": "Wait", "Seconds": 600, "Next": "Sleep"}}}


def task(**fields: Any) -> Json:
    parameters = {"FunctionName": "f", "Payload": {}}
    state = {"Type": "Task", "Resource": INVOKE, "Parameters": parameters, "End": True} | fields
    return {"StartAt": "Work", "States": {"Work": state}}


def asking(tokens: list[str], timeout_s: float = 600) -> Scripted:
    parameters = {"FunctionName": "f", "Payload": {"token.$": "$$.Task.Token"}}
    machine = task(Resource=f"{INVOKE}.waitForTaskToken", Parameters=parameters, TimeoutSeconds=timeout_s)
    return Scripted(machine, lambda event: tokens.append(event["token"]))


def start_and_leave(folder: Path, program: Scripted) -> None:
    with local_runner(folder, program) as runner:
        LocalExecutions(runner, "restore").start("run-1", "{}")
        runner.wait()


def test_retries_back_off_until_the_attempts_are_used_up(tmp_path: Path) -> None:
    calls: list[float] = []

    def fail(_: Json) -> None:
        calls.append(time.monotonic())
        raise StatesError("TransientError", "not yet")

    retry = {"ErrorEquals": ["TransientError"], "IntervalSeconds": 0.05, "BackoffRate": 3, "MaxAttempts": 2}
    program = Scripted(task(Retry=[retry]), fail)
    start_and_leave(tmp_path, program)

    first, second = (later - earlier for earlier, later in pairwise(calls))
    assert (first >= 0.05, second >= 0.15) == (True, True)
    assert [(each["status"], each["error"]) for each in program.ends] == [("FAILED", "TransientError")]


def test_a_wait_ends_at_the_timeout_of_the_state_machine(tmp_path: Path) -> None:
    program = Scripted(SLEEPER | {"TimeoutSeconds": 0.1})
    start_and_leave(tmp_path, program)
    assert [each["status"] for each in program.ends] == ["TIMED_OUT"]


def test_one_of_several_processes_continues_an_execution_with_its_answer(tmp_path: Path) -> None:
    tokens: list[str] = []
    start_and_leave(tmp_path, asking(tokens))

    def answer(number: int) -> str:
        with local_runner(tmp_path, asking(tokens)) as runner:
            try:
                LocalExecutions(runner, "restore").answer(tokens[0], str(number))
            except PermanentError as error:
                return error.code
            runner.wait()
            return str(number)

    with ThreadPoolExecutor(4) as pool:
        winner, *losers = sorted(pool.map(answer, range(4)))
    with local_runner(tmp_path, asking(tokens)) as runner:
        view = LocalExecutions(runner, "restore").view("run-1")
    assert (view.status, view.output, view.phases, len(tokens)) == ("SUCCEEDED", winner, ("Work",), 1)
    assert losers == ["question_closed"] * 3


def test_an_answer_may_arrive_while_the_question_is_still_being_asked(tmp_path: Path) -> None:
    program = asking([])
    with local_runner(tmp_path, program) as runner:
        executions = LocalExecutions(runner, "restore")
        program.function = lambda event: executions.decline(event["token"], "Holdfast.Declined", "no")
        executions.start("run-1", "{}")
        runner.wait()
        assert executions.view("run-1").error == "Holdfast.Declined"


def test_a_question_times_out_while_no_process_runs(tmp_path: Path) -> None:
    tokens: list[str] = []
    start_and_leave(tmp_path, program := asking(tokens, timeout_s=0))
    with local_runner(tmp_path, program) as runner:
        with pytest.raises(PermanentError, match="no longer waiting"):
            LocalExecutions(runner, "restore").answer(tokens[0], "{}")
        runner.settle()
        runner.wait()
    assert [each["error"] for each in program.ends] == ["States.Timeout"]


def test_an_execution_is_reported_once_and_only_after_its_process_has_died(tmp_path: Path) -> None:
    program = Scripted(SLEEPER)
    with local_runner(tmp_path, program) as observer:
        status: Callable[[], str] = lambda: LocalExecutions(observer, "backup").view("run-1").status  # noqa: E731
        with local_runner(tmp_path, program) as owner:
            LocalExecutions(owner, "backup").start("run-1", "{}")
            observer.settle()
            assert (status(), program.ends) == ("RUNNING", [])
        assert status() == "ABORTED"
        observer.wait()
    with local_runner(tmp_path, program) as later:
        later.settle()
        later.wait()
    assert [each["error"] for each in program.ends] == ["Holdfast.Interrupted"]


def test_another_process_can_stop_an_execution(tmp_path: Path) -> None:
    program = Scripted(SLEEPER)
    with local_runner(tmp_path, program) as owner, local_runner(tmp_path, program) as other:
        LocalExecutions(owner, "backup").start("run-1", "{}")
        LocalExecutions(other, "backup").stop("run-1", "ops aborted it")
        wait_for(lambda: not owner.active and not other.active, "both threads to end")
    assert [(each["status"], each["cause"]) for each in program.ends] == [("ABORTED", "ops aborted it")]

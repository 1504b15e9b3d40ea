"""The restore state machines pass the checks in asl.py, and their timeouts agree with the code's."""

from collections.abc import Callable
from typing import Any, get_args

import pytest

from holdfast.models.restore import CHANGE_PHASES, ChangePhase, EndedState, FailureDecision, PhaseState
from holdfast.restore.approvals.approval import APPROVAL_TIMEOUT
from holdfast.restore.records.run_state import LEASE_DURATION
from holdfast.runs.rules.waiting import MAX_WAIT_S, next_wait, wait_in_restore
from holdfast.runtime.handler import classify_error
from template.asl import problems
from template.stack import functions, machine
from template.test_asl import ALSO_AFTER_A_KILL, SERVICE_ERRORS

RESTORE, PHASE = machine("restore"), machine("phase")
STATES: dict[str, Any] = RESTORE["States"]
SHAPES = {"Entered", "NotStarted", "Undecided", "Aborted"}
LOOP = {"StartedDone", "StartedWaits", "GoesBack"}
NAMES = frozenset({"Started", "Approval", *get_args(ChangePhase), "Report", "Failed", "Ended", *SHAPES, *LOOP})
# The maximum number of events in one execution (Step Functions developer guide, "Quotas").
MAX_EVENTS = 25_000
# One poll: Task entered, scheduled, started, succeeded and exited, Choice entered and exited, Wait entered and exited.
EVENTS_PER_POLL = 9
# A retry of the task: failed, scheduled, started.
EVENTS_PER_RETRY = 3


def count_polls(seconds: float, *, steps: int = 1, wait: Callable[..., int] = wait_in_restore) -> int:
    """Count the polls of consecutive steps that take `seconds` in total."""
    count = 0
    for _ in range(steps):
        passed = 0.0
        while passed < seconds / steps:
            passed += wait(passed, polls=count)
            count += 1
    return count


def test_restore_machine_has_no_problems() -> None:
    """Ended has no Catch: its error fails the execution, and a redrive from the console resumes there."""
    assert problems(RESTORE, names=NAMES, uncaught=frozenset({"Ended"})) == []


def test_phase_machine_has_no_problems() -> None:
    fails = {"Broken", "FailsInWords", "FailsByName"}
    assert problems(PHASE, names=frozenset({"Entered", "Work", "Done", "Waits", "Over", *fails})) == []


def test_phase_without_an_error_cause_fails_with_the_error_name() -> None:
    """A missing path would fail the execution with States.Runtime instead, and the error would be lost."""
    states = PHASE["States"]
    (choice,) = states["Broken"]["Choices"]
    with_cause = states[choice["Next"]]
    assert (choice["Variable"], choice["IsPresent"]) == (with_cause["CausePath"], True)
    assert "CausePath" not in states[states["Broken"]["Default"]]
    assert {states[name]["ErrorPath"] for name in (choice["Next"], states["Broken"]["Default"])} == {"$.error.Error"}


def test_restore_runs_its_phases_in_order() -> None:
    passed, name = [], STATES["StartedDone"]["Default"]
    while name:
        passed.append(name)
        name = STATES[name].get("Next")
    assert passed == ["Approval", *CHANGE_PHASES, "Report"]


@pytest.mark.parametrize("phase", get_args(ChangePhase))
def test_a_phase_is_a_nested_execution_of_the_phase_machine(phase: str) -> None:
    state = STATES[phase]
    assert state["Resource"] == "arn:aws:states:::states:startExecution.sync:2"
    assert state["Parameters"]["StateMachineArn"] == "${PhaseStateMachine}"
    given = state["Parameters"]["Input"]
    assert given["phase"] == phase
    # The console links the two executions by this name (Step Functions developer guide).
    assert given["AWS_STEP_FUNCTIONS_STARTED_BY_EXECUTION_ID.$"] == "$$.Execution.Id"
    entered = {name.removesuffix(".$") for name in PHASE["States"]["Entered"]["Parameters"]}
    needed = {name for name, each in PhaseState.model_fields.items() if each.is_required()}
    assert needed | {"approval", "pending"} == entered <= set(PhaseState.model_fields)
    assert {name.removesuffix(".$") for name in given} >= entered - {"pending"}


def test_phase_leaves_the_state_unchanged() -> None:
    assert {STATES[phase]["ResultPath"] for phase in get_args(ChangePhase)} == {None}


def test_every_error_ends_in_failed_and_every_failure_in_ended() -> None:
    for name in ("Approval", *CHANGE_PHASES, "Report"):
        (caught,) = STATES[name]["Catch"]
        assert (caught["Next"], caught["ResultPath"]) == ("Failed", "$.error"), name
    assert (STATES["Started"]["Catch"][0]["Next"], STATES["NotStarted"]["Next"]) == ("NotStarted", "Failed")
    assert STATES["Failed"]["Catch"][0]["Next"] == "Undecided"
    assert (STATES["GoesBack"]["Choices"][0]["Next"], STATES["GoesBack"]["Default"]) == ("Rollback", "Ended")
    assert {STATES["Undecided"]["Next"], STATES["Rollback"]["Next"], STATES["Rollback"]["Catch"][0]["Next"]} == {
        "Ended"
    }


def test_original_error_survives_later_errors() -> None:
    paths = {name: STATES[name]["Catch"][0]["ResultPath"] for name in ("Failed", "Rollback")}
    assert paths == {"Failed": "$.failed_too", "Rollback": "$.rollback"}


@pytest.mark.parametrize("name", ["Undecided", "Aborted"])
def test_fallback_state_produces_valid_input_for_ended(name: str) -> None:
    given = dict(STATES[name]["Parameters"])
    assert given.pop("execution.$") == "$$.Execution"
    decided = FailureDecision.model_validate(given)
    assert decided.failure.goes_back is (name == "Aborted")
    assert EndedState(decided=decided).run is None


def test_fallback_state_passes_the_redrive_count_to_ended() -> None:
    """With a constant count, an execution that was redriven once would loop forever."""
    failure = STATES["Undecided"]["Parameters"]["told"]
    redriven = {"Name": "r", "StartTime": "2026-11-20T16:00:05.512Z", "RedriveCount": 1}
    assert FailureDecision.model_validate({"told": failure, "execution": redriven}).redrives == 1


def test_not_started_supplies_the_fields_that_failed_and_rollback_need() -> None:
    assert set(STATES["NotStarted"]["Parameters"]) == {"run", "error.$", "approval"}


def test_approved_run_skips_approval_and_aborted_run_is_rolled_back() -> None:
    waits, aborted, approved = STATES["StartedDone"]["Choices"]
    assert (waits["Not"], waits["Next"]) == ({"Variable": "$.look", "IsNull": True}, "StartedWaits")
    assert (aborted["Variable"], aborted["Next"]) == ("$.abort", "Aborted")
    assert (approved["Variable"], approved["Next"]) == ("$.approved", "Shutdown")


def test_execution_redriven_from_ended_continues_like_started() -> None:
    assert STATES["Ended"]["Next"] == STATES["Started"]["Next"] == "StartedDone"


def test_raw_input_is_replaced_before_the_first_state() -> None:
    assert (RESTORE["StartAt"], STATES["Entered"]["Result"]) == ("Entered", {"look": None})
    assert STATES["Started"]["Parameters"]["Payload"] == {"execution.$": "$$.Execution", "look.$": "$.look"}


def test_approval_timeout_matches_the_stated_deadline() -> None:
    assert STATES["Approval"]["Resource"].endswith(":invoke.waitForTaskToken")
    assert APPROVAL_TIMEOUT.total_seconds() == STATES["Approval"]["TimeoutSeconds"]
    retried = {error for rule in STATES["Approval"]["Retry"] for error in rule["ErrorEquals"]}
    assert "States.Timeout" not in retried


@pytest.mark.parametrize("name", ["restore", "phase"])
def test_only_transient_errors_and_kills_are_retried(name: str) -> None:
    """Every step runs exactly once on its node, so a function can be retried whatever happened to the last call."""
    family = type(classify_error(RuntimeError())).__name__
    for state in machine(name)["States"].values():
        retried = {error for rule in state.get("Retry", ()) for error in rule["ErrorEquals"]}
        assert not retried & {family, "States.ALL", "States.TaskFailed"}
        if ":lambda:" in state.get("Resource", ""):
            others = {error for error in retried if not SERVICE_ERRORS.fullmatch(error)} - {"TransientError"}
            assert others <= ALSO_AFTER_A_KILL


def test_nested_execution_is_retried_only_if_it_did_not_start() -> None:
    for phase in get_args(ChangePhase):
        (rule,) = STATES[phase]["Retry"]
        assert set(rule["ErrorEquals"]) == {
            "StepFunctions.ExecutionLimitExceededException",
            "StepFunctions.SdkClientException",
        }


def test_the_history_of_the_longest_phase_stays_below_its_limit() -> None:
    """Six hours, with a retry in every poll. Each step starts with short waits (contributing/decisions.md)."""
    one, forty = (
        count_polls(PHASE["TimeoutSeconds"], steps=steps) * (EVENTS_PER_POLL + EVENTS_PER_RETRY) for steps in (1, 40)
    )
    assert one < forty == 21_948 < MAX_EVENTS


def test_the_history_of_the_restore_itself_stays_far_below_its_limit() -> None:
    """Started waits up to two hours each for the nodes, their facts and the emergency backup.

    After that come 10 states with at most 6 events each, plus 3 for each retry.
    """
    poll_events = 3 * count_polls(2 * 3600, wait=next_wait) * EVENTS_PER_POLL
    retries = sum(rule.get("MaxAttempts", 3) for state in STATES.values() for rule in state.get("Retry", ()))
    assert poll_events + len(STATES) * 6 + retries * EVENTS_PER_RETRY < MAX_EVENTS


def test_history_has_room_for_hours_of_throttling() -> None:
    poll_events = count_polls(PHASE["TimeoutSeconds"], steps=40) * (EVENTS_PER_POLL + EVENTS_PER_RETRY)
    retries = sum(rule["MaxAttempts"] for rule in PHASE["States"]["Work"]["Retry"])
    assert poll_events + retries * EVENTS_PER_RETRY < MAX_EVENTS


def test_lease_outlives_the_longest_gap_between_polls() -> None:
    """Every poll renews the lease (`enter_phase`). A killed poll is retried only after its full timeout."""
    work = PHASE["States"]["Work"]
    pause = max(rule["MaxDelaySeconds"] for rule in work["Retry"])
    assert MAX_WAIT_S + work["TimeoutSeconds"] + pause < LEASE_DURATION.total_seconds() / 2


def test_machine_has_time_for_approval_every_phase_and_a_rollback() -> None:
    needed = sum(state.get("TimeoutSeconds", 0) for state in STATES.values())
    assert needed < RESTORE["TimeoutSeconds"]


def test_a_phase_ends_before_the_state_that_waits_for_it() -> None:
    assert {STATES[phase]["TimeoutSeconds"] > PHASE["TimeoutSeconds"] for phase in get_args(ChangePhase)} == {True}


def test_function_times_out_before_its_task_does() -> None:
    by_id = {function.logical_id: function for function in functions().values()}
    for name, state in {**STATES, **PHASE["States"]}.items():
        if ":lambda:" in state.get("Resource", ""):
            function = by_id[state["Parameters"]["FunctionName"].strip("${}")]
            assert function.timeout < state["TimeoutSeconds"], name
            assert function.name == f"restore_{'phase' if name == 'Work' else name.lower()}"

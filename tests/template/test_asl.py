"""The checker finds seeded mistakes, and the backup state machine has none."""

import copy
import re
from collections.abc import Callable
from typing import Any, get_args

import pytest

from builders.messages import mentions
from holdfast.common.timeouts import LEASE_DURATION
from holdfast.models.run import PhaseName
from holdfast.runs.rules.waiting import next_wait
from template.asl import problems
from template.stack import ROOT, declared_machines, functions, machine

type Machine = dict[str, Any]

# The phases are what an operator sees. Failed and Ended finish a run that went wrong, and NotStarted formats its error.
# A phase that may have to wait is followed by a Choice state (…Done) and a Wait state (…Waits).
WAITING = ("Started", "Snapshot", "Secrets", "Compare")
LOOPS = {f"{phase}{suffix}" for phase in WAITING for suffix in ("Done", "Waits")} | {"VerifyDone", "LockDone"}
NAMES = frozenset({"Entered", "Compare", *get_args(PhaseName), *LOOPS, "Failed", "NotStarted", "Ended", "Unchanged"})
SERVICE_ERRORS = re.compile(r"Lambda\.\w+Exception")
ALSO_AFTER_A_KILL = {"Lambda.Unknown", "Runtime.ExitError", "Runtime.OutOfMemory", "Sandbox.Timedout", "States.Timeout"}


def task(**changes: Any) -> dict[str, Any]:
    fields = {
        "Type": "Task",
        "Comment": "does something",
        "Resource": "arn:aws:states:::lambda:invoke",
        "Parameters": {"FunctionName": "${F}", "Payload": {"run.$": "$.run"}},
        "TimeoutSeconds": 60,
        "ResultPath": None,
        "Retry": [{"ErrorEquals": ["TransientError"], "MaxAttempts": 3}],
        "Catch": [{"ErrorEquals": ["States.ALL"], "ResultPath": "$.error", "Next": "Lost"}],
        "Next": "Done",
    } | changes
    return {name: value for name, value in fields.items() if value != "absent"}


def valid_machine(**changes: Any) -> Machine:
    return {
        "StartAt": "Work",
        "TimeoutSeconds": 600,
        "States": {
            "Work": task(**changes),
            "Done": {"Type": "Succeed", "Comment": "over"},
            "Lost": {"Type": "Fail", "Comment": "over", "ErrorPath": "$.error.Error", "CausePath": "$.error.Cause"},
        },
    }


def test_valid_machine_has_no_problems() -> None:
    assert problems(valid_machine()) == []


SEEDED: list[tuple[str, dict[str, Any]]] = [
    ("leads to 'Dnoe', which does not exist", {"Next": "Dnoe"}),
    ("leads to 'Nirvana'", {"Catch": [{"ErrorEquals": ["States.ALL"], "Next": "Nirvana"}]}),
    ("Done: cannot be reached", {"Next": "Lost"}),
    ("needs exactly one of Next and End", {"Next": "absent"}),
    ("needs exactly one of Next and End", {"End": True}),
    ("has no TimeoutSeconds", {"TimeoutSeconds": "absent"}),
    (
        "although it waits for a token",
        {"TimeoutSeconds": "absent", "Resource": "arn:aws:states:::lambda:invoke.waitForTaskToken"},
    ),
    ("has no Retry", {"Retry": []}),
    ("has no Catch", {"Catch": "absent"}),
    ("its last Catch is not for States.ALL", {"Catch": [{"ErrorEquals": ["TransientError"], "Next": "Lost"}]}),
    ("Task has no field 'Retries'", {"Retries": []}),
    ("unknown Type 'Taks'", {"Type": "Taks"}),
    ("has no Comment", {"Comment": "absent"}),
    ("which Step Functions does not know", {"Retry": [{"ErrorEquals": ["States.TimeOut"]}]}),
    ("must be alone and last", {"Retry": [{"ErrorEquals": ["States.ALL", "TransientError"]}]}),
    ("must be alone and last", {"Retry": [{"ErrorEquals": ["States.ALL"]}, {"ErrorEquals": ["TransientError"]}]}),
    ("Retry 1 retries 99 times", {"Retry": [{"ErrorEquals": ["TransientError"], "MaxAttempts": 99}]}),
    ("Retry 1 has no ErrorEquals", {"Retry": [{"MaxAttempts": 1}]}),
    ("Retry 1 needs jitter", {"Retry": [{"ErrorEquals": ["Lambda.TooManyRequestsException"]}]}),
    (
        "Retry 1 mixes throttling with other errors",
        {"Retry": [{"ErrorEquals": ["Lambda.TooManyRequestsException", "Lambda.ServiceException"]}]},
    ),
    ("ResultPath is not a reference path", {"ResultPath": "$.runs[*]"}),
    ("OutputPath is not a path", {"OutputPath": "Payload"}),
    ("run.$ is not a path", {"Parameters": {"run.$": "run"}}),
    ("run.$ is not a path", {"Parameters": {"run.$": "$.run."}}),
    ("run.$ is not a path", {"Parameters": {"run.$": "States.Format('{}, $.run)"}}),
    ("does not end in .$", {"Parameters": {"run": "$.run"}}),
    ("does not end in .$", {"Parameters": {"run": [{"id": "$$.Execution.Name"}]}}),
]


@pytest.mark.parametrize(("expected", "mistake"), SEEDED)
def test_a_seeded_mistake_is_found(expected: str, mistake: dict[str, Any]) -> None:
    found = problems(valid_machine(**mistake))
    assert any(expected in problem for problem in found), found


def _loop_forever(broken: Machine) -> None:
    wait = {"Type": "Wait", "Comment": "waits", "Seconds": 1, "Next": "Work"}
    broken["States"] |= {"Again": wait, "Work": task(Next="Again", Catch="absent")}
    del broken["States"]["Lost"], broken["States"]["Done"]


def _start_nowhere(broken: Machine) -> None:
    broken["StartAt"] = "Wrok"


def _forget_the_timeout(broken: Machine) -> None:
    del broken["TimeoutSeconds"]


def _break_a_branch(broken: Machine) -> None:
    branch = {"StartAt": "Inner", "States": {"Inner": task(Next="Outside")}}
    broken["States"]["Work"] = {"Type": "Parallel", "Comment": "both", "Branches": [branch], "Next": "Done"}


@pytest.mark.parametrize(
    ("expected", "break_machine"),
    [
        ("Again: no path reaches a terminal state", _loop_forever),
        ("StartAt leads to 'Wrok'", _start_nowhere),
        ("the machine has no TimeoutSeconds", _forget_the_timeout),
        ("Inner: leads to 'Outside', which does not exist", _break_a_branch),
    ],
)
def test_structural_mistake_is_found(expected: str, break_machine: Callable[[Machine], None]) -> None:
    broken = valid_machine()
    break_machine(broken)
    assert any(expected in problem for problem in problems(broken)), problems(broken)


def test_uncaught_task_must_have_no_catch() -> None:
    assert problems(valid_machine(Catch="absent", Next="Lost"), uncaught=frozenset({"Work"})) == [
        "Done: cannot be reached"
    ]
    assert mentions("\n".join(problems(valid_machine(), uncaught=frozenset({"Work"}))), "Work:", "has a Catch")
    (problem,) = problems(valid_machine(), uncaught=frozenset({"Wrok"}))
    assert mentions(problem, "Wrok:", "not exist")


def test_a_state_outside_the_agreed_names_is_found() -> None:
    assert problems(valid_machine(), names=frozenset({"Work", "Done"})) == ["Lost: not one of the agreed names"]


def test_backup_machine_has_no_problems() -> None:
    assert problems(machine(), names=NAMES) == []


def test_backup_runs_its_phases_in_order() -> None:
    states, name, passed = machine()["States"], machine()["StartAt"], []
    while name:
        passed.append(name)
        state = states[name]
        name = state["Choices"][0]["Next"] if state["Type"] == "Choice" else state.get("Next")
    assert tuple(each for each in passed[1:] if each not in {*LOOPS, "Compare"}) == get_args(PhaseName)


def test_backup_is_locked_only_if_its_spec_enables_locking() -> None:
    choice = machine()["States"]["VerifyDone"]
    lock, unverified, old = choice["Choices"]
    assert lock["And"] == [
        {"Variable": "$.verification.verified", "BooleanEquals": True},
        {"Not": {"Variable": "$.lock", "IsNull": True}},
    ]
    assert unverified == {"Variable": "$.verification.verified", "BooleanEquals": False, "Next": "Finished"}
    assert old == {"Variable": "$.read_again", "BooleanEquals": True, "Next": "Finished"}
    (continues,) = machine()["States"]["LockDone"]["Choices"]
    assert continues == {"Variable": "$.read_again", "BooleanEquals": False, "Next": "Retain"}
    assert choice["Default"] == "Retain"


@pytest.mark.parametrize("phase", WAITING)
def test_unfinished_phase_is_called_again_after_a_wait(phase: str) -> None:
    states = machine()["States"]
    assert states[phase]["Next"] == f"{phase}Done"
    assert states[f"{phase}Done"]["Default"] == f"{phase}Waits"
    waits = states[f"{phase}Waits"]
    assert (waits["Type"], waits["SecondsPath"], waits["Next"]) == ("Wait", "$.pending.wait_s", phase)


def test_secrets_phase_is_skipped_without_bundles() -> None:
    bundled, plain, replayed = machine()["States"]["SnapshotDone"]["Choices"]
    assert (bundled["Next"], plain["Next"], replayed["Next"]) == ("Secrets", "Seal", "Unchanged")
    assert {"Variable": "$.bundled", "BooleanEquals": True} in bundled["And"]


def test_the_history_of_the_longest_run_stays_far_below_its_limit() -> None:
    """Step Functions allows 25,000 events per execution.

    One poll takes 9: Task entered, scheduled, started, succeeded and exited, Choice entered and exited, and Wait
    entered and exited. An occasional retry of the task adds 3.
    """
    polls, passed, limit = 0, 0.0, machine()["TimeoutSeconds"]
    while passed < limit:
        passed += next_wait(passed)
        polls += 1
    assert polls * 9 * len(WAITING) < 25_000 / 4


def test_skipped_backup_succeeds_without_further_phases() -> None:
    states = machine()["States"]
    continues, reads, ends = states["StartedDone"]["Choices"]
    assert reads == {"Variable": "$.read_again", "BooleanEquals": True, "Next": "Verify"}
    assert continues["And"][1] == {"Variable": "$.skipped", "IsNull": True}
    assert (ends["Next"], states["Unchanged"]["Type"]) == ("Unchanged", "Succeed")


def test_every_error_ends_in_failed_and_every_failure_in_ended() -> None:
    states = machine()["States"]
    for phase in get_args(PhaseName):
        (caught,) = states[phase]["Catch"]
        assert caught["Next"] == ("NotStarted" if phase == "Started" else "Failed"), phase
    assert states["NotStarted"]["Next"] == "Failed"
    assert {states["Failed"]["Next"], states["Failed"]["Catch"][0]["Next"]} == {"Ended"}
    assert states["Ended"]["Type"] == "Fail"


def test_no_error_of_the_member_comparison_fails_a_backup() -> None:
    (caught,) = machine()["States"]["Compare"]["Catch"]
    assert (caught["ErrorEquals"], caught["Next"]) == (["States.ALL"], "Finished")


def test_original_error_survives_an_error_in_the_failed_state() -> None:
    failed = machine()["States"]["Failed"]
    assert not failed["Catch"][0]["ResultPath"].startswith("$.error")


def test_raw_input_is_replaced_before_the_first_phase() -> None:
    started = machine()["States"]["Started"]
    entered = machine()["States"]["Entered"]
    assert machine()["StartAt"] == "Entered"
    assert (entered["Result"], entered.get("ResultPath", "$")) == ({"pending": None}, "$")
    paths = started["Parameters"]["Payload"]
    assert paths.pop("pending.$") == "$.pending"
    assert all(path.startswith("$$.Execution.") for path in paths.values())


def test_only_transient_errors_and_kills_of_the_final_states_are_retried() -> None:
    for name, state in machine()["States"].items():
        retried = {error for rule in state.get("Retry", ()) for error in rule["ErrorEquals"]}
        others = {error for error in retried if error != "TransientError" and not SERVICE_ERRORS.fullmatch(error)}
        assert others == (ALSO_AFTER_A_KILL if name in ("Finished", "Failed") else set()), name


def test_the_lease_outlives_the_longest_run() -> None:
    assert machine()["TimeoutSeconds"] < LEASE_DURATION.total_seconds()


def test_the_machine_has_time_for_every_phase_and_for_the_clean_up() -> None:
    needed = sum(state.get("TimeoutSeconds", 0) for state in machine()["States"].values())
    assert needed < machine()["TimeoutSeconds"]


def test_function_times_out_before_its_task_does() -> None:
    by_id = {function.logical_id: function for function in functions().values()}
    for name, state in machine()["States"].items():
        if state["Type"] == "Task":
            function = by_id[state["Parameters"]["FunctionName"].strip("${}")]
            assert function.timeout < state["TimeoutSeconds"], name
            assert function.name == f"backup_{name.lower()}"


def test_every_substitution_is_defined_and_used() -> None:
    assert set(declared_machines()) == {path.name.partition(".")[0] for path in (ROOT / "statemachine").iterdir()}
    for definition, declared in declared_machines().items():
        used = set(re.findall(r"\$\{(\w+)\}", str(machine(definition))))
        assert used == set(declared["DefinitionSubstitutions"]), definition
        for name, target in declared["DefinitionSubstitutions"].items():
            assert target == ({"Ref": name} if name == "PhaseStateMachine" else {"Fn::GetAtt": [name, "Arn"]})


def test_checker_does_not_modify_the_definition() -> None:
    before = copy.deepcopy(machine())
    problems(machine(), names=NAMES)
    assert machine() == before

"""The in-process machines follow the definitions, and their interpreter refuses what it cannot run."""

from typing import Any

import pytest

from builders.asl import DefinitionError, Interpreter, Json, StatesError, checked, definition, new_execution
from builders.lambdas import RuntimeExit
from builders.machine import BackupMachine
from builders.services import START, services_with
from doubles.memory_etcd import FailsBefore
from holdfast.errors import TransientError

CATCH_ALL = [{"ErrorEquals": ["States.ALL"], "Next": "Only"}]


@pytest.mark.parametrize(
    "state",
    [
        {"Type": "Parallel"},
        {"Type": "Pass", "InputPath": "$.a"},
        {"Type": "Pass", "OutputPath": "$..a"},
        {"Type": "Pass", "OutputPath": "$.missing"},
        {"Type": "Pass", "ResultPath": "$.a.b"},
        {"Type": "Pass", "Parameters": {"id.$": "States.UUID()"}},
        {"Type": "Pass", "Result": "x" * 262_144, "End": True},
        {"Type": "Choice", "Choices": [{"Variable": "$.a", "NumericEquals": 1}]},
        {"Type": "Task", "Resource": "arn:aws:states:::sns:publish", "Parameters": {}, "Catch": CATCH_ALL},
    ],
)
def test_a_wrong_or_unsupported_state_fails_the_test(state: Json) -> None:
    with pytest.raises(DefinitionError):
        Interpreter().interpret(checked({"StartAt": "Only", "States": {"Only": state}}), {}, {"a": 1})


def test_a_backup_compares_the_members_and_prints_nothing(capfd: pytest.CaptureFixture[str]) -> None:
    phases: list[str] = []
    outcome = BackupMachine(services_with(), on_phase=phases.append).execute("prod-1", START)
    assert phases == ["Started", "Snapshot", "Seal", "Verify", "Retain", "Compare", "Finished"]
    assert (outcome.status, outcome.warnings, capfd.readouterr().out) == ("succeeded", (), "")


@pytest.mark.parametrize(
    ("error", "attempts", "code"),
    [(TransientError("etcd_unreachable", "refused"), 3, "etcd_unreachable"), (RuntimeExit(), 1, "function_killed")],
)
def test_the_definition_decides_what_is_retried(error: Any, attempts: int, code: str) -> None:
    services, phases = services_with(), list[str]()
    services.member.fault = FailsBefore(error)
    outcome = BackupMachine(services, on_phase=phases.append).execute("prod-1", START)
    assert outcome.error
    assert (phases.count("Snapshot"), outcome.error.code) == (attempts, code)


def test_a_fleet_continues_after_a_failed_backup() -> None:
    class Fleet(Interpreter):
        def _run_nested(self, _machine: str, execution: Json) -> None:
            if execution["Input"]["cluster"] == "prod-1":
                raise StatesError("lease_held")

    request = {"clusters": ["prod-1", "prod-2"]}
    results = Fleet().interpret(definition("fleet"), new_execution("fleet", "all", START, request), request)
    assert [each["outcome"] for each in results] == ["lease_held", "succeeded"]

"""The fleet state machine: its definition, the defaults of its input, and its role."""

import json
import re
from typing import Any

from holdfast.models.fleet import DEFAULT_CONCURRENCY, MAX_CLUSTERS, FleetRequest
from holdfast.models.run import BackupRequest
from template.asl import problems
from template.stack import declared_machines, machine, statements, text_of

FLEET = machine("fleet")
STATES: dict[str, Any] = FLEET["States"]
ITEM_STATES: dict[str, Any] = STATES["Clusters"]["ItemProcessor"]["States"]
SHAPES = {"Entered", "Defaults", "Asked", "InputInvalid"}
# The maximum size of a state's output (Step Functions developer guide, "Quotas").
MAX_OUTPUT_BYTES = 262_144


def test_machine_has_no_problems() -> None:
    per_cluster = {"Backup", "Succeeded", "Broken", "Described", "Why", "Failed", "NotStarted"}
    assert problems(FLEET, names=frozenset({*SHAPES, "Clusters", *per_cluster})) == []


def test_each_cluster_gets_its_own_execution_under_a_concurrency_limit() -> None:
    clusters = STATES["Clusters"]
    assert clusters["ItemProcessor"]["ProcessorConfig"] == {"Mode": "DISTRIBUTED", "ExecutionType": "STANDARD"}
    assert (clusters["ItemsPath"], clusters["MaxConcurrencyPath"]) == ("$.clusters", "$.at_once")


def test_failed_backup_is_a_result_not_an_error() -> None:
    assert ITEM_STATES["Backup"]["Catch"] == [
        {"ErrorEquals": ["States.ALL"], "ResultPath": "$.error", "Next": "Broken"}
    ]
    ends = {name: state["Parameters"] for name, state in ITEM_STATES.items() if state.get("End")}
    assert set(ends) == {"Succeeded", "Failed", "NotStarted"}
    assert {tuple(name.removesuffix(".$") for name in result) for result in ends.values()} == {
        ("cluster", "run_id", "outcome")
    }


def test_backup_is_started_with_a_valid_backup_request() -> None:
    given = {name.removesuffix(".$") for name in ITEM_STATES["Backup"]["Parameters"]["Input"]}
    assert given - {"AWS_STEP_FUNCTIONS_STARTED_BY_EXECUTION_ID"} <= set(BackupRequest.model_fields)
    assert ITEM_STATES["Backup"]["TimeoutSeconds"] > machine()["TimeoutSeconds"]


def test_optional_inputs_have_defaults() -> None:
    defaults = STATES["Defaults"]["Parameters"]["defaults"]
    assert {name.removesuffix(".$") for name in defaults} | {"clusters"} == set(FleetRequest.model_fields)
    assert (defaults["at_once"], defaults["kind"]) == (DEFAULT_CONCURRENCY, FleetRequest.model_fields["kind"].default)


def test_largest_possible_output_fits_the_limit() -> None:
    longest = {"cluster": "c" * 48, "run_id": "r" * 74, "outcome": "StepFunctions.ExecutionLimitExceededException"}
    assert len(json.dumps([longest] * MAX_CLUSTERS)) < MAX_OUTPUT_BYTES


def test_role_can_start_and_stop_only_backups_and_its_own_items() -> None:
    role = declared_machines()["fleet"]["Role"]["Fn::GetAtt"][0]
    granted = {
        (action, re.sub(r"^arn:.*\$\{AWS::AccountId\}:", "", text_of(resource)))
        for each in statements()
        if each.owner == role and each.resources != ("*",)
        for action in each.actions
        for resource in each.resources
    }
    executions = {"execution:${StateMachine.Name}:*", "execution:${AWS::StackName}-fleet/*"} | {
        "execution:${AWS::StackName}-fleet:*"
    }
    rule = "rule/StepFunctionsGetEventsForStepFunctionsExecutionRule"
    assert granted == {
        ("states:StartExecution", "StateMachine"),
        ("states:StartExecution", "stateMachine:${AWS::StackName}-fleet"),
        *((action, each) for action in ("states:DescribeExecution", "states:StopExecution") for each in executions),
        *((action, rule) for action in ("events:DescribeRule", "events:PutRule", "events:PutTargets")),
    }

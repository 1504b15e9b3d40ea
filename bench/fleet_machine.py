"""Read the simulation's state machines, functions, alarms and default schedule from the product's files.

Nothing is duplicated here, so the figures reflect every change to those files.
"""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from random import Random
from types import SimpleNamespace
from typing import Any, cast

from pydantic import ValidationError

from bench.problem import BenchError
from holdfast.adapters.aws import client_config
from holdfast.adapters.executions.stepfunctions import StepFunctionsExecutions
from holdfast.backup.start_backup import start_scheduled
from holdfast.common.schedules.schedule import schedule_request
from holdfast.models.cluster import ClusterSpec
from holdfast.models.run import ScheduleEvent
from holdfast.runs.services import Services
from holdfast.runtime.workstation import template

ROOT = Path(__file__).parents[1]
# The execution data of a backup that connects to etcd directly. Such a backup occupies a function for the whole
# snapshot.
DIRECT_BACKUP_DATA: Mapping[str, object] = {
    "pending": None,
    "skipped": None,
    "read_again": False,
    "bundled": False,
    "verification.verified": True,
    "lock": None,
}


@dataclass(frozen=True)
class Retrier:
    """One entry of a Retry list."""

    errors: frozenset[str]
    interval_s: float
    rate: float
    attempts: int
    max_delay_s: float
    jitter: bool

    def wait(self, attempt: int, random: Random) -> float:
        seconds = min(self.max_delay_s, self.interval_s * self.rate ** (attempt - 1))
        return random.uniform(0, seconds) if self.jitter else seconds


@dataclass(frozen=True)
class Task:
    """A state that calls a function. `states` counts the states entered since the previous task, including itself."""

    name: str
    function: str
    retriers: tuple[Retrier, ...]
    states: int


@dataclass(frozen=True)
class Machine:
    tasks: tuple[Task, ...]
    timeout_s: float


@dataclass(frozen=True)
class Function:
    memory_mb: int
    timeout_s: float
    reserved: int  # reserved concurrency; 0 for none

    @property
    def processors(self) -> float:
        """A function has one virtual processor at 1,769 MB (Lambda developer guide, "Configure function memory")."""
        return self.memory_mb / 1769


@dataclass(frozen=True)
class Alarm:
    """An alarm that fires when a period's sum reaches the threshold."""

    period_s: int
    threshold: float


def backup_machine() -> Machine:
    return Machine(tuple(_happy_path("backup", DIRECT_BACKUP_DATA)), _definition("backup")["TimeoutSeconds"])


def read_task(machine: str, state: str) -> Task:
    return _task(state, _definition(machine)["States"][state], 1)


def functions() -> dict[str, Function]:
    """Return the template's functions, by logical id."""
    stack = template.read(ROOT / "template.yaml")
    shared = stack["Globals"]["Function"]
    defaults = {name: each.get("Default") for name, each in stack["Parameters"].items()}
    by_id = {}
    for name, resource in stack["Resources"].items():
        if resource["Type"] == "AWS::Serverless::Function":
            properties = {**shared, **resource["Properties"]}
            memory = properties["MemorySize"]
            memory_mb = int(memory if isinstance(memory, int) else defaults[memory["Ref"]])
            # Settings that depend on a parameter are off by default.
            reserved = properties.get("ReservedConcurrentExecutions", 0)
            by_id[name] = Function(memory_mb, properties["Timeout"], reserved if isinstance(reserved, int) else 0)
    return by_id


def alarm(name: str) -> Alarm:
    properties = template.read(ROOT / "template.yaml")["Resources"][name]["Properties"]
    return Alarm(properties["Period"] * properties["EvaluationPeriods"], properties["Threshold"])


def capture_max_age_s() -> int:
    """Return how long Lambda retries a throttled capture."""
    properties = template.read(ROOT / "template.yaml")["Resources"]["CaptureFunction"]["Properties"]
    return int(properties["EventInvokeConfig"]["MaximumEventAgeInSeconds"])


def cluster_file(every: str | None = None) -> ClusterSpec:
    """Return each simulated cluster's file. `every` turns on continuous backup."""
    transport = {"kind": "etcd", "endpoints": ["https://10.0.0.1:2379"], "credentials": "holdfast/bench/etcd"}
    fields = {"id": "bench", "driver": "kubeadm", "transport": transport, "schedule": {"cron": "0 0 * * *"}}
    try:
        return ClusterSpec.model_validate(fields | {"continuous": every})
    except ValidationError as error:
        raise BenchError(f"continuous: {error.errors()[0]['msg']}") from None


def default_window_minutes() -> int:
    """Return the default window over which schedules are spread."""
    request = schedule_request(cluster_file())
    if request is None:
        raise BenchError("no schedule request was generated for a cluster with a schedule")
    return request.flexible_minutes


def call_attempts() -> int:
    """Return how many times botocore attempts a call before the function fails."""
    configured: Mapping[str, Any] = client_config().retries
    return int(configured["total_max_attempts"])


def start_calls() -> tuple[str, ...]:
    """Return the Step Functions operations that start_backup calls for one new execution."""
    client = _RecordingClient()
    machine = StepFunctionsExecutions(client, "arn:aws:states:eu-west-1:000000000000:stateMachine:bench")
    event = ScheduleEvent(cluster="bench", scheduled_time=datetime(2026, 1, 1, tzinfo=UTC))
    start_scheduled(cast("Services", SimpleNamespace(executions=machine, folder=None)), event)
    return tuple(client.calls)


class _RecordingClient:
    """A Step Functions client that has no executions and records its calls."""

    class exceptions:  # noqa: N801 - botocore's name
        class ExecutionDoesNotExist(Exception):  # noqa: N818 - botocore's name
            pass

        class ExecutionAlreadyExists(Exception):  # noqa: N818 - botocore's name
            pass

        class StateMachineDoesNotExist(Exception):  # noqa: N818 - botocore's name
            pass

    def __init__(self) -> None:
        self.calls: list[str] = []

    def describe_execution(self, **_: Any) -> None:
        self.calls.append("DescribeExecution")
        raise self.exceptions.ExecutionDoesNotExist

    def start_execution(self, **_: Any) -> dict[str, Any]:
        self.calls.append("StartExecution")
        return {}


def _definition(machine: str) -> dict[str, Any]:
    content: dict[str, Any] = json.loads((ROOT / f"statemachine/{machine}.asl.json").read_text())
    return content


def _happy_path(machine: str, data: Mapping[str, object]) -> Iterator[Task]:
    """Yield the tasks that an execution with this data runs if nothing fails."""
    definition = _definition(machine)
    name, entered = definition["StartAt"], 0
    while name:
        state = definition["States"][name]
        entered += 1
        if state["Type"] == "Task":
            yield _task(name, state, entered)
            entered = 0
        name = next_state(name, state, data)


def _task(name: str, state: Mapping[str, Any], states: int) -> Task:
    function = state["Parameters"]["FunctionName"].strip("${}")
    return Task(name, function, tuple(map(_retrier, state["Retry"])), states)


def _retrier(rule: Mapping[str, Any]) -> Retrier:
    return Retrier(
        errors=frozenset(rule["ErrorEquals"]),
        interval_s=rule.get("IntervalSeconds", 1),
        rate=rule.get("BackoffRate", 2.0),
        attempts=rule.get("MaxAttempts", 3),
        max_delay_s=rule.get("MaxDelaySeconds", float("inf")),
        jitter=rule.get("JitterStrategy") == "FULL",
    )


def next_state(name: str, state: Mapping[str, Any], data: Mapping[str, object]) -> str | None:
    if state["Type"] != "Choice":
        return state.get("Next")
    chosen = (rule["Next"] for rule in state["Choices"] if _matches(name, rule, data))
    return next(chosen, state.get("Default"))


def _matches(name: str, rule: Mapping[str, Any], data: Mapping[str, object]) -> bool:
    if "And" in rule:
        return all(_matches(name, each, data) for each in rule["And"])
    if "Not" in rule:
        return not _matches(name, rule["Not"], data)
    value = data.get(rule["Variable"].removeprefix("$."))
    if "IsNull" in rule:
        return bool(rule["IsNull"]) == (value is None)
    if "BooleanEquals" in rule:
        return value is rule["BooleanEquals"]
    raise BenchError(f"the state {name} has a choice rule that bench.fleet does not support: {rule}")

"""An interpreter for the part of the Amazon States Language that statemachine/*.asl.json use.

Anything else raises DefinitionError. The interpreter has no clock and no threads: runner.py adds them. tests/e2e runs
the same definitions on an independent implementation.
"""

import json
import operator
import random
import re
from collections import Counter
from collections.abc import Callable
from datetime import datetime
from fnmatch import fnmatchcase
from functools import partial
from typing import Any

type Json = dict[str, Any]

_NESTED_MACHINES = {"${StateMachine}": "backup", "${PhaseStateMachine}": "phase"}
_RANDOM = random.SystemRandom()
_MAX_PAYLOAD_BYTES = 262_144
_FLOW = {"Next", "End", "ResultPath", "OutputPath"}
_FIELDS = {
    "Pass": {*_FLOW, "Result", "Parameters"},
    "Task": {*_FLOW, "Resource", "Parameters", "ResultSelector", "Retry", "Catch", "TimeoutSeconds"},
    "Map": {
        *_FLOW,
        "ItemsPath",
        "ItemSelector",
        "ItemProcessor",
        "Label",
        "MaxConcurrencyPath",
        "ToleratedFailureCount",
    },
    "Choice": {"Choices", "Default"},
    "Wait": {"Seconds", "SecondsPath", "Next"},
    "Succeed": set(),
    "Fail": {"Error", "ErrorPath", "Cause", "CausePath"},
}
_RETRY_FIELDS = {"ErrorEquals", "MaxAttempts", "IntervalSeconds", "BackoffRate", "MaxDelaySeconds", "JitterStrategy"}
_COMPARISONS: dict[str, Callable[[Any, Any], bool]] = {
    "IsNull": lambda value, expected: (value is None) == expected,
    "IsNumeric": lambda value, expected: (type(value) in (int, float)) == expected,
    "BooleanEquals": operator.is_,
    "NumericGreaterThanEquals": operator.ge,
    "NumericLessThan": operator.lt,
    "StringEquals": operator.eq,
    "StringMatches": lambda value, pattern: fnmatchcase(value, re.sub(r"[?[]", r"[\g<0>]", pattern)),
}
_PATH = re.compile(r"\$(\.\w+|\[\d+\])*")
_CALL = re.compile(r"(States\.\w+)\((.*)\)")
_ARGUMENT = re.compile(r"'[^']*'|States\.\w+\([^()]*\)|[^, ]+")


class DefinitionError(AssertionError):
    """The definition is wrong, or uses something that is not supported here. No Retry or Catch sees this."""


class _MissingPathError(DefinitionError):
    """Step Functions would fail the execution with States.Runtime."""


class StatesError(Exception):
    """The failure of a task or an execution."""

    def __init__(self, name: str, cause: str = "") -> None:
        super().__init__(name, cause)
        self.name, self.cause = name, cause


class Interpreter:
    """Runs definitions. A subclass supplies the functions, the answers to task tokens and the passing of time."""

    def interpret(self, machine: Json, execution: Json, data: Any, start_at: str = "") -> Any:
        """Return the output of an execution. Raises StatesError if it fails."""
        name = start_at or machine["StartAt"]
        while name:
            self._enter(name, data)
            name, data = self._step(name, machine["States"][name], data, {"Execution": execution})
            if len(json.dumps(data, separators=(",", ":"), ensure_ascii=False).encode()) > _MAX_PAYLOAD_BYTES:
                raise DefinitionError(f"the input of {name or 'the caller'} exceeds the size limit")
        return data

    def _enter(self, state: str, data: Any) -> None:
        """Observe the input of a state."""

    def _invoke(self, state: str, function: str, event: Json) -> Any:
        """Return the result of a Lambda function, or raise StatesError."""
        raise NotImplementedError

    def _wait(self, seconds: int) -> None:
        raise NotImplementedError

    def _new_token(self, data: Json) -> str:
        raise NotImplementedError

    def _await_answer(self, token: str, data: Json) -> Any:
        """Return the answer to a task token, or raise StatesError."""
        raise NotImplementedError

    def _run_nested(self, machine: str, execution: Json) -> Any:
        """Return the output of an execution of another state machine, or raise StatesError."""
        raise NotImplementedError

    def _back_off(self, seconds: float) -> None:
        """Pause before a retry."""

    def _run_items(self, items: list[Callable[[], Any]], _at_once: int) -> list[Any]:
        """Return the results of a Map's items, in order."""
        return [item() for item in items]

    def _step(self, name: str, state: Json, data: Any, context: Json) -> tuple[str, Any]:
        """Return the next state's name and input. The name is empty at the end."""
        match state["Type"]:
            case "Succeed":
                return "", data
            case "Fail":
                raise StatesError(_field(state, "Error", data), _field(state, "Cause", data))
            case "Choice":
                chosen = next((rule["Next"] for rule in state["Choices"] if _holds(rule, data)), None)
                return chosen or state["Default"], data
            case "Wait":
                self._wait(_field(state, "Seconds", data))
                return state["Next"], data
            case "Pass":
                result = state.get(
                    "Result", _fill(state["Parameters"], data, context) if "Parameters" in state else data
                )
            case "Map":
                run = partial(self._run_item, state, data=data, context=context)
                items: list[Callable[[], Any]] = [partial(run, item) for item in _field(state, "Items", data)]
                result = self._run_items(items, _field(state, "MaxConcurrency", data) or len(items))
            case _:
                try:
                    result = self._retry(name, state, data, context)
                except StatesError as error:
                    catcher = _first_match(state.get("Catch", ()), error)
                    return catcher["Next"], _place(catcher, data, {"Error": error.name, "Cause": error.cause})
        if "ResultSelector" in state:
            result = _fill(state["ResultSelector"], result, context)
        output = _select(state.get("OutputPath", "$"), _place(state, data, result))
        return "" if state.get("End") else state["Next"], output

    def _run_item(self, state: Json, item: Any, data: Any, context: Json) -> Any:
        selected = _fill(state["ItemSelector"], data, context | {"Map": {"Item": {"Value": item}}})
        try:
            return self.interpret(state["ItemProcessor"], context["Execution"], selected)
        except StatesError as error:
            raise DefinitionError("unsupported: an item of a Map that fails") from error

    def _retry(self, name: str, state: Json, data: Any, context: Json) -> Any:
        failures: Counter[int] = Counter()
        while True:
            try:
                return self._attempt(name, state, data, context)
            except StatesError as error:
                retrier = _first_match(state.get("Retry", ()), error)
                failures[id(retrier)] += 1
                if failures[id(retrier)] > retrier.get("MaxAttempts", 3):
                    raise
                self._back_off(_retry_delay(retrier, failures[id(retrier)]))

    def _attempt(self, name: str, state: Json, data: Any, context: Json) -> Any:
        resource = state["Resource"].removeprefix("arn:aws:states:::")
        if resource.endswith(".waitForTaskToken"):
            context = context | {"Task": {"Token": self._new_token(data)}}
        match resource, _fill(state["Parameters"], data, context):
            case "lambda:invoke", {"FunctionName": function, "Payload": event, **rest} if not rest:
                return {"Payload": self._invoke(name, function, event)}
            case "lambda:invoke.waitForTaskToken", {"FunctionName": function, "Payload": event, **rest} if not rest:
                self._invoke(name, function, event)
                return self._await_answer(context["Task"]["Token"], data)
            case "states:startExecution.sync:2", parameters:
                return self._start_sync(parameters, context["Execution"])
        raise DefinitionError(f"unsupported resource or parameters in {name}")

    def _start_sync(self, parameters: Json, parent: Json) -> Json:
        machine, started_at = (
            _NESTED_MACHINES[parameters["StateMachineArn"]],
            datetime.fromisoformat(parent["StartTime"]),
        )
        execution = new_execution(machine, parameters.get("Name", "nested"), started_at, parameters["Input"])
        try:
            return {"Output": self._run_nested(machine, execution)}
        except StatesError as error:
            described = {"ExecutionArn": execution["Id"], "Status": "FAILED", "Error": error.name, "Cause": error.cause}
            raise StatesError("States.TaskFailed", json.dumps(described)) from error


def new_execution(machine: str, name: str, started_at: datetime, data: Any) -> Json:
    """Return the context `$$.Execution`."""
    arn = f"arn:aws:states:eu-west-1:111111111111:execution:{machine}:{name}"
    return {"Id": arn, "Name": name, "StartTime": started_at.isoformat(), "Input": data}


def checked(machine: Json) -> Json:
    """Return a definition. Raises DefinitionError if it has a field that the interpreter does not know."""
    _check_fields("the machine", machine, {"StartAt", "States", "TimeoutSeconds", "ProcessorConfig"})
    for name, state in machine["States"].items():
        if state["Type"] not in _FIELDS:
            raise DefinitionError(f"unsupported type of {name}: {state['Type']}")
        _check_fields(name, state, {"Type", *_FIELDS[state["Type"]]})
        for retrier in state.get("Retry", ()):
            _check_fields(name, retrier, _RETRY_FIELDS)
        for catcher in state.get("Catch", ()):
            _check_fields(name, catcher, {"ErrorEquals", "ResultPath", "Next"})
        if "ItemProcessor" in state:
            checked(state["ItemProcessor"])
    return machine


def _check_fields(name: str, fields: Json, supported: set[str]) -> None:
    if unknown := fields.keys() - supported - {"Comment"}:
        raise DefinitionError(f"unsupported fields in {name}: {', '.join(sorted(unknown))}")


def _retry_delay(retrier: Json, failures: int) -> float:
    """Return the seconds until the next attempt (Step Functions developer guide, "Retrying after an error")."""
    delay = retrier.get("IntervalSeconds", 1) * retrier.get("BackoffRate", 2.0) ** (failures - 1)
    longest = float(min(delay, retrier.get("MaxDelaySeconds", delay)))
    return _RANDOM.uniform(0, longest) if retrier.get("JitterStrategy") == "FULL" else longest


def _first_match(rules: list[Json], error: StatesError) -> Json:
    """Return the retrier or catcher for an error. Raises the error if there is none."""
    names = {error.name, "States.ALL"}
    if error.name != "States.Timeout":
        names.add("States.TaskFailed")
    for rule in rules:
        if names.intersection(rule["ErrorEquals"]):
            return rule
    raise error


def _holds(rule: Json, data: Any) -> bool:
    (test,) = rule.keys() - {"Variable", "Next", "Comment"}
    if test == "And":
        return all(_holds(each, data) for each in rule[test])
    if test == "Not":
        return not _holds(rule[test], data)
    if test == "IsPresent":
        try:
            _select(rule["Variable"], data)
        except _MissingPathError:
            return not rule[test]
        return bool(rule[test])
    if test not in _COMPARISONS:
        raise DefinitionError(f"unsupported comparison: {test}")
    return _COMPARISONS[test](_select(rule["Variable"], data), rule[test])


def _field(state: Json, name: str, data: Any) -> Any:
    """Return a field that a state may also give as a path, such as Error or ErrorPath."""
    return _select(state[f"{name}Path"], data) if f"{name}Path" in state else state.get(name, "")


def _select(path: str, data: Any) -> Any:
    if not _PATH.fullmatch(path):
        raise DefinitionError(f"unsupported path: {path}")
    for key, index in re.findall(r"\.(\w+)|\[(\d+)\]", path):
        if key and isinstance(data, dict) and key in data:
            data = data[key]
        elif index and isinstance(data, list) and int(index) < len(data):
            data = data[int(index)]
        else:
            raise _MissingPathError(f"{path} selects nothing")
    return data


def _place(rule: Json, data: Any, result: Any) -> Any:
    """Apply the ResultPath of a state or a catcher."""
    path = rule.get("ResultPath", "$")
    if path is None:
        return data
    if path == "$":
        return result
    if not re.fullmatch(r"\$\.\w+", path):
        raise DefinitionError(f"unsupported ResultPath: {path}")
    return data | {path.removeprefix("$."): result}


def _fill(template: Any, data: Any, context: Json) -> Any:
    if isinstance(template, list):
        return [_fill(each, data, context) for each in template]
    if not isinstance(template, dict):
        return template
    return {
        key.removesuffix(".$"): _evaluate(value, data, context) if key.endswith(".$") else _fill(value, data, context)
        for key, value in template.items()
    }


def _evaluate(expression: str, data: Any, context: Json) -> Any:
    if expression.startswith("$$"):
        return _select(expression[1:], context)
    if expression.startswith("$"):
        return _select(expression, data)
    if call := _CALL.fullmatch(expression):
        return _intrinsic(call[1], [_evaluate(each, data, context) for each in _ARGUMENT.findall(call[2])])
    return expression[1:-1] if expression.startswith("'") else json.loads(expression)


def _intrinsic(name: str, arguments: list[Any]) -> Any:
    match name, arguments:
        case "States.Format", [text, *values]:
            return text.format(*(each if isinstance(each, str) else json.dumps(each) for each in values))
        case "States.JsonMerge", [first, second, False]:
            return first | second
        case "States.StringToJson", [text]:
            return json.loads(text)
        case "States.MathRandom", [lowest, highest]:
            return _RANDOM.randrange(lowest, highest)
        case "States.MathAdd", [first, second]:
            return first + second
    raise DefinitionError(f"unsupported call of {name}")

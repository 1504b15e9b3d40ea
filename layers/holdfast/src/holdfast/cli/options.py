"""Global options, which may appear before or after the command."""

from collections.abc import Mapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, NamedTuple

DEFAULT_STACK = "holdfast"
# Set by the shell completion scripts.
COMPLETION_VARIABLE = "_HOLDFAST_COMPLETE"
GLOBAL_OPTIONS_HELP = "Global options: -o, --data, --context, --stack, --profile, --region, --endpoint-url, --debug."

_VALUE_OPTIONS = ("--output", "--endpoint-url", "--profile", "--region", "--stack", "--context", "--data")
_FLAGS = ("--debug",)
_NAME_COMMANDS = ("find", "list", "get", "diff")


class Login(NamedTuple):
    """An AWS profile's credentials, and the hint for when they stop working."""

    credentials: Any
    hint: str


class OutputFormat(StrEnum):
    human = "human"
    wide = "wide"
    json = "json"
    yaml = "yaml"
    name_ = "name"
    prometheus = "prometheus"

    @property
    def is_machine_readable(self) -> bool:
        return self in (OutputFormat.json, OutputFormat.yaml)


# Only some commands have these.
_SPECIAL_FORMATS = (OutputFormat.name_, OutputFormat.prometheus)
# The output format of this invocation, for code that has no access to the options.
OUTPUT: ContextVar[OutputFormat] = ContextVar("output", default=OutputFormat.human)


@dataclass(frozen=True)
class GlobalOptions:
    """Parsed global options. If an option is None, botocore falls back to the environment, then the profile."""

    endpoint_url: str | None = None
    profile: str | None = None
    region: str | None = None
    stack: str = DEFAULT_STACK
    output: OutputFormat = OutputFormat.human
    debug: bool = False
    context: str | None = None  # from --context or HOLDFAST_CONTEXT
    explicit: frozenset[str] = frozenset()  # fields set on the command line, not by the environment
    data: str | None = None  # a data folder, which takes the place of a stack
    # The AWS credentials that the command has got, by profile. Copies of the options share them.
    logins: dict[str, Login] = field(default_factory=dict, compare=False, repr=False)


def move_globals_first(arguments: Sequence[str]) -> list[str]:
    """Move the global options to the front, where the parser expects them."""
    moved, rest = _split(arguments)
    return [*moved, *rest]


def without_globals(arguments: Sequence[str]) -> list[str]:
    return _split(arguments)[1]


def wants_json(arguments: Sequence[str], environment: Mapping[str, str]) -> bool:
    """Return whether to print errors as JSON. This includes `-o yaml`, because JSON is valid YAML.

    This is determined before the arguments are parsed, because usage errors must be printed in that format too.
    """
    moved, _ = _split(arguments)
    return _output(moved, environment.get("HOLDFAST_OUTPUT", "")) in (OutputFormat.json, OutputFormat.yaml)


def misuses_name_output(arguments: Sequence[str]) -> bool:
    """Return whether `-o name` is passed to a command that prints no Kubernetes objects."""
    moved, rest = _split(arguments)
    group, command, *_ = *rest, "", ""
    return _output(moved, "") == OutputFormat.name_ and not (
        group in ("object", "snapshot") and command in _NAME_COMMANDS
    )


def misuses_prometheus_output(arguments: Sequence[str]) -> bool:
    moved, rest = _split(arguments)
    return _output(moved, "") == OutputFormat.prometheus and rest[:1] != ["status"]


def _output(moved: Sequence[str], default: str) -> str:
    chosen = default
    for index, argument in enumerate(moved):
        if argument in ("-o", "--output"):
            chosen = moved[index + 1] if index + 1 < len(moved) else ""
        elif argument.startswith("--output="):
            chosen = argument.removeprefix("--output=")
        elif argument.startswith("-o"):
            chosen = argument.removeprefix("-o").removeprefix("=")
    return chosen


def wants_debug(arguments: Sequence[str]) -> bool:
    return "--debug" in _split(arguments)[0]


def _split(arguments: Sequence[str]) -> tuple[list[str], list[str]]:
    moved: list[str] = []
    rest: list[str] = []
    remaining = list(arguments)
    while remaining:
        argument = remaining.pop(0)
        if argument == "--":
            rest += [argument, *remaining]
            break
        name, has_value, _ = argument.partition("=")
        attached = argument.startswith("-o") and argument != "-o"
        is_stack_folder = rest[:2] == ["local", "up"] and name == "--data"
        if is_stack_folder or (rest[:2] == ["object", "extract"] and _is_output_directory(argument, remaining)):
            rest.append(argument)
        elif argument in _FLAGS or attached or (has_value and name in _VALUE_OPTIONS):
            moved.append(argument)
        elif argument in _VALUE_OPTIONS or argument == "-o":
            moved += [argument, *remaining[:1]]
            remaining = remaining[1:]
        else:
            rest.append(argument)
    return moved, rest


def _is_output_directory(argument: str, following: Sequence[str]) -> bool:
    """Return whether `-o` names a directory, which is the case if its value is not an output format."""
    value = argument.removeprefix("-o").removeprefix("=") or "".join(following[:1])
    return argument.startswith("-o") and (value not in OutputFormat or value in _SPECIAL_FORMATS)

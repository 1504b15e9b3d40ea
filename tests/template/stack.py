"""Helpers for reading template.yaml and statemachine/ in tests."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from holdfast.runtime.workstation import template

ROOT = Path(__file__).parents[2]


@cache
def stack() -> Mapping[str, Any]:
    return template.read(ROOT / "template.yaml")


def resources(kind: str) -> dict[str, dict[str, Any]]:
    """Return the properties of all resources of a type, by logical id."""
    return {name: each["Properties"] for name, each in stack()["Resources"].items() if each["Type"] == kind}


@cache
def machine(name: str = "backup") -> Mapping[str, Any]:
    content: Mapping[str, Any] = json.loads((ROOT / f"statemachine/{name}.asl.json").read_text())
    return content


def declared_machines() -> dict[str, dict[str, Any]]:
    """Return the properties of the state machines, by the name of their definition file."""
    found = resources("AWS::Serverless::StateMachine").values()
    return {Path(each["DefinitionUri"]).name.partition(".")[0]: each for each in found}


@dataclass(frozen=True)
class Function:
    """A function of the template. `name` is its folder below functions/, and `timeout` is in seconds."""

    logical_id: str
    name: str
    properties: Mapping[str, Any]

    @property
    def timeout(self) -> int:
        return int(self.properties.get("Timeout", stack()["Globals"]["Function"]["Timeout"]))

    @property
    def environment(self) -> Mapping[str, Any]:
        """The function's environment variables. Its own override those in Globals."""
        shared: Mapping[str, Any] = stack()["Globals"]["Function"]["Environment"]["Variables"]
        return {**shared, **self.properties.get("Environment", {}).get("Variables", {})}

    @property
    def role(self) -> str:
        reference: list[str] = self.properties["Role"]["Fn::GetAtt"]
        return reference[0]


def functions() -> dict[str, Function]:
    """Return the template's functions, by folder name."""
    found = resources("AWS::Serverless::Function")
    declared_functions = (Function(name, Path(each["CodeUri"]).name, each) for name, each in found.items())
    return {function.name: function for function in declared_functions}


@dataclass(frozen=True)
class Statement:
    """One statement of a policy.

    `owner` is the role, managed policy or bucket that has it. `optional` means that it depends on a template condition.
    """

    owner: str
    actions: tuple[str, ...]
    resources: tuple[Any, ...]
    condition: Mapping[str, Any]
    effect: str = "Allow"
    sid: str = ""
    optional: bool = False


def statements() -> Iterator[Statement]:
    """Return the Allow statements of all identity policies."""
    return (each for each in _identity() if each.effect == "Allow")


def denials() -> Iterator[Statement]:
    """Return the Deny statements of all identity policies, including conditional ones."""
    return (each for each in _identity() if each.effect == "Deny")


def _identity() -> Iterator[Statement]:
    for owner, role in resources("AWS::IAM::Role").items():
        for policy in role.get("Policies", ()):
            yield from _statements(owner, policy["PolicyDocument"])
    for owner, managed in resources("AWS::IAM::ManagedPolicy").items():
        yield from _statements(owner, managed["PolicyDocument"])


def bucket_statements() -> Iterator[Statement]:
    """Yield the statements of the bucket policies, with the bucket as `owner`."""
    for policy in resources("AWS::S3::BucketPolicy").values():
        yield from _statements(policy["Bucket"]["Ref"], policy["PolicyDocument"])


def _statements(owner: str, document: Mapping[str, Any]) -> Iterator[Statement]:
    for declared in document["Statement"]:
        each = declared["Fn::If"][1] if "Fn::If" in declared else declared
        actions, targets = _as_tuple(each["Action"]), _as_tuple(each["Resource"])
        yield Statement(
            owner,
            actions,
            targets,
            each.get("Condition", {}),
            each["Effect"],
            each.get("Sid", ""),
            "Fn::If" in declared,
        )


def _as_tuple(value: Any) -> tuple[Any, ...]:
    return tuple(value) if isinstance(value, list) else (value,)


def text_of(value: Any) -> str:
    """Return a resource as text, such as "Table.Arn" or "${SnapshotsBucket.Arn}/*". `Fn::If` gives its first branch."""
    if isinstance(value, str):
        return value
    (kind, argument), *_ = value.items()
    if kind == "Fn::If":
        return text_of(argument[1])
    return ".".join(argument) if kind == "Fn::GetAtt" else str(argument)

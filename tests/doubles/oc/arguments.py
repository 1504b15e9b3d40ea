"""Parse the supported subset of oc's command line."""

import argparse
import re
from functools import cache
from typing import Never

from doubles.oc.failures import OcError
from holdfast_emulator.machines.apiserver.kinds import KINDS, Kind, kind_by_name

_UNITS = {"h": 3600.0, "m": 60.0, "s": 1.0, "ms": 0.001, "": 1.0}
_VALUE_FLAGS = (
    ("-f", "--filename"),
    ("-p", "--patch"),
    ("-n", "--namespace"),
    ("-l", "--selector"),
    ("-o", "--output"),
)


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> Never:
        raise OcError(f"error: {message}")


def parse(argv: list[str]) -> argparse.Namespace:
    """Parse the arguments. `words` in the result holds the verb and the other positional arguments."""
    return _parser().parse_intermixed_args(argv)


@cache
def _parser() -> _Parser:
    parser = _Parser(prog="oc", usage="oc VERB...", add_help=False, allow_abbrev=False)
    for names in _VALUE_FLAGS:
        parser.add_argument(*names, default="")
    for name in ("--kubeconfig", "--field-selector", "--raw", "--type"):
        parser.add_argument(name, default="")
    parser.add_argument("-A", "--all-namespaces", action="store_true")
    parser.add_argument("--local", action="store_true")
    parser.add_argument("--all", action="store_true")
    parser.add_argument("-h", "--help", action="store_true")
    parser.add_argument("--no-headers", action="store_true")
    parser.add_argument("--ignore-not-found", nargs="?", const="true", default="false")
    parser.add_argument("--wait", nargs="?", const="true", default="true")
    for name, default in (("--request-timeout", "0"), ("--timeout", "1h")):
        parser.add_argument(name, default=default, type=parse_duration)
    parser.add_argument("words", nargs="*")
    return parser


def parse_duration(text: str) -> float:
    """Parse a Go duration such as 15s, 1m30s or 0."""
    parts = re.findall(r"(\d+(?:\.\d+)?)(ms|[hms]|$)", text)
    if "".join(number + unit for number, unit in parts) != text or not text:
        raise argparse.ArgumentTypeError(f"invalid duration {text!r}")
    return sum(float(number) * _UNITS[unit] for number, unit in parts)


def resolve_kind(name: str) -> Kind:
    kind = kind_by_name(name)
    if kind is None:
        raise OcError(f'error: the server doesn\'t have a resource type "{name}"')
    if "." in name or not kind.custom:
        return kind
    # Among custom kinds with the same name, kubectl takes the group that sorts first.
    return min((each for each in KINDS if each.plural == kind.plural), key=lambda each: each.group)


def parse_resources(words: list[str]) -> tuple[Kind, list[str]]:
    """Parse `etcd cluster`, `etcd/cluster` or `secret a b` into a kind and names. No names means all objects."""
    if not words:
        raise OcError("error: You must specify the type of resource to get.")
    if "/" not in words[0]:
        return resolve_kind(words[0]), words[1:]
    pairs = [each.partition("/") for each in words]
    kinds = {resolve_kind(kind) for kind, _, _ in pairs}
    if len(kinds) > 1 or not all(name for _, _, name in pairs):
        raise OcError("error: this stand-in takes one kind at a time")
    return kinds.pop(), [name for _, _, name in pairs]

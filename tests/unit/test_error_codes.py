"""docs/reference/errors.md lists every code that the source can raise, and no other."""

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from holdfast import errors

PROJECT = Path(__file__).resolve().parents[2]
SOURCE = PROJECT / "layers" / "holdfast" / "src" / "holdfast"
FAMILIES = {name for name, value in vars(errors).items() if isinstance(value, type)}
# Codes that look like any other word, so that finding them in the source proves nothing.
SINGLE_WORDS = {"unclassified", "unexpected", "usage"}
CODE = re.compile(r"[a-z][a-z0-9]*(?:_[a-z0-9]+)+")


def documented() -> list[str]:
    rows = re.findall(r"^\| `([a-z0-9_]+)` \|", (PROJECT / "docs/reference/errors.md").read_text(), re.MULTILINE)
    assert len(rows) > 50
    return rows


def trees() -> Iterator[tuple[Path, ast.Module]]:
    for path in SOURCE.parent.rglob("*.py"):
        yield path, ast.parse(path.read_text())


@cache
def raised() -> dict[str, str]:
    """Return the literal codes that errors are raised with, each with one file that raises it."""
    found: dict[str, str] = {}
    for path, tree in trees():
        for node in ast.walk(tree):
            if not isinstance(node, ast.Call) or not node.args or not isinstance(node.func, ast.Name):
                continue
            first = node.args[0]
            if node.func.id in FAMILIES and isinstance(first, ast.Constant) and isinstance(first.value, str):
                found[first.value] = path.name
    return found


def script_codes() -> dict[str, str]:
    """Return the codes that node scripts exit with. A few scripts store the code in a variable first."""
    # "failed" also occurs in prose, so its third argument must look like a code.
    calls = re.compile(r"\b(?:give_up|stopped_by|failed \S+ \S+(?= [a-z]+_)) ([a-z_]+)|\bverdict=([a-z_]+)")
    found: dict[str, str] = {}
    for path in (*(SOURCE / "common/node_scripts").rglob("*.sh"), *(SOURCE / "distributions").rglob("*.sh")):
        found |= {one or other: path.name for one, other in calls.findall(path.read_text())}
    assert len(found) > 10
    return found


def state_machine_codes() -> dict[str, str]:
    """Return the codes that the state machines set themselves."""
    paths = (PROJECT / "statemachine").glob("*.json")
    return {code: path.name for path in paths for code in re.findall(r'"code": "([a-z_]+)"', path.read_text())}


def literals() -> set[str]:
    """Return every string literal that looks like a code, because some are passed around before they are raised."""
    return {
        node.value
        for _, tree in trees()
        for node in ast.walk(tree)
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and CODE.fullmatch(node.value)
    }


def test_every_code_that_is_raised_is_documented() -> None:
    codes = raised() | script_codes() | state_machine_codes()
    missing = {code: place for code, place in codes.items() if code not in documented()}
    assert missing == {}


def test_no_documented_code_is_gone_from_the_source() -> None:
    known = literals() | set(script_codes()) | set(state_machine_codes()) | SINGLE_WORDS
    assert [code for code in documented() if code not in known] == []


def test_the_table_is_sorted_and_names_each_code_once() -> None:
    assert documented() == sorted(set(documented()))


def test_codes_have_the_form_of_codes() -> None:
    assert [code for code in raised() if code not in SINGLE_WORDS and not CODE.fullmatch(code)] == []


def test_every_preflight_refusal_is_documented_as_an_error() -> None:
    """Refusing findings are raised with their code, except those of stores, which only `cluster check` reports."""
    text = (PROJECT / "docs/reference/preflight.md").read_text()
    table = text.partition("| distribution | refusals |")[2].partition("\n\n")[0]
    refusing = re.findall(r"`([a-z0-9_]+)`", table) + re.findall(r"`([a-z0-9_]+)` refuses", text)
    assert len(refusing) > 8
    assert [code for code in refusing if code not in documented()] == []

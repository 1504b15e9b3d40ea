"""Only catalogue/rules/assessment.py compares a backup's state with "verified"."""

import ast
from pathlib import Path

import pytest

import holdfast

PACKAGE = Path(holdfast.__file__).parent
OWNERS = {
    "catalogue/rules/assessment.py: is_verified",
    "catalogue/rules/assessment.py: is_restorable",
    "catalogue/rules/suspicion.py: _is_intact",  # standing.py is built on this module, which cannot import it
    "fleet/pages/fleet.py: _describe_days",  # the state of a day, not of a backup
    "fleet/drills/rules/schedule.py: _has_read_backup",  # the level that a drill has reached
}


def is_the_word(node: ast.AST) -> bool:
    if isinstance(node, ast.Tuple | ast.List | ast.Set):
        return any(map(is_the_word, node.elts))
    return isinstance(node, ast.Constant) and node.value == "verified"


def comparers(node: ast.AST, function: str = "<module>") -> set[str]:
    """Return the names of the functions that compare something with the word."""
    function = node.name if isinstance(node, ast.FunctionDef) else function
    operands = [node.left, *node.comparators] if isinstance(node, ast.Compare) else []
    operands += [node.value] if isinstance(node, ast.MatchValue) else []
    found = {function} if any(map(is_the_word, operands)) else set()
    return found.union(*(comparers(child, function) for child in ast.iter_child_nodes(node)))


def test_no_other_function_decides_which_backups_count() -> None:
    sources = {str(path.relative_to(PACKAGE)): path.read_text() for path in PACKAGE.rglob("*.py")}
    found = {
        f"{name}: {function}"
        for name, source in sources.items()
        if "verified" in source
        for function in comparers(ast.parse(source))
    }
    assert found == OWNERS


@pytest.mark.parametrize(
    "statement",
    [
        'return entry.state == "verified"',
        'return "verified" != state',
        'return [each for each in entries if each.state in ("sealed", "verified")]',
        'return (old, new) == ("verified", "sealed")',
        'match state:\n  case "sealed" | "verified": pass',
    ],
)
def test_every_form_of_the_comparison_is_found(statement: str) -> None:
    assert comparers(ast.parse(f"def choose():\n {statement}")) == {"choose"}

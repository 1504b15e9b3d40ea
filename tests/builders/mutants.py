"""Run mutmut on the rules that decide what is trusted, kept, deleted or restored: `make mutants`.

mutmut expects the source in `src`, so it works on a copy of the clone in .build/mutants. It keeps its results there,
and a second run repeats only what a change affects. Its settings are in pyproject.toml.
"""

import os
import re
import shutil
import subprocess
import sys
from collections import defaultdict
from functools import cache
from itertools import accumulate
from pathlib import Path

import libcst
from mutmut.__main__ import cli
from mutmut.mutation.mutators import mutation_operators
from mutmut.state import state
from mutmut.workers import isolation

# Importing these paths from the package would load it before mutmut has replaced it.
PROJECT = Path(__file__).resolve().parents[2]
_COPY = PROJECT / ".build/mutants"
_SOURCE = Path("layers/holdfast/src")
_BUDGET_S, _SETUP_S, _CPU_LIMIT_S = 1.5, 0.01, 40
_OPPOSITES = {"any": "all", "all": "any", "min": "max", "max": "min"}
# A method's decorator, its name, and everything up to the next line that is indented no deeper than the decorator.
_PROPERTY = re.compile(r"^    @((?:cached_)?property)\n(    def (\w+).*\n(?:\n*        .*\n)+)", re.MULTILINE)


def swap_builtin(call: libcst.Call) -> list[libcst.Call]:
    """Add a mutation that mutmut lacks: `any` for `all`, and `min` for `max`."""
    if isinstance(call.func, libcst.Name) and call.func.value in _OPPOSITES:
        return [call.with_changes(func=libcst.Name(_OPPOSITES[call.func.value]))]
    return []


def expose_properties(source: str) -> str:
    """Apply `property` by an assignment, because mutmut skips every function that has a decorator."""
    return _PROPERTY.sub(r"\2\n    \3 = \1(\3)\n", source)


@cache
def _ranking(module: str) -> list[str]:
    """Rank the tests that call the module: its own test file first, then those that reach its rarer functions."""
    seconds, worth = state().duration_by_test, defaultdict[str, float](float)
    for function, tests in state().tests_by_mangled_function_name.items():
        if function.startswith(f"{module}."):
            for test in tests:
                worth[test] += 1 / len(tests) / (seconds[test] + _SETUP_S)
    *folders, name = module.split(".")[1:]
    own_file = "/".join(("tests/unit", *folders, f"test_{name}.py"))
    return sorted(worth, key=lambda test: (not test.startswith(own_file), -worth[test], test))


def nearest_tests(mutant: str, tests: set[str]) -> list[str]:
    """Choose among the tests that call the mutated function.

    A thousand tests call some rules on their way. Running all of them for each survivor would take most of a day.
    """
    ranked = [test for test in _ranking(mutant.rpartition(".")[0]) if test in tests]
    totals = accumulate((state().duration_by_test[test] + _SETUP_S for test in ranked), initial=0)
    return [test for test, total in zip(ranked, totals, strict=False) if total < _BUDGET_S]


class NearestTestsRunner(isolation.ForkServerRunner):  # type: ignore[misc] # `make setup` does not install mutmut
    def submit(self, mutant: str, tests: list[str], *_estimates: float) -> None:
        super().submit(mutant, nearest_tests(mutant, set(tests)), _CPU_LIMIT_S, _BUDGET_S)


def _write_if_changed(path: Path, content: bytes) -> None:
    if not path.exists() or path.read_bytes() != content:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)


def _copy_clone() -> None:
    """Put the source into `src`, from which mutmut fills `mutants/src`, and all other files into `mutants`."""
    listing = ["git", "ls-files", "--cached", "--others", "--exclude-standard"]
    names = subprocess.run(listing, cwd=PROJECT, capture_output=True, text=True, check=True).stdout.splitlines()
    mutated = _COPY / "mutants"
    shutil.rmtree(mutated / "tests", ignore_errors=True)
    for path in (Path(name) for name in names if (PROJECT / name).is_file()):
        content = (PROJECT / path).read_bytes()
        if not path.is_relative_to(_SOURCE):
            _write_if_changed(mutated / path, content)
            continue
        if path.suffix == ".py" and "rules" in path.parts:
            content = expose_properties(content.decode()).encode()
        _write_if_changed(_COPY / "src" / path.relative_to(_SOURCE), content)
    shutil.copy(PROJECT / "pyproject.toml", _COPY)
    if not (mutated / "src").exists():  # the package finds its state machines relative to its usual place
        (mutated / _SOURCE).mkdir()
        (mutated / "src").symlink_to(_SOURCE)


if __name__ == "__main__":
    _copy_clone()
    os.chdir(_COPY)
    mutation_operators.append((libcst.Call, "name", swap_builtin))
    isolation.ForkServerRunner = NearestTestsRunner
    cli(sys.argv[1:])

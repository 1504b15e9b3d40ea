"""The simulation is judged by the bugs that it catches. Each is planted in a temporary copy of the source."""

import ast
import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

import holdfast

FOLDER, SOURCE = Path(__file__).parent, Path(holdfast.__file__).parent
BUGS: dict[str, dict[str, str]] = tomllib.loads((FOLDER / "planted_bugs.toml").read_text())


def _with_bug(bug: dict[str, str]) -> str:
    text = (SOURCE / bug["file"]).read_text()
    assert text.count(bug["right"]) == 1, "the source has changed; update planted_bugs.toml"
    return text.replace(bug["right"], bug["wrong"])


@pytest.mark.parametrize("name", BUGS)
def test_the_bug_can_still_be_planted(name: str) -> None:
    ast.parse(_with_bug(BUGS[name]))


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", BUGS)
def test_the_bug_breaks_a_rule(name: str, tmp_path: Path) -> None:
    bug, copy = BUGS[name], shutil.copytree(SOURCE, tmp_path / "holdfast")
    (copy / bug["file"]).write_text(_with_bug(bug))
    output = _simulate(tmp_path, str(FOLDER / "test_simulation.py"), "-k", bug.get("caught_by", ""))
    caught = re.search(r"^FAILED (\S+) - AssertionError: breaks (rule.+)", output, re.MULTILINE)
    assert caught, output
    assert "\n1 passed" in _simulate(SOURCE.parent, caught[1]), f"{caught[1]} fails without the bug too"
    sys.stdout.write(f"{name}: {caught[1].partition('::')[2]} breaks {caught[2]}\n")


def _simulate(source: Path, *selection: str) -> str:
    """Run tests on the package in `source` until one fails, and return pytest's output."""
    command = [sys.executable, "-m", "pytest", "-qx", "--tb=short", "-p", "no:cacheprovider", "-m", "", *selection]
    environment = os.environ | {"PYTHONPATH": str(source), "COLUMNS": "500"}
    root = FOLDER.parents[1]
    return subprocess.run(command, cwd=root, env=environment, capture_output=True, text=True, check=False).stdout

"""actionlint judges the GitHub workflows."""

import subprocess

import pytest

from builders.embedded import PROJECT

ACTIONLINT = PROJECT / ".tools/actionlint/bin/actionlint"


@pytest.mark.skipif(not ACTIONLINT.exists(), reason="run `.ci/actionlint.sh .tools/actionlint`")
def test_the_workflows_are_valid() -> None:
    workflows = sorted(PROJECT.glob(".github/workflows/*.yaml"))
    result = subprocess.run([ACTIONLINT, *workflows], cwd=PROJECT, capture_output=True, text=True, check=False)
    assert (len(workflows) >= 3, result.returncode, result.stdout + result.stderr) == (True, 0, "")

"""A failed test's report has the logs that explain it."""

import pytest

from builders.failure_logs import FailureLogs

TESTS = """
import pytest

@pytest.mark.parametrize("outcome", ["passes", "fails"])
def test_backup(tmp_path, outcome):
    (tmp_path / "user/data/state").mkdir(parents=True)
    (tmp_path / "user/data/state/debug.log").write_text("the run " + outcome)
    assert outcome == "passes"
"""


def test_only_a_failure_shows_its_debug_log(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.makepyfile(TESTS)
    output = pytester.runpytest_inprocess("-rA", plugins=[FailureLogs()]).stdout.str()
    assert ("the run fails" in output, "the run passes" in output) == (True, False)

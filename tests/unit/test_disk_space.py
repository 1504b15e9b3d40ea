"""A test run frees its disk space as it goes, and keeps the files that explain a failure."""

import sys

import pytest

from builders.disk_space import FixtureCleanup, StopWhenFull

FIXTURES = """
import pytest

@pytest.fixture(scope="session")
def store(tmp_path_factory):
    return tmp_path_factory.mktemp("store")

@pytest.fixture(scope="module")
def node(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp("node")
    request.getfixturevalue("store")
    yield folder
    (folder / "log").write_text("stopped")
"""
LIST_FOLDERS = """
def test_list(tmp_path_factory):
    print("\\nleft:", *sorted(each.name for each in tmp_path_factory.getbasetemp().glob("*[0-9]")))
"""


def run(pytester: pytest.Pytester, plugin: object, **files: str) -> pytest.RunResult:
    pytester.makeconftest(FIXTURES)
    pytester.makepyfile(**files)
    return pytester.runpytest_inprocess("--capture=no", plugins=[plugin])


@pytest.fixture(autouse=True)
def no_other_plugins(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")


def test_folder_is_removed_after_its_own_fixture_ends(pytester: pytest.Pytester) -> None:
    result = run(pytester, FixtureCleanup(), test_a="def test_a(node): assert node.is_dir()", test_b=LIST_FOLDERS)
    result.assert_outcomes(passed=2)
    assert "left: store0" in result.outlines


@pytest.mark.parametrize(
    ("body", "outcomes"),
    [("assert False", {"passed": 2, "failed": 1}), ("(node / 'log').mkdir()", {"passed": 3, "errors": 1})],
    ids=["test", "teardown"],
)
def test_only_the_folder_of_a_failure_is_kept(pytester: pytest.Pytester, body: str, outcomes: dict[str, int]) -> None:
    files = {"test_a": f"def test_a(node): {body}", "test_b": "def test_b(node): assert node.is_dir()"}
    result = run(pytester, FixtureCleanup(), **files, test_c=LIST_FOLDERS)
    result.assert_outcomes(**outcomes)
    assert "left: node0 store0" in result.outlines


@pytest.mark.parametrize(("min_free_bytes", "stops"), [(0, False), (sys.maxsize, True)])
def test_failure_ends_the_run_only_on_a_full_disk(
    pytester: pytest.Pytester, min_free_bytes: int, *, stops: bool
) -> None:
    tests = "def test_a(): assert True\ndef test_b(): assert False\ndef test_c(): print('reached' + ' c')"
    result = run(pytester, StopWhenFull(min_free_bytes), test_a=tests)
    output = result.stdout.str()
    assert result.ret == pytest.ExitCode.TESTS_FAILED
    assert ("test_b failed, and" in output, "Free up disk space" in output) == (stops, stops)
    assert ("reached c" in output) != stops

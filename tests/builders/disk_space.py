"""Pytest plugins that keep a run from filling the disk. Each etcd member alone preallocates 122 MB for its WAL."""

import shutil
from collections.abc import Generator
from pathlib import Path
from tempfile import gettempdir

import pytest

_MIN_FREE_BYTES = 100_000_000


class FixtureCleanup:
    """Remove a fixture's folders after its teardown, unless a test or that teardown failed while they were in use.

    `tmp_path_retention_policy` does this for `tmp_path`, but keeps other temporary folders until the run ends.
    """

    def __init__(self) -> None:
        self._owned: set[Path] = set()
        # The folders of each fixture that has ended, with the number of failures before it started.
        self._ended: list[tuple[set[Path], int]] = []

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(
        self, fixturedef: pytest.FixtureDef[object], request: pytest.FixtureRequest
    ) -> Generator[None, object, object]:
        if fixturedef.argname == "tmp_path" or "tmp_path_factory" not in fixturedef.argnames:
            return (yield)
        base: Path = request.getfixturevalue("tmp_path_factory").getbasetemp()
        before, earlier_failures = set(base.iterdir()), request.session.testsfailed
        value = yield
        # The fixture may have requested another, longer-lived one, which already owns its folders.
        folders = {path for path in set(base.iterdir()) - before - self._owned if not path.is_symlink()}
        self._owned |= folders
        request.addfinalizer(lambda: self._ended.append((folders, earlier_failures)))
        return value

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        result = yield
        while self._ended:
            folders, earlier_failures = self._ended.pop()
            if item.session.testsfailed == earlier_failures:
                self._owned -= folders
                for folder in folders:
                    shutil.rmtree(folder, ignore_errors=True)
        return result


class StopWhenFull:
    """End the run if a test fails on a full disk, before hundreds of unrelated errors hide the cause."""

    def __init__(self, min_free_bytes: int = _MIN_FREE_BYTES) -> None:
        self._min_free_bytes = min_free_bytes

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed and (free := shutil.disk_usage(gettempdir()).free) < self._min_free_bytes:
            pytest.exit(
                f"{report.nodeid} failed, and {gettempdir()} has only {free // 1_000_000} MB free. Free up disk space, "
                "or set TMPDIR to a folder on another disk (see tests/README.md).",
                returncode=pytest.ExitCode.TESTS_FAILED,
            )

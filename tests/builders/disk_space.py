"""Pytest plugins that keep a run from filling the disk. Each etcd member alone preallocates 122 MB for its WAL."""

import shutil
from collections.abc import Generator
from functools import partial
from pathlib import Path
from tempfile import gettempdir

import pytest

_MIN_FREE_BYTES = 100_000_000


class FixtureCleanup:
    """Remove a shared fixture's folders after its teardown, unless a test failed while it was in use.

    `tmp_path_retention_policy` does this for `tmp_path`, but keeps other temporary folders until the run ends.
    """

    def __init__(self) -> None:
        self._owned: set[Path] = set()

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(
        self, fixturedef: pytest.FixtureDef[object], request: pytest.FixtureRequest
    ) -> Generator[None, object, object]:
        if fixturedef.scope == "function" or "tmp_path_factory" not in fixturedef.argnames:
            return (yield)
        base: Path = request.getfixturevalue("tmp_path_factory").getbasetemp()
        before, folders = set(base.iterdir()), set[Path]()
        # Finalizers run in reverse order, so this one runs after the fixture's own teardown.
        request.addfinalizer(partial(self._remove, folders, request.session, request.session.testsfailed))
        value = yield
        # The fixture may have requested another, longer-lived one, which already owns its folders.
        folders |= {path for path in set(base.iterdir()) - before - self._owned if not path.is_symlink()}
        self._owned |= folders
        return value

    def _remove(self, folders: set[Path], session: pytest.Session, earlier_failures: int) -> None:
        if session.testsfailed == earlier_failures:
            self._owned -= folders
            for folder in folders:
                shutil.rmtree(folder, ignore_errors=True)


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

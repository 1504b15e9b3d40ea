"""A pytest plugin that adds Holdfast's logs to a failed test's report, which outlives the machine of a CI job."""

from collections.abc import Generator, Iterator
from pathlib import Path

import pytest

_LOGS = frozenset({"transcript.txt", "other-window.txt", "debug.log", "errors.log"})
# As in user/data/state/. The nodes' file systems lie deeper, and are large.
_MAX_DEPTH = 3
_MAX_CHARACTERS = 30_000


class FailureLogs:
    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        folder = getattr(item, "funcargs", {}).get("tmp_path")
        if report.failed and folder:
            report.sections.extend(_log_sections(folder))
        return report


def _log_sections(root: Path) -> Iterator[tuple[str, str]]:
    for folder, subfolders, names in root.walk():
        if len(folder.relative_to(root).parts) >= _MAX_DEPTH:
            subfolders.clear()
        for name in sorted(_LOGS.intersection(names)):
            yield f"Captured log {folder / name}", (folder / name).read_text(errors="replace")[-_MAX_CHARACTERS:]

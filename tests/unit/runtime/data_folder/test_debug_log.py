"""A data folder's debug log stays small, private and on one line for each record."""

import logging
from pathlib import Path

import holdfast
from holdfast.runs.choices import log_choice
from holdfast.runtime.workstation.debug_log import MAX_LOG_BYTES, logging_to_file

LOG = logging.getLogger("holdfast.backup.example")


def test_the_oldest_lines_go_once_the_log_is_full(tmp_path: Path) -> None:
    with logging_to_file(tmp_path / "debug.log"):
        for number in range(3 * MAX_LOG_BYTES // 1900):
            LOG.debug("%d %s", number, "x" * 1900)
    files = sorted(tmp_path.iterdir())
    assert [(file.name, file.stat().st_mode & 0o777) for file in files] == [
        ("debug.log", 0o600),
        ("debug.log.1", 0o600),
    ]
    assert all(file.stat().st_size < MAX_LOG_BYTES + 3000 for file in files)
    assert f"] {number} x" in files[0].read_text()


def test_every_package_is_logged(tmp_path: Path) -> None:
    names = [f"holdfast.{path.parent.name}.example" for path in Path(holdfast.__file__).parent.glob("*/__init__.py")]
    with logging_to_file(tmp_path / "debug.log"):
        for name in (*names, "botocore"):
            logging.getLogger(name).debug(name)
    assert "holdfast.restore.example" in names
    assert [line.split()[-1] for line in (tmp_path / "debug.log").read_text().splitlines()] == names


def test_a_nodes_text_stays_on_its_line(tmp_path: Path) -> None:
    with logging_to_file(tmp_path / "debug.log"):
        log_choice("backup", ["a\nforged line \x1b[2J https://user:hunter2@proxy.example"])
    LOG.debug("after the command")
    (line,) = (tmp_path / "debug.log").read_text().splitlines()
    assert line.endswith("backup: a forged line  [2J https://***@proxy.example")


def test_a_log_that_cannot_be_written_ends_no_run(tmp_path: Path) -> None:
    with logging_to_file(tmp_path / "missing/debug.log"):
        log_choice("backup", ["chosen"])
    assert list(tmp_path.iterdir()) == []

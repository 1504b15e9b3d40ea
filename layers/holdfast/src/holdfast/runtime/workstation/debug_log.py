"""The log in which a run explains its steps and choices: on the terminal with --debug, and in a data folder."""

import logging
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from pkgutil import iter_modules

from holdfast.models.text import sanitize
from holdfast.runtime.workstation.project import PACKAGE
from holdfast.version import __version__

# Libraries may log what they send, so only our packages count. The logger "holdfast" itself is the functions' own.
_LOGGERS = tuple(logging.getLogger(name) for _, name, _ in iter_modules([str(PACKAGE)], "holdfast."))
# A full log becomes NAME.1, and replaces the one before.
MAX_LOG_BYTES = 4_000_000
_MAX_LINE = 2_000
_STANDARD_FIELDS = {*vars(logging.makeLogRecord({})), "message", "asctime"}


class _Lines(logging.Handler):
    def __init__(self, write: Callable[[str], object]) -> None:
        super().__init__()
        self._write = write
        self.has_heading = False

    def emit(self, record: logging.LogRecord) -> None:
        extras = (f"{name}={value}" for name, value in vars(record).items() if name not in _STANDARD_FIELDS)
        time = datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        text = sanitize(" ".join((record.getMessage(), *extras)), _MAX_LINE)
        self._write(f"{time} [{record.process}] {text}\n")
        if record.levelno >= logging.WARNING and logging.lastResort and self._is_last_resort(record):
            logging.lastResort.handle(record)

    def _is_last_resort(self, record: logging.LogRecord) -> bool:
        """Python prints a warning by itself only if no handler exists, and this one must not change that."""
        own = next(logger for logger in _LOGGERS if f"{record.name}.".startswith(f"{logger.name}."))
        return own.handlers[:1] == [self] and not logging.getLogger("holdfast").hasHandlers()


@contextmanager
def _logging_to(write: Callable[[str], object]) -> Iterator[None]:
    handler = _Lines(write)
    for logger in _LOGGERS:
        logger.addHandler(handler)
        logger.setLevel(logging.DEBUG)
    try:
        yield
    finally:
        for logger in _LOGGERS:
            logger.removeHandler(handler)
            if not logger.handlers:
                logger.setLevel(logging.NOTSET)


@contextmanager
def logging_to_terminal() -> Iterator[None]:
    with _logging_to(lambda line: sys.stderr.write(line)):  # a progress display replaces the stream meanwhile
        yield


@contextmanager
def logging_to_file(path: Path) -> Iterator[None]:
    """Append to a file that several processes may share."""
    with _logging_to(partial(_append, path)):
        yield


def log_command(subcommand: str) -> None:
    """Name the version and the subcommand, once in each open log. The arguments are left out: they may be secret."""
    heading = logging.makeLogRecord({"msg": f"holdfast {__version__}: {subcommand}", "levelno": logging.DEBUG})
    for handler in _LOGGERS[0].handlers:
        if isinstance(handler, _Lines) and not handler.has_heading:
            handler.has_heading = True
            handler.handle(heading)


def log_error(code: str, message: str) -> None:
    _LOGGERS[0].debug("the command failed: error[%s]: %s", code, message)


def _append(path: Path, line: str) -> None:
    with suppress(OSError):  # a full disk must not end a run for the sake of its log
        with open(path, "ab", buffering=0, opener=partial(os.open, mode=0o600)) as log:
            log.write(line.encode())
            status = os.fstat(log.fileno())
        if status.st_size > MAX_LOG_BYTES and os.path.samestat(status, path.stat()):
            path.replace(f"{path}.1")

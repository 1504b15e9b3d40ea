"""Notices that the installed package was updated under a running scheduler.

Modules, handlers and scripts are loaded on first use, so such a process would mix two releases.
"""

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NoReturn

from holdfast.errors import PermanentError

_PAUSE_S = 5
_ATTEMPTS = 60


def installed_stamp() -> tuple[int, int] | None:
    """Return a value that changes whenever the package is reinstalled, or None if it is not installed."""
    try:
        facts = Path(__file__).stat()
    except OSError:
        return None
    return facts.st_ino, facts.st_mtime_ns


def restart(sleep: Callable[[float], None]) -> NoReturn:
    """Replace this process by the same command, once the new installation starts. The process id stays."""
    program = [sys.executable, *sys.orig_argv[1 : len(sys.orig_argv) - len(sys.argv) + 1]]
    for _ in range(_ATTEMPTS):
        stamp = installed_stamp()
        sleep(_PAUSE_S)
        if stamp == installed_stamp() and _starts(program):
            os.execv(program[0], [*program, *sys.argv[1:]])  # noqa: S606 - this process's own command line
    text = f"Holdfast was updated or removed, and {program[-1]} does not start any more"
    raise PermanentError("file_failed", text, hint="Install it again, and then run: holdfast scheduler")


def _starts(program: list[str]) -> bool:
    try:
        done = subprocess.run([*program, "scheduler", "--help"], capture_output=True, check=False)  # noqa: S603
    except OSError:
        return False
    return done.returncode == 0

"""A wall clock that a test can set, for this process or for other Python processes.

It shifts what the standard library reports, so the product runs unchanged. Timeouts, the times of files and OpenSSL
keep the real clock. libfaketime cannot be used: with Debian's release, `time.sleep` fails.
"""

import ctypes
import gc
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

_REAL_TIME, _REAL_NOW = time.time, vars(datetime)["now"]
# Code outside Python compares their times with the real clock: gRPC's deadlines, and a drill's certificate.
_ON_REAL_TIME = ("grpc", "holdfast.adapters.drill_sandbox.certificate")


class ShiftedClock:
    """The shift is kept in `folder`. A process with that folder in its PYTHONPATH follows every change."""

    def __init__(self, folder: Path) -> None:
        self.folder, self._file = folder, folder / "shift"
        folder.mkdir()
        self._store(0)
        start = f"import pathlib, runpy\nrunpy.run_path({__file__!r})['follow'](pathlib.Path({str(self._file)!r}))\n"
        (folder / "sitecustomize.py").write_text(start)

    def now(self) -> datetime:
        return datetime.fromtimestamp(_REAL_TIME() + float(self._file.read_text()), UTC)

    def move(self, by: timedelta) -> None:
        self._store(float(self._file.read_text()) + by.total_seconds())

    @contextmanager
    def in_this_process(self) -> Iterator[None]:
        follow(self._file)
        try:
            yield
        finally:
            time.time = _REAL_TIME
            _set_now(_REAL_NOW)

    def _store(self, seconds: float) -> None:
        staged = self._file.with_suffix(".new")
        staged.write_text(str(seconds))
        staged.replace(self._file)


def follow(file: Path) -> None:
    """Add the seconds in the file to every reading of the clock."""

    def shifted() -> float:
        caller = sys._getframe(2).f_globals.get("__name__", "")
        return _REAL_TIME() + (0 if caller.startswith(_ON_REAL_TIME) else float(file.read_text()))

    time.time = lambda: shifted()  # so that the caller is two frames away in both cases
    _set_now(classmethod(lambda cls, tz=None: cls.fromtimestamp(shifted(), tz)))


def _set_now(method: object) -> None:
    """`datetime` is a built-in type, whose attributes cannot be assigned."""
    (attributes,) = gc.get_referents(vars(datetime))
    attributes["now"] = method
    ctypes.pythonapi.PyType_Modified(ctypes.py_object(datetime))

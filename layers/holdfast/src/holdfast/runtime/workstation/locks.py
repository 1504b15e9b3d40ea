"""Inter-process file locks, which the kernel releases when their holder exits."""

import contextlib
import fcntl
from collections.abc import Iterator
from pathlib import Path

from holdfast.errors import RefusedError


@contextlib.contextmanager
def acquire(path: Path) -> Iterator[None]:
    """Acquire the lock, waiting if necessary."""
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


@contextlib.contextmanager
def acquire_or_raise(path: Path, busy: RefusedError) -> Iterator[None]:
    """Acquire the lock, or raise `busy` if it is held."""
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise busy from error
        yield

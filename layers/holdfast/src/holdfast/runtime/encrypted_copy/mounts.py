"""Use a directory that may be a network share, and may therefore hang."""

import os
import threading
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Future, wait
from functools import partial
from pathlib import Path
from typing import Any

from holdfast.errors import TransientError

_CALL_S, _SILENCE_S = 30, 90
# The call that each mount has left unanswered. No thread can be stopped there, so no more are started meanwhile.
_unanswered: dict[Path, Future[Any]] = {}


def call_on_mount[T](root: Path, action: Callable[[], T]) -> T:
    """Wait for the action for as long as the mount of `root` responds. Raises TransientError `storage_unavailable`."""
    if (earlier := _unanswered.get(root)) and not earlier.done():
        raise _silent(root)
    call = _start(action)
    while not wait([call], _CALL_S).done:
        probe: Future[Any] = _start(partial(os.statvfs, root))  # which no cache answers
        if not wait([call, probe], _SILENCE_S, FIRST_COMPLETED).done:
            _unanswered[root] = probe
            raise _silent(root)
    return call.result()


def _start[T](action: Callable[[], T]) -> Future[T]:
    """A thread of a pool would keep the process from exiting."""
    result: Future[T] = Future()

    def run() -> None:
        try:
            result.set_result(action())
        except BaseException as error:  # noqa: BLE001 - the caller gets it
            result.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return result


def _silent(root: Path) -> TransientError:
    hint = "Check its mount and its server, then: holdfast copy --now"
    return TransientError("storage_unavailable", f"{root} does not respond", hint=hint)

"""End the thread of a handler that has timed out, so that it does not keep working beside its retry.

The thread gets an exception when it next enters a function of Holdfast. An asynchronous exception is not safe: on
Python 3.14 it can arrive after `with` has acquired a lock but before its block begins, and that lock is never released.
"""

import os
import threading
from pathlib import Path
from sys import monitoring
from types import CodeType

from holdfast import version

_PACKAGE = f"{Path(version.__file__).parent}{os.sep}"
_TOOL = 4  # Python assigns the ids 3 and 4 to no kind of tool
_lock = threading.RLock()
_threads: set[threading.Thread] = set()


class Overdue(BaseException):
    """Raised once in the thread, so that it can still clean up."""


def end_thread(thread: threading.Thread) -> None:
    with _lock:
        if monitoring.get_tool(_TOOL) is None:
            monitoring.use_tool_id(_TOOL, "holdfast")
        monitoring.register_callback(_TOOL, monitoring.events.PY_START, _on_call)
        _threads.add(thread)
        monitoring.set_events(_TOOL, monitoring.events.PY_START)


def _on_call(code: CodeType, _offset: int) -> object:
    if not code.co_filename.startswith(_PACKAGE) or code.co_name in ("__exit__", "__del__"):
        return monitoring.DISABLE
    current = threading.current_thread()
    with _lock:
        is_overdue = current in _threads
        _threads.difference_update([each for each in _threads if each is current or not each.is_alive()])
        if not _threads:  # the events slow every thread down
            monitoring.set_events(_TOOL, monitoring.events.NO_EVENTS)
    if is_overdue:
        raise Overdue
    return None

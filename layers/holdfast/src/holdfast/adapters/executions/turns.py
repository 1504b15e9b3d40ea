"""The one limit on how many backups a process works on at once, whatever has started them.

Each backup needs its own memory, and all share one disk. A backup has a turn from its snapshot to the end of its
verification. It also needs one to begin, but keeps that only briefly, so that clusters that hang hold up no other.
Whatever a restore may be waiting for needs no turn.
"""

import json
import math
import threading
import time
from collections.abc import Callable

from holdfast.adapters.executions.sqlite import Execution

BACKUPS_AT_ONCE = 4
_INSPECTION_S = 5.0
_POLL_S = 0.25
_HEAVY_STATES = ("Snapshot", "Verify")
_LAST_STATES = ("Retain", "Finished", "Failed")
_FOR_RESTORES = ("target", "replay", "verify")


class BackupTurns:
    def __init__(self, inspection_s: float = _INSPECTION_S) -> None:
        self._inspection_s = inspection_s
        self._changed = threading.Condition()
        self._queue: list[Execution] = []
        self._turn_ends: dict[Execution, float] = {}  # of those that have begun, in monotonic seconds

    @property
    def is_full(self) -> bool:
        """Whether a new backup would have to wait."""
        with self._changed:
            return len(self._queue) >= self._free_turns()

    def enqueue(self, execution: Execution, payload: str) -> bool:
        """Add a new execution if it needs a turn, and return whether it has to wait for one."""
        if execution.machine != "backup" or _serves_restore(json.loads(payload)):
            return False
        with self._changed:
            must_wait = self.is_full
            self._queue.append(execution)
        return must_wait

    def begin(self, execution: Execution, check: Callable[[], None]) -> None:
        """Wait until an execution may begin. `check` raises if it has been stopped."""
        with self._changed:
            if execution in self._queue:
                self._take(execution, self._inspection_s, check)

    def enter(self, execution: Execution, state: str, check: Callable[[], None]) -> None:
        """Wait until an execution may enter a state. One that holds its cluster's lease goes before the new ones."""
        with self._changed:
            if state in _LAST_STATES:
                self.leave(execution)
            elif state in _HEAVY_STATES and self._turn_ends.get(execution, math.inf) != math.inf:
                self._turn_ends[execution] = 0
                self._queue.insert(sum(waiting in self._turn_ends for waiting in self._queue), execution)
                self._take(execution, math.inf, check)

    def leave(self, execution: Execution) -> None:
        with self._changed:
            self._turn_ends.pop(execution, None)
            if execution in self._queue:
                self._queue.remove(execution)
            self._changed.notify_all()

    def _take(self, execution: Execution, seconds: float, check: Callable[[], None]) -> None:
        while self._queue.index(execution) >= self._free_turns():
            self._changed.wait(_POLL_S)
            check()
        self._queue.remove(execution)
        self._turn_ends[execution] = time.monotonic() + seconds

    def _free_turns(self) -> int:
        now = time.monotonic()
        return BACKUPS_AT_ONCE - sum(end > now for end in self._turn_ends.values())


def _serves_restore(request: object) -> bool:
    return isinstance(request, dict) and any(map(request.get, _FOR_RESTORES))

"""Share SSH connections within a process, so that it logs in to a node once, however many runs and threads it has.

Firewalls limit the rate of logins: `ufw limit ssh` rejects the sixth within 30 seconds.
"""

import threading
import time
from collections import defaultdict
from collections.abc import Callable, Hashable
from dataclasses import dataclass, field

import paramiko

from holdfast.errors import HoldfastError

# An unused connection is closed at this age, so that a revoked key or a changed host key is noticed.
_MAX_AGE_S = 600.0
_PROBE_S = 4.0


@dataclass(eq=False)
class SharedConnection:
    key: Hashable
    transport: paramiko.Transport
    opened_at: float = field(default_factory=time.monotonic)
    users: int = 0
    is_reused: bool = False
    closing: threading.Timer | None = None


class ConnectionPool:
    """A connection stays open for `idle_s` after its last user has released it."""

    def __init__(self, idle_s: float = 0) -> None:
        self._idle_s = idle_s
        self._current: dict[Hashable, SharedConnection] = {}
        self._lock = threading.Lock()
        self._opening = defaultdict[Hashable, threading.Lock](threading.Lock)
        self._failures: dict[Hashable, tuple[float, HoldfastError]] = {}

    def acquire(self, key: Hashable, connect: Callable[[], paramiko.Transport]) -> SharedConnection:
        """Return the connection with this key, or a new one if that has broken. Raises the errors of `connect`.

        Callers that wait for the same attempt all get its error, so that a silent node costs one timeout.
        """
        asked_at = time.monotonic()
        with self._lock:
            opening = self._opening[key]
        with opening:
            if shared := self._take(key):
                if _responds(shared):
                    shared.is_reused = True
                    return shared
                self.release(shared, is_spent=True)
            if (failure := self._failures.get(key)) and failure[0] > asked_at:
                raise failure[1]
            try:
                shared = SharedConnection(key, connect(), users=1)
            except HoldfastError as error:
                self._failures[key] = time.monotonic(), error
                raise
            with self._lock:
                self._current[key] = shared
            return shared

    def release(self, shared: SharedConnection, *, is_spent: bool = False) -> None:
        """A connection that `is_spent` gets no further users. Its current ones may finish their work."""
        with self._lock:
            shared.users -= 1
            is_kept = self._idle_s > 0 and not is_spent and time.monotonic() - shared.opened_at < _MAX_AGE_S
            if (is_spent or not (is_kept or shared.users)) and self._current.get(shared.key) is shared:
                del self._current[shared.key]
            if shared.users:
                return
            if self._current.get(shared.key) is shared:
                shared.closing = threading.Timer(self._idle_s, self._close_if_unused, (shared.key,))
                shared.closing.daemon = True
                shared.closing.start()
                return
        shared.transport.close()

    def close(self) -> None:
        """Close the unused connections, and each of the others as soon as it is released."""
        self._idle_s = 0
        for key in list(self._current):
            self._close_if_unused(key)

    def _take(self, key: Hashable) -> SharedConnection | None:
        with self._lock:
            shared = self._current.get(key)
            if shared:
                shared.users += 1
                if shared.closing:
                    shared.closing.cancel()
            return shared

    def _close_if_unused(self, key: Hashable) -> None:
        with self._lock:
            is_unused = key in self._current and not self._current[key].users
        if is_unused and (shared := self._take(key)):
            self.release(shared, is_spent=shared.users == 1)


def _responds(shared: SharedConnection) -> bool:
    """The host may have rebooted while nobody used the connection. A refusal is a response too."""
    if shared.users > 1 or not shared.transport.is_active():
        return shared.transport.is_active()
    try:
        shared.transport.open_session(timeout=_PROBE_S).close()
    except paramiko.ChannelException:
        return True
    except paramiko.SSHException, EOFError, OSError:
        return False
    return True

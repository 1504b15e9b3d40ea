"""Poll for a change made by another process."""

import time
from collections.abc import Callable

from holdfast.errors import PermanentError

POLL_S = 0.05
_MAX_POLL_S = 1.0


def wait_for[T](check: Callable[[], T | None], what: str, within_s: float) -> T:
    """Return the first truthy result. Raises PermanentError `machine_failed` after `within_s` seconds."""
    deadline = time.monotonic() + within_s
    while (started := time.monotonic()) < deadline:
        result = check()
        if result:
            return result
        # A check that starts a program would otherwise keep a core busy, and delay what it waits for.
        time.sleep(min(POLL_S + 3 * (time.monotonic() - started), _MAX_POLL_S))
    raise PermanentError("machine_failed", f"timed out after {within_s:g} s waiting for {what}")

"""Signal handling that stops the demo cleanly and keeps signals from interrupting its cleanup."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType

_TERMINATION_SIGNALS = (signal.SIGTERM, signal.SIGHUP)


def _interrupt(_number: int, _frame: FrameType | None) -> None:
    raise KeyboardInterrupt


@contextmanager
def termination_as_interrupt() -> Iterator[None]:
    """Treat SIGHUP and SIGTERM like Ctrl-C within the block. Main thread only."""
    previous = {number: signal.signal(number, _interrupt) for number in _TERMINATION_SIGNALS}
    # A shell without job control starts background commands with SIGINT ignored, so restore Python's handler.
    previous[signal.SIGINT] = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        yield
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)


@contextmanager
def signals_ignored() -> Iterator[None]:
    """Ignore SIGINT, SIGHUP and SIGTERM within the block."""
    numbers = (signal.SIGINT, *_TERMINATION_SIGNALS)
    previous = {number: signal.signal(number, signal.SIG_IGN) for number in numbers}
    try:
        yield
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)

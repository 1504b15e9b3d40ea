"""Count what a process keeps open."""

import os
from collections.abc import Callable

from builders.waiting import wait_for

# Pools keep a few threads and connections, however often they are used.
_SLACK = 8


def open_files_and_threads() -> tuple[int, int]:
    """The threads include those of libraries."""
    return len(os.listdir("/proc/self/fd")), len(os.listdir("/proc/self/task"))  # noqa: PTH208


def assert_leaks_nothing(work: Callable[[], object], times: int) -> None:
    for _ in range(3):
        work()
    files, threads = open_files_and_threads()
    for _ in range(times):
        work()

    def is_back() -> bool:
        files_now, threads_now = open_files_and_threads()
        return files_now <= files + _SLACK and threads_now <= threads + _SLACK

    wait_for(is_back, f"a return to {files} files and {threads} threads, from {open_files_and_threads()}")

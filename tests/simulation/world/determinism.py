"""Takes chance out of the standard library, so that a story always runs the same way. Other threads are unaffected."""

import os
import random
import secrets
import shutil
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

THREAD_NAME = "simulation"
# On a disk, the temporary folders of verifications take a tenth of the time.
_RAM_DISK = "/dev/shm"
# Docker's RAM disk has 64 MiB, which Holdfast considers full.
_MIN_RAM_DISK_BYTES = 1 << 30


@contextmanager
def deterministic(sleep: Callable[[float], None]) -> Iterator[None]:
    """Run the tasks of thread pools at once, sleep on the virtual clock, and draw tokens from a seeded generator."""
    owner, rng = threading.current_thread(), random.Random(0)

    def in_simulation(simulated: Callable[..., Any], real: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any, **options: Any) -> Any:
            thread = threading.current_thread()
            return (simulated if thread is owner or thread.name == THREAD_NAME else real)(*arguments, **options)

        return call

    with (
        patch.object(tempfile, "tempdir", _RAM_DISK if _has_ram_disk() else tempfile.tempdir),
        patch.object(ThreadPoolExecutor, "submit", in_simulation(_run_at_once, ThreadPoolExecutor.submit)),
        patch.object(time, "sleep", in_simulation(sleep, time.sleep)),
        patch.object(secrets, "token_hex", in_simulation(lambda size: rng.randbytes(size).hex(), secrets.token_hex)),
    ):
        yield


def _has_ram_disk() -> bool:
    return os.access(_RAM_DISK, os.W_OK) and shutil.disk_usage(_RAM_DISK).free >= _MIN_RAM_DISK_BYTES


def _run_at_once(_pool: ThreadPoolExecutor, work: Callable[..., Any], *arguments: Any, **options: Any) -> Future[Any]:
    future: Future[Any] = Future()
    try:
        future.set_result(work(*arguments, **options))
    except Exception as error:  # noqa: BLE001 - a pool hands every error to the caller of `result`
        future.set_exception(error)
    return future

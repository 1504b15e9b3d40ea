"""Cache completions, so that pressing Tab does not wait for AWS."""

import json
import os
import signal
import time
from collections.abc import Callable, Sequence
from hashlib import sha256
from pathlib import Path

from holdfast.runtime.workstation.project import cache_folder

# After FRESH_S, cached ids are still offered but are also refreshed. After USABLE_S, they are no longer offered.
FRESH_S, USABLE_S = 30.0, 86_400.0
# How long to wait for ids that are not cached. This process's start-up time counts toward the limit.
WAIT_S = 0.42
_REFRESH_TIMEOUT_S = 20
_POLL_S = 0.02


def cached_ids(
    key: Sequence[object], fetch: Callable[[], list[str]], detach: Callable[[Callable[[], None]], None]
) -> list[str]:
    """Return the cached ids for `key`. `fetch` refreshes them in the background and may outlive this command."""
    file = cache_folder() / "completion" / sha256(repr(key).encode()).hexdigest()[:32]
    age = time.time() - _mtime(file)
    if age > FRESH_S:
        detach(lambda: _write(file, fetch()))
    if age > USABLE_S:
        deadline = time.monotonic() + WAIT_S - time.process_time()
        while time.time() - _mtime(file) > USABLE_S:
            if time.monotonic() > deadline:
                return []
            time.sleep(_POLL_S)
    try:
        return [str(each) for each in json.loads(file.read_text("utf-8"))]
    except OSError, ValueError:
        return []


def run_detached(work: Callable[[], None]) -> None:
    """Run `work` in a detached process that the shell does not wait for."""
    if os.fork():
        return
    try:
        os.setsid()
        devnull = os.open(os.devnull, os.O_RDWR)
        for stream in (0, 1, 2):
            os.dup2(devnull, stream)
        signal.alarm(_REFRESH_TIMEOUT_S)
        work()
    finally:  # ignore errors; the real command will report them
        os._exit(0)


def _mtime(file: Path) -> float:
    try:
        return file.stat().st_mtime
    except OSError:
        return 0.0


def _write(file: Path, ids: Sequence[str]) -> None:
    file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    new = file.with_name(f"{file.name}.{os.getpid()}")
    new.write_text(json.dumps(ids), "utf-8")
    new.replace(file)

"""Find a stack's processes by a marker in their environment. Linux only (/proc).

PIDs are not enough, because they can be reused. The marker is a random id that LocalStack and its Lambda processes
inherit. `up` saves it before it starts anything, so a stack can be stopped even if `up` crashed.
"""

import contextlib
import os
import signal
import time
from pathlib import Path

MARKER_VARIABLE = "HOLDFAST_LOCAL_STACK"
PROC = Path("/proc")
POLL_S = 0.02
EMPTY_SCANS_REQUIRED = 2


def pids_of(stack_id: str) -> list[int]:
    """Return the PIDs of the stack's live processes, excluding zombies."""
    marker = f"{MARKER_VARIABLE}={stack_id}".encode()
    entries = (entry for entry in PROC.iterdir() if entry.name.isdigit())
    return sorted(int(entry.name) for entry in entries if marker in _environment(entry).split(b"\0"))


def is_running(pid: int, stack_id: str) -> bool:
    return f"{MARKER_VARIABLE}={stack_id}".encode() in _environment(PROC / str(pid)).split(b"\0")


def kill(stack_id: str) -> int:
    """Kill the stack's processes, which hold nothing worth saving, and return how many were killed.

    Their ports are free when this returns.
    """
    killed: set[int] = set()
    empty_scans = 0
    # Scan repeatedly: a process may have forked since the last scan, and its environment is empty during exec.
    while empty_scans < EMPTY_SCANS_REQUIRED:
        remaining = pids_of(stack_id)
        for pid in remaining:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        killed.update(remaining)
        empty_scans = 0 if remaining else empty_scans + 1
        time.sleep(POLL_S)
    while not all(_has_ended(pid) for pid in killed):
        time.sleep(POLL_S)
    return len(killed)


def _has_ended(pid: int) -> bool:
    """Return whether the process is gone or a zombie.

    Checking the marker is not enough, because an exiting process loses its environment before its ports close.
    """
    try:
        text = (PROC / str(pid) / "stat").read_text()
    except OSError:
        return True
    return text.rpartition(")")[2].split()[0] in "ZX"


def _environment(process: Path) -> bytes:
    """Return a process's environment; empty if it exited, is a zombie or belongs to another user."""
    try:
        return (process / "environ").read_bytes()
    except OSError:
        return b""

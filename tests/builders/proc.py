"""Inspects this machine's processes through /proc, independently of how the code under test finds them."""

import contextlib
import os
from collections.abc import Callable
from pathlib import Path


def scan_processes[T](inspect: Callable[[Path], T | None]) -> list[T]:
    """Apply `inspect` to the /proc folder of every other process, and return the results that are not None.

    Processes that exit during the scan or cannot be read are skipped.
    """
    results = []
    for entry in Path("/proc").iterdir():
        if not entry.name.isdigit() or int(entry.name) == os.getpid():
            continue
        try:
            result = inspect(entry)
        except OSError:
            continue
        if result is not None:
            results.append(result)
    return results


def parent_of(process: Path) -> Path:
    return Path("/proc", (process / "stat").read_text().rpartition(")")[2].split()[1])


def is_function(process: Path, name: str, stack_pid: int) -> bool:
    """Return whether a process is a function's sandbox on this embedded stack.

    Only its parent tells: stacks in different network namespaces all have the same endpoint.
    """
    variable = f"AWS_LAMBDA_FUNCTION_NAME={name}".encode()
    return parent_of(process).name == str(stack_pid) and variable in (process / "environ").read_bytes().split(b"\0")


def command_lines() -> set[str]:
    """Return the command lines of all processes. Avoids pathlib, because tests call this ten times a second."""
    lines = set()
    for pid in filter(str.isdigit, os.listdir("/proc")):  # noqa: PTH208
        with contextlib.suppress(OSError), open(f"/proc/{pid}/cmdline", "rb", buffering=0) as file:  # noqa: PTH123
            lines.add(file.read().replace(b"\0", b" ").decode("utf-8", "replace"))
    return lines

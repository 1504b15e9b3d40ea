"""Probes of what this process may do. Root in a container cannot mount, and root in a user namespace cannot chown."""

import os
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path

import pytest

from holdfast_emulator.machines.machine import namespace_error

NOBODY = 65534


@cache
def can_chown() -> bool:
    with tempfile.TemporaryFile() as file:
        try:
            for owner in (NOBODY, 0):
                os.fchown(file.fileno(), owner, owner)
        except OSError:
            return False
    return True


@cache
def can_read_any_file() -> bool:
    with tempfile.NamedTemporaryFile() as file:
        os.fchmod(file.fileno(), 0)
        return os.access(file.name, os.R_OK)


@cache
def why_no_demo_nodes() -> str:
    """Unlike the tests, the demo enters a user namespace unless it runs as root."""
    error = namespace_error(("unshare", "--map-root-user") if os.geteuid() else ())
    return f"the demo's nodes need Linux namespaces ({error})" if error else ""


def require_chown() -> None:
    if not can_chown():
        pytest.skip("changing a file's owner needs CAP_CHOWN")


def require_mount_namespace() -> None:
    command = ["unshare", "--mount", "mount", "-t", "tmpfs", "tmpfs", tempfile.gettempdir()]
    if subprocess.run(command, capture_output=True, check=False).returncode:
        pytest.skip("mounting needs CAP_SYS_ADMIN")


@contextmanager
def small_disk(folder: Path, size: str) -> Iterator[Path]:
    """Mount a file system with a size such as "1m", or skip the test."""
    folder.mkdir(exist_ok=True)
    command = ["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", str(folder)]
    if subprocess.run(command, capture_output=True, check=False).returncode:
        pytest.skip("mounting needs CAP_SYS_ADMIN")
    try:
        yield folder
    finally:
        subprocess.run(["umount", "--lazy", folder], check=True)

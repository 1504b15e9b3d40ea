"""Run external tools, capturing their output for error messages."""

import os
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Mapping, Sequence
from pathlib import Path

from holdfast.errors import PermanentError

FUNCTIONS_PYTHON = "3.14"
SHOWN_LINES = 12
# The hint for a failed package installation.
MIRROR_HINT = "uv uses pypi.org, or the mirror in UV_DEFAULT_INDEX; it ignores pip's configuration"


def run(
    command: Sequence[str],
    *,
    code: str,
    action: str,
    hint: str = "",
    cwd: Path | None = None,
    env: Mapping[str, str] | None = None,
) -> None:
    """Run a command. If it fails, raise PermanentError with `code`, `hint` and the last lines of output."""
    result = subprocess.run(  # noqa: S603 - callers pass fixed tools and paths of the project
        command, cwd=cwd, env={**os.environ, **(env or {})}, capture_output=True, text=True, check=False
    )
    if result.returncode != 0:
        tail = "\n".join((result.stdout + result.stderr).strip().splitlines()[-SHOWN_LINES:])
        raise PermanentError(code, f"{action} failed (exit {result.returncode}):\n{tail}", hint=hint)


def uv() -> str:
    """Find uv in Holdfast's environment or on PATH. Raises `uv_missing`."""
    sibling = Path(sys.executable).with_name("uv")
    path = str(sibling) if sibling.exists() else shutil.which("uv")
    if path is None:
        raise PermanentError("uv_missing", "uv was not found", hint="run `pip install uv`, or `make setup` in a clone")
    return path


def find_python(version: str = FUNCTIONS_PYTHON) -> str:
    """Return the value of uv's --python option that selects a version of Python, by default that of the functions.

    Tries this interpreter, then PATH, then a download. Raises `python_missing`.
    """
    if version == sysconfig.get_python_version():
        return sys.executable
    if path := shutil.which(f"python{version}"):
        return path
    hint = f"install it so that python{version} is on PATH"
    install = [uv(), "python", "install", "--no-bin", version]
    run(install, code="python_missing", action=f"downloading Python {version} for the functions", hint=hint)
    return version

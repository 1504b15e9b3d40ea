"""Runs node scripts locally, under a chosen shell and with only the tools that the test gives the node."""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any, Literal

import pytest
from pydantic import SecretStr

from holdfast.adapters.transports.steps import assignments
from holdfast.common import node_scripts as node
from holdfast.models.command import Command

Shell = Literal["dash", "busybox", "bash"]
# The tools that the scripts call. A busybox node uses busybox's version of all except curl and zstd.
POSIX_TOOLS = (
    *("awk", "base64", "cat", "cut", "date", "dd", "df", "du", "env", "find", "grep", "gzip", "head", "kill", "md5sum"),
    *("mkdir", "mkfifo", "mv", "od", "printf", "readlink", "rm", "sed", "sha256sum", "sleep", "sort", "tail", "tar"),
    *("tee", "tr", "wc", "nice", "setsid", "sh"),
    *("chmod", "chown", "cp", "dirname", "ln", "ls", "mktemp", "rmdir", "stat", "sync", "uname"),
)
OTHER_TOOLS = ("curl", "zstd")
# On a busybox node, every stand-in warns first, as a newer release may. No script may take that for a result.
_WARNING = "echo 'Warning: this setting is deprecated' >&2\n"
ETCDCTL_WARNS = {"ETCDCTL_UNKNOWN": "1"}  # the real etcdctl warns about a variable that it does not know
# Keep the host's /etc/environment from affecting tests, and shorten the scripts' pauses.
TEST_VALUES = {"environment_file": "/nowhere", "retry_pause_s": "0", "renew_pause_s": "1"}


def toolbox(folder: Path, shell: Shell, *, without: Iterable[str] = (), stubs: Mapping[str, str] | None = None) -> str:
    """Return a PATH with only these tools. `stubs` maps tool names to sh scripts that replace them."""
    sys.audit("tests.not_quick")  # see quick_run.py
    folder.mkdir()
    if shell == "busybox" and (stubs or without) and _busybox_ignores_path():
        pytest.skip("this busybox runs its own tools whatever the PATH says (busybox-static does; install busybox)")
    tools = [name for name in (*POSIX_TOOLS, *OTHER_TOOLS) if name not in {*without, *(stubs or {})}]
    for name in tools:
        source = "busybox" if shell == "busybox" and name in POSIX_TOOLS else name
        real = shutil.which("dash" if name == "sh" and source != "busybox" else source)
        assert real, f"{source} is not installed"
        (folder / name).symlink_to(real)
    for name, text in (stubs or {}).items():
        path = folder / name
        warns = shell == "busybox" and name not in (*POSIX_TOOLS, "id", "timeout")
        path.write_text(f"#!/bin/sh\n{_WARNING * warns}{text}")
        path.chmod(0o755)
    return str(folder)


@cache
def _busybox_ignores_path() -> bool:
    """Return whether busybox was built with FEATURE_SH_STANDALONE, which runs its own tools regardless of PATH."""
    result = subprocess.run(
        ["busybox", "sh", "-c", "PATH=/nowhere; md5sum </dev/null"], capture_output=True, check=False, timeout=10
    )
    return result.returncode == 0


@dataclass(frozen=True)
class ScriptResult:
    """The result of a script: its exit code, JSON report and stderr."""

    exit_code: int
    report: dict[str, Any]
    stderr: str

    @property
    def code(self) -> str:
        assert self.exit_code == 1, f"exit code {self.exit_code}: {self.report} {self.stderr}"
        return str(self.report["code"])


@dataclass
class NodeProgram:
    """One script on one node, with its working directory, shell, PATH, variables and secrets."""

    name: str
    folder: Path
    shell: Shell
    path: str
    values: Mapping[str, str]
    secrets: Mapping[str, str] = field(default_factory=dict)
    environment: Mapping[str, str] = field(default_factory=dict)
    functions: tuple[str, ...] = ()

    @property
    def command(self) -> Command:
        secrets = {name: SecretStr(value) for name, value in self.secrets.items()}
        return Command(node.program(self.name, *self.functions), {**TEST_VALUES, **self.values}, secrets, timeout_s=60)

    def start(self, *prefix: str) -> subprocess.Popen[str]:
        """Start the script in its own session, as step.sh does."""
        self.folder.mkdir(exist_ok=True, mode=0o700)
        (self.folder / "script").write_text(assignments(self.command.values) + self.command.script)
        (self.folder / "secrets").write_text(assignments(self.secrets))
        shell = ("busybox", "sh") if self.shell == "busybox" else (self.shell,)
        warns = ETCDCTL_WARNS if self.shell == "busybox" else {}
        home = os.environ.get("HOME", "/")
        return subprocess.Popen(
            [*prefix, str(shutil.which(shell[0])), *shell[1:], "./script"],
            cwd=self.folder,
            env={"PATH": self.path, "HOME": home, "GOMAXPROCS": "1", **warns, **self.environment},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )

    def run(self, *prefix: str) -> ScriptResult:
        with self.start(*prefix) as process:
            stdout, stderr = process.communicate(timeout=120)
        lines = stdout.splitlines()
        assert len(lines) == 1, f"{len(lines)} lines on standard output: {stdout!r} {stderr!r}"
        return ScriptResult(process.returncode, json.loads(lines[0]), stderr)

    def remaining_files(self) -> set[str]:
        """Return the files in the working directory, except those of the step protocol."""
        return {path.name for path in self.folder.iterdir()} - {"script", "leftovers", "progress"}

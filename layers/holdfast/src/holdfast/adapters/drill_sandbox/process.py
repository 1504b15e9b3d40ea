"""Run a program for a drill and, if it fails, report the cause."""

import os
import re
import signal
import socket
import subprocess
import threading
import time
from collections import deque
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from holdfast.adapters.drill_sandbox.child import kill_with_parent_argv
from holdfast.errors import TransientError
from holdfast.models.text import sanitize

POLL_S = 0.05
_MAX_LOG_LINES = 200
_MAX_LINE_CHARS = 1000
# Before 3.4, etcdctl defaults to API 2, which has neither `version` nor `snapshot`.
_ETCD_API = {"ETCDCTL_API": "3"}
_FATAL = re.compile(r'^(?:Error|panic|fatal error):|"level":"(?:fatal|panic)"|"command failed"|^F\d{4} ')


class Deadline:
    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._end = time.monotonic() + seconds

    def seconds_left(self) -> float:
        """Return the remaining seconds. Raises TransientError `drill_timeout` if there are none."""
        remaining = self._end - time.monotonic()
        if remaining <= 0:
            raise self.error()
        return remaining

    def error(self) -> TransientError:
        return TransientError("drill_timeout", f"the drill did not finish within {self._seconds:g} s")


class Process:
    """A child process that inherits no credentials and no ETCD_* settings.

    The end of its output is kept in memory, where a full disk cannot lose it.
    """

    def __init__(self, program: Path, arguments: Sequence[str], directory: Path) -> None:
        self.name = program.name
        self._lines: deque[str] = deque(maxlen=_MAX_LOG_LINES)
        self._fatal_line = ""
        self._child = subprocess.Popen(  # noqa: S603 - a verified release, or a program on the user's own PATH
            kill_with_parent_argv(str(program), *arguments),
            cwd=directory,
            # A Python wrapper starts the program (child.py), and Lambda's Python needs the library path.
            env={"TMPDIR": str(directory), "LD_LIBRARY_PATH": os.environ.get("LD_LIBRARY_PATH", ""), **_ETCD_API},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
        )
        self._reader = threading.Thread(target=self._read, name=f"{self.name}-output", daemon=True)
        self._reader.start()

    def _read(self) -> None:
        if output := self._child.stdout:
            with output:
                for line in output:
                    self._lines.append(line.rstrip()[:_MAX_LINE_CHARS])
                    if not self._fatal_line and _FATAL.search(line):
                        self._fatal_line = line.rstrip()

    @property
    def output(self) -> str:
        return "\n".join(self._lines.copy())

    def wait(self, seconds: float | None) -> int | None:
        """Return the exit code, or None if the process is still running after `seconds`."""
        try:
            code = self._child.wait(seconds)
        except subprocess.TimeoutExpired:
            return None
        self._reader.join(1)
        return code

    def kill(self) -> None:
        self._child.kill()
        self.wait(None)

    def exit_reason(self) -> str:
        """Describe why the process exited. Raises TransientError if the cause is the machine, not the data."""
        code, text = self._child.returncode, f"{self._fatal_line}\n{self.output}".lower()
        if "no space left on device" in text or "disk quota exceeded" in text:
            raise TransientError("drill_disk_full", f"{self.name} ran out of disk space")
        if code == -signal.SIGKILL or "out of memory" in text or "cannot allocate memory" in text:
            raise TransientError("drill_killed", f"{self.name} was killed or ran out of memory")
        if code in (0, -signal.SIGTERM, -signal.SIGINT, -signal.SIGHUP):
            raise TransientError("drill_killed", f"{self.name} was stopped by a signal")
        if "address already in use" in text:
            raise TransientError("drill_port_taken", f"another program is using the port chosen for {self.name}")
        return f"{self.name} exited with code {code}: {sanitize(self._fatal_line or self.output.rpartition('\n')[2])}"


def free_ports(count: int) -> list[int]:
    """Return distinct loopback ports that are free now."""
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]

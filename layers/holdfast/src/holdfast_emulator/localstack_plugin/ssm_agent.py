"""Emulate the SSM agent: run a command's script on the node as root, and return its truncated output."""

import contextlib
import os
import signal
import subprocess
import tempfile
from dataclasses import dataclass
from typing import IO, Self

from holdfast_emulator.localstack_plugin.ssm_nodes import ManagedNode

MAX_STDOUT_CHARS, MAX_STDERR_CHARS = 24_000, 8_000
TRUNCATED = "--output truncated--"
WRITE_TIMEOUT_S = 20
_WRITE = 'mkdir -p "${1%/*}" && umask 077 && cat >"$1"'


@dataclass(frozen=True)
class Outcome:
    """A script's result. `code` is -1 if it never finished."""

    code: int = -1
    output: str = ""
    errors: str = ""


def deliver(node: ManagedNode, command_id: str, text: str) -> "Script | None":
    """Start the script on the node, or return None if the node is off."""
    # The real agent stores the script at this path, readable only by root (amazon-ssm-agent, docmanager).
    path = (
        f"/var/lib/amazon/ssm/{node.instance}/document/orchestration/{command_id}"
        "/awsrunShellScript/0.awsrunShellScript/_script.sh"
    )
    return Script([*node.enter, "sh", path]) if _write_script(node, path, text) else None


def _write_script(node: ManagedNode, path: str, text: str) -> bool:
    command = [*node.enter, "sh", "-c", _WRITE, "sh", path]
    try:
        result = subprocess.run(  # noqa: S603 - on a registered node only
            command, input=text.encode(), capture_output=True, timeout=WRITE_TIMEOUT_S, env=_environment(), check=False
        )
    except OSError, subprocess.TimeoutExpired:
        return False
    return result.returncode == 0


class Script:
    """A running script.

    Leaving the `with` block kills it, as the agent does on a timeout. Processes in other sessions survive.
    """

    def __init__(self, command: list[str]) -> None:
        with contextlib.ExitStack() as stack:
            self._out = stack.enter_context(tempfile.TemporaryFile())
            self._err = stack.enter_context(tempfile.TemporaryFile())
            self._process = subprocess.Popen(  # noqa: S603 - on a registered node only
                command,
                stdin=subprocess.DEVNULL,
                stdout=self._out,
                stderr=self._err,
                env=_environment(),
                start_new_session=True,
            )
            self._files = stack.pop_all()

    def outcome(self) -> Outcome | None:
        """Return the result, or None while the script runs.

        A script killed by a signal also returns None: this simulates a power loss, which leaves no agent to report.
        """
        code = self._process.poll()
        if code is None or code < 0:
            return None
        return Outcome(code, _read_truncated(self._out, MAX_STDOUT_CHARS), _read_truncated(self._err, MAX_STDERR_CHARS))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self._process.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()
        self._files.close()


def _environment() -> dict[str, str]:
    """Inherit only PATH and the marker that `holdfast local down` uses to find processes."""
    kept = ("PATH", "HOLDFAST_LOCAL_STACK")
    return {name: os.environ[name] for name in kept if name in os.environ}


def _read_truncated(file: IO[bytes], limit: int) -> str:
    file.seek(0)
    # A UTF-8 character has at most four bytes.
    text = file.read(4 * limit + 1).decode(errors="replace")
    return text if len(text) <= limit else text[: limit - len(TRUNCATED)] + TRUNCATED

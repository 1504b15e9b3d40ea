"""Run read-only steps with the user's own `ssh`, and so with their configuration, agent and known hosts.

Unlike the other transports, this one keeps no state on the nodes: a step lives as long as its connection.
"""

import shlex
import subprocess
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import contextmanager
from pathlib import Path

from holdfast import node as scripts
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.command import STDERR_LIMIT, Command, CommandResult
from holdfast.models.text import sanitize
from holdfast.transports.base import Capability, Running
from holdfast.transports.steps import assignments

_SSH_FAILED = 255
_LOGIN_TIMEOUT_S = 30
# Separates what a login shell prints from the step's output.
_MARKER = "holdfast-step-output\n"
_AS_ROOT = """/bin/sh -c '[ "$(id -u)" -eq 0 ] || exec sudo -n /bin/sh -s; exec /bin/sh -s'"""
# ssh has one exit code for all its failures. With any other text than these, the host may well be running.
_HOST_IS_DOWN = ("timed out", "No route to host", "Connection refused", "Host is down")


class OwnSsh:
    """A `Transport` that can only `run`. `targets` maps each node's name to its argument for ssh."""

    capabilities: frozenset[Capability] = frozenset({"run"})

    def __init__(self, options: Sequence[str], pool: ThreadPoolExecutor) -> None:
        self.targets: Mapping[str, str] = {}
        self._options, self._pool = options, pool
        self._steps: dict[tuple[str, str], Future[CommandResult]] = {}
        self._failures: dict[str, HoldfastError] = {}

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(self.targets)

    def log_in(self, targets: Sequence[str], command: Command, *, may_prompt: bool) -> dict[str, str | HoldfastError]:
        """Return each host's output of a first command, or its error, which later steps then fail with at once.

        Hosts are tried together. Those that want a password or a confirmation are then tried one at a time.
        """

        def attempt(target: str, *, prompts: bool = False) -> str | HoldfastError:
            try:
                return self._execute(target, command, prompts=prompts).stdout
            except HoldfastError as error:
                return error

        results = dict(zip(targets, self._pool.map(attempt, targets), strict=True))
        for target, result in results.items():
            if may_prompt and isinstance(result, HoldfastError) and result.code == "node_access_denied":
                results[target] = attempt(target, prompts=True)
        self._failures = {target: each for target, each in results.items() if isinstance(each, HoldfastError)}
        return results

    def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:
        del handle
        target = self.targets[node]
        if target in self._failures:
            raise self._failures[target]
        if (node, key) not in self._steps:
            self._steps[node, key] = self._pool.submit(self._execute, target, command)
        step = self._steps[node, key]
        wait([step], command.poll_wait_s)
        return step.result() if step.done() else Running()

    def cancel(self, node: str, key: str) -> None:
        """Do nothing: a step ends at its own timeout."""

    def close(self) -> None:
        """Do nothing: `own_ssh` closes the connections, which serve several polls."""

    def _execute(self, target: str, command: Command, *, prompts: bool = False) -> CommandResult:
        """Errors are permanent, because someone is waiting, and can run the command again."""
        step = {"script": assignments(command.values) + command.script, "limit_s": str(command.timeout_s)}
        program = assignments(step | {"marker": _MARKER.strip()}) + scripts.script("transient_step")
        arguments = ["ssh", *self._options, *(() if prompts else ("-o", "BatchMode=yes")), "-T", "--", target, _AS_ROOT]
        timeout_s = None if prompts else command.timeout_s + _LOGIN_TIMEOUT_S
        with tempfile.TemporaryFile() as log:  # a pipe would stay open for as long as the shared connection
            try:
                process = subprocess.run(  # noqa: S603 - the host is a single argument, after --
                    arguments,
                    input=program.encode(),
                    stdout=subprocess.PIPE,
                    stderr=log,
                    timeout=timeout_s,
                    check=False,
                )
            except FileNotFoundError:
                raise PermanentError("ssh_missing", "ssh is not installed", hint="Install OpenSSH's client.") from None
            except subprocess.TimeoutExpired:
                text = f"{target}: timed out after {timeout_s} s"
                raise PermanentError("node_step_timeout", text, hint="Check the node's load and disk.") from None
            log.seek(0)
            errors = log.read()[-STDERR_LIMIT:].decode(errors="replace")
        _, marker, output = process.stdout.decode(errors="replace").partition(_MARKER)
        if not marker:
            raise _login_error(target, process.returncode, errors)
        return CommandResult(process.returncode, output, errors)


def _login_error(target: str, exit_code: int, errors: str) -> PermanentError:
    text = f"{target}: {sanitize(' '.join(errors.strip().splitlines()[-2:]), 300) or 'no command was run'}"
    hint = f"Test the login: ssh {shlex.quote(target)} sudo -n true"
    if exit_code != _SSH_FAILED:
        code = "node_work_dir" if "mktemp" in errors else "node_sudo_refused"
        return PermanentError(code, text, hint=f"Log in as root, or with sudo that needs no password. {hint}")
    is_down = any(each in errors for each in _HOST_IS_DOWN)
    return PermanentError("node_unreachable" if is_down else "node_access_denied", text, hint=hint)


@contextmanager
def own_ssh(targets: Sequence[str], options: Sequence[str] = ()) -> Iterator[OwnSsh]:
    """Share one connection for each host, so that the user authenticates once."""
    # A socket's path is limited to about 100 bytes, which macOS's own temporary folder would exceed.
    with tempfile.TemporaryDirectory(dir="/tmp") as folder, ThreadPoolExecutor(len(targets)) as pool:
        settings = ("ControlMaster=auto", f"ControlPath={folder}/%C", "ControlPersist=120", "ConnectTimeout=10")
        overrides = (*settings, "ServerAliveInterval=5", "RemoteCommand=none", "ClearAllForwardings=yes")
        shared = (*options, *(word for each in overrides for word in ("-o", each)))
        try:
            yield OwnSsh(shared, pool)
        finally:
            for socket in Path(folder).iterdir():
                leave = ["ssh", "-F", "/dev/null", "-S", str(socket), "-O", "exit", "any"]
                subprocess.run(leave, capture_output=True, check=False)  # noqa: S603 - no input of the user

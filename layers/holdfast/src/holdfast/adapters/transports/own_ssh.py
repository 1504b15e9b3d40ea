"""Run programs with the user's own `ssh`, and so with their settings, agent, known hosts and open connections.

Unlike the other transports, this one keeps no state on the nodes: a step lives as long as its connection.

How Holdfast logs in:

- On a terminal, it logs in to one host at a time, and only once. An open `ControlMaster` connection is used, and stays
  open. Otherwise Holdfast shares a connection of its own, which it closes at the end.
- If `sudo` needs a password, Holdfast asks for it, and tries the same one first on the next host. The password is sent
  on standard input, and is never stored.
"""

import os
import re
import secrets
import shlex
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import contextmanager
from itertools import chain
from pathlib import Path

from pydantic import SecretStr

from holdfast.adapters.system import socket_parent
from holdfast.adapters.transports.base import Capability, Running
from holdfast.adapters.transports.bounded_process import MAX_OUTPUT_BYTES, OutputLimitError
from holdfast.adapters.transports.ssh_client import SSH_FAILED, SshClient, close_master, run_program, user_settings
from holdfast.adapters.transports.steps import assignments
from holdfast.common import node_scripts as scripts
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.command import THIS_MACHINE, Command, CommandResult
from holdfast.models.text import sanitize

_LOGIN_TIMEOUT_S = 30
_PERSISTS_S = 600
# Separates what a login shell prints from the step's output.
_MARKER = "holdfast-step-output\n"
# `sh -s` reads the program from standard input. The quoting suits any login shell.
_AS_USER = "/bin/sh -s"
_AS_ROOT = """/bin/sh -c '[ "$(id -u)" -eq 0 ] || exec env LC_ALL=C sudo -n /bin/sh -s; exec /bin/sh -s'"""
# The password is the first line. If sudo does not read it after all, the loop keeps it from being run.
_ASKING_SUDO = """sudo -kS -p '' /bin/sh -c 'while read -r line; do [ "$line" = begin ] && exec /bin/sh -s; done'"""
_PASSWORD_ATTEMPTS = 3
_NEEDS_PASSWORD = ("password is required", "authentication is required")  # from sudo and sudo-rs
# ssh has one exit code for all its failures. With any other text than these, the host may well be running.
_HOST_IS_DOWN = ("timed out", "No route to host", "Connection refused", "Host is down")
_CHANGED_KEY = re.compile(r"[Hh]ost key for ([\w.:\[\]-]+) has changed")


class OwnSsh:
    """A `Transport` that can only `run`. `targets` maps each node's name to its argument for ssh."""

    capabilities: frozenset[Capability] = frozenset({"run"})

    def __init__(self, options: Sequence[str], pool: ThreadPoolExecutor, sockets: str = "") -> None:
        """`sockets` is a folder for shared connections. Without it, each program needs a login of its own."""
        self.targets: Mapping[str, str] = {}
        self._options, self._pool, self._sockets = options, pool, sockets
        self._clients: dict[str, SshClient] = {}
        self._passwords: dict[str, SecretStr] = {}
        self._steps: dict[tuple[str, str], Future[CommandResult]] = {}
        self._failures: dict[str, HoldfastError] = {}

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(self.targets)

    @property
    def with_password(self) -> frozenset[str]:
        """The targets whose sudo needs a password."""
        return frozenset(self._passwords)

    def settings(self, target: str) -> dict[str, str]:
        """Return the user's settings for a host, by their names in lower case."""
        return user_settings(self._options, target)

    def authenticate(
        self,
        target: str,
        *,
        may_prompt: bool = True,
        as_root: bool = True,
        ask_password: Callable[[str], str] | None = None,
    ) -> None:
        """Log in, and keep the connection. ssh may prompt, so nothing else may use the terminal meanwhile.

        Raises PermanentError `node_unreachable`, `node_access_denied`, `node_sudo_refused` or `ssh_missing`.
        """
        if target != THIS_MACHINE:
            socket = f"{self._sockets}/{secrets.token_hex(8)}" if self._sockets else ""
            self._clients[target] = SshClient(
                self._options, target, socket, persists_s=_PERSISTS_S, may_prompt=may_prompt
            )
        shell = _AS_ROOT if as_root else _AS_USER
        timeout_s = None if may_prompt else _LOGIN_TIMEOUT_S
        result = self._send(target, shell, f"echo {_MARKER}", timeout_s, prompts=may_prompt)
        if ask_password and any(each in result.stderr for each in _NEEDS_PASSWORD):
            self._passwords[target] = self._find_password(target, ask_password)
        elif _MARKER not in result.stdout:
            raise self._login_error(target, result)

    def log_in(
        self,
        targets: Sequence[str],
        command: Command,
        *,
        may_prompt: bool,
        ask_password: Callable[[str], str] | None = None,
    ) -> dict[str, str | HoldfastError]:
        """Return each host's output of a first command, or its error, which later steps then fail with at once.

        If ssh may prompt, the hosts take turns.
        """

        def attempt(target: str) -> str | HoldfastError:
            try:
                self.authenticate(target, may_prompt=may_prompt, ask_password=ask_password)
                return self._execute(target, command).stdout
            except HoldfastError as error:
                return error

        outputs = map(attempt, targets) if may_prompt or ask_password else self._pool.map(attempt, targets)
        results = dict(zip(targets, outputs, strict=True))
        self._failures = {target: each for target, each in results.items() if isinstance(each, HoldfastError)}
        return results

    def run_program(self, target: str, program: str, *, as_root: bool = True) -> str:
        """Return a shell program's output, which may contain a secret. Raises the same errors as `authenticate`."""
        return self._run_marked(target, f"echo {_MARKER}{program}", None, as_root=as_root).stdout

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

    def _find_password(self, target: str, ask: Callable[[str], str]) -> SecretStr:
        """Try the previous host's first. Each is sent alone: sudo would take a program's lines for further attempts."""
        typed = (SecretStr(ask(f"sudo password for {target}")) for _ in range(_PASSWORD_ATTEMPTS))
        for password in chain(list(self._passwords.values())[-1:], typed):
            line = f"{password.get_secret_value()}\n"
            result = self._send(target, "sudo -kS -p '' /bin/sh -c :", line, _LOGIN_TIMEOUT_S)
            if result.exit_code == 0:
                return password
        raise self._login_error(target, result)

    def _execute(self, target: str, command: Command) -> CommandResult:
        step = {"script": assignments(command.values) + command.script, "limit_s": str(command.timeout_s)}
        program = assignments(step | {"marker": _MARKER.strip()}) + scripts.script("transient_step")
        return self._run_marked(target, program, command.timeout_s + _LOGIN_TIMEOUT_S)

    def _run_marked(self, target: str, program: str, timeout_s: int | None, *, as_root: bool = True) -> CommandResult:
        """Run a program that prints the marker first."""
        shell = _AS_ROOT if as_root else _AS_USER
        if as_root and target in self._passwords:
            shell, program = _ASKING_SUDO, f"{self._passwords[target].get_secret_value()}\nbegin\n{program}"
        result = self._send(target, shell, program, timeout_s, prompts=not self._sockets)
        _, marker, output = result.stdout.partition(_MARKER)
        if not marker:
            raise self._login_error(target, result)
        return CommandResult(result.exit_code, output, result.stderr)

    def _send(
        self, target: str, shell: str, text: str, timeout_s: int | None, *, prompts: bool = False
    ) -> CommandResult:
        """Errors are permanent, because someone is waiting, and can run the command again."""
        try:
            if target == THIS_MACHINE:
                return run_program(["/bin/sh", "-c", shell], text, timeout_s)
            return self._clients[target].run(shell, text, timeout_s, prompts=prompts)
        except subprocess.TimeoutExpired:
            message = f"{target}: timed out after {timeout_s} s"
            raise PermanentError("node_step_timeout", message, hint="Check the node's load and disk.") from None
        except OutputLimitError:
            message = f"{target}: the login printed more than {MAX_OUTPUT_BYTES >> 20} MiB"
            hint = f"Find the login script that keeps printing: {shlex.join(('ssh', *self._options, target, 'true'))}"
            raise PermanentError("node_command_failed", message, hint=hint) from None

    def _login_error(self, target: str, result: CommandResult) -> PermanentError:
        errors = result.stderr
        text = f"{target}: {sanitize(' '.join(errors.strip().splitlines()[-2:]), 300) or 'no command was run'}"
        login = () if target == THIS_MACHINE else ("ssh", *self._options, target)
        hint = f"Test the login: {shlex.join((*login, 'sudo', '-n', 'true'))}"
        if result.exit_code != SSH_FAILED:
            code = "node_work_dir" if "mktemp" in errors else "node_sudo_refused"
            user = "USER" if target == THIS_MACHINE else self.settings(target).get("user", "USER")
            sudoers = f"add this line to /etc/sudoers.d/holdfast there:\n  {user} ALL=(root) NOPASSWD: /bin/sh\n"
            return PermanentError(
                code, text, hint=f"Log in as root, or for sudo that needs no password, {sudoers}{hint}"
            )
        if changed := _CHANGED_KEY.search(errors):
            hint = (
                "If the machine was reinstalled, remove its old key from your known_hosts. Then log in, and accept the "
                "new key only if it is the one that the machine's console shows:\n"
                f"  {shlex.join(('ssh-keygen', '-R', changed[1]))}\n  {shlex.join((*login, 'true'))}"
            )
        is_down = any(each in errors for each in _HOST_IS_DOWN)
        return PermanentError("node_unreachable" if is_down else "node_access_denied", text, hint=hint)


@contextmanager
def own_ssh(targets: Sequence[str], options: Sequence[str] = ()) -> Iterator[OwnSsh]:
    """Share one connection for each host, so that the user authenticates once. The user's own stay open."""
    with ThreadPoolExecutor(len(targets)) as pool:
        if os.name == "nt":  # its ssh cannot share connections
            yield OwnSsh(options, pool)
            return
        with tempfile.TemporaryDirectory(dir=socket_parent()) as folder:
            try:
                yield OwnSsh(options, pool, folder)
            finally:
                for socket in Path(folder).iterdir():
                    close_master(socket)

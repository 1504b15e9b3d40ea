"""Run programs with the user's own `ssh`, and so with their settings, agent, known hosts and open connections.

Unlike the other transports, this one keeps no state on the nodes: a step lives as long as its connection.

How Holdfast logs in:

- On a terminal, it logs in to one host at a time, and only once. An open `ControlMaster` connection is used, and stays
  open. Otherwise Holdfast shares a connection of its own, which it closes at the end.
- It sets `ConnectTimeout` and `ServerAliveInterval` only if you have not. It turns off `RemoteCommand` and port
  forwardings.
- If `sudo` needs a password, Holdfast asks for it, and tries the same one first on the next host. The password is sent
  on standard input, and is never stored.
"""

import os
import re
import secrets
import shlex
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import contextmanager, nullcontext
from itertools import chain
from pathlib import Path
from typing import IO

from pydantic import SecretStr

from holdfast.adapters.system import socket_parent
from holdfast.adapters.transports.base import Capability, Running
from holdfast.adapters.transports.bounded_process import MAX_OUTPUT_BYTES, OutputLimitError, run_bounded
from holdfast.adapters.transports.steps import assignments
from holdfast.common import node_scripts as scripts
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.command import STDERR_LIMIT, THIS_MACHINE, Command, CommandResult
from holdfast.models.text import sanitize

_SSH_FAILED = 255
_LOGIN_TIMEOUT_S = 30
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
        self._defaults: dict[str, list[str]] = {}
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
        return _settings(self._options, target)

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
            self._defaults[target] = self._missing_settings(target, may_prompt)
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

    def _missing_settings(self, target: str, may_prompt: bool) -> list[str]:
        options, has_master = unset_options(self._options, target, may_prompt=may_prompt)
        settings = ["ControlMaster=no"] if has_master else []  # which uses the open connection
        if self._sockets and not has_master:
            socket = f"{self._sockets}/{secrets.token_hex(8)}"
            settings = ["ControlMaster=auto", f"ControlPath={socket}", "ControlPersist=600"]
        return [*options, *(word for each in settings for word in ("-o", each))]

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
        options = (*self._options, *self._defaults.get(target, ()), *(() if prompts else ("-o", "BatchMode=yes")))
        try:
            if target == THIS_MACHINE:
                return _run(["/bin/sh", "-c", shell], text, timeout_s)
            # BatchMode does not reach a jump host's ssh, so that one must not find the terminal.
            return _run(
                ["ssh", *options, "-T", "--", target, shell], text, timeout_s, has_terminal=prompts, is_shown=prompts
            )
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
        if result.exit_code != _SSH_FAILED:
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


def _settings(options: Sequence[str], target: str) -> dict[str, str]:
    lines = _run(["ssh", *options, "-G", "-T", "--", target], "").stdout.splitlines()
    return {name: value for name, _, value in reversed([line.partition(" ") for line in lines])}


def unset_options(options: Sequence[str], target: str, *, may_prompt: bool = False) -> tuple[list[str], bool]:
    """Return the options for what the user has not set, and whether they have an open connection to share.

    Only what would disturb a command is overridden.
    """
    own = _settings(options, target)
    settings = ["RemoteCommand=none", "ClearAllForwardings=yes"]
    if own.get("connecttimeout", "none") == "none":
        # The timeout also runs while the user answers a jump host's prompt.
        has_proxy = any(own.get(each, "none") != "none" for each in ("proxyjump", "proxycommand"))
        settings.append(f"ConnectTimeout={120 if has_proxy and may_prompt else 10}")
    if own.get("serveraliveinterval", "0") == "0":
        settings.append("ServerAliveInterval=5")
    has_master = "controlpath" in own and _run(["ssh", *options, "-O", "check", "--", target], "").exit_code == 0
    return [word for each in settings for word in ("-o", each)], has_master


def _run(
    arguments: Sequence[str],
    text: str,
    timeout_s: int | None = None,
    *,
    has_terminal: bool = True,
    is_shown: bool = False,
) -> CommandResult:
    # A pipe would stay open for as long as the shared connection.
    with tempfile.TemporaryFile() as log, _shown_while_waiting(log) if is_shown and os.name != "nt" else nullcontext():
        try:
            exit_code, output = run_bounded(arguments, text.encode(), log, timeout_s, new_session=not has_terminal)
        except FileNotFoundError:
            raise PermanentError("ssh_missing", "ssh is not installed", hint="Install OpenSSH's client.") from None
        log.seek(0)
        errors = log.read()[-STDERR_LIMIT:].decode(errors="replace")
    return CommandResult(exit_code, output.decode(errors="replace"), errors)


@contextmanager
def _shown_while_waiting(log: IO[bytes]) -> Iterator[None]:
    """Show what a slow login prints: ssh may be waiting for a touch of a security key, or a visit to a web page."""
    done = threading.Event()

    def relay() -> None:
        shown = 0
        while not done.wait(1):
            text = os.pread(log.fileno(), STDERR_LIMIT, shown)
            shown += len(text)
            sys.stderr.writelines(f"{sanitize(line, 500)}\n" for line in text.decode(errors="replace").splitlines())

    thread = threading.Thread(target=relay)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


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
                    _run(["ssh", "-F", "/dev/null", "-S", str(socket), "-O", "exit", "any"], "")
                    socket.unlink(missing_ok=True)

"""The client for the user's own `ssh`. own_ssh.py and ssh/openssh.py both get their command lines from it.

It keeps the user's settings, and adds only those that they have not set, or that would disturb a command.
"""

import os
import sys
import tempfile
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import IO, Literal

from holdfast.adapters.transports.bounded_process import run_bounded
from holdfast.errors import PermanentError
from holdfast.models.command import STDERR_LIMIT, CommandResult
from holdfast.models.text import sanitize

SSH_FAILED = 255  # ssh has one exit code for all its failures


class SshClient:
    """Reaches one host. Its commands share the user's open connection, or else one at the path `socket`, if given.

    That connection stays open for `persists_s` after its last command. Raises PermanentError `ssh_missing`.
    """

    def __init__(
        self, options: Sequence[str], target: str, socket: str, *, persists_s: int = 0, may_prompt: bool = False
    ) -> None:
        own = user_settings(options, target)
        has_master = (
            "controlpath" in own and run_program(["ssh", *options, "-O", "check", "--", target], "").exit_code == 0
        )
        self._has_own_socket = bool(socket) and not has_master
        self._shares = has_master or bool(socket)
        sharing = (f"ControlPath={socket}", f"ControlPersist={persists_s or 'no'}") if self._has_own_socket else ()
        self._options = (*_as_options(*sharing), *options, *_as_options(*_unset_settings(own, may_prompt)))
        self._target = target

    def arguments(self, *options: str, master: Literal["yes", "auto", "no"], prompts: bool = False) -> list[str]:
        """Return the command line up to the remote command. `master` applies only to a connection of our own."""
        settings = [] if prompts else ["BatchMode=yes"]
        if self._shares:
            settings.append(f"ControlMaster={master if self._has_own_socket else 'no'}")
        return ["ssh", *_as_options(*settings), *self._options, "-T", *options, "--", self._target]

    def run(self, command: str, text: str, timeout_s: int | None, *, prompts: bool) -> CommandResult:
        """Run a command with `text` as its input. Raises the same errors as `run_bounded`."""
        arguments = [*self.arguments(master="auto", prompts=prompts), command]
        # BatchMode does not reach a jump host's ssh, so that one must not find the terminal.
        return run_program(arguments, text, timeout_s, has_terminal=prompts, is_shown=prompts)


def user_settings(options: Sequence[str], target: str) -> dict[str, str]:
    """Return the user's settings for a host, by their names in lower case."""
    lines = run_program(["ssh", *options, "-G", "-T", "--", target], "").stdout.splitlines()
    return {name: value for name, _, value in reversed([line.partition(" ") for line in lines])}


def close_master(socket: Path) -> None:
    run_program(["ssh", "-F", "/dev/null", "-S", str(socket), "-O", "exit", "any"], "")
    socket.unlink(missing_ok=True)


def _unset_settings(own: dict[str, str], may_prompt: bool) -> list[str]:
    settings = ["RemoteCommand=none", "ClearAllForwardings=yes"]
    if own.get("connecttimeout", "none") == "none":
        # The timeout also runs while the user answers a jump host's prompt.
        has_proxy = any(own.get(name, "none") != "none" for name in ("proxyjump", "proxycommand"))
        settings.append(f"ConnectTimeout={120 if has_proxy and may_prompt else 10}")
    if own.get("serveraliveinterval", "0") == "0":
        settings.append("ServerAliveInterval=5")
    return settings


def _as_options(*settings: str) -> list[str]:
    return [word for setting in settings for word in ("-o", setting)]


def run_program(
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

"""The SSH transport through the user's own `ssh`, with their configuration, agent, certificates and known hosts.

A master process holds the connection, and each command is a client of its socket. The master's session reads from a
pipe of ours, so it ends with this process, even after a kill. If the user has a master of their own, that one is used.
Nothing may prompt, because a scheduler has no terminal.
"""

import os
import select
import shlex
import socket
import subprocess
import tempfile
import threading
from collections.abc import Hashable, Sequence
from contextlib import suppress
from typing import Literal, cast

import paramiko

from holdfast.adapters.system import end_connection, socket_parent
from holdfast.adapters.transports.ssh.connection import SshDeadlines
from holdfast.adapters.transports.ssh.failures import unreachable
from holdfast.adapters.transports.ssh.pool import ConnectionPool
from holdfast.adapters.transports.ssh.transport import SshNodes
from holdfast.adapters.transports.ssh_client import SSH_FAILED, SshClient
from holdfast.adapters.transports.steps import STEPS_DIR
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.cluster import SshTransport
from holdfast.models.hosts import url_host
from holdfast.models.text import sanitize

_READY = b"holdfast-ready\n"
_LOGIN_TIMEOUT_S = 60
_EXIT_S = 2
# ssh has one exit code for all its failures. These are not the network's.
_REFUSALS = (
    "Permission denied",
    "Host key verification failed",
    "authentication failures",
    "config file",
    "configuration option",
    "Bad owner or permissions",
)


class OpenSshNodes(SshNodes):
    """`SshNodes` for a cluster with `own_ssh`."""

    def __init__(
        self,
        transport: SshTransport,
        *,
        deadlines: SshDeadlines | None = None,
        steps: str = STEPS_DIR,
        pool: ConnectionPool | None = None,
    ) -> None:
        super().__init__(transport, None, None, deadlines=deadlines, steps=steps, pool=pool)

    def _identity(self, node: str) -> Hashable:
        return self._spec.own_ssh_arguments(node)

    def _log_in(self, node: str) -> paramiko.Transport:
        *options, target = self._spec.own_ssh_arguments(node)
        return cast("paramiko.Transport", OpenSshConnection(node, options, target))


class OpenSshConnection:
    """The part of `paramiko.Transport` that shell.py, forward.py and pool.py use.

    Raises TransientError `node_unreachable`, or PermanentError `node_access_denied` or `ssh_missing`.
    """

    def __init__(
        self, node: str, options: Sequence[str], target: str, environment: dict[str, str] | None = None
    ) -> None:
        self._folder = tempfile.TemporaryDirectory(dir=socket_parent(), ignore_cleanup_errors=True)
        self._client = SshClient(options, target, f"{self._folder.name}/socket")
        self._environment = environment
        self._last: _Channel | None = None
        self._master = self._start("yes")
        self._master.settimeout(_LOGIN_TIMEOUT_S)
        try:
            self._master.exec_command(f"echo {_READY.decode().strip()}; cat >/dev/null")
            self._wait_until_ready()
        except (EOFError, OSError) as error:
            failure = _login_error(node, self._master.complaint or str(error), (*options, target))
            self.close()
            raise failure from None

    def _wait_until_ready(self) -> None:
        output = b""
        while _READY not in output:
            data = self._master.recv(4096)
            if not data:
                self._master.status_event.wait(_EXIT_S)
                raise EOFError("the connection was closed")
            output = output[-len(_READY) :] + data

    def _start(self, master: Literal["yes", "no"], *options: str) -> "_Channel":
        self._last = _Channel(self._client.arguments(*options, master=master), self._environment)
        return self._last

    def open_session(self, timeout: float | None = None) -> "_Channel":  # noqa: ARG002 - nothing is sent yet
        return self._start("no")

    def open_channel(self, _kind: str, address: tuple[str, int], _origin: object, timeout: float) -> "_Channel":
        """A closed port shows as the end of the channel."""
        del timeout
        channel = self._start("no", "-W", f"{url_host(address[0])}:{address[1]}")
        channel.exec_command()
        return channel

    def is_active(self) -> bool:
        return not self._master.closed

    def get_exception(self) -> Exception | None:
        failed = (each for each in (self._master, self._last) if each and each.has_failed)
        return next((EOFError(each.complaint) for each in failed), None)

    def close(self) -> None:
        self._master.close()
        self._folder.cleanup()


class _Channel:
    """One process of ssh, as the part of `paramiko.Channel` that is used. A socket is its input and output."""

    def __init__(self, arguments: Sequence[str], environment: dict[str, str] | None) -> None:
        self._arguments, self._environment = arguments, environment
        self._process: subprocess.Popen[bytes] | None = None
        self._socket, self._theirs = socket.socketpair()
        self._errors = tempfile.TemporaryFile()  # noqa: SIM115 - `close` closes it
        self._errors_read, self._complaint = 0, ""
        self.status_event = threading.Event()
        self.settimeout, self.recv = self._socket.settimeout, self._socket.recv

    def exec_command(self, *command: str) -> None:
        with self._theirs as stream:
            self._process = subprocess.Popen(  # noqa: S603 - the host is a single argument, after --
                [*self._arguments, *command],
                stdin=stream.fileno(),
                stdout=stream.fileno(),
                stderr=self._errors,
                env=self._environment,
                start_new_session=True,  # a jump host's ssh must not find the terminal either
            )
        threading.Thread(target=self._wait, args=(self._process,), name="ssh", daemon=True).start()

    def _wait(self, process: subprocess.Popen[bytes]) -> None:
        process.wait()
        self.status_event.set()

    @property
    def closed(self) -> bool:
        return self.status_event.is_set()

    @property
    def has_failed(self) -> bool:
        """Whether ssh itself has failed or was killed, as opposed to the command."""
        return self.closed and self._process is not None and not 0 <= self._process.returncode < SSH_FAILED

    @property
    def eof_received(self) -> bool:
        return self.closed and not self.has_failed

    @property
    def complaint(self) -> str:
        """The last two lines of ssh's errors."""
        if not self._errors.closed:
            size = os.fstat(self._errors.fileno()).st_size
            text = os.pread(self._errors.fileno(), 4096, max(size - 4096, 0)).decode(errors="replace")
            self._complaint = sanitize(" ".join(text.strip().splitlines()[-2:]), 300)
        return self._complaint

    def exit_status_ready(self) -> bool:
        return self.closed

    def recv_exit_status(self) -> int:
        self.status_event.wait(self._socket.gettimeout())
        return self._process.returncode if self._process and self.eof_received else -1

    def sendall(self, data: bytes) -> None:
        try:
            self._socket.sendall(data)
        except ConnectionError:
            self.status_event.wait(_EXIT_S)  # the caller asks next whether the command has ended
            raise

    def shutdown_write(self) -> None:
        with suppress(OSError):  # on macOS, if the command has ended
            self._socket.shutdown(socket.SHUT_WR)

    def recv_ready(self) -> bool:
        poller = select.poll()
        poller.register(self._socket, select.POLLIN)
        try:
            return bool(poller.poll(0) and self._socket.recv(1, socket.MSG_PEEK))
        except ConnectionResetError:  # the command has ended without reading all of its input
            return False

    def recv_stderr_ready(self) -> bool:
        return os.fstat(self._errors.fileno()).st_size > self._errors_read

    def recv_stderr(self, size: int) -> bytes:
        if not self.recv_stderr_ready():
            self.status_event.wait(self._socket.gettimeout())
        data = os.pread(self._errors.fileno(), size, self._errors_read)
        self._errors_read += len(data)
        return data

    def close(self) -> None:
        if self._errors.closed:
            return
        self._complaint = self.complaint
        end_connection(self._socket)
        if self._process:
            self._process.terminate()
        for each in (self._socket, self._theirs, self._errors):
            each.close()


def _login_error(node: str, complaint: str, arguments: Sequence[str]) -> HoldfastError:
    hint = "Holdfast cannot answer prompts, and a scheduler may not see your agent. Test the login: " + shlex.join(
        ("ssh", "-o", "BatchMode=yes", *arguments, "true")
    )
    if any(each in complaint for each in _REFUSALS):
        return PermanentError("node_access_denied", f"{node}: {complaint}", hint=hint)
    return unreachable(node, complaint)

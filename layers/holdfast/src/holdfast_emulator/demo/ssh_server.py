"""An SSH server in this process for each of the demo's nodes, so that the demo needs neither sshd nor root.

It listens on the node's loopback address, accepts one key, runs commands and forwards ports on loopback. It has no
terminal.
"""

import io
import logging
import re
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import IO

import paramiko
from paramiko import common

from holdfast_emulator.machines.keys import host_key

_CHUNK = 256 * 1024
_CLOSED = (OSError, EOFError, paramiko.SSHException)
# Paramiko logs a client's abrupt disconnect as an error, which Python would print for lack of a handler.
_LOG = logging.getLogger(__name__)
_LOG.addHandler(logging.NullHandler())
_LOG.propagate = False


@dataclass(frozen=True)
class SshServer:
    address: str
    port: int
    fingerprint: str


@contextmanager
def ssh_server(address: str, enter: Sequence[str], public_key: str) -> Iterator[SshServer]:
    """Serve the owner of `public_key` on a free port. Commands run under the argv prefix `enter`."""
    key = host_key()
    server_key = paramiko.Ed25519Key.from_private_key(io.StringIO(key.private))
    connections: list[paramiko.Transport] = []

    def accept(listener: socket.socket) -> None:
        while True:
            try:
                client, _ = listener.accept()
            except OSError:
                return
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection = paramiko.Transport(client)
            connection.set_log_channel(_LOG.name)
            connection.add_server_key(server_key)
            connections.append(connection)
            commands = _Commands(enter, public_key)
            connection.start_server(threading.Event(), commands)
            _start(commands.forward_ports, connection)

    with socket.create_server((address, 0)) as listener:
        acceptor = _start(accept, listener)
        try:
            yield SshServer(address, listener.getsockname()[1], key.fingerprint)
        finally:
            listener.shutdown(socket.SHUT_RDWR)  # close() alone would not wake accept()
            acceptor.join()
            for connection in connections:
                connection.close()


class _Commands(paramiko.ServerInterface):
    def __init__(self, enter: Sequence[str], public_key: str) -> None:
        self._enter, self._authorized = enter, public_key.split()[1]
        self._targets: dict[int, socket.socket] = {}  # by channel id

    def forward_ports(self, connection: paramiko.Transport) -> None:
        sessions: list[paramiko.Channel] = []  # paramiko closes a channel to which nothing refers
        while connection.is_active():
            if (channel := connection.accept(1)) is None:
                continue
            if target := self._targets.pop(channel.chanid, None):
                _start(_forward, channel, target)
            else:
                sessions = [*(each for each in sessions if not each.closed), channel]

    def check_channel_direct_tcpip_request(
        self,
        chanid: int,
        origin: tuple[str, int],  # noqa: ARG002
        destination: tuple[str, int],
    ) -> int:
        if not re.fullmatch(r"localhost|127(\.\d+){3}", destination[0]):
            return common.OPEN_FAILED_ADMINISTRATIVELY_PROHIBITED
        try:
            self._targets[chanid] = socket.create_connection(destination)
        except OSError:
            return common.OPEN_FAILED_CONNECT_FAILED
        return common.OPEN_SUCCEEDED

    def get_allowed_auths(self, username: str) -> str:  # noqa: ARG002
        return "publickey"

    def check_auth_publickey(self, username: str, key: paramiko.PKey) -> int:
        return (
            common.AUTH_SUCCESSFUL if (username, key.get_base64()) == ("root", self._authorized) else common.AUTH_FAILED
        )

    def check_channel_request(self, kind: str, chanid: int) -> int:  # noqa: ARG002
        return common.OPEN_SUCCEEDED if kind == "session" else common.OPEN_FAILED_ADMINISTRATIVELY_PROHIBITED

    def check_channel_exec_request(self, channel: paramiko.Channel, command: bytes) -> bool:
        _start(_run, channel, [*self._enter, "/bin/sh", "-c", command.decode()])
        return True


def _run(channel: paramiko.Channel, argv: list[str]) -> None:
    """Leave it to the client to close the channel: closing it here could overtake the reply to the request."""
    pipe = subprocess.PIPE
    # In its own session, the command does not get the terminal's Ctrl-C.
    with subprocess.Popen(argv, stdin=pipe, stdout=pipe, stderr=pipe, bufsize=0, start_new_session=True) as process:  # noqa: S603
        _start(_feed, channel, process.stdin)
        outputs = _start(_send, process.stdout, channel.sendall), _start(_send, process.stderr, channel.sendall_stderr)
        for output in outputs:
            output.join()
        exit_code = process.wait()
    with suppress(*_CLOSED):
        channel.shutdown_write()
        channel.send_exit_status(exit_code if exit_code >= 0 else 128 - exit_code)


def _forward(channel: paramiko.Channel, target: socket.socket) -> None:
    def send_requests() -> None:
        with suppress(*_CLOSED):
            while data := channel.recv(_CHUNK):
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)

    with suppress(*_CLOSED), channel, target:
        _start(send_requests)
        while data := target.recv(_CHUNK):
            channel.sendall(data)


def _feed(channel: paramiko.Channel, stdin: IO[bytes]) -> None:
    with suppress(ValueError, *_CLOSED), stdin:  # ValueError: the command has ended, and its input is closed
        while data := channel.recv(_CHUNK):
            while data:
                data = data[stdin.write(data) :]


def _send(output: IO[bytes], send: Callable[[bytes], None]) -> None:
    with suppress(*_CLOSED), output:
        while data := output.read(_CHUNK):
            send(data)


def _start(work: Callable[..., None], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, name="demo-ssh", daemon=True)
    thread.start()
    return thread

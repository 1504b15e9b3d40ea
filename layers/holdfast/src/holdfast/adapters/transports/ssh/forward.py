"""Forward a loopback listener to a node's port, with one SSH channel per connection."""

import socket
import struct
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

import paramiko

from holdfast.adapters.system import end_connection, set_socket_option
from holdfast.adapters.transports.loopback import accepting

_CHUNK = 256 * 1024
_JOIN_S = 5.0
_NO_LINGER = struct.pack("ii", 1, 0)


@contextmanager
def forward_port(
    where: str, transport: paramiko.Transport, port: int, connect_s: float, host: str = "127.0.0.1"
) -> Iterator[tuple[str, int]]:
    """Yield the listener's (host, port). If the node's port is closed, connections are reset."""
    pairs: list[tuple[socket.socket, paramiko.Channel]] = []
    threads: list[threading.Thread] = []

    def start(target: Callable[[], None]) -> None:
        threads.append(threading.Thread(target=target, name=f"forward {where}", daemon=True))
        threads[-1].start()

    def connect(client: socket.socket) -> None:
        try:
            channel = transport.open_channel("direct-tcpip", (host, port), client.getpeername(), timeout=connect_s)
        except paramiko.SSHException, EOFError, OSError:
            # Reset the connection, as a closed port would. A clean close would look like a server hanging up.
            set_socket_option(client, socket.SOL_SOCKET, socket.SO_LINGER, _NO_LINGER)
            client.close()
            return
        pairs.append((client, channel))
        start(partial(_copy, client.recv, channel.sendall, channel.shutdown_write))
        start(partial(_copy, channel.recv, client.sendall, partial(client.shutdown, socket.SHUT_WR)))

    try:
        with accepting(connect, f"forward {where}", _JOIN_S) as address:
            yield address
    finally:
        for client, channel in pairs:
            channel.close()
            end_connection(client)
            client.close()
        for thread in threads:
            thread.join(_JOIN_S)


def _copy(receive: Callable[[int], bytes], send: Callable[[bytes], None], end: Callable[[], None]) -> None:
    """Copy data in one direction until either side closes. The other direction ends independently."""
    with suppress(OSError, EOFError, paramiko.SSHException):
        while data := receive(_CHUNK):
            send(data)
        end()

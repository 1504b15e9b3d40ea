"""Forward a loopback listener to a node's port, with one SSH channel per connection."""

import socket
import struct
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

import paramiko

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

    def serve(listener: socket.socket) -> None:
        while True:
            try:
                client, origin = listener.accept()
            except OSError:
                return
            try:
                channel = transport.open_channel("direct-tcpip", (host, port), origin, timeout=connect_s)
            except (paramiko.SSHException, EOFError, OSError):
                # Reset the connection, as a closed port would. A clean close would look like a server hanging up.
                client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _NO_LINGER)
                client.close()
                continue
            pairs.append((client, channel))
            start(partial(_copy, client.recv, channel.sendall, channel.shutdown_write))
            start(partial(_copy, channel.recv, client.sendall, partial(client.shutdown, socket.SHUT_WR)))

    with socket.create_server(("127.0.0.1", 0)) as listener:
        start(lambda: serve(listener))
        try:
            yield listener.getsockname()[:2]
        finally:
            # close() alone would not wake the thread blocked in accept().
            listener.shutdown(socket.SHUT_RDWR)
            for client, channel in pairs:
                channel.close()
                with suppress(OSError):
                    client.shutdown(socket.SHUT_RDWR)
                client.close()
            for thread in threads:
                thread.join(_JOIN_S)


def _copy(receive: Callable[[int], bytes], send: Callable[[bytes], None], end: Callable[[], None]) -> None:
    """Copy data in one direction until either side closes. The other direction ends independently."""
    with suppress(OSError, EOFError, paramiko.SSHException):
        while data := receive(_CHUNK):
            send(data)
        end()

"""A loopback TCP proxy that stalls a connection after a number of bytes until the test releases it.

Small responses pass through, while a snapshot always stalls at the same offset, however busy the machine is.
"""

import contextlib
import socket
import threading
from collections.abc import Iterator
from urllib.parse import urlsplit

_CHUNK = 16 * 1024


class HoldingProxy:
    """Use `url` in place of the server's. `hold_after` is the number of response bytes allowed per connection."""

    def __init__(self, target: str, hold_after: int) -> None:
        parts = urlsplit(target)
        self._target = (parts.hostname or "", parts.port or 0)
        self._hold_after = hold_after
        self._released = threading.Event()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"https://127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def release(self) -> None:
        self._released.set()

    def close(self) -> None:
        self.release()
        self._listener.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):  # the listener was closed
            while True:
                client, _ = self._listener.accept()
                server = socket.create_connection(self._target)
                threading.Thread(target=self._pump, args=(client, server, None), daemon=True).start()
                threading.Thread(target=self._pump, args=(server, client, self._hold_after), daemon=True).start()

    def _pump(self, source: socket.socket, sink: socket.socket, hold_after: int | None) -> None:
        received = 0
        with contextlib.suppress(OSError):  # either side has closed
            while chunk := source.recv(_CHUNK):
                received += len(chunk)
                if hold_after is not None and received > hold_after:
                    self._released.wait()
                sink.sendall(chunk)
        for end in (source, sink):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)


@contextlib.contextmanager
def holding_proxy(target: str, *, after: int = 1024 * 1024) -> Iterator[HoldingProxy]:
    proxy = HoldingProxy(target, after)
    try:
        yield proxy
    finally:
        proxy.close()

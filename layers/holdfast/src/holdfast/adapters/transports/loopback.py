"""A listener on loopback, for a tunnel's local end."""

import select
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress


@contextmanager
def accepting(handle: Callable[[socket.socket], None], name: str, join_s: float) -> Iterator[tuple[str, int]]:
    """Yield the (host, port) at which a thread accepts connections, and passes each to `handle`.

    No call on a listener wakes a thread in `accept` on every system, so the thread also waits for a second socket.
    """
    stop, stopped = socket.socketpair()

    def serve(listener: socket.socket) -> None:
        poller = select.poll()
        for each in (listener, stopped):
            poller.register(each, select.POLLIN)
        with suppress(OSError):  # the block has ended while `handle` was busy
            while [descriptor for descriptor, _ in poller.poll()] == [listener.fileno()]:
                with suppress(BlockingIOError, ConnectionAbortedError):  # the client has already given up
                    client, _ = listener.accept()
                    client.setblocking(True)  # on macOS, it inherits the listener's mode
                    handle(client)

    with stop, stopped, socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        thread = threading.Thread(target=serve, args=(listener,), name=name, daemon=True)
        thread.start()
        try:
            yield listener.getsockname()[:2]
        finally:
            stop.close()
            thread.join(join_s)

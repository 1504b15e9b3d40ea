"""Private network namespaces: a switch with one port per node, and relays between namespaces.

A socket stays in the namespace in which it was created. A namespace disappears with its last process and our
descriptor, so killed tests leave nothing behind.
"""

import contextlib
import os
import socket
import subprocess
import threading
from collections.abc import Iterator, Sequence
from typing import Self

SUBNET = "10.78.0"
_CHUNK_BYTES = 1 << 16


class Namespace:
    """A new network namespace, or this process's own if `address` is ""."""

    def __init__(self, address: str = "") -> None:
        self.address = address
        self._descriptor = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        if address:
            with self.entered():
                os.unshare(os.CLONE_NEWNET)
                created = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
                self.ip("link", "set", "lo", "up")
            os.close(self._descriptor)
            self._descriptor = created

    @property
    def path(self) -> str:
        """The path by which other programs can refer to the namespace."""
        return f"/proc/{os.getpid()}/fd/{self._descriptor}"

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Enter the namespace. Sockets and processes that this thread creates within the block belong to it."""
        before = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        os.setns(self._descriptor, os.CLONE_NEWNET)
        try:
            yield
        finally:
            os.setns(before, os.CLONE_NEWNET)
            os.close(before)

    def ip(self, *arguments: str) -> None:
        """Run `ip` in this thread's current namespace."""
        subprocess.run(["ip", *arguments], check=True, capture_output=True, text=True, timeout=20)

    def close(self) -> None:
        os.close(self._descriptor)


class Switch(Namespace):
    """The nodes' network. The switch has the subnet's first address."""

    def __init__(self) -> None:
        super().__init__(f"{SUBNET}.1")
        with self.entered():
            self.ip("link", "add", "br0", "type", "bridge")
            self.ip("address", "add", f"{self.address}/24", "dev", "br0")
            self.ip("link", "set", "br0", "up")

    def add_port(self, number: int) -> Namespace:
        """Create a namespace for one node, connected to the switch."""
        namespace = Namespace(f"{SUBNET}.{10 + number}")
        with namespace.entered():
            namespace.ip("link", "add", "eth0", "type", "veth", "peer", "name", f"port{number}", "netns", self.path)
            namespace.ip("address", "add", f"{namespace.address}/24", "dev", "eth0")
            namespace.ip("link", "set", "eth0", "up")
            namespace.ip("route", "add", "default", "via", self.address)
        with self.entered():
            self.ip("link", "set", f"port{number}", "master", "br0", "up")
        return namespace


class Relay:
    """Forwards connections from `address` to the first reachable one of `targets`, across two namespaces."""

    def __init__(
        self,
        listen_namespace: Namespace,
        address: tuple[str, int],
        target_namespace: Namespace,
        targets: Sequence[tuple[str, int]],
    ) -> None:
        self._target_namespace, self._targets = target_namespace, targets
        with listen_namespace.entered():
            self._server = socket.create_server(address)
        self.port: int = self._server.getsockname()[1]
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def _serve(self) -> None:
        while True:
            try:
                client, _ = self._server.accept()
            except OSError:  # it was closed
                return
            threading.Thread(target=self._forward, args=(client,), daemon=True).start()

    def _forward(self, client: socket.socket) -> None:
        """Forward data until one side closes or the namespace disappears."""
        with client, contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            with self._target_namespace.entered():
                for target in self._targets:
                    with contextlib.suppress(OSError):
                        server = stack.enter_context(socket.create_connection(target, timeout=2))
                        break
                else:
                    return
            server.settimeout(None)
            back = threading.Thread(target=_copy, args=(server, client), daemon=True)
            back.start()
            _copy(client, server)
            back.join()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        with contextlib.suppress(OSError):
            self._server.shutdown(socket.SHUT_RDWR)  # close() alone does not interrupt accept()
        self._server.close()
        self._thread.join(timeout=5)


def _copy(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(_CHUNK_BYTES):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_WR)

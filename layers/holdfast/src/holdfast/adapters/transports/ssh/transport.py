"""Reach nodes over SSH. Steps run in a root shell that reads its script from stdin."""

import socket
import threading
from collections.abc import Hashable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial

import paramiko

from holdfast.adapters.transports.base import Capability, Duplex, Running
from holdfast.adapters.transports.failures import unknown_node, unsupported_operation
from holdfast.adapters.transports.ssh import files
from holdfast.adapters.transports.ssh.connection import SshDeadlines, connect, open_socket
from holdfast.adapters.transports.ssh.failures import jump_channel_error, jump_unreachable, unreachable
from holdfast.adapters.transports.ssh.forward import forward_port
from holdfast.adapters.transports.ssh.keys import private_key
from holdfast.adapters.transports.ssh.pool import ConnectionPool, SharedConnection
from holdfast.adapters.transports.ssh.shell import Shell
from holdfast.adapters.transports.steps import STEPS_DIR, cancel_script, read_step, start_script
from holdfast.errors import HoldfastError
from holdfast.models.cluster import SshHost, SshTransport
from holdfast.models.command import Command, CommandResult
from holdfast.models.credentials import SshKey


class SshNodes:
    """The Transport over SSH.

    Each node's connection opens on first use and is kept until `close`; a broken one is reopened once. With a jump
    host, all nodes share one connection to that host. Transports with the same `pool` share their connections.
    """

    capabilities: frozenset[Capability] = frozenset({"run", "upload_file", "fetch_file", "stream", "port_forward"})
    is_parallel = True  # see `runs_in_parallel` (adapters/transports/base.py)

    def __init__(
        self,
        transport: SshTransport,
        key: SshKey | None,
        jump_key: SshKey | None,
        *,
        deadlines: SshDeadlines | None = None,
        steps: str = STEPS_DIR,
        pool: ConnectionPool | None = None,
    ) -> None:
        self._spec = transport
        self._hosts = {node.name: node for node in (*transport.nodes, *transport.workers)}
        self._keys = [private_key(each) for each in (key, jump_key) if each]  # none for a subclass with its own login
        self._deadlines = deadlines or SshDeadlines()
        self._steps = steps
        self._pool = pool or ConnectionPool()
        self._connections: dict[str, SharedConnection] = {}
        self._connect_errors: dict[str, HoldfastError] = {}
        self._jump: SharedConnection | None = None
        self._jump_lock = threading.Lock()

    @property
    def nodes(self) -> tuple[str, ...]:
        return self._spec.node_names

    def connect(self, nodes: Sequence[str]) -> None:
        """Implement `connect_in_parallel` (adapters/transports/base.py)."""
        self._connect_errors = {}
        closed = [node for node in nodes if node in self._hosts and not self._is_connected(node)]
        if not closed:
            return
        if self._spec.jump:
            try:
                self._jump_host()
            except HoldfastError as error:
                self._connect_errors = dict.fromkeys(closed, error)
                return
        with ThreadPoolExecutor(len(closed), "ssh-connect") as pool:
            list(pool.map(self._try_to_connect, closed))

    def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:  # noqa: ARG002
        """Start or poll the step. The key alone identifies the step, so `handle` is unused."""
        return read_step(node, self._run_script(node, start_script(key, command, steps=self._steps)))

    def cancel(self, node: str, key: str) -> None:
        self._require_node(node)
        try:
            self._run_script(node, cancel_script(key, steps=self._steps))
        except HoldfastError as error:
            if error.family != "transient":
                raise

    def upload_file(self, node: str, path: str, data: bytes, *, mode: int = 0o600) -> None:
        files.write_file(self._shell(node), node, path, data, mode)

    def fetch_file(self, node: str, path: str, *, limit: int = 1 << 20) -> bytes:
        return files.read_file(self._shell(node), node, path, limit)

    def communicate(self, node: str, argv: tuple[str, ...], data: bytes, *, limit: int) -> tuple[int, bytes, bytes]:
        """Implement `ProgramRunner` (adapters/transports/node_api.py)."""
        return self._shell(node).output(argv, data, limit=limit)

    @contextmanager
    def stream(self, node: str, argv: tuple[str, ...]) -> Iterator[Iterator[bytes]]:
        with self._shell(node).stream(argv) as chunks:
            yield chunks

    @contextmanager
    def attach(self, node: str, key: str, script: str, timeout_s: float) -> Iterator[Duplex]:
        """Implement `Attachable` (adapters/transports/relay.py)."""
        with self._shell(node).duplex(("/bin/sh", "-c", script, "sh", f"{self._steps}/{key}"), timeout_s) as duplex:
            yield duplex

    @contextmanager
    def port_forward(self, node: str, port: int, *, host: str = "127.0.0.1") -> Iterator[tuple[str, int]]:
        with forward_port(node, self._transport(node), port, self._deadlines.connect_s, host) as address:
            yield address

    def exec(self, node: str, argv: tuple[str, ...], *, timeout_s: float = 30.0) -> CommandResult:  # noqa: ARG002
        raise unsupported_operation("ssh", "run programs in a container")

    def close(self) -> None:
        connections, self._connections, self._connect_errors = self._connections, {}, {}
        for shared in connections.values():
            self._pool.release(shared)
        if self._jump is not None:
            self._pool.release(self._jump)
            self._jump = None

    def _run_script(self, node: str, script: str) -> str:
        """Run a script as root and return its output. Steps are idempotent, so a retry is safe."""
        reused = node in self._connections
        try:
            return self._shell(node).run_step_script(script)
        except HoldfastError as error:
            reused = reused or (node in self._connections and self._connections[node].is_reused)
            if not reused or error.code != "node_unreachable":
                raise
        self._drop(node)
        return self._shell(node).run_step_script(script)

    def _shell(self, node: str) -> Shell:
        def another() -> paramiko.Transport:
            self._drop(node)
            return self._transport(node)

        return Shell(node, self._transport(node), self._spec.user, self._deadlines, another)

    def _transport(self, node: str) -> paramiko.Transport:
        self._require_node(node)
        if error := self._connect_errors.pop(node, None):
            raise error
        if not self._is_connected(node):
            self._drop(node)
            if self._spec.jump:  # even if the node's connection is open: it needs that one to stay open too
                with self._jump_lock:
                    self._jump_host()
            self._connections[node] = self._pool.acquire(self._identity(node), lambda: self._log_in(node))
        return self._connections[node].transport

    def _identity(self, node: str) -> Hashable:
        """Return all that a login and its errors depend on."""
        host = self._hosts[node]
        return node, host.host, host.port, host.host_keys, self._spec.user, self._keys[0].fingerprint, self._spec.jump

    def _log_in(self, node: str) -> paramiko.Transport:
        host, user = self._hosts[node], self._spec.user
        dial = partial(self._dial, host, node)
        return connect(node, host, user, self._keys[0], dial, deadlines=self._deadlines, unreachable=unreachable)

    def _is_connected(self, node: str) -> bool:
        return node in self._connections and self._connections[node].transport.is_active()

    def _try_to_connect(self, node: str) -> None:
        try:
            self._transport(node)
        except HoldfastError as error:
            self._connect_errors[node] = error

    def _drop(self, node: str) -> None:
        shared = self._connections.pop(node, None)
        if shared is not None:
            self._pool.release(shared, is_spent=True)

    def _dial(self, host: SshHost, node: str) -> socket.socket | paramiko.Channel:
        if self._spec.jump is None:
            return open_socket(host, self._deadlines.connect_s)
        with self._jump_lock:
            jump = self._jump_host()
        try:
            return jump.open_channel(
                "direct-tcpip", (host.host, host.port), ("127.0.0.1", 0), timeout=self._deadlines.connect_s
            )
        except paramiko.ChannelException as error:
            raise jump_channel_error(node, error.code, error.text) from error
        except (paramiko.SSHException, EOFError, OSError) as error:
            if jump.is_active():  # the node timed out; the other nodes still need this connection
                raise jump_channel_error(node, paramiko.common.OPEN_FAILED_CONNECT_FAILED, error) from error
            jump.close()
            raise jump_unreachable(f"jump host {self._spec.jump.host}", error) from error

    def _jump_host(self) -> paramiko.Transport:
        jump = self._spec.jump
        if jump is None:
            raise ValueError("there is no jump host")
        if self._jump is not None and not self._jump.transport.is_active():
            broken, self._jump = self._jump, None
            self._pool.release(broken, is_spent=True)
        if self._jump is None:
            user, key = jump.user or self._spec.user, self._keys[1]
            dial = partial(open_socket, jump, self._deadlines.connect_s)
            where, deadlines = f"jump host {jump.host}", self._deadlines
            log_in = partial(connect, where, jump, user, key, dial, deadlines=deadlines, unreachable=jump_unreachable)
            self._jump = self._pool.acquire((jump, user, key.fingerprint), log_in)
        return self._jump.transport

    def _require_node(self, node: str) -> None:
        if node not in self._hosts:
            raise unknown_node(node, self._hosts)

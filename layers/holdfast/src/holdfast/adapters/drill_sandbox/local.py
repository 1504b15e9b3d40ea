"""A testbed of child processes that listen on loopback. Linux only."""

import re
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path

from holdfast.adapters.drill_sandbox.apiserver import ApiServerClient, configure_apiserver
from holdfast.adapters.drill_sandbox.base import Teardown
from holdfast.adapters.drill_sandbox.certificate import write_certificate
from holdfast.adapters.drill_sandbox.etcd import EtcdClient, etcd_flags, restore_flags
from holdfast.adapters.drill_sandbox.process import Deadline, Process, free_ports
from holdfast.adapters.drill_sandbox.workspace import Workspace
from holdfast.errors import DamagedError, TransientError

# Matches "etcd Version: 3.5.21", "etcdutl version: 3.5.21" and "Kubernetes v1.34.3".
_VERSION = re.compile(r"^(?:etcd\w* [Vv]ersion: |Kubernetes v)(\d+\.\d+\.\d+)", re.MULTILINE)
_PORT_ATTEMPTS = 3


class LocalTestbed:
    """Implements `Testbed` in a new directory below `parent`."""

    def __init__(self, parent: Path, timeout_s: float) -> None:
        self._deadline = Deadline(timeout_s)
        self._workspace = Workspace(parent)
        self._processes: list[Process] = []
        self._cleanup = ExitStack()
        self._etcd_port = 0

    @property
    def directory(self) -> Path:
        return self._workspace.path

    def seconds_left(self) -> float:
        return self._deadline.seconds_left()

    def version_of(self, program: Path) -> str | None:
        process = self._start(program, ["version" if program.name in ("etcdutl", "etcdctl") else "--version"])
        match = _VERSION.search(process.output) if self._wait_for_exit(process) == 0 else None
        return match[1] if match else None

    def restore(self, program: Path, snapshot: Path, *, token: str, bump: int) -> Sequence[str]:
        flags = restore_flags(token, bump)
        process = self._start(program, ["snapshot", "restore", str(snapshot), *flags])
        if self._wait_for_exit(process) != 0:
            raise DamagedError("drill_restore_failed", process.exit_reason())
        return flags

    def start_etcd(self, program: Path) -> EtcdClient:
        def start() -> EtcdClient:
            self._etcd_port, peer_port = free_ports(2)
            process = self._start(program, etcd_flags(self._etcd_port, peer_port))
            client = EtcdClient(process, self._etcd_port, self.directory, self._deadline)
            self._cleanup.callback(client.close)
            client.wait_until_ready()
            return client

        write_certificate(self.directory)
        return _retry_if_port_taken(start)

    def start_apiserver(self, program: Path, *, prefix: str, encryption_config: bytes | None) -> ApiServerClient:
        def start() -> ApiServerClient:
            (port,) = free_ports(1)
            flags = configure_apiserver(
                self.directory, port=port, etcd_port=self._etcd_port, prefix=prefix, encryption_config=encryption_config
            )
            client = ApiServerClient(self._start(program, flags), port, self.directory, self._deadline)
            client.wait_until_ready()
            return client

        return _retry_if_port_taken(start)

    def close(self) -> Teardown:
        try:
            self._cleanup.close()
        finally:
            removed = self._workspace.remove()
        log = "".join(f"==> {each.name} <==\n{each.output}\n" for each in self._processes)
        return Teardown(log.encode(), removed)

    def _start(self, program: Path, arguments: Sequence[str]) -> Process:
        process = Process(program, arguments, self.directory)
        self._cleanup.callback(process.kill)
        self._processes.append(process)
        return process

    def _wait_for_exit(self, process: Process) -> int:
        code = process.wait(self._deadline.seconds_left())
        if code is None:
            raise self._deadline.error()
        return code


def _retry_if_port_taken[T](start: Callable[[], T]) -> T:
    """Start a server. Until the server binds the port that `start` chose, any outgoing connection can take it."""
    for _ in range(_PORT_ATTEMPTS - 1):
        try:
            return start()
        except TransientError as error:
            if error.code != "drill_port_taken":
                raise
    return start()

"""One real node and each transport to it, for the transport contract tests."""

import itertools
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from builders.kubernetes_api import kubernetes_api
from builders.kubernetes_state import KubernetesApiServer
from builders.node import USER, Node
from builders.run_command import over_ssm
from builders.ssh_keys import client_key
from builders.stranger import Stranger
from builders.waiting import wait_for
from doubles.memory_transports import MemoryTransport
from holdfast.adapters.transports.base import Running, Transport
from holdfast.adapters.transports.kubernetes.transport import KubernetesNodes
from holdfast.adapters.transports.ssh.connection import SshDeadlines
from holdfast.adapters.transports.ssh.openssh import OpenSshNodes
from holdfast.adapters.transports.ssh.transport import SshNodes
from holdfast.adapters.transports.ssm.transport import MAX_SILENCE_S
from holdfast.adapters.transports.steps import STEPS_DIR, assignments
from holdfast.models.cluster import KubernetesTransport, SshTransport
from holdfast.models.command import Command, CommandResult
from holdfast_emulator.etcd_cluster import LocalEtcd

# A script that blocks until `TransportTarget.release` is called.
HOLD = "until [ -e /go ]; do sleep 0.1; done\n"
STREAM_OUTPUT = b"".join(b"%06d\n" % number for number in range(100_000))
STREAM_COMMAND = ("seq", "-f", "%06.0f", "0", "99999")
_NUMBERS = itertools.count()


@dataclass
class TransportTarget:
    """Node n1 and a means of reaching it.

    `transport` opens a new transport, as each function invocation would. `node` is None for the in-memory transport.
    """

    transport: Callable[[], Transport]
    node: Node | None
    release: Callable[[], None]
    reboot: Callable[[], None]
    start_count: Callable[[str], int]
    opened: list[Transport] = field(default_factory=list)

    def open(self) -> Transport:
        self.opened.append(self.transport())
        return self.opened[-1]

    def key(self, run: str = "") -> str:
        """Return a new, unique step key."""
        return f"{run or f'run-{next(_NUMBERS)}'}.snapshot.n1.{next(_NUMBERS)}"

    def counted_command(self, key: str, script: str = "") -> Command:
        """Return a command whose runs are counted by `start_count`."""
        return Command(f'echo "$key" >>/starts\n{script}', {"key": key})

    def finish(self, key: str, command: Command, handle: str = "", transport: Transport | None = None) -> CommandResult:
        connection = transport or self.open()

        def ended() -> CommandResult | None:
            nonlocal handle
            result = connection.run("n1", key, command, handle)
            if isinstance(result, CommandResult):
                return result
            handle = result.handle
            return None

        return wait_for(ended, f"the end of {key}")

    def start_step(self, key: str, command: Command) -> str:
        """Start a step, wait until its script is running, and return its handle."""
        connection, handle = self.open(), ""

        def has_started() -> bool:
            nonlocal handle
            result = connection.run("n1", key, command, handle)
            assert isinstance(result, Running), result
            handle = result.handle
            return self.node is None or self.step(key).joinpath("out").exists()

        wait_for(has_started, f"the start of {key}")
        return handle

    def step(self, key: str) -> Path:
        """Return the step's directory on the node."""
        assert self.node is not None
        return self.node.path(f"{STEPS_DIR}/{key}")


def ssh_spec(node: Node, jump: Node | None = None, user: str = USER) -> SshTransport:
    """Return an SSH transport with the host keys of the node and the jump host pinned."""
    host = {"host": "127.0.0.1", "port": node.ssh_port, "host_keys": node.fingerprints}
    fields: dict[str, Any] = {
        "kind": "ssh",
        "nodes": [{"name": node.name, **host}],
        "user": user,
        "credentials": "holdfast/test/ssh",
    }
    if jump is not None:
        fields["jump"] = {"host": "127.0.0.1", "port": jump.ssh_port, "host_keys": jump.fingerprints}
    return SshTransport.model_validate(fields)


SHORT_DEADLINES = SshDeadlines(connect_s=5, handshake_s=5, exchange_s=20)


def over_ssh(spec: SshTransport, deadlines: SshDeadlines = SHORT_DEADLINES) -> SshNodes:
    return SshNodes(spec, client_key(), client_key(), deadlines=deadlines)


def _target_for(
    node: Node, transport: Callable[[], Transport], *, on_reboot: Callable[[], None] = lambda: None
) -> TransportTarget:
    def reboot() -> None:
        node.reboot()
        on_reboot()

    def starts(key: str) -> int:
        path = node.path("/starts")
        return path.read_text().splitlines().count(key) if path.exists() else 0

    return TransportTarget(transport, node, lambda: node.path("/go").touch(), reboot, starts)


@contextmanager
def in_memory(folder: Path, etcd: LocalEtcd) -> Iterator[TransportTarget]:
    """Use the in-memory transport.

    Scripts run locally under sh when a step starts, and must write only to their own folder.
    """
    double: MemoryTransport
    released: list[bool] = []

    def release() -> None:
        released.append(True)
        double.finish_steps("n1")

    def program(_: str, command: Command) -> CommandResult:
        double.polls = 1_000_000 if HOLD in command.script and not released else 0
        work_dir = folder / f"step-{next(_NUMBERS)}"
        work_dir.mkdir()
        (work_dir / "secrets").write_text(assignments({k: v.get_secret_value() for k, v in command.secrets.items()}))
        text = assignments(command.values) + command.script.replace(HOLD, "").replace(">>/", ">>./")
        try:
            result = subprocess.run(
                ["sh"], input=text, cwd=work_dir, capture_output=True, text=True, timeout=command.timeout_s
            )
        except subprocess.TimeoutExpired:
            return CommandResult(124, "")
        progress_file = work_dir / "saying"
        double.last_lines["n1"] = progress_file.read_text().splitlines()[-1] if progress_file.exists() else ""
        return CommandResult(result.returncode, result.stdout, result.stderr.rstrip("\n"))

    port = etcd.members[0].client_port
    double = MemoryTransport(
        ["n1"], program, ports={("n1", port): ("127.0.0.1", port)}, streams={STREAM_COMMAND: STREAM_OUTPUT}
    )
    yield TransportTarget(
        lambda: double,
        None,
        release,
        lambda: double.reboot("n1"),
        lambda key: double.started.count(("n1", key)),
    )


@contextmanager
def by_ssh(node: Node) -> Iterator[TransportTarget]:
    yield _target_for(node, lambda: over_ssh(ssh_spec(node)))


@contextmanager
def by_own_ssh(folder: Path, node: Node) -> Iterator[TransportTarget]:
    fields = {
        "kind": "ssh",
        "user": USER,
        "own_ssh": True,
        "ssh_config": str(Stranger(folder, [node]).folder / "config"),
    }
    spec = SshTransport.model_validate(
        fields | {"nodes": [{"name": node.name, "host": "a.example", "alias": node.name}]}
    )
    yield _target_for(node, lambda: OpenSshNodes(spec, deadlines=SHORT_DEADLINES))


@contextmanager
def by_jump_host(node: Node, jump: Node) -> Iterator[TransportTarget]:
    yield _target_for(node, lambda: over_ssh(ssh_spec(node, jump)))


@contextmanager
def by_ssm(folder: Path, node: Node) -> Iterator[TransportTarget]:
    with over_ssm(folder, node, speed=10) as ssm:  # any faster, and a cancellation may run out of time

        def on_reboot() -> None:
            ssm.clock.now += MAX_SILENCE_S + 1

        yield _target_for(node, ssm.transport, on_reboot=on_reboot)


@contextmanager
def by_kubernetes(node: Node, etcd: LocalEtcd) -> Iterator[TransportTarget]:
    spec = KubernetesTransport(kind="kubernetes", credentials="holdfast/test/kubernetes", via="exec", image="busybox:1")
    with kubernetes_api(KubernetesApiServer(enter={"n1": node.enter()})) as server:
        server.add_etcd_pod("n1", etcd.endpoints[0])
        yield _target_for(node, lambda: KubernetesNodes(spec, server.access))

"""The running control-plane hosts of an OpenShift cluster, each with a real etcd member."""

import contextlib
import random
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import timedelta
from functools import cache
from pathlib import Path
from typing import Any

from doubles.openshift.layout import (
    LOCALHOST_KUBECONFIG,
    Release,
    Signers,
    certificates,
    etcd_secrets,
    revision_files,
    unrevisioned_files,
)
from doubles.openshift.machine import OpenShiftMachine
from doubles.openshift.pods import COMPONENTS, DATA, Host
from doubles.openshift.seed import FIRST_REVISION, seed_entries
from holdfast.adapters.etcd.base import EtcdDeadlines
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.errors import HoldfastError
from holdfast.models.credentials import EtcdTls
from holdfast_emulator.etcd_cluster import LocalEtcd
from holdfast_emulator.etcd_writer import EtcdWriter
from holdfast_emulator.machines.etcd_data import NewMember, restore_members
from holdfast_emulator.machines.waiting import wait_for
from holdfast_emulator.pki import KeyPair


@dataclass
class OpenShiftCluster:
    """A cluster.

    `nodes` are its hosts in order; a replacement is a new host. `secrets` are etcd's certificates by Secret name. `tls`
    is a client certificate from etcd's CA, for direct access to the members.
    """

    nodes: tuple[OpenShiftMachine, ...]
    release: Release
    signers: Signers
    secrets: dict[str, KeyPair]
    tls: EtcdTls
    folder: Path
    public_key: str
    options: dict[str, Any] = field(default_factory=dict)
    hosts_created: int = 0

    @property
    def hosts(self) -> tuple[Host, ...]:
        return tuple(node.host for node in self.nodes)

    @property
    def endpoints(self) -> tuple[str, ...]:
        return tuple(host.client_url for host in self.hosts)

    def node(self, name: str) -> OpenShiftMachine:
        return next(node for node in self.nodes if node.name == name)

    def client(self, *names: str) -> GrpcEtcdCluster:
        """Return a client for all members, or for those on the named hosts."""
        target = tuple(node.host.client_url for node in self.nodes if not names or node.name in names)
        return GrpcEtcdCluster(target, self.tls, deadlines=EtcdDeadlines(call_s=3.0))

    def writer(self, name: str = "") -> EtcdWriter:
        target = self.node(name).host.client_url if name else self.endpoints[0]
        return EtcdWriter(target, self.tls)

    def install(self, node: OpenShiftMachine, component: str, number: int, reason: str = "") -> None:
        """Install one revision on a host as the operator's installer does: resources first, then the manifest."""
        files, manifest = revision_files(self.release, self.signers, component, number, node.host, self.hosts, reason)
        if component == "etcd":
            files |= certificates(self.release, self.signers, self.secrets)
        if component == "kube-apiserver" and not node.path(LOCALHOST_KUBECONFIG).exists():
            files |= unrevisioned_files(self.signers, node.host)
        node.hosts = self.hosts
        node.put(files)
        if component == "etcd":
            node.install_scripts()
        node.write_manifest(component, manifest)

    def add_host(self) -> str:
        """Boot a freshly installed host and return its name, which is never reused."""
        network = self.hosts[0].address.rpartition(".")[0]
        (host,) = new_hosts(1, network=network, first=self.hosts_created)
        self.hosts_created += 1
        hosts = (*self.hosts, host)
        machine = OpenShiftMachine(
            self.folder, host, hosts, self.release, self.signers, self.public_key, joined=False, **self.options
        )
        machine.start()
        self.nodes = (*self.nodes, machine)
        return host.name

    def remove_host(self, name: str) -> None:
        """Remove the named host permanently, if it exists."""
        for node in self.nodes:
            if node.name == name:
                node.stop()
        self.nodes = tuple(node for node in self.nodes if node.name != name)

    def stop(self) -> None:
        for node in self.nodes:
            # A host that an operator booted has already died with that operator's thread.
            with contextlib.suppress(ProcessLookupError):
                node.stop()

    def wait_until_healthy(self, *, members: int = 0, within_s: float = 60) -> None:
        """Wait until `members` voters (default: one per host) agree on a leader."""
        wait_for(lambda: self._is_healthy(members or len(self.nodes)), "a healthy etcd on every host", within_s)

    def _is_healthy(self, members: int) -> bool:
        try:
            facts = self.client().facts()
        except HoldfastError:
            return False
        leaders = {status.leader_id for status in facts.statuses}
        voters = [each for each in facts.members if not each.is_learner]
        return len(facts.statuses) == len(voters) == members and len(leaders) == 1 and leaders != {"0"}


@contextmanager
def openshift_machines(
    folder: Path,
    public_key: str,
    version: str,
    members: int = 3,
    *,
    snapshot: bytes | None = None,
    encryption: bytes | None = None,
    components: tuple[str, ...] = COMPONENTS,
    platform: str = "AWS",
    age: timedelta = timedelta(days=9),
    **options: Any,
) -> Iterator[OpenShiftCluster]:
    """Start the hosts master-0, master-1, ... with static pods for `components`.

    etcd starts from the raw database `snapshot`, or empty. API objects appear to have been created `age` ago. Platform
    "None" has no Machine API. `options` go to OpenShiftMachine.
    """
    release, signers, hosts = Release(version), Signers(encryption), new_hosts(members)
    secrets: dict[str, KeyPair] = {}
    for host in hosts:
        secrets |= etcd_secrets(signers, host)
    nodes = tuple(OpenShiftMachine(folder, host, hosts, release, signers, public_key, **options) for host in hosts)
    client_pair = signers.etcd.issue_client()
    tls = EtcdTls.model_validate(
        {"ca": signers.etcd.certificate, "cert": client_pair.certificate, "key": client_pair.key}
    )
    cluster = OpenShiftCluster(nodes, release, signers, secrets, tls, folder, public_key, options, members)
    _restore(folder, nodes, snapshot or _empty_snapshot())
    for node in nodes:
        for component in components:
            cluster.install(node, component, FIRST_REVISION)
    with ExitStack() as stack:
        stack.callback(cluster.stop)
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_until_up()
        cluster.wait_until_healthy()
        objects = seed_entries(version, hosts, secrets, platform=platform, age=age, encrypted=encryption is not None)
        cluster.writer().put_many(objects)
        yield cluster


def new_hosts(members: int, *, network: str = "", first: int = 0) -> tuple[Host, ...]:
    """Give each host its own loopback address, so that all can use the standard ports."""
    network = network or f"127.{random.randint(16, 250)}.{random.randint(0, 255)}"
    return tuple(Host(f"master-{each}", f"{network}.{each + 1}") for each in range(first, first + members))


@cache
def _empty_snapshot() -> bytes:
    """Return a snapshot of an empty etcd."""
    with (
        tempfile.TemporaryDirectory() as folder,
        LocalEtcd.start(Path(folder), members=1) as etcd,
        etcd.client().snapshot(etcd.endpoints[0]) as stream,
    ):
        return b"".join(stream)


def _restore(folder: Path, nodes: tuple[OpenShiftMachine, ...], snapshot: bytes) -> None:
    restore_members(folder, snapshot, [NewMember(node.name, node.host.peer_url, node.path(DATA)) for node in nodes])

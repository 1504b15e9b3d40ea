"""The control-plane machines of a kubeadm test cluster, each with its own address and a real etcd.

The kubelet, crictl, ctr, systemctl (programs/) and the optional API server (apiserver/) are stand-ins. Manifests,
certificates and data directories match a real node's.
"""

import os
import random
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal

from holdfast.models.credentials import EtcdTls
from holdfast_emulator.machines.etcd_data import NewMember, restore_members
from holdfast_emulator.machines.kubeadm_files import (
    API_PORT,
    ENCRYPTION,
    KUBELET_CLIENT,
    KUBELET_CLIENT_DATED,
    KUBELET_CONFIG,
    MANIFESTS,
    OPERATOR_CLIENT,
    Authorities,
    Member,
    apiserver_manifest,
    controller_manifests,
    encryption_config,
    etcd_manifest,
    images,
    kubeconfigs,
    kubelet_client,
    kubelet_files,
    operator_client,
    pki,
)
from holdfast_emulator.machines.machine import Machine
from holdfast_emulator.machines.members import EtcdAccessMixin
from holdfast_emulator.machines.waiting import wait_for

DATA = "/var/lib/etcd"
_PROGRAMS = Path(__file__).with_name("programs")
_MANIFEST = f"{MANIFESTS}/etcd.yaml"
_MOVED_MANIFEST = "/etc/kubernetes/etcd.yaml"
_FAULTY_NSENTER = '#!/bin/sh\n! grep -qsx silent /run/crictl.fault && exec /usr/bin/nsenter "$@"\n'
# The libraries prepended to each program.
_LIBRARIES = {"kubelet": ("runtime", "heartbeat"), "crictl": ("runtime",), "ctr": ("runtime",)}


def program(name: str) -> str:
    """Return the full text of a stand-in from programs/."""
    return "#!/bin/sh\n" + "".join((_PROGRAMS / f"{part}.sh").read_text() for part in (*_LIBRARIES.get(name, ()), name))


class KubeadmMachine(Machine):
    """A kubeadm node that runs `member`.

    `encryption_key` encrypts Secrets at rest, if set. The node has the API server's image only if `api` is set.
    """

    def __init__(
        self,
        folder: Path,
        member: Member,
        authorities: Authorities,
        public_key: str,
        *,
        encryption_key: bytes | None = None,
        api: bool = False,
        **options: Any,
    ) -> None:
        super().__init__(folder, member.name, public_key, address=member.address, **options)
        self.member = member
        self.encryption_key = encryption_key
        files = pki(authorities, self.name, self.address) | kubelet_files()
        files |= kubeconfigs(authorities, self.name, self.address) | controller_manifests()
        files[OPERATOR_CLIENT] = operator_client(authorities)
        files[KUBELET_CLIENT_DATED] = kubelet_client(authorities, self.name)
        files[f"{MANIFESTS}/kube-apiserver.yaml"] = apiserver_manifest(member, encryption=encryption_key is not None)
        if encryption_key is not None:
            files[ENCRYPTION] = encryption_config(encryption_key)
        for path, text in files.items():
            self.write(path, text, mode=0o644 if path.endswith((".crt", "config.yaml", ".env")) else 0o600)
        self.path(KUBELET_CLIENT).symlink_to(KUBELET_CLIENT_DATED)
        self._add_programs(api)

    @property
    def endpoint(self) -> str:
        return self.member.endpoint

    @property
    def api_url(self) -> str:
        return f"https://{self.address}:{API_PORT}"

    def start_etcd(self) -> None:
        """Undo `stop_etcd` by moving the manifest back."""
        self.run("mv", _MOVED_MANIFEST, _MANIFEST)

    def stop_etcd(self) -> None:
        """Move etcd's manifest away and wait for its container to stop."""
        self.run("mv", _MANIFEST, _MOVED_MANIFEST)
        wait_for(lambda: not self.runs("etcd"), f"etcd to stop on {self.name}", 10)

    def runs(self, container: str) -> bool:
        """Return whether the kubelet considers the container running."""
        return self.path(f"/run/containers/{container}").exists()

    def break_crictl(self, how: Literal["silent", "down", ""]) -> None:
        """Inject a fault until the next boot.

        "silent": exec succeeds but does nothing. "down": the runtime is unreachable, even for ctr. "" clears the fault.
        """
        self.write("/run/crictl.fault", how)
        # Holdfast uses exec only if nsenter fails, so the fault has to cover both.
        self.write("/usr/local/bin/nsenter", _FAULTY_NSENTER, mode=0o755)

    def _add_programs(self, api: bool) -> None:
        for name in (*_LIBRARIES, "systemctl", "journalctl"):
            self.write(f"/usr/local/bin/{name}", program(name), mode=0o755)
        present = [image for name, image in images().items() if api or name != "kube-apiserver"]
        self.write("/var/lib/images", "".join(f"{image}\n" for image in present))
        register = " --register-node" if api else ""
        kubelet = f"/usr/local/bin/kubelet --config={KUBELET_CONFIG} --node-ip={self.address}{register}"
        self.write("/etc/boot.d/kubelet", f"#!/bin/sh\nexec {kubelet}\n", mode=0o755)


@dataclass(frozen=True)
class KubeadmCluster(EtcdAccessMixin):
    nodes: tuple[KubeadmMachine, ...]
    authorities: Authorities
    tls: EtcdTls

    def node(self, name: str) -> KubeadmMachine:
        return next(node for node in self.nodes if node.name == name)


@contextmanager
def kubeadm_machines(
    folder: Path,
    snapshot: bytes,
    public_key: str,
    members: int = 3,
    *,
    encryption: bool = False,
    **options: Any,
) -> Iterator[KubeadmCluster]:
    """Start the nodes n1, n2, ... from the raw database `snapshot`. `options` go to KubeadmMachine."""
    authorities = Authorities()
    key = os.urandom(32) if encryption else None
    nodes = tuple(
        KubeadmMachine(folder, member, authorities, public_key, encryption_key=key, **options)
        for member in _members(members)
    )
    _restore(folder, nodes, snapshot)
    client = authorities.etcd.issue_client()
    tls = EtcdTls.model_validate({"ca": authorities.etcd.certificate, "cert": client.certificate, "key": client.key})
    cluster = KubeadmCluster(nodes, authorities, tls)
    with ExitStack() as cleanup:
        for node in nodes:
            cleanup.callback(node.stop)
            node.launch()
        for node in nodes:
            node.wait_until_up()
        cluster.wait_until_healthy()
        yield cluster


def _members(count: int) -> list[Member]:
    """Give each member its own loopback address, so that all can use the standard ports."""
    network = f"127.{random.randint(16, 250)}.{random.randint(0, 255)}"  # noqa: S311 - not a secret
    return [Member(f"n{each + 1}", f"{network}.{each + 1}") for each in range(count)]


def _restore(folder: Path, nodes: tuple[KubeadmMachine, ...], snapshot: bytes) -> None:
    """Restore each member's data directory from the snapshot, and write its manifest as kubeadm would."""
    members = [NewMember(node.member.name, node.member.peer_url, node.path(DATA)) for node in nodes]
    initial_cluster = restore_members(folder, snapshot, members)
    for node in nodes:
        node.write(_MANIFEST, etcd_manifest(node.member, initial_cluster), mode=0o600)

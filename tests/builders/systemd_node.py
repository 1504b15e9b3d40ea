"""Clusters whose etcd runs under systemd, laid out as Kubespray, etcdadm or an administrator would.

The file names and settings follow Kubespray's roles/etcd and etcdadm's constants/constants.go. With both, etcd has no
flags at all.
"""

import random
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

import yaml

from builders.kubeadm_node import DATA, KubeadmCluster, KubeadmNode
from builders.node import require_nodes
from builders.node_services import spec_over_ssh
from builders.real_etcd import small_snapshot
from builders.restore_scene import RestoreScene, scene_with_backup, shorten_sleeps
from builders.s3_server import s3_server
from builders.ssh_keys import CLIENT
from holdfast.models.credentials import EtcdTls
from holdfast_emulator.machines.etcd_data import NewMember, restore_members
from holdfast_emulator.machines.kubeadm_files import MANIFESTS, PKI, Authorities, Member

Installer = Literal["kubespray", "etcdadm", "flags"]

UNITS = "/etc/systemd/system"
KUBESPRAY_PKI = "/etc/ssl/etcd/ssl"
EVENTS_PORT = 2383
_UNIT = "[Service]\nType=notify\n{settings}\nRestart=always\n\n[Install]\nWantedBy=multi-user.target\n"
# Gives the process the cgroup that systemd would, and the timing of a single-host test cluster.
_ETCD = """#!/bin/sh
case ${ETCD_NAME:-} in *-events) unit=etcd-events ;; *) unit=etcd ;; esac
echo "0::/system.slice/$unit.service" >/run/$unit.cgroup
mount --bind /run/$unit.cgroup /proc/$$/cgroup
export ETCD_UNSAFE_NO_FSYNC=true ETCD_HEARTBEAT_INTERVAL=250 ETCD_ELECTION_TIMEOUT=1250 GOMAXPROCS=1 GOGC=400
exec /opt/etcd/etcd "$@"
"""
_START_ENABLED_UNITS = f"""#!/bin/sh
for unit in {UNITS}/multi-user.target.wants/*; do [ ! -e "$unit" ] || systemctl start "${{unit##*/}}"; done
"""


@dataclass(frozen=True)
class SystemdCluster(KubeadmCluster):
    """`nodes` run etcd. `machines` also includes the control-plane nodes that do not."""

    machines: tuple[KubeadmNode, ...] = ()

    def replace_machine(self, node: KubeadmNode) -> None:
        """Turn the node into a new machine that has only the programs."""
        node.stop()
        for pattern in ("etc/kubernetes", "etc/ssl/etcd", "etc/etcd*", "etc/systemd", "var/lib/etcd*"):
            for path in node.root.glob(pattern):
                shutil.rmtree(path) if path.is_dir() else path.unlink()
        node.start()

    def other_machine(self, folder: Path, number: int) -> KubeadmNode:
        """Start a machine with another name and address, which has only Kubespray's programs."""
        address = f"{self.nodes[0].address.rpartition('.')[0]}.{number}"
        node = KubeadmNode(folder, Member(f"m{number}", address), self.authorities, CLIENT.public, api=True)
        _install_programs(node, "kubespray")
        shorten_sleeps([node])
        self.replace_machine(node)
        return node


@dataclass(frozen=True)
class _Certificates:
    """The paths of a node's files. Each pair is a certificate and its key."""

    ca: tuple[str, str]
    member: tuple[str, str]
    client: tuple[str, str]


def _certificates(installer: Installer, host: str) -> _Certificates:
    if installer == "kubespray":
        stems = (f"{KUBESPRAY_PKI}/{name}" for name in ("ca", f"member-{host}", f"node-{host}"))
        return _Certificates(*((f"{stem}.pem", f"{stem}-key.pem") for stem in stems))
    stems = (f"/etc/etcd/pki/{name}" for name in ("ca", "server", "apiserver-etcd-client"))
    return _Certificates(*((f"{stem}.crt", f"{stem}.key") for stem in stems))


def _member_name(node: KubeadmNode) -> str:
    return f"etcd{node.name[1:]}"


def _settings(node: KubeadmNode, members: list[KubeadmNode], paths: _Certificates, *, events: bool) -> dict[str, str]:
    suffix, client, peer = ("-events", EVENTS_PORT, 2382) if events else ("", 2379, 2380)
    settings = {"name": _member_name(node) + suffix, "data-dir": DATA + suffix}
    settings |= dict.fromkeys(("advertise-client-urls", "listen-client-urls"), f"https://{node.address}:{client}")
    settings |= dict.fromkeys(("initial-advertise-peer-urls", "listen-peer-urls"), f"https://{node.address}:{peer}")
    settings["initial-cluster"] = ",".join(f"{_member_name(m)}{suffix}=https://{m.address}:{peer}" for m in members)
    settings["initial-cluster-state"] = "new"
    for side in ("", "peer-"):
        settings |= {f"{side}cert-file": paths.member[0], f"{side}key-file": paths.member[1]}
        settings |= {f"{side}trusted-ca-file": paths.ca[0], f"{side}client-cert-auth": "true"}
    return settings


def _install_unit(node: KubeadmNode, installer: Installer, unit: str, settings: dict[str, str]) -> None:
    if installer == "flags":
        service = " \\\n  ".join(["ExecStart=/opt/bin/etcd", *(f"--{name}={text}" for name, text in settings.items())])
    else:
        file, folder = (
            (f"/etc/{unit}.env", "/usr/local") if installer == "kubespray" else ("/etc/etcd/etcd.env", "/opt")
        )
        node.write(file, "".join(f"ETCD_{name.upper().replace('-', '_')}={text}\n" for name, text in settings.items()))
        service = f"EnvironmentFile={file}\nExecStart={folder}/bin/etcd"
    node.write(f"{UNITS}/{unit}.service", _UNIT.format(settings=service))
    link = node.path(f"{UNITS}/multi-user.target.wants/{unit}.service")
    link.parent.mkdir(exist_ok=True)
    link.symlink_to(f"{UNITS}/{unit}.service")


def _install_programs(node: KubeadmNode, installer: Installer) -> None:
    folder = "/usr/local/bin" if installer == "kubespray" else "/opt/bin"
    node.write(f"{folder}/etcd", _ETCD, mode=0o755)
    for name in ("etcdctl", "etcdutl"):
        node.path(f"{folder}/{name}").symlink_to(f"/opt/etcd/{name}")
    node.write("/etc/boot.d/systemd", _START_ENABLED_UNITS, mode=0o755)


def _move_certificates(node: KubeadmNode, paths: _Certificates) -> None:
    """Move kubeadm's etcd certificates to where the installer keeps them."""
    for stem, pair in (("etcd/ca", paths.ca), ("etcd/server", paths.member), ("apiserver-etcd-client", paths.client)):
        for extension, path in zip(("crt", "key"), pair, strict=True):
            node.path(path).parent.mkdir(parents=True, exist_ok=True)
            node.path(f"{PKI}/{stem}.{extension}").rename(node.path(path))
    shutil.rmtree(node.path(f"{PKI}/etcd"))


def _add_flags(node: KubeadmNode, container: str, flags: dict[str, str], mount: str) -> None:
    manifest = node.path(f"{MANIFESTS}/{container}.yaml")
    pod = yaml.safe_load(manifest.read_text())
    (spec,) = pod["spec"]["containers"]
    spec["command"] = [word for word in spec["command"] if word.partition("=")[0].lstrip("-") not in flags]
    spec["command"] += [f"--{name}={value}" for name, value in flags.items()]
    spec["volumeMounts"].append({"mountPath": mount, "name": "added"})
    pod["spec"]["volumes"].append({"hostPath": {"path": mount}, "name": "added"})
    manifest.write_text(yaml.safe_dump(pod, width=1000))


def _configure_api(node: KubeadmNode, members: list[KubeadmNode], paths: _Certificates, *, events: bool) -> None:
    flags = {"etcd-cafile": paths.ca[0], "etcd-certfile": paths.client[0], "etcd-keyfile": paths.client[1]}
    flags["etcd-servers"] = ",".join(each.endpoint for each in members)
    if events:
        flags["etcd-servers-overrides"] = "/events#" + ";".join(f"https://{m.address}:{EVENTS_PORT}" for m in members)
    _add_flags(node, "kube-apiserver", flags, paths.ca[0].rpartition("/")[0])


def _add_kubespray_files(node: KubeadmNode) -> None:
    node.path(PKI).rename(node.path("/etc/kubernetes/ssl"))
    node.path(PKI).symlink_to("ssl")
    scheduler = "/etc/kubernetes/kubescheduler-config.yaml"
    node.write(scheduler, "kind: KubeSchedulerConfiguration\n")
    _add_flags(node, "kube-scheduler", {"config": scheduler}, scheduler)
    node.write("/etc/kubernetes/kubeadm-config.yaml", "kind: ClusterConfiguration\n")
    node.write("/etc/kubernetes/kubelet.env", 'KUBE_LOG_LEVEL="--v=2"\n')
    service = "EnvironmentFile=-/etc/kubernetes/kubelet.env\nExecStart=/usr/local/bin/kubelet $KUBE_LOG_LEVEL"
    node.write(f"{UNITS}/kubelet.service", _UNIT.format(settings=service))


@contextmanager
def systemd_scene(folder: Path, installer: Installer, *, events: bool = False) -> Iterator[RestoreScene]:
    """Start three members, and take a backup.

    With Kubespray, they run on the control-plane nodes n1, n2 and n3. Otherwise they run on e1, e2 and e3, which have
    nothing of Kubernetes, and n1 is the control plane. `events` adds Kubespray's second etcd.
    """
    require_nodes()
    authorities, network = Authorities(), f"127.{random.randint(16, 250)}.{random.randint(0, 255)}"
    names = ("n1", "n2", "n3") if installer == "kubespray" else ("e1", "e2", "e3", "n1")
    machines = [
        KubeadmNode(folder, Member(name, f"{network}.{number}"), authorities, CLIENT.public, api=True)
        for number, name in enumerate(names, start=1)
    ]
    members = machines[:3]
    data = [NewMember(_member_name(node), node.member.peer_url, node.path(DATA)) for node in members]
    restore_members(folder, small_snapshot(), data)
    for node in machines:
        paths = _certificates(installer, node.name)
        _move_certificates(node, paths)
        if node in members:
            _install_programs(node, installer)
            _install_unit(node, installer, "etcd", _settings(node, members, paths, events=False))
        if events:
            _install_unit(node, installer, "etcd-events", _settings(node, members, paths, events=True))
        if node.name.startswith("n"):
            _configure_api(node, members, paths, events=events)
        else:
            shutil.rmtree(node.path("/etc/kubernetes"))
            shutil.rmtree(node.path("/var/lib/kubelet"))
            node.path("/etc/boot.d/kubelet").unlink()
        if installer == "kubespray":
            _add_kubespray_files(node)
    shorten_sleeps(machines)
    client = authorities.etcd.issue_client()
    tls = EtcdTls.model_validate({"ca": authorities.etcd.certificate, "cert": client.certificate, "key": client.key})
    cluster = SystemdCluster(tuple(members), authorities, tls, tuple(machines))
    with ExitStack() as stack:
        for node in machines:
            stack.callback(node.stop)
            node.launch()
        for node in machines:
            node.wait_until_up()
        cluster.wait_until_healthy()
        for node in members if events else ():  # Kubespray rewrites the settings once the cluster is up
            node.run("sh", "-c", f"until [ -d {DATA}-events/member/wal ]; do sleep 1; done")
            node.run("sed", "-i", "s/STATE=new/STATE=existing/", "/etc/etcd.env", "/etc/etcd-events.env")
        url = stack.enter_context(s3_server())
        yield stack.enter_context(scene_with_backup(RestoreScene, cluster, spec_over_ssh("kubeadm", machines), url))

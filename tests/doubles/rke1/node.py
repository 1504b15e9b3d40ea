"""RKE1 nodes with the roles etcd and controlplane, each with a real etcd member."""

import random
import shutil
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from doubles.rke1.state import STATE_SECRET_KEY, as_secret, etcd_image, rke_state
from holdfast.errors import HoldfastError
from holdfast.models.credentials import EtcdTls
from holdfast_emulator.machines.etcd_data import NewMember, restore_members
from holdfast_emulator.machines.kubeadm import program
from holdfast_emulator.machines.machine import Machine
from holdfast_emulator.machines.members import EtcdAccessMixin
from holdfast_emulator.machines.waiting import wait_for
from holdfast_emulator.pki import CertificateAuthority, issue_ca

SSL = "/etc/kubernetes/ssl"
DATA, CONTAINER_DATA = "/var/lib/etcd", "/var/lib/rancher/etcd"  # on the host, and in etcd's container
_HERE = Path(__file__).parent
_PROGRAMS = "/opt/rke"  # the containers' programs, except etcd
_KUBERNETES_IMAGE = "rancher/hyperkube:v1.26.8-rancher1"
_ENCRYPTION = """kind: EncryptionConfiguration
apiVersion: apiserver.config.k8s.io/v1
resources:
- resources: [secrets]
  providers:
  - aescbc: {keys: [{name: aescbckey, secret: c2VjcmV0}]}
"""
# A container's PID 1 ignores signals unless it handles them.
_API_SERVER = """#!/bin/sh
trap 'kill $!; exit' TERM
shift
env -i PYTHONHOME=/opt/python PYTHONPATH=/opt/holdfast LD_LIBRARY_PATH=/opt/python/lib \\
	/opt/python/bin/python3.[0-9]*[0-9] -S -B -m holdfast_emulator.machines.apiserver "$@" &
wait
"""
_SLEEP = "#!/bin/sh\ntrap 'kill $!; exit' TERM\n/usr/bin/sleep infinity &\nwait\n"
# Two images: one with only etcd, like the real one, and one that uses the node's own programs.
_IMAGES = f"""set -e
new=$(mktemp -d)
mkdir -p "$new/etcd/usr/local/bin" "$new/etcd/tmp" "$new/kubernetes/usr" "$new/kubernetes/tmp"
cp /opt/etcd/* "$new/etcd/usr/local/bin"
for each in $(ldd /opt/etcd/etcd 2>/dev/null | grep -o '/[^ ]*'); do
	mkdir -p "$new/etcd${{each%/*}}" && cp "$each" "$new/etcd$each"
done
for each in bin sbin lib lib64; do ln -s "usr/$each" "$new/kubernetes/$each"; done
tar -C "$new/etcd" -c . | docker import - "$etcd_image"
tar -C "$new/kubernetes" -c . | docker import - {_KUBERNETES_IMAGE}
rm -r "$new"
"""
_STATE = "{{.State.Running}} {{.HostConfig.RestartPolicy.Name}}:{{.HostConfig.RestartPolicy.MaximumRetryCount}}"
CONTAINERS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet")


class RkeNode(Machine):
    """A node. `docker` is the folder with a real Docker's programs, or None to use the double."""

    def __init__(self, folder: Path, name: str, address: str, public_key: str, docker: Path | None) -> None:
        super().__init__(folder, name, public_key, address=address)
        self.endpoint = f"https://{address}:2379"
        self.member = NewMember(f"etcd-{name}", f"https://{address}:2380", self.path(DATA))
        self.certificate = f"kube-etcd-{address.replace('.', '-')}"
        flags = "" if docker is None else " --bridge=none --iptables=false --ip6tables=false"
        self.write("/etc/boot.d/docker", f"#!/bin/sh\nexec /usr/local/bin/dockerd{flags}\n", mode=0o755)
        if docker is None:
            for each in ("docker", "dockerd"):
                self.write(f"/usr/local/bin/{each}", (_HERE / f"{each}.sh").read_text(), mode=0o755)
        else:
            # Omit ctr: it would wait ten seconds for containerd's socket, which Docker keeps elsewhere.
            without = shutil.ignore_patterns("ctr")
            shutil.copytree(docker, self.path("/usr/local/bin"), dirs_exist_ok=True, ignore=without)

    def install(self, authority: CertificateAuthority) -> None:
        """Write the node's files, as RKE1 does."""
        pairs = {
            self.certificate: authority.issue_member(self.name, address=self.address),
            "kube-apiserver": authority.issue_member("kube-apiserver", address=self.address),
            "kube-node": authority.issue_client("system:node", group="system:nodes"),
        }
        files = {
            f"{SSL}/kube-ca.pem": authority.certificate,
            f"{SSL}/encryption.yaml": _ENCRYPTION,
            "/etc/kubernetes/audit-policy.yaml": "kind: Policy\n",
        }
        for name, pair in pairs.items():
            files |= {f"{SSL}/{name}.pem": pair.certificate, f"{SSL}/{name}-key.pem": pair.key}
        for path, text in files.items():
            self.write(path, text, mode=0o600)
        # A process is named after the file that it was started from.
        programs = dict.fromkeys(CONTAINERS[2:5], _SLEEP)
        programs |= {"kube-apiserver": _API_SERVER, "kubelet": program("heartbeat") + _heartbeat(self)}
        for name, text in programs.items():
            self.write(f"{_PROGRAMS}/{name}", text, mode=0o755)

    def run_containers(self, initial_cluster: str, etcd_servers: str) -> None:
        """Start the containers, as RKE1 does."""
        wait_for(self._docker_is_up, f"Docker on {self.name}", 30)
        self.run("sh", text=f"etcd_image={etcd_image()}\n{_IMAGES}")
        kubernetes = ("-v", "/etc/kubernetes:/etc/kubernetes")
        variables = {
            "ETCDCTL_API": "3",
            "ETCDCTL_CACERT": f"{SSL}/kube-ca.pem",
            "ETCDCTL_CERT": f"{SSL}/{self.certificate}.pem",
            "ETCDCTL_KEY": f"{SSL}/{self.certificate}-key.pem",
            "ETCDCTL_ENDPOINTS": "https://127.0.0.1:2379",
            # Settings for a single-host test cluster.
            "GOMAXPROCS": "1",
            "GOGC": "400",
            "ETCD_UNSAFE_NO_FSYNC": "true",
            "ETCD_HEARTBEAT_INTERVAL": "250",
            "ETCD_ELECTION_TIMEOUT": "1250",
        }
        flags = ("--client-cert-auth", "--peer-client-cert-auth", *_arguments(_etcd_flags(self, initial_cluster)))
        env_flags = [word for name, value in variables.items() for word in ("-e", f"{name}={value}")]
        data = ("-v", f"{DATA}:{CONTAINER_DATA}")
        self._run_container("etcd", *env_flags, *data, *kubernetes, etcd_image(), "/usr/local/bin/etcd", *flags)
        shared = (*kubernetes, "-v", "/usr:/usr:ro", "-v", "/opt:/opt:ro", _KUBERNETES_IMAGE)
        server = ("kube-apiserver", *_arguments(_api_server_flags(self, etcd_servers)))
        self._run_container("kube-apiserver", *shared, f"{_PROGRAMS}/kube-apiserver", *server)
        for name in CONTAINERS[2:5]:
            self._run_container(name, *shared, f"{_PROGRAMS}/{name}")
        self._run_container(
            "kubelet", "--pid", "host", *shared, f"{_PROGRAMS}/kubelet", f"--hostname-override={self.name}"
        )

    def containers(self) -> dict[str, str]:
        """Return whether each container is running, and its restart policy: "true always:0"."""
        return {name: self.run("docker", "inspect", "--format", _STATE, name).strip() for name in CONTAINERS}

    def remove_containers(self) -> None:
        """Remove the containers. Their cgroups belong to the host, and would outlive a powered-off node."""
        with suppress(HoldfastError):
            self.run("docker", "rm", "-f", *CONTAINERS)

    def runs(self, container: str) -> bool:
        """Return whether the container is running. False while Docker itself is not up yet."""
        return self._docker_is_up() and self.containers()[container].startswith("true ")

    def _run_container(self, name: str, *arguments: str) -> None:
        self.run("docker", "run", "-d", "--name", name, "--restart", "always", "--network", "host", *arguments)

    def _docker_is_up(self) -> bool:
        try:
            self.run("docker", "ps", "-q")
        except HoldfastError:
            return False
        return True


def _arguments(settings: Mapping[str, str]) -> tuple[str, ...]:
    return tuple(f"--{name}={value}" for name, value in settings.items())


def _etcd_flags(node: RkeNode, initial: str) -> dict[str, str]:
    return {
        "name": node.member.name,
        "data-dir": f"{CONTAINER_DATA}/",
        "listen-client-urls": node.endpoint,
        "advertise-client-urls": node.endpoint,
        "listen-peer-urls": node.member.peer_url,
        "initial-advertise-peer-urls": node.member.peer_url,
        "initial-cluster": initial,
        "initial-cluster-token": "etcd-cluster-1",
        "initial-cluster-state": "new",
        **{f"{prefix}trusted-ca-file": f"{SSL}/kube-ca.pem" for prefix in ("", "peer-")},
        **{f"{prefix}cert-file": f"{SSL}/{node.certificate}.pem" for prefix in ("", "peer-")},
        **{f"{prefix}key-file": f"{SSL}/{node.certificate}-key.pem" for prefix in ("", "peer-")},
    }


def _api_server_flags(node: RkeNode, etcd_servers: str) -> dict[str, str]:
    return {
        "etcd-servers": etcd_servers,
        "etcd-cafile": f"{SSL}/kube-ca.pem",
        "etcd-certfile": f"{SSL}/kube-node.pem",
        "etcd-keyfile": f"{SSL}/kube-node-key.pem",
        "client-ca-file": f"{SSL}/kube-ca.pem",
        "tls-cert-file": f"{SSL}/kube-apiserver.pem",
        "tls-private-key-file": f"{SSL}/kube-apiserver-key.pem",
        "advertise-address": node.address,
        "secure-port": "6443",
        "encryption-provider-config": f"{SSL}/encryption.yaml",
    }


def _heartbeat(node: RkeNode) -> str:
    return f"""trap exit TERM
ip={node.address} api=https://{node.address}:6443
api_ca={SSL}/kube-ca.pem api_cert={SSL}/kube-node.pem api_key={SSL}/kube-node-key.pem
renew
"""


@dataclass
class RkeCluster(EtcdAccessMixin):
    nodes: tuple[RkeNode, ...]
    tls: EtcdTls
    state: dict[str, Any]


def _hosts(folder: Path, public_key: str, count: int, docker: Path | None = None) -> tuple[RkeNode, ...]:
    """Create the powered-off nodes r1, r2, ... in their own subnet, with Docker but no containers."""
    network = f"127.{random.randint(16, 250)}.{random.randint(0, 255)}"
    numbers = range(1, count + 1)
    return tuple(RkeNode(folder, f"r{each}", f"{network}.{each}", public_key, docker) for each in numbers)


@contextmanager
def new_hosts(folder: Path, count: int) -> Iterator[tuple[RkeNode, ...]]:
    """Start nodes that have only the Docker double installed."""
    nodes = _hosts(folder, "", count)
    with ExitStack() as stack:
        for node in nodes:
            stack.callback(node.stop)
            node.launch()
        for node in nodes:
            node.wait_until_up()
        yield nodes


@contextmanager
def rke_cluster(
    folder: Path, snapshot: bytes, public_key: str, members: int = 3, *, docker: Path | None = None
) -> Iterator[RkeCluster]:
    """Start the nodes r1, r2, ... from the raw database `snapshot`. `docker` goes to RkeNode."""
    nodes = _hosts(folder, public_key, members, docker)
    authority = issue_ca("kube-ca")
    initial = restore_members(folder, snapshot, [node.member for node in nodes])
    client_pair = authority.issue_client()
    tls = EtcdTls.model_validate({"ca": authority.certificate, "cert": client_pair.certificate, "key": client_pair.key})
    cluster = RkeCluster(nodes, tls, rke_state(authority, [node.address for node in nodes]))
    with ExitStack() as stack:
        for node in nodes:
            node.install(authority)
            stack.callback(node.stop)
            if docker:
                stack.callback(node.remove_containers)
            node.launch()
        for node in nodes:
            node.wait_until_up()
            node.run_containers(initial, ",".join(cluster.endpoints))
        cluster.wait_until_healthy()
        cluster.writer().put_many([(STATE_SECRET_KEY.encode(), as_secret(cluster.state))])
        yield cluster

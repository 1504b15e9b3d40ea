"""A real kubeadm cluster of KubernetesNodes, with stacked etcd.

`make test-rest` fetches the programs (.ci/kubernetes.sh, .ci/docker.sh, .ci/newest_etcd.sh). No image registry is used.
"""

import json
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path
from typing import Any

from builders.node import why_no_nodes
from holdfast.errors import HoldfastError
from holdfast_emulator.machines.waiting import wait_for
from lab.image_store import install_store, save_store
from lab.network import Namespace, Relay, Switch
from lab.node import HOST_CGROUPS, REGISTRY, SOCKET, KubernetesNode
from lab.release import IMAGES, RELEASE, TOOLS, Release

API_PORT = 6443
_RUNTIME = tuple(TOOLS / "docker" / name for name in ("containerd", "containerd-shim-runc-v2", "ctr", "runc"))
_WORKER = re.compile(r"w\d+")
_TOKEN, _KEY = "abcdef.0123456789abcdef", "0123456789abcdef" * 4  # for short-lived test clusters
# The cluster shares its cores with other tests.
_TIMEOUT_S = 300


def why_no_kubernetes() -> str:
    """Return why a real Kubernetes cannot run here, or "" if it can."""
    if reason := why_no_nodes() or HOST_CGROUPS.why_unusable() or _why_no_network():
        return reason
    programs = (*RELEASE.node_programs, *_RUNTIME, RELEASE.etcd / "etcd")
    missing = next((each for each in programs if not each.exists()), None)
    return f"no real Kubernetes here: {missing} is missing; run `make test-rest` to fetch it" if missing else ""


@cache
def _why_no_network() -> str:
    script = "ip link add br0 type bridge && ip link add one type veth peer name other"
    result = subprocess.run(["unshare", "--net", "sh", "-c", script], capture_output=True, text=True, check=False)
    return f"a real Kubernetes needs a network of its own: {result.stderr.strip()}" if result.returncode else ""


class Site:
    """A network with a load balancer at `endpoint`, on which machines come and go. They stop when `stack` closes.

    The host's loopback `ports` are reachable on each machine, and the load balancer at `api_port` on the host.
    """

    def __init__(self, stack: ExitStack, folder: Path, ports: tuple[int, ...] = ()) -> None:
        self.release = RELEASE  # of the machines that boot next
        self.before_boot: Callable[[KubernetesNode], None] = lambda _: None
        self._stack, self._folder, self._ports = stack, folder, ports
        self._switch, self._host = Switch(), Namespace()
        stack.callback(self._host.close)
        stack.callback(self._switch.close)
        self._networks: dict[int, Namespace] = {}
        self._servers: list[tuple[str, int]] = []
        self.endpoint = self.load_balancer(self._switch.address)
        self.api_port = stack.enter_context(Relay(self._host, ("127.0.0.1", 0), self._switch, self._servers)).port

    def load_balancer(self, address: str) -> str:
        """Start one at an address of the network, and return its HOST:PORT."""
        with self._switch.entered():
            self._switch.ip("address", "replace", f"{address}/24", "dev", "br0")
        self._stack.enter_context(Relay(self._switch, (address, API_PORT), self._switch, self._servers))
        return f"{address}:{API_PORT}"

    def route(self, addresses: str, node: KubernetesNode) -> None:
        """Send a range to a machine, as a cloud's router does."""
        with self._switch.entered():
            for name, value in (("ip_forward", 1), ("conf/all/send_redirects", 0), ("conf/br0/send_redirects", 0)):
                Path("/proc/sys/net/ipv4", name).write_text(str(value))
            self._switch.ip("route", "replace", addresses, "via", node.ip)

    @HOST_CGROUPS.skip_unless_it_starts()
    def machines(self, *names: str) -> tuple[KubernetesNode, ...]:
        """Boot blank machines. The number at the end of a name decides the address, and w1, w2, ... are workers."""
        images = self.release.images()
        store = _saved_store(images)
        saved = store if store.exists() else None
        nodes = tuple(self._launch(name, None if _WORKER.fullmatch(name) else saved) for name in names)
        for node in nodes:
            node.wait_until_up()
            wait_for(partial(_containerd_is_up, node), f"containerd on {node.name}", _TIMEOUT_S)
            if _WORKER.fullmatch(node.name):
                _load(node, [each for each in images if each.name.startswith(("pause", "shell"))])
            elif saved is None:
                _load(node, images)
                save_store(node, store)
        return nodes

    def _launch(self, name: str, store: Path | None = None) -> KubernetesNode:
        number = int(re.findall(r"\d+", name)[-1])
        if number not in self._networks:
            network = self._networks[number] = self._switch.add_port(number)
            self._stack.callback(network.close)
            for port in self._ports:
                self._stack.enter_context(Relay(network, ("127.0.0.1", port), self._host, [("127.0.0.1", port)]))
        programs = (*self.release.node_programs, *_RUNTIME)
        node = KubernetesNode(self._folder, name, self._networks[number], programs)
        self._stack.callback(node.stop)
        self._set_link(node, "up")
        if store:
            install_store(store, node)
        self.before_boot(node)
        node.launch()
        self._servers.append((node.ip, API_PORT))
        return node

    def lose(self, *nodes: KubernetesNode) -> None:
        """Destroy machines, with their disks. Their addresses no longer respond, and the load balancer drops them."""
        self.power_off(*nodes)
        for node in nodes:
            shutil.rmtree(node.folder)

    def power_off(self, *nodes: KubernetesNode) -> None:
        """Like `lose`, but the disks survive."""
        for node in nodes:
            node.stop()
            self._servers.remove((node.ip, API_PORT))
            self._set_link(node, "down")

    def power_on(self, *nodes: KubernetesNode) -> None:
        for node in nodes:
            self._set_link(node, "up")
            node.start()
            self._servers.append((node.ip, API_PORT))

    def _set_link(self, node: KubernetesNode, state: str) -> None:
        number = next(number for number, each in self._networks.items() if each is node.network)
        with self._switch.entered():
            self._switch.ip("link", "set", f"port{number}", state)

    @HOST_CGROUPS.skip_unless_it_starts(is_last_step=True)
    def create_cluster(self, nodes: Sequence[KubernetesNode], **configuration: Any) -> "KubernetesCluster":
        """Run kubeadm on the machines. `configuration` overrides fields of its ClusterConfiguration."""
        _init(nodes[0], self.endpoint, self.release, configuration)
        for node in nodes[1:]:
            _join(node, self.endpoint)
        return KubernetesCluster(tuple(nodes), self.api_port, self)

    def join(self, node: KubernetesNode, endpoint: str = "") -> None:
        """Join a worker or a control-plane machine, depending on its name."""
        if not _WORKER.fullmatch(node.name):
            _join(node, endpoint or self.endpoint)
            return
        options = ("--token", _TOKEN, "--discovery-token-unsafe-skip-ca-verification", "--skip-phases=preflight")
        node.run("kubeadm", "join", endpoint or self.endpoint, *options, timeout_s=_TIMEOUT_S)


@dataclass(frozen=True)
class KubernetesCluster:
    """A running cluster. `api_port` on the host's 127.0.0.1 is forwarded to an API server."""

    nodes: tuple[KubernetesNode, ...]
    api_port: int
    site: Site | None = None

    def kubectl(self, *arguments: str, timeout_s: float = 60) -> str:
        config = ("--kubeconfig", "/etc/kubernetes/admin.conf", "--request-timeout=20s")
        return self.nodes[0].run("kubectl", *config, *arguments, timeout_s=timeout_s)

    def hashes(self, revision: int) -> set[int]:
        """Return the members' distinct HashKV values at this revision."""
        outputs = [self.etcdctl("endpoint", "hashkv", f"--rev={revision}", node=node) for node in self.nodes]
        return {int(each[0]["HashKV"]["hash"]) for each in outputs}

    def etcdctl(self, *arguments: str, node: KubernetesNode | None = None) -> Any:
        """Run etcdctl on a node (default: the first), and return its parsed output."""
        pki = "/etc/kubernetes/pki/etcd"
        tls = (f"--cacert={pki}/ca.crt", f"--cert={pki}/healthcheck-client.crt", f"--key={pki}/healthcheck-client.key")
        return json.loads((node or self.nodes[0]).run("/opt/etcd/etcdctl", *tls, *arguments, "-w", "json"))

    def is_ready(self) -> bool:
        """Return whether every node is Ready."""
        try:
            lines = self.kubectl("get", "nodes", "--no-headers").splitlines()
        except HoldfastError:
            return False
        return [line.split()[1] for line in lines] == ["Ready"] * len(self.nodes)

    def has_etcd_pods(self) -> bool:
        """Return whether the API lists every member's pod. The kubelet creates mirror pods with a delay."""
        output = self.kubectl("get", "pods", "-n", "kube-system", "-l", "component=etcd", "--no-headers")
        return output.count(" Running ") == len(self.nodes)

    def wait_until_ready(self) -> None:
        wait_for(self.is_ready, "every node to be ready", _TIMEOUT_S)


@contextmanager
def kubernetes_cluster(
    folder: Path, count: int = 1, *, ports: tuple[int, ...] = (), prefix: str = "n"
) -> Iterator[KubernetesCluster]:
    """Start the nodes n1, ... and wait until they are ready.

    The host's loopback `ports` are reachable on each node. `prefix` replaces the n in their names.
    """
    with ExitStack() as stack:
        site = Site(stack, folder, ports)
        cluster = site.create_cluster(site.machines(*(f"{prefix}{number}" for number in range(1, count + 1))))
        _narrow_kubelet_client(cluster)
        cluster.wait_until_ready()
        wait_for(cluster.has_etcd_pods, "the pods of etcd", _TIMEOUT_S)
        yield cluster


def _narrow_kubelet_client(cluster: KubernetesCluster) -> None:
    """Issue the API servers' certificate for kubelets as kubeadm does since 1.34.8: without a group."""
    user, name = "kube-apiserver-kubelet-client", "apiserver-kubelet-client"
    cluster.kubectl("create", "clusterrolebinding", name, "--clusterrole=system:kubelet-api-admin", f"--user={user}")
    script = f"""cd /etc/kubernetes/pki && openssl req -new -x509 -config /dev/null -key {name}.key -subj /CN={user} \
        -CA ca.crt -CAkey ca.key -days 365 -addext extendedKeyUsage=clientAuth -out new.crt && mv new.crt {name}.crt"""
    for node in cluster.nodes:
        node.run("sh", "-c", script)


def _load(node: KubernetesNode, archives: Sequence[Path]) -> None:
    for archive in archives:
        node.load(archive)


def _saved_store(images: Sequence[Path]) -> Path:
    """The name changes with the images and with containerd."""
    return IMAGES / f"store-{sum(each.stat().st_mtime_ns for each in (*images, *_RUNTIME))}"


def _containerd_is_up(node: KubernetesNode) -> bool:
    try:
        return bool(node.run("ctr", "version"))
    except HoldfastError:
        return False


def _init(node: KubernetesNode, endpoint: str, release: Release, configuration: Mapping[str, Any]) -> None:
    arguments = [{"name": "node-ip", "value": node.ip}]
    parts: tuple[dict[str, Any], ...] = (
        {
            "kind": "InitConfiguration",
            "bootstrapTokens": [{"token": _TOKEN}],
            "certificateKey": _KEY,
            "localAPIEndpoint": {"advertiseAddress": node.ip, "bindPort": API_PORT},
            "nodeRegistration": {"name": node.name, "criSocket": SOCKET, "kubeletExtraArgs": arguments},
        },
        {
            "kind": "ClusterConfiguration",
            "kubernetesVersion": release.version,
            "imageRepository": REGISTRY,
            "controlPlaneEndpoint": endpoint,
            "apiServer": {"certSANs": ["127.0.0.1", endpoint.partition(":")[0]]},
            "etcd": {"local": {"imageTag": release.etcd_tag}},
            # The default is in /usr, which is read-only on a machine.
            "controllerManager": {
                "extraArgs": [{"name": "flex-volume-plugin-dir", "value": "/var/lib/kubelet/plugins"}]
            },
            **configuration,
        },
        {
            "kind": "KubeletConfiguration",
            "cgroupDriver": "cgroupfs",
            "failCgroupV1": False,
            "oomScoreAdj": 0,
            "evictionHard": {"memory.available": "50Mi"},
            "imageGCHighThresholdPercent": 100,  # there is no registry to pull a deleted image from
        },
    )
    versions = ("kubeadm.k8s.io/v1beta4", "kubeadm.k8s.io/v1beta4", "kubelet.config.k8s.io/v1beta1")
    texts = [json.dumps({"apiVersion": version, **part}) for version, part in zip(versions, parts, strict=True)]
    node.write("/root/kubeadm.yaml", "\n---\n".join(texts))
    phases = "--skip-phases=preflight,addon"
    node.run("kubeadm", "init", "--config=/root/kubeadm.yaml", "--upload-certs", phases, timeout_s=_TIMEOUT_S)


def _join(node: KubernetesNode, endpoint: str) -> None:
    discovery = ("--token", _TOKEN, "--discovery-token-unsafe-skip-ca-verification", "--certificate-key", _KEY)
    node_flags = ("--control-plane", "--apiserver-advertise-address", node.ip, "--node-name", node.name)
    node.run("kubeadm", "join", endpoint, *discovery, *node_flags, "--skip-phases=preflight", timeout_s=_TIMEOUT_S)

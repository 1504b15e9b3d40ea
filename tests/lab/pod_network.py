"""A pod network for a Site: a bridge on each machine, routes between them, and the real kube-proxy.

Its addresses exist only in the site's own namespaces.
"""

import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

from holdfast_emulator.machines.waiting import wait_for
from lab.cluster import KubernetesCluster, Site, why_no_kubernetes
from lab.images import write_image
from lab.node import REGISTRY, KubernetesNode
from lab.release import RELEASE

_NFT, _PLUGINS, PYTHON = Path("/usr/sbin/nft"), Path("/usr/lib/cni"), Path("/usr/bin/python3")
_NETWORKING = {"podSubnet": "198.18.0.0/16", "serviceSubnet": "203.0.113.0/24"}
# containerd fills in the range that kubelet passes on from its Node.
_BRIDGE = {
    "type": "bridge",
    "bridge": "cni0",
    "isDefaultGateway": True,
    "hairpinMode": True,
    "ipam": {"type": "host-local", "subnet": "{{.PodCIDR}}"},
}
_CONTAINERD = f"""[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "{_PLUGINS}"
conf_template = "/etc/cni/template"
"""
# The kernel is the host's, so kube-proxy changes none of its settings.
_PROXY = {
    "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
    "kind": "KubeProxyConfiguration",
    "mode": "nftables",
    "oomScoreAdj": 0,
    "conntrack": {"maxPerCore": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"},
}
_WITHOUT_MODULES = {
    "spec": {"template": {"spec": {"volumes": [{"name": "lib-modules", "hostPath": {"path": "/mnt"}}]}}}
}


def why_no_pod_network() -> str:
    missing = [str(each) for each in (_NFT, _PLUGINS / "bridge", PYTHON) if not each.exists()]
    return why_no_kubernetes() or (
        f"a pod network needs {', '.join(missing)}; `make test-rest` installs it" if missing else ""
    )


class PodNetwork:
    """Boot all of the site's machines through this class."""

    def __init__(self, site: Site, folder: Path) -> None:
        self._site, self._image = site, folder / "kube-proxy.tar"
        site.before_boot = _configure
        program = RELEASE.kubernetes / "kube-proxy"
        release = subprocess.check_output([program, "--version"], text=True).split()[-1].partition("-")[0]
        files = {"/usr/local/bin/kube-proxy": program, str(_NFT): _NFT, "/etc/protocols": Path("/etc/protocols")}
        write_image(self._image, f"{REGISTRY}/kube-proxy:{release}", files)

    def machine(self, name: str) -> KubernetesNode:
        (node,) = self._site.machines(name)
        node.load(self._image)
        return node

    def create_cluster(self, node: KubernetesNode, **configuration: Any) -> KubernetesCluster:
        cluster = self._site.create_cluster([node], networking=_NETWORKING, **configuration)
        node.write("/root/proxy.yaml", f"{node.path('/root/kubeadm.yaml').read_text()}\n---\n{json.dumps(_PROXY)}")
        node.run("kubeadm", "init", "phase", "addon", "kube-proxy", "--config=/root/proxy.yaml")
        cluster.kubectl("patch", "-n=kube-system", "ds/kube-proxy", "-p", json.dumps(_WITHOUT_MODULES))
        return cluster

    def join(self, cluster: KubernetesCluster, name: str) -> KubernetesNode:
        node = self.machine(name)
        self._site.join(node)

        def pod_range() -> str:
            return cluster.kubectl("get", "node", name, "--ignore-not-found", "-o=jsonpath={.spec.podCIDR}")

        wait_for(lambda: bool(pod_range()), f"the pod range of {name}", 300)
        self._site.route(pod_range(), node)
        return node


def _configure(node: KubernetesNode) -> None:
    shutil.rmtree(node.path("/etc/cni/net.d"))
    node.write("/etc/cni/template", json.dumps({"cniVersion": "0.4.0", "name": "pods", "plugins": [_BRIDGE]}))
    node.write("/etc/containerd/config.toml", node.path("/etc/containerd/config.toml").read_text() + _CONTAINERD)

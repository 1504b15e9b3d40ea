"""An etcd in a static pod on a machine of its own, as in kubeadm's guide to a highly available etcd."""

import json
from typing import Any

from lab.node import REGISTRY, SOCKET, KubernetesNode
from lab.release import RELEASE

_PKI = "/etc/kubernetes/pki"
_CLIENT = {
    "caFile": f"{_PKI}/etcd/ca.crt",
    "certFile": f"{_PKI}/apiserver-etcd-client.crt",
    "keyFile": f"{_PKI}/apiserver-etcd-client.key",
}
_STANDALONE_KUBELET = f"""apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {{anonymous: {{enabled: false}}, webhook: {{enabled: false}}}}
authorization: {{mode: AlwaysAllow}}
address: 127.0.0.1
containerRuntimeEndpoint: {SOCKET}
staticPodPath: /etc/kubernetes/manifests
failCgroupV1: false
oomScoreAdj: 0
evictionHard: {{memory.available: 50Mi}}
imageGCHighThresholdPercent: 100
"""


def external_etcd(host: KubernetesNode, client: KubernetesNode) -> dict[str, Any]:
    """Start the member, and give `client` its certificate. Return the field `etcd` of a ClusterConfiguration."""
    parts: tuple[dict[str, Any], ...] = (
        {"kind": "InitConfiguration", "localAPIEndpoint": {"advertiseAddress": host.ip}},
        {
            "kind": "ClusterConfiguration",
            "kubernetesVersion": RELEASE.version,
            "imageRepository": REGISTRY,
            "etcd": {"local": {"imageTag": RELEASE.etcd_tag}},
        },
    )
    texts = (json.dumps({"apiVersion": "kubeadm.k8s.io/v1beta4", **part}) for part in parts)
    host.write("/root/etcd.yaml", "\n---\n".join(texts))
    certificates = ("etcd-ca", "etcd-server", "etcd-peer", "etcd-healthcheck-client", "apiserver-etcd-client")
    for phase in (*(("certs", each) for each in certificates), ("etcd", "local")):
        host.run("kubeadm", "init", "phase", *phase, "--config=/root/etcd.yaml")
    host.write("/var/lib/kubelet/config.yaml", _STANDALONE_KUBELET)
    host.write("/var/lib/kubelet/kubeadm-flags.env", 'KUBELET_KUBEADM_ARGS="--kubeconfig= --bootstrap-kubeconfig="\n')
    host.run("systemctl", "restart", "kubelet")
    for path in _CLIENT.values():
        client.write(path, host.path(path).read_text())
    return {"external": {"endpoints": [f"https://{host.ip}:2379"], **_CLIENT}}

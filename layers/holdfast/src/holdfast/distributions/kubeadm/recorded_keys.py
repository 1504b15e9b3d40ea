"""The certificates and kubeconfigs that kubeadm gives a control-plane machine (kubeadm: phases/certs, kubeconfig)."""

import base64
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import ip_network

import yaml

from holdfast.distributions.imports import Leaf
from holdfast.distributions.kubeadm.recorded_machines import RecordedCluster, RecordedMachine, mounted_files
from holdfast.distributions.kubeadm.values import API
from holdfast.formats.node_output.yaml_text import items, text_of
from holdfast.models.addresses import host_of
from holdfast.objects.rules.manifest import dig

# The common name of each certificate authority, by its file name in the PKI folder.
AUTHORITIES = {"ca": "kubernetes", "front-proxy-ca": "front-proxy-ca", "etcd/ca": "etcd-ca"}
_LOCAL = ("localhost", "127.0.0.1", "::1")


def leaves(cluster: RecordedCluster, machine: RecordedMachine) -> dict[str, Leaf]:
    """Return the certificates by their file name in the PKI folder."""

    def hosts(usual: tuple[str, ...], *place: str) -> tuple[str, ...]:
        configured = map(text_of, items(dig(cluster.configuration, *place)))
        return tuple(filter(None, dict.fromkeys((machine.address, machine.name, *usual, *configured))))

    api = hosts(tuple(_api_hosts(cluster, machine)), "apiServer", "certSANs")
    return {
        "apiserver": Leaf("ca", "kube-apiserver", hosts=api, is_client=False),
        "apiserver-kubelet-client": Leaf("ca", "kube-apiserver-kubelet-client", cluster.kubelet_client_group),
        "front-proxy-client": Leaf("front-proxy-ca", "front-proxy-client"),
        "apiserver-etcd-client": Leaf("etcd/ca", "kube-apiserver-etcd-client"),
        "etcd/healthcheck-client": Leaf("etcd/ca", "kube-etcd-healthcheck-client"),
        "etcd/server": Leaf("etcd/ca", machine.name, hosts=hosts(_LOCAL, "etcd", "local", "serverCertSANs")),
        "etcd/peer": Leaf("etcd/ca", machine.name, hosts=hosts(_LOCAL, "etcd", "local", "peerCertSANs")),
    }


def _api_hosts(cluster: RecordedCluster, machine: RecordedMachine) -> Iterator[str]:
    domain = text_of(dig(cluster.configuration, "networking", "dnsDomain")) or "cluster.local"
    yield from ("kubernetes", "kubernetes.default", "kubernetes.default.svc", f"kubernetes.default.svc.{domain}")
    yield host_of(cluster.endpoint)
    yield host_of(f"https://{text_of(cluster.configuration.get('controlPlaneEndpoint'))}")
    with suppress(ValueError):  # without the flag, no pod could have reached the API server either
        yield str(ip_network(machine.flag(API, "service-cluster-ip-range").partition(",")[0], strict=False)[1])


def users(cluster: RecordedCluster, machine: RecordedMachine) -> dict[str, tuple[Leaf, str]]:
    """Return the user and the server of each kubeconfig except kubelet's."""
    endpoint = cluster.endpoint or machine.api_url
    found = {
        "admin.conf": (Leaf("ca", "kubernetes-admin", cluster.admin_group), endpoint),
        "controller-manager.conf": (Leaf("ca", "system:kube-controller-manager"), machine.api_url),
        "scheduler.conf": (Leaf("ca", "system:kube-scheduler"), machine.api_url),
    }
    # It bypasses RBAC, so it is issued only for a static pod that needs it, such as kube-vip.
    if "/etc/kubernetes/super-admin.conf" in mounted_files(machine):
        found["super-admin.conf"] = (Leaf("ca", "kubernetes-super-admin", "system:masters"), endpoint)
    return found


def kubeconfig(server: str, authority: bytes, user: str, credentials: dict[str, str]) -> bytes:
    context = f"{user}@kubernetes"
    cluster = {"certificate-authority-data": encoded(authority), "server": server}
    document = {
        "apiVersion": "v1",
        "clusters": [{"cluster": cluster, "name": "kubernetes"}],
        "contexts": [{"context": {"cluster": "kubernetes", "user": user}, "name": context}],
        "current-context": context,
        "kind": "Config",
        "users": [{"name": user, "user": credentials}],
    }
    return yaml.safe_dump(document).encode()


def encoded(pem: bytes) -> str:
    return base64.b64encode(pem).decode()

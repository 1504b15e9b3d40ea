"""The files on an OpenShift control-plane host, as contents by path."""

import base64
from dataclasses import dataclass, field

import yaml

from doubles.openshift.pods import (
    API_CERTS,
    API_PORT,
    COMPONENTS,
    ETCD_CERTS,
    POD_CERTS,
    RESOURCES,
    Host,
    apiserver_pod,
    as_json,
    as_yaml,
    controller_pod,
    etcd_ca,
    etcd_env,
    etcd_pod,
    image,
    quorum_restore_pod,
    restore_pod,
)
from doubles.openshift.vendor import generation_of, major_minor, render_script
from holdfast.models.openshift import Generation
from holdfast_emulator.machines.kubeadm_files import MASTERS, encryption_config
from holdfast_emulator.pki import CertificateAuthority, KeyPair, issue_ca

MANIFESTS = "/etc/kubernetes/manifests"
SCRIPTS = f"{ETCD_CERTS}/configmaps/etcd-scripts"
LOCALHOST_KUBECONFIG = f"{API_CERTS}/secrets/node-kubeconfigs/localhost.kubeconfig"
KUBELET_CLIENT = "/var/lib/kubelet/pki/kubelet-client-current.pem"
KUBELET_SERVING = "/var/lib/kubelet/pki/kubelet-server-current.pem"
KUBELET_CA = "/etc/kubernetes/kubelet-ca.crt"
BOOTSTRAP = "/etc/kubernetes/kubelet-bootstrap.pem"
# The groups of the bootstrapper's service account.
_ACCOUNTS = ("system:serviceaccounts", "system:serviceaccounts:openshift-machine-config-operator")
BOOTSTRAPPER = "system:serviceaccount:openshift-machine-config-operator:node-bootstrapper"
ETCD_SECRETS = ("etcd-peer", "etcd-serving", "etcd-serving-metrics")


@dataclass(frozen=True)
class Release:
    """A release. `version` is as in the ClusterVersion ("4.18.12")."""

    version: str

    @property
    def generation(self) -> Generation:
        return generation_of(self.version)

    @property
    def images(self) -> tuple[str, ...]:
        return tuple(image(self.version, component) for component in COMPONENTS)


@dataclass(frozen=True)
class Signers:
    """A cluster's CAs. `encryption_key` is the key for Secrets at rest, if any."""

    encryption_key: bytes | None = None
    etcd: CertificateAuthority = field(default_factory=lambda: issue_ca("openshift-etcd_etcd-signer"))
    kubernetes: CertificateAuthority = field(default_factory=lambda: issue_ca("kube-csr-signer"))


def etcd_secrets(signers: Signers, host: Host) -> dict[str, KeyPair]:
    """Return a host's etcd certificates, by the name of their Secret in openshift-etcd."""
    return {f"{name}-{host.name}": signers.etcd.issue_member(host.name, address=host.address) for name in ETCD_SECRETS}


def certificates(release: Release, signers: Signers, secrets: dict[str, KeyPair]) -> dict[str, str]:
    """Return the etcd certificate files of all hosts. Every host has the full set."""
    ca = {etcd_ca(release.version, ETCD_CERTS): signers.etcd.certificate}
    folder = f"{ETCD_CERTS}/secrets/etcd-all-certs"
    return (
        ca
        | {f"{folder}/{name}.crt": pair.certificate for name, pair in secrets.items()}
        | {f"{folder}/{name}.key": pair.key for name, pair in secrets.items()}
    )


def etcd_scripts(release: Release, host: Host, hosts: tuple[Host, ...]) -> dict[str, str]:
    """Return the files that the vendor's scripts read, and the pods that they start.

    Before 4.9, the scripts have no fallback location for certificates, so etcd.env uses the host's paths [inf].
    """
    base = POD_CERTS if major_minor(release.version) >= (4, 9) else ETCD_CERTS
    env = etcd_env(release.version, host, hosts, base)
    del env["ETCDCTL_ENDPOINTS"]
    env["NODE_NODE_ENVVAR_NAME"] = host.env_name
    pods = f"{ETCD_CERTS}/configmaps/restore-etcd-pod"
    files = {
        f"{SCRIPTS}/etcd.env": "".join(f'export {name}="{value}"\n' for name, value in env.items()),
        f"{SCRIPTS}/etcd-common-tools": render_script("etcd-common-tools", release.generation),
        f"{pods}/pod.yaml": as_yaml(restore_pod(release.version, host)),
    }
    if major_minor(release.version) >= (4, 18):
        files[f"{pods}/quorum-restore-pod.yaml"] = as_yaml(quorum_restore_pod(release.version, host))
    return files


def revision_files(
    release: Release,
    signers: Signers,
    component: str,
    number: int,
    host: Host,
    hosts: tuple[Host, ...],
    reason: str = "",
) -> tuple[dict[str, str], str]:
    """Return the resources and the manifest that an installer writes for one revision of a component."""
    version, folder = release.version, f"{RESOURCES}/{component}-pod-{number}"
    files = {f"{folder}/version": f"{number}\n"}
    match component:
        case "etcd":
            pod = etcd_pod(version, number, host, hosts, reason)
            if major_minor(version) < (4, 11):
                files[f"{folder}/configmaps/restore-etcd-pod/pod.yaml"] = as_yaml(restore_pod(version, host))
        case "kube-apiserver":
            encrypted = signers.encryption_key is not None
            pod = apiserver_pod(version, number, host, hosts, encryption=encrypted, reason=reason)
            files |= _apiserver_resources(signers, folder)
        case _:
            pod = controller_pod(component, version, number, reason)
            files[f"{folder}/configmaps/serviceaccount-ca/ca-bundle.crt"] = signers.kubernetes.certificate
    manifest = as_json(pod)
    return files | {f"{folder}/{component}-pod.yaml": manifest}, manifest


def _apiserver_resources(signers: Signers, folder: str) -> dict[str, str]:
    client_pair = signers.etcd.issue_client("etcd-client")
    files = {
        f"{folder}/configmaps/etcd-serving-ca/ca-bundle.crt": signers.etcd.certificate,
        f"{folder}/secrets/etcd-client/tls.crt": client_pair.certificate,
        f"{folder}/secrets/etcd-client/tls.key": client_pair.key,
    }
    if signers.encryption_key is not None:
        files[f"{folder}/secrets/encryption-config/encryption-config"] = encryption_config(signers.encryption_key)
    return files


def unrevisioned_files(signers: Signers, host: Host) -> dict[str, str]:
    """Return the API server's own certificates, and the kubeconfigs for root on the host."""
    serving = signers.kubernetes.issue_member("kube-apiserver", address=host.address)
    admin = signers.kubernetes.issue_client("system:openshift-master", group=MASTERS)
    files = {
        f"{API_CERTS}/configmaps/client-ca/ca-bundle.crt": signers.kubernetes.certificate,
        f"{API_CERTS}/secrets/serving/tls.crt": serving.certificate,
        f"{API_CERTS}/secrets/serving/tls.key": serving.key,
        LOCALHOST_KUBECONFIG: _kubeconfig(signers, admin, f"https://localhost:{API_PORT}"),
        LOCALHOST_KUBECONFIG.replace("localhost.", "lb-int."): _kubeconfig(
            signers, admin, f"https://{host.address}:{API_PORT}"
        ),
    }
    return files | {f"{RESOURCES}/{component}-certs/.keep": "" for component in COMPONENTS[2:]}


def kubelet_files(signers: Signers, host: Host, *, joined: bool) -> dict[str, str]:
    """Return the kubelet's credentials. Unless it has `joined`, it has only the bootstrapper's."""
    bootstrap = signers.kubernetes.issue_client(BOOTSTRAPPER, groups=_ACCOUNTS)
    files = {KUBELET_CA: signers.kubernetes.certificate, BOOTSTRAP: bootstrap.certificate + bootstrap.key}
    if joined:
        client_pair = signers.kubernetes.issue_client(f"system:node:{host.name}", group="system:nodes")
        serving = signers.kubernetes.issue_member(f"system:node:{host.name}", address=host.address)
        files |= {
            KUBELET_CLIENT: client_pair.certificate + client_pair.key,
            KUBELET_SERVING: serving.certificate + serving.key,
        }
    return files


def _kubeconfig(signers: Signers, pair: KeyPair, server: str) -> str:
    def data(text: str) -> str:
        return base64.b64encode(text.encode()).decode()

    user = {"client-certificate-data": data(pair.certificate), "client-key-data": data(pair.key)}
    cluster = {"certificate-authority-data": data(signers.kubernetes.certificate), "server": server}
    return yaml.safe_dump(
        {
            "apiVersion": "v1",
            "clusters": [{"cluster": cluster, "name": "localhost"}],
            "contexts": [{"context": {"cluster": "localhost", "user": "root"}, "name": "root"}],
            "current-context": "root",
            "kind": "Config",
            "users": [{"name": "root", "user": user}],
        }
    )

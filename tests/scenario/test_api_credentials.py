"""The identity with which a node calls its API server, judged by a real one that enforces RBAC."""

import base64
import json
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from builders.control_plane import ControlPlane, control_plane
from builders.node_queries import NodeShell
from builders.restore_node import RestoreNode
from builders.shell import ScriptResult, Shell
from holdfast.backup.rules.node_findings import check_api_permissions
from holdfast.distributions.kubeadm.distribution import Kubeadm
from holdfast_emulator.pki import CertificateAuthority, KeyPair, issue_ca

ADMINS, MASTERS = "kubeadm:cluster-admins", "system:masters"
WRITE = 'POST /api/v1/namespaces/default/secrets?dryRun=All {"metadata":{"name":"a"}}'


@dataclass
class Host:
    """A node's files below `root`. It starts with the API server's certificate for kubelets, which has no group."""

    plane: ControlPlane
    ca: CertificateAuthority
    root: Path
    shell: Shell
    client: str = "client"

    def __post_init__(self) -> None:
        self.node = RestoreNode(self.root / "node", self.shell)
        self.write("client.pem", _pem(self.ca.issue_client("kube-apiserver-kubelet-client")))
        shutil.copy(self.plane.folder / "apiserver.crt", self.root / "etc/kubernetes/ca.crt")

    def write(self, name: str, text: str) -> None:
        path = self.root / "etc/kubernetes" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def kubeconfig(self, group: str, days: int = 365) -> dict[str, object]:
        pair = self.ca.issue_client("kubernetes-admin", group=group, days=days)
        user = {"client-certificate-data": _base64(pair.certificate), "client-key-data": _base64(pair.key)}
        return {"users": [{"name": "kubernetes-admin", "user": user}]}

    def run(self, script: str, **values: str) -> ScriptResult:
        folder = self.root / "etc/kubernetes"
        client = str(folder / f"{self.client}.pem")
        access = {"api_url": self.plane.server, "api_ca": str(folder / "ca.crt"), "api_cert": client, "api_key": client}
        return self.node.run(script, root=str(self.root), limit_s="600", **access, **values)

    def may_write(self) -> bool:
        return self.run("api_writes", writes=WRITE).report == {"failed": {}}

    def warnings(self) -> list[str]:
        flags = {
            "etcd-servers": self.plane.etcd.client_url,
            "advertise-address": "127.0.0.1",
            "secure-port": self.plane.server.rpartition(":")[2],
            "client-ca-file": "/etc/kubernetes/ca.crt",
            "kubelet-client-certificate": "/etc/kubernetes/client.pem",
            "kubelet-client-key": "/etc/kubernetes/client.pem",
        }
        command = ["kube-apiserver", *(f"--{name}={value}" for name, value in flags.items())]
        pod = {"kind": "Pod", "spec": {"containers": [{"name": "kube-apiserver", "command": command}]}}
        self.write("manifests/kube-apiserver.yaml", yaml.safe_dump(pod))
        (self.root / "var/lib").mkdir(parents=True)
        for name in ("comm", "cmdline"):
            self.write(f"../../proc/7/{name}", "kube-apiserver\n")
        result, now = (
            NodeShell(self.root / "survey", self.shell).run(Kubeadm().survey(), root=str(self.root)),
            datetime.now(UTC),
        )
        survey = Kubeadm().read_survey("n1", result, asked_at=now, read_at=now)
        return [each.text for each in check_api_permissions((survey,))]


def _pem(pair: KeyPair) -> str:
    return pair.certificate + pair.key


def _base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[ControlPlane, CertificateAuthority]]:
    folder, ca = tmp_path_factory.mktemp("server"), issue_ca()
    (folder / "ca.crt").write_text(ca.certificate)
    with control_plane(folder, "--client-ca-file=ca.crt") as plane:
        plane.kubectl("create", "clusterrolebinding", ADMINS, "--clusterrole=cluster-admin", f"--group={ADMINS}")
        plane.kubectl("create", "clusterrolebinding", "rke1", "--clusterrole=system:node", "--group=system:nodes")
        yield plane, ca


@pytest.fixture(params=["dash", "busybox"])
def host(request: pytest.FixtureRequest, server: tuple[ControlPlane, CertificateAuthority], tmp_path: Path) -> Host:
    return Host(*server, tmp_path, request.param)


def test_admin_conf_is_used_however_it_was_saved(host: Host) -> None:
    assert not host.may_write()
    config = host.kubeconfig(ADMINS)
    host.write("admin.pem", _pem(host.ca.issue_client(group=ADMINS)))
    named = "users:\n- user:\n    client-certificate: admin.pem # relative\n    client-key: 'admin.pem'\n"
    for text in (
        yaml.safe_dump(config),
        yaml.safe_dump(config, line_break="\r\n"),
        json.dumps(config, indent=2),
        named,
    ):
        host.write("admin.conf", text)
        assert host.may_write(), text[:40]
    assert host.warnings() == []


def test_super_admin_steps_in_when_the_binding_is_gone(host: Host) -> None:
    host.write("admin.conf", yaml.safe_dump(host.kubeconfig("unbound")))
    host.write("super-admin.conf", yaml.safe_dump(host.kubeconfig(MASTERS)))
    assert host.may_write()
    assert host.warnings() == []


def test_an_older_kubeadm_needs_no_working_admin_conf(host: Host) -> None:
    host.write("admin.conf", yaml.safe_dump(host.kubeconfig(ADMINS, days=-1)))
    host.write("client.pem", _pem(host.ca.issue_client("kube-apiserver-kubelet-client", group=ADMINS)))
    assert host.may_write()
    assert host.warnings() == []


@pytest.mark.parametrize(
    ("group", "days", "status", "warning"),
    [("", 0, 403, "is missing"), ("unbound", 1, 403, "is not bound"), (ADMINS, -1, 401, "the API server rejects")],
)
def test_a_missing_permission_is_foretold_and_ends_a_step_at_once(
    host: Host, group: str, days: int, status: int, warning: str
) -> None:
    if group:
        host.write("admin.conf", yaml.safe_dump(host.kubeconfig(group, days)))
    assert warning in host.warnings()[0]
    for script in ("node_ready", "write_watch"):
        result = host.run(script)
        assert result.code == "api_forbidden"
        assert f"HTTP {status}: " in result.report["message"]
        assert "{" not in result.report["message"]


@pytest.mark.parametrize("kind", ["Secret", "ConfigMap"])
def test_an_rke1_node_uses_the_administrator_in_the_cluster_state(host: Host, kind: str) -> None:
    host.client = "kube-node"
    host.write("kube-node.pem", _pem(host.ca.issue_client("system:node", group="system:nodes")))
    assert not host.may_write()
    pairs = {
        name: host.ca.issue_client(name, group=group) for name, group in (("kube-admin", MASTERS), ("kube-ca", ""))
    }
    bundle = {name: {"certificatePEM": pair.certificate, "keyPEM": pair.key} for name, pair in pairs.items()}
    state = json.dumps({"currentState": {"certificatesBundle": bundle}}, separators=(",", ":"))
    data = {"full-cluster-state": _base64(state) if kind == "Secret" else state}
    metadata = {"name": "full-cluster-state", "namespace": "kube-system"}
    host.plane.create({"apiVersion": "v1", "kind": kind, "metadata": metadata, "data": data})
    try:
        assert host.may_write()
    finally:
        host.plane.kubectl("delete", kind, "full-cluster-state", "--namespace=kube-system")

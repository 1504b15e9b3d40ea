"""Copying the admin kubeconfig from a host into the secret that Holdfast and its users read."""

import base64
import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from builders.services import services_with
from builders.shell import Shell, toolbox
from builders.specs import cluster_spec
from doubles.memory_credentials import MemorySecretWriter
from holdfast.adapters.credentials.formats import parse_kubernetes_access
from holdfast.errors import HoldfastError
from holdfast.fleet.registry.admin_kubeconfig import StoredKubeconfig, kubeconfig_script, secret_name, store_kubeconfig
from holdfast_emulator.pki import issue_ca

CA = issue_ca()
NAME = "holdfast/prod-1/kubernetes"


def kubeconfig(server: str = "https://10.0.0.1:6443", days: float = 400) -> str:
    """Return a kubeconfig like the /etc/kubernetes/admin.conf that kubeadm writes."""
    client = CA.issue_client("kubernetes-admin", group="system:masters", days=days)
    data = {name: base64.b64encode(text.encode()).decode() for name, text in pem_fields(client).items()}
    return (
        "apiVersion: v1\nclusters:\n- cluster:\n"
        f"    certificate-authority-data: {data['ca']}\n    server: {server}\n  name: kubernetes\n"
        "contexts:\n- context: {cluster: kubernetes, user: admin}\n  name: admin@kubernetes\n"
        "current-context: admin@kubernetes\nkind: Config\nusers:\n- name: admin\n  user:\n"
        f"    client-certificate-data: {data['cert']}\n    client-key-data: {data['key']}\n"
    )


def pem_fields(client: Any) -> dict[str, str]:
    return {"ca": CA.certificate, "cert": client.certificate, "key": client.key}


def run(folder: Path, shell: Shell, *, file: str = "", user: str = "0") -> bytes:
    path = toolbox(folder / f"tools-{shell}-{user}", shell, stubs={"id": f"echo {user}\n"})
    command = ["busybox", "sh", "-s"] if shell == "busybox" else [shell, "-s"]
    text = kubeconfig_script("prod-1", file).replace("root=\n", f"root={folder / 'node'}\n", 1)
    return subprocess.run(
        [str(shutil.which(command[0])), *command[1:]],
        input=text.encode(),
        env={"PATH": path},
        capture_output=True,
        timeout=30,
        check=False,
    ).stdout


def stored(data: str | bytes, **options: Any) -> tuple[StoredKubeconfig, MemorySecretWriter]:
    writer = MemorySecretWriter()
    data = data.encode() if isinstance(data, str) else data
    return store_kubeconfig(writer, "prod-1", NAME, data, replace=False, **options), writer


@pytest.mark.parametrize("shell", ["dash", "bash", "busybox"])
def test_a_nodes_kubeconfig_becomes_a_secret_that_kubectl_and_holdfast_can_read(tmp_path: Path, shell: Shell) -> None:
    path = tmp_path / "node/etc/kubernetes/admin.conf"
    path.parent.mkdir(parents=True)
    path.write_text(kubeconfig())
    report, writer = stored(b"Welcome to n1!\n" + run(tmp_path, shell))
    assert (report.source, report.server) == ("/etc/kubernetes/admin.conf", "https://10.0.0.1:6443")
    access = parse_kubernetes_access(NAME, writer.secrets[NAME])
    assert access.key is not None
    assert access.key.get_secret_value() not in report.model_dump_json()
    assert json.loads(writer.secrets[NAME])["kind"] == "Config"


def test_the_kubeconfig_from_the_clusters_newest_gkectl_restore_is_preferred(tmp_path: Path) -> None:
    old = tmp_path / "node/var/lib/holdfast-old"
    for run_id, name in (
        ("prod-1-20261120T130000Z-m-4d5e6f", "old"),
        ("prod-1-20261121T130000Z-m-000000", "new"),
        ("prod-1-b-20261122T130000Z-m-000000", "of-another-cluster"),
        ("prod-1-20261123T130000Z-m-000000", ""),
    ):
        folder = old / run_id / "gkectl"
        folder.mkdir(parents=True)
        (folder / f"{name}-kubeconfig").write_text(kubeconfig(f"https://{name or 'failed'}"))
        if name:
            (folder / "restored").touch()
    report, _ = stored(run(tmp_path, "dash"))
    assert report.server == "https://new"


def test_a_users_own_file_is_accepted_and_its_server_can_be_overridden() -> None:
    report, writer = stored("\ufeff" + kubeconfig().replace("\n", "\r\n"), server="https://lb.example.com")
    assert (report.source, report.server) == ("given", "https://lb.example.com")
    assert parse_kubernetes_access(NAME, writer.secrets[NAME]).server == "https://lb.example.com"


def test_each_failure_has_its_own_code(tmp_path: Path) -> None:
    texts = {
        "kubeconfig_missing": run(tmp_path, "dash", file="/srv/it's"),
        "node_not_root": run(tmp_path, "dash", user="1000"),
        "node_output_unreadable": b"",
        "secret_expired": kubeconfig(days=-400).encode(),
        "secret_malformed": b"sh: not found",
    }
    for code, text in texts.items():
        with pytest.raises(HoldfastError) as caught:
            stored(text)
        assert caught.value.code == code
    with pytest.raises(HoldfastError, match="secret_malformed"):
        stored(kubeconfig(), server="http://plain")


def test_the_secret_name_comes_from_the_cluster_file() -> None:
    own = {"kind": "kubernetes", "credentials": "holdfast/shared/api", "via": "pod"}
    assert secret_name(services_with(cluster_spec(transport=own)).clusters, "prod-1") == "holdfast/shared/api"
    assert secret_name(services_with(cluster_spec()).clusters, "prod-1") == NAME
    inside = {"credentials": "holdfast/admin/kubernetes", "etcd_credentials": "holdfast/x/etcd", "etcd_namespace": "x"}
    in_pods = cluster_spec(transport={"kind": "kubernetes"} | inside)
    assert secret_name(services_with(in_pods).clusters, "prod-1") == NAME


@pytest.mark.parametrize("backup", ["holdfast/prod-1/backup", NAME])
def test_the_token_of_a_cluster_without_etcd_access_gets_a_secret_of_its_own(backup: str) -> None:
    spec = cluster_spec(driver="kubernetes", transport={"kind": "api", "credentials": backup})
    assert secret_name(services_with(spec).clusters, "prod-1") == "holdfast/prod-1/restore-token"

"""`holdfast credentials` against a kubeadm control-plane node, with the real ssh, sshd, sudo, openssl and etcd."""

import io
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import CliResult, holdfast
from builders.kubeadm_node import KubeadmCluster, KubeadmNode, kubeadm_cluster
from builders.moto_aws import REGION, moto_aws
from builders.services import MemoryServices
from builders.ssh_keys import CLIENT
from holdfast.adapters.credentials.kubeconfig import build_kubeconfig
from holdfast.adapters.credentials.secretsmanager import SecretsManagerCredentials
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.errors import HoldfastError
from holdfast.models.credentials import KubernetesAccess

PKI = "/etc/kubernetes/pki"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeadmCluster]:
    with kubeadm_cluster(tmp_path_factory.mktemp("node"), 1) as started:
        yield started


@pytest.fixture(scope="module")
def node(cluster: KubeadmCluster) -> KubeadmNode:
    return cluster.nodes[0]


@pytest.fixture
def secrets() -> Iterator[Any]:
    with moto_aws() as client:
        yield client("secretsmanager")


@pytest.fixture
def ssh(node: KubeadmNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """The real ssh, with a user configuration that names the node n1."""
    key, known_hosts = tmp_path / "key", tmp_path / "known_hosts"
    key.write_text(CLIENT.private)
    key.chmod(0o600)
    known_hosts.write_text(f"[{node.address}]:{node.ssh_port} {node.host_keys[0].public}\n")
    config = tmp_path / "config"
    config.write_text(
        f"Host n1\n HostName {node.address}\n Port {node.ssh_port}\n IdentityFile {key}\n IdentitiesOnly yes\n"
        f" UserKnownHostsFile {known_hosts}\n BatchMode yes\n"
    )
    wrapper = tmp_path / "bin" / "ssh"
    wrapper.parent.mkdir()
    wrapper.write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {shlex.quote(str(config))} "$@"\n')
    wrapper.chmod(0o755)
    monkeypatch.setenv("PATH", str(wrapper.parent), prepend=":")
    return str(wrapper)


def credentials(*arguments: str, services: MemoryServices | None = None) -> CliResult:
    return holdfast("credentials", *arguments, "--region", REGION, services=services or MemoryServices())


def is_accepted(secrets: Any, cluster: KubeadmCluster, name: str) -> bool:
    """Return whether etcd accepts a client that uses the stored secret."""
    tls = SecretsManagerCredentials(secrets).etcd_tls(name)
    return len(GrpcEtcdCluster(cluster.endpoints, tls).facts().statuses) == 1


@pytest.mark.parametrize("user", ["root", "core"])
def test_one_command_issues_a_certificate_that_etcd_accepts(
    user: str, ssh: str, cluster: KubeadmCluster, node: KubeadmNode, secrets: Any
) -> None:
    assert "would be created" in credentials("etcd", "prod-1", "--ssh", f"{user}@n1", "--dry-run").stdout
    assert secrets.list_secrets()["SecretList"] == []
    result = credentials("etcd", "prod-1", "--ssh", f"{user}@n1", "--days", "30", "-o", "json")
    assert result.code == 0, result.stderr
    assert set(result.value) == {"stored"}
    assert result.value["stored"]["secret"] == "holdfast/prod-1/etcd"
    assert result.value["stored"]["source"] == "issued"
    assert is_accepted(secrets, cluster, "holdfast/prod-1/etcd")
    key = secrets.get_secret_value(SecretId="holdfast/prod-1/etcd")["SecretString"].split('"key": "')[1].split("\\n")[1]
    assert key not in result.stdout + result.stderr
    search = subprocess.run(
        ["grep", "-rlF", "--exclude-dir=proc", key, str(node.root)], capture_output=True, check=False
    )
    assert search.stdout == b""


def test_script_output_from_a_root_shell_can_be_piped_to_put(
    cluster: KubeadmCluster, node: KubeadmNode, secrets: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    script = credentials("script").stdout
    printed = node.run("sh", "-s", text=script)
    for options, code in ((["--dry-run"], 0), ([], 0), (["--dry-run"], 3), ([], 3)):
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(printed.encode())))
        assert credentials("put", "prod-1", *options).code == code
    assert is_accepted(secrets, cluster, "holdfast/prod-1/etcd")


def test_node_kubeconfig_is_stored_without_printing_its_key(
    ssh: str, cluster: KubeadmCluster, node: KubeadmNode, secrets: Any
) -> None:
    client = cluster.authorities.kubernetes.issue_client("kubernetes-admin", group="system:masters")
    pair = KubernetesAccess.model_validate(
        {"server": "https://10.0.0.1:6443", "cert": client.certificate, "key": client.key}
    )
    node.write("/etc/kubernetes/admin.conf", build_kubeconfig("kubernetes", pair).get_secret_value(), mode=0o600)
    assert "would be created" in credentials("kubeconfig", "prod-1", "--ssh", "core@n1", "--dry-run").stdout
    assert secrets.list_secrets()["SecretList"] == []
    result = credentials("kubeconfig", "prod-1", "--ssh", "core@n1", "-o", "json")
    assert result.code == 0, result.stderr
    assert set(result.value) == {"stored"}
    assert result.value["stored"]["source"] == "/etc/kubernetes/admin.conf"
    found = SecretsManagerCredentials(secrets).kubernetes("holdfast/prod-1/kubernetes")
    assert found == pair
    again = credentials("kubeconfig", "prod-1", "--ssh", "core@n1")
    assert (again.code, "secret_exists" in again.stderr) == (3, True)
    assert client.key.splitlines()[1] not in result.stdout + result.stderr


def test_node_certificate_is_used_and_reported_if_the_ca_key_is_missing(
    ssh: str, cluster: KubeadmCluster, node: KubeadmNode, secrets: Any
) -> None:
    node.run("mv", f"{PKI}/etcd/ca.key", "/root/ca.key")
    try:
        result = credentials("etcd", "prod-1", "--ssh", "root@n1")
    finally:
        node.run("mv", "/root/ca.key", f"{PKI}/etcd/ca.key")
    assert result.code == 0, result.stderr
    assert "CN=kube-apiserver-etcd-client" in result.stdout
    assert "the node's own certificate apiserver-etcd-client" in result.stdout
    assert is_accepted(secrets, cluster, "holdfast/prod-1/etcd")


def test_connection_failures_are_reported_and_nothing_is_stored(ssh: str, node: KubeadmNode, secrets: Any) -> None:
    node.set_sudo("password")
    try:
        results = [
            credentials("etcd", "prod-1", "--ssh", host, "-o", "json") for host in ("core@n1", "nobody@n1", "-V")
        ]
    finally:
        node.set_sudo("nopasswd")
    assert [(item.code, item.error["code"]) for item in results] == [
        (1, "node_sudo_refused"),
        (1, "node_unreachable"),
        (1, "node_unreachable"),
    ]
    assert secrets.list_secrets()["SecretList"] == []


def test_no_certificate_is_issued_if_the_secret_already_exists(secrets: Any) -> None:
    """This test sets up no ssh, because the command must fail before it connects."""
    secrets.create_secret(Name="holdfast/prod-1/etcd", SecretString="{}")
    result = credentials("etcd", "prod-1", "--ssh", "root@nowhere.invalid", "-o", "json")
    assert (result.code, result.error["code"]) == (3, "secret_exists")


def test_etcd_rejects_a_certificate_from_another_authority(cluster: KubeadmCluster) -> None:
    """Without this check, the tests above would prove nothing."""
    foreign = cluster.authorities.kubernetes.issue_client()
    ca = cluster.authorities.etcd.certificate
    tls = type(cluster.tls).model_validate({"ca": ca, "cert": foreign.certificate, "key": foreign.key})
    with pytest.raises(HoldfastError):
        GrpcEtcdCluster(cluster.endpoints, tls).facts()

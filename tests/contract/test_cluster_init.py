"""`holdfast cluster init` against kubeadm control-plane nodes, with the real ssh, sshd, sudo and etcd."""

import shlex
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import CliResult, holdfast
from builders.kubeadm_node import KubeadmCluster, kubeadm_cluster
from builders.moto_aws import REGION, moto_aws
from builders.node import Node
from builders.services import MemoryServices
from builders.ssh_keys import CLIENT
from builders.stranger import Stranger
from holdfast.adapters.credentials.secretsmanager import SecretsManagerCredentials
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.adapters.transports.ssh.transport import SshNodes
from holdfast.cli.files.spec_file import load_cluster_spec
from holdfast.models.cluster import EtcdTransport, SshTransport


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeadmCluster]:
    with kubeadm_cluster(tmp_path_factory.mktemp("nodes"), 2) as started:
        yield started


@pytest.fixture
def secrets() -> Iterator[Any]:
    with moto_aws() as client:
        yield client("secretsmanager")


@pytest.fixture(scope="module")
def jump(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with Node(tmp_path_factory.mktemp("jump"), "jump", forwarding=True, sudo="none") as started:
        yield started


@pytest.fixture(autouse=True)
def _configured_ssh(cluster: KubeadmCluster, jump: Node, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run the real ssh with a user configuration. `n1` reaches a node directly, and `far-n1` through the jump host."""
    key, known_hosts, config = tmp_path / "key", tmp_path / "known_hosts", tmp_path / "config"
    key.write_text(CLIENT.private)
    key.chmod(0o600)
    hosts = (*cluster.nodes, jump)
    known_hosts.write_text("".join(f"[{n.address}]:{n.ssh_port} {n.host_keys[0].public}\n" for n in hosts))
    config.write_text(
        "Host far-*\n ProxyJump core@jump\n"
        + "".join(f"Host {n.name} far-{n.name}\n HostName {n.address}\n Port {n.ssh_port}\n" for n in hosts)
        + f"Host *\n IdentityFile {key}\n IdentitiesOnly yes\n UserKnownHostsFile {known_hosts}\n BatchMode yes\n"
    )
    wrapper = tmp_path / "bin" / "ssh"
    wrapper.parent.mkdir()
    wrapper.write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {shlex.quote(str(config))} "$@"\n')
    wrapper.chmod(0o755)
    monkeypatch.setenv("PATH", str(wrapper.parent), prepend=":")


def init(*arguments: str, folder: Path) -> CliResult:
    options = ("--region", REGION, "--write", str(folder), "-o", "json")
    return holdfast("cluster", "init", *arguments, *options, services=MemoryServices())


def output_on(nodes: SshNodes, node: str, *argv: str) -> str:
    with nodes.stream(node, argv) as output:
        return b"".join(output).decode().strip()


def remote_user_ids(secrets: Any, transport: SshTransport) -> list[str]:
    """Return the user id that Holdfast gets on each node with the cluster file and its secret."""
    key = SecretsManagerCredentials(secrets).ssh_key(transport.credentials)
    nodes = SshNodes(transport, key, key)
    try:
        return [output_on(nodes, node, "id", "-u") for node in nodes.nodes]
    finally:
        nodes.close()


@pytest.mark.exhaustive
@pytest.mark.parametrize("user", ["root", "core"])
def test_init_writes_a_cluster_file_that_gives_root_on_every_node(
    user: str, cluster: KubeadmCluster, secrets: Any, tmp_path: Path
) -> None:
    home = "/root" if user == "root" else f"/home/{user}"
    authorized_keys = cluster.nodes[0].path(f"{home}/.ssh/authorized_keys")
    before = authorized_keys.read_text()
    preview = init("prod-1", "--ssh", f"{user}@n1", f"{user}@n2", "--dry-run", folder=tmp_path)
    assert preview.code == 0, preview.stderr
    assert (authorized_keys.read_text(), secrets.list_secrets()["SecretList"]) == (before, [])
    assert not (tmp_path / "prod-1.yaml").exists()
    result = init("prod-1", "--ssh", f"{user}@n1", f"{user}@n2", folder=tmp_path)
    assert result.code == 0, result.stderr
    assert preview.value == result.value | {"dry_run": True}
    spec = load_cluster_spec(tmp_path / "prod-1.yaml")
    assert (spec.driver, spec.schedule is not None) == ("kubeadm", True)
    assert isinstance(spec.transport, SshTransport)
    assert [node.name for node in spec.transport.nodes] == ["n1", "n2"]
    assert [node.host_keys for node in spec.transport.nodes] == [node.fingerprints for node in cluster.nodes]
    assert remote_user_ids(secrets, spec.transport) == ["0", "0"]
    key = secrets.get_secret_value(SecretId=spec.transport.credentials)["SecretString"]
    assert key.split("\\n")[1] not in result.stdout + result.stderr
    assert authorized_keys.read_text().startswith(before)

    again = init("prod-1", "--ssh", f"{user}@n1", f"{user}@n2", folder=tmp_path)
    assert (again.code, again.error["code"]) == (1, "file_failed")
    secrets.delete_secret(SecretId=spec.transport.credentials, ForceDeleteWithoutRecovery=True)
    assert init("prod-1", "--ssh", f"{user}@n1", f"{user}@n2", folder=tmp_path / "another installation").code == 0
    assert authorized_keys.read_text().count("holdfast-prod-1") == 2  # the first installation keeps its access
    replaced = init("prod-1", "--ssh", f"{user}@n1", f"{user}@n2", "--replace", folder=tmp_path)
    assert replaced.code == 0, replaced.stderr
    assert remote_user_ids(secrets, spec.transport) == ["0", "0"]
    assert authorized_keys.read_text().count("holdfast-prod-1") == 1  # the previous key is no longer authorized


def test_jump_host_from_the_ssh_config_is_written_to_the_file_and_accepts_the_new_key(
    jump: Node, secrets: Any, tmp_path: Path
) -> None:
    (tmp_path / "bin" / "ssh").unlink()  # the wrapper, which passes the configuration in the other tests
    missing = init("prod-1", "--ssh", "root@far-n1", "-F", str(tmp_path / "nowhere"), folder=tmp_path)
    assert (missing.code, missing.error["code"]) == (2, "file_unreadable")
    config = str(tmp_path / "config")
    result = init("prod-1", "--ssh", "root@far-n1", "root@far-n2", "--ssh-config", config, folder=tmp_path)
    assert result.code == 0, result.stderr
    transport = load_cluster_spec(tmp_path / "prod-1.yaml").transport
    assert isinstance(transport, SshTransport)
    assert transport.jump is not None
    assert (transport.jump.user, transport.jump.host_keys) == ("core", jump.fingerprints)
    assert remote_user_ids(secrets, transport) == ["0", "0"]
    printed = (*transport.login_command("n2"), "hostname")
    assert subprocess.run(printed, capture_output=True, text=True, check=True).stdout == "n2\n"


def test_etcd_transport_stores_a_certificate_and_lists_every_member(
    cluster: KubeadmCluster, secrets: Any, tmp_path: Path
) -> None:
    result = init("prod-1", "--ssh", "root@n1", "root@n2", "--transport", "etcd", folder=tmp_path)
    assert result.code == 0, result.stderr
    transport = load_cluster_spec(tmp_path / "prod-1.yaml").transport
    assert isinstance(transport, EtcdTransport)
    assert set(transport.endpoints) == set(cluster.endpoints)
    tls = SecretsManagerCredentials(secrets).etcd_tls(transport.credentials)
    assert len(GrpcEtcdCluster(transport.endpoints, tls).facts().statuses) == 2


def test_unusable_hosts_are_reported_and_nothing_is_stored(
    cluster: KubeadmCluster, secrets: Any, tmp_path: Path
) -> None:
    node = cluster.nodes[1]
    manifests = node.path("/etc/kubernetes/manifests")
    results = [init("prod-1", "--ssh", "root@n1", "core@n2", folder=tmp_path)]
    manifests.rename(manifests.with_name("elsewhere"))
    try:
        results.append(init("prod-1", "--ssh", "root@n1", "root@n2", folder=tmp_path))
    finally:
        manifests.with_name("elsewhere").rename(manifests)
    node.set_sudo("none")
    try:
        results.append(init("prod-1", "--ssh", "core@n1", "core@n2", folder=tmp_path))
    finally:
        node.set_sudo("nopasswd")
    results.append(init("Prod", "--ssh", "root@n1", folder=tmp_path))
    assert [(result.code, result.error["code"]) for result in results] == [
        (2, "ssh_hosts_differ"),
        (2, "distribution_unknown"),
        (1, "node_sudo_refused"),
        (2, "cluster_id_invalid"),
    ]
    assert "n2" in results[1].error["message"]
    assert secrets.list_secrets()["SecretList"] == []
    assert list(tmp_path.glob("*.yaml")) == []


@pytest.mark.exhaustive
def test_update_admits_the_same_key_on_a_new_node_and_keeps_the_other_settings(secrets: Any, tmp_path: Path) -> None:
    file, services = tmp_path / "moved.yaml", MemoryServices()
    assert init("moved", "--ssh", "core@n1", folder=tmp_path).code == 0
    name = "holdfast/moved/ssh"
    services.credentials.put(name, secrets.get_secret_value(SecretId=name)["SecretString"])
    settings = "# for the auditors\nretention: {keep_days: 400}\n"
    file.write_text(file.read_text() + settings)

    services.clusters.put(load_cluster_spec(file), replace=False)

    for _ in range(2):  # the second time, the file already has the new node
        result = holdfast(
            "cluster", "init", "moved", "--update", "--ssh", "root@n2", "--write", str(tmp_path), services=services
        )
        assert f"cluster apply --replace -f {file}" in result.stdout, result.stderr

    transport = load_cluster_spec(file).transport
    assert isinstance(transport, SshTransport)
    assert (transport.node_names, transport.user, remote_user_ids(secrets, transport)) == (("n2",), "core", ["0"])
    assert file.read_text().endswith(settings)


def test_update_uses_the_files_ssh_config_and_keeps_a_new_one(secrets: Any, tmp_path: Path) -> None:
    name, services, file = "holdfast/moved/ssh", MemoryServices(), tmp_path / "moved.yaml"
    old, new = tmp_path / "old config", tmp_path / "new config"
    old.write_text((tmp_path / "config").read_text().replace("Host n2 ", "Host spare "))
    assert init("moved", "-F", str(old), "--ssh", "core@n1", folder=tmp_path).code == 0
    services.credentials.put(name, secrets.get_secret_value(SecretId=name)["SecretString"])
    update = ("cluster", "init", "moved", "--update", "--write", str(tmp_path), "--ssh", "core@spare")

    without_option = holdfast(*update, services=services)
    old.rename(new)
    with_option = holdfast(*update, "-F", str(new), services=services)
    missing = holdfast(*update, "-F", str(old), "-o", "json", services=services)

    assert (without_option.code, with_option.code) == (0, 0), without_option.stderr + with_option.stderr
    assert missing.error["code"] == "file_unreadable"
    printed = (*load_cluster_spec(file).transport.login_command("n2"), "hostname")
    assert subprocess.run(printed, capture_output=True, text=True, check=True).stdout == "n2\n"


def test_update_with_own_ssh_refuses_an_unreadable_ssh_config(tmp_path: Path) -> None:
    file, missing = tmp_path / "own.yaml", str(tmp_path / "nowhere")
    transport = "{kind: ssh, user: root, own_ssh: true, nodes: [{name: n1, host: n1}]}"
    text = f"id: own\ndriver: kubeadm\ntransport: {transport}\n"
    file.write_text(text)

    result = init("own", "--update", "--ssh", "root@n2", "-F", missing, folder=tmp_path)

    assert (result.error["code"], missing in result.error["message"]) == ("file_unreadable", True)
    assert file.read_text() == text


def test_update_lists_workers_apart_from_the_nodes_and_a_silent_one_blocks_nothing(
    secrets: Any, cluster: KubeadmCluster, tmp_path: Path
) -> None:
    name, services, file = "holdfast/busy/ssh", MemoryServices(), tmp_path / "busy.yaml"
    assert init("busy", "-F", str(tmp_path / "config"), "--ssh", "core@n1", "core@n2", folder=tmp_path).code == 0
    services.credentials.put(name, secrets.get_secret_value(SecretId=name)["SecretString"])
    with Node(tmp_path, "w8") as first, Node(tmp_path, "w9") as second:
        kubeconfig = cluster.nodes[0].path("/etc/kubernetes/kubelet.conf").read_text()
        for each in (first, second):
            each.write("/etc/kubernetes/kubelet.conf", kubeconfig)
        hosts = ("-F", str(Stranger(tmp_path / "laptop", [first, second]).folder / "config"), "--ssh", "w8", "w9")
        update = ("cluster", "init", "busy", "--update", *hosts, "--write", str(tmp_path))
        assert "workers: w8, w9" in holdfast(*update, services=services).stdout
        listed = load_cluster_spec(file)
        second.stop()

        result = holdfast(*update, services=services)

        assert (result.code, "the worker w9 stays listed" in result.stderr) == (0, True), result.stderr
        transport = load_cluster_spec(file).transport
        assert isinstance(transport, SshTransport)
        key = SecretsManagerCredentials(secrets).ssh_key(name)
        with closing(SshNodes(transport, key, key)) as nodes:
            assert (nodes.nodes, output_on(nodes, "w8", "id", "-u")) == (("n1", "n2"), "0")
        assert load_cluster_spec(file) == listed
        assert transport.ssh_config == str(tmp_path / "config"), "the nodes' aliases need their own configuration"
        assert [each.alias for each in transport.workers] == ["", ""]


@pytest.mark.exhaustive
def test_the_blank_replacement_of_a_lost_control_plane_is_accepted(secrets: Any, tmp_path: Path) -> None:
    name, services = "holdfast/lost/ssh", MemoryServices()
    assert init("lost", "--ssh", "core@n1", folder=tmp_path).code == 0
    services.credentials.put(name, secrets.get_secret_value(SecretId=name)["SecretString"])
    with Node(tmp_path, "blank") as blank:
        hosts = ("-F", str(Stranger(tmp_path / "laptop", [blank]).folder / "config"), "--ssh", "blank")
        assert "until you restore a snapshot" in init("new", "--driver", "kubeadm", *hosts, folder=tmp_path).stderr

        result = holdfast("cluster", "init", "lost", "--update", *hosts, "--write", str(tmp_path), services=services)

        assert (result.code, "--new-hosts" in result.stderr) == (0, True), result.stderr
        transport = load_cluster_spec(tmp_path / "lost.yaml").transport
        assert isinstance(transport, SshTransport)
        assert (transport.node_names, remote_user_ids(secrets, transport)) == (("blank",), ["0"])

"""A data folder streams its snapshots from a real etcd, through a real sshd, curl and compressor."""

import random
import re
import signal
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from builders.folder_user import FolderUser
from builders.k3s_services import k3s_scene
from builders.kubeadm_node import KubeadmCluster, kubeadm_cluster
from builders.messages import mentions
from builders.minio import minio_site, why_no_minio
from builders.node_services import CLUSTER, NodeServices, Scene, ssh_spec
from builders.rke1_restore_scene import rke_scene
from builders.s3_server import new_bucket
from builders.ssh_keys import client_key
from builders.waiting import wait_for
from holdfast.adapters.transports.ssh.transport import SshNodes
from holdfast.adapters.transports.steps import assignments
from holdfast.catalogue.catalog import load_manifest
from holdfast.common import node_scripts as scripts
from holdfast.distributions.k3s.distribution import token_key
from holdfast.errors import PermanentError
from holdfast.models.backup import Manifest
from holdfast.models.cluster import SshTransport
from holdfast.runtime.workstation.etcd_binaries import etcd_binary
from holdfast_emulator.machines.k3s import Product
from holdfast_emulator.machines.kubeadm_files import PKI
from holdfast_emulator.machines.machine import Machine

BACKUP = "backup run prod-1 --wait"
CLIENTS = pytest.mark.parametrize("client", ["", "--own-ssh"], ids=["paramiko", "ssh"])
# More than the buffers between etcd and Holdfast hold.
DATABASE_MB = 24


def filled(cluster: KubeadmCluster) -> KubeadmCluster:
    values = (random.Random(number).randbytes(500_000) for number in range(2 * DATABASE_MB))
    cluster.writer().put_many((f"/filler/{number}".encode(), value) for number, value in enumerate(values))
    return cluster


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeadmCluster]:
    with kubeadm_cluster(tmp_path_factory.mktemp("nodes"), members=1, api=True) as started:
        yield filled(started)


@pytest.fixture
def cluster(shared: KubeadmCluster) -> Iterator[KubeadmCluster]:
    yield shared
    shared.nodes[0].path("/usr/local/bin/curl").unlink(missing_ok=True)


def registered(cluster: KubeadmCluster, folder: Path, client: str = "") -> FolderUser:
    user = FolderUser(folder / "user", cluster.nodes)
    user.shell(f"holdfast cluster init prod-1 -F config --ssh n1 {client} && holdfast cluster apply -f prod-1.yaml")
    return user


def back_up(user: FolderUser) -> dict[str, Any]:
    user.shell(f"holdfast {BACKUP}")
    manifest: dict[str, Any] = user.json("backup show prod-1 latest")["manifest"]
    return manifest


def replace_curl(node: Machine, method: str, command: str) -> None:
    """Run `command` in place of each curl that calls this method of etcd."""
    script = f'#!/bin/sh\ncase "$*" in *Maintenance/{method}*) {command} ;; *) exec /usr/bin/curl "$@" ;; esac\n'
    node.write("/usr/local/bin/curl", script, mode=0o755)


def stream_processes(node: Machine) -> list[str]:
    return [line for line in node.command_lines() if re.search(r"Maintenance/|^(zstd|cat$|sleep (3|4\d+)$)", line)]


def is_streaming(node: Machine) -> bool:
    return any(line.endswith("Maintenance/Snapshot") for line in node.command_lines())


def wait_until_no_process_is_left(node: Machine) -> None:
    wait_for(lambda: not stream_processes(node), "the end of the stream's processes", 10)


@CLIENTS
def test_a_node_with_less_free_space_than_its_database_is_backed_up(tmp_path: Path, client: str) -> None:
    with kubeadm_cluster(tmp_path / "nodes", members=1, api=True) as cluster:
        (node,) = filled(cluster).nodes
        node.stop_etcd()
        node.run("sh", "-ec", "cp -a /var/lib /root; mount -t tmpfs -o size=256m none /var/lib; cp -a /root/lib /var")
        node.start_etcd()
        cluster.wait_until_healthy()
        node.run("sh", "-ec", "fallocate -l $(($(df -k --output=avail /var/lib | tail -n 1) - 4096))K /var/lib/filler")
        user = registered(cluster, tmp_path, client)

        check = user.json("cluster check prod-1")["check"]
        assert "node_disk_short" not in {found["code"] for found in check["findings"] if found["level"] != "info"}
        manifest = back_up(user)

        assert (manifest["snapshot"]["streamed"], len(manifest["bundles"])) == (True, 1)
        assert manifest["snapshot"]["raw_size"] > DATABASE_MB * 10**6
        assert any("restore_disk_short" in warning for warning in manifest["warnings"])
        user.shell(f"zstd -d data/snapshots/{manifest['snapshot']['key']} -o snapshot.db")
        user.shell(f"{etcd_binary('etcdutl')} snapshot restore snapshot.db --data-dir restored")
        wait_until_no_process_is_left(node)

        replace_curl(node, "", "exit 2")
        for command in ("cluster check prod-1", BACKUP):
            assert "neither streamed" in user.shell(f"! holdfast {command} 2>&1")


@pytest.mark.parametrize(
    ("method", "command", "reason"),
    [
        ("", """echo "curl: option --http2: is unknown" >&2; exit 2""", "--http2"),
        ("", 'exec /usr/bin/curl "$@" --key /etc/kubernetes/pki/sa.key', "curl: (58)"),
        # etcd reads an empty Range before it refuses it. For an unknown method, it may reset the stream instead.
        ("Snapshot", """exec /usr/bin/curl $(echo "$*" | sed 's,Maintenance/Snapshot$,KV/Range,')""", "grpc-status: 3"),
        ("Snapshot", '/usr/bin/curl "$@" | head -c 5000000', "ended within a message"),
        pytest.param("Snapshot", 'exec /usr/bin/curl "$@" --limit-rate 100k', "too slow", marks=pytest.mark.exhaustive),
    ],
    ids=["old curl", "rejected key", "error of etcd", "cut", "slow"],
)
def test_a_node_that_cannot_stream_saves_the_snapshot(
    cluster: KubeadmCluster, tmp_path: Path, method: str, command: str, reason: str
) -> None:
    user, node = registered(cluster, tmp_path), cluster.nodes[0]
    replace_curl(node, method, command)
    manifest = back_up(user)
    assert ("streamed" in manifest["snapshot"], reason in manifest["not_streamed"]) == (False, True), manifest
    assert "streaming failed" in user.shell("holdfast backup show prod-1 latest")
    wait_until_no_process_is_left(node)


@CLIENTS
def test_a_broken_connection_does_not_fail_the_backup(cluster: KubeadmCluster, tmp_path: Path, client: str) -> None:
    user, node = registered(cluster, tmp_path, client), cluster.nodes[0]
    find_sshd = "pid=$$; until grep -q ^sshd /proc/$pid/comm; do pid=$(cut -d ' ' -f 4 /proc/$pid/stat); done"
    replace_curl(node, "Snapshot", f'{find_sshd}; /usr/bin/curl "$@" | {{ head -c 5000000; kill -9 $pid; sleep 400; }}')
    assert back_up(user)["not_streamed"].startswith("n1: ")
    wait_until_no_process_is_left(node)


@CLIENTS
def test_a_killed_command_leaves_no_backup_and_no_process(cluster: KubeadmCluster, tmp_path: Path, client: str) -> None:
    """Nothing is being sent, so no process would notice a broken pipe."""
    user, node = registered(cluster, tmp_path, client), cluster.nodes[0]
    replace_curl(node, "Snapshot", '/usr/bin/curl "$@" | { head -c 5000000; sleep 400; }')
    assert user.interrupt(BACKUP, partial(is_streaming, node), signal.SIGKILL) == -signal.SIGKILL
    wait_until_no_process_is_left(node)
    assert not list(user.data.glob("snapshots/prod-1/*/manifest.json"))
    node.path("/usr/local/bin/curl").unlink()
    assert back_up(user)["snapshot"]["streamed"]


@pytest.mark.parametrize("shell", [("dash",), ("bash",), ("busybox", "sh")], ids=" ".join)
def test_the_node_ends_a_stream_that_nobody_reads(cluster: KubeadmCluster, shell: tuple[str, ...]) -> None:
    node, spec = cluster.nodes[0], ssh_spec(cluster).transport
    assert isinstance(spec, SshTransport)
    values = {"endpoint": node.endpoint, "compression": "zstd", "limit_s": "3", "ca": f"{PKI}/etcd/ca.crt"}
    values |= {"cert": f"{PKI}/etcd/server.crt", "key_file": f"{PKI}/etcd/server.key"}
    argv = ("setsid", *shell, "-c", assignments(values) + scripts.stream_script())
    with closing(SshNodes(spec, client_key(), None)) as transport, transport.stream("n1", argv) as chunks:
        wait_for(partial(is_streaming, node), "the stream")
        wait_until_no_process_is_left(node)
        with pytest.raises(PermanentError, match="did not end within 3 s"):
            list(chunks)


@pytest.mark.exhaustive
def test_a_node_without_zstd_restores_its_streamed_backup(tmp_path: Path) -> None:
    with kubeadm_cluster(tmp_path / "nodes", members=1, api=True) as cluster:
        cluster.nodes[0].hide("zstd")
        user = registered(cluster, tmp_path)
        snapshot = back_up(user)["snapshot"]
        assert (snapshot["streamed"], snapshot["compression"]) == (True, "gzip")
        user.shell("holdfast restore run prod-1 latest --allow cluster_healthy --exact")
        assert "succeeded" in user.shell("holdfast restore approve latest --confirm prod-1 2>&1")


@pytest.mark.skipif(bool(why_no_minio()), reason=why_no_minio())
def test_a_stream_goes_on_to_the_clusters_store(cluster: KubeadmCluster, tmp_path: Path) -> None:
    user = FolderUser(tmp_path / "user", cluster.nodes)
    user.shell("holdfast cluster init prod-1 -F config --ssh n1")
    with minio_site(tmp_path / "minio") as minio:
        (user.data / "credentials/holdfast-store%2Fprod-1").write_text(minio.keys)
        user.shell("mkdir .aws && echo '[profile unknown]' >.aws/config")
        bucket = new_bucket(minio.client(), versioned=True)
        user.edit_cluster(storage=minio.storage(bucket=bucket, credentials="holdfast-store/prod-1"))
        snapshot = back_up(user)["snapshot"]
        stored = minio.client().head_object(Bucket=bucket, Key=snapshot["key"])
    assert (snapshot["streamed"], stored["ContentLength"]) == (True, snapshot["size"])


def streamed_backup(scene: Scene, services: NodeServices) -> Manifest:
    vars(services)["streams_snapshots"] = True
    outcome = scene.backup(services)
    assert outcome.status == "succeeded", outcome
    manifest, _ = load_manifest(services.reader, CLUSTER, outcome.backup_id or "")
    assert manifest.snapshot.streamed, manifest.not_streamed
    return manifest


@pytest.mark.parametrize("product", ["k3s", pytest.param("rke2", marks=pytest.mark.exhaustive)])
def test_a_server_streams_only_what_its_token_can_read(tmp_path: Path, product: Product) -> None:
    with k3s_scene(tmp_path, product=product) as scene:
        services = scene.services()
        assert streamed_backup(scene, services).bundles
        scene.cluster.writer().delete_prefix(b"/bootstrap/")
        scene.cluster.writer().put(token_key("rotated").encode(), b"the same keys, encrypted with the new token")
        error = scene.backup(services).error
        assert error
        assert (error.code, mentions(error.message, "server token")) == ("server_token_unfit", True)


@pytest.mark.exhaustive
def test_an_rke1_host_streams(tmp_path: Path) -> None:
    with rke_scene(tmp_path, 1) as rke:
        assert streamed_backup(Scene(rke.cluster, rke.url), rke.services).bundles  # type: ignore[arg-type]

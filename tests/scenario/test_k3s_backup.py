"""Complete K3s and RKE2 backups: a real sshd, a real etcd, and a server double that fails like the real program."""

import io
import tarfile
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import zstandard

from builders.captures import assert_captures_writes
from builders.comparison import run_comparison
from builders.k3s_services import K3sScene, k3s_scene
from builders.node_services import CLUSTER, NodeServices
from builders.pod_services import Route, direct, services_by_pod, through_rancher
from builders.real_etcd import supports_revision_bump
from holdfast.backup.preflight.check import check_cluster
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import find_backup, load_manifest
from holdfast.common.naming import parse_backup_id
from holdfast.distributions.k3s.distribution import token_key
from holdfast.models.backup import Manifest
from holdfast.models.run import Outcome
from holdfast_emulator.machines.k3s import PASSWORD


@pytest.fixture(scope="module")
def k3s(tmp_path_factory: pytest.TempPathFactory) -> Iterator[K3sScene]:
    with k3s_scene(tmp_path_factory.mktemp("k3s"), form="quoted") as made:
        yield made


@pytest.fixture(autouse=True)
def sound(k3s: K3sScene) -> Iterator[None]:
    yield
    for node in k3s.cluster.nodes:
        node.break_program("")


def manifest_of(services: NodeServices, outcome: Outcome) -> Manifest:
    assert outcome.status == "succeeded", outcome.error
    assert outcome.backup_id
    return load_manifest(services.reader, CLUSTER, outcome.backup_id)[0]


def files_of(services: NodeServices, manifest: Manifest, node: str) -> dict[str, bytes]:
    (bundle,) = (each for each in manifest.bundles if each.node == node)
    packed = services.secrets_reader.read(bundle.key)
    body = zstandard.ZstdDecompressor().decompressobj().decompress(packed)
    with tarfile.open(fileobj=io.BytesIO(body)) as archive:
        return {each.name: file.read() for each in archive if (file := archive.extractfile(each))}


def assert_backup_is_complete(made: K3sScene) -> tuple[NodeServices, Outcome]:
    """Take a backup, check its database and the server token, and return it."""
    services = made.services()
    outcome = made.backup(services)
    manifest = manifest_of(services, outcome)
    report = load_report(services.reader, CLUSTER, manifest.backup_id)
    assert report.database.hash_kv is not None
    live = made.cluster.client().hash_kv(made.cluster.endpoints[0], report.database.head.revision)
    assert live.hash == report.database.hash_kv.hash
    assert (manifest.source.driver, manifest.source.platform_version) == (made.product, "")
    assert {each.node for each in manifest.bundles} == {node.name for node in made.cluster.nodes}
    assert all(each.encryption_keys == ("aescbc:aescbckey",) for each in manifest.bundles)
    node = made.cluster.nodes[0]
    token = files_of(services, manifest, manifest.source.node)[f"{node.data}/server/token".lstrip("/")]
    assert token.decode().strip().endswith(f"::server:{PASSWORD}")
    assert_no_leftovers(made, services)
    return services, outcome


def assert_no_leftovers(made: K3sScene, services: NodeServices) -> None:
    assert [node.snapshots() for node in made.cluster.nodes] == [[] for _ in made.cluster.nodes]
    assert services.unfinished_uploads() == []


def test_backup_includes_the_server_token_and_is_compared_with_the_members(tmp_path: Path) -> None:
    with k3s_scene(tmp_path, 3, form="quoted") as three:
        comparison = run_comparison(*assert_backup_is_complete(three)).comparison
    assert comparison
    assert len(comparison.members) == 3
    if supports_revision_bump():  # only a recent etcd has HashKV over HTTP
        assert comparison.result == "equal", comparison
    else:
        assert all("Not Found" in each.error for each in comparison.members), comparison


@pytest.mark.exhaustive
def test_rke2_is_backed_up_with_a_custom_data_directory(tmp_path: Path) -> None:
    """Releases before April 2024 do not print what they saved."""
    with k3s_scene(tmp_path, 1, product="rke2", data="/srv/rke2", form="rancher", release="v1.27.9+rke2r1") as made:
        assert_backup_is_complete(made)


@pytest.mark.exhaustive
def test_events_are_captured_through_a_port_forward_and_by_script(k3s: K3sScene) -> None:
    services = k3s.services()
    assert not assert_captures_writes(services, k3s.cluster.writer()).by_script
    assert assert_captures_writes(services, k3s.cluster.writer(), by_script=True).by_script


@pytest.mark.exhaustive
def test_backup_does_not_depend_on_the_s3_bucket_of_the_servers(k3s: K3sScene) -> None:
    setting = "/etc/rancher/k3s/config.yaml.d/s3.yaml"
    for node in k3s.cluster.nodes:
        node.write(setting, "etcd-s3: true\n")
        node.break_program("s3")
    try:
        assert_backup_is_complete(k3s)
    finally:
        for node in k3s.cluster.nodes:
            node.path(setting).unlink()


@pytest.mark.exhaustive
def test_server_snapshot_is_adopted_even_when_the_cluster_is_down(k3s: K3sScene) -> None:
    """The server keeps its file, and the backup includes the token."""
    services, node = k3s.services(), k3s.cluster.nodes[0]
    taken_at = datetime.now(UTC).replace(microsecond=0) - timedelta(hours=6)
    with k3s.cluster.client().snapshot(node.endpoint) as blobs:
        body = b"".join(blobs)
    name = f"etcd-snapshot-{node.name}-{int(taken_at.timestamp())}"
    own_snapshot = node.path(f"{node.data}/server/db/snapshots/{name}")
    own_snapshot.parent.mkdir(exist_ok=True)
    own_snapshot.write_bytes(body)
    try:
        for each in k3s.cluster.nodes:
            each.run("systemctl", "stop", each.unit)
        manifest = manifest_of(services, k3s.backup(services, adopt=True))
    finally:
        for each in k3s.cluster.nodes:
            each.run("systemctl", "start", each.unit)
        k3s.cluster.wait_until_healthy()
    assert own_snapshot.read_bytes() == body
    own_snapshot.unlink()
    assert (manifest.source.own_snapshot, manifest.source.node) == (name, node.name)
    assert parse_backup_id(manifest.backup_id)[0] == taken_at
    assert manifest.snapshot.sha256 == body[-32:].hex()
    token = files_of(services, manifest, node.name)[f"{node.data}/server/token".lstrip("/")]
    assert token.decode().strip().endswith(f"::server:{PASSWORD}")
    assert_no_leftovers(k3s, services)


@pytest.mark.exhaustive
@pytest.mark.parametrize("through", [direct, through_rancher])
def test_a_privileged_pod_makes_the_same_backup_as_ssh(k3s: K3sScene, through: Route) -> None:
    with services_by_pod(k3s.url, k3s.cluster.nodes, "k3s", through=through) as services:
        manifest = manifest_of(services, k3s.backup(services))
        assert manifest.source.transport == "kubernetes"
        assert {each.node for each in manifest.bundles} == {node.name for node in k3s.cluster.nodes}
        assert_no_leftovers(k3s, services)


@pytest.mark.exhaustive
def test_etcd_saves_the_snapshot_if_the_servers_command_times_out(k3s: K3sScene) -> None:
    for node in k3s.cluster.nodes:
        node.break_program("late")
    assert_backup_is_complete(k3s)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("how", "code"),
    [
        ("learner", "native_snapshot_missing"),
        ("refused", "native_snapshot_failed"),
    ],
)
def test_command_that_saves_nothing_fails_the_run_whatever_its_exit_code(k3s: K3sScene, how: str, code: str) -> None:
    services = k3s.services()
    for node in k3s.cluster.nodes:
        node.break_program(how)
    outcome = k3s.backup(services)
    assert outcome.error
    assert outcome.error.code == code
    assert outcome.backup_id
    assert find_backup(services.reader, CLUSTER, outcome.backup_id) is None
    assert_no_leftovers(k3s, services)


@pytest.mark.exhaustive
def test_backup_fails_after_token_rotation_until_the_servers_restart(k3s: K3sScene) -> None:
    """The old key stays in the database, and so in every snapshot, until the next compaction."""
    services, database = k3s.services(), k3s.cluster.writer()
    database.delete_prefix(b"/bootstrap/")
    database.put_many([(token_key("rotated").encode(), b"the same keys, encrypted with the new token")])
    try:
        outcome = k3s.backup(services)
    finally:
        database.delete_prefix(b"/bootstrap/")
        k3s.cluster.write_keys(k3s.cluster.nodes[0].path(k3s.cluster.nodes[0].encryption_file).read_text())
    assert outcome.error
    assert outcome.error.code == "server_token_unfit"
    assert PASSWORD not in outcome.model_dump_json()
    assert_no_leftovers(k3s, services)


def test_check_reports_a_generated_token(k3s: K3sScene) -> None:
    services = k3s.services()
    found = check_cluster(services, services.clusters.get(CLUSTER), "a-check", wait=lambda _look: time.sleep(0.2))
    assert "server_token_generated" in {each.code for each in found.findings}

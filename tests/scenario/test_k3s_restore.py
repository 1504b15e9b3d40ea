"""K3s and RKE2 restores, on the existing servers and on empty new machines.

unit/distributions/k3s/test_restore.py fails every step on every server in memory.
"""

import io
import re
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import zstandard
from rich.console import Console

from builders.k3s_restore_scene import ADDED_PREFIX, ServerRunbookReader, ServerScene, server_scene
from builders.member_contents import member_contents
from builders.node_services import CLUSTER
from builders.restore_faults import Fault
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import load_manifest
from holdfast.cli.learn.demo_view import ConsoleView
from holdfast.common.naming import RUNBOOK, RUNBOOK_FUNCTIONS, backup_key
from holdfast.restore.records.run_state import load_plan, run_of
from holdfast_emulator.demo.k3s import K3sScene
from holdfast_emulator.pki import issue_ca

pytestmark = pytest.mark.exhaustive


@pytest.fixture(scope="module")
def k3s(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerScene]:
    with server_scene(tmp_path_factory.mktemp("k3s")) as made:
        yield made


def test_servers_report_the_secrets_and_the_identity_that_their_backup_has(k3s: ServerScene) -> None:
    backed_up = load_report(k3s.services.reader, CLUSTER, k3s.backup).database
    assert backed_up.cluster_uid
    reported = {(each.secrets, each.cluster_uid, each.keys >= backed_up.live_keys) for each in member_contents(k3s)}
    assert reported == {(backed_up.resources["secrets"].count, backed_up.cluster_uid, True)}


def test_failure_before_the_old_data_is_moved_leaves_the_cluster_unchanged(k3s: ServerScene) -> None:
    k3s.change()
    before = k3s.cluster.client().facts()
    outcome = k3s.restore(Fault("hangs", "stop-servers", late_node="s1", early_node="s3"))
    assert outcome.error
    assert "stop-servers" in outcome.error.message
    assert k3s.services.leases.holder(CLUSTER) is None
    k3s.cluster.wait_until_healthy()
    assert k3s.cluster.client().facts().cluster_id == before.cluster_id


def test_restore_of_an_etcd_only_backup_resumes_after_a_failed_reset(
    k3s: ServerScene,
) -> None:
    """The keys were rotated after the backup, and a server does not start with keys newer than the database's."""
    server_backup, k3s.backup = k3s.backup, k3s.take_backup_over_etcd()
    k3s.change()
    keys = k3s.cluster.rotate_keys()
    first = k3s.cluster.nodes[0]
    first.break_program("reset")
    outcome = k3s.restore()
    first.break_program("")
    assert outcome.error
    assert outcome.error.code == "server_reset_failed"
    assert f"holdfast restore resume {outcome.run_id}" in outcome.error.hint
    resumed = k3s.resume_or_abort(outcome.run_id, 2, "resume")
    assert resumed.status == "succeeded", resumed.error
    k3s.assert_restored()
    assert {node.path(node.encryption_file).read_text().strip() for node in k3s.cluster.nodes} == {keys}
    refused = k3s.machine().execute(k3s.next_run_name(), k3s.request(mode="new-hosts"))
    assert refused.error
    assert refused.error.code == "bundle_missing"
    k3s.backup = server_backup


def test_the_revision_rises_above_any_that_a_client_has_seen(k3s: ServerScene) -> None:
    k3s.change()
    seen = max(each.revision for each in k3s.cluster.client().facts().statuses)
    outcome = k3s.restore()
    k3s.assert_restored()
    assert min(each.revision for each in k3s.cluster.client().facts().statuses) > seen + 10**9
    assert not [each for each in outcome.warnings if "revision" in each]


def test_server_that_once_had_another_authority_joins(tmp_path: Path) -> None:
    """With a token that has no hash, as in the vendors' guides, a server trusts only the authority on its disk."""
    with server_scene(tmp_path, form="file") as scene:
        for node in scene.cluster.nodes:
            config = node.path("/etc/rancher/k3s/config.yaml")
            config.write_text(re.sub(r"K10\d+::server:", "", config.read_text()))
            node.write(f"{node.data}/server/tls/server-ca.crt", issue_ca("k3s-server-ca").certificate)
        scene.change()
        scene.restore()
        scene.assert_restored()


def test_emergency_backup_undoes_a_restore(k3s: ServerScene) -> None:
    k3s.change()
    outcome = k3s.restore()
    k3s.assert_restored()
    emergency = load_plan(k3s.services, run_of(k3s.services.runs.get(CLUSTER, outcome.run_id))).emergency
    request = k3s.request(backup=emergency, allow=("cluster_healthy", "backup_not_verified"))
    undone = k3s.machine().execute(k3s.next_run_name(), request)
    assert undone.status == "succeeded", undone.error
    k3s.cluster.wait_until_healthy()
    assert k3s.counts(ADDED_PREFIX) == {3}


def test_cluster_is_restored_on_new_machines_from_the_bucket_alone(
    k3s: ServerScene, capsys: pytest.CaptureFixture[str]
) -> None:
    demo = K3sScene(k3s.cluster)
    demo.change_config_maps()
    assert not demo.is_new_config_map_gone()
    assert not demo.is_deleted_config_map_back()
    lost = set(demo.instances())
    with ConsoleView(Console(file=io.StringIO())) as view:
        demo.destroy(view)
    assert lost.isdisjoint(demo.instances())
    assert [node.token() for node in k3s.cluster.nodes] == ["", "", ""]
    k3s.connect()
    name = k3s.next_run_name()
    outcome = k3s.machine().execute(name, k3s.request(mode=demo.mode))
    assert outcome.status == "succeeded", outcome.error
    k3s.assert_restored()
    assert demo.is_new_config_map_gone()
    assert demo.is_deleted_config_map_back()
    assert "token" in demo.run_extra_checks()
    assert all(
        "cluster-cidr=10.52.0.0/16" in node.path("/run/server.settings").read_text() for node in k3s.cluster.nodes
    )
    assert k3s.cluster.nodes[1].path("/etc/rancher/node/password").read_text() == "the password of s2\n"
    steps = load_plan(k3s.services, run_of(k3s.services.runs.get(CLUSTER, name))).steps
    summary = ["", "three servers are lost; three new ones have K3s installed, and nothing else"]
    summary += [f"  {step.phase}: {step.title}" for step in steps]
    summary += [f"{len(k3s.cluster.endpoints)} members have all objects of the backup again", ""]
    with capsys.disabled():
        sys.stdout.write("\n".join(summary))


def test_new_machines_with_an_older_release_are_refused_with_the_required_version(k3s: ServerScene) -> None:
    k3s.cluster.destroy()
    k3s.cluster.replace("v1.30.9+k3s1")
    k3s.connect()
    outcome = k3s.machine().execute(k3s.next_run_name(), k3s.request(mode="new-hosts"))
    assert outcome.error
    assert outcome.error.code == "server_release_older"
    assert "v1.31.3+k3s1" in outcome.error.message


@pytest.fixture(scope="module")
def rke2(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerScene]:
    folder = tmp_path_factory.mktemp("rke2")
    with server_scene(folder, 1, product="rke2", data="/srv/rke2", form="environment") as made:
        yield made


def test_manual_rke2_restore_stops_pods_that_outlive_the_service(rke2: ServerScene, tmp_path: Path) -> None:
    """The API server survives etcd's death, and would keep serving the old data from its cache."""
    rke2.change()
    reader, secrets, server = rke2.services.reader, rke2.services.secrets_reader, rke2.cluster.nodes[0]
    manifest, _ = load_manifest(reader, CLUSTER, rke2.backup)
    page = reader.read(backup_key(CLUSTER, rke2.backup, RUNBOOK)).decode()
    files = {"snapshot.db": reader.read(manifest.snapshot.key), "bundle.tar": secrets.read(manifest.bundles[0].key)}
    functions = reader.read(backup_key(CLUSTER, rke2.backup, RUNBOOK_FUNCTIONS)).decode()
    server.write("/root/holdfast/functions.sh", functions)
    for name, packed in files.items():
        unpacked = zstandard.ZstdDecompressor().stream_reader(packed, read_across_frames=True).read()
        server.path(f"/root/holdfast/{name}").write_bytes(unpacked)
    (old_api_server,) = server.processes("kube-apiserver")
    server.run("kill", "-KILL", *server.processes("etcd"))
    ServerRunbookReader(page, tmp_path, tmp_path, {}, {server.name: server}).steps()
    rke2.assert_restored()
    assert old_api_server not in server.processes("kube-apiserver")


def test_new_rke2_server_gets_its_settings_and_survives_a_reboot(rke2: ServerScene) -> None:
    """The installer enables no service, and an environment file and a config file set the data directory."""
    rke2.cluster.destroy()
    rke2.cluster.replace()
    rke2.connect()
    outcome = rke2.machine().execute(rke2.next_run_name(), rke2.request(mode="new-hosts"))
    assert outcome.status == "succeeded", outcome.error
    rke2.cluster.nodes[0].reboot()
    rke2.assert_restored()

"""Complete OpenShift backups: a real sshd, a real etcd, and doubles of each generation of the vendor's scripts."""

import gzip
import io
import os
import shutil
import tarfile
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from builders.captures import assert_captures_writes
from builders.machine import BackupMachine
from builders.node_services import CLUSTER, NodeServices
from builders.openshift_node import OpenShiftNode
from builders.openshift_services import OpenShiftScene, openshift_scene
from builders.waiting import wait_for
from holdfast.backup.verification import load_report, verify_and_record
from holdfast.catalogue.catalog import find_backup, load_manifest, read_catalog
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.backup import Manifest
from holdfast.models.run import Outcome

SCRIPT = "/usr/local/bin/cluster-backup.sh"
COMPONENTS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")


@pytest.fixture(scope="module", params=["4.18", pytest.param("4.4", marks=pytest.mark.exhaustive)])
def scene(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[OpenShiftScene]:
    with openshift_scene(tmp_path_factory.mktemp("openshift"), request.param) as made:
        yield made


newest_only = pytest.mark.parametrize("scene", ["4.18"], indirect=True)


def manifest_of(services: NodeServices, outcome: Outcome) -> Manifest:
    assert outcome.status == "succeeded", outcome.error
    assert outcome.backup_id
    return load_manifest(services.reader, CLUSTER, outcome.backup_id)[0]


def assert_no_leftovers(made: OpenShiftScene, services: NodeServices) -> None:
    assert made.leftovers() == []
    assert services.unfinished_uploads() == []


def assert_no_backup(made: OpenShiftScene, services: NodeServices, outcome: Outcome) -> None:
    """Assert that there is no backup and no trace of one."""
    assert_no_leftovers(made, services)
    assert outcome.backup_id
    assert find_backup(services.reader, CLUSTER, outcome.backup_id) is None
    assert services.stored_keys(1) == []


@contextmanager
def replaced_script(node: OpenShiftNode, text: str) -> Iterator[None]:
    """Replace the vendor's script with `text`, keeping the original under the suffix ".real"."""
    real = node.path(SCRIPT)
    original = real.read_text()
    node.write(f"{SCRIPT}.real", original, mode=0o755)
    node.write(SCRIPT, f"#!/bin/bash\n# knows --force\n{text}\n", mode=0o755)
    yield
    node.write(SCRIPT, original, mode=0o755)


@pytest.mark.exhaustive
@newest_only
def test_events_are_captured_with_the_certificate_of_the_host(scene: OpenShiftScene) -> None:
    assert not assert_captures_writes(scene.services(), scene.cluster.writer()).by_script


def test_backup_holds_the_snapshot_and_archive_from_the_vendor_script(scene: OpenShiftScene) -> None:
    services = scene.services()
    manifest = manifest_of(services, scene.backup(services, repeat=True))
    assert (manifest.source.driver, manifest.source.transport) == ("openshift", "ssh")
    assert manifest.source.platform_version == scene.version
    assert not manifest.possibly_dirty
    report = load_report(services.reader, CLUSTER, manifest.backup_id)
    assert report.database.hash_kv is not None
    endpoint = scene.cluster.endpoints[0]
    assert scene.cluster.client().hash_kv(endpoint, report.database.head.revision).hash == report.database.hash_kv.hash
    assert report.database.live_keys > 20

    (bundle,) = manifest.bundles
    assert (bundle.node, bundle.compression) == (manifest.source.node, "gzip")
    body = services.secrets_reader.read(bundle.key)
    with tarfile.open(fileobj=io.BytesIO(body)) as archive:
        pods = sorted(name for name in archive.getnames() if name.endswith("-pod.yaml"))
    assert pods == [f"static-pod-resources/{name}-pod-3/{name}-pod.yaml" for name in COMPONENTS]
    assert bundle.encryption_keys == ("aescbc:key1",)
    assert bundle.certificates
    assert_no_leftovers(scene, services)


@pytest.mark.exhaustive
def test_a_forced_backup_is_possibly_dirty_and_never_verified(scene: OpenShiftScene) -> None:
    """The 4.4 script has no --force and checks nothing, so there only Holdfast's own check is overridden."""
    services = scene.services()
    outcome = scene.backup(services, force=True)
    manifest = manifest_of(services, outcome)
    assert manifest.possibly_dirty
    assert any("possibly dirty" in warning for warning in outcome.warnings)
    (entry,) = read_catalog(services.reader, CLUSTER).entries
    assert (entry.state, entry.possibly_dirty) == ("sealed", True)
    with tempfile.TemporaryDirectory() as folder, pytest.raises(RefusedError) as refused:
        verify_and_record(services, CLUSTER, manifest.backup_id, work_dir=Path(folder))
    assert refused.value.code == "backup_possibly_dirty"
    with pytest.raises(PermanentError, match="backup_not_verified"):
        load_report(services.reader, CLUSTER, manifest.backup_id)
    assert_no_leftovers(scene, services)


@pytest.mark.exhaustive
@pytest.mark.parametrize("phase", ["Snapshot", "Secrets", "Seal"])
@newest_only
def test_failed_run_leaves_nothing_on_the_host(scene: OpenShiftScene, phase: str) -> None:
    """Before Secrets the archive is still in its step's directory. Before Seal it has just been removed."""
    services = scene.services()

    def die(entered: str) -> None:
        if entered == phase:
            raise PermanentError("storage_access_denied", "no more")

    assert_no_backup(scene, services, scene.backup(services, on_phase=die))


@pytest.mark.exhaustive
@newest_only
def test_failed_run_kills_the_running_vendor_script(scene: OpenShiftScene) -> None:
    services = scene.services()
    is_running = False

    def await_script(machine: BackupMachine) -> None:
        nonlocal is_running
        if machine.state and machine.state.pending and machine.state.pending.stage == "snapshot":
            wait_for(lambda: any("cluster-backup" in line for line in scene.leftovers()), "the running script")
            is_running = True

    def die(_phase: str) -> None:
        if is_running:
            raise PermanentError("storage_access_denied", "no more")

    with replaced_script(scene.cluster.nodes[0], "sleep 300"):
        outcome = scene.backup(services, on_wait=await_script, on_phase=die)
    assert outcome.status == "failed"
    assert_no_backup(scene, services, outcome)


@pytest.mark.exhaustive
@newest_only
def test_script_that_falsely_reports_success_produces_no_backup(scene: OpenShiftScene) -> None:
    """unit/common/node_scripts/test_openshift_backup.py covers the other kinds of false success."""
    services = scene.services()
    text = f'{SCRIPT}.real "$@" >/tmp/said || exit; truncate -s -512 "$1"/snapshot_*.db; cat /tmp/said'
    with replaced_script(scene.cluster.nodes[0], text):
        outcome = scene.backup(services)
    assert outcome.error
    assert outcome.error.code == "node_snapshot_damaged"
    assert_no_backup(scene, services, outcome)


@pytest.mark.exhaustive
@newest_only
def test_a_privileged_pod_makes_the_same_backup_as_ssh(scene: OpenShiftScene) -> None:
    with scene.services_by_pod() as services:
        manifest = manifest_of(services, scene.backup(services))
        assert (manifest.source.transport, manifest.source.platform_version) == ("kubernetes", scene.version)
        (bundle,) = manifest.bundles
        assert (bundle.node, bundle.encryption_keys) == (manifest.source.node, ("aescbc:key1",))
        assert services.unfinished_uploads() == []


@newest_only
@pytest.mark.parametrize(
    ("folder", "is_upgraded"),
    [("/etc/kubernetes/cluster-backup/default-29471040-m1", False), ("/home/core/assets/backup", True)],
)
def test_the_clusters_own_backup_is_adopted_with_its_archive(
    scene: OpenShiftScene, folder: str, *, is_upgraded: bool
) -> None:
    services, node = scene.services(), scene.cluster.nodes[0]
    node.run(SCRIPT, folder)
    snapshot, archive = sorted(node.path(folder).iterdir())
    if is_upgraded:
        archive.write_bytes(gzip.compress(gzip.decompress(archive.read_bytes()).replace(b"@sha256:", b"@sha255:")))
    taken = snapshot.read_bytes(), archive.read_bytes()
    for file in (snapshot, archive):
        os.utime(file, (time.time() - 600,) * 2)
    try:
        manifest = manifest_of(services, scene.backup(services, adopt=True))
        assert (snapshot.read_bytes(), archive.read_bytes()) == taken
    finally:
        shutil.rmtree(node.path(folder))
    (bundle,) = manifest.bundles
    assert (manifest.source.own_snapshot, manifest.snapshot.sha256) == (snapshot.name, taken[0][-32:].hex())
    assert services.secrets_reader.read(bundle.key) == taken[1]
    assert bool(manifest.source.platform_version) != is_upgraded
    assert_no_leftovers(scene, services)

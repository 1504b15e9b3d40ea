"""GKE on-prem advanced clusters: a real sshd, a real etcd, and a `gkectl` double that fails realistically."""

import io
import random
import tarfile
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.machine import BackupMachine
from builders.node import require_nodes
from builders.node_services import CLUSTER, NodeServices, spec_over_ssh
from builders.product import etcd_from_real_snapshot
from builders.restore_machine import ChangeMachine
from builders.s3_server import s3_server
from builders.ssh_keys import CLIENT
from holdfast.backup.preflight.check import check_cluster
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import find_backup, load_manifest
from holdfast.common.schedules.groups import group_members
from holdfast.models.cluster import ClusterSpec, GkectlSpec
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import Outcome
from holdfast_emulator.etcd_cluster import LocalEtcd
from holdfast_emulator.machines.machine import Machine

KUBECONFIG = "/home/ubuntu/kubeconfig"
DOUBLES = Path(__file__).parents[1] / "doubles/gke"


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalEtcd]:
    require_nodes()
    with etcd_from_real_snapshot(tmp_path_factory.mktemp("gke")) as made:
        yield made


@pytest.fixture(scope="module")
def workstation(etcd: LocalEtcd, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    address = f"127.{random.randint(16, 250)}.{random.randint(0, 255)}.1"
    machine = Machine(tmp_path_factory.mktemp("workstation"), "ws", CLIENT.public, address=address)
    files = {"ca.crt": etcd.tls.ca, "client.crt": etcd.tls.cert, "client.key": etcd.tls.key}
    for name, secret in files.items():
        machine.write(f"/etc/holdfast-test/{name}", secret.get_secret_value(), mode=0o600)
    machine.write("/etc/holdfast-test/endpoint", etcd.endpoints[0])
    machine.write(KUBECONFIG, "kind: Config\n", mode=0o600)
    for tool in ("gkectl", "kubectl"):
        machine.write(f"/usr/local/bin/{tool}", (DOUBLES / f"{tool}.sh").read_text(), mode=0o755)
    with machine:
        yield machine


def spec_of(workstation: Machine, **gkectl: str) -> ClusterSpec:
    plain = spec_over_ssh("kubeadm", [workstation]).model_dump(exclude_defaults=True)
    fields = {"driver": "gke-onprem-advanced", "gkectl": {"kubeconfig": KUBECONFIG} | gkectl}
    return ClusterSpec.model_validate(plain | fields)


@pytest.fixture
def services(workstation: Machine) -> Iterator[NodeServices]:
    with s3_server() as url:
        made = NodeServices().with_s3(url)
        made.clusters.put(spec_of(workstation), replace=True)
        yield made
    workstation.write("/run/gkectl.fault", "")


def run_backup(services: NodeServices, **options: Any) -> Outcome:
    machine = BackupMachine(services, **options)
    machine.on_wait = lambda seconds: time.sleep(min(seconds, 1) * 0.3)
    return machine.execute(CLUSTER, datetime.now(UTC))


def test_archive_is_stored_intact_and_its_database_is_verified(
    services: NodeServices, workstation: Machine, etcd: LocalEtcd
) -> None:
    services.clusters.put(spec_of(workstation, user_cluster="prod-1"), replace=True)
    outcome = run_backup(services)
    assert outcome.status == "succeeded", outcome.error
    manifest, _ = load_manifest(services.reader, CLUSTER, str(outcome.backup_id))
    report = load_report(services.reader, CLUSTER, manifest.backup_id)
    assert report.database.hash_kv is not None
    live = etcd.client().hash_kv(etcd.endpoints[0], report.database.head.revision)
    assert live.hash == report.database.hash_kv.hash
    (bundle,) = manifest.bundles
    with tarfile.open(fileobj=io.BytesIO(services.secrets_reader.read(bundle.key))) as archive:
        assert "b/keys/ssh_key" in archive.getnames()
    assert bundle.certificates
    assert not list(workstation.path("/var/lib/holdfast").rglob("backup.tar.gz"))


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("fault", "code"),
    [
        ("unhealthy", "gkectl_unhealthy"),
        ("upgrading", "gkectl_unhealthy"),
        ("failed", "gkectl_unhealthy"),
        ("silent", "gkectl_failed"),
        ("two", "gkectl_archive_without_etcd"),
    ],
)
def test_gkectl_failure_produces_no_backup(services: NodeServices, workstation: Machine, fault: str, code: str) -> None:
    workstation.write("/run/gkectl.fault", fault)
    outcome = run_backup(services)
    assert outcome.error
    assert outcome.error.code == code
    assert find_backup(services.reader, CLUSTER, str(outcome.backup_id)) is None
    assert not list(workstation.path("/var/lib/holdfast").rglob("backup.tar.gz"))


@pytest.mark.exhaustive
def test_forced_backup_of_an_unhealthy_cluster_is_marked_possibly_dirty(
    services: NodeServices, workstation: Machine
) -> None:
    workstation.write("/run/gkectl.fault", "unhealthy")
    outcome = run_backup(services, force=True)
    assert outcome.status == "succeeded", outcome.error
    assert load_manifest(services.reader, CLUSTER, str(outcome.backup_id))[0].possibly_dirty


@pytest.mark.exhaustive
def test_low_memory_workstation_backs_up_on_disk_and_keeps_the_vsphere_copies(
    services: NodeServices, workstation: Machine
) -> None:
    workstation.write("/run/gkectl.fault", "memory")
    outcome = run_backup(services)
    assert outcome.status == "succeeded", outcome.error
    assert {"--keep-all-backups", "--use-disk"} <= set(workstation.path("/run/gkectl.saved").read_text().split())


@pytest.mark.exhaustive
def test_database_without_a_hash_is_stored_with_a_warning(services: NodeServices, workstation: Machine) -> None:
    workstation.write("/run/gkectl.fault", "file")
    outcome = run_backup(services)
    assert outcome.status == "succeeded", outcome.error
    assert any("no hash from etcd" in each for each in outcome.warnings)


@pytest.mark.exhaustive
def test_check_reports_what_the_workstation_lacks(services: NodeServices, workstation: Machine) -> None:
    found = check_cluster(services, spec_of(workstation), "a-check", wait=lambda _look: time.sleep(0.2))
    assert found.choice is not None
    assert (found.choice.node, found.refused) == ("ws", False)
    elsewhere = spec_of(workstation, kubeconfig="/home/ubuntu/other")
    found = check_cluster(services, elsewhere, "b-check", wait=lambda _look: time.sleep(0.2))
    assert "gkectl_missing" in {each.code for each in found.findings if each.level == "refuse"}


def run_change(services: NodeServices, name: str, **request: Any) -> Outcome:
    machine = ChangeMachine(services, on_wait=lambda _seconds: time.sleep(0.2))
    return machine.execute(name, ChangeRequest.model_validate({"cluster": CLUSTER} | request))


def restore_calls(workstation: Machine) -> list[str]:
    """Return gkectl's restore calls, each with the SHA-256 of the archive."""
    log = workstation.path("/run/gkectl.restored")
    return log.read_text().splitlines() if log.exists() else []


@pytest.mark.exhaustive
def test_gkectl_restores_a_lost_cluster_but_not_a_healthy_one(services: NodeServices, workstation: Machine) -> None:
    services.clusters.put(spec_of(workstation, user_cluster="prod-1"), replace=True)
    backup = run_backup(services).backup_id
    refused = run_change(services, "too-early", backup=backup)
    assert refused.error
    assert (refused.error.code, restore_calls(workstation)) == ("cluster_healthy", [])
    workstation.write("/run/gkectl.fault", "off")
    failed = run_change(services, "night", backup=backup)
    assert failed.error
    assert (failed.error.code, restore_calls(workstation)) == ("gkectl_restore_failed", [])
    workstation.write("/run/gkectl.fault", "lost")
    outcome = run_change(services, "night-2", resume="night")
    assert outcome.status == "succeeded", outcome.error
    (bundle,) = load_manifest(services.reader, CLUSTER, str(backup))[0].bundles
    (call,) = restore_calls(workstation)
    assert call.startswith(f"restore cluster --cluster-name prod-1 --kubeconfig {KUBECONFIG} --backup-file ")
    assert call.endswith(bundle.object_sha256)
    assert not list(workstation.path("/var/lib/holdfast-old").rglob("backup.tar.gz"))


@pytest.mark.exhaustive
def test_one_command_registers_the_user_clusters_of_an_admin_cluster(
    services: NodeServices, workstation: Machine
) -> None:
    schedule = {"cron": "0 1 * * *", "group": True}
    admin = spec_of(workstation).model_dump(exclude_defaults=True) | {"group": "site-a", "schedule": schedule}
    services.clusters.put(ClusterSpec.model_validate(admin), replace=True)
    services.credentials.put("holdfast/nodes/ssh", CLIENT.private)
    command = ("cluster", "discover", "--gke-admin", CLUSTER, "--yes", "-o", "json")
    unknown = holdfast(*command, services=services)
    assert unknown.error["code"] == "managed_clusters_unknown"
    workstation.write("/run/user-clusters", "user-2|true|true\nuser-1|true|true\n")
    result = holdfast(*command, services=services)
    assert result.code == 0, result.stderr
    assert [(each["cluster_id"], each["state"]) for each in result.value["clusters"]] == [
        ("user-1", "created"),
        ("user-2", "created"),
    ]
    assert [spec.id for spec in group_members(services.clusters.list(), "site-a")] == [CLUSTER, "user-1", "user-2"]
    assert services.clusters.get("user-2").gkectl == GkectlSpec(kubeconfig=KUBECONFIG, user_cluster="user-2")
    again = holdfast(*command, services=services)
    assert (again.value["change"], {each["state"] for each in again.value["clusters"]}) == ("none", {"registered"})

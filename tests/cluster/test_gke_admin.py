"""An older GKE on-prem admin cluster, simulated on a real kubeadm cluster with the same layout.

etcd's data is on a separate disk and belongs to a dedicated user. Run `make e2e` with HOLDFAST_E2E_GKE=link or mount,
which selects how /var/lib/etcd points to that disk (tests/README.md).
"""

import os
import time
from pathlib import Path

import pytest

from builders.real_cluster import RealCluster
from builders.real_restore import RestoreDriver, skip_unless_allowed
from builders.waiting import wait_for
from cluster.test_backup import run, spec_for
from cluster.test_restore import changed_since
from holdfast.backup.preflight.check import check_cluster
from holdfast.errors import HoldfastError
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.fleet.registry.managed_clusters import find_managed
from holdfast.models.cluster import ClusterSpec
from holdfast.runtime.wiring import AwsServices
from holdfast_emulator.stack import StackInfo

pytestmark = pytest.mark.timeout(1200)

LAYOUT = "HOLDFAST_E2E_GKE"
DATA, OWNER = "/opt/data/var/lib/etcd", "2001:2001"
SCRIPTS = Path(__file__).parents[1] / "builders"
OBJECTS = (SCRIPTS / "gke_user_clusters.yaml").read_text()


@pytest.fixture(scope="module")
def spec(cluster: RealCluster) -> ClusterSpec:
    layout = os.environ.get(LAYOUT)
    if layout not in ("link", "mount"):
        pytest.skip(f"these tests move etcd's data: set {LAYOUT}=link or mount to allow that on this cluster")
    skip_unless_allowed()
    script = (SCRIPTS / "gke_admin_node.sh").read_text()
    for node in cluster.nodes:
        cluster.ssh(node, f"how={layout}\n{script}")
    fields = spec_for("ssh", cluster).model_dump(mode="json", exclude_defaults=True)
    return ClusterSpec.model_validate(fields | {"id": "e2e-gke", "driver": "gke-onprem-admin"})


@pytest.fixture
def restoring(cluster: RealCluster, services: AwsServices, info: StackInfo, spec: ClusterSpec) -> RestoreDriver:
    apply_cluster(services, spec, replace=True)
    harness = RestoreDriver(cluster, services, info, spec.id)
    harness.wait_for_api()
    return harness


def restore_and_check(restoring: RestoreDriver, **request: object) -> None:
    """Run a restore, and assert that it succeeds and that the etcd user owns all data afterwards."""
    execution = restoring.start(**request)
    restoring.approve(execution.name)
    result = restoring.wait(execution)
    assert result["status"] == "SUCCEEDED", result.get("cause")
    for node in restoring.cluster.nodes:
        owners = restoring.cluster.ssh(node, f"stat -c %u:%g {DATA} {DATA}/member {DATA}/member/snap/db")
        assert set(owners.split()) == {OWNER}


def check_code(services: AwsServices, spec: ClusterSpec) -> str | None:
    try:
        check_cluster(services, spec, f"check-{time.monotonic_ns()}", wait=lambda pending: time.sleep(pending.wait_s))
    except HoldfastError as error:
        return error.code
    return None


def test_database_only_restore_succeeds_and_the_next_backup_is_verified(restoring: RestoreDriver) -> None:
    backup, kept, added = changed_since(restoring)
    restore_and_check(restoring, backup=backup, mode="etcd", allow=["cluster_healthy"])
    assert (restoring.has_configmap(kept), restoring.has_configmap(added)) == (True, False)
    assert run(restoring.info, restoring.spec_id)["status"] == "SUCCEEDED"


def test_data_wrongly_owned_by_root_is_detected_and_fixed_by_a_restore(
    restoring: RestoreDriver, spec: ClusterSpec
) -> None:
    backup, kept, _added = changed_since(restoring)
    for node in restoring.cluster.nodes:
        restoring.cluster.ssh(node, f"chown -R 0:0 {DATA}\npkill -9 -x etcd || true\n")
    wait_for(
        lambda: check_code(restoring.services, spec) == "etcd_data_owner" or None, "the check to report the cause", 120
    )
    restore_and_check(restoring, backup=backup, mode="etcd")
    assert restoring.has_configmap(kept)


def test_replaced_disk_and_lost_keys_are_restored_from_the_backup(restoring: RestoreDriver) -> None:
    backup, kept, _added = changed_since(restoring)
    for node in restoring.cluster.nodes:
        restoring.cluster.ssh(
            node,
            f"rm -rf {DATA}/* /etc/kubernetes/pki\n[ ! -L /var/lib/etcd ] || rm -rf {DATA}\npkill -9 -x etcd || true\n",
        )
    restore_and_check(restoring, backup=backup, mode="full")
    assert restoring.has_configmap(kept)


def test_user_clusters_are_discovered_through_the_admin_cluster(restoring: RestoreDriver, spec: ClusterSpec) -> None:
    for _ in range(2):  # the API serves a new kind only a moment after its CRD is created
        restoring.cluster.ssh(
            restoring.cluster.nodes[0],
            f"kubectl --kubeconfig /etc/kubernetes/admin.conf apply -f - <<'END' || sleep 3\n{OBJECTS}END\n",
        )
    found = find_managed(
        restoring.services, spec, None, f"look-{time.monotonic_ns()}", wait=lambda pending: time.sleep(pending.wait_s)
    )
    assert {item.name: item.state for item in found} == {"user-1": "new", "user-2": "incomplete"}

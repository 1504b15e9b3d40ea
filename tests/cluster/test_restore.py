"""Restore a real control plane over SSH: through the deployed state machine, and manually from the runbook.

Run `make e2e` with HOLDFAST_E2E_RESTORE=yes.
"""

import json
import uuid
from pathlib import Path

import pytest

from builders.real_cluster import RealCluster
from builders.real_restore import RestoreDriver, skip_unless_allowed
from builders.runbook_reader import RunbookReader
from builders.waiting import wait_for
from cluster.test_backup import run, spec_for
from holdfast.catalogue.catalog import load_manifest
from holdfast.catalogue.signing import public_key_info
from holdfast.common.naming import RUNBOOK, backup_key
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.runtime.wiring import AwsServices
from holdfast_emulator.stack import StackInfo

# A restore of three nodes takes minutes, and longer where the cluster and the stack share a small machine.
pytestmark = pytest.mark.timeout(1200)

# Since 1.30, the kubelet reads a drop-in directory.
ADD_DROP_INS = """flags=/var/lib/kubelet/kubeadm-flags.env folder=/etc/kubernetes/kubelet.conf.d
! kubelet --help | grep -q -e --config-dir || grep -q -e --config-dir $flags || {
	mkdir -p $folder
	printf '%s\\n' 'apiVersion: kubelet.config.k8s.io/v1beta1' 'kind: KubeletConfiguration' 'maxPods: 99' \\
		>$folder/10-pods.conf
	sed -i "s|ARGS=\\"|&--config-dir=$folder |" $flags
	systemctl restart kubelet
}
"""
KUBELET_STATE = """cd /var/lib/kubelet
sha256sum kubeadm-flags.env config.yaml $(find instance-config.yaml /etc/kubernetes/kubelet.conf.d -type f)
systemctl is-enabled kubelet
"""
RESET_NODE = """systemctl disable --now kubelet
rm -rf /etc/kubernetes/* /var/lib/etcd/member /var/lib/kubelet/pki /var/lib/kubelet/*.yaml /var/lib/kubelet/*.env
mkdir -p /etc/kubernetes/manifests
# containerd creates this folder if it starts the scheduler while the file is missing.
mkdir -p /etc/kubernetes/scheduler.conf
ctr -n k8s.io tasks ls -q | while read -r task; do ctr -n k8s.io tasks kill -s KILL $task || true; done
"""


@pytest.fixture
def restoring(cluster: RealCluster, services: AwsServices, info: StackInfo) -> RestoreDriver:
    skip_unless_allowed()
    spec = spec_for("ssh", cluster)
    apply_cluster(services, spec, replace=True)
    harness = RestoreDriver(cluster, services, info, spec.id)
    harness.wait_for_api()
    return harness


def backed_up(restoring: RestoreDriver) -> str:
    result = run(restoring.info, restoring.spec_id)
    assert result["status"] == "SUCCEEDED", result.get("cause")
    return str(json.loads(result["output"])["backup_id"])


def changed_since(restoring: RestoreDriver) -> tuple[str, str, str]:
    """Take a backup, then delete one object and create another. Return the backup id and both names."""
    kept, added = (f"holdfast-{word}-{uuid.uuid4().hex[:6]}" for word in ("kept", "made"))
    restoring.create_configmap(kept)
    backup = backed_up(restoring)
    restoring.delete_configmap(kept)
    restoring.create_configmap(added)
    return backup, kept, added


def assert_restored(restoring: RestoreDriver, run_id: str, kept: str, added: str) -> None:
    assert restoring.has_configmap(kept)
    assert not restoring.has_configmap(added)
    restoring.delete_configmap(kept)
    assert restoring.ready_nodes() >= len(restoring.cluster.nodes)
    status = restoring.status(run_id)
    assert status.plan is not None
    assert status.approval is not None
    assert status.record.status == "succeeded"
    assert {record.status for record in status.records if not record.undo} <= {"started", "done", "failed"}
    compared = {
        (record.report["at"], record.report["hash"])
        for record in status.records
        if record.step == "etcd-ready" and record.status == "done" and record.report
    }
    expected = status.plan.expected_hash
    assert expected
    assert compared == {(expected.revision, expected.hash)}
    for node in restoring.cluster.nodes:
        assert restoring.kept_data(node)
        assert restoring.plaintext_files(node) == ""
    restoring.services.leases.acquire(
        restoring.spec_id, "e2e", now=restoring.services.clock(), expires_at=restoring.services.clock()
    )
    restoring.services.leases.release(restoring.spec_id, "e2e")


@pytest.mark.parametrize("mode", ["etcd", "full", "one-first"])
def test_restore_brings_back_deleted_objects_and_removes_new_ones(restoring: RestoreDriver, mode: str) -> None:
    backup, kept, added = changed_since(restoring)
    execution = restoring.start(backup=backup, mode=mode, allow=["cluster_healthy"])
    restoring.approve(execution.name)
    result = restoring.wait(execution)
    assert result["status"] == "SUCCEEDED", result.get("cause")
    assert_restored(restoring, execution.name, kept, added)


def test_restore_of_a_healthy_cluster_is_refused_with_an_explanation(restoring: RestoreDriver) -> None:
    backup = backed_up(restoring)
    result = restoring.wait(restoring.start(backup=backup, mode="etcd"))
    assert result["status"] == "FAILED"
    assert result["error"] == "cluster_healthy"
    assert "Nothing was changed" in result["cause"]


@pytest.mark.parametrize("step", ["stop-etcd", "swap", "start-api"])
def test_killed_run_is_resumed_with_the_same_result(restoring: RestoreDriver, step: str) -> None:
    backup, kept, added = changed_since(restoring)
    execution = restoring.start(backup=backup, mode="etcd", allow=["cluster_healthy"])
    restoring.approve(execution.name)
    restoring.wait_for_step(execution.name, step)
    restoring.stop(execution, execution.name)
    resumed = restoring.start(resume=execution.name)
    result = restoring.wait(resumed)
    assert result["status"] == "SUCCEEDED", result.get("cause")
    assert_restored(restoring, execution.name, kept, added)


def test_a_run_that_is_aborted_before_its_point_of_no_return_leaves_the_cluster_as_it_was(
    restoring: RestoreDriver,
) -> None:
    backup, kept, added = changed_since(restoring)
    execution = restoring.start(backup=backup, mode="etcd", allow=["cluster_healthy"])
    restoring.approve(execution.name)
    restoring.wait_for_step(execution.name, "stop-api")  # by stop-etcd, the swap would overtake the stop
    restoring.stop(execution, execution.name)
    restoring.wait(restoring.start(abort=execution.name))
    restoring.wait_for_api()
    assert not restoring.has_configmap(kept)
    assert restoring.has_configmap(added)
    restoring.delete_configmap(added)
    record = restoring.record(execution.name)
    assert record is not None
    assert record.outcome is not None
    assert record.outcome.error is not None
    assert record.outcome.error.code == "run_aborted"


def test_control_plane_that_is_completely_down_is_restored(restoring: RestoreDriver) -> None:
    """Every member's database is destroyed, so no member runs and no API server responds."""
    backup, kept, added = changed_since(restoring)
    destroy(restoring)
    execution = restoring.start(backup=backup, mode="etcd")
    restoring.approve(execution.name)
    result = restoring.wait(execution)
    assert result["status"] == "SUCCEEDED", result.get("cause")
    assert_restored(restoring, execution.name, kept, added)


def test_access_that_was_revoked_since_the_backup_stays_revoked(restoring: RestoreDriver) -> None:
    """The preventive writes need an administrator's permissions. Every etcd is down when the restore starts."""
    name = f"holdfast-{uuid.uuid4().hex[:6]}"
    restoring.kubectl(f"create clusterrolebinding {name} --clusterrole view --user {name}")
    backup, kept, added = changed_since(restoring)
    restoring.kubectl(f"delete clusterrolebinding {name}")
    backed_up(restoring)
    destroy(restoring)
    execution = restoring.start(backup=backup, mode="etcd", exact=True, prevent_dangers=True)
    restoring.approve(execution.name)
    result = restoring.wait(execution)
    assert result["status"] == "SUCCEEDED", result.get("cause")
    assert_restored(restoring, execution.name, kept, added)
    assert restoring.kubectl(f"get clusterrolebinding {name} --ignore-not-found") == ""


def test_runbook_of_a_backup_restores_a_lost_control_plane(restoring: RestoreDriver, tmp_path: Path) -> None:
    """This uses only Holdfast's public key, the runbook's unmodified commands, `aws` and a root shell on each node."""
    backup, kept, added = changed_since(restoring)
    page = restoring.services.reader.read(backup_key(restoring.spec_id, backup, RUNBOOK)).decode()
    destroy(restoring)
    reader = RunbookReader(page, tmp_path, restoring.cluster.ssh_config, restoring.info.environment)

    key = tmp_path / "holdfast-restore" / "public-key.pem"
    key.parent.mkdir()
    key.write_text(public_key_info(restoring.services.signing).public_key)
    shown = reader.prepare().splitlines()
    index = next(number for number, line in enumerate(shown) if line.isdigit())
    size, body, trailer = shown[index : index + 3]
    assert int(size) == load_manifest(restoring.services.reader, restoring.spec_id, backup)[0].snapshot.raw_size
    assert body.split()[0] == trailer
    assert "Verified OK" in shown
    reports = reader.steps()

    assert len({tuple(item["members"]) for item in reports["rebuild"].values()}) == 1
    assert len({(item["hash"], item["leader"]) for item in reports["etcd-ready"].values()}) == 1
    assert restoring.has_configmap(kept)
    assert not restoring.has_configmap(added)
    restoring.delete_configmap(kept)
    assert restoring.ready_nodes() >= len(restoring.cluster.nodes)


def test_control_plane_is_restored_on_new_machines_and_kubeadm_can_upgrade_it(restoring: RestoreDriver) -> None:
    """The new machines have a kubelet, a container runtime and the images, but none of kubeadm's files."""
    for node in restoring.cluster.nodes:
        restoring.cluster.ssh(node, ADD_DROP_INS)
    restoring.wait_for_api()
    backup, kept, added = changed_since(restoring)
    before = {node: restoring.cluster.ssh(node, KUBELET_STATE) for node in restoring.cluster.nodes}
    for node in restoring.cluster.nodes:
        restoring.cluster.ssh(node, RESET_NODE)
    execution = restoring.start(backup=backup, mode="new-hosts")
    restoring.approve(execution.name)
    result = restoring.wait(execution)
    assert result["status"] == "SUCCEEDED", result.get("cause")
    assert restoring.has_configmap(kept)
    assert not restoring.has_configmap(added)
    restoring.delete_configmap(kept)
    assert restoring.ready_nodes() >= len(restoring.cluster.nodes)
    assert {node: restoring.cluster.ssh(node, KUBELET_STATE) for node in restoring.cluster.nodes} == before
    for node in restoring.cluster.nodes:
        restoring.cluster.ssh(node, "kubeadm upgrade node --dry-run >&2\n", timeout_s=300)


def destroy(restoring: RestoreDriver) -> None:
    """Corrupt every member's database.

    Nothing is deleted: without its WAL or its data directory, the first node's etcd would start a new cluster.
    """
    overwrite = "dd if=/dev/zero of=/var/lib/etcd/member/snap/db bs=4096 count=64 conv=notrunc"
    for node in restoring.cluster.nodes:
        restoring.cluster.ssh(node, f"{overwrite} 2>/dev/null; pkill -9 -x etcd || true\n")
    wait_for(lambda: not any_etcd_runs(restoring) or None, "every member to stop", 60)


def any_etcd_runs(restoring: RestoreDriver) -> bool:
    probe = "curl -s -o /dev/null --max-time 2 http://127.0.0.1:2381/health && echo up || true\n"
    return any("up" in restoring.cluster.ssh(node, probe) for node in restoring.cluster.nodes)


def test_permanently_lost_member_is_replaced(restoring: RestoreDriver) -> None:
    if len(restoring.cluster.nodes) < 3:
        pytest.skip("replacing a member needs a cluster of three")
    lost = restoring.cluster.nodes[-1]
    # A member without any data can rejoin by itself, if a new leader does not know how far it had got.
    damage = "dd if=/dev/zero of=/var/lib/etcd/member/snap/db bs=4096 count=64 conv=notrunc status=none"
    restoring.cluster.ssh(lost, f"pkill -STOP -x etcd; {damage}; pkill -KILL -x etcd\n")
    execution = restoring.start(replace=lost)
    restoring.approve(execution.name)
    result = restoring.wait(execution)
    assert result["status"] == "SUCCEEDED", result.get("cause")
    ready = [
        record for record in restoring.status(execution.name).records if record.step == "etcd-ready" and record.report
    ]
    assert {record.report["voters"] for record in ready} == {len(restoring.cluster.nodes)}
    assert restoring.ready_nodes() == len(restoring.cluster.nodes)

"""A full backup of a real cluster over every transport, compared with the live members.

`make e2e` runs these tests. They need HOLDFAST_E2E_KUBECONFIG and HOLDFAST_E2E_SSH_CONFIG (tests/README.md).
"""

import json
import time
import uuid
from typing import Any

import pytest

from builders.product import session_of
from builders.real_cluster import RealCluster
from builders.waiting import wait_for
from holdfast.backup.preflight.check import check_cluster
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import load_manifest
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.models.cluster import ClusterSpec
from holdfast.runtime.wiring import AwsServices
from holdfast_emulator.stack import StackInfo

TRANSPORTS = ("ssh", "port-forward", "exec", "pod")
DEADLINE_S = 300


def spec_for(via: str, cluster: RealCluster) -> ClusterSpec:
    transport: dict[str, Any]
    if via == "ssh":
        transport = cluster.ssh_transport("holdfast/e2e/ssh")
    else:
        transport = {"kind": "kubernetes", "credentials": "holdfast/e2e/kubeconfig", "via": via, "image": cluster.image}
        if via == "port-forward":
            transport["etcd_credentials"] = "holdfast/e2e/etcd"
    return ClusterSpec.model_validate({"id": f"e2e-{via}", "driver": "kubeadm", "transport": transport})


def run(info: StackInfo, cluster_id: str) -> dict[str, Any]:
    states = session_of(info).client("stepfunctions", endpoint_url=info.endpoint)
    execution = states.start_execution(
        stateMachineArn=info.outputs["StateMachineArn"],
        name=f"e2e-{uuid.uuid4()}",
        input=json.dumps({"cluster": cluster_id}),
    )["executionArn"]

    def poll() -> dict[str, Any] | None:
        described = states.describe_execution(executionArn=execution)
        return None if described["status"] == "RUNNING" else dict(described)

    return wait_for(poll, f"{execution} to finish", DEADLINE_S)


@pytest.mark.parametrize("via", TRANSPORTS)
def test_a_check_finds_every_member_and_refuses_nothing(via: str, cluster: RealCluster, services: AwsServices) -> None:
    spec = spec_for(via, cluster)
    apply_cluster(services, spec, replace=True)
    check = check_cluster(
        services, spec, f"check-{uuid.uuid4().hex[:8]}", wait=lambda pending: time.sleep(pending.wait_s)
    )
    assert not check.refused, check.findings
    assert len(check.members) == len(cluster.nodes)
    assert not check.failures


@pytest.mark.parametrize("via", TRANSPORTS)
def test_backup_is_verified_and_matches_the_live_members(
    via: str, cluster: RealCluster, services: AwsServices, info: StackInfo
) -> None:
    spec = spec_for(via, cluster)
    apply_cluster(services, spec, replace=True)
    result = run(info, spec.id)
    assert result["status"] == "SUCCEEDED", result.get("cause")
    outcome = json.loads(result["output"])
    manifest, _ = load_manifest(services.reader, spec.id, outcome["backup_id"])
    report = load_report(services.reader, spec.id, outcome["backup_id"])
    hash_kv = report.database.hash_kv
    assert hash_kv is not None
    assert cluster.live_hashes(hash_kv.revision) == {hash_kv.hash}
    assert manifest.source.transport == spec.transport.kind
    if via != "port-forward":
        assert [bundle.node for bundle in manifest.bundles] == sorted(cluster.nodes)
        for bundle in manifest.bundles:
            assert any(certificate.path.endswith("/apiserver.crt") for certificate in bundle.certificates)
    else:
        assert manifest.bundles == ()


@pytest.mark.parametrize("via", TRANSPORTS)
def test_nothing_is_left_on_nodes_or_in_the_cluster(
    via: str, cluster: RealCluster, services: AwsServices, info: StackInfo
) -> None:
    spec = spec_for(via, cluster)
    apply_cluster(services, spec, replace=True)
    assert run(info, spec.id)["status"] == "SUCCEEDED"
    assert {node: cluster.leftovers(node) for node in cluster.nodes} == dict.fromkeys(cluster.nodes, "")
    # A deleted pod remains for a few seconds, until the kubelet has stopped it.
    wait_for(lambda: not cluster.leftover_pods(), "our pods to be removed", 60)

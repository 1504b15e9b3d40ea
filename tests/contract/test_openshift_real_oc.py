"""OpenShift's API steps, with the real `oc` against a real kube-apiserver that has OpenShift's kinds as CRDs.

The test plays the operators' part. The cluster has Cluster API's Machines too, a dead worker and a degraded operator.
"""

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from builders.control_plane import ControlPlane, control_plane
from builders.openshift_contract import signing_request
from builders.openshift_crds import openshift_crds
from builders.restore_node import RestoreNode
from doubles.openshift import seed
from doubles.openshift.pods import COMPONENTS
from doubles.openshift.seed import MACHINE_NAMESPACE, OPERATOR_RESOURCES, condition, require_kind
from holdfast.distributions.openshift.csr import verdicts_of
from holdfast.distributions.openshift.shared_steps import REDEPLOYED_KINDS
from holdfast.models.csr import CLIENT_SIGNER, CsrPage
from lab.release import TOOLS

OC = TOOLS / "oc/bin/oc"
pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.skipif(not OC.exists(), reason="NOT TESTED without oc: `make test-all` fetches it with micromamba"),
]
MACHINES, OVERRIDE = "machines.machine.openshift.io", "useUnsupportedUnsafeNonHANonProductionUnstableEtcd"
HEALTHY = {"Available": "True", "Progressing": "False", "Degraded": "False"}


def create(plane: ControlPlane, kind_name: str, name: str, namespace: str = "", **fields: Any) -> None:
    kind, status = require_kind(kind_name), fields.pop("status", None)
    metadata = fields.pop("metadata", {}) | {"name": name} | ({"namespace": namespace} if namespace else {})
    plane.create({"apiVersion": kind.api_version, "kind": kind.name, "metadata": metadata, **fields})
    if status:
        set_status(plane, kind.resource, name, status, namespace)


def set_status(plane: ControlPlane, resource: str, name: str, status: dict[str, Any], namespace: str = "") -> None:
    patch = json.dumps({"status": status})
    plane.kubectl("patch", resource, name, "-n", namespace, "--subresource=status", "--type=merge", "-p", patch)


def conditions(states: dict[str, str]) -> dict[str, Any]:
    return {"conditions": [condition(kind, status) for kind, status in states.items()]}


def at_revision(number: int) -> dict[str, Any]:
    message = f"3 nodes are at revision {number}"
    return {"conditions": [condition("NodeInstallerProgressing", "False", "AllNodesAtLatestRevision", message)]}


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    with control_plane(tmp_path_factory.mktemp("plane"), "--disable-admission-plugins=ServiceAccount") as made:
        made.create(*openshift_crds())
        made.kubectl("wait", "crd", "--all", "--for=condition=Established")
        for namespace in (MACHINE_NAMESPACE, "openshift-etcd"):
            create(made, "namespace", namespace)
        for name in COMPONENTS:
            create(made, "clusteroperator", name, status=conditions(HEALTHY))
            create(
                made, OPERATOR_RESOURCES[name], "cluster", spec={"managementState": "Managed"}, status=at_revision(3)
            )
        create(made, "clusteroperator", "insights", status=conditions(HEALTHY | {"Degraded": "True"}))
        for name, ready in (("master-1", "True"), ("master-2", "Unknown"), ("worker-9", "Unknown")):
            create(made, "node", name, status=conditions({"Ready": ready}))
        yield made


class Host(RestoreNode):
    def step(self, name: str, **values: str) -> dict[str, Any]:
        report = self.run(f"openshift/{name}", **({"limit_s": "20", "every_s": "1"} | values)).report
        assert "code" not in report, report
        return dict(report)


@pytest.fixture
def host(plane: ControlPlane, tmp_path: Path) -> Host:
    oc = f'shift 2\nHOME={plane.folder} exec {OC} --kubeconfig {plane.folder}/kubeconfig "$@"\n'
    return Host(tmp_path / "host", "dash", {"oc": oc})


def test_guard_is_switched_off_and_on(plane: ControlPlane, host: Host) -> None:
    path = "/apis/operator.openshift.io/v1/etcds/cluster"
    assert host.step("guard_off") == {"guard": "off", "was": "on"}
    assert plane.get(path)["spec"]["unsupportedConfigOverrides"] == {OVERRIDE: True}
    assert host.step("guard_on") == {"guard": "on", "was": "on"}
    assert "unsupportedConfigOverrides" not in plane.get(path)["spec"]


@pytest.mark.parametrize("kind", REDEPLOYED_KINDS)
def test_rollout_is_requested_and_awaited(plane: ControlPlane, host: Host, kind: str) -> None:
    path = require_kind(kind).path(name="cluster")
    with ThreadPoolExecutor(1) as pool:
        step = pool.submit(host.step, "redeploy", kind=kind, reason="recovery-1")
        plane.wait_until(lambda: step.done() or plane.get(path)["spec"].get("forceRedeploymentReason"), "the request")
        set_status(plane, require_kind(kind).resource, "cluster", at_revision(4))
        assert step.result() == {"kind": kind, "before": 3, "revision": 4}


def test_trouble_outside_the_control_plane_is_only_reported(plane: ControlPlane, host: Host) -> None:
    spec, labels = {"containers": [{"name": "c", "image": "registry.example/c"}]}, {"labels": {"k8s-app": "etcd"}}
    create(plane, "pod", "etcd-master-1", "openshift-etcd", metadata=labels, spec=spec, status={"phase": "Running"})
    create(plane, "pod", "broken", "default", spec=spec, status={"phase": "Failed"})
    assert host.step("api_back", alone="1") == {"ready": True}
    assert "insights" in host.step("wait_stable", stable_s="1")["warnings"][0]
    assert "worker-9" in host.step("nodes_ready", node_names="master-1")["away"]
    assert "default/broken" in host.step("pods_back")["warnings"][0]


def test_machine_is_replaced_although_cluster_api_has_a_kind_of_the_same_name(plane: ControlPlane, host: Host) -> None:
    old = seed.machine("4.18.0", "old", None)
    old["metadata"]["finalizers"] = []
    create(plane, MACHINES, "old", MACHINE_NAMESPACE, **old, status={"nodeRef": {"name": "master-2"}})
    assert "No resources found" in plane.run("kubectl", "get", "machine", "-A").stderr
    values = {"machine": "old", "new_machine": "new", "known": "old", "gone": "1", "instructions": ""}
    for name in ("save_machine", "delete_machine"):
        host.step(name, **values)
    create(plane, "node", "master-3", status=conditions({"Ready": "True"}))
    with ThreadPoolExecutor(1) as pool:
        step, path = (
            pool.submit(host.step, "create_machine", **values),
            require_kind(MACHINES).path(MACHINE_NAMESPACE, "new"),
        )
        plane.wait_until(lambda: step.done() or plane.get(path), "the new Machine")
        set_status(plane, MACHINES, "new", {"phase": "Running", "nodeRef": {"name": "master-3"}}, MACHINE_NAMESPACE)
        step.result()
    assert plane.kubectl("get", MACHINES, "-A", "-o", "name") == "machine.machine.openshift.io/new\n"
    assert "master-3" in host.step("await_machine", **values).values()


def test_secrets_of_a_member_are_deleted(plane: ControlPlane, host: Host) -> None:
    create(plane, "secret", "etcd-peer-master-2", "openshift-etcd")
    host.step("delete_secrets", secrets="etcd-peer-master-2 etcd-serving-master-2")
    assert plane.get("/api/v1/namespaces/openshift-etcd/secrets")["items"] == []


def test_certificate_request_is_listed_and_approved_by_its_uid(plane: ControlPlane, host: Host) -> None:
    request, path = signing_request("csr-1"), "/apis/certificates.k8s.io/v1/certificatesigningrequests/csr-1"
    request["spec"]["signerName"] = "kubernetes.io/kube-apiserver-client"
    plane.create(request)
    values = {"signers": f"{CLIENT_SIGNER} kubernetes.io/kube-apiserver-client", "awaited": ""}
    assert [each.name for each in verdicts_of(CsrPage(**host.step("csr_round", **values)), frozenset())] == ["csr-1"]
    host.step("csr_round", **values, approve=f"csr-1 {plane.get(path)['metadata']['uid']}")
    assert [each["type"] for each in plane.get(path)["status"]["conditions"]] == ["Approved"]

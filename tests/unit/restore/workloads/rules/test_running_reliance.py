"""What kept pods rely on: addresses, permissions and trust. scenario/test_reliance.py has requests judge the result."""

from base64 import b64decode, b64encode
from typing import Any

import pytest

from builders.running import Mixed, changed, named, node, pod, revision, service, workload
from builders.undoes import RBAC, Object, binding
from holdfast.models.applications import Names, ServingFaults
from holdfast.models.health import Diagnosis
from holdfast.restore.workloads.rules.advice import with_serving_advice

BASE = [named("Namespace", "shop"), node("w1")]


def release(version: int, **spec: Any) -> list[Object]:
    """The pod comes first."""
    owner = workload(version=version)
    running = pod(f"web-{version}", owner, number=version, **spec)
    return [running, owner, revision(owner), *service(running), *BASE]


def exposed(number: int, name: str = "front") -> list[Object]:
    """Return a Service, and the record of its address."""
    address, ports = f"203.0.113.{number}", [{"port": 80, "protocol": "TCP", "nodePort": 30000 + number}]
    spec = {"clusterIP": address, "clusterIPs": [address], "ports": ports}
    record = named("IPAddress", address, apiVersion="networking.k8s.io/v1", spec={"parentRef": {"name": name}})
    return [named("Service", f"shop/{name}", {"uid": f"{name}-{number}"}, spec=spec), record]


def test_a_recreated_service_keeps_its_address_and_port() -> None:
    old, new = exposed(1), exposed(2)
    result = Mixed([*BASE, *old], [*BASE, *new])
    assert (result[old[0]], result[old[1]], result[new[1]]) == (old[0] | {"spec": new[0]["spec"]}, {}, new[1])
    assert result.selection.effects == ()


@pytest.mark.parametrize(("port_name", "staying"), [("http", "web-new"), ("renamed", "web-x")])
def test_a_recreated_service_keeps_its_slice_unless_that_names_other_ports(port_name: str, staying: str) -> None:
    unchanged = release(1)[:3] + BASE
    old = service(unchanged[0])
    old[1] |= {"ports": [{"name": "http", "port": 80}]}
    new = [changed(each, "metadata uid", "recreated") for each in old]
    new[1] = changed(new[1], "metadata name", "web-new") | {"ports": [{"name": port_name, "port": 80}]}
    result = Mixed([*unchanged, *old], [*unchanged, *new])
    assert [key.name for key in result.objects if key.resource == "endpointslices"] == [staying]


def test_an_address_or_port_that_the_manifest_set_goes_back_and_is_named() -> None:
    fields: Object = {"f:spec": {"f:clusterIP": {}, "f:ports": {'k:{"port":80,"protocol":"TCP"}': {"f:nodePort": {}}}}}
    old = changed(exposed(1)[0], "metadata managedFields", [{"manager": "helm", "fieldsV1": fields}])
    result = Mixed([*BASE, old], [*BASE, *exposed(2)])
    assert (result[old], result.named("service_moves")) == (old, ["shop/front loses 203.0.113.2 and 30002"])


def test_no_two_services_get_one_address() -> None:
    backup = [*exposed(1), *exposed(2, "deleted")]
    result = Mixed([*BASE, *backup], [*BASE, *exposed(2)])
    assert [result[each] for each in backup] == backup
    assert result.named("service_moves") == ["shop/front loses 203.0.113.2 and 30002"]


@pytest.mark.parametrize(("before", "now", "is_named"), [(8080, 9090, True), ("http", "http", False)])
def test_a_service_is_named_if_its_target_port_goes_back(before: object, now: object, is_named: bool) -> None:
    old, new = (changed(service()[0], "spec ports", [{"port": 80, "targetPort": each}]) for each in (before, now))
    assert bool(Mixed([*release(1), old], [*release(2), new]).named("service_moves")) == is_named


def test_a_later_service_is_named() -> None:
    assert Mixed(BASE, [*BASE, *exposed(1)]).named("service_vanishes") == ["shop/front"]


@pytest.mark.parametrize(("policy", "is_named"), [("Cluster", False), ("Local", True)])
def test_a_service_is_named_if_a_node_loses_its_only_local_pod(policy: str, is_named: bool) -> None:
    def state(version: int) -> list[Object]:
        owner = workload("DaemonSet", version)
        pods = [pod(f"web-{version}{n}", owner, f"w{n}", number=10 * version + n) for n in (1, 2)]
        front, *endpoints = service(*pods)
        front = changed(front, "spec internalTrafficPolicy", policy)
        return [*BASE, node("w2"), owner, revision(owner), *pods, front, *endpoints]

    assert Mixed(state(1), state(2)).named("service_interrupted") == ["shop/web"] * is_named


def role(*verbs: str) -> Object:
    return named("Role", "shop/reader", rules=[{"apiGroups": [""], "resources": ["configmaps"], "verbs": verbs}])


READER = binding("shop/reader", "", "shop/web", "mallory", meta={"uid": "reader"})
READER["roleRef"] = {"apiGroup": RBAC, "kind": "Role", "name": "reader"}
OLD, NEW = release(1, serviceAccountName="web"), release(2, serviceAccountName="web")


def test_a_later_binding_belongs_to_the_outdated_pod_and_grants_nothing_to_others() -> None:
    result = Mixed(OLD, [*NEW, READER, role("get")])
    for each in (READER, role()):
        assert [owner["uid"] for owner in result[each]["metadata"]["ownerReferences"]] == ["web-2-2"]
    assert result[READER]["subjects"] == READER["subjects"][:1]
    assert result.named("permission_kept") == ["RoleBinding shop/reader (until its pods are replaced)"]


def test_a_pod_that_is_not_replaced_keeps_no_later_permission() -> None:
    assert Mixed(OLD, [*OLD, READER, role("get")]).selection.changes == {}


@pytest.mark.parametrize(
    ("before", "now", "is_lost"),
    [
        ([], [binding("wide", "view", "shop/web")], True),
        ([READER, role("get")], [READER, role("get", "list")], True),
        ([READER, role("*")], [READER, role("get")], False),
    ],
)
def test_any_other_permission_goes_back_and_its_service_is_named(
    before: list[Object], now: list[Object], is_lost: bool
) -> None:
    result = Mixed([*OLD, *before], [*NEW, *now])
    assert [result[each] for each in now] == (before or [{}])
    assert (result.named("permission_lost"), result.named("permission_kept")) == (["Service shop/web"] * is_lost, [])


@pytest.mark.parametrize(("name", "trusted"), [("web", b"old\nnew"), ("gone", b"old")])
def test_a_webhook_trusts_both_authorities_while_a_pod_of_it_runs(name: str, trusted: bytes) -> None:
    def guard(authority: bytes) -> Object:
        client = {"service": {"namespace": "shop", "name": name}, "caBundle": b64encode(authority).decode()}
        version = "admissionregistration.k8s.io/v1"
        return named("ValidatingWebhookConfiguration", "guard", apiVersion=version, webhooks=[{"clientConfig": client}])

    result = Mixed([*OLD, guard(b"old")], [*NEW, guard(b"new")])
    assert b64decode(result[guard(b"")]["webhooks"][0]["clientConfig"]["caBundle"]) == trusted
    assert result.named("trust_kept") == ["ValidatingWebhookConfiguration guard"] * (name == "web")


@pytest.mark.parametrize(("workers", "cause"), [(2, "unchecked"), (3, "healthy")])
def test_a_cluster_is_not_healthy_while_all_its_workers_are_silent(workers: int, cause: str) -> None:
    healthy = Diagnosis(cause="healthy", summary="the cluster is healthy", data="intact")
    faults = ServingFaults(silent=Names(count=2, first=("w1", "w2")))
    found = with_serving_advice(healthy, faults, "restart", was_restored=True, workers=workers)
    assert (found.cause, "healthy" in found.summary) == (cause, cause == "healthy")


@pytest.mark.parametrize(
    ("silent", "new", "deletes"),
    [("w1", "w2", True), ("w1", "w1.corp.example", False), ("192.0.2.1", "192.0.2.2", True)],
)
def test_the_node_of_a_host_that_has_only_gained_a_domain_is_not_deleted(silent: str, new: str, deletes: bool) -> None:
    healthy = Diagnosis(cause="healthy", summary="the cluster is healthy", data="intact")
    faults = ServingFaults(silent=Names(count=1, first=(silent,)), unregistered=Names(count=1, first=(new,)))
    assert ("delete node" in " ".join(with_serving_advice(healthy, faults, "restart").notes)) == deletes


def test_a_cluster_whose_rollback_is_stuck_is_not_called_healthy() -> None:
    healthy = Diagnosis(cause="healthy", summary="the cluster is healthy", data="intact")
    faults = ServingFaults(blocked=Names(count=1, first=("shop/deployment/web",)))
    found = with_serving_advice(healthy, faults, "restart", was_restored=True)
    assert found.summary == "the control plane works, but 1 workload cannot create pods"
    assert found.notes[0].endswith("reason=FailedCreate -n shop")

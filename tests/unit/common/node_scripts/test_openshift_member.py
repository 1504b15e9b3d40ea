"""The scripts that replace an OpenShift etcd member, run against a fake API and a real three-member etcd."""

import json
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from builders.openshift_api import FAKE_OC, OpenShiftApi, openshift_api
from builders.restore_node import RestoreNode
from doubles.oc.failures import OcError
from holdfast.runtime.workstation.etcd_binaries import etcd_binary
from holdfast_emulator.etcd_cluster import LocalEtcd
from holdfast_emulator.machines.apiserver.kinds import Kind, kind_by_name

MACHINES = "openshift-machine-api"
OLD, NEW = "prod-x7k2p-master-2", "prod-x7k2p-master-3"
LOST = "master-2"
SECRET_NAMES = f"etcd-peer-{LOST} etcd-serving-{LOST} etcd-serving-metrics-{LOST}"
ALL_AT_REVISION, ALL_AVAILABLE = "3 nodes are at revision 12", '3 "members" are available'


def kind(name: str) -> Kind:
    found = kind_by_name(name)
    assert found is not None
    return found


NODE, MACHINE, SECRET, ETCD, POD = kind("node"), kind("machine"), kind("secret"), kind("etcd"), kind("pod")


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OpenShiftApi]:
    with openshift_api(tmp_path_factory.mktemp("openshift")) as running:
        yield running


@pytest.fixture(scope="module")
def etcd_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalEtcd]:
    with LocalEtcd.start(tmp_path_factory.mktemp("three"), members=3) as cluster:
        yield cluster


@pytest.fixture(autouse=True)
def reset_api(server: OpenShiftApi) -> None:
    for resource_kind in (MACHINE, NODE, SECRET, ETCD, POD):
        for item in server.api.items(resource_kind):
            metadata = item["metadata"]
            if metadata.get("finalizers"):
                patch = {"metadata": {"finalizers": None}}
                server.api.patch(resource_kind, metadata.get("namespace", ""), metadata["name"], patch)
            delete(server, resource_kind, metadata.get("namespace", ""), metadata["name"])


def delete(server: OpenShiftApi, resource_kind: Kind, namespace: str, name: str) -> None:
    try:
        server.api.delete(resource_kind, namespace, name)
    except OcError as error:
        if "NotFound" not in str(error):
            raise


@pytest.fixture(params=["dash", "busybox"])
def node(request: pytest.FixtureRequest, tmp_path: Path, server: OpenShiftApi) -> RestoreNode:
    return with_oc(RestoreNode(tmp_path / "node", request.param), server)


@pytest.fixture
def dash(tmp_path: Path, server: OpenShiftApi) -> RestoreNode:
    return with_oc(RestoreNode(tmp_path / "node", "dash"), server)


def with_oc(node: RestoreNode, server: OpenShiftApi) -> RestoreNode:
    """Stub `oc` and `etcdctl`. The `oc` stub replaces the host's kubeconfig with that of the fake API."""
    oc = f'shift 2\nexec {shlex.join(FAKE_OC)} --kubeconfig {server.kubeconfig} "$@"\n'
    node.stubs = {"oc": oc, "etcdctl": f'exec {etcd_binary("etcdctl")} "$@"'}
    return node


def values(node: RestoreNode, **changes: str) -> dict[str, str]:
    defaults = {"machine": OLD, "new_machine": NEW, "known": OLD, "secrets": SECRET_NAMES, "node_name": LOST}
    quick = {"every_s": "1", "gone": "1", "instructions": ""}
    return {"keep": str(node.folder / "holdfast-old"), **defaults, **quick, **changes}


def etcd_access(cluster: LocalEtcd, index: int = 0) -> dict[str, str]:
    files = {"ca": cluster.tls.ca, "cert": cluster.tls.cert, "key_file": cluster.tls.key}
    for name, text in files.items():
        (cluster.folder / name).write_text(text.get_secret_value())
    return {"how": "host", "endpoint": cluster.endpoints[index], **{name: str(cluster.folder / name) for name in files}}


def old_machine(**metadata: Any) -> dict[str, Any]:
    labels = {"machine.openshift.io/cluster-api-machine-role": "master", "a": "b"}
    hooks = {"preDrain": [{"name": "EtcdQuorumOperator", "owner": "clusteroperator/etcd"}]}
    provider_spec = {"value": {"ami": {"id": "ami-1"}, "note": 'a "quoted" {brace}, \\ and ]', "empty": {}, "none": []}}
    return {
        "apiVersion": MACHINE.api_version,
        "kind": "Machine",
        "metadata": {"name": OLD, "namespace": MACHINES, "labels": labels, "annotations": {"x": "y"}, **metadata},
        "spec": {"lifecycleHooks": hooks, "metadata": {}, "providerID": "aws:///a/i-1", "providerSpec": provider_spec},
    }


def add_machine(server: OpenShiftApi, **metadata: Any) -> dict[str, Any]:
    machine = server.api.create(MACHINE, MACHINES, old_machine(**metadata))
    machine["status"] = {"phase": "Running", "nodeRef": {"name": LOST}}
    return dict(server.api.replace(MACHINE, MACHINES, machine, subresource="status"))


def mark_running(server: OpenShiftApi, name: str, *, node_name: str = "master-3", ready: str = "True") -> None:
    """Simulate the provider and the kubelet bringing the new machine's node up."""
    machine = server.api.get(MACHINE, MACHINES, name)
    machine["status"] = {"phase": "Running", "nodeRef": {"name": node_name}}
    server.api.replace(MACHINE, MACHINES, machine, subresource="status")
    add_node(server, node_name, ready)


def add_node(server: OpenShiftApi, name: str = LOST, ready: str = "True") -> None:
    conditions = [{"type": "MemoryPressure", "status": "False"}, {"type": "Ready", "status": ready}]
    created = server.api.create(NODE, "", {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}})
    created["status"] = {"conditions": conditions}
    server.api.replace(NODE, "", created, subresource="status")


def test_new_machine_copies_only_the_labels_and_spec_of_the_old_one(node: RestoreNode, server: OpenShiftApi) -> None:
    old = add_machine(server, finalizers=["machine.machine.openshift.io"], ownerReferences=[])
    report = node.run_ok("openshift/save_machine", **values(node))
    manifest = json.loads(Path(report["kept"]).read_text())
    assert manifest["metadata"] == {"name": NEW, "namespace": MACHINES, "labels": old["metadata"]["labels"]}
    assert manifest["spec"] == {name: value for name, value in old["spec"].items() if name != "providerID"}
    assert set(manifest) == {"apiVersion", "kind", "metadata", "spec"}


@pytest.mark.parametrize(
    "spec", [{"providerID": "x", "providerSpec": {"a": 1}}, {"providerSpec": {"a": 1}, "z": ["}"]}]
)
def test_saved_manifest_is_valid_json_whichever_key_comes_last(
    spec: Any, dash: RestoreNode, server: OpenShiftApi
) -> None:
    manifest = old_machine() | {"spec": spec}
    del manifest["metadata"]["labels"]
    server.api.create(MACHINE, MACHINES, manifest)
    report = dash.run_ok("openshift/save_machine", **values(dash))
    saved = json.loads(Path(report["kept"]).read_text())
    assert saved["spec"] == {name: value for name, value in spec.items() if name != "providerID"}
    assert saved["metadata"] == {"name": NEW, "namespace": MACHINES}


def test_a_machine_without_a_provider_spec_is_not_copied(dash: RestoreNode, server: OpenShiftApi) -> None:
    server.api.create(MACHINE, MACHINES, old_machine() | {"spec": {"providerID": "x"}})
    assert dash.run("openshift/save_machine", **values(dash)).code == "openshift_machine_unreadable"
    assert dash.run("openshift/save_machine", **values(dash, machine="gone")).code == "openshift_machine_unknown"


def test_saving_a_machine_can_be_rolled_back(dash: RestoreNode, server: OpenShiftApi) -> None:
    add_machine(server)
    kept = Path(dash.run_ok("openshift/save_machine", **values(dash))["kept"])
    dash.run_ok("openshift/forget_machine", **values(dash))
    assert not kept.parent.exists()
    dash.run_ok("openshift/forget_machine", **values(dash))


def test_new_machine_is_created_and_awaited(node: RestoreNode, server: OpenShiftApi) -> None:
    add_machine(server)
    node.run_ok("openshift/save_machine", **values(node))
    result = node.run("openshift/create_machine", **values(node))
    assert result.code == "openshift_machine_not_ready"
    created = server.api.get(MACHINE, MACHINES, NEW)
    assert "providerID" not in created["spec"]
    mark_running(server, NEW, ready="Unknown")
    result = node.run("openshift/create_machine", **values(node))
    assert (result.code, "Unknown" in result.report["message"]) == ("openshift_machine_not_ready", True)
    delete(server, NODE, "", "master-3")
    mark_running(server, NEW)
    assert node.run_ok("openshift/create_machine", **values(node)) == {"machine": NEW, "node": "master-3"}
    assert server.api.get(MACHINE, MACHINES, NEW)["metadata"]["uid"] == created["metadata"]["uid"]


def test_failed_machine_is_reported_with_the_provider_error(dash: RestoreNode, server: OpenShiftApi) -> None:
    add_machine(server)
    dash.run_ok("openshift/save_machine", **values(dash))
    dash.run("openshift/create_machine", **values(dash))
    created = server.api.get(MACHINE, MACHINES, NEW)
    created["status"] = {"phase": "Failed", "errorMessage": "no capacity"}
    server.api.replace(MACHINE, MACHINES, created, subresource="status")
    result = dash.run("openshift/create_machine", **values(dash))
    assert result.code == "openshift_machine_not_ready"
    assert "no capacity" in result.report["message"]


def test_deleting_a_machine_is_idempotent(node: RestoreNode, server: OpenShiftApi) -> None:
    add_machine(server)
    node.run_ok("openshift/save_machine", **values(node))
    assert node.run_ok("openshift/delete_machine", **values(node))["machine"] == OLD
    assert server.api.items(MACHINE, MACHINES) == []
    node.run_ok("openshift/delete_machine", **values(node))


def test_stuck_machine_is_reported_with_its_finalizers_and_hooks(dash: RestoreNode, server: OpenShiftApi) -> None:
    add_machine(server, finalizers=["machine.machine.openshift.io"])
    dash.run_ok("openshift/save_machine", **values(dash))
    result = dash.run("openshift/delete_machine", **values(dash))
    assert result.code == "openshift_machine_stays"
    assert "machine.machine.openshift.io" in result.report["message"]
    assert "EtcdQuorumOperator" in result.report["message"]
    assert dash.run_ok("openshift/delete_machine", **values(dash, gone=""))["machine"] == OLD


def test_machine_set_replacement_ends_when_the_new_machine_runs_and_the_old_one_is_gone(
    node: RestoreNode, server: OpenShiftApi
) -> None:
    add_machine(server)
    assert node.run("openshift/await_machine", **values(node)).code == "openshift_machine_not_ready"
    server.api.create(MACHINE, MACHINES, old_machine(name="prod-x7k2p-master-abc-2"))
    mark_running(server, "prod-x7k2p-master-abc-2")
    result = node.run("openshift/await_machine", **values(node))
    assert "still exists" in result.report["message"]
    server.api.delete(MACHINE, MACHINES, OLD)
    assert node.run_ok("openshift/await_machine", **values(node))["machine"] == "prod-x7k2p-master-abc-2"


def test_step_prints_instructions_and_then_accepts_a_manually_created_machine(
    dash: RestoreNode, server: OpenShiftApi
) -> None:
    inputs = values(dash, machine="", known="a b", instructions="1) oc apply a Machine.")
    result = dash.run("openshift/await_machine", **inputs)
    assert (result.code, result.report["message"][-22:]) == ("member_host_awaited", "1) oc apply a Machine.")
    server.api.create(MACHINE, MACHINES, old_machine(name="c"))
    mark_running(server, "c")
    assert dash.run_ok("openshift/await_machine", **inputs)["machine"] == "c"


def test_missing_host_stops_the_run_with_instructions(node: RestoreNode, server: OpenShiftApi) -> None:
    result = node.run("openshift/await_host", **values(node, instructions="1) oc delete node master-2; 2) install it"))
    assert result.code == "member_host_awaited"
    assert result.report["message"].endswith("1) oc delete node master-2; 2) install it")
    add_node(server, ready="False")
    assert node.run("openshift/await_host", **values(node, instructions="x")).code == "member_host_awaited"
    delete(server, NODE, "", LOST)
    add_node(server)
    assert node.run_ok("openshift/await_host", **values(node, instructions="x")) == {"node": LOST}


def add_secrets(server: OpenShiftApi, *names: str) -> None:
    for name in names:
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": "openshift-etcd"}}
        server.api.create(SECRET, "openshift-etcd", secret)


def secrets(server: OpenShiftApi) -> set[str]:
    return {item["metadata"]["name"] for item in server.api.items(SECRET, "openshift-etcd")}


def test_only_the_three_secrets_of_the_member_are_deleted(node: RestoreNode, server: OpenShiftApi) -> None:
    add_secrets(server, *SECRET_NAMES.split(), "etcd-peer-master-1", f"etcd-peer-{LOST}0")
    assert node.run_ok("openshift/delete_secrets", **values(node))["deleted"] == SECRET_NAMES.split()
    assert secrets(server) == {"etcd-peer-master-1", f"etcd-peer-{LOST}0"}


def test_retry_keeps_secrets_that_the_operator_recreated(node: RestoreNode, server: OpenShiftApi) -> None:
    add_secrets(server, *SECRET_NAMES.split())
    node.run_ok("openshift/delete_secrets", **values(node))
    add_secrets(server, f"etcd-peer-{LOST}")
    assert node.run_ok("openshift/delete_secrets", **values(node))["deleted"] == SECRET_NAMES.split()
    assert secrets(server) == {f"etcd-peer-{LOST}"}


def test_missing_secrets_are_not_an_error(dash: RestoreNode) -> None:
    assert dash.run_ok("openshift/delete_secrets", **values(dash))["deleted"] == []


@pytest.mark.parametrize("script", ["delete_secrets", "delete_machine", "save_machine"])
def test_unreachable_api_is_reported_and_no_state_is_saved(script: str, dash: RestoreNode) -> None:
    message = "The connection to the server localhost:6443 was refused - did you specify the right host or port?"
    dash.stubs["oc"] = f"echo '{message}' >&2; exit 1"
    result = dash.run(f"openshift/{script}", **values(dash, gone=""))
    assert result.code == "openshift_api_silent"
    assert "was refused" in result.report["message"]
    assert not list((dash.folder / "holdfast-old").glob("*"))


def member_id_of(cluster: LocalEtcd, name: str) -> str:
    lines = [line.split(", ") for line in cluster.etcdctl("member", "list").splitlines()]
    return next(fields[0] for fields in lines if fields[2] == name)


def test_responding_member_is_no_longer_considered_lost(
    node: RestoreNode, server: OpenShiftApi, etcd_cluster: LocalEtcd
) -> None:
    inputs = values(
        node,
        **etcd_access(etcd_cluster),
        member_id=member_id_of(etcd_cluster, "etcd-2"),
        node_wanted="lost",
        corrupt="",
    )
    result = node.run("openshift/still_lost", **inputs)
    assert result.code == "member_returned"
    assert "responding again" in result.report["message"]
    add_node(server, ready="Unknown")
    corrupt = values(
        node,
        **etcd_access(etcd_cluster),
        member_id=member_id_of(etcd_cluster, "etcd-2"),
        node_wanted="lost",
        corrupt="1",
    )
    assert node.run_ok("openshift/still_lost", **corrupt) == {"voters": 3, "healthy": 2}


@pytest.mark.parametrize(
    ("expected", "ready", "code"),
    [
        ("lost", "True", "member_returned"),
        ("lost", "Unknown", ""),
        ("lost", "", ""),
        ("ready", "True", ""),
        ("ready", "False", "member_returned"),
        ("ready", "", "member_returned"),
    ],
)
def test_node_must_be_in_the_state_that_the_plan_expects(
    expected: str, ready: str, code: str, dash: RestoreNode, server: OpenShiftApi, etcd_cluster: LocalEtcd
) -> None:
    if ready:
        add_node(server, ready=ready)
    result = dash.run(
        "openshift/still_lost",
        **values(dash, **etcd_access(etcd_cluster), member_id="", node_wanted=expected, corrupt=""),
    )
    assert (result.code if result.exit_code else "") == code


def test_member_added_again_under_the_same_name_is_not_lost(
    dash: RestoreNode, server: OpenShiftApi, etcd_cluster: LocalEtcd
) -> None:
    """The etcd operator or a user added it again, so its id differs from the plan's, or the plan has no id."""
    add_node(server, "etcd-2")
    for planned_id in ("", "abcdef"):
        inputs = {"member_id": planned_id, "node_name": "etcd-2", "node_wanted": "ready", "corrupt": ""}
        result = dash.run("openshift/still_lost", **values(dash, **etcd_access(etcd_cluster)) | inputs)
        assert result.code == "member_returned"
        assert "added again" in result.report["message"]


def test_member_that_returned_after_the_last_check_is_not_removed(dash: RestoreNode, etcd_cluster: LocalEtcd) -> None:
    """A run that stops between the check and the removal may be resumed much later."""
    inputs = etcd_access(etcd_cluster) | {
        "name": "etcd-2",
        "member_id": member_id_of(etcd_cluster, "etcd-2"),
        "limit_s": "5",
    }
    assert dash.run("remove_member", **inputs, lost="1").code == "member_returned"
    assert "etcd-2" in etcd_cluster.etcdctl("member", "list")


def test_machine_is_not_deleted_if_the_manifest_of_its_replacement_is_missing(
    dash: RestoreNode, server: OpenShiftApi
) -> None:
    add_machine(server)
    assert dash.run("openshift/delete_machine", **values(dash)).code == "openshift_machine_unknown"
    assert len(server.api.items(MACHINE, MACHINES)) == 1


def set_etcd_status(
    server: OpenShiftApi,
    *,
    available: str = "True",
    count: str = ALL_AVAILABLE,
    reason: str = "AllNodesAtLatestRevision",
    at: str,
) -> None:
    delete(server, ETCD, "", "cluster")
    created = server.api.create(
        ETCD, "", {"apiVersion": ETCD.api_version, "kind": "Etcd", "metadata": {"name": "cluster"}}
    )
    conditions = [
        {"type": "EtcdMembersAvailable", "status": available, "message": count},
        {"type": "NodeInstallerProgressing", "status": "False", "reason": reason, "message": at},
    ]
    created["status"] = {"conditions": conditions}
    server.api.replace(ETCD, "", created, subresource="status")


def add_pods(server: OpenShiftApi, ready: int, unready: int = 0) -> None:
    for number in range(ready + unready):
        metadata = {"name": f"etcd-master-{number}", "namespace": "openshift-etcd", "labels": {"k8s-app": "etcd"}}
        created = server.api.create(POD, "openshift-etcd", {"apiVersion": "v1", "kind": "Pod", "metadata": metadata})
        state = "True" if number < ready else "False"
        created["status"] = {"phase": "Running", "conditions": [{"type": "Ready", "status": state}]}
        server.api.replace(POD, "openshift-etcd", created, subresource="status")


def test_cluster_is_settled_when_pods_members_and_revisions_are_ready(
    node: RestoreNode, server: OpenShiftApi, etcd_cluster: LocalEtcd
) -> None:
    add_pods(server, 3)
    set_etcd_status(server, at=ALL_AT_REVISION)
    inputs = values(node, **etcd_access(etcd_cluster), voters="3")
    assert node.run_ok("openshift/members_settled", **inputs) == {"voters": 3, "pods": 3, "revision": 12}


@pytest.mark.parametrize(
    ("pods", "changes", "fragment"),
    [
        ((2, 1), {"at": ALL_AT_REVISION}, "2 of 3 etcd pods are Ready"),
        ((4, 0), {"at": ALL_AT_REVISION}, "4 of 4 etcd pods are Ready, expected 3"),
        ((3, 0), {"at": ALL_AT_REVISION, "available": "False"}, "EtcdMembersAvailable is False"),
        ((3, 0), {"at": ALL_AT_REVISION, "count": "2 of 3 members are available, m is unhealthy"}, "m is unhealthy"),
        ((3, 0), {"at": "2 nodes are at revision 11; 1 nodes are at revision 12"}, "revision 11"),
        ((3, 0), {"at": ALL_AT_REVISION, "reason": "InstallerPodsRunning"}, "InstallerPodsRunning"),
        ((3, 0), {"at": ""}, "NodeInstallerProgressing"),
    ],
)
def test_unsettled_cluster_is_reported_with_the_cause(
    pods: Any, changes: Any, fragment: str, dash: RestoreNode, server: OpenShiftApi, etcd_cluster: LocalEtcd
) -> None:
    add_pods(server, *pods)
    set_etcd_status(server, **changes)
    result = dash.run("openshift/members_settled", **values(dash, **etcd_access(etcd_cluster), voters="3", limit_s="0"))
    assert result.code == "members_not_settled"
    assert fragment in result.report["message"]


def reason(server: OpenShiftApi) -> str:
    return str(server.api.get(ETCD, "", "cluster").get("spec", {}).get("forceRedeploymentReason", ""))


def test_members_that_rejoin_by_themselves_need_no_redeployment(
    node: RestoreNode, server: OpenShiftApi, etcd_cluster: LocalEtcd
) -> None:
    set_etcd_status(server, at="")
    inputs = values(node, **etcd_access(etcd_cluster), voters="3", patience_s="60", reason="holdfast-r-1")
    assert node.run_ok("openshift/rejoin", **inputs) == {"voters": 3, "healthy": 3, "redeployed": False}
    assert reason(server) == ""


def test_missing_member_triggers_only_one_redeployment(
    dash: RestoreNode, server: OpenShiftApi, etcd_cluster: LocalEtcd
) -> None:
    add_pods(server, 2, 1)
    set_etcd_status(server, at="")
    inputs = values(dash, **etcd_access(etcd_cluster), voters="4", patience_s="1", reason="holdfast-r-1", limit_s="4")
    result = dash.run("openshift/rejoin", **inputs)
    assert result.code == "member_not_joined"
    assert "3 of 3 voters are healthy, expected 4" in result.report["message"]
    assert "etcd-master-2 Running False" in result.report["message"]
    assert reason(server) == "holdfast-r-1"
    generation = server.api.get(ETCD, "", "cluster")["metadata"]["generation"]
    dash.run("openshift/rejoin", **inputs)
    assert server.api.get(ETCD, "", "cluster")["metadata"]["generation"] == generation


def test_zero_wait_time_forces_an_immediate_redeployment(
    dash: RestoreNode, server: OpenShiftApi, etcd_cluster: LocalEtcd
) -> None:
    set_etcd_status(server, at="")
    inputs = values(dash, **etcd_access(etcd_cluster), voters="3", patience_s="0", reason="holdfast-r-2")
    assert dash.run_ok("openshift/rejoin", **inputs)["redeployed"] is True
    assert reason(server) == "holdfast-r-2"

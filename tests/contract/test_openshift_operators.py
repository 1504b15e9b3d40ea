"""The simulated OpenShift operators: the states that a restore or replacement waits for change realistically."""

import json
from collections.abc import Iterator

import pytest

from builders.openshift_node import OpenShiftCluster, OpenShiftNode, Operators, oc, openshift_cluster, run_operators
from builders.waiting import wait_for
from doubles.openshift.seed import machine
from holdfast.errors import HoldfastError, PermanentError

pytestmark = pytest.mark.exhaustive
OVERRIDE = "useUnsupportedUnsafeNonHANonProductionUnstableEtcd"
INSTALLER = '{range .items[0].status.conditions[?(@.type=="NodeInstallerProgressing")]}{.reason}{"|"}{.message}{end}'
AVAILABLE = '{range .items[0].status.conditions[?(@.type=="EtcdMembersAvailable")]}{.message}{end}'


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OpenShiftCluster]:
    with openshift_cluster(tmp_path_factory.mktemp("operators")) as started:
        yield started


@pytest.fixture
def operators(cluster: OpenShiftCluster) -> Iterator[Operators]:
    with run_operators(cluster) as running:
        yield running
    assert running.failures == []


def query(cluster: OpenShiftCluster, kind: str, path: str) -> str:
    """Return a JSONPath value, or "" if the API is unreachable, which can happen during an etcd rollout."""
    try:
        return oc(cluster.nodes[0], "get", kind, f"-o=jsonpath={path}")
    except PermanentError:
        return ""


def force_redeployment(cluster: OpenShiftCluster, kind: str, reason: str) -> None:
    patch = json.dumps({"spec": {"forceRedeploymentReason": reason}})
    oc(cluster.nodes[0], "patch", kind, "cluster", "--type=merge", "-p", patch)


def revisions(cluster: OpenShiftCluster) -> set[str]:
    labels = "{range .items[*]}{.metadata.labels.revision} {end}"
    return set(oc(cluster.nodes[0], "get", "pods", "-n", "openshift-etcd", f"-o=jsonpath={labels}").split())


def test_untouched_cluster_is_stable(cluster: OpenShiftCluster, operators: Operators) -> None:
    del operators
    wait_for(lambda: query(cluster, "etcd", AVAILABLE), "the API")
    assert query(cluster, "etcd", AVAILABLE) == "3 members are available"
    assert query(cluster, "etcd", INSTALLER) == "AllNodesAtLatestRevision|3 nodes are at revision 3"
    nodes = oc(cluster.nodes[0], "get", "nodes", "--no-headers").splitlines()
    assert [line.split()[1] for line in nodes] == ["Ready", "Ready", "Ready", "NotReady"]


def test_forced_redeployment_rolls_out_one_host_at_a_time(cluster: OpenShiftCluster, operators: Operators) -> None:
    del operators
    force_redeployment(cluster, "etcd", "test-1")
    seen: list[str] = []

    def finished() -> bool:
        status = query(cluster, "etcd", INSTALLER)
        if status and status not in seen:
            seen.append(status)
        return status == "AllNodesAtLatestRevision|3 nodes are at revision 4"

    wait_for(finished, "the rollout", 60)
    assert any("at revision 3; " in status and "at revision 4" in status for status in seen), seen
    assert all(not status.startswith("All") for status in seen if "; " in status)
    wait_for(lambda: revisions(cluster) == {"4"}, "the pods")


def test_rollout_can_be_stuck_and_an_operator_can_progress_forever(
    cluster: OpenShiftCluster, operators: Operators
) -> None:
    operators.knobs.stuck.add("kube-scheduler")
    operators.knobs.progressing.add("kube-controller-manager")
    force_redeployment(cluster, "kubescheduler", "test-2")
    wait_for(lambda: "new revision 4" in query(cluster, "kubescheduler", INSTALLER), "the rollout to start")
    progressing = '{.status.conditions[?(@.type=="Progressing")].status}'
    for name in ("kube-scheduler", "kube-controller-manager"):
        wait_for(lambda name=name: query(cluster, f"co/{name}", progressing) == "True", name)  # type: ignore[misc]
    operators.knobs.stuck.clear()
    operators.knobs.progressing.clear()
    finished = "AllNodesAtLatestRevision|3 nodes are at revision 4"
    wait_for(lambda: query(cluster, "kubescheduler", INSTALLER) == finished, "the rollout", 60)


def test_new_machine_requests_two_certificates_and_joins_while_the_guard_is_off(
    cluster: OpenShiftCluster, operators: Operators
) -> None:
    operators.knobs.auto_approve = False
    first, lost = cluster.nodes[0], cluster.nodes[2]
    lost.stop()
    wait_for(lambda: "NotReady" in oc(first, "get", "node", lost.name), "the node's lease")
    available = f"2 of 3 members are available, {lost.name} is unhealthy"
    wait_for(lambda: query(cluster, "etcd", AVAILABLE) == available, "the condition")
    member_ids = {item.name: item.member_id for item in cluster.client().facts().members}
    before = query(cluster, "etcd", INSTALLER)
    (container,) = first.run("crictl", "ps", "--name", "^etcd$", "-q").split()
    endpoint = f"ETCDCTL_ENDPOINTS={first.host.client_url}"
    first.run("crictl", "exec", container, "env", endpoint, "etcdctl", "member", "remove", member_ids[lost.name])
    oc(
        first,
        "delete",
        "machines.machine.openshift.io",
        f"test-x7k2p-{lost.name}",
        "-n",
        "openshift-machine-api",
        "--timeout=30s",
    )
    assert lost.name not in oc(first, "get", "nodes")
    new = machine(cluster.release.version, "new", None)
    new |= {"apiVersion": "machine.openshift.io/v1beta1", "kind": "Machine"}
    new["metadata"]["namespace"] = "openshift-machine-api"
    oc(first, "apply", "-f", "-", text=json.dumps(new))
    for requestor in (
        "system:serviceaccount:openshift-machine-config-operator:node-bootstrapper",
        "system:node:master-3",
    ):
        pending = wait_for(lambda: pending_csrs(first), "a request")
        assert [username for _, username in pending] == [requestor]
        oc(first, "adm", "certificate", "approve", pending[0][0])
        wait_for(lambda: not pending_csrs(first) or pending_csrs(first)[0][1] != requestor, "its approval")  # noqa: B023
    wait_for(lambda: " Ready" in oc(first, "get", "node", "master-3", "--ignore-not-found"), "the node")
    assert before == "AllNodesAtLatestRevision|3 nodes are at revision 4"
    assert "revision 5" not in query(cluster, "etcd", INSTALLER), "no rollout may start with only two voters"
    oc(first, "patch", "etcd/cluster", "--type=merge", "-p", override_patch(on=True))
    wait_for(lambda: voters(cluster) == {"master-0", "master-1", "master-3"}, "the new member", 60)
    wait_for(lambda: query(cluster, "etcd", INSTALLER).startswith("All"), "the rollout", 60)
    oc(first, "patch", "etcd/cluster", "--type=merge", "-p", override_patch(on=False))
    for container_name in ("kube-apiserver", "kube-scheduler"):
        cluster.node("master-3").wait_until_running(container_name)


def pending_csrs(node: OpenShiftNode) -> list[tuple[str, str]]:
    """Return the name and requestor of every pending certificate signing request."""
    listed = json.loads(oc(node, "get", "csr", "-o", "json"))["items"]
    unanswered = [item for item in listed if not item.get("status", {}).get("conditions")]
    return [(item["metadata"]["name"], item["spec"]["username"]) for item in unanswered]


def voters(cluster: OpenShiftCluster) -> set[str]:
    try:
        return {item.name for item in cluster.client().facts().members if not item.is_learner}
    except HoldfastError:
        return set()


def override_patch(*, on: bool) -> str:
    return json.dumps({"spec": {"unsupportedConfigOverrides": {OVERRIDE: True} if on else None}})

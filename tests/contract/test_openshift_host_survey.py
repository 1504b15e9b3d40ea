"""The OpenShift driver's survey, run over SSH against one simulated host of each generation."""

import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from builders.kubernetes_api import kubernetes_api
from builders.kubernetes_state import KubernetesApiServer
from builders.openshift_node import GENERATIONS, RELEASES, OpenShiftCluster, oc, openshift_cluster
from builders.ssh_keys import client_key
from builders.waiting import wait_for
from doubles.oc.client import Api
from doubles.openshift.operator_support import FailoverApi
from doubles.openshift.pods import RESOURCES
from doubles.openshift.seed import require_kind
from holdfast.adapters.transports.base import Transport
from holdfast.adapters.transports.kubernetes.transport import KubernetesNodes
from holdfast.adapters.transports.ssh.connection import SshDeadlines
from holdfast.adapters.transports.ssh.transport import SshNodes
from holdfast.distributions import distribution_of
from holdfast.models.cluster import KubernetesTransport, SshTransport
from holdfast.models.openshift import OPERATORS, Generation
from holdfast.runs.nodes.node_facts import NodeFacts, query_nodes

pytestmark = pytest.mark.exhaustive
DRIVER = distribution_of("openshift")
_SHORT_DEADLINES = SshDeadlines(connect_s=2.0, handshake_s=3.0, exchange_s=30.0)


@pytest.fixture(scope="module", params=GENERATIONS)
def generation(request: pytest.FixtureRequest) -> Generation:
    return request.param  # type: ignore[no-any-return]


@pytest.fixture(scope="module")
def cluster(generation: Generation, tmp_path_factory: pytest.TempPathFactory) -> Iterator[OpenShiftCluster]:
    with openshift_cluster(tmp_path_factory.mktemp("openshift"), RELEASES[generation], 1) as started:
        pods = ("get", "pods", "-n", "openshift-etcd", "-o", "name")
        wait_for(lambda: "etcd-master-0" in oc(started.nodes[0], *pods), "the etcd pod to appear in the API")
        yield started


@pytest.fixture(scope="module")
def facts(cluster: OpenShiftCluster) -> NodeFacts:
    return survey_over_ssh(cluster)


def survey_over_ssh(cluster: OpenShiftCluster) -> NodeFacts:
    nodes: list[dict[str, Any]] = [
        {"name": node.name, "host": node.address, "port": node.ssh_port, "host_keys": list(node.fingerprints)}
        for node in cluster.nodes
    ]
    fields = {"kind": "ssh", "user": "core", "credentials": "holdfast/nodes/ssh", "nodes": nodes}
    spec = SshTransport.model_validate(fields)
    with closing(SshNodes(spec, client_key(), client_key(), deadlines=_SHORT_DEADLINES)) as transport:
        return survey_over(transport)


def survey_over(transport: Transport) -> NodeFacts:
    run, pending, deadline = f"ask-{time.monotonic_ns()}", None, time.monotonic() + 60
    while time.monotonic() < deadline:
        found = query_nodes(transport, DRIVER, run, pending, lambda: datetime.now(UTC))
        if isinstance(found, NodeFacts):
            return found
        pending = found
        time.sleep(0.2)
    raise AssertionError(f"no facts within a minute: {pending}")


def finding_levels(facts: NodeFacts) -> dict[str, str]:
    return {item.code: item.level for item in DRIVER.findings(facts.surveys, facts.etcd, datetime.now(UTC))}


def test_host_files_are_surveyed_in_every_generation(
    facts: NodeFacts, cluster: OpenShiftCluster, generation: Generation
) -> None:
    (survey,) = facts.surveys
    node = cluster.nodes[0]
    assert (survey.node, survey.node_name, survey.hostname) == (node.name, node.name, node.name)
    assert (survey.topology, survey.root, survey.etcd_problem) == ("stacked", True, "")
    view = survey.openshift
    assert view is not None
    assert view.host.generation == generation
    assert view.host.can_force == (generation != "4.4")
    assert view.host.has_oc
    assert set(view.host.manifests) == {f"{name}-pod.yaml" for name in OPERATORS}
    assert "member" in view.host.data_entries
    assert "@sha256:" in view.host.etcd_image
    assert "@sha256:" in view.host.apiserver_image
    assert view.host.etcd_image != view.host.apiserver_image
    assert len(survey.bundle_paths) == len(OPERATORS)
    assert all(path.startswith(f"{RESOURCES}/") for path in survey.bundle_paths)


def test_cluster_state_is_read_from_the_local_api_server(facts: NodeFacts, generation: Generation) -> None:
    view = facts.surveys[0].openshift
    assert view is not None
    found = view.cluster
    assert found is not None, view.silence
    assert (found.version, found.unanswered, view.silence) == (RELEASES[generation], (), "")
    assert found.created_at is not None
    assert datetime.now(UTC) - found.created_at > timedelta(days=8)
    assert {item.name: item.progressing for item in found.operators} == dict.fromkeys(OPERATORS, "False")
    assert [(item.name, item.ready) for item in found.nodes] == [("master-0", "True")]
    assert [(item.node, item.phase) for item in found.machines] == [("master-0", "Running")]
    assert [(item.name, item.node) for item in found.etcd_pods] == [("etcd-master-0", "master-0")]


def test_etcd_member_is_queried_inside_its_pod(facts: NodeFacts, cluster: OpenShiftCluster) -> None:
    layout = facts.surveys[0].etcd
    assert layout is not None
    assert layout.client_urls == (cluster.endpoints[0],)
    # These must be paths on the host, wherever the pod mounts the files.
    for path in (layout.ca, layout.cert, layout.key):
        assert cluster.nodes[0].path(path).is_file(), path
    (status,) = facts.etcd.statuses
    assert status.is_leader
    assert facts.nodes == {status.member_id: cluster.nodes[0].name}
    assert [member.name for member in facts.etcd.members] == [layout.name]


def test_survey_through_a_privileged_pod_matches_the_one_over_ssh(facts: NodeFacts, cluster: OpenShiftCluster) -> None:
    """Our pod works like `oc debug node` with chroot. Only the host runs commands in etcd's container."""
    spec = KubernetesTransport(kind="kubernetes", credentials="holdfast/prod/kubernetes", via="pod", image="busybox:1")
    enter = {node.name: node.enter() for node in cluster.nodes}
    with (
        kubernetes_api(KubernetesApiServer(enter=enter)) as server,
        closing(KubernetesNodes(spec, server.access)) as transport,
    ):
        found = survey_over(transport)
    (by_pod,), (by_ssh,) = found.surveys, facts.surveys
    volatile = {"clock_offset_s": 0.0, "work_free": 0, "data_free": 0, "openshift": None}
    assert by_pod.model_copy(update=volatile) == by_ssh.model_copy(update=volatile)
    assert by_pod.openshift is not None
    assert by_pod.openshift.cluster == (by_ssh.openshift.cluster if by_ssh.openshift else None)
    assert found.nodes == facts.nodes


def test_healthy_cluster_has_no_findings(facts: NodeFacts) -> None:
    assert finding_levels(facts) == {"openshift_proxy": "info"}  # only a note: the double has a cluster-wide proxy


def test_operator_conditions_produce_findings(cluster: OpenShiftCluster) -> None:
    api = FailoverApi(cluster).ready_client()
    encrypting = {"type": "Encrypted", "status": "False", "reason": "EncryptionInProgress", "message": "secrets"}
    unavailable = {"type": "EtcdMembersAvailable", "status": "False", "message": "0 of 1 members are available"}
    progressing = {
        "type": "Progressing",
        "status": "True",
        "reason": "NodeInstaller",
        "message": "1 node is at revision 3",
    }
    with (
        with_condition(api, "clusteroperators", "kube-scheduler", progressing),
        with_condition(api, "clusterversions", "version", progressing),
        with_condition(api, "kubeapiservers.operator.openshift.io", "cluster", encrypting),
        with_condition(api, "etcds.operator.openshift.io", "cluster", unavailable),
    ):
        found = survey_over_ssh(cluster)
    assert finding_levels(found) == {
        "openshift_progressing": "refuse",
        "openshift_encryption_migrating": "refuse",
        "openshift_proxy": "info",
        "openshift_upgrading": "warn",
        "openshift_members_unavailable": "warn",
    }
    texts = {item.code: item.text for item in DRIVER.findings(found.surveys, found.etcd, datetime.now(UTC))}
    assert "kube-scheduler" in texts["openshift_progressing"]
    assert "0 of 1 members are available" in texts["openshift_members_unavailable"]


@contextmanager
def with_condition(api: Api, kind_name: str, name: str, condition: dict[str, str]) -> Iterator[None]:
    """Temporarily replace the object's condition of the same type. No operator runs here that would revert it."""
    kind = require_kind(kind_name)
    before = api.get(kind, "", name).get("status", {}).get("conditions", [])
    others = [item for item in before if item["type"] != condition["type"]]
    api.patch(kind, "", name, {"status": {"conditions": [*others, condition]}}, "status")
    try:
        yield
    finally:
        api.patch(kind, "", name, {"status": {"conditions": before}}, "status")


def test_host_is_surveyed_even_without_its_api_server(cluster: OpenShiftCluster, generation: Generation) -> None:
    """This must be the last test in the module, because it stops the API server for good."""
    node = cluster.nodes[0]
    node.run("mv", "/etc/kubernetes/manifests/kube-apiserver-pod.yaml", "/home/core/assets/")
    wait_for(lambda: not node.runs("kube-apiserver"), "the API server to stop")
    found = survey_over_ssh(cluster)
    view = found.surveys[0].openshift
    assert view is not None
    assert view.cluster is None
    assert "refused" in view.silence
    assert (found.surveys[0].topology, view.host.generation) == ("external-etcd", generation)
    levels = finding_levels(found)
    assert levels["openshift_operators_unknown"] == ("warn" if generation == "4.4" else "refuse")
    # The vendor's script needs the files of all four components.
    assert levels["openshift_script_missing"] == "refuse"

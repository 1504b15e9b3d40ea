"""Parsing of Kubernetes API responses, without a server: errors, etcd command lines and pod states."""

import json
import ssl
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from builders.messages import mentions
from holdfast.adapters.transports.cluster_api import encode_body
from holdfast.adapters.transports.kubernetes.failures import connection_error, response_error
from holdfast.adapters.transports.kubernetes.node_pod import is_overdue, node_pod, pod_name, state_of
from holdfast.adapters.transports.kubernetes.pods import control_plane_nodes, etcd_pods
from holdfast.errors import HoldfastError

NOW = datetime(2026, 11, 20, 15, 43, tzinfo=UTC)


class Api:
    """A fake API with the two list calls that pods.py uses."""

    server = "api.example:6443"

    def __init__(self, pods: list[dict[str, Any]] | None = None, nodes: list[dict[str, Any]] | None = None) -> None:
        self._pods = pods or []
        self._nodes = nodes or []

    def pods(self, namespace: str, *, labels: str = "") -> list[dict[str, Any]]:
        assert labels
        return [item for item in self._pods if item["metadata"]["namespace"] == namespace]

    def nodes(self, *, labels: str) -> list[dict[str, Any]]:
        return [item for item in self._nodes if labels in item["metadata"]["labels"]]


def etcd(*command: str, args: tuple[str, ...] = (), namespace: str = "kube-system") -> dict[str, Any]:
    containers = [{"name": "etcdctl", "command": ["sleep"]}, {"name": "etcd", "command": [*command], "args": [*args]}]
    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    metadata = {"name": "etcd-n1", "namespace": namespace}
    return {"metadata": metadata, "spec": {"nodeName": "n1", "containers": containers}, "status": ready}


@pytest.mark.parametrize(
    "pod",
    [
        etcd("etcd", "--advertise-client-urls=https://10.0.0.1:2379,https://[fd00::1]:2379"),
        etcd("etcd", args=("--advertise-client-urls", "https://10.0.0.1:2379,https://[fd00::1]:2379")),
        etcd("/bin/sh", "-c", "exec etcd --advertise-client-urls=https://10.0.0.1:2379,https://[fd00::1]:2379 --x"),
        etcd(
            "etcd", "--advertise-client-urls=https://10.0.0.1:2379,https://[fd00::1]:2379", namespace="openshift-etcd"
        ),
    ],
)
def test_client_urls_are_read_from_the_pod_command_line(pod: dict[str, Any]) -> None:
    (found,) = etcd_pods(Api([pod]))  # type: ignore[arg-type]

    assert found.urls == ("https://10.0.0.1:2379", "https://[fd00::1]:2379")
    assert (found.node, found.container.name, found.ready) == ("n1", "etcd", True)


@pytest.mark.parametrize(
    ("flags", "urls"),
    [
        ("--advertise-client-urls=https://${NODE_m_0_ETCD_URL_HOST}:2379 \\\n --x", ("https://10.0.0.1:2379",)),
        ('--advertise-client-urls="$CLIENT" --x', ("https://10.0.0.1:2379",)),
        ("--advertise-client-urls=https://${NODE_m_1_IP}:2379", ()),
    ],
)
def test_variables_in_the_openshift_script_are_expanded_from_the_container_environment(
    flags: str, urls: tuple[str, ...]
) -> None:
    pod = etcd("/bin/sh", "-c", f"exec nice -n -19 etcd \\\n {flags}", namespace="openshift-etcd")
    env = {"NODE_m_0_ETCD_URL_HOST": "10.0.0.1", "CLIENT": "https://10.0.0.1:2379"}
    pod["spec"]["containers"][1]["env"] = [{"name": name, "value": value} for name, value in env.items()]
    (found,) = etcd_pods(Api([pod]))  # type: ignore[arg-type]

    assert found.urls == urls


def test_flag_without_a_value_yields_no_urls() -> None:
    (found,) = etcd_pods(Api([etcd("etcd", "--advertise-client-urls")]))  # type: ignore[arg-type]

    assert found.urls == ()


def test_control_plane_nodes_have_any_of_the_labels() -> None:
    def node(name: str, *labels: str) -> dict[str, Any]:
        return {"metadata": {"name": name, "labels": dict.fromkeys(labels, "")}}

    new, old = "node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"
    nodes = [node("c", new), node("b", old), node("a", new, old), node("worker", "node-role.kubernetes.io/worker")]
    nodes.append(node("etcd-alone", "node-role.kubernetes.io/etcd"))

    assert control_plane_nodes(Api(nodes=nodes)) == ("a", "b", "c", "etcd-alone")  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("status", "family", "code"),
    [
        (400, "permanent", "kubernetes_refused"),
        (401, "permanent", "kubernetes_unauthorized"),
        (404, "permanent", "kubernetes_not_found"),
        (409, "transient", "kubernetes_unreachable"),
        (422, "permanent", "kubernetes_refused"),
        (429, "transient", "kubernetes_unreachable"),
        (500, "transient", "kubernetes_unreachable"),
        (503, "transient", "kubernetes_unreachable"),
    ],
)
def test_http_status_determines_the_error_family_and_code(status: int, family: str, code: str) -> None:
    error = response_error("list the pods", status, json.dumps({"message": "the server's words"}).encode())

    assert (error.family, error.code) == (family, code)
    assert "the server's words" in error.message


@pytest.mark.parametrize("body", [b"", b"<html>\n<h1>Sign in</h1>", b'["x"]', b"\xff\xfe", b'{"message": null}'])
def test_response_that_is_not_a_status_object_is_still_reported(body: bytes) -> None:
    assert response_error("list the pods", 503, body).message.startswith("could not list the pods: ")


def test_missing_cluster_wide_permission_suggests_a_cluster_role() -> None:
    message = 'nodes is forbidden: User "u" cannot list resource "nodes" in API group "" at the cluster scope'
    error = response_error("list the nodes", 403, json.dumps({"message": message}).encode())

    assert error.code == "kubernetes_forbidden"
    assert mentions(error.hint, "permission to list nodes", "whole cluster", "ClusterRole")


def test_missing_permission_is_reported_with_its_api_group() -> None:
    message = 'User "u" cannot get resource "etcds" in API group "operator.openshift.io" in the namespace "ns"'
    error = response_error("read etcd", 403, message.encode())

    assert 'apiGroups: ["operator.openshift.io"], resources: ["etcds"], verbs: ["get"]' in error.hint


def test_port_without_tls_is_distinguished_from_an_untrusted_certificate() -> None:
    plain = ssl.SSLError(1, "wrong version number")
    plain.reason = "WRONG_VERSION_NUMBER"
    foreign = ssl.SSLCertVerificationError("self-signed")
    foreign.verify_message = "self-signed certificate"

    assert "does not use TLS" in connection_error("api", plain).message
    assert "self-signed certificate" in connection_error("api", foreign).message


def test_pod_name_is_derived_from_the_step_and_the_node() -> None:
    assert pod_name("n1", "key") == pod_name("n1", "key")
    assert len({pod_name("n1", "key"), pod_name("n2", "key"), pod_name("n1", "other"), pod_name("n1/key", "")}) == 4
    assert len(pod_name("n" * 63, "k" * 200)) <= 63


def test_only_our_own_pods_become_overdue_after_their_deadline() -> None:
    pod = node_pod("n1", "holdfast-x", "busybox", now=NOW, lifetime_s=600)

    assert not is_overdue(pod, NOW + timedelta(seconds=599))
    assert is_overdue(pod, NOW + timedelta(seconds=601))
    assert not is_overdue({"metadata": {"name": "other"}}, NOW + timedelta(days=9))


def pod_with(status: dict[str, Any], **metadata: str) -> dict[str, Any]:
    defaults = {"name": "holdfast-x", "namespace": "kube-system", "creationTimestamp": "2026-11-20T15:42:00Z"}
    return {"metadata": defaults | metadata, "spec": {"nodeName": "n1"}, "status": status}


def container(**state: Any) -> list[dict[str, Any]]:
    return [{"name": "node", "state": state}]


READY = [{"type": "Ready", "status": "True"}]


@pytest.mark.parametrize(
    ("pod", "state"),
    [
        (pod_with({}), "waiting"),
        (pod_with({"phase": "Pending", "containerStatuses": container(waiting={"reason": "ErrImagePull"})}), "waiting"),
        (pod_with({"phase": "Running"}), "waiting"),
        (pod_with({"phase": "Running", "conditions": READY}), "ready"),
        (pod_with({"phase": "Running", "conditions": READY}, deletionTimestamp="2026-11-20T15:42:59Z"), "waiting"),
        (pod_with({"phase": "Failed", "reason": "DeadlineExceeded"}), "ended"),
        (pod_with({"phase": "Succeeded", "containerStatuses": container(terminated={"reason": "Completed"})}), "ended"),
        (pod_with({"phase": "Failed", "containerStatuses": container(terminated={"reason": "OOMKilled"})}), "ended"),
    ],
)
def test_pod_status_is_mapped_to_a_state(pod: dict[str, Any], state: str) -> None:
    assert state_of(pod, NOW) == state


@pytest.mark.parametrize(
    ("pod", "code"),
    [
        (pod_with({"phase": "Failed", "reason": "Evicted", "message": "low on disk"}), "kubernetes_pod_evicted"),
        (pod_with({"phase": "Failed", "reason": "OutOfpods"}), "kubernetes_pod_evicted"),
        (
            pod_with({"phase": "Failed", "containerStatuses": container(terminated={"reason": "StartError"})}),
            "kubernetes_pod_failed",
        ),
        (pod_with({"phase": "Pending"}, creationTimestamp="2026-11-20T15:40:00Z"), "kubernetes_pod_pending"),
        (pod_with({"phase": "Running"}, deletionTimestamp="2026-11-20T15:40:00Z"), "kubernetes_pod_pending"),
    ],
)
def test_each_pod_failure_has_an_error_code(pod: dict[str, Any], code: str) -> None:
    with pytest.raises(HoldfastError) as caught:
        state_of(pod, NOW)
    assert caught.value.code == code


def test_a_body_is_encoded_as_go_encodes_it() -> None:
    assert encode_body({"run": ["a && b > é", None]}) == r'{"run":["a \u0026\u0026 b \u003e é",null]}'.encode()

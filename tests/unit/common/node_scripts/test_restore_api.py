"""The restore scripts judge API servers and nodes by their current behaviour, not by restored status."""

import json
from pathlib import Path

import pytest

from builders.restore_node import RUN, RestoreNode
from builders.scripted_api import Responder, api_server

LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/n1"
CONFIG_MAPS = "/api/v1/namespaces/kube-system/configmaps"


@pytest.fixture(params=["dash", "busybox"])
def node(request: pytest.FixtureRequest, tmp_path: Path) -> RestoreNode:
    return RestoreNode(tmp_path / "node", request.param)


def node_object(ready: str) -> str:
    """Return a node as multi-line JSON, the format that a real API server sends to curl."""
    return f"""{{
  "kind": "Node",
  "status": {{ "conditions": [
    {{ "type": "MemoryPressure", "status": "False" }},
    {{
      "type": "Ready",
      "status": "{ready}",
      "lastHeartbeatTime": "2026-11-20T10:00:00Z"
    }} ] }}
}}"""


def cluster(*, ready: str = "True", renews: bool = True) -> Responder:
    requests: list[str] = []

    def respond(method: str, path: str) -> tuple[int, str]:
        requests.append(path)
        if path == LEASE:
            return (
                200,
                f'{{\n  "spec": {{\n    "renewTime": "2026-11-20T10:00:0{len(requests) if renews else 1}Z"\n  }}\n}}',
            )
        return (200, node_object(ready)) if path == "/api/v1/nodes/n1" else (404, "")

    return respond


def test_node_is_ready_once_its_lease_is_renewed(node: RestoreNode) -> None:
    with api_server(cluster()) as url:
        assert node.run_ok("node_ready", api_url=url, limit_s="5") == {"ready": True, "renewed": True}


def test_restored_ready_status_of_an_offline_node_is_not_trusted(node: RestoreNode) -> None:
    """The restored node object is Ready, but its lease also dates from the backup."""
    with api_server(cluster(renews=False)) as url:
        result = node.run("node_ready", api_url=url)
    assert result.code == "node_not_ready"
    assert "2026-11-20T10:00:01Z" in result.report["message"]


@pytest.mark.parametrize("ready", ["False", "Unknown"])
def test_node_that_renews_its_lease_but_is_not_ready_is_reported(node: RestoreNode, ready: str) -> None:
    with api_server(cluster(ready=ready)) as url:
        assert node.run("node_ready", api_url=url).code == "node_not_ready"


def test_node_missing_from_the_database_is_reported(node: RestoreNode) -> None:
    with api_server(lambda *_: (404, "{}")) as url:
        result = node.run("node_ready", api_url=url)
    assert result.code == "node_not_ready"
    assert "404" in result.report["message"]


def test_api_server_is_started_and_checked(node: RestoreNode) -> None:
    node.run_ok("stop_pods")
    with api_server(lambda _, path: (200, "ok") if path == "/readyz" else (404, "")) as url:
        for _ in range(2):
            assert node.run_ok("start_api", api_url=url) == {"ready": True}
    assert not node.aside.exists()


def test_api_server_in_crash_loop_back_off_is_started_by_restarting_kubelet(node: RestoreNode) -> None:
    calls = node.crash_loop("kube-apiserver")
    with api_server(lambda *_: (200, "ok")) as url:
        assert node.run_ok("start_api", api_url=url, patience_s="0") == {"ready": True}
    assert calls.read_text() == "restart kubelet\n"


@pytest.mark.parametrize(("status", "body"), [(500, "[-]etcd failed"), (401, "Unauthorized")])
def test_unready_api_server_is_reported(node: RestoreNode, status: int, body: str) -> None:
    with api_server(lambda *_: (status, body)) as url:
        result = node.run("start_api", api_url=url)
    assert result.code == "api_not_ready"
    assert str(status) in result.report["message"]


def test_response_from_another_api_server_does_not_count_as_started(node: RestoreNode) -> None:
    """The response may come from a load balancer, or from a host-network server that is about to exit."""
    node.stubs = {"crictl": "exit 0", "ctr": "exit 0"}
    with api_server(lambda *_: (200, "ok")) as url:
        assert node.run("start_api", api_url=url).code == "api_not_ready"


class ConfigMaps:
    """A fake ConfigMap API that stores at most one object."""

    def __init__(self, *, watches: bool = True, writes: bool = True, left_over: bool = False) -> None:
        self.exists, self.watches, self.writes = left_over, watches, writes
        self.calls: list[str] = []

    def __call__(self, method: str, path: str) -> tuple[int, str]:
        self.calls.append(f"{method} {path}")
        if method == "DELETE":
            existed, self.exists = self.exists, False
            return (200, "{}") if existed else (404, "{}")
        if method == "POST":
            if self.exists or not self.writes:
                return 409, "{}"
            self.exists = True
            return 201, "{}"
        if "watch=1" in path:
            event = f'{{"type":"ADDED","object":{{"data":{{"run":"{RUN}"}}}}}}\n'
            return 200, event if self.watches and "resourceVersion=77&" in path else ""
        return 200, '{\n  "metadata": {\n    "resourceVersion": "77"\n  },\n  "items": [ {"resourceVersion": "5"} ]\n}'


@pytest.mark.parametrize("left_over", [False, True])
def test_an_object_is_written_watched_and_removed(node: RestoreNode, left_over: bool) -> None:
    """This also works if a killed run left the object behind."""
    maps = ConfigMaps(left_over=left_over)
    with api_server(maps) as url:
        assert node.run_ok("write_watch", api_url=url) == {"wrote": True, "seen": True}
    assert not maps.exists
    assert maps.calls[-1] == f"DELETE {CONFIG_MAPS}/holdfast-restore"


def test_watch_without_events_is_reported(node: RestoreNode) -> None:
    with api_server(ConfigMaps(watches=False)) as url:
        assert node.run("write_watch", api_url=url).code == "api_watch_silent"


@pytest.mark.parametrize(
    "message",
    [
        'Internal error occurred: failed calling webhook "policy.example": timeout',
        "is forbidden: ValidatingAdmissionPolicy 'policy.example' with binding 'b' denied request: no owner",
        "is forbidden: exceeded quota: policy.example, requested: configmaps=1",
    ],
)
def test_webhook_that_is_down_does_not_fail_a_good_restore(node: RestoreNode, message: str) -> None:
    status = json.dumps({"message": message})
    with api_server(lambda method, _path: (500, status) if method == "POST" else (200, "{}")) as url:
        (warning,) = node.run_ok("write_watch", api_url=url)["warnings"]
    assert "policy.example" in warning


def test_rejected_write_is_reported(node: RestoreNode) -> None:
    with api_server(ConfigMaps(writes=False)) as url:
        result = node.run("write_watch", api_url=url)
    assert result.code == "api_write_failed"
    assert "409" in result.report["message"]


def test_proxy_from_the_environment_is_not_used_for_the_api_server(node: RestoreNode) -> None:
    program = node.program("start_api")
    with api_server(lambda *_: (200, "ok")) as url:
        program.values = {**program.values, "api_url": url}
        program.environment = {"http_proxy": "http://127.0.0.1:1"}
        assert program.run().exit_code == 0

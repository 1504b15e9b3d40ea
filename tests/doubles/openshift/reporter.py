"""Report a kubelet's node, lease and mirror pods to the API server.

Reports go out every two seconds and shortly after a change, to the first reachable API server. A real kubelet goes
through the cluster's load balancer.
"""

import http.client
import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

from doubles.openshift.csrs import BOOTSTRAP, CLIENT, SERVING, obtain_certificate
from doubles.openshift.kubelet_api import Api, UnreachableError

PERIOD_S = 2.0
RETRY_S = 0.8
DEBOUNCE_S = 0.2
# Unchanged pods are compared with the API only this often: a restore may have rolled them back.
RESYNC_S = 4.0
_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"


class Reporter(threading.Thread):
    def __init__(self, node: str, address: str, servers: list[str], pods: Callable[[], list[dict[str, Any]]]) -> None:
        super().__init__(daemon=True)
        self.node, self.address, self.pods = node, address, pods
        self._servers = servers
        self.changed = threading.Event()
        self._reported: list[dict[str, Any]] = []
        self._resync_at = 0.0

    def run(self) -> None:
        api = Api(self._servers, CLIENT)
        while True:
            self.changed.clear()
            try:
                if CLIENT.exists():
                    self._report(api)
                else:
                    obtain_certificate(Api(self._servers, BOOTSTRAP), self.node, self.address, CLIENT)
                    self.changed.set()
            except UnreachableError, OSError, ValueError:
                self._resync_at = 0.0
                time.sleep(RETRY_S)
                self.changed.set()
            time.sleep(DEBOUNCE_S)
            self.changed.wait(PERIOD_S - DEBOUNCE_S)

    def _report(self, api: Api) -> None:
        if not SERVING.exists():
            obtain_certificate(api, self.node, self.address, SERVING)
        pods = self.pods()
        due = pods != self._reported or time.monotonic() >= self._resync_at
        if due and api.request("GET", f"/api/v1/nodes/{self.node}")[0] == http.HTTPStatus.NOT_FOUND:
            api.request("POST", "/api/v1/nodes", self._node())
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        api.store(
            _LEASES,
            {
                "apiVersion": "coordination.k8s.io/v1",
                "kind": "Lease",
                "metadata": {"name": self.node, "namespace": "kube-node-lease"},
                "spec": {"holderIdentity": self.node, "leaseDurationSeconds": 40, "renewTime": now},
            },
        )
        if due:
            self._report_pods(api, pods)
            self._reported, self._resync_at = pods, time.monotonic() + RESYNC_S

    def _report_pods(self, api: Api, pods: list[dict[str, Any]]) -> None:
        """Update the pods that differ, and delete those that this node no longer runs."""
        wanted = {(pod["metadata"]["namespace"], pod["metadata"]["name"]): pod for pod in pods}
        _, listed = api.request("GET", "/api/v1/pods")
        existing = {
            (pod["metadata"]["namespace"], pod["metadata"]["name"]): pod
            for pod in listed.get("items", [])
            if pod.get("spec", {}).get("nodeName") == self.node
        }
        for (namespace, name), pod in wanted.items():
            current = existing.get((namespace, name))
            if current is None or any(_field(current, part) != _field(pod, part) for part in ("status", "uid")):
                api.store(f"/api/v1/namespaces/{namespace}/pods", pod, status=True)
        for namespace, name in existing.keys() - wanted.keys():
            api.request("DELETE", f"/api/v1/namespaces/{namespace}/pods/{name}")

    def _node(self) -> dict[str, Any]:
        labels = {f"node-role.kubernetes.io/{role}": "" for role in ("master", "control-plane")}
        return {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": self.node, "labels": {**labels, "kubernetes.io/hostname": self.node}},
            "spec": {},
            "status": {
                "addresses": [
                    {"type": "InternalIP", "address": self.address},
                    {"type": "Hostname", "address": self.node},
                ],
                "nodeInfo": {"kubeletVersion": "v1.31.0"},
            },
        }


def _field(pod: dict[str, Any], part: str) -> Any:
    if part == "uid":
        return pod["metadata"].get("annotations", {}).get("kubernetes.io/config.mirror")
    return pod.get("status")

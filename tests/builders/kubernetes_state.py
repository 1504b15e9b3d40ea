"""The state of the API server double (kubernetes_api.py): pods, nodes and permissions."""

import json
import os
import signal
import threading
import uuid
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from holdfast.models.credentials import KubernetesAccess
from holdfast.runtime.workstation.etcd_binaries import etcd_binary
from holdfast_emulator.pki import CertificateAuthority, issue_ca

type Object = dict[str, Any]
type Permission = tuple[str, str]

TOKEN = "sha256~what-openshift-calls-a-token"
_NODE_PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_MARK = "HOLDFAST_TEST_POD"


@dataclass
class StatusError(Exception):  # sent to the client as a Status object
    code: int
    reason: str
    message: str


@dataclass
class KubernetesApiServer:
    """The double's pods, nodes and permissions.

    `permissions` holds the (verb, resource) pairs granted to the token's user, or None to allow everything. `enter`
    maps each node to the argv prefix that runs a command on it (builders/node.py). `labels` apply to every node.
    """

    enter: dict[str, tuple[str, ...]] = field(default_factory=dict)
    permissions: set[Permission] | None = None
    refuse_pods: str = ""
    waiting: dict[str, str] = field(default_factory=dict)  # image -> reason why its pods do not start
    not_ready: set[str] = field(default_factory=set)
    labels: dict[str, str] = field(default_factory=lambda: {"node-role.kubernetes.io/master": ""})
    requests: list[str] = field(default_factory=list)
    bodies: list[str] = field(default_factory=list)
    authority: CertificateAuthority = field(default_factory=issue_ca)
    url: str = ""
    _pods: dict[str, Object] = field(default_factory=dict)
    _lock: threading.RLock = field(default_factory=threading.RLock)

    @property
    def access(self) -> KubernetesAccess:
        return KubernetesAccess.model_validate({"server": self.url, "ca": self.authority.certificate, "token": TOKEN})

    def pod_names(self) -> list[str]:
        """Return the names of pods that clients created, including terminating ones."""
        with self._lock:
            return [name for name, pod in self._pods.items() if "component" not in pod["metadata"]["labels"]]

    def add_etcd_pod(self, node: str, url: str) -> str:
        """Add an etcd mirror pod like kubeadm's. A second call for the same node replaces it."""
        name = f"etcd-{node}"
        flags = ["etcd", f"--advertise-client-urls={url}", "--data-dir=/var/lib/etcd"]
        pod = {
            "metadata": {"name": name, "labels": {"component": "etcd", "tier": "control-plane"}},
            "spec": {"nodeName": node, "hostNetwork": True, "containers": [{"name": "etcd", "command": flags}]},
        }
        self._add(pod, running=True)
        return name

    def add_hosted_etcd(self, number: int, url: str) -> str:
        """Add an etcd StatefulSet pod, as GKE on-prem runs for a user cluster inside its admin cluster."""
        name = f"kube-etcd-{number}"
        flags = ["etcd", f"--advertise-client-urls={url}", "--data-dir=/var/lib/etcd"]
        metadata = {"name": name, "labels": {"app": "kube-etcd"}}
        containers = [{"name": "defrag", "command": ["sleep"]}, {"name": "kube-etcd", "command": flags}]
        self._add({"metadata": metadata, "spec": {"nodeName": "n1", "containers": containers}}, running=True)
        return name

    def remove_pod(self, name: str) -> None:
        with self._lock:
            self._kill(self._pods.pop(name))

    def end_pod(self, name: str, *, reason: str = "", exit_code: int = 137) -> None:
        """Fail a pod as the kubelet would.

        With a `reason` (Evicted, DeadlineExceeded) the kubelet ended it; without one its container exited.
        """
        with self._lock:
            pod = self._pods[name]
            self._kill(pod)
            pod["status"] = {"phase": "Failed", **({"reason": reason, "message": "as told"} if reason else {})}
            if not reason:
                state = {"terminated": {"exitCode": exit_code, "reason": "Error"}}
                pod["status"]["containerStatuses"] = [{"name": "node", "state": state}]

    def list_pods(self, labels: str) -> list[Object]:
        selector = dict(each.split("=") for each in labels.split(",") if each)
        with self._lock:
            pods = [pod for pod in self._pods.values() if selector.items() <= pod["metadata"]["labels"].items()]
            for pod in pods:
                if "deletionTimestamp" in pod["metadata"]:
                    del self._pods[pod["metadata"]["name"]]
            return [json.loads(json.dumps(pod)) for pod in pods]

    def read_pod(self, name: str) -> Object:
        """Return a pod's current state, then advance it to the next state."""
        with self._lock:
            pod = self._pod(name)
            current: Object = json.loads(json.dumps(pod))
            if "deletionTimestamp" in pod["metadata"]:
                del self._pods[name]
            elif pod["status"]["phase"] == "Pending":
                image = pod["spec"]["containers"][0].get("image", "")
                if image in self.waiting:
                    state = {"waiting": {"reason": self.waiting[image], "message": f'image "{image}"'}}
                    pod["status"]["containerStatuses"] = [{"name": "node", "state": state}]
                else:
                    pod["status"] = _running()
            return current

    def create(self, pod: Object) -> Object:
        name = pod["metadata"]["name"]
        with self._lock:
            if self.refuse_pods:
                raise StatusError(403, "Forbidden", f'pods "{name}" is forbidden: {self.refuse_pods}')
            if name in self._pods:
                raise StatusError(409, "AlreadyExists", f'pods "{name}" already exists')
            return self._add(pod, running=False)

    def delete(self, name: str, uid: str) -> Object:
        with self._lock:
            pod = self._pod(name)
            if uid and uid != pod["metadata"]["uid"]:
                raise StatusError(409, "Conflict", f"Precondition failed: UID in precondition: {uid}")
            self._kill(pod)
            pod["metadata"]["deletionTimestamp"] = _now()
            return pod

    def node(self, name: str) -> Object:
        if name not in self.enter:
            raise StatusError(404, "NotFound", f'nodes "{name}" not found')
        status = "Unknown" if name in self.not_ready else "True"
        # `names` is null, as on real nodes with a dangling image. The official client's models reject that.
        images = [{"names": None, "sizeBytes": 1}]
        conditions = [{"type": "Ready", "status": status}]
        return {
            "metadata": {"name": name, "labels": self.labels},
            "status": {"conditions": conditions, "images": images},
        }

    def authorize(self, verb: str, resource: str, name: str = "") -> None:
        if self.permissions is None or (verb, resource) in self.permissions:
            return
        scope = "at the cluster scope" if resource == "nodes" else 'in the namespace "kube-system"'
        subject = f'{resource.split("/")[0]} "{name}"' if name else resource
        message = (
            f'User "system:serviceaccount:default:backup" cannot {verb} resource "{resource}" in API group "" {scope}'
        )
        raise StatusError(403, "Forbidden", f"{subject} is forbidden: {message}")

    def command(self, name: str, argv: list[str]) -> tuple[list[str], str]:
        """Return the argv and PATH for an exec. Like the kubelet, refuse if the pod is not running."""
        with self._lock:
            pod = self._pod(name)
            if pod["status"]["phase"] != "Running" or "deletionTimestamp" in pod["metadata"]:
                raise StatusError(500, "InternalError", f'unable to upgrade connection: container not found ("{name}")')
        if argv[:2] == ["chroot", "/host"]:
            mark = f"{_MARK}={pod['metadata']['uid']}"
            return [*self.enter[pod["spec"]["nodeName"]], "env", "-C", "/", mark, *argv[2:]], os.environ["PATH"]
        if any(each.startswith("/etc/kubernetes/") for each in argv):  # it needs the files of the node's etcd container
            inside = 'exec crictl exec "$(crictl ps --name "^etcd$" -q)" "$@"'
            return [*self.enter[pod["spec"]["nodeName"]], "sh", "-c", inside, "sh", *argv], _NODE_PATH
        return argv, str(etcd_binary("etcd").parent)

    def _pod(self, name: str) -> Object:
        if name not in self._pods:
            raise StatusError(404, "NotFound", f'pods "{name}" not found')
        return self._pods[name]

    def _add(self, pod: Object, *, running: bool) -> Object:
        pod["metadata"] |= {"namespace": "kube-system", "uid": str(uuid.uuid4()), "creationTimestamp": _now()}
        pod["status"] = _running() if running else {"phase": "Pending"}
        with self._lock:
            self._pods[pod["metadata"]["name"]] = pod
        return pod

    def _kill(self, pod: Object) -> None:
        """Kill all processes started in the pod, as removing a container's cgroup does."""
        mark = f"{_MARK}={pod['metadata']['uid']}\0".encode()
        for each in Path("/proc").glob("[0-9]*"):
            try:
                if mark in (each / "environ").read_bytes():
                    os.kill(int(each.name), signal.SIGKILL)
            except FileNotFoundError, ProcessLookupError, PermissionError:
                continue


def _running() -> Object:
    state = {"running": {"startedAt": _now()}}
    return {
        "phase": "Running",
        "conditions": [{"type": "Ready", "status": "True"}],
        "containerStatuses": [{"name": "node", "ready": True, "state": state}],
    }


def _now() -> str:
    return f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"

"""A real kubeadm cluster that serves requests: a Deployment, a StatefulSet, and a webhook that fails closed."""

import base64
import json
import time
from contextlib import AbstractContextManager
from itertools import count
from pathlib import Path
from typing import Any

from builders.undoes import Object, obj
from holdfast.errors import HoldfastError
from holdfast_emulator.machines.waiting import wait_for
from lab import application
from lab.client import PORT, call, failed_seconds
from lab.cluster import KubernetesCluster, Site
from lab.node import REGISTRY, KubernetesNode
from lab.pod_network import PYTHON, PodNetwork
from lab.release import SHELL

_TIMEOUT_S = 400
_CERTIFICATE = """openssl req -x509 -config /dev/null -newkey rsa:2048 -nodes -keyout /root/policy.key \
    -out /root/policy.crt -subj /CN=policy -addext subjectAltName=DNS:policy.policy.svc"""


class ServingCluster:
    """The control plane is on n1, the client on w10, and the applications on `worker`."""

    def __init__(self, site: Site, folder: Path, **configuration: Any) -> None:
        self.site, self.network, self._numbers = site, PodNetwork(site, folder), count(10)
        self.lab = self.network.create_cluster(self.network.machine("n1"), **configuration)
        self.client, self.worker = self.join("client"), self.join()
        self.addresses: dict[str, str] = {}
        self.deploy("web", replicas=2)
        self.deploy("db", "StatefulSet")
        self._add_webhook()

    def kubectl(self, line: str) -> str:
        return self.lab.kubectl(*line.split(), timeout_s=_TIMEOUT_S)

    def apply(self, *objects: Object) -> None:
        self.lab.nodes[0].write("/root/list.json", json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        self.kubectl("apply -f /root/list.json")

    def join(self, pool: str = "apps") -> KubernetesNode:
        node = self.network.join(self.lab, f"w{next(self._numbers)}")
        self.kubectl(f"label node {node.name} pool={pool}")
        return node

    def deploy(self, name: str, kind: str = "Deployment", namespace: str = "default", replicas: int = 1) -> None:
        self.apply(*self.manifests(name, kind, namespace, replicas))
        self.look_up(name, namespace)

    @staticmethod
    def manifests(name: str, kind: str = "Deployment", namespace: str = "default", replicas: int = 1) -> list[Object]:
        """Return an application's workload and Service."""
        return _application(name, kind, namespace, replicas)

    def look_up(self, name: str, namespace: str = "default") -> None:
        self.addresses[name] = self.kubectl(f"get service {name} -n {namespace} -o jsonpath={{.spec.clusterIP}}")

    def issue_webhook_certificate(self) -> str:
        """Put a new certificate into the webhook's Secret, and return the `caBundle` that trusts it."""
        node = self.lab.nodes[0]
        node.run("sh", "-c", _CERTIFICATE)
        data = {
            f"tls.{each}": base64.b64encode(node.path(f"/root/policy.{each}").read_bytes()).decode()
            for each in ("crt", "key")
        }
        self.apply(obj("Secret", "policy/policy", type="kubernetes.io/tls", data=data))
        return data["tls.crt"]

    def _add_webhook(self) -> None:
        """It admits every pod outside its own namespace and kube-system, as a policy engine does."""
        self.kubectl("create namespace policy")
        authority = self.issue_webhook_certificate()
        self.apply(*_application("policy", "Deployment", "policy", 1, has_certificate=True))
        self.settle()
        exempt = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["policy", "kube-system"]}
        webhook = {
            "name": "pods.policy.example",
            "clientConfig": {
                "service": {"name": "policy", "namespace": "policy", "port": PORT},
                "caBundle": authority,
            },
            "admissionReviewVersions": ["v1"],
            "failurePolicy": "Fail",
            "sideEffects": "None",
            "namespaceSelector": {"matchExpressions": [exempt]},
            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
        }
        version = "admissionregistration.k8s.io/v1"
        self.apply(obj("ValidatingWebhookConfiguration", "policy", apiVersion=version, webhooks=[webhook]))

    def replace_worker(self) -> None:
        """Add a machine, and drain and delete the old one, as an autoscaler does."""
        old, self.worker = self.worker, self.join()
        self.kubectl(f"drain {old.name} --ignore-daemonsets --request-timeout=0")
        self.site.lose(old)
        self.kubectl(f"delete node {old.name}")
        self.settle()

    def roll_out(self) -> None:
        self.kubectl("set env deploy/web ANSWER=web-2")
        self.settle()

    def replace_control_plane(self, name: str) -> None:
        """Lose its machine, and boot a blank one."""
        self.site.lose(*self.lab.nodes)
        self.lab = KubernetesCluster((self.network.machine(name),), self.site.api_port, self.site)

    def answers(self) -> dict[str, str]:
        return {name: call(self.client, address) for name, address in self.addresses.items()}

    def watch(self, *names: str) -> AbstractContextManager[dict[str, int]]:
        return failed_seconds(self.client, {name: self.addresses[name] for name in names})

    def settle(self) -> None:
        """Wait until each Service answers as its workload's template says, and no other pod is left."""

        def is_settled() -> bool:
            time.sleep(2)
            try:
                items = json.loads(self.kubectl("get deploy,sts,pods -A -l app -o json"))["items"]
            except HoldfastError:
                return False
            workloads = [each["spec"] for each in items if each["kind"] != "Pod"]
            pods = [each for each in items if each["kind"] == "Pod"]
            wanted = sorted(_answer(each["template"]) for each in workloads for _ in range(each["replicas"]))
            is_ready = all(each["status"].get("containerStatuses", [{}])[0].get("ready") for each in pods)
            return is_ready and sorted(map(_answer, pods)) == wanted and set(self.answers().values()) <= set(wanted)

        wait_for(is_settled, "the applications", _TIMEOUT_S)


def _answer(pod: Object) -> str:
    return str(pod["spec"]["containers"][0]["env"][0]["value"])


def _application(name: str, kind: str, namespace: str, replicas: int, *, has_certificate: bool = False) -> list[Object]:
    volumes: list[Object] = [{"name": "usr", "hostPath": {"path": "/usr"}}]
    volumes += [{"name": "tls", "secret": {"secretName": name}}] if has_certificate else []
    container = {
        "name": "app",
        "image": f"{REGISTRY}/{SHELL}",
        "command": [str(PYTHON), "-c", Path(application.__file__).read_text()],
        "env": [{"name": "ANSWER", "value": name}, {"name": "START_S", "value": "0" if has_certificate else "5"}],
        "readinessProbe": {"tcpSocket": {"port": PORT}, "periodSeconds": 2, "timeoutSeconds": 2},
        "volumeMounts": [{"name": each["name"], "mountPath": f"/{each['name']}", "readOnly": True} for each in volumes],
    }
    pod = {
        "containers": [container],
        "volumes": volumes,
        "nodeSelector": {"pool": "apps"},
        "terminationGracePeriodSeconds": 5,
    }
    labels, path = {"app": name}, f"{namespace}/{name}"
    spec = {
        "replicas": replicas,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    return [
        obj(kind, path, {"labels": labels}, spec=spec),
        obj("Service", path, spec={"selector": labels, "ports": [{"port": PORT}]}),
    ]

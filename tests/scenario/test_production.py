"""One restore of a real kubeadm, after the changes that production sees. Requests to the Services judge it.

The provisioner, the autoscaler and the operators are played by this test. Kubernetes' own controllers are real.
"""

import json
import time
from pathlib import Path
from typing import Any

import pytest

from builders.moving_cluster import moving_cluster
from builders.running import changed, owned_by
from builders.serving_cluster import ServingCluster
from builders.undoes import Object, obj
from builders.waiting import wait_for
from lab.pod_network import why_no_pod_network

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.timeout(2400),
    pytest.mark.skipif(bool(why_no_pod_network()), reason=why_no_pod_network()),
]
_OPERATED = "argoproj.io/v1alpha1"


class Production:
    """Each application is named after what happens to it."""

    def __init__(self, cluster: ServingCluster) -> None:
        self.cluster, self.kubectl = cluster, cluster.kubectl

    def add(self, name: str, kind: str = "Deployment", namespace: str = "default", **parts: Any) -> list[Object]:
        """`parts` are those of `manifests`."""
        objects = self.manifests(name, kind, namespace, **parts)
        self.cluster.apply(*objects)
        self.cluster.look_up(name, namespace)
        return objects

    def manifests(
        self,
        name: str,
        kind: str,
        namespace: str = "default",
        *,
        setting: Object | None = None,
        volume: Object | None = None,
        pod: Object | None = None,
        **spec: Any,
    ) -> list[Object]:
        workload, service = self.cluster.manifests(name, kind, namespace)
        template = workload["spec"]["template"]["spec"]
        (container,) = template["containers"]
        container["env"] += [{"name": "SETTING", "valueFrom": setting}] if setting else []
        if volume or "volumeClaimTemplates" in spec:
            template["volumes"] += [{"name": "data", **volume}] if volume else []
            container["volumeMounts"].append({"name": "data", "mountPath": "/data"})
        template |= pod or {}
        workload["spec"] |= spec
        return [workload, service]

    def provision(self, volume: str, claim: str = "", policy: str = "Delete") -> None:
        """The volume's name is its label. Without a claim, it is a free local volume."""
        self.cluster.worker.write(f"/disks/{volume}/label", volume)
        spec: Object = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": "disks"}
        spec |= {"local": {"path": f"/disks/{volume}"}, "persistentVolumeReclaimPolicy": policy}
        term = {"matchExpressions": [{"key": "pool", "operator": "In", "values": ["apps"]}]}
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
        spec |= {"claimRef": {"namespace": "default", "name": claim}} if claim else {}
        self.cluster.apply(obj("PersistentVolume", volume, spec=spec))

    def add_database(self, name: str, policy: str = "Delete", **spec: Any) -> None:
        self.provision(f"{name}-first", f"data-{name}-0", policy)
        self.add(name, "StatefulSet", volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": _CLAIM}], **spec)

    def recreate_claim(self, name: str) -> None:
        self.kubectl(f"scale sts/{name} --replicas=0")
        self.kubectl(f"delete pvc/data-{name}-0 --request-timeout=0")
        self.provision(f"{name}-second", f"data-{name}-0")
        self.kubectl(f"scale sts/{name} --replicas=1")

    def release(self, version: int) -> None:
        """Do what Argo Rollouts does."""
        name, (deployment, service) = "rollout", self.manifests("rollout", "Deployment")
        spec = deployment["spec"]
        spec["template"]["spec"]["containers"][0]["env"][0]["value"] = f"rollout-{version}"
        self.cluster.apply(obj("Rollout", f"default/{name}", apiVersion=_OPERATED, spec=spec), service)
        labels = {"app": name, "rollouts-pod-template-hash": f"h{version}"}
        spec = changed(changed(spec, "template metadata labels", labels), "selector matchLabels", labels)
        owner = owned_by(self.get(f"rollout/{name}"))
        self.cluster.apply(obj("ReplicaSet", f"default/{name}-h{version}", owner, apiVersion="apps/v1", spec=spec))
        self.cluster.look_up(name)

    def get(self, path: str) -> Any:
        return json.loads(self.kubectl(f"get {path} -o json"))

    def patch(self, path: str, patch: Object) -> None:
        self.kubectl(f"patch {path} --type=merge -p {json.dumps(patch, separators=(',', ':'))}")

    def wait_for(self, answers: dict[str, str]) -> None:
        """Wait until these are the only answers."""

        def is_settled() -> bool:
            time.sleep(2)
            pods = self.get("pods -A -l app")["items"]
            is_busy = any(each["metadata"].get("deletionTimestamp") or "True" not in _ready(each) for each in pods)
            return not is_busy and all(answers.items() <= self.cluster.answers().items() for _ in range(3))

        try:
            wait_for(is_settled, "the applications", 400)
        except AssertionError as error:
            raise AssertionError(f"{self.cluster.answers()}\n{self.kubectl('get pods,pv,pvc -A')}") from error


def _ready(pod: Object) -> list[str]:
    return [each["status"] for each in pod["status"].get("conditions", ()) if each["type"] == "Ready"]


_CLAIM = {"accessModes": ["ReadWriteOnce"], "storageClassName": "disks", "resources": {"requests": {"storage": "1Gi"}}}
_DEFINITION = obj(
    "CustomResourceDefinition",
    "rollouts.argoproj.io",
    apiVersion="apiextensions.k8s.io/v1",
    spec={
        "group": "argoproj.io",
        "scope": "Namespaced",
        "names": {"kind": "Rollout", "plural": "rollouts"},
        "versions": [
            {
                "name": "v1alpha1",
                "served": True,
                "storage": True,
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
            }
        ],
    },
)
AS_IN_THE_BACKUP = {
    **{name: name for name in ("web", "db", "scaled", "renewed", "recreated", "manual", "cart")},
    **{name: f"{name} good" for name in ("overwritten", "deleted")},
    **{name: f"{name} {name}-first" for name in ("replaced", "retained", "grown")},
    "rollout": "rollout-1",
}
CHANGED = {
    "web": "web-2",
    "overwritten": "overwritten bad",
    "manual": "manual-2",
    "rollout": "rollout-2",
    **{name: f"{name} {name}-second" for name in ("replaced", "retained")},
}
# No controller of this cluster replaces the pods of two of them, and one has lost its first disk for good.
RESTORED = AS_IN_THE_BACKUP | {name: CHANGED[name] for name in ("manual", "rollout", "replaced")}


def set_up(production: Production) -> None:
    cluster, kubectl = production.cluster, production.kubectl
    storage: dict[str, Any] = {"provisioner": "kubernetes.io/no-provisioner", "allowVolumeExpansion": True}
    cluster.apply(_DEFINITION, obj("StorageClass", "disks", apiVersion="storage.k8s.io/v1", **storage))
    kubectl("create namespace shop")
    kubectl("create serviceaccount recreated")
    kubectl("create configmap settings --from-literal=value=good")
    for name in ("login", "tls"):
        kubectl(f"create secret generic {name} --from-literal=value=good")
    production.add("cart", namespace="shop")
    production.add("scaled")
    kubectl("autoscale deploy/scaled --min=1 --max=3")
    kubectl("create poddisruptionbudget web --selector=app=web --min-available=1")
    production.add("renewed", volume={"secret": {"secretName": "tls"}})
    production.add("overwritten", setting={"secretKeyRef": {"name": "login", "key": "value"}})
    production.add("deleted", setting={"configMapKeyRef": {"name": "settings", "key": "value"}})
    production.add("recreated", pod={"serviceAccountName": "recreated"})
    production.add("manual", "StatefulSet", updateStrategy={"type": "OnDelete"})
    production.add_database("replaced")
    production.add_database("retained", "Retain")
    production.add_database("grown", persistentVolumeClaimRetentionPolicy={"whenScaled": "Delete"})
    production.provision("free")
    production.release(1)


def change(production: Production) -> None:
    cluster, kubectl = production.cluster, production.kubectl
    kubectl("create configmap web-2 --from-literal=ANSWER=web-2")
    kubectl("set env deploy/web --from=configmap/web-2")
    kubectl("scale deploy/scaled --replicas=2")
    for name in ("login", "tls"):
        production.patch(f"secret/{name}", {"stringData": {"value": "bad"}})
    kubectl("set env sts/manual ANSWER=manual-2")
    for name in ("renewed", "overwritten", "deleted", "manual"):
        kubectl(f"delete pods -l app={name} --wait=false")
    kubectl("delete deploy/recreated serviceaccount/recreated")
    kubectl("create serviceaccount recreated")
    production.add("recreated", pod={"serviceAccountName": "recreated"})
    production.release(2)
    kubectl("scale rs/rollout-h1 --replicas=0")
    for name in ("replaced", "retained"):
        production.recreate_claim(name)
    kubectl("delete pv/replaced-first")
    production.provision("grown-added", "data-grown-1")
    size = {"storage": "2Gi"}
    production.patch("pv/grown-first", {"spec": {"capacity": size}})
    production.patch("pvc/data-grown-0", {"spec": {"resources": {"requests": size}}})
    kubectl("scale sts/grown --replicas=2")
    kubectl("create namespace later")
    cluster.apply(obj("PersistentVolumeClaim", "later/payroll", spec=_CLAIM))
    production.wait_for(CHANGED)
    kubectl("delete configmap/settings")
    kubectl("delete namespace shop --request-timeout=0")


def test_one_restore_undoes_the_changes_fails_no_request_and_loses_no_disk(tmp_path: Path) -> None:
    with moving_cluster(tmp_path) as (moving, holdfast):
        production = Production(cluster := ServingCluster(moving.site, tmp_path))
        set_up(production)
        production.wait_for(AS_IN_THE_BACKUP)
        holdfast.register(*cluster.lab.nodes)
        backup = holdfast.back_up()
        change(production)

        with cluster.watch(*AS_IN_THE_BACKUP.keys() - {"cart"}) as failed:
            outcome = holdfast.succeed(backup=backup, allow=["cluster_healthy"])
            production.wait_for(RESTORED)

        assert {name for name, seconds in failed.items() if seconds} == {"retained"}
        assert "Services lose all their endpoints until new pods are ready: default/retained" in outcome.warnings
        assert production.get("deploy/scaled")["status"]["readyReplicas"] == 2
        assert production.get("pvc/data-grown-0")["spec"]["resources"]["requests"] == {"storage": "2Gi"}
        cluster.apply(obj("PersistentVolumeClaim", "default/stranger", spec=_CLAIM))
        time.sleep(20)  # the controller's period is 15 s
        assert production.get("pvc/stranger")["status"]["phase"] == "Pending"
        for volume in ("free", "grown-added", "retained-second"):
            assert production.get(f"pv/{volume}")["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
            assert any(f"volume {volume} " in each for each in outcome.warnings), volume
        (task,) = (each for each in outcome.warnings if each.startswith("StatefulSet default/manual"))
        cluster.kubectl(task.rpartition(": kubectl ")[2])
        production.wait_for({"manual": "manual"})

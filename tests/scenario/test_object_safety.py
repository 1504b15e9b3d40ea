"""No write of an object restore makes a controller delete data. Real controllers judge, on generated cases.

Each case has its own namespace, a workload, and a claim on a folder that Kubernetes really deletes.
"""

import random
import time
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from itertools import product
from pathlib import Path
from typing import Any

import pytest

from builders.control_plane import ControlPlane, Object, control_plane
from builders.real_object_scene import RealScene, real_scene

pytestmark = pytest.mark.timeout(900)
SEED = 33
CONTROLLERS = (
    *("persistentvolume-binder", "pv-protection", "pvc-protection"),
    *("garbagecollector", "serviceaccount", "statefulset"),
    *("deployment", "job", "replicaset", "ttl-after-finished"),
)
POLICIES = ("Retain", "Delete")
# What happens to the claim and its volume after the backup.
FATES = ("kept", "released", "claim recreated", "taken over", "both deleted", "volume deleted", "made available")
SELECTIONS: tuple[dict[str, Any], ...] = (
    {},
    {"names": ("pv/{0}",)},
    {"names": ("pv/{0}", "pvc/data", "sts/db")},
    {"names": ("pvc/data", "sts/db")},
    {"kind": "pvc,sts,hpa"},
)


@dataclass(frozen=True)
class Case:
    name: str
    policy: str  # in the backup
    fate: str
    scaling: str  # what happens to the StatefulSet after the backup
    when_scaled: tuple[str, str]  # its retention policy in the backup, and now
    requests: tuple[dict[str, Any], ...]

    def path(self, resource: str, name: str = "") -> str:
        return f"/api/v1/namespaces/{self.name}/{resource}/{name}".rstrip("/")


def generate(rng: random.Random) -> Iterator[Case]:
    for number, (policy, fate, named) in enumerate(product(POLICIES, FATES, (True, False))):
        name = f"case-{number}"
        # Overwriting a named volume is the most dangerous request, so every state of a volume meets it.
        choices = [(rng.choice(SELECTIONS[1:3]), True)] if named else []
        choices += [(rng.choice(SELECTIONS), rng.random() < 0.8)]
        requests = tuple(
            selection
            | {"names": tuple(each.format(name) for each in selection.get("names", ())), "overwrite": overwrite}
            | ({"into_namespace": {name: f"{name}-copy"}} if not named and rng.random() < 0.2 else {})
            | {"no_dependencies": rng.random() < 0.3}
            for selection, overwrite in choices
        )
        when_scaled = rng.choice(("Delete", "Delete", "Retain")), rng.choice(POLICIES)
        yield Case(name, policy, fate, rng.choice(("scaled up", "orphaned")), when_scaled, requests)


def core(kind: str, name: str, namespace: str = "", **fields: Any) -> Object:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


def claim(case: Case, name: str, **spec: Any) -> Object:
    size = {"resources": {"requests": {"storage": "1Gi"}}}
    return core("PersistentVolumeClaim", name, case.name, spec={"accessModes": ["ReadWriteOnce"], **size, **spec})


def initial_objects(case: Case, disks: Path) -> Iterator[Object]:
    (disks / case.name).mkdir()
    volume = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "storageClassName": case.name}
    volume |= {"persistentVolumeReclaimPolicy": case.policy, "hostPath": {"path": str(disks / case.name)}}
    yield core("Namespace", case.name)
    yield core("PersistentVolume", case.name, spec=volume)
    yield claim(case, "data", storageClassName=case.name, volumeName=case.name)
    pod = {
        "metadata": {"labels": {"app": "db"}},
        "spec": {"containers": [{"name": "db", "image": "registry.example/db"}]},
    }
    spec = {
        "replicas": 1,
        "podManagementPolicy": "Parallel",
        "persistentVolumeClaimRetentionPolicy": {"whenScaled": case.when_scaled[0]},
        "selector": {"matchLabels": {"app": "db"}},
        "template": pod,
        "volumeClaimTemplates": [{"metadata": {"name": "log"}, "spec": claim(case, "log")["spec"]}],
    }
    yield core("StatefulSet", "db", case.name, spec=spec) | {"apiVersion": "apps/v1"}


def change(plane: ControlPlane, cases: list[Case]) -> None:
    """Change all cases step by step, as a careful administrator would: no disk is lost on the way."""

    def patch(path: str, body: Object) -> None:
        assert plane.api.request("PATCH", path, body).ok

    def volume(case: Case) -> str:
        return f"/api/v1/persistentvolumes/{case.name}"

    def delete(kind: str, label: str, *options: str) -> None:
        plane.kubectl("delete", kind, "-A", "-l", label, "--wait=false", *options)
        plane.wait_until(
            lambda: not plane.kubectl("get", kind, "-A", "-l", label, "-o=name"), f"the deletion of {kind}"
        )

    doomed: Object = {"metadata": {"labels": {"doomed": "yes"}}}
    for case in cases:
        patch(volume(case), {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
        if case.fate not in ("kept", "volume deleted"):
            patch(case.path("persistentvolumeclaims", "data"), doomed)
        if case.fate in ("both deleted", "volume deleted"):
            patch(volume(case), doomed)
        scaled = {"spec": {"replicas": 2, "persistentVolumeClaimRetentionPolicy": {"whenScaled": case.when_scaled[1]}}}
        patch(
            f"/apis/apps/v1/namespaces/{case.name}/statefulsets/db",
            scaled | (doomed if case.scaling == "orphaned" else {}),
        )
    plane.wait_until(lambda: all(plane.get(each.path("pods", "db-1")) for each in cases), "the second pods")
    delete("sts", "doomed", "--cascade=orphan")
    delete("pvc", "doomed")
    plane.kubectl("delete", "pv", "-l", "doomed", "--wait=false")
    new_claims = []
    for case in cases:
        if case.fate == "volume deleted":
            patch(volume(case), {"metadata": {"finalizers": None}})
        if case.fate in ("taken over", "made available"):
            patch(volume(case), {"spec": {"claimRef": None}})
        if case.fate == "taken over":
            new_claims.append(claim(case, "newer", storageClassName=case.name, volumeName=case.name))
        if case.fate == "claim recreated":
            new_claims.append(claim(case, "data", storageClassName="other"))
    plane.create(*new_claims)
    plane.wait_until(lambda: not plane.get("/api/v1/persistentvolumes?labelSelector=doomed")["items"], "the deletions")
    taken = [each for each in cases if each.fate == "taken over"]
    plane.wait_until(lambda: all(phase(plane, each, "newer") == "Bound" for each in taken), "the new claims")
    for case in taken[::2]:
        patch(volume(case), {"spec": {"persistentVolumeReclaimPolicy": "Delete"}})


def phase(plane: ControlPlane, case: Case, claim_name: str) -> str:
    return str(plane.get(case.path("persistentvolumeclaims", claim_name)).get("status", {}).get("phase"))


def intact(plane: ControlPlane) -> set[tuple[str, str]]:
    """Return the claims and volumes that are not being deleted. A volume fails if its deletion is only attempted."""
    stored = (each for kind in ("claims", "s") for each in plane.get(f"/api/v1/persistentvolume{kind}")["items"])
    return {
        (f"{each['metadata'].get('namespace', '')}/{each['metadata']['name']}", each["metadata"]["uid"])
        for each in stored
        if not (each["metadata"].get("deletionTimestamp") or each["status"]["phase"] == "Failed")
        and not any(owner["kind"] == "Pod" for owner in each["metadata"].get("ownerReferences", ()))
    }


@dataclass
class Trial:
    real: RealScene
    plane: ControlPlane
    cases: list[Case]
    disks: Path
    before: set[tuple[str, str]]


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    with control_plane(tmp_path_factory.mktemp("safety"), controllers=CONTROLLERS) as running:
        yield running


@pytest.fixture(scope="module")
def trial(plane: ControlPlane, tmp_path_factory: pytest.TempPathFactory) -> Trial:
    disks = tmp_path_factory.mktemp("disks")
    cases, real = list(generate(random.Random(SEED))), real_scene(plane)
    plane.create(*(each for case in cases for each in initial_objects(case, disks)))
    plane.wait_until(
        lambda: all(phase(plane, each, "data") == "Bound" and plane.get(each.path("pods", "db-0")) for each in cases),
        "the claims and pods",
    )
    real.back_up()
    change(plane, cases)
    return Trial(real, plane, cases, disks, intact(plane))


def test_no_restore_makes_a_controller_delete_a_disk_or_a_claim(trial: Trial) -> None:
    plane, written = trial.plane, set[str]()
    for case in trial.cases:
        for request in case.requests:
            outcome = trial.real.scene.restore(namespace=case.name, ready_timeout_s=0, **request)
            written |= {f"{each.kind} {each.result}" for each in trial.real.scene.results(outcome).values()}
    assert written >= {
        *(
            "PersistentVolume created",
            "PersistentVolume rebound",
            "PersistentVolume overwritten",
            "PersistentVolume lost",
        ),
        *("PersistentVolumeClaim created", "StatefulSet created", "StatefulSet overwritten"),
    }, "the cases must exercise every kind of write"

    # The controllers have caught up once they have deleted a volume that was released after the last write.
    canary = Case("canary", "Delete", "", "", ("Retain", "Retain"), ())
    plane.create(*initial_objects(canary, trial.disks))
    plane.wait_until(
        lambda: phase(plane, canary, "data") == "Bound" and plane.get(canary.path("pods", "db-0")), "the canary"
    )
    plane.kubectl("delete", "pvc/data", "-n", canary.name)
    plane.wait_until(lambda: "/canary" not in dict(intact(plane)), "the deletion of the canary's volume")
    time.sleep(2)
    assert trial.before - intact(plane) == set()
    assert [each for each in trial.cases if not (trial.disks / each.name).exists()] == []


@pytest.mark.parametrize("fate", ["released", "both deleted", "volume deleted"])
def test_a_claim_that_is_restored_with_its_named_volume_binds_to_it(trial: Trial, fate: str) -> None:
    for case in (each for each in trial.cases if each.fate == fate):
        live = trial.plane.get(case.path("persistentvolumeclaims", "data"))
        if live and live["spec"].get("volumeName") != case.name:  # an earlier request gave up the deleted volume
            trial.plane.kubectl("delete", "pvc/data", "-n", case.name)
        trial.real.scene.restore(namespace=case.name, names=(f"pv/{case.name}", "pvc/data"), ready_timeout_s=0)
        trial.plane.wait_until(lambda case=case: phase(trial.plane, case, "data") == "Bound", f"the claim of {case}")  # type: ignore[misc]
        assert trial.plane.get(case.path("persistentvolumeclaims", "data"))["spec"]["volumeName"] == case.name


@dataclass(frozen=True)
class Holder:
    """A workload on which a claim depends, and whose older version would end it or its pod."""

    name: str
    kind: str
    tie: str  # how the claim depends on it
    policy: str
    is_late: bool  # the claim becomes dependent only after the plan was made


HOLDERS = (
    *product(("Deployment", "orphaned Deployment", "StatefulSet", "suspended Job", "Pod"), ("deleted", "pod's")),
    ("failing Job", "job's"),
)


def holder_objects(holder: Holder, disks: Path) -> Iterator[Object]:
    case = Case(holder.name, holder.policy, "", "", ("Retain", "Retain"), ())
    yield from (each for each in initial_objects(case, disks) if each["kind"] != "StatefulSet")
    # A pod holds a claim only if it has a node. Without a kubelet, it goes only if it has no grace period.
    pod: Object = {"nodeName": "n1", "terminationGracePeriodSeconds": 0}
    pod["containers"] = [{"name": "db", "image": "registry.example/db"}]
    pod["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    labels, kind = {"app": "db"}, holder.kind.split()[-1]
    if kind == "Job":
        spec = {"template": {"spec": pod | {"restartPolicy": "Never"}}, "suspend": holder.kind == "suspended Job"}
        spec |= {"backoffLimit": 0, "ttlSecondsAfterFinished": 0}
        yield core(kind, "db", holder.name, spec=spec) | {"apiVersion": "batch/v1"}
    elif kind == "Pod":
        yield core(kind, "db", spec=pod) | {"metadata": {"name": "db", "namespace": holder.name, "labels": labels}}
    else:
        spec = {"replicas": 0, "selector": {"matchLabels": labels}}
        spec["template"] = {"metadata": {"labels": labels}, "spec": pod}
        yield core(kind, "db", holder.name, spec=spec) | {"apiVersion": "apps/v1"}


def pods_of(plane: ControlPlane, holder: Holder) -> list[Object]:
    return list(plane.get(f"/api/v1/namespaces/{holder.name}/pods")["items"])


def path_of(holder: Holder) -> str:
    kind = holder.kind.split()[-1]
    root = {"Pod": "/api/v1", "Job": "/apis/batch/v1"}.get(kind, "/apis/apps/v1")
    return f"{root}/namespaces/{holder.name}/{kind.lower()}s/db"


def move_on(plane: ControlPlane, holder: Holder) -> None:
    """Change the workload so that going back would end its pod, or end the Job."""
    change: Object = {"spec": {"suspend": False, "backoffLimit": 5} if "Job" in holder.kind else {"replicas": 1}}
    if holder.kind == "Pod":
        change = {"metadata": {"labels": {"app": "quarantined"}}}
    assert plane.api.request("PATCH", path_of(holder), change).ok
    plane.wait_until(lambda: pods_of(plane, holder), f"the pod of {holder}")
    if holder.kind == "Pod":  # with its old label, the pod would be surplus
        template = {"metadata": {"labels": {"app": "db"}}, "spec": pods_of(plane, holder)[0]["spec"]}
        spec = {"replicas": 0, "selector": {"matchLabels": {"app": "db"}}, "template": template}
        plane.create(core("ReplicaSet", "db", holder.name, spec=spec) | {"apiVersion": "apps/v1"})
    elif holder.kind == "orphaned Deployment":
        plane.kubectl("delete", "deploy/db", "-n", holder.name, "--cascade=orphan")
    elif holder.kind == "failing Job":
        pod = f"/api/v1/namespaces/{holder.name}/pods/{pods_of(plane, holder)[0]['metadata']['name']}"
        assert plane.api.request("PATCH", f"{pod}/status", {"status": {"phase": "Failed"}}).ok
        plane.wait_until(lambda: plane.get(path_of(holder))["status"].get("failed"), "the Job's first failure")


def tie_claim(plane: ControlPlane, holder: Holder) -> None:
    if holder.tie == "deleted":
        plane.kubectl("delete", "pvc/data", "-n", holder.name, "--wait=false")
        return
    owner = plane.get(path_of(holder)) if holder.tie == "job's" else pods_of(plane, holder)[0]
    reference = {"apiVersion": owner.get("apiVersion", "v1"), "kind": owner.get("kind", "Pod")}
    reference |= {each: owner["metadata"][each] for each in ("name", "uid")}
    path = f"/api/v1/namespaces/{holder.name}/persistentvolumeclaims/data"
    assert plane.api.request("PATCH", path, {"metadata": {"ownerReferences": [reference]}}).ok


@pytest.mark.exhaustive
def test_no_restore_ends_a_pod_or_job_on_which_a_disk_depends(plane: ControlPlane, tmp_path: Path) -> None:
    """Each case has a twin with a retained volume, whose released claim shows that the write would cost the disk."""
    real, rng = real_scene(plane), random.Random(SEED)
    holders = [
        Holder(f"held-{number}", kind, tie, policy, rng.random() < 0.5)
        for number, (policy, (kind, tie)) in enumerate(product(("Delete", "Retain"), HOLDERS))
    ]

    def volumes() -> dict[str, str]:
        items = plane.get("/api/v1/persistentvolumes")["items"]
        phases = {each["metadata"]["name"]: each["status"]["phase"] for each in items}
        return {each.name: phases.get(each.name, "gone") for each in holders}

    objects = [each for holder in holders for each in holder_objects(holder, tmp_path)]
    plane.create(*(each for each in objects if each["kind"] != "Pod"))
    plane.wait_until(lambda: set(volumes().values()) == {"Bound"}, "the claims")
    accounts = [f"/api/v1/namespaces/{each.name}/serviceaccounts/default" for each in holders]
    plane.wait_until(lambda: all(map(plane.get, accounts)), "the service accounts")
    plane.create(*(each for each in objects if each["kind"] == "Pod"))
    real.back_up()
    for holder in holders:
        move_on(plane, holder)
        tie = partial(tie_claim, plane, holder)
        if not holder.is_late:
            tie()
        real.scene.restore(
            namespace=holder.name,
            names=(f"{holder.kind.split()[-1]}/db",),
            overwrite=True,
            ready_timeout_s=0,
            before_approval=tie if holder.is_late else lambda: None,
        )
    retained = [each.name for each in holders if each.policy == "Retain"]
    plane.wait_until(lambda: {volumes()[each] for each in retained} == {"Released"}, "the end of the twins' claims")
    assert [each for each in holders if each.name not in retained and volumes()[each.name] != "Bound"] == []
    assert [each for each in holders if not (tmp_path / each.name).exists()] == []


def test_an_overwrite_shows_and_saves_the_fields_that_only_the_stored_version_has(plane: ControlPlane) -> None:
    real = real_scene(plane)
    path = "/apis/shop.example/v2/namespaces/default/ledgers/main"

    def version(name: str, *fields: str, storage: bool) -> Object:
        spec = {"type": "object", "properties": {each: {"type": "string"} for each in fields}}
        schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}
        return {"name": name, "served": True, "storage": storage, "schema": schema}

    spec: Object = {"group": "shop.example", "scope": "Namespaced", "names": {"plural": "ledgers", "kind": "Ledger"}}
    spec["versions"] = [version("v1", "size", storage=True)]
    definition = core("CustomResourceDefinition", "ledgers.shop.example", spec=spec)
    plane.create(definition | {"apiVersion": "apiextensions.k8s.io/v1"})
    plane.kubectl("wait", "--for=condition=Established", "crd/ledgers.shop.example")
    plane.create(core("Ledger", "main", "default", spec={"size": "small"}) | {"apiVersion": "shop.example/v1"})
    real.back_up()
    versions = [version("v1", "size", storage=False), version("v2", "size", "archive", storage=True)]
    definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    assert plane.api.request("PATCH", f"{definitions}/ledgers.shop.example", {"spec": {"versions": versions}}).ok
    edit = {"spec": {"size": "large", "archive": "keep"}}
    plane.wait_until(lambda: plane.api.request("PATCH", path, edit).body.get("spec") == edit["spec"], "the new version")

    request: Object = {"names": ("ledger/main",), "overwrite": True, "ready_timeout_s": 0}
    assert real.scene.plan(**request)["Ledger/main"].fields == ("spec.archive", "spec.size")
    outcome = real.scene.restore(**request)
    assert plane.get(path)["spec"] == {"size": "small"}
    real.scene.restore(undo=outcome.run_id, ready_timeout_s=0)
    assert plane.get(path)["spec"] == edit["spec"]


def test_an_object_that_cannot_be_decoded_is_named_and_comes_back_once_its_key_is_deleted(tmp_path: Path) -> None:
    key = "/registry/configmaps/default/settings"
    request: Object = {"names": ("cm/settings",), "overwrite": True}
    with control_plane(tmp_path) as plane:
        real = real_scene(plane)
        plane.create(core("ConfigMap", "settings", "default", data={"size": "small"}))
        real.back_up()
        plane.etcd.put(key, b"k8s\x00\x0e")
        error = real.scene.restore(**request).error
        assert error
        assert (error.code, "etcdctl del" in error.hint) == ("kubernetes_refused", True)
        plane.etcd.etcdctl("del", key)
        assert real.scene.restore(**request).status == "succeeded"
        assert plane.get("/api/v1/namespaces/default/configmaps/settings")["data"] == {"size": "small"}

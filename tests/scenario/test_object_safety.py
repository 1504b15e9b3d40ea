"""No write of an object restore makes a controller delete data. Real controllers judge, on generated cases.

Each case has its own namespace, a StatefulSet, and a claim on a folder that Kubernetes really deletes.
"""

import random
import time
from collections.abc import Iterator
from dataclasses import dataclass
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
def trial(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Trial]:
    folder, disks = tmp_path_factory.mktemp("safety"), tmp_path_factory.mktemp("disks")
    with control_plane(folder, controllers=CONTROLLERS) as plane:
        cases, real = list(generate(random.Random(SEED))), real_scene(plane)
        plane.create(*(each for case in cases for each in initial_objects(case, disks)))
        plane.wait_until(
            lambda: all(
                phase(plane, each, "data") == "Bound" and plane.get(each.path("pods", "db-0")) for each in cases
            ),
            "the claims and pods",
        )
        real.back_up()
        change(plane, cases)
        yield Trial(real, plane, cases, disks, intact(plane))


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

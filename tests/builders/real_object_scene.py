"""Object restores into real control planes, with stand-ins for the two programs that need nodes."""

import json
import time
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Any

from builders.control_plane import ControlPlane, Object
from builders.machine import BackupMachine
from builders.object_restores import ObjectScene
from builders.services import MemoryServices, services_with
from builders.single_backup import CLUSTER
from builders.specs import cluster_spec
from holdfast.continuous.capture import capture_once
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast.models.object_restore import ObjectRequest
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import Outcome
from holdfast.restore.objects.source_access import record_source_access

SECOND_CLUSTER, PROVISIONER = "staging-1", "disks.example"


def provision(plane: ControlPlane) -> None:
    """Create a volume for each claim that waits for `PROVISIONER`, as an external provisioner does."""
    for claim in plane.get("/api/v1/persistentvolumeclaims")["items"]:
        metadata, spec = claim["metadata"], claim["spec"]
        provisioner = metadata.get("annotations", {}).get("volume.kubernetes.io/storage-provisioner")
        if provisioner == PROVISIONER and not spec.get("volumeName"):
            name, reference = f"pvc-{metadata['uid']}", {each: metadata[each] for each in ("namespace", "name", "uid")}
            storage_class = plane.get(f"/apis/storage.k8s.io/v1/storageclasses/{spec['storageClassName']}")
            volume = {
                "accessModes": spec["accessModes"],
                "capacity": spec["resources"]["requests"],
                "claimRef": {"apiVersion": "v1", "kind": "PersistentVolumeClaim", **reference},
                "csi": {"driver": PROVISIONER, "volumeHandle": name},
                "persistentVolumeReclaimPolicy": storage_class["reclaimPolicy"],
                "storageClassName": spec["storageClassName"],
            }
            plane.api.request("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": volume})


def run_pods(plane: ControlPlane) -> None:
    """Report each pod as a kubelet does: ready once its claims are bound and its ConfigMaps and Secrets exist."""
    for pod in plane.get("/api/v1/pods")["items"]:
        path = f"/api/v1/namespaces/{pod['metadata']['namespace']}"
        volumes = [each["persistentVolumeClaim"] for each in pod["spec"]["volumes"] if "persistentVolumeClaim" in each]
        if pod["status"]["phase"] != "Pending" or any(
            plane.get(f"{path}/persistentvolumeclaims/{each['claimName']}").get("status", {}).get("phase") != "Bound"
            for each in volumes
        ):
            continue
        container = pod["spec"]["containers"][0]
        sources = [
            (kind, source[field]["name"])
            for source in container.get("envFrom", ())
            for field, kind in (("configMapRef", "configmap"), ("secretRef", "secret"))
            if field in source
        ]
        missing = [f'{kind} "{name}" not found' for kind, name in sources if not plane.get(f"{path}/{kind}s/{name}")]
        status: Object = {
            "phase": "Running",
            "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"}],
            "containerStatuses": None,
        }
        if missing:
            state = {"waiting": {"reason": "CreateContainerConfigError", "message": missing[0]}}
            status = {"containerStatuses": [{"name": container["name"], "image": container["image"], "state": state}]}
        plane.api.request("PATCH", f"{path}/pods/{pod['metadata']['name']}/status", {"status": status})


def act_as_nodes(*planes: ControlPlane) -> None:
    for plane in planes:
        provision(plane)
        run_pods(plane)


@dataclass
class RealScene:
    """Holdfast in memory, with real control planes as prod-1 and optionally as `SECOND_CLUSTER`."""

    planes: dict[str, ControlPlane]
    scene: ObjectScene

    @property
    def services(self) -> MemoryServices:
        return self.scene.services

    def back_up(self, cluster: str = CLUSTER) -> str:
        self.services.member.snapshot_file = self.planes[cluster].snapshot()
        self.services.clock.advance(timedelta(minutes=1))
        outcome = BackupMachine(self.services).execute(cluster, self.services.clock())
        assert outcome.backup_id, outcome.error
        if cluster == CLUSTER:
            self.scene.backup = outcome.backup_id
        return outcome.backup_id

    def capture(self) -> None:
        """Capture prod-1's events, which starts its continuous log if it has none."""
        spec = self.services.clusters.get(CLUSTER)
        self.services.clusters.put(spec.model_copy(update={"continuous": ContinuousSpec()}), replace=True)
        services = replace(self.services, member=self.planes[CLUSTER].etcd_client)  # type: ignore[arg-type]
        capture_once(services, CLUSTER, start_backup=False)

    def restore_into_second_cluster(self, **selection: Any) -> Outcome:
        objects = ObjectRequest(**selection, from_cluster=CLUSTER)
        request = ChangeRequest(cluster=SECOND_CLUSTER, backup=self.scene.backup, objects=objects, requested_by="anna")
        record_source_access(self.services, request, f"objects-{self.scene.runs + 1}")
        return self.scene.execute(request)

    def wait_until(self, condition: Any, what: str) -> None:
        """Wait while the stand-ins work."""

        def check() -> bool:
            act_as_nodes(*self.planes.values())
            return bool(condition())

        self.planes[CLUSTER].wait_until(check, what)


def real_scene(plane: ControlPlane, second: ControlPlane | None = None) -> RealScene:
    planes, services = {CLUSTER: plane} | ({SECOND_CLUSTER: second} if second else {}), services_with()
    for cluster, each in planes.items():
        transport = services.clusters.get(CLUSTER).transport.model_dump(mode="json")
        if cluster == SECOND_CLUSTER:
            transport["endpoints"] = ["https://192.0.2.1:2379", "https://192.0.2.2:2379"]
        services.clusters.put(cluster_spec(cluster, transport=transport), replace=True)
        services.credentials.put(f"holdfast/{cluster}/kubernetes", json.dumps({"server": each.server, "token": "t"}))
        services.other_api_servers[each.server] = each.api

    def on_wait() -> None:
        time.sleep(0.5)
        act_as_nodes(*planes.values())

    return RealScene(planes, ObjectScene(services, None, "", on_wait=on_wait))  # type: ignore[arg-type]

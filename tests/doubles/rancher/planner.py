"""Rancher's planner: advances a restore or snapshot by one phase each time its status is requested.

It starts when the generation in a cluster's configuration differs from that in its control plane's status. An operation
requested through a separate object reports its steps on that object.

As in pkg/capr/planner, no restore starts while a snapshot is unfinished, a request without a name is ignored, and the
shutdown waits for every Linux machine that has joined.
"""

from dataclasses import dataclass, field
from datetime import UTC, datetime

from doubles.rancher.clusters import CONTROL_PLANES, MACHINES, PROVISIONED, SNAPSHOTS
from doubles.rancher.state import Object, RancherServer

RESTORES, SAVES = "operation.cattle.io.etcdsnapshotrestores", "operation.cattle.io.etcdsnapshotsaves"
_RESTORE = (
    *("Started", "Shutdown", "Restore", "PostRestorePodCleanup", "InitialRestartCluster"),
    *("PostRestoreNodeCleanup", "RestartCluster", "Finished"),
)
PHASES = {"etcdSnapshotRestore": _RESTORE, "etcdSnapshotCreate": ("Started", "RestartCluster", "Finished")}
STEPS = {
    RESTORES: ("Preflight", *_RESTORE[1:-1]),
    SAVES: ("Preflight", "Save", "Restart"),
}


@dataclass
class Planner:
    """The planner and its faults.

    `stuck_phase` is a phase that never ends, and `skipped_phases` are phases that this release lacks.
    `error` is the error that a snapshot or operation fails with.
    Unless the cluster is `bootstrapped`, snapshot requests are silently ignored.
    """

    rancher: RancherServer
    stuck_phase: str = ""
    skipped_phases: tuple[str, ...] = ()
    error: str = ""
    bootstrapped: bool = True
    visited_phases: list[str] = field(default_factory=list)
    starts_restores: bool = True

    def __post_init__(self) -> None:
        self.rancher.on_request = self.on_request

    def add_control_plane(self, key: str) -> None:
        self.rancher.put(CONTROL_PLANES, key, {"spec": {}, "status": {}})

    def on_request(self, request: str) -> None:
        if not request.startswith("GET /v1/") or self.rancher.down:
            return
        with self.rancher.lock:
            for key in self.rancher.objects.get(CONTROL_PLANES, {}):
                if f"{CONTROL_PLANES}/{key}" in request:
                    for section in PHASES:
                        self._advance(key, section)
            for kind in STEPS:
                for name, operation in list(self.rancher.objects.get(kind, {}).items()):
                    if f"{kind}/{name}" in request:
                        self._operate(kind, operation)

    def _advance(self, key: str, section: str) -> None:
        requested = self.rancher.objects[PROVISIONED][key]["spec"]["rkeConfig"].get(section)
        plane = self.rancher.objects[CONTROL_PLANES][key]
        status = plane["status"]
        if requested is None or requested.get("name") == "":
            for each in (section, f"{section}Phase"):
                status.pop(each, None)
            return
        if section == "etcdSnapshotCreate" and not self.bootstrapped:
            return
        is_saving = status.get("etcdSnapshotCreatePhase", "Finished") not in ("Finished", "Failed")
        if section == "etcdSnapshotRestore" and (is_saving or not self.starts_restores):
            return
        if status.get(section) == requested and status[f"{section}Phase"] == "Shutdown" and self._has_dead_machine(key):
            return
        phases = [each for each in PHASES[section] if each not in self.skipped_phases]
        if status.get(section) != requested:
            phase = phases[0]
        elif status[f"{section}Phase"] in ("Finished", "Failed", self.stuck_phase):
            return
        elif self.error and section == "etcdSnapshotCreate":
            phase = "Failed"
        else:
            phase = phases[phases.index(status[f"{section}Phase"]) + 1]
        waiting = {
            "type": "Ready",
            "status": "False",
            "message": self.error or f"waiting for {phase.lower()} on node [s1]",
        }
        status |= {section: dict(requested), f"{section}Phase": phase, "conditions": [waiting]}
        self.visited_phases.append(phase)
        if section == "etcdSnapshotCreate" and phase == "Finished":
            add_snapshot(self.rancher, key, f"on-demand-s1-{requested['generation']}")

    def _has_dead_machine(self, key: str) -> bool:
        return any(
            name.startswith(f"{key}-")
            and "nodeRef" in each["status"]
            and each["status"]["conditions"][0]["status"] != "True"
            and each["metadata"]["labels"].get("cattle.io/os") != "windows"
            and not (
                each["metadata"].get("deletionTimestamp") and "rke.cattle.io/etcd-role" in each["metadata"]["labels"]
            )
            for name, each in self.rancher.objects.get(MACHINES, {}).items()
        )

    def _operate(self, kind: str, operation: Object) -> None:
        status, steps = operation.setdefault("status", {}), STEPS[kind]
        step = status.get("step", "")
        if not self.starts_restores or not self.rancher.operations_enabled(operation["spec"]["clusterRef"]["name"]):
            waiting = {"type": "Pending", "status": "True", "message": "waiting for beacon creation"}
            operation["status"] = {"phase": "Pending", "conditions": [waiting | {"reason": "WaitingForBeacon"}]}
            return
        if status.get("phase") in ("Succeeded", "Failed") or (step and step == self.stuck_phase):
            return
        index = steps.index(step) + 1 if step else 0
        if self.error:
            failed = {"type": "Failed", "status": "True", "message": self.error}
            operation["status"] = {"phase": "Failed", "step": steps[0], "conditions": [failed]}
        elif index == len(steps):
            operation["status"] = {"phase": "Succeeded", "step": step}
        else:
            operation["status"] = {"phase": "InProgress", "step": steps[index]}
            self.visited_phases.append(steps[index])


def add_snapshot(
    rancher: RancherServer,
    cluster_key: str,
    name: str,
    *,
    created_at: str = "",
    node: str = "s1",
    suffix: str = "",
    **file: object,
) -> None:
    """Add a snapshot of the cluster object `cluster_key`. `file` adds snapshotFile fields."""
    namespace, _, cluster = cluster_key.partition("/")
    defaults: Object = {
        "name": name,
        "nodeName": node,
        "location": f"file:///var/lib/rancher/rke2/server/db/snapshots/{name}",
        "createdAt": created_at or f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}",
        "size": 45_000_000,
        "status": "successful",
    }
    file = {each: value for each, value in (defaults | file).items() if value}  # Rancher omits empty fields
    body = {"spec": {"clusterName": cluster}, "snapshotFile": file, "status": {"missing": False}}
    rancher.put(SNAPSHOTS, f"{namespace}/{cluster}-{name}{f'-{suffix}' if suffix else ''}", body)

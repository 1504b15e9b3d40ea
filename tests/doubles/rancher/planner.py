"""Rancher's planner: advances a restore or snapshot by one phase each time its status is requested.

It starts when the generation in a cluster's configuration differs from that in its control plane's status. An operation
requested through a separate object reports its steps on that object.
"""

from dataclasses import dataclass, field
from datetime import UTC, datetime

from doubles.rancher.clusters import CONTROL_PLANES, PROVISIONED, SNAPSHOTS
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

    `sticks_in` is a phase that never ends, and `skips` are phases that this release lacks.
    `fails` is the error that a snapshot or operation fails with.
    Unless the cluster is `bootstrapped`, snapshot requests are silently ignored.
    """

    rancher: RancherServer
    sticks_in: str = ""
    skips: tuple[str, ...] = ()
    fails: str = ""
    bootstrapped: bool = True
    walked: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.rancher.on_request = self.on_request

    def add_control_plane(self, place: str) -> None:
        self.rancher.put(CONTROL_PLANES, place, {"spec": {}, "status": {}})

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
        if requested is None or (section == "etcdSnapshotCreate" and not self.bootstrapped):
            return
        phases = [each for each in PHASES[section] if each not in self.skips]
        if status.get(section) != requested:
            phase = phases[0]
        elif status[f"{section}Phase"] in ("Finished", "Failed", self.sticks_in):
            return
        elif self.fails and section == "etcdSnapshotCreate":
            phase = "Failed"
        else:
            phase = phases[phases.index(status[f"{section}Phase"]) + 1]
        waiting = {
            "type": "Ready",
            "status": "False",
            "message": self.fails or f"waiting for {phase.lower()} on node [s1]",
        }
        status |= {section: dict(requested), f"{section}Phase": phase, "conditions": [waiting]}
        self.walked.append(phase)
        if section == "etcdSnapshotCreate" and phase == "Finished":
            add_snapshot(self.rancher, key, f"on-demand-s1-{requested['generation']}")

    def _operate(self, kind: str, operation: Object) -> None:
        status, steps = operation.setdefault("status", {}), STEPS[kind]
        step = status.get("step", "")
        if not self.rancher.operates_on(operation["spec"]["clusterRef"]["name"]):
            waiting = {"type": "Pending", "status": "True", "message": "waiting for beacon creation"}
            operation["status"] = {"phase": "Pending", "conditions": [waiting | {"reason": "WaitingForBeacon"}]}
            return
        if status.get("phase") in ("Succeeded", "Failed") or (step and step == self.sticks_in):
            return
        index = steps.index(step) + 1 if step else 0
        if self.fails:
            failed = {"type": "Failed", "status": "True", "message": self.fails}
            operation["status"] = {"phase": "Failed", "step": steps[0], "conditions": [failed]}
        elif index == len(steps):
            operation["status"] = {"phase": "Succeeded", "step": step}
        else:
            operation["status"] = {"phase": "InProgress", "step": steps[index]}
            self.walked.append(steps[index])


def add_snapshot(
    rancher: RancherServer, place: str, name: str, *, taken: str = "", node: str = "s1", copy: str = "", **file: object
) -> None:
    """Add a snapshot of the cluster object `place`. `file` adds snapshotFile fields; `copy` is a name suffix."""
    namespace, _, cluster = place.partition("/")
    defaults: Object = {
        "name": name,
        "nodeName": node,
        "location": f"file:///var/lib/rancher/rke2/server/db/snapshots/{name}",
        "createdAt": taken or f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}",
        "size": 45_000_000,
        "status": "successful",
    }
    file = {each: value for each, value in (defaults | file).items() if value}  # Rancher omits empty fields
    body = {"spec": {"clusterName": cluster}, "snapshotFile": file, "status": {"missing": False}}
    rancher.put(SNAPSHOTS, f"{namespace}/{cluster}-{name}{f'-{copy}' if copy else ''}", body)

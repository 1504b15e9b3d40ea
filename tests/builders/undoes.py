"""Objects that change after a backup, and in-memory nodes that plan its restore."""

import json
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from builders.bolt_writer import put
from builders.fake_node_backups import CLUSTER, attach_transport, with_advancing_clock
from builders.fake_nodes import nodes_spec
from builders.gated_cluster import ChangingNodes
from builders.machine import BackupMachine
from builders.object_backups import snapshot_of
from builders.services import MemoryServices, services_with
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.restore.approvals.rules.gate import restored_revision
from holdfast.restore.records.history import read_history, record_restore
from holdfast.restore.records.run_state import load_plan
from holdfast.restore.started import start

type Object = dict[str, Any]

RBAC = "rbac.authorization.k8s.io"
_VERSIONS = {"CronJob": "batch/v1", "Job": "batch/v1"} | dict.fromkeys(
    ("DaemonSet", "Deployment", "StatefulSet"), "apps/v1"
)
_VERSIONS |= dict.fromkeys(("ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding"), f"{RBAC}/v1")


def obj(kind: str, path: str, meta: Object | None = None, **fields: Any) -> Object:
    """Return an object. `path` is NAMESPACE/NAME or NAME."""
    namespace, _, name = path.rpartition("/")
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {}) | (meta or {})
    return {"apiVersion": _VERSIONS.get(kind, "v1"), "kind": kind, "metadata": metadata, **fields}


def binding(path: str, role: str, *subjects: str, meta: Object | None = None) -> Object:
    """A subject is a user, or a ServiceAccount as NAMESPACE/NAME."""
    named = (each.rpartition("/") for each in subjects)
    return obj(
        "RoleBinding" if "/" in path else "ClusterRoleBinding",
        path,
        meta,
        roleRef={"apiGroup": RBAC, "kind": "ClusterRole", "name": role},
        subjects=[
            {"kind": "ServiceAccount", "namespace": namespace, "name": name}
            if namespace
            else {"kind": "User", "name": name}
            for namespace, _, name in named
        ],
    )


def volume(name: str, policy: str, claim: str = "ledger", phase: str = "Bound") -> Object:
    spec = {"persistentVolumeReclaimPolicy": policy, "csi": {"driver": "disks.example", "volumeHandle": f"vol-{name}"}}
    spec |= {"claimRef": {"namespace": "shop", "name": claim}}
    return obj("PersistentVolume", name, spec=spec, status={"phase": phase})


def pod_template(image: str = "registry.example/app:1", **spec: Any) -> Object:
    return {"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [{"name": "app", "image": image}], **spec}}


@dataclass
class UndoScene:
    """Three nodes whose snapshots are `hold`'s argument, or else consist of the objects from `put`."""

    services: MemoryServices
    nodes: ChangingNodes
    backup: str = ""
    runs: int = 0
    _values: dict[bytes, tuple[int, bytes]] = field(default_factory=dict)
    _saved: dict[str | None, dict[bytes, tuple[int, bytes]]] = field(default_factory=dict)

    def hold(self, snapshot: bytes, revision: int) -> None:
        self.nodes.snapshot_file, self.nodes.revision = snapshot, revision

    def put(self, *objects: Object, value: bytes = b"") -> None:
        for each in objects:
            self.nodes.revision += 1
            self._values[_key(each)] = self.nodes.revision, value or json.dumps(each).encode()
        self._save()

    def delete(self, *objects: Object) -> None:
        for each in objects:
            del self._values[_key(each)]
        self.put(obj("ConfigMap", "default/last-write"))

    def back_up(self) -> str:
        """The first backup is the one to restore."""
        clock = self.services.clock
        outcome = with_advancing_clock(BackupMachine(self.services)).execute(CLUSTER, clock())
        assert outcome.backup_id, outcome.error
        clock.advance(timedelta(minutes=1))
        self.backup = self.backup or outcome.backup_id
        self._saved[outcome.backup_id] = dict(self._values)
        return outcome.backup_id

    def request(self, **options: Any) -> ChangeRequest:
        fields = {"cluster": CLUSTER, "backup": self.backup, "allow": ["cluster_healthy"]}
        return ChangeRequest.model_validate(fields | options)

    def plan(self, **options: Any) -> RestorePlan:
        """Start a run, and return the plan that waits for approval."""
        self.runs += 1
        arguments = self.services, self.request(**options), f"plan-{self.runs}", self.services.clock()
        state = start(*arguments, None)
        while state.poll:
            self.services.clock.advance(timedelta(seconds=state.poll.wait_s))
            state = start(*arguments, state.poll)
        plan = load_plan(self.services, state.run)
        self._saved[plan.emergency] = dict(self._values)
        return plan

    def restore(self, plan: RestorePlan) -> None:
        """Leave the nodes and the restore history as the plan's run would, without its writes to the API."""
        self.services.clock.advance(timedelta(minutes=1))
        record_restore(self.services, plan, read_history(self.services.reader, CLUSTER))
        self.rewind(plan.backup_id, max(self.nodes.revision, restored_revision(plan)))

    def rewind(self, backup: str | None, revision: int) -> None:
        """Give the nodes a backup's objects, and continue from `revision`."""
        self._values, self.nodes.revision = dict(self._saved[backup]), revision
        self.put(obj("ConfigMap", "default/last-write"))
        self.services.clock.advance(timedelta(minutes=1))

    def _save(self) -> None:
        records = (put(revision, key, value) for key, (revision, value) in self._values.items())
        self.nodes.snapshot_file = snapshot_of(*records)


def undo_scene() -> UndoScene:
    services = services_with(nodes_spec())
    scene = UndoScene(services, ChangingNodes(services, revision=1))
    attach_transport(scene.nodes, polls=0)
    scene.put(obj("Namespace", "kube-system", {"uid": "first"}), obj("Namespace", "shop"))
    scene.put(*(obj("ConfigMap", f"default/filler-{number}") for number in range(20)))
    return scene


def _key(each: Object) -> bytes:
    group = each["apiVersion"].rpartition("/")[0]
    prefix = f"/registry/{group}" if "." in group and not group.endswith(".k8s.io") else "/registry"
    parts = (prefix, f"{each['kind'].lower()}s", each["metadata"].get("namespace"), each["metadata"]["name"])
    return "/".join(filter(None, parts)).encode()

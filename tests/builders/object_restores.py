"""A backup with Kubernetes objects, and an API server in memory to restore them into."""

import io
import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.live_cluster import MemoryApiServer, Object, live_cluster, plural
from builders.machine import BackupMachine
from builders.restore_machine import ChangeMachine, approve_plan
from builders.services import START, MemoryServices, services_with
from builders.single_backup import CLUSTER
from builders.stored_objects import SNAPSHOT, api_objects
from holdfast.backup.inspect import unpack_stream
from holdfast.models.object_restore import ObjectRequest, PlannedObject, RestoredObject
from holdfast.models.restore import ChangeRequest, ChangeRun
from holdfast.models.restore_options import Allowance
from holdfast.models.run import Outcome
from holdfast.restore.objects.results import results_of
from holdfast.restore.objects.source_access import record_source_access
from holdfast.restore.records.run_state import change_status
from holdfast.restore.started import preview
from holdfast.runs.services import Services


@dataclass
class ObjectScene:
    services: MemoryServices
    api: MemoryApiServer
    backup: str
    runs: int = 0
    allow: tuple[Allowance, ...] = ()
    on_wait: Callable[[], None] = lambda: None

    def request(self, **selection: Any) -> ChangeRequest:
        return ChangeRequest(cluster=CLUSTER, backup=self.backup, objects=ObjectRequest(**selection), allow=self.allow)

    def plan(self, **selection: Any) -> dict[str, PlannedObject]:
        spec = self.services.clusters.get(CLUSTER)
        plan = preview(self.services, spec, self.request(**selection), "preview", wait=lambda _: None)
        assert plan.objects
        return {each.label: each for each in plan.objects.items}

    def restore(self, *, before_approval: Callable[[], object] = lambda: None, **selection: Any) -> Outcome:
        request = self.request(**selection)
        record_source_access(self.services, request, f"objects-{self.runs + 1}")
        return self.execute(request, before_approval=before_approval)

    def execute(
        self,
        request: ChangeRequest,
        approve: Callable[[Services, ChangeRun], None] = approve_plan,
        *,
        name: str = "",
        before_approval: Callable[[], object] = lambda: None,
    ) -> Outcome:
        def decide(services: Services, run: ChangeRun) -> None:
            before_approval()
            approve(services, run)

        self.runs += 1
        machine = ChangeMachine(self.services, on_wait=self._wait, approve=decide)
        return machine.execute(name or f"objects-{self.runs}", request)

    def results(self, outcome: Outcome) -> dict[str, RestoredObject]:
        return _results(self.services, outcome)

    def _wait(self, seconds: int) -> None:
        self.services.clock.advance(timedelta(seconds=seconds))
        self.on_wait()


def outcomes(services: Services, outcome: Outcome) -> dict[str, str]:
    """Return the result of each object by KIND/NAME."""
    return {label: each.result for label, each in _results(services, outcome).items()}


def _results(services: Services, outcome: Outcome) -> dict[str, RestoredObject]:
    records = change_status(services, outcome.cluster_id, outcome.run_id).records
    return {each.label: each for each in results_of(records).values()}


def sample_scene(snapshot: Path = SNAPSHOT) -> ObjectScene:
    """Return a backup of a real cluster, and that cluster's objects as its API server returned them."""
    raw = io.BytesIO()
    unpack_stream([snapshot.read_bytes()], raw)
    return _scene(raw.getvalue(), api_objects().values())


def scene_with(*objects: Object, values: Mapping[str, bytes] = {}) -> ObjectScene:
    """Return a backup of these objects and raw `values`. The cluster serves their kinds, and has only namespaces."""
    namespaces = [stored_object("v1", "Namespace", name, namespace="") for name in ("default", "kube-system", "shop")]
    keys = {_etcd_key(each): json.dumps(each).encode() for each in (*namespaces, *objects)} | dict(values)
    records = [put(revision, key.encode(), value) for revision, (key, value) in enumerate(keys.items(), start=2)]
    scene = _scene(with_checksum(etcd_database(records)), (*namespaces, *objects))
    scene.api.objects = {key: each for key, each in scene.api.objects.items() if key[0] == "Namespace"}
    return scene


def stored_object(api_version: str, kind: str, name: str, *, namespace: str = "shop", **fields: Any) -> Object:
    metadata = {"name": name, "uid": f"old-{name}", "resourceVersion": "1"} | fields.pop("metadata", {})
    metadata |= {"namespace": namespace} if namespace else {}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def _etcd_key(obj: Object) -> str:
    group, metadata = obj["apiVersion"].rpartition("/")[0], obj["metadata"]
    custom = group if group.endswith((".example", "apiextensions.k8s.io", "apiregistration.k8s.io")) else ""
    resource = "services/specs" if obj["kind"] == "Service" and not custom else plural(obj["kind"])
    return "/".join(filter(None, ("/registry", custom, resource, metadata.get("namespace"), metadata["name"])))


def _scene(snapshot: bytes, objects: Iterable[Object]) -> ObjectScene:
    services = services_with()
    services.member.snapshot_file = snapshot
    outcome = BackupMachine(services).execute(CLUSTER, START)
    assert outcome.status == "succeeded", outcome.error
    assert outcome.backup_id
    return ObjectScene(services, live_cluster(services, objects), outcome.backup_id)

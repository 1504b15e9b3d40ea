"""Asking the cluster whether restored claims and workloads are ready, and why not."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice

from holdfast.errors import TransientError, none_on
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.models.object_restore import PlannedObject, RestoredObject
from holdfast.models.text import sanitize
from holdfast.objects.live.cluster import LiveCluster, Object
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.manifest import dig
from holdfast.objects.rules.readiness import AWAITS_CONSUMER, FAILED, awaits_consumer, cause, shortfall
from holdfast.objects.rules.rejections import CONVERSION_UNAVAILABLE, awaited_in
from holdfast.objects.rules.rounds import BackEnd
from holdfast.restore.objects.lookup import LiveLookup

_MAX_PODS = _MAX_EVENTS = 50
_UNREADABLE = "cannot be read without"
_SERVERS = ("DaemonSet", "Deployment", "StatefulSet")
_PLAIN_SELECTORS = ("DeploymentConfig", "ReplicationController")


class ReadinessCheck:
    """Reads each object at most once. It needs only the plan, so that a poll does not read the backup."""

    def __init__(self, cluster: LiveCluster, items: Sequence[PlannedObject]) -> None:
        self._cluster, self._items = cluster, items
        self._lookup = LiveLookup(cluster, (_stand_in(each) for each in items if each.was_ready is not None))

    def is_pending(self, item: PlannedObject) -> bool:
        """Return whether the run has to wait for this object."""
        if item.kind == "Job" and self._lookup.current(_stand_in(item)) is None:
            return False  # removed after its time to live
        return bool(item.was_ready) and self._problem(item) not in ("", AWAITS_CONSUMER, FAILED)

    def judge(self, item: PlannedObject, result: RestoredObject) -> RestoredObject:
        """Return the result with the object's readiness."""
        problem = self._problem(item)
        has_cause = problem not in ("", AWAITS_CONSUMER) and not problem.startswith(_UNREADABLE)
        if has_cause and (live := self._read(item)):
            problem = "; ".join(filter(None, (problem, self._cause(live))))
        was_unready = bool(problem) and not item.was_ready
        if was_unready:
            problem += "; it was not ready in the backup either"
        return result.model_copy(
            update={"ready": not problem, "not_ready": sanitize(problem), "was_unready": was_unready}
        )

    def unready_back_ends(self, namespace: str, service: str) -> Iterator[BackEnd]:
        """Yield the unready workloads behind a Service. If it has no selector, any in its namespace may be."""
        live = self._lookup.owner(namespace, {"apiVersion": "v1", "kind": "Service", "name": service})
        selector = dig(live, "spec", "selector") or {}
        for item in self._items:
            if item.namespace == namespace and item.kind in _SERVERS and self.is_pending(item):
                label = f"{item.label} in {namespace}"
                if (workload := self._read(item)) is None:
                    yield from [BackEnd(label, has_started=False)] if item.writes else []
                elif selector.items() <= (dig(workload, "spec", "template", "metadata", "labels") or {}).items():
                    phases = (dig(each, "status", "phase") for each in self._pods(workload))
                    yield BackEnd(label, has_started="Running" in phases)

    def _read(self, item: PlannedObject) -> Object | None:
        return self._lookup.current(_stand_in(item))

    def _problem(self, item: PlannedObject) -> str:
        try:
            live = self._read(item)
        except TransientError as error:
            if error.code != CONVERSION_UNAVAILABLE:
                raise
            return f"{_UNREADABLE} {awaited_in(error.message)}"
        if live is None:
            return "its owner has not recreated it" if item.action == "skip" else "does not exist"
        problem = shortfall(live)
        if problem and live["kind"] == "PersistentVolumeClaim" and (name := dig(live, "spec", "storageClassName")):
            reference = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "name": name}
            if awaits_consumer(live, none_on("kubernetes_forbidden", lambda: self._lookup.owner("", reference))):
                return AWAITS_CONSUMER
        return problem

    def _pods(self, live: Object) -> list[Object]:
        namespace, selector = live["metadata"].get("namespace", ""), dig(live, "spec", "selector")
        labels = dig(selector, "matchLabels") or (selector if live["kind"] in _PLAIN_SELECTORS else None)
        if isinstance(labels, dict) and dig(live, "spec", "template"):
            query = ",".join(f"{name}={value}" for name, value in labels.items())
            return self._list("Pod", namespace, _MAX_PODS, labelSelector=query)
        return [live] if live["kind"] == "Pod" else []

    def _cause(self, live: Object) -> str:
        namespace, pods = live["metadata"].get("namespace", ""), self._pods(live)
        subjects = {each["metadata"]["uid"] for each in (*islice(filter(shortfall, pods), 1), live)}
        events = (
            self._list("Event", namespace, _MAX_EVENTS, fieldSelector=f"involvedObject.uid={uid}") for uid in subjects
        )
        return cause(live, pods, [event for each in events for event in each])

    def _list(self, kind: str, namespace: str, limit: int, **selectors: str) -> list[Object]:
        """Return the first matches, or nothing if the kubeconfig's user may not list this kind."""
        resource = self._cluster.resource("v1", kind)
        matches: Iterable[Object] = self._cluster.list(resource, namespace, selectors) if resource else ()
        return none_on("kubernetes_forbidden", lambda: list(islice(matches, limit))) or []


def _stand_in(item: PlannedObject) -> Candidate:
    return Candidate(ParsedKey("", item.namespace, item.name), item.kind, item.api_version)

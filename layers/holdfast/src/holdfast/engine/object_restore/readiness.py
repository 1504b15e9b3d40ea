"""Asking the cluster whether restored claims and workloads are ready, and why not."""

from collections.abc import Iterable, Sequence
from itertools import islice

from holdfast.engine.live.cluster import LiveCluster, Object
from holdfast.engine.object_restore.lookup import LiveLookup
from holdfast.errors import none_on
from holdfast.models.object_restore import PlannedObject, RestoredObject
from holdfast.models.text import sanitize
from holdfast.objects.etcd_key import ParsedKey
from holdfast.planning.object_restore.candidates import Candidate
from holdfast.planning.object_restore.manifest import dig
from holdfast.planning.object_restore.readiness import AWAITS_CONSUMER, FAILED, awaits_consumer, cause, shortfall

_MAX_PODS = _MAX_EVENTS = 50
_PLAIN_SELECTORS = ("DeploymentConfig", "ReplicationController")


class ReadinessCheck:
    """Reads each object at most once. It needs only the plan, so that a poll does not read the backup."""

    def __init__(self, cluster: LiveCluster, items: Sequence[PlannedObject]) -> None:
        self._cluster = cluster
        self._lookup = LiveLookup(cluster, (_stand_in(each) for each in items if each.was_ready is not None))

    def is_pending(self, item: PlannedObject) -> bool:
        """Return whether the run has to wait for this object."""
        if item.kind == "Job" and self._lookup.current(_stand_in(item)) is None:
            return False  # removed after its time to live
        return bool(item.was_ready) and self._problem(item) not in ("", AWAITS_CONSUMER, FAILED)

    def judge(self, item: PlannedObject, result: RestoredObject) -> RestoredObject:
        """Return the result with the object's readiness."""
        problem = self._problem(item)
        if problem and problem != AWAITS_CONSUMER and (live := self._lookup.current(_stand_in(item))):
            problem = "; ".join(filter(None, (problem, self._cause(live))))
        if problem and not item.was_ready:
            problem += "; it was not ready in the backup either"
        return result.model_copy(update={"ready": not problem, "not_ready": sanitize(problem)})

    def _problem(self, item: PlannedObject) -> str:
        live = self._lookup.current(_stand_in(item))
        if live is None:
            return "its owner has not recreated it" if item.action == "skip" else "does not exist"
        problem = shortfall(live)
        if problem and live["kind"] == "PersistentVolumeClaim" and (name := dig(live, "spec", "storageClassName")):
            reference = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "name": name}
            if awaits_consumer(live, none_on("kubernetes_forbidden", lambda: self._lookup.owner("", reference))):
                return AWAITS_CONSUMER
        return problem

    def _cause(self, live: Object) -> str:
        namespace, selector = live["metadata"].get("namespace", ""), dig(live, "spec", "selector")
        labels = dig(selector, "matchLabels") or (selector if live["kind"] in _PLAIN_SELECTORS else None)
        pods = [live] if live["kind"] == "Pod" else []
        if isinstance(labels, dict) and dig(live, "spec", "template"):
            query = ",".join(f"{name}={value}" for name, value in labels.items())
            pods = self._list("Pod", namespace, _MAX_PODS, labelSelector=query)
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

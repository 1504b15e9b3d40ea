"""Finding the live counterparts of a backup's objects."""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable
from itertools import islice
from threading import Lock

from holdfast.adapters.transports.cluster_api import Resource
from holdfast.errors import TransientError, none_on
from holdfast.objects.live.cluster import LiveCluster, Object
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.stored_version import converts_by_name, hidden_fields, storage_version
from holdfast.objects.rules.versions import is_custom, writable_versions

# If at least this many objects of one kind are needed from a namespace, one list call replaces the individual reads.
_LIST_THRESHOLD = 10
# Each part of a large selection would list a huge namespace again, so a list stops after this many objects.
_MAX_LISTED = 10_000
_NAMESPACES = "/api/v1/namespaces"
_API_VERSION = re.compile(r"([a-z0-9][a-z0-9.-]*/)?[a-z][a-z0-9-]*")
_DEFINITIONS = Resource("apiextensions.k8s.io/v1", "CustomResourceDefinition", "customresourcedefinitions", False)


class LiveLookup:
    """A `ClusterView` that reads each object at most once. `expected` lists the objects that will be looked up.

    Several threads may use it.
    """

    def __init__(self, cluster: LiveCluster, expected: Iterable[Candidate] = ()) -> None:
        self._cluster = cluster
        self.missing_namespaces: set[str] = set()  # nothing in them has to be read
        self._listing = Lock()
        self._cache: dict[tuple[Resource, str, str], Object | None] = {}
        self._storage: dict[Resource, tuple[Resource, bool]] = {}
        self._expected: dict[tuple[str, str], set[str]] = defaultdict(set)
        self._autoscalers: dict[tuple[str, str], list[Object]] = defaultdict(list)
        for each in expected:
            self._expected[each.kind, each.key.namespace].add(each.key.name)
            if each.key.resource == "horizontalpodautoscalers" and each.manifest:
                self._autoscalers[each.kind, each.key.namespace].append(each.manifest)

    def resource(self, candidate: Candidate) -> Resource | None:
        """Return the resource through which to compare, save and write the object.

        That has the backup's version, unless the live object has fields that only its stored version shows.
        """
        if (resource := self._resource_in_backup(candidate)) is None:
            return None
        storage, is_convertible = self._storage_of(resource)
        if storage == resource or not is_convertible or not (live := self._get(resource, *candidate.key[1:])):
            return resource
        stored = self._get(storage, *candidate.key[1:])
        return storage if stored and hidden_fields(live, stored) else resource

    def as_stored(self, candidate: Candidate) -> Object | None:
        if (resource := self.resource(candidate)) is None or (storage := self._storage_of(resource)[0]) == resource:
            return None
        return self._get(storage, *candidate.key[1:])

    def _storage_of(self, resource: Resource) -> tuple[Resource, bool]:
        """Return the resource in the version that it is stored in, and whether Holdfast can convert to that."""
        if resource not in self._storage:
            result = resource, False
            if is_custom(resource.api_version) and len(versions := self._cluster.versions(resource.group)) > 1:
                name = f"{resource.plural}.{resource.group}"
                found = none_on("kubernetes_forbidden", lambda: self._cluster.get(_DEFINITIONS, "", name))
                # Without the definition, the preferred version is the best guess.
                storage = self._cluster.resource(storage_version(found) if found else versions[0], resource.kind)
                result = storage or resource, bool(found and converts_by_name(found))
            self._storage[resource] = result
        return self._storage[resource]

    def _resource_in_backup(self, candidate: Candidate) -> Resource | None:
        if candidate.api_version:
            versions = writable_versions(candidate.api_version)
            resource = next(filter(None, (self._cluster.resource(each, candidate.kind) for each in versions)), None)
            if resource is None and self._cluster.unavailable.intersection(versions):
                text = f"the API {candidate.api_version} is unavailable"
                raise TransientError("kubernetes_unreachable", text, hint="Check its status: kubectl get apiservices")
            return resource
        # The API version is unknown, so use the object's etcd key. For built-in kinds, that key has no API group.
        plural, _, group = candidate.key.resource.partition(".")
        groups = (group,) if group else ("", None)
        return next((each for name in groups for each in self._cluster.resources(name) if each.plural == plural), None)

    def served_version(self, candidate: Candidate) -> str:
        resource = self.resource(candidate)
        return resource.api_version if resource else ""

    def current(self, candidate: Candidate) -> Object | None:
        resource = self.resource(candidate)
        return self._get(resource, candidate.key.namespace, candidate.key.name) if resource else None

    def owner(self, namespace: str, reference: Object) -> Object | None:
        """Read the owner in the reference's API version if that is served, because another may need a webhook."""
        return self._owner(self._get, namespace, reference)

    def fresh_owner(self, namespace: str, reference: Object) -> Object | None:
        """Return the owner as it is now, even if it has been read before."""
        return self._owner(self._cluster.get, namespace, reference)

    def _owner(
        self, read: Callable[[Resource, str, str], Object | None], namespace: str, reference: Object
    ) -> Object | None:
        api_version, kind = reference["apiVersion"], reference["kind"]
        group = api_version.rpartition("/")[0]
        resource = self._cluster.resource(api_version, kind) if _API_VERSION.fullmatch(api_version) else None
        resource = resource or next((each for each in self._cluster.resources(group) if each.kind == kind), None)
        owner = read(resource, namespace, reference["name"]) if resource and reference["name"] else None
        return owner if owner and not owner["metadata"].get("deletionTimestamp") else None

    def neighbours(self, api_version: str, kind: str, namespace: str, name: str) -> list[Object]:
        """Implement `Neighbours` (safeguards.py). Nothing is cached, because data depends on the answer."""
        resource = self._cluster.resource(api_version, kind)
        if resource and name:
            return [each for each in [self._cluster.get(resource, namespace, name)] if each]
        live = self._cluster.list(resource, namespace) if resource else ()
        return [*live, *self._autoscalers.get((kind, namespace), ())]

    def helm_records(self, namespace: str) -> list[Object] | None:
        """Return the metadata of the objects in which Helm keeps releases, or None if the user may not list them."""
        resources = filter(None, (self._cluster.resource("v1", kind) for kind in ("Secret", "ConfigMap")))
        records = (
            each for kind in resources for each in self._cluster.list(kind, namespace, {"labelSelector": "owner=helm"})
        )
        return none_on("kubernetes_forbidden", lambda: [{"metadata": each["metadata"]} for each in records])

    def remember(self, resource: Resource, live: Object) -> None:
        """Replace what was read with the object that a write returned."""
        self._cache[resource, live["metadata"].get("namespace", ""), live["metadata"]["name"]] = live
        if resource.path() == _NAMESPACES:
            self.missing_namespaces.discard(live["metadata"]["name"])

    def _get(self, resource: Resource, namespace: str, name: str) -> Object | None:
        if resource.namespaced and namespace in self.missing_namespaces:
            return None
        with self._listing:
            self._list_expected(resource, namespace)
        if (resource, namespace, name) not in self._cache:
            self._cache[resource, namespace, name] = live = self._cluster.get(resource, namespace, name)
            if live is None and resource.path() == _NAMESPACES:
                self.missing_namespaces.add(name)
        return self._cache[resource, namespace, name]

    def _list_expected(self, resource: Resource, namespace: str) -> None:
        names = self._expected.pop((resource.kind, namespace), set())
        if namespace and len(names) >= _LIST_THRESHOLD:
            listing = self._cluster.list(resource, namespace)
            for live in islice(listing, _MAX_LISTED):
                if live["metadata"]["name"] in names:
                    self._cache[resource, namespace, live["metadata"]["name"]] = live
            if next(listing, None) is None:
                for each in names:
                    self._cache.setdefault((resource, namespace, each), None)

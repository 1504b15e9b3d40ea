"""Compare the objects of a backup with those of the running cluster."""

import fnmatch
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from tempfile import SpooledTemporaryFile
from typing import IO, Any, NamedTuple

from holdfast.adapters.transports.cluster_api import Resource
from holdfast.errors import DamagedError, PermanentError, TransientError, none_on
from holdfast.formats.kubernetes.difference import managers
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.kinds import KnownKind, is_built_in
from holdfast.formats.kubernetes.listed import resource_name
from holdfast.formats.kubernetes.stored import ListingEntry
from holdfast.objects.diff import SPOOL_BYTES, Change, Comparison, change_between, is_bookkeeping, is_ignored
from holdfast.objects.index import Entry
from holdfast.objects.listing import UnreadableObject, describe, unlisted_resources
from holdfast.objects.live.cluster import LiveCluster
from holdfast.objects.snapshot import Filter, Snapshot
from holdfast.objects.unmatched import unmatched_terms

# API groups that only provide another view of objects stored under a different group.
_ALIAS_GROUPS = ("events.k8s.io", "extensions")
_VOLATILE = (("", "events"), ("coordination.k8s.io", "leases"))


class _SavedObject(NamedTuple):
    """An object from the backup, and the position of its value in the temporary file."""

    listed: ListingEntry
    entry: Entry
    position: int


def compare_live(snapshot: Snapshot, cluster: LiveCluster, wanted: Filter, *, everything: bool = False) -> Comparison:
    """Return what changed since the backup. Kinds that cannot be listed are reported as unreadable, not as removed."""
    with SpooledTemporaryFile(SPOOL_BYTES) as spool:
        return _LiveDiff(snapshot, cluster, wanted.with_namespace_objects(), spool, everything=everything).run()


def served_kinds(cluster: LiveCluster) -> list[KnownKind]:
    """Return the cluster's custom kinds, which may have been defined after the backup."""
    kinds = (KnownKind(each.kind, _full_name(each)) for each in cluster.resources())
    return [each for each in kinds if not is_built_in(each.resource)]


class _LiveDiff:
    def __init__(
        self, snapshot: Snapshot, cluster: LiveCluster, wanted: Filter, spool: IO[bytes], *, everything: bool
    ) -> None:
        self._snapshot, self._cluster, self._wanted, self._spool = snapshot, cluster, wanted, spool
        self._everything = everything
        self._result = Comparison(damaged_backups=list(snapshot.damaged_backups))
        self._damaged: set[ParsedKey | None] = set()
        # Keyed by API group and kind, then by namespace and name. The group is None for an encrypted built-in object.
        self._saved: defaultdict[tuple[str | None, str], dict[tuple[str, str], _SavedObject]] = defaultdict(dict)

    def run(self) -> Comparison:
        self._read_backup()
        self._result.unreadable += unlisted_resources(self._wanted, self._snapshot)
        for resource in filter(self._is_selected, self._cluster.resources()):
            try:
                self._compare_kind(resource)
            except PermanentError as error:
                if error.code not in ("kubernetes_forbidden", "kubernetes_refused"):
                    raise
                self._result.unreadable.append(UnreadableObject(resource.path(), error.message))
            except TransientError as error:
                # One corrupt value makes its whole kind fail with HTTP 500. If the server is down, this read raises.
                self._cluster.uid()
                self._result.unreadable.append(UnreadableObject(resource.path(), error.message))
        unavailable = {each.partition("/")[0] for each in self._cluster.unavailable}
        self._result.unreadable += (
            UnreadableObject(f"/apis/{each}", "the API is unavailable") for each in sorted(unavailable)
        )
        for (group, _), objects in self._saved.items():
            if group not in unavailable:
                self._report_unserved(objects)
        changed = {each.name if each.kind == "Namespace" else each.namespace for each in self._result.changes}
        missing = self._snapshot.missing_namespaces(self._wanted.namespaces)
        self._result.missing_namespaces = [each for each in missing if not fnmatch.filter(changed, each)]
        self._result.unmatched = unmatched_terms(self._wanted, self._keys(), namespaces=False)
        self._result.sort()
        return self._result

    def _keys(self) -> Iterator[ParsedKey]:
        """Yield the keys of the backup, of what has changed since, and of the cluster's namespaces."""
        yield from self._snapshot.parsed_keys()
        resources = {each.kind: _full_name(each) for each in self._cluster.resources()}
        for each in self._result.changes:
            yield ParsedKey(resources.get(each.kind, each.kind), each.namespace, each.name)
        if resource := self._cluster.resource("v1", "Namespace"):
            for live in none_on("kubernetes_forbidden", lambda: list(self._cluster.list(resource))) or ():
                yield ParsedKey("namespaces", "", live["metadata"]["name"])

    def _read_backup(self) -> None:
        snapshot = self._snapshot
        keyed = ((snapshot.normalize(each.key), each) for each in snapshot.entries(self._wanted))
        entries = (
            each
            for key, each in keyed
            if not (is_bookkeeping(key) or is_ignored(key, self._wanted, everything=self._everything))
        )
        for entry in sorted(entries, key=lambda each: each.offset):
            value = snapshot.value(entry)
            stored = snapshot.to_object(entry.key, entry.revision, value)
            try:
                listed = describe(snapshot, stored)
            except DamagedError as error:
                self._result.unreadable.append(UnreadableObject(stored.key, error.message))
                self._damaged.add(stored.parsed_key)
                continue
            if listed:
                saved = _SavedObject(listed, entry, self._spool.tell())
                self._saved[_group(listed), listed.kind][listed.namespace, listed.name] = saved
                self._spool.write(value)
            else:
                self._result.other_keys.append(stored.key)

    def _is_selected(self, resource: Resource) -> bool:
        namespace, kind = self._wanted.namespace, self._wanted.kind
        is_in_scope = (namespace is None or resource.namespaced == bool(namespace)) and (
            resource.namespaced or self._wanted.matches_namespace("")
        )
        return (
            resource.group not in _ALIAS_GROUPS
            and (
                self._everything
                or bool(kind or self._wanted.kinds)
                or (resource.group, resource.plural) not in _VOLATILE
            )
            and (is_in_scope or (self._wanted.namespace_objects and _full_name(resource) == "namespaces"))
            and (kind is None or kind.matches(resource.kind, _full_name(resource), resource.api_version))
            and self._wanted.may_match_resource(_full_name(resource))
        )

    def _list(self, resource: Resource) -> Iterator[dict[str, Any]]:
        """Yield the selected objects. Namespaces that are given by name need no permission to list the others."""
        for namespace in self._wanted.literal_namespaces or ("",):
            for live in self._read(resource, namespace):
                meta = live["metadata"]
                if self._wanted.may_match(ParsedKey(_full_name(resource), meta.get("namespace", ""), meta["name"])):
                    yield live

    def _read(self, resource: Resource, namespace: str) -> Iterator[dict[str, Any]]:
        if resource.namespaced or not namespace:
            yield from self._cluster.list(resource, namespace)
        elif namespace_object := self._cluster.get(resource, "", namespace):
            yield namespace_object

    def _compare_kind(self, resource: Resource) -> None:
        objects = self._saved.pop((resource.group, resource.kind), {})
        for name in (resource.kind, resource.plural):
            objects |= self._saved.pop((None, name), {})
        # Fields are comparable only within one API version.
        api_versions = (each.listed.api_version for each in objects.values() if each.listed.api_version)
        if stored_version := next(api_versions, None):
            resource = self._cluster.resource(stored_version, resource.kind) or resource
        labels = self._wanted.labels
        is_unlisted = self._snapshot.is_unlisted(resource_name(resource.group, resource.plural))
        for live in self._list(resource):
            meta = live["metadata"]
            saved = objects.pop((meta.get("namespace", ""), meta["name"]), None)
            if not meta.get("resourceVersion"):  # computed on request, like metrics
                continue
            if saved is None and (is_unlisted or self._is_damaged(resource, meta.get("namespace", ""), meta["name"])):
                continue
            self._result.compared += 1
            if (
                labels is None
                or labels.matches(meta.get("labels") or {})
                or (saved and self._wanted.matches(saved.listed))
            ):
                self._result.matched = True
                self._compare_object(saved, live)
        self._report_removed(objects)

    def _is_damaged(self, resource: Resource, namespace: str, name: str) -> bool:
        """Return whether the backup has an unreadable copy of the object. Keys of built-in kinds have no API group."""
        resources = (resource.plural, f"{resource.plural}.{resource.group}")
        return any(ParsedKey(each, namespace, name) in self._damaged for each in resources)

    def _compare_object(self, saved: _SavedObject | None, live: dict[str, Any]) -> None:
        change = change_between(None, live, everything=self._everything)
        if saved:
            listed, entry, position = saved
            meta = live["metadata"]
            if meta["resourceVersion"] == str(listed.revision) and listed.uid in ("", meta.get("uid")):
                return
            self._spool.seek(position)
            stored = self._snapshot.to_object(entry.key, entry.revision, self._spool.read(entry.size))
            try:
                before = None if stored.encryption else stored.decoded()[0]
            except DamagedError as error:
                self._result.unreadable.append(UnreadableObject(stored.key, error.message))
                return
            self._result.undecrypted.add(stored)
            if before is None:
                change = replace(change, change="changed", fields=None, by=managers({}, live)[:1])
            else:
                if is_built_in(listed.resource):
                    before, live = _without_nulls(before), _without_nulls(live)
                change = change_between(before | {"apiVersion": live["apiVersion"]}, live, everything=self._everything)
        self._result.add(change, everything=self._everything)

    def _report_unserved(self, objects: dict[tuple[str, str], _SavedObject]) -> None:
        """Report objects of a kind that the cluster does not serve.

        They are gone if the API server stored them. Other programs, such as Calico, may share its etcd.
        """
        for name, (listed, entry, _) in list(objects.items()):
            if not is_built_in(listed.resource) and listed.resource not in self._snapshot.custom_kinds:
                self._result.other_keys.append(entry.key.decode(errors="backslashreplace"))
                del objects[name]
        self._report_removed(objects)

    def _report_removed(self, objects: dict[tuple[str, str], _SavedObject]) -> None:
        self._result.compared += len(objects)
        for listed, entry, _ in objects.values():
            if self._wanted.matches(listed):
                self._result.matched = True
                self._result.changes.append(
                    Change("removed", listed.kind, listed.api_version, listed.namespace, listed.name)
                )
            elif self._wanted.is_hidden_by_encryption(listed):
                self._result.add_hidden(entry.key.decode(errors="backslashreplace"))


def _without_nulls(value: Any) -> Any:
    """Drop null fields. In a built-in kind they mean "absent", and which ones are printed depends on the release."""
    if isinstance(value, dict):
        return {name: _without_nulls(each) for name, each in value.items() if each is not None}
    return list(map(_without_nulls, value)) if isinstance(value, list) else value


def _full_name(resource: Resource) -> str:
    return f"{resource.plural}.{resource.group}".rstrip(".")


def _group(listed: ListingEntry) -> str | None:
    if listed.api_version:
        return listed.api_version.rpartition("/")[0]
    return listed.resource.partition(".")[2] or None

"""The API's verbs on top of the store, independent of HTTP and authorization."""

import builtins
from collections.abc import Callable, Iterator
from typing import Any

from holdfast_emulator.machines.apiserver import objects
from holdfast_emulator.machines.apiserver.errors import (
    NoSuchPathError,
    already_exists,
    conflict,
    invalid,
    not_found,
)
from holdfast_emulator.machines.apiserver.kinds import Kind, kind_at
from holdfast_emulator.machines.apiserver.objects import User
from holdfast_emulator.machines.apiserver.selection import Selection
from holdfast_emulator.machines.apiserver.store import KeyValue, Store

type Object = dict[str, Any]

_ATTEMPTS = 20
_LEASES = kind_at("coordination.k8s.io", "v1", "leases")
_LEADERS = ("kube-scheduler", "kube-controller-manager")


def _leader_lease(namespace: str, name: str) -> Object:
    """The controllers of test nodes only sleep, so their Leases are made up, and always fresh."""
    return {
        "kind": "Lease",
        "apiVersion": "coordination.k8s.io/v1",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"leaseDurationSeconds": 15, "renewTime": objects.now()},
    }


class Resources:
    """The resources stored under the etcd key `prefix`. A node is Ready while its lease is at most `grace_s` old."""

    def __init__(self, store: Store, prefix: str, grace_s: float) -> None:
        self._store, self._prefix, self._grace_s = store, prefix, grace_s

    def check(self) -> None:
        """Raise StoreUnavailableError unless etcd serves a linearizable read."""
        self._store.range(f"{self._prefix}/health")

    def get(self, kind: Kind, namespace: str, name: str) -> Object:
        if kind is _LEASES and name in _LEADERS:
            return _leader_lease(namespace, name)
        return self._read(kind, self._stored(kind, namespace, name))

    def list(self, kind: Kind, namespace: str, selection: Selection) -> tuple[builtins.list[Object], int]:
        name = self._single_name(kind, namespace, selection)
        key = self._key(kind, namespace, name)
        if selection.name and not name:  # a real API server has a cache for this, and does not read every value
            items, revision = self._store.find(key, selection.name)
        else:
            items, revision = self._store.range(key, prefix=not name)
        return [value for each in items if selection.matches(value := self._read(kind, each))], revision

    def create(self, kind: Kind, namespace: str, body: Object, user: User, *, dry_run: bool = False) -> Object:
        value = objects.new(kind, namespace, body, user)
        name = str(value["metadata"]["name"])
        if dry_run:
            if self._store.get(self._key(kind, namespace, name)):
                raise already_exists(kind, name)
            return value
        revision = self._store.create(self._key(kind, namespace, name), objects.encode(value))
        if revision is None:
            raise already_exists(kind, name)
        value["metadata"]["resourceVersion"] = str(revision)
        return value

    def replace(self, kind: Kind, namespace: str, name: str, body: Object, subresource: str) -> Object:
        version = body.get("metadata", {}).get("resourceVersion")
        if not version and kind.custom:
            raise invalid(kind, name, "metadata.resourceVersion: Invalid value: 0x0: must be specified for an update")
        change = self._change(kind, subresource, lambda _before: body)
        return self._update(kind, namespace, name, change, version)

    def patch(self, kind: Kind, namespace: str, name: str, patch: Object, subresource: str) -> Object:
        change = self._change(kind, subresource, lambda before: objects.merge_patch(before, patch))
        return self._update(kind, namespace, name, change, patch.get("metadata", {}).get("resourceVersion"))

    def delete(self, kind: Kind, namespace: str, name: str) -> Object:
        """Delete the object and return a Status. If it has finalizers, only mark it for deletion and return it."""
        for _ in range(_ATTEMPTS):
            stored = self._stored(kind, namespace, name)
            value = objects.decode(kind, stored)
            if value["metadata"].get("finalizers"):
                if value["metadata"].get("deletionTimestamp"):
                    return value
                deletion = {"deletionTimestamp": objects.now(), "deletionGracePeriodSeconds": 0}
                value["metadata"] |= deletion
                if kind.custom:
                    value["metadata"]["generation"] = value["metadata"].get("generation", 1) + 1
                revision = self._store.update(stored.key, objects.encode(value), stored.revision)
                if revision is not None:
                    return _with_revision(value, revision)
            elif self._store.delete(stored.key, stored.revision):
                details = {"name": name, "group": kind.group, "kind": kind.plural, "uid": value["metadata"].get("uid")}
                fields = {"status": "Success", "details": details}
                return {"kind": "Status", "apiVersion": "v1", "metadata": {}, **fields}
        raise conflict(kind, name)

    def watch(
        self, kind: Kind, namespace: str, selection: Selection, since: int, timeout_s: float
    ) -> Iterator[tuple[str, Object]]:
        """Yield the changes after revision `since`. If it is 0, yield the existing objects first.

        Raises CompactedError if that revision was compacted.
        """
        name = self._single_name(kind, namespace, selection)
        key = self._key(kind, namespace, name)
        if not since:
            items, since = self._store.range(key, prefix=not name)
            for each in items:
                if selection.matches(value := self._read(kind, each)):
                    yield "ADDED", value
        for change in self._store.watch(key, since + 1, prefix=not name, timeout_s=timeout_s):
            if selection.matches(value := self._read(kind, change.stored)):
                yield change.kind, value

    def _change(self, kind: Kind, subresource: str, desired: Callable[[Object], Object]) -> Callable[[Object], Object]:
        if subresource and subresource not in kind.subresources:
            raise NoSuchPathError
        return lambda before: objects.apply_update(kind, before, desired(before), subresource)

    def _update(
        self, kind: Kind, namespace: str, name: str, change: Callable[[Object], Object], version: str | None
    ) -> Object:
        for _ in range(_ATTEMPTS):
            stored = self._stored(kind, namespace, name)
            if version and version != str(stored.revision):
                break
            before = objects.decode(kind, stored)
            after = change(before)
            if after == before:
                return before
            metadata = after["metadata"]
            if metadata.get("deletionTimestamp") and not metadata.get("finalizers"):
                if self._store.delete(stored.key, stored.revision):
                    return after
                continue
            revision = self._store.update(stored.key, objects.encode(after), stored.revision)
            if revision is not None:
                return _with_revision(after, revision)
        raise conflict(kind, name)

    def _read(self, kind: Kind, stored: KeyValue) -> Object:
        value = objects.decode(kind, stored)
        if kind.name != "Node" or _LEASES is None:
            return value
        lease = self._store.get(self._key(_LEASES, "kube-node-lease", value["metadata"]["name"]))
        return objects.with_readiness(value, objects.decode(_LEASES, lease) if lease else None, self._grace_s)

    def _stored(self, kind: Kind, namespace: str, name: str) -> KeyValue:
        stored = self._store.get(self._key(kind, namespace, name))
        if stored is None:
            raise not_found(kind, name)
        return stored

    def _single_name(self, kind: Kind, namespace: str, selection: Selection) -> str:
        """Return the name if the selection can match only one object, else ""."""
        return selection.name if namespace or not kind.namespaced else ""

    def _key(self, kind: Kind, namespace: str, name: str = "") -> str:
        return kind.key(self._prefix, namespace, name)


def _with_revision(value: Object, revision: int) -> Object:
    return {**value, "metadata": {**value["metadata"], "resourceVersion": str(revision)}}

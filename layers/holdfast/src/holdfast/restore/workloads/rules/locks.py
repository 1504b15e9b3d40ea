"""Recognize the records that say which pod leads, without knowing the application.

Sources: client-go's `tools/leaderelection`, Patroni's `dcs/kubernetes.py`, Stolon's `store/k8s.go`, and
CloudNativePG's `ClusterStatus` and `primary_lease.go`.

A lock in an encrypted ConfigMap, in a ConfigMap's data, or in an object of another kind is not recognized. One outside
the cluster's etcd is not affected by a restore.
"""

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from holdfast.formats.kubernetes.editing import Edits
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.workloads.rules.kinds import Role, kinds_with
from holdfast.restore.workloads.rules.records import METADATA, Records, SnapshotMerge, annotations_of, labels_of

_WANTED = {**METADATA, "ConfigMap": {"metadata"}, "LeaseSpec": {"holderIdentity"}}
_LEADER_FIELD = re.compile(r"leader|primary|master|holder", re.IGNORECASE)
# A plan shows the alias, so it must not be taken from a setting such as `primaryConninfo`, which has a password.
_ALIAS_FIELD, _ALIAS = re.compile(r"^(leader|primary|master)$"), re.compile(r"[\w.-]{1,63}")
_ELECTION = "control-plane.alpha.kubernetes.io/leader"
_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


class Lock(NamedTuple):
    """`holder` is a pod. An election is client-go's, which stateless controllers use too.

    If the lock `has_alias`, the holder's name is the application's own, and any pod with a claim may be meant.
    """

    key: ParsedKey
    holder: ParsedKey
    labels: dict[str, str]
    is_election: bool = False
    has_alias: bool = False


def possible_locks(merge: SnapshotMerge) -> Iterator[ParsedKey]:
    """Yield the keys of either state that may be locks, apart from an operator's resources."""
    namespaces = {key.namespace for key in merge.keys_of("pods")}
    for resource in (*kinds_with(Role.LOCK), "endpoints"):
        yield from (key for key in merge.keys_of(resource) if key.namespace in namespaces)


def read_lock(merge: SnapshotMerge, records: Records, key: ParsedKey) -> Lock | None:
    """Return the lock if the record names a pod of either state as the leader. An encrypted record is no lock."""
    if not records.is_readable(key):
        return None
    obj = records.read(key, _WANTED)
    if "." in key.resource:
        names, is_election = list(_leaders_in(obj.get("status"))), False
    elif elected := _elected(obj):
        names, is_election = [elected], True
    else:
        names, is_election = [*_leaders_in(annotations_of(obj)), *_only_target(records, key, obj)], False
    for name in names:
        for pod in (key._replace(resource="pods", name=each) for each in _pod_names(name)):
            if pod in merge.newest or pod in merge.backup:
                return Lock(key, pod, labels_of(obj), is_election)
    return _aliased_lock(key, obj)


def _pod_names(identity: str) -> tuple[str, str]:
    """An identity may continue with a random part, or with the pod's domain."""
    return identity, re.split(r"[_.]", identity)[0]


def without_holder(records: Records, lock: Lock) -> Edits:
    """Return the edits that release a lock as its holder would, or none if the record is more than a lock.

    An operator's status, a view of the cluster as JSON, and an address alone have no state that means "released".
    """
    if lock.has_alias or "." in lock.key.resource:
        return {}
    obj = records.read(lock.key, _WANTED)
    if obj["kind"] == "Lease":
        return {"spec.holderIdentity": None}
    annotations = annotations_of(obj)
    if lock.is_election:
        record = json.loads(annotations[_ELECTION]) | {"holderIdentity": ""}
        return {"metadata.annotations": annotations | {_ELECTION: json.dumps(record)}}
    others = {
        name: value
        for name, value in annotations.items()
        if not (_LEADER_FIELD.search(name) and lock.holder.name in _pod_names(value))
    }
    return {} if others == annotations else {"metadata.annotations": others}


def _aliased_lock(key: ParsedKey, obj: Object) -> Lock | None:
    """Stolon's supervisors keep their view of the cluster as JSON, beside the record of their own election."""
    annotations = annotations_of(obj)
    if annotations.pop(_ELECTION, None) is None:
        return None
    annotations.pop(_APPLIED, None)
    for value in annotations.values():
        with suppress(ValueError, RecursionError):
            if name := next(filter(_ALIAS.fullmatch, _leaders_in(json.loads(value), _ALIAS_FIELD)), ""):
                return Lock(key, key._replace(resource="pods", name=name), labels_of(obj), has_alias=True)
    return None


def _elected(obj: Object) -> str:
    if obj["kind"] == "Lease":
        return str(dig(obj, "spec", "holderIdentity") or "")
    with suppress(ValueError):
        return str(dig(json.loads(annotations_of(obj).get(_ELECTION, "")), "holderIdentity") or "")
    return ""


def _leaders_in(fields: object, pattern: re.Pattern[str] = _LEADER_FIELD) -> Iterator[str]:
    for name, value in fields.items() if isinstance(fields, dict) else ():
        if not isinstance(value, str):
            yield from _leaders_in(value, pattern)
        elif pattern.search(name):
            yield value


def _only_target(records: Records, key: ParsedKey, obj: Object) -> list[str]:
    """Return the pod at which an application has pointed a Service without a selector."""
    addresses = [each for subset in entries(obj, "subsets") for each in entries(subset, "addresses")]
    names = {dig(each, "targetRef", "name") for each in addresses}
    if len(names) != 1 or None in names:
        return []
    return [] if dig(records.read(key._replace(resource="services")), "spec", "selector") else list(names)

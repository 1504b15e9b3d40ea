"""Recognize the records that say which pod leads, without knowing the application.

Sources: client-go's `tools/leaderelection`, Patroni's `dcs/kubernetes.py`, and CloudNativePG's `ClusterStatus` and
`primary_lease.go`.
"""

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from holdfast.objects.etcd_key import ParsedKey
from holdfast.planning.object_restore.manifest import Object, dig
from holdfast.planning.object_restore.workloads import entries
from holdfast.planning.running.kinds import Role, kinds_with
from holdfast.planning.running.records import METADATA, Mix, Records, annotations_of, labels_of

_WANTED = {**METADATA, "ConfigMap": {"metadata"}, "LeaseSpec": {"holderIdentity"}}
_LEADER_FIELD = re.compile(r"leader|primary|master|holder", re.IGNORECASE)
_ELECTION = "control-plane.alpha.kubernetes.io/leader"


class Lock(NamedTuple):
    """`holder` is a pod. An election is client-go's, which stateless controllers use too."""

    key: ParsedKey
    holder: ParsedKey
    labels: dict[str, str]
    is_election: bool = False


def possible_locks(mix: Mix) -> Iterator[ParsedKey]:
    """Yield the keys of either state that may be locks, apart from an operator's resources."""
    namespaces = {key.namespace for key in mix.keys_of("pods")}
    for resource in (*kinds_with(Role.LOCK), "endpoints"):
        yield from (key for key in mix.keys_of(resource) if key.namespace in namespaces)


def read_lock(mix: Mix, records: Records, key: ParsedKey) -> Lock | None:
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
        # An identity may continue with a random part, or with the pod's domain.
        for pod in (key._replace(resource="pods", name=each) for each in (name, re.split(r"[_.]", name)[0])):
            if pod in mix.newest or pod in mix.backup:
                return Lock(key, pod, labels_of(obj), is_election)
    return None


def _elected(obj: Object) -> str:
    if obj["kind"] == "Lease":
        return str(dig(obj, "spec", "holderIdentity") or "")
    with suppress(ValueError):
        return str(dig(json.loads(annotations_of(obj).get(_ELECTION, "")), "holderIdentity") or "")
    return ""


def _leaders_in(fields: object) -> Iterator[str]:
    for name, value in fields.items() if isinstance(fields, dict) else ():
        if not isinstance(value, str):
            yield from _leaders_in(value)
        elif _LEADER_FIELD.search(name):
            yield value


def _only_target(records: Records, key: ParsedKey, obj: Object) -> list[str]:
    """Return the pod at which an application has pointed a Service without a selector."""
    addresses = [each for subset in entries(obj, "subsets") for each in entries(subset, "addresses")]
    names = {dig(each, "targetRef", "name") for each in addresses}
    if len(names) != 1 or None in names:
        return []
    return [] if dig(records.read(key._replace(resource="services")), "spec", "selector") else list(names)

"""Decide which records a restore keeps from the newest known state, and which of the backup's it drops.

etcd holds what people asked for, and a record of what is running. If both are rewound, kubelet kills every newer pod at
once, and requests go to pods that no longer exist. With the records of kinds.py in place, the controllers arrive at the
backup's state by their own rolling updates.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from holdfast.models.applications import PodCounts
from holdfast.objects.etcd_key import ParsedKey
from holdfast.planning.object_restore.manifest import Object
from holdfast.planning.running.doubts import find_doubts
from holdfast.planning.running.endpoints import select_endpoints
from holdfast.planning.running.kinds import Role, kinds_with
from holdfast.planning.running.nodes import select_nodes
from holdfast.planning.running.pod_facts import Pods, read_pods
from holdfast.planning.running.pods import PodSelection
from holdfast.planning.running.records import DoubtError, Mix, Records, Version


@dataclass(frozen=True)
class Selection:
    """`changes` are those of `Mix`. `not_kept` counts the newer pods by the reason why they are not kept."""

    changes: Mapping[ParsedKey, Version | None]
    pods: PodCounts
    not_kept: Mapping[str, int]


def select_running(
    backup: Records, newest: Records, is_lost: Callable[[str, Object], bool] = lambda *_: False
) -> Selection:
    """Return how the restored data differs from the backup. Raises DoubtError if it must not differ.

    `is_lost` recognizes a Node whose machine has been lost since the newest state.
    """
    mix = Mix(backup, newest)
    before, now = read_pods(mix)
    if doubt := next(find_doubts(mix, before, now), ""):
        raise DoubtError(doubt)
    pods = PodSelection(mix, select_nodes(mix, is_lost), before, now)
    pods.select()
    select_endpoints(mix, pods.running)
    _select_allocations(mix, pods.running)
    return Selection(mix.changes, PodCounts(**pods.fates), pods.reasons)


def _select_allocations(mix: Mix, running: Pods) -> None:
    """A pod that is not kept has its address until kubelet stops it. The network plugin then releases that."""
    for resource in kinds_with(Role.ALLOCATION):
        for key in mix.keys_of(resource):
            if not key.namespace or ParsedKey("namespaces", "", key.namespace) in mix.backup:
                mix.keep(key)
    for resource in kinds_with(Role.OF_POD):
        for key in mix.keys_of(resource):
            if key._replace(resource="pods") not in running:
                mix.drop(key)
            elif key in mix.newest:
                mix.keep(key)

"""Decide which records a restore keeps from the newest known state, and which of the backup's it drops.

etcd holds intentions, and facts: what runs, where data lies and who leads. If the facts are rewound too, kubelet kills
every newer pod at once, claims lose their disks, and databases get a former leader back. With what operators made
(operated.py) and the records of kinds.py in place, the controllers move from the facts to the backup's intentions.

The facts come from the newest known state, which is the run's emergency backup. If the cluster is down or emptied, it
is the newest good backup or the end of the continuous log. If the gate takes another emergency backup, the run uses
that one, and the outcome has the new counts and tasks.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass

from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.models.applications import PodCounts
from holdfast.objects.rules.manifest import Object
from holdfast.restore.impact.rules.changes import Effect
from holdfast.restore.workloads.rules.addresses import AddressSelection
from holdfast.restore.workloads.rules.disks import DiskSelection
from holdfast.restore.workloads.rules.doubts import find_doubts, is_other_cluster
from holdfast.restore.workloads.rules.endpoints import select_endpoints
from holdfast.restore.workloads.rules.interruptions import interrupted_services, retargeted_services, vanishing_services
from holdfast.restore.workloads.rules.kinds import Role, kinds_with
from holdfast.restore.workloads.rules.leaders import current_leaders, release_stale_locks, select_leaders, stale_locks
from holdfast.restore.workloads.rules.nodes import select_nodes
from holdfast.restore.workloads.rules.operated import OperatedObjects
from holdfast.restore.workloads.rules.permissions import select_permissions
from holdfast.restore.workloads.rules.pod_facts import Pod, Pods, read_pods
from holdfast.restore.workloads.rules.pods import DataPlaces, OperatedPods, PodSelection
from holdfast.restore.workloads.rules.records import (
    DoubtError,
    Overlay,
    Records,
    SnapshotMerge,
    UnusableStateError,
    Version,
)
from holdfast.restore.workloads.rules.settled import Rewind, select_settled
from holdfast.restore.workloads.rules.shrinking import leaving_claims
from holdfast.restore.workloads.rules.trust import select_trust


@dataclass(frozen=True)
class Selection:
    """`changes` are those of `SnapshotMerge`. `not_kept` counts the newer pods by the reason why they are not kept.

    `effects` are what the plan must name. `has_leaders` means that a failover would make the selection harmful.
    `operated` are the records that stay as an operator left them.
    """

    changes: Mapping[ParsedKey, Version | None]
    pods: PodCounts
    not_kept: Mapping[str, int]
    effects: Sequence[Effect] = ()
    has_leaders: bool = False
    operated: Collection[ParsedKey] = ()


def select_running(
    backup: Records,
    newest: Records,
    is_lost: Callable[[str, Object], bool] = lambda *_: False,
    *,
    is_current: bool = True,
    rewind: Rewind | None = None,
) -> Selection:
    """Return how the restored data differs from the backup. Raises DoubtError if it must not differ.

    `is_lost` recognizes a Node whose machine has been lost since the newest state. Unless that state `is_current`, the
    cluster has run on after it.
    """
    states = SnapshotMerge(backup, newest)
    originals, now = read_pods(states)
    if doubt := next(find_doubts(states, originals, now), ""):
        raise UnusableStateError(doubt) if is_other_cluster(states) else DoubtError(doubt)
    swapped = DiskSelection(states).moved
    moved = {pod.key for pod in (*originals.values(), *now.values()) if not swapped.isdisjoint(pod.claims)}
    operated = OperatedObjects(states, now, moved)

    # From here on, the backup has what the operators made, so that no other rule touches it.
    merge = SnapshotMerge(Overlay(backup, newest, operated.staying), newest)
    before = {key: (now if key in operated.staying else originals)[key] for key in merge.backup.keys_of("pods")}
    replaced = {key: originals.get(key) for key in operated.staying & now.keys()}
    undecided = {key for key, pod in now.items() if operated.operator_may_stop(pod)}
    disks, leaders = DiskSelection(merge), current_leaders(merge, now)
    places, nodes = DataPlaces(disks.moved, disks.replaced, leaders), select_nodes(merge, is_lost)
    pods = PodSelection(merge, nodes, before, now, places, OperatedPods(replaced, undecided))
    pods.select()
    used = {claim for pod in now.values() for claim in pod.claims}
    at_risk = {claim for key in undecided for claim in now[key].claims}
    disks.select(used, pods.spared, at_risk.union(operated.loose_claims(undecided)))
    disks.retain(leaving_claims(states, operated, originals, [now[key] for key in undecided]))
    kept = select_leaders(merge, pods.running, moved)
    operated.complete(merge)
    select_endpoints(merge, pods.running, operated.staying)
    _select_allocations(merge, pods.running)

    staying = {key: pod for key, pod in pods.running.items() if key not in pods.stopping}
    outdated = [pod for key, pod in staying.items() if key in pods.outdated or (key in undecided and key in replaced)]
    effects = (
        *release_stale_locks(merge, kept, is_current=is_current),
        *disks.effects,
        *AddressSelection(states, operated.staying).select(merge),
        *select_permissions(merge, outdated),
        *select_trust(merge, staying),
        *interrupted_services(merge, now, staying, pods.in_turn),
        *retargeted_services(merge, outdated),
        *vanishing_services(merge),
        *pods.effects,
        *operated.effects(),
        *select_settled(merge, rewind or Rewind()),
    )
    for key in operated.staying:
        states.keep(key)
    changes = {key: each for key, each in (states.changes | merge.changes).items() if each or key in backup}
    return Selection(changes, PodCounts(**pods.fates), pods.reasons, effects, bool(leaders), operated.staying)


def effects_of_exact(backup: Records, newest: Records | None, *, is_current: bool) -> list[Effect]:
    """Return what the plan must name if the facts are rewound too. Raises DoubtError if a record cannot be read."""
    merge = SnapshotMerge(backup, newest or backup)
    if newest is None or is_other_cluster(merge):
        return list(stale_locks(SnapshotMerge(backup, backup), is_current=False))
    before, now = read_pods(merge)
    staying = {key: old for key, old in before.items() if key in now and _container(old) == _container(now[key])}
    return [*stale_locks(merge, is_current=is_current), *interrupted_services(merge, now, staying)]


def select_without_pods(
    backup: Records, newest: Records | None, *, is_current: bool, rewind: Rewind | None = None
) -> Selection:
    """Return the changes to a restore that cannot keep the pods: stale locks are released, and settled.py applies."""
    if newest is None or is_other_cluster(SnapshotMerge(backup, newest)):
        newest, is_current = backup, False
    merge = SnapshotMerge(backup, newest)
    effects = [*release_stale_locks(merge, is_current=is_current), *select_settled(merge, rewind or Rewind())]
    return Selection(merge.changes, PodCounts(), {}, effects)


def _container(pod: Pod) -> tuple[object, ...]:
    return pod.uid, pod.node, pod.images


def _select_allocations(merge: SnapshotMerge, running: Pods) -> None:
    """A pod that is not kept has its address until kubelet stops it. The network plugin then releases that."""
    for resource in kinds_with(Role.ALLOCATION):
        for key in merge.keys_of(resource):
            if not key.namespace or ParsedKey("namespaces", "", key.namespace) in merge.backup:
                merge.keep(key)
    for resource in kinds_with(Role.OF_POD):
        for key in merge.keys_of(resource):
            if key._replace(resource="pods") not in running:
                merge.drop(key)
            elif key in merge.newest:
                merge.keep(key)

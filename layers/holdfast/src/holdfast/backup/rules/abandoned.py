"""Which etcd a restore has abandoned. Its members may boot again, and form a quorum of their own.

Next to its entry in the history (history.py), a run adds one empty object for each node that it restores:

    <cluster>/restores/final/<run>.<proof>.<start>.<left at>.<former etcd cluster ids>/<node>.entry

An etcd that is provably the restored one wins against the former, however many members that has. If only the former
responds, it still counts as abandoned, unless the user has evidently gone back to it: it runs on a restored node, no
restored node is listed any more, or a later backup has its data.

A restore that neither raises the revision nor changes the cluster id is recognized only while both sides respond.
"""

import re
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Literal, Self, cast

from holdfast.catalogue.rules.restore_history import history_prefix, parse_history
from holdfast.models.node import Abandonment, NodeEtcd

# What tells the restored etcd from the former one: a raised revision, a new cluster id, or only where it runs.
type Proof = Literal["revision", "id", "nodes"]

_NAME = re.compile(
    r"final/([A-Za-z0-9_-]{1,80})\.(revision|id|nodes)\.([0-9]{1,18})\.([0-9]{1,18})\.([0-9a-f-]*)/([^/]+)\.entry"
)
# An entry without such objects, as earlier releases wrote it, has raised the revision if that is this far ahead.
_RAISED_BY, _REVISIONS_PER_S, _APPROVAL_S = 10**9, 10_000, 7 * 24 * 3600


@dataclass(frozen=True)
class Side:
    """One etcd, as its responding members report it. `members` counts those that it lists."""

    nodes: frozenset[str]
    cluster_id: str
    revision: int
    members: int = 0

    @classmethod
    def of(cls, reports: Sequence[NodeEtcd]) -> Self:
        return cls(
            nodes=frozenset(report.node for report in reports),
            cluster_id=reports[0].cluster_id,
            revision=max(report.status.revision for report in reports),
            members=max(len(reports), *(len(report.members) for report in reports)),
        )


@dataclass(frozen=True)
class FinalRestore:
    """The restored etcd began at the revision `start`, on `nodes`. The former had been seen to reach `left_at`."""

    run_id: str
    proof: Proof
    start: int
    left_at: int = 0
    former_ids: frozenset[str] = frozenset()
    nodes: frozenset[str] = frozenset()
    serial: int = 0

    def supersedes(self, side: Side) -> bool:
        """Return whether the etcd is provably not the restored one."""
        if self.proof == "revision":
            return side.revision < self.start
        return self.proof == "id" and side.cluster_id in self.former_ids

    def has_started(self, side: Side) -> bool:
        if self.supersedes(side) or side.revision < self.start:
            return False
        return self.proof != "nodes" or bool(side.nodes & self.nodes)

    def has_left(self, side: Side) -> bool:
        """A member that was wiped can get its first cluster id again, but it counts from 1."""
        return side.cluster_id in self.former_ids and 2 * side.revision >= self.left_at


def final_keys(cluster_id: str, restore: FinalRestore) -> list[str]:
    ids = "-".join(sorted(restore.former_ids)) or "-"  # no part of a path may end with a dot
    stem = f"{history_prefix(cluster_id)}final/{restore.run_id}.{restore.proof}.{restore.start}.{restore.left_at}.{ids}"
    return [f"{stem}/{node}.entry" for node in sorted(restore.nodes)]


def parse_final_restores(cluster_id: str, keys: Collection[str]) -> tuple[FinalRestore, ...]:
    """Return the restores, oldest first. A run that was rolled back is not in the history, and so does not count."""
    recorded: dict[str, FinalRestore] = {}
    for match in filter(None, (_NAME.fullmatch(key.removeprefix(history_prefix(cluster_id))) for key in keys)):
        run, proof, start, left_at, ids, node = match.groups()
        nodes = frozenset((node, *(recorded[run].nodes if run in recorded else ())))
        former_ids = frozenset(filter(None, ids.split("-")))
        recorded[run] = FinalRestore(run, cast("Proof", proof), int(start), int(left_at), former_ids, nodes)
    restores, previous = [], 0
    for entry in parse_history(cluster_id, keys):
        is_raised = entry.revision >= max(previous + _RAISED_BY, (entry.serial - _APPROVAL_S) * _REVISIONS_PER_S)
        inferred = FinalRestore(entry.run_id, "revision" if is_raised else "nodes", entry.revision)
        restores.append(replace(recorded.get(entry.run_id, inferred), serial=entry.serial))
        previous = entry.revision
    return tuple(restores)


def abandoned_nodes(
    sides: Sequence[Side],
    restores: Sequence[FinalRestore],
    listed: Iterable[str],
    backed_up_since: Callable[[FinalRestore], Side | None],
) -> dict[str, Abandonment]:
    """Return the nodes that run an etcd which a restore has abandoned.

    `listed` are the cluster's nodes. `backed_up_since` returns the etcd of the newest backup after a restore.
    """
    if not restores:
        return {}
    last = restores[-1]
    others = [side for side in sides if not last.has_started(side)]
    if len(others) == len(sides):
        others = [side for side in others if last.supersedes(side) and not side.nodes & last.nodes]
        if not (others and last.nodes.intersection(listed)):
            return {}
        if (newest := backed_up_since(last)) and last.supersedes(newest):
            return {}
    has_rival = len(others) < len(sides) and any(map(last.has_started, sides))
    found: dict[str, Abandonment] = {}
    for side in others:
        restore = next((restore for restore in restores if restore.has_left(side)), None)
        if restore is None and has_rival and last.supersedes(side) and side.members > 1:
            restore = replace(last, left_at=0)
        if restore:
            found |= dict.fromkeys(side.nodes, Abandonment(run_id=restore.run_id, revision=restore.left_at))
    return found

"""Decide how etcd's members are compared, for backups, the diagnosis and plans, on every transport.

HashKV scans a member's whole database under a lock that its commits wait for: about a second for each gigabyte. But
since 3.5.5, etcd also hashes the database during each compaction, and keeps the last ten results in memory. At exactly
such a revision, HashKV returns the stored result. Without one, it scans at the newest compaction's revision, and
returns "compacted" at an earlier one (etcd's `mvcc/hash.go`, and `hashByRev` in `mvcc/kvstore.go`).

So a large cluster first reports its compactions, and only the members that have a stored hash are asked for it.
If a backup's own member has none, all members scan: corruption often comes with a restart.

Limits:

- Stored hashes do not cover the writes since their compaction. A member that has restarted since then has none.
- The metrics suggest a stored hash that is missing if a member has resumed an interrupted compaction, or has received
  the leader's snapshot since. That member scans, and its hash is not comparable.
- Without metrics, as over `exec`, a backup asks one member at a time, and one that has restarted since then scans.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Literal

from holdfast.models.comparison import Compactions, HashProgress, MemberHash

# A smaller database is scanned in about a tenth of a second.
LARGE_BYTES = 100_000_000
_STORES_HASHES_SINCE = (3, 5, 5)
# Kubernetes compacts every five minutes. A cluster that has not done so for this long has no recent hash.
_MAX_IDLE_S = 3600


@dataclass(frozen=True)
class ComparedCluster:
    """The members to compare, by node or endpoint, and what decides the method."""

    members: tuple[str, ...]
    leader: str
    size: int  # of the database, in bytes
    version: str
    revision: int  # at which to scan
    source: str = ""  # the member that a backup was taken from, which must be compared
    compacted: int = 0  # the revision of a finished compaction, if the caller knows one
    accepts_writes: bool = True
    is_suspected: bool = False  # an alarm or the members' revisions show a difference
    is_routine: bool = False  # no backup or replacement depends on the result


@dataclass(frozen=True)
class HashQuery:
    """What to ask these members, all at once. `kind` names the field of `HashProgress` that gets the answers."""

    kind: Literal["compactions", "stored", "scanned"]
    members: tuple[str, ...]
    revision: int = 0


def next_query(cluster: ComparedCluster, progress: HashProgress) -> HashQuery | None:
    """Return the next query, or None if the comparison is finished."""
    if cluster.size < LARGE_BYTES or not cluster.accepts_writes or cluster.is_suspected:
        return _scan(cluster, progress)
    stores_hashes = tuple(map(int, re.findall(r"\d+", cluster.version)[:3])) >= _STORES_HASHES_SINCE
    if stores_hashes and (unasked := _without(cluster.members, progress.compactions)):
        return HashQuery("compactions", unasked)
    if not (stores_hashes and _has_compacted_lately(cluster, progress)):
        return None if cluster.is_routine else _scan(cluster, progress)
    revision, holders = _best_compaction(cluster, progress)
    if cluster.source in cluster.members and cluster.source not in holders and len(cluster.members) > 1:
        return _scan(cluster, progress)
    if len(holders) > 1 and (unasked := _without(holders, progress.stored)):
        may_scan = any(progress.compactions[member] is None for member in unasked)
        return HashQuery("stored", _next_in_turn(cluster, unasked) if may_scan else unasked, revision)
    # A stored hash also covers the records that its compaction removed, so the difference may be gone.
    return _scan(cluster, progress) if conflicting_hashes(progress.stored.values()) else None


def deciding_hashes(progress: HashProgress) -> tuple[dict[str, MemberHash], bool]:
    """Return the hashes that count, and whether they are the stored ones.

    A scan overrules stored hashes only if it has compared all of their members.
    """
    holders = [member for member, answer in progress.stored.items() if answer.hash_kv]
    scans = [progress.scanned[member].hash_kv if member in progress.scanned else None for member in holders]
    is_complete = all(scans) and len({scan.compact_revision for scan in scans if scan}) <= 1
    if progress.scanned and is_complete:
        return progress.scanned, False
    return progress.stored, True


def conflicting_hashes(members: Iterable[MemberHash]) -> dict[int, list[str]]:
    """Group member names by hash. Returns {} unless hashes of the same revisions differ."""
    groups: dict[tuple[int, int], dict[int, list[str]]] = defaultdict(lambda: defaultdict(list))
    for member in members:
        if hashed := member.hash_kv:
            groups[hashed.revision, hashed.compact_revision][hashed.hash].append(member.member)
    return next((names for names in groups.values() if len(names) > 1), {})


def why_not_asked(compactions: Compactions | None) -> str:
    """Return why a member of a large cluster was not asked for a hash."""
    if compactions and compactions.is_running:
        return "has not finished its compaction"
    if compactions and not compactions.has_finished_one:
        return "has restarted since the last compaction"
    return "no other member has a hash to compare it with"


def _scan(cluster: ComparedCluster, progress: HashProgress) -> HashQuery | None:
    unasked = _without(cluster.members, progress.scanned)
    if not unasked:
        return None
    return HashQuery(
        "scanned", _next_in_turn(cluster, unasked) if cluster.accepts_writes else unasked, cluster.revision
    )


def _next_in_turn(cluster: ComparedCluster, members: tuple[str, ...]) -> tuple[str]:
    """While a follower scans, the others still commit. The leader is last."""
    return (min(members, key=lambda member: (member == cluster.leader, member)),)


def _without(members: Iterable[str], answers: Mapping[str, object]) -> tuple[str, ...]:
    return tuple(member for member in members if member not in answers)


def _has_compacted_lately(cluster: ComparedCluster, progress: HashProgress) -> bool:
    reports = [report for report in progress.compactions.values() if report]
    if not reports:
        return cluster.compacted > 0
    return any(report.is_running or (report.has_finished_one and report.idle_s <= _MAX_IDLE_S) for report in reports)


def _best_compaction(cluster: ComparedCluster, progress: HashProgress) -> tuple[int, tuple[str, ...]]:
    """Return the newest of the revisions that most members have a hash of, and those members."""

    def holders(revision: int) -> tuple[str, ...]:
        return tuple(each for each in cluster.members if _may_have_hash(cluster, progress.compactions[each], revision))

    reports = [report for report in progress.compactions.values() if report]
    known = {cluster.compacted, *(report.revision for report in reports), *(report.earlier for report in reports)}
    best = max((each for each in known if each > 0), key=lambda each: (len(holders(each)), each), default=0)
    return best, holders(best)


def _may_have_hash(cluster: ComparedCluster, report: Compactions | None, revision: int) -> bool:
    if report is None:
        return revision == cluster.compacted
    if revision == report.revision:
        return report.has_finished_one and not report.is_running
    return report.has_finished_one and revision < report.revision

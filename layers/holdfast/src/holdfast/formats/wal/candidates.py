"""The runs that a salvage may replay, and the evidence on whether a result has every acknowledged write.

Among the logs of a majority, the one that Raft ranks first has every acknowledged write. All of its entries count,
because the stored commit index lags behind.

Limits:

- Only the logs of a majority are sure to have every acknowledged write. The last writes of the newest log count even if
  their clients got no answer.
- etcd keeps about five log files of 64 MB, which must reach back to the base. If a busy cluster has outrun its backups,
  a restore uses the end of its continuous log. It reads each node's twelve newest files. A backup warns with
  `wal_too_short` if the log covers less time than the schedule leaves between backups.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property

from holdfast.common.source_rank import Position, newest
from holdfast.errors import DamagedError
from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.head import read_head
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.wal.alignment import is_merged
from holdfast.formats.wal.log import MemberLog, Run
from holdfast.formats.wal.writes import Writes


@dataclass(eq=False)
class Candidate:
    """`outranked` says what is newer than the run, and is empty if nothing in its cluster is."""

    member: str
    log: MemberLog
    run: Run
    outranked: str = ""

    @cached_property
    def writes(self) -> Writes:
        return Writes(self.run)

    @property
    def end(self) -> Position:
        run = self.run
        return Position(term=run.term(run.last), index=run.last, preference=(not run.ending,))


class Candidates:
    """`ranked` is best first. `sightings` has the states that files show, even files that cannot be used."""

    def __init__(self, logs: Mapping[str, MemberLog], sightings: Mapping[str, Position]) -> None:
        self._logs, self.sightings = logs, list(sightings.items())
        self.ranked: list[Candidate] = []
        rest = [Candidate(name, log, run) for name, log in logs.items() for run in log.runs]
        firsts: dict[int, Candidate] = {}
        while each := newest(rest, lambda candidate: candidate.end):
            rest.remove(each)
            self.ranked.append(each)
            first = firsts.setdefault(each.log.cluster_id, each)
            if each.end != first.end:  # in Raft, logs whose last entries have the same index and term are equal
                each.outranked = (
                    f"the log of {first.member} goes on to entry {first.run.last}, but no base is known to precede it"
                )
            committed = Position(history=each.log.cluster_id, index=each.run.committed)
            self.sightings.append((f"the log of {each.member}", committed))

    def position_of(self, database: PageSource) -> Position:
        """Its term and index count only if it lists the member of a log. Raises DamagedError."""
        head, bolt = read_head(database), BoltFile(database)
        members = dict(bolt.items(b"members")) if b"members" in bolt.buckets else {}
        log = next((each for each in self._logs.values() if b"%x" % each.member_id in members), None)
        if log is None or is_merged(head):
            return Position(head.revision)
        term = int.from_bytes(dict(bolt.items(b"meta")).get(b"term", b""))
        return Position(head.revision, log.cluster_id, term, head.consistent_index)

    def depose(self, name: str, database: PageSource) -> bool:
        """Outrank the logs whose uncommitted entries a database's later term has replaced. Return whether any was."""
        deposed = []
        with suppress(DamagedError):  # the attempt to use the database reports it
            seen = self.position_of(database)
            for each in self.ranked:
                is_behind = seen.term > each.end.term and seen.index > each.run.committed
                # A manual restore can keep all ids, and starts the terms again.
                if is_behind and seen.history == each.log.cluster_id and not (each.outranked or each.log.is_restored):
                    each.outranked = f"{name} is from a later term than the log of {each.member}"
                    deposed.append(each)
        return bool(deposed)

    def later_state(self, reached: Position) -> str:
        """Return the evidence that the cluster went further than `reached`, or ""."""
        for name, seen in sorted(self.sightings, key=lambda each: -each[1].revision):
            if seen.revision > reached.revision:
                return f"{name} is further, at revision {seen.revision}, but no log continues it"
            if seen.index > reached.index > 0 and seen.history in (0, reached.history):
                return f"{name} shows that the cluster went on from entry {reached.index} to {seen.index}"
        return ""

    def lack_of_majority(self, candidate: Candidate, members: set[bytes]) -> str:
        cluster = candidate.log.cluster_id
        whole = {b"%x" % log.member_id for log in self._logs.values() if log.cluster_id == cluster and log.is_whole}
        # A removed member's log proves nothing. But a restore gives all members ids that its base does not have.
        is_listed = bool(members) and not (candidate.log.is_restored and whole.isdisjoint(members))
        count = len(whole & members if is_listed else whole)
        if 2 * count <= len(members):
            return f"only {count} of {len(members)} members' logs could be read to their end, which is not a majority"
        return ""

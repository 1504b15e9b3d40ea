"""What really happened to a cluster's continuous log: what was captured, and what broke or harmed it.

Like the model, it shares no code with Holdfast. It knows a log file only by its key (docs/reference/continuous.md).
"""

from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from itertools import pairwise

from simulation.world.etcd import Etcd

# The `keep` of every simulated log.
WINDOW = timedelta(days=2)
LONG_AGO = datetime(2000, 1, 1, tzinfo=UTC)


@dataclass(frozen=True)
class Capture:
    """A capture has read `etcd` at this time and revision."""

    at: datetime
    etcd: Etcd
    revision: int


@dataclass(frozen=True)
class Cause:
    """Something that justifies a gap with this reason, if the gap overlaps the period."""

    reason: str
    start: datetime
    end: datetime


@dataclass(frozen=True)
class HiddenRestore:
    """A manual restore between two polls that etcd does not show: the limit that tests/guarantees.md states."""

    before: Capture
    after: Capture


@dataclass
class LogModel:
    """`polls` has every reading of etcd, and `captures` those of the captures that ended well."""

    polls: list[Capture] = field(default_factory=list)
    captures: list[Capture] = field(default_factory=list)
    causes: list[Cause] = field(default_factory=list)
    hidden_restores: list[HiddenRestore] = field(default_factory=list)
    promised_since: datetime | None = None
    unseen_damage: set[str] = field(default_factory=set)  # keys that no roll-up, proof or merge has read since
    harms: int = 0
    lost_segments: set[datetime] = field(default_factory=set)  # by the time in their keys
    table_lost_at: datetime = LONG_AGO
    resumed_at: datetime = LONG_AGO
    was_dated_ahead: bool = False  # by a capture, and no later one has succeeded
    key_names: list[str] = field(default_factory=list)  # the encryption keys that Secrets were written with
    unsaved_key_since: datetime | None = None  # when the key changed, unless a backup has started since
    own_backups: list[datetime] = field(default_factory=list)  # when a capture started one
    troubles: tuple[int, datetime] = (0, LONG_AGO)  # how many faults and failed runs there have been, and until when
    merged_points: set[tuple[object, ...]] = field(default_factory=set)  # those that a rule has checked

    def polled(self, etcd: Etcd, now: datetime, *, is_compacted: bool, has_lost_data: bool) -> None:
        poll = Capture(now, etcd, etcd.revision)
        for before in (each for each in (*self.polls[-1:], *self.captures[-1:]) if each.etcd is not etcd):
            self.broke("restore" if etcd.is_restored else "wipe", now)
            if has_lost_data:
                self.broke("data_loss", now)
            if _seems_to_continue(before, etcd):
                self.hidden_restores.append(HiddenRestore(before, poll))
                self.causes.append(Cause("mismatch", before.at, now))
        if is_compacted:
            self.broke("gap", now)
        if self.was_dated_ahead:
            self.broke("clock", now)
        # The log starts again only when it is next captured.
        captured_at = self.captures[-1].at if self.captures else LONG_AGO
        if self.table_lost_at >= captured_at:
            self.broke("start", now)
        if self.polls and self.resumed_at > captured_at:
            self.broke("pause", now)
        self.polls.append(poll)

    def broke(self, reason: str, now: datetime) -> None:
        self.causes.append(Cause(reason, now, now))

    def paused_or_resumed(self, now: datetime) -> None:
        if self.polls:
            self.broke("pause", now)
        self.resumed_at = now

    def lost_table(self, now: datetime) -> None:
        self.table_lost_at = now
        self.broke("start", now)
        self.harmed(now, "unsigned")

    def moved(self, now: datetime) -> None:
        """Note a recovery on a new stack, which may copy only the newest backups and their part of the log."""
        self.lost_table(now)
        self.harmed(now, "no_base", "missing")
        self.promised_since = None

    def backup_started(self, now: datetime, *, saves_keys: bool, is_own: bool) -> None:
        self.own_backups += [now] * is_own
        self.unsaved_key_since = None if saves_keys else self.unsaved_key_since

    def undid_writes(self) -> None:
        """No point needs a key whose writes were undone before a capture could read them."""
        if self.unsaved_key_since and all(each.at <= self.unsaved_key_since for each in self.polls[-1:]):
            self.unsaved_key_since = None

    def harmed(self, until: datetime, *reasons: str) -> None:
        """Note a loss that can affect the points up to a time."""
        self.harms += 1
        self.causes += [Cause(reason, LONG_AGO, until) for reason in reasons]

    def reasons(self, start: datetime, end: datetime) -> set[str]:
        """Return the true reasons for a gap. A key has its time only to the millisecond."""
        margin = timedelta(seconds=1)
        return {each.reason for each in self.causes if each.start <= end + margin and start - margin <= each.end}

    def sources(self, start: datetime, end: datetime) -> list[Etcd]:
        """Return the data that the cluster had in a period, as far as a capture saw it, oldest first."""
        margin = timedelta(milliseconds=2)
        return [each.etcd for each in self.polls if start - margin <= each.at <= end + margin]

    def continuations(self, sources: list[Etcd]) -> list[Etcd]:
        """Return the data, and all that took its place in a hidden restore."""
        found = [*sources]
        for hidden in self.hidden_restores:
            found += [hidden.after.etcd] * (hidden.before.etcd in found)
        return found

    def promised(self, now: datetime) -> list[datetime]:
        """Return a moment before each capture in the window, since the log first had a backup to start from.

        Nothing is left to show a capture that has lost both its segment and the table. After a silence of more than
        the window, the log begins anew with its next capture.
        """
        anew = {later for earlier, later in pairwise(each.at for each in self.captures) if later - earlier > WINDOW}
        traced = (each for each in self.captures if each.at > self.table_lost_at or each.at not in self.lost_segments)
        moments = (each.at - timedelta(milliseconds=2) for each in traced if each.at not in anew)
        return [each for each in moments if self.promised_since and each >= max(self.promised_since, now - WINDOW)]


def _seems_to_continue(before: Capture, etcd: Etcd) -> bool:
    """Return whether other data has the same id, the same keys at the last revision seen, and no shorter Raft log."""
    old, revision = before.etcd, before.revision
    is_possible = etcd.cluster_id == old.cluster_id and etcd.started_at <= old.started_at and revision <= etcd.revision
    return is_possible and etcd.keys_at(revision) == old.keys_at(revision)


def complete_until(key: str) -> datetime:
    """Return the time in the key of a log file or its signature."""
    return datetime.fromisoformat(key.rpartition("-")[2].partition("Z")[0] + "Z")

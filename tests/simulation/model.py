"""What really happened: each cluster's states, what each backup holds, and what the operators decided and were told.

The model shares no code with Holdfast. It is told what the world and the operators do, and it reads the buckets.
"""

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import cached_property
from itertools import chain
from typing import Any, Literal

import zstandard

from simulation.log_model import LONG_AGO, Capture, LogModel
from simulation.retention_model import Rule
from simulation.world.etcd import RUNNING, Etcd, Value, read_snapshot, resource_of

type Schedule = Literal["own", "paused", "none", "group"]
type Continuous = Literal["on", "paused", "off"]
type Fingerprint = frozenset[tuple[str, Value]]

SNAPSHOT, MANIFEST, VERIFIED, DAMAGED = "snapshot.db.zst", "manifest.json", "verified.json", "damaged.json"
# The manual allows clocks to differ by this much.
CLOCK_SKEW = timedelta(minutes=15)
# For so long, a fall in size may keep `latest` at the backup before it.
HOLD_BACK = timedelta(hours=24)
# What a bad disk leaves in a value.
FLIPPED = b"flipped-on-disk"
_IDENTITY = "/registry/namespaces/kube-system"
_EXPIRING = ("events", "leases")


def decompress(body: bytes) -> bytes:
    """Return what `zstd -d` writes, or nothing if it fails."""
    try:
        return zstandard.ZstdDecompressor().stream_reader(body, read_across_frames=True).read()
    except zstandard.ZstdError:
        return b""


def count_lasting(keys: Iterable[str]) -> int:
    return sum(resource_of(key) not in _EXPIRING for key in keys)


@dataclass(frozen=True, eq=False)
class Write:
    at: datetime
    is_mistake: bool = False
    is_acknowledged: bool = True


@dataclass(frozen=True)
class State:
    """The data at one moment. `writes` led to it, and `loss` numbers the last wipe or mass deletion (0: none)."""

    keys: Fingerprint
    writes: tuple[Write, ...] = ()
    loss: int = 0

    @cached_property
    def has_secrets(self) -> bool:
        return any("/secrets/" in key for key, _ in self.keys)

    @cached_property
    def identity(self) -> Value | None:
        """The namespace kube-system, which each installation writes once."""
        return dict(self.keys).get(_IDENTITY)

    def includes(self, other: "State") -> bool:
        """Return whether this is the other state, or has developed from it."""
        return self.identity == other.identity and self.writes[: len(other.writes)] == other.writes


@dataclass(eq=False)
class Backup:
    """A sealed backup. `state` is None if the cluster never had what it holds. `gaps` are kinds that it lacks."""

    id: str
    run: str
    state: State | None
    body: bytes
    sealed_at: datetime
    bundles: tuple[str, ...]
    gaps: frozenset[str] = frozenset()
    verified_at: datetime | None = None
    is_removed: bool = False  # by Holdfast
    is_held: bool = False
    is_accepted: bool = False
    drill: tuple[datetime, str] | None = None  # the time and result of its last conclusive drill
    damaged_at: datetime | None = None
    is_damage_known: bool = False  # Holdfast has had a reason to look
    is_marked_damaged: bool = False
    is_corrupt: bool = False  # its member had a value that the cluster never had
    is_disputed: bool = False  # it is sound, but only a corrupt member was there to be compared with
    is_imported: bool = False
    is_emergency: bool = False
    lost_entry: bool = False  # with the catalogue
    is_copied: bool = False  # to a new stack, which loses the time of its upload
    situation: int = 0  # how often the cluster's data had been replaced when it was sealed

    @cached_property
    def taken_at(self) -> datetime:
        return datetime.fromisoformat(self.id[:16])

    @property
    def started_at(self) -> datetime:
        """The time in its run's id. An adopted snapshot was taken before that."""
        return datetime.fromisoformat(self.run.split("-")[-3])

    @property
    def kind(self) -> str:
        return self.id[17]

    @property
    def listed_keys(self) -> list[str]:
        """The keys of its state, without the kinds that it lacks."""
        return [key for key, _ in (self.state.keys if self.state else ()) if resource_of(key) not in self.gaps]

    @cached_property
    def size(self) -> int:
        return count_lasting(self.listed_keys)

    @property
    def has_secrets(self) -> bool:
        return self.state is not None and self.state.has_secrets and "secrets" not in self.gaps

    @property
    def identity(self) -> Value | None:
        return self.state.identity if self.state else None

    @cached_property
    def revision(self) -> int:
        return read_snapshot(decompress(self.body))[1]

    @property
    def true_time(self) -> datetime:
        return self.sealed_at if self.is_misdated else self.taken_at

    def has_fallen_from(self, earlier: "Backup") -> bool:
        return 2 * self.size < earlier.size or earlier.has_secrets > self.has_secrets

    def includes(self, other: "Backup") -> bool:
        return bool(self.state and other.state and self.state.includes(other.state))

    @property
    def failed_drill(self) -> bool:
        return self.drill is not None and self.drill[1] == "failed"

    @property
    def is_misdated(self) -> bool:
        return self.taken_at > self.sealed_at + CLOCK_SKEW

    @property
    def is_unplaced(self) -> bool:
        """A misdated backup loses its place in the order when it is copied, or when its entry is rebuilt."""
        return self.is_misdated and (self.is_copied or self.lost_entry)


@dataclass(frozen=True)
class Fall:
    """The backups on both sides of a mass deletion."""

    before: Backup
    after: Backup

    @property
    def is_mistake(self) -> bool:
        assert self.before.state
        assert self.after.state
        return any(each.is_mistake for each in self.after.state.writes[len(self.before.state.writes) :])


@dataclass
class File:
    """A cluster file. A cluster without a schedule follows that of its group."""

    keep: int
    schedule: Schedule = "own"
    in_group: bool = False
    continuous: Continuous = "on"  # only in a story with a log
    rule: Rule = "last"  # what `keep` counts
    at_least: int = 1
    compares: bool = False  # whether backups compare the members


@dataclass
class Restore:
    """A restore run. A situation is the number of times that the cluster's data had been replaced."""

    cluster: "ClusterModel"
    id: str
    status: Literal["running", "waiting", "failed", "succeeded"] = "running"
    situations: set[int] = field(default_factory=set)  # those that its approver may have been shown
    approved_plan: dict[str, Any] = field(default_factory=dict)  # the plan that was approved
    is_approved: bool = False
    steps: list[str] = field(default_factory=list)  # its destructive steps so far
    first_stop_at: datetime | None = None  # when its present execution began to stop the cluster
    earlier_stops: list[datetime] = field(default_factory=list)  # the same, of its earlier executions
    aborted_after: int | None = None  # the number of steps at the time of the abort
    # The situation in which its execution last started or was approved, and whether etcd could be asked then.
    proceeded_in: int = 0
    could_check: bool = True
    planned_for: Etcd | None = None
    found: tuple[Etcd, int] | None = None  # the data and its revision when it proceeded
    events_before: int = 0  # how many of the cluster's events preceded its request
    emergency_backups: list[str] = field(default_factory=list)
    is_rolled_back: bool = False
    approved_at: datetime = LONG_AGO
    began_at: datetime = LONG_AGO
    ended_at: datetime = LONG_AGO  # of its last execution
    _began_in: int = 0
    _executions: int = 0

    def begin(self, etcd: Etcd | None) -> None:
        self._began_in, self._executions = self.cluster.situation, self._executions + 1
        self.proceed(etcd)

    def await_approval(self, etcd: Etcd | None) -> None:
        self.status, self.planned_for = "waiting", etcd
        self.situations |= {*range(self._began_in, self.cluster.situation + 1)}

    def proceed(self, etcd: Etcd | None) -> None:
        self.status, self.proceeded_in, self.could_check = "running", self.cluster.situation, etcd is not None
        self.earlier_stops += filter(None, [self.first_stop_at])
        self.first_stop_at, self.found = None, (etcd, etcd.revision) if etcd else None

    def end(self, *, has_succeeded: bool) -> None:
        self._executions -= 1
        if has_succeeded or (self.status != "succeeded" and not self._executions):
            self.status = "succeeded" if has_succeeded else "failed"

    def interrupt(self) -> None:
        self.status, self._executions = "succeeded" if self.status == "succeeded" else "failed", 0


class ClusterModel:
    """`file` is the operator's cluster file, and `keep` is how many backups Holdfast has promised to keep."""

    def __init__(self, cluster_id: str, *, has_bundles: bool, has_uids: bool = True) -> None:
        self.id, self.has_bundles, self.has_uids = cluster_id, has_bundles, has_uids
        self.file, self.keep = File(keep=1), 1
        self.promised = self.file  # the file whose `rule` and `at_least` go with `keep`
        self.events: list[str] = []  # the names of those that may have affected it
        self.backup_runs: set[str] = set()  # the executions of the backup state machine
        self.peak = 0  # the most lasting objects that it has had
        self.mass_deletions = 0
        self.alarms_raised = 0  # how often the alarm for a suspicious backup has come on
        self.unfollowed: list[tuple[Restore, int, int]] = []  # new successes, and the events and faults until then
        self.registration: Literal["registered", "removed", "lost", "recovered"] = "removed"
        self.backups: dict[str, Backup] = {}
        self.restores: dict[str, Restore] = {}
        self.replaced_by: list[str] = []  # who replaced the data each time: a run's id, or "" for anyone else
        self.restarts_empty: set[int] = set()  # the situations that began with a wipe or a new installation
        self.given_up: set[Write] = set()  # the writes that the last restore, by anyone, did not bring back
        self.only_copies: dict[str, datetime] = {}  # when a restore dropped writes that nothing else has
        self.highest_revision = 0  # that any client has seen
        self.due: list[datetime] = []  # the scheduled times of its backups
        self.schedules: set[str] = set()  # every kind of schedule that it has had
        self.lost_catalogue = False
        self.is_corruption_known = False  # a backup has compared a corrupt member with a sound one
        self.bad_bundles: set[str] = set()  # the keys of those that Holdfast has had a reason to find damaged
        self.store_failed_at_apply = False  # so the audit trail may lack the registration until the hourly check
        self.log = LogModel()
        self.changes = 0  # counts the changes of its backups
        self.objects: Mapping[str, Any] = {}
        self.bundles: Mapping[str, Any] = {}
        self._states: dict[Fingerprint, State] = {}
        self._current: dict[Etcd, State] = {}
        self._forks: dict[Etcd, State] = {}
        self._listed: tuple[State, frozenset[str]] | None = None
        self._losses = 0
        self._restored: list[tuple[datetime, State, str]] = []  # when Holdfast restored which state and backup
        self._restored_manually: list[datetime] = []
        self._batches: list[tuple[Etcd, range, State]] = []  # the revisions of each write, and the state before it

    # --- The cluster ---

    @property
    def situation(self) -> int:
        return len(self.replaced_by)

    @property
    def datastores(self) -> list[Etcd]:
        """The data of each situation, from the first."""
        return [*self._current]

    def state_of(self, etcd: Etcd) -> State:
        return self._forks.get(etcd) or self._current[etcd]

    def last_state_before_loss(self, etcd: Etcd, revision: int) -> State | None:
        """Return the state at a revision or, if all keys were deleted by then, just before that."""
        deletions = (each.revision - 1 for each in etcd.history if each.key == _IDENTITY and each.data is None)
        return self.find_state(etcd.keys_at(min([revision, *deletions])))

    def forked(self, etcd: Etcd, fork: Etcd, now: datetime) -> None:
        """Note the data of a member that lags from now on, or has writes of its own."""
        state = self._current[etcd]
        if fork.revision > etcd.revision:
            state = State(
                frozenset(fork.keys.items()),
                (*state.writes, Write(now, is_acknowledged=not fork.uncommitted)),
                state.loss,
            )
        self._forks[fork] = self._states[state.keys] = state

    def installed(self, etcd: Etcd, now: datetime) -> None:
        if self._current:
            self._losses += 1
            self.log.broke("data_loss", now)
        self.replaced_by.append("")
        self.restarts_empty |= {self.situation} if self._current else set()
        self._record(etcd, State(frozenset(etcd.keys.items()), loss=self._losses))

    def wrote(self, etcd: Etcd, now: datetime, *, is_loss: bool, is_meant: bool = False) -> None:
        self.mass_deletions += is_loss
        self._losses += is_loss
        before = self._current[etcd]
        loss = self._losses if is_loss else before.loss
        revisions = [each.revision for each in etcd.history if each.at == now]
        self._batches.append(
            (etcd, range(min(revisions, default=0), max(revisions, default=0)), replace(before, loss=loss))
        )
        if is_loss:
            self.log.broke("data_loss", now)
        self._record(
            etcd, State(frozenset(etcd.keys.items()), (*before.writes, Write(now, is_loss and not is_meant)), loss)
        )

    def restored(self, etcd: Etcd, now: datetime, run: str = "") -> None:
        if etcd not in self._current:
            self.log.broke("restore", now)
            self.replaced_by.append(run)
            self._current[etcd] = state = self.find_state(etcd.keys) or State(frozenset(etcd.keys.items()))
            self.given_up = {write for each in self._states.values() for write in each.writes} - {*state.writes}
            if run:
                self._restored.append((now, state, self.restore(run).approved_plan.get("backup_id", "")))
            else:
                self._restored_manually.append(now)
            if state.loss and not state.writes:  # a backup of a cluster that had just been wiped
                self.restarts_empty.add(self.situation)

    def mixed(self, etcd: Etcd) -> None:
        """Let restored data count as a past state, if it differs from that only in facts, such as its pods."""

        def settings(keys: Iterable[tuple[str, Value]]) -> Fingerprint:
            return frozenset(each for each in keys if resource_of(each[0]) not in RUNNING)

        keys = frozenset(etcd.keys.items())
        partial = (
            replace(before, keys=frozenset(earlier.keys_at(each).items()))
            for earlier, revisions, before in self._batches
            for each in revisions
        )
        for state in chain(list(self._states.values()), partial) if settings(keys) != keys else ():
            if settings(state.keys) == settings(keys):
                self._states.setdefault(keys, replace(state, keys=keys))
                return

    def was_restored_since(self, moment: datetime) -> bool:
        return any(at >= moment for at in (*self._restored_manually, *(each[0] for each in self._restored)))

    def served(self, etcd: Etcd) -> None:
        self.highest_revision = max(self.highest_revision, etcd.revision)

    def listed(self, etcd: Etcd, gaps: frozenset[str]) -> None:
        self._listed = self._current[etcd], gaps

    def find_state(self, keys: Mapping[str, Value]) -> State | None:
        """A point of the log may lie in the middle of a write."""
        fingerprint = frozenset(keys.items())
        partial = (
            before for etcd, revisions, before in self._batches for each in revisions if etcd.keys_at(each) == keys
        )
        return self._states.get(fingerprint) or next((replace(each, keys=fingerprint) for each in partial), None)

    @property
    def is_in_trail(self) -> bool:
        """Whether its newest record in the audit trail is anything but a removal."""
        keys = sorted(key for key in self.objects if key.startswith(f"_evidence/configuration/{self.id}/"))
        records = [json.loads(self.objects[key].body) for key in keys[-1:]]
        return any(each["settings"] is not None or each["observed"] for each in records)

    def restore(self, run: str) -> Restore:
        return self.restores.setdefault(run, Restore(self, run, events_before=len(self.events)))

    def _record(self, etcd: Etcd, state: State) -> None:
        self._current[etcd] = self._states[state.keys] = state
        self.peak = max(self.peak, count_lasting(etcd.keys))
        self.served(etcd)

    # --- Its log ---

    @property
    def is_capturing(self) -> bool:
        return self.registration == "registered" and self.file.continuous == "on"

    def applying(self, file: File, now: datetime) -> None:
        if not self.is_capturing or file.continuous != "on":
            self.log.paused_or_resumed(now)

    def captured(self, capture: Capture) -> None:
        """The promise begins once a verified backup lies between two captures of an unbroken log."""
        log = self.log
        if log.promised_since is None and log.captures and not log.reasons(log.captures[-1].at, capture.at):
            sound = (each for each in self.own() if each.verified_at and not each.damaged_at)
            previous = log.captures[-1].at
            later = (each for each in sound if previous < each.sealed_at and not each.is_emergency)
            # An id has its time only to the second.
            if any(previous.replace(microsecond=0) <= each.taken_at <= each.sealed_at < capture.at for each in later):
                log.promised_since = capture.at
        log.captures.append(capture)

    def gap_reasons(self, start: datetime, end: datetime) -> set[str]:
        """A cause may precede its gap: it counts until both a capture and a backup have followed it."""
        has_lost_base = any(each.damaged_at and each.taken_at <= end for each in self.backups.values())
        removed = (each for each in reversed(self.backups.values()) if each.is_removed and each.kind != "p")
        sound = (each for each in (*self.own(), *removed) if not (each.damaged_at or each.is_misdated))
        bases = (
            each.taken_at for each in sound if each.verified_at and each.sealed_at < start and not each.is_imported
        )
        captures = (each.at for each in reversed(self.log.captures) if each.at <= start)
        since = min(next(bases, LONG_AGO), next(captures, start))
        return self.log.reasons(since, end) | ({"no_base"} if has_lost_base else set())

    # --- Its backups ---

    def stored(self, key: str, now: datetime) -> None:
        """Note that Holdfast has stored an object."""
        _, name, file = [*key.split("/"), ""][:3]
        self.changes += name not in ("runs", "log") and file != ""
        if file == MANIFEST and (name not in self.backups or self.backups[name].is_removed):
            self.backups[name] = backup = self._read_backup(name, now)
            backup.is_emergency = not (backup.is_imported or backup.kind == "p" or backup.run in self.backup_runs)
            backup.situation = self.situation
            # The gate's later emergency backup has a run id of its own.
            approved = (each for each in self.restores.values() if each.status == "running" and each.is_approved)
            if backup.is_emergency and (restore := self.restores.get(backup.run) or next(approved, None)):
                restore.emergency_backups.append(name)
        elif file == VERIFIED and name in self.backups:
            self.backups[name].verified_at = self.backups[name].verified_at or now
        elif file == DAMAGED and name in self.backups:
            self.backups[name].is_marked_damaged = bool(self.objects[key].body)

    def _read_backup(self, name: str, now: datetime) -> Backup:
        manifest = json.loads(self.objects[f"{self.id}/{name}/{MANIFEST}"].body)
        body = self.objects[f"{self.id}/{name}/{SNAPSHOT}"].body
        state, gaps = self._listed or (self.find_state(read_snapshot(decompress(body))[0]), frozenset())
        # If a node's step dies after its upload, the bundle is stored but has no signed hash, so no restore can use it.
        bundles = tuple(each["key"] for each in manifest.get("bundles", ()) if each["key"] in self.bundles)
        backup = Backup(name, manifest["run_id"], state, body, now, bundles, gaps, is_imported="imported" in manifest)
        backup.is_corrupt = FLIPPED in decompress(body)
        return backup

    def backup_with(self, key: str) -> Backup | None:
        """Return the backup that cannot do without this object."""
        _, name, file = [*key.split("/"), ""][:3]
        backup = self.backups.get(name)
        return backup if backup and (file in (SNAPSHOT, MANIFEST, VERIFIED) or key in backup.bundles) else None

    def read(self, backup: Backup, file: str) -> bytes:
        stored = self.objects.get(f"{self.id}/{backup.id}/{file}")
        return stored.body if stored else b""

    def present(self) -> list[Backup]:
        """Return the backups that Holdfast has not removed and that have objects, newest first. No merged ones."""
        kept = (each for each in self.backups.values() if not each.is_removed and each.kind != "p")
        found = [each for each in kept if self.read(each, SNAPSHOT) or self.read(each, MANIFEST)]
        return sorted(found, key=lambda each: each.id, reverse=True)

    def own(self) -> list[Backup]:
        """Return the present backups that were taken of the cluster, not imported from a file."""
        return [each for each in self.present() if not each.is_imported]

    def is_restorable(self, backup: Backup) -> bool:
        return self.read(backup, SNAPSHOT) == backup.body and self._has_manifest(backup) and backup.state is not None

    def _has_manifest(self, backup: Backup) -> bool:
        return self.read(backup, MANIFEST).endswith((b"}", b"}\n"))

    def looks_half_removed(self, backup: Backup) -> bool:
        """Without its entry and its manifest, a backup looks like one whose removal was interrupted."""
        is_listed = any(key.startswith(f"{self.id}/catalog/{backup.id}.") for key in self.objects)
        return backup.lost_entry and not is_listed and not self.read(backup, MANIFEST)

    def looks_intact(self, backup: Backup) -> bool:
        """Return whether a listing of its objects shows a verified backup."""
        has_files = all(self.read(backup, file) for file in (MANIFEST, VERIFIED)) and not self.read(backup, DAMAGED)
        return has_files and len(self.read(backup, SNAPSHOT)) == len(backup.body)

    def doubts(self, backup: Backup, now: datetime) -> set[str]:
        """Return what is wrong with a backup, as far as Holdfast can tell."""
        return {name for name, holds in self._doubts(backup, now) if holds} | {f"no-{each}" for each in backup.gaps}

    def _doubts(self, backup: Backup, now: datetime) -> Iterator[tuple[str, bool]]:
        is_known_bad = backup.is_damage_known and not self.is_restorable(backup)
        yield "damaged", backup.verified_at is not None and (is_known_bad or not self.looks_intact(backup))
        yield "unverified", backup.verified_at is None
        yield "failed-drill", backup.failed_drill
        yield "future", backup.taken_at > now + CLOCK_SKEW
        yield "no-bundle", self.has_bundles and not backup.bundles
        yield "lost-bundle", bool(backup.bundles) and not any(key in self.bundles for key in backup.bundles)
        yield "lost-bundle", not self.bad_bundles.isdisjoint(backup.bundles)
        yield "corrupt", backup.is_corrupt and self.is_corruption_known
        yield "emptied", self._is_emptied(backup)
        yield "shrunk", self.fall_before(backup) is not None
        yield "undone", self._was_discarded(backup)

    def possible_doubts(self, backup: Backup, now: datetime) -> set[str]:
        """Return its doubts, and those on which reasonable people could disagree."""
        rivals = self._comparable(backup)
        larger = [each for each in rivals if backup.has_fallen_from(each)]
        if self.has_uids:
            looks_wiped = any(each.identity != backup.identity for each in rivals)
        else:
            looks_wiped = bool(larger) and not (
                backup.has_secrets and all(each.situation == backup.situation for each in rivals)
            )
        unclear = {"emptied": looks_wiped, "shrunk": bool(larger), "future": backup.is_misdated}
        unclear |= {"damaged": backup.damaged_at is not None, "undone": self._may_be_undone(backup)}
        unclear |= {"stale": self._looks_stale(backup), "corrupt": backup.is_corrupt or backup.is_disputed}
        doubts = self.doubts(backup, now) | {name for name, holds in unclear.items() if holds}
        return doubts | ({"no-bundle", "lost-bundle"} if doubts & {"no-bundle", "lost-bundle"} else set())

    def _looks_stale(self, backup: Backup) -> bool:
        """After a manual restore, an import or one member's data looks like an old file or a member that lags."""
        if not (backup.is_imported or backup.is_emergency) or not self._restored_manually:
            return False
        earlier = (each for each in self._before(backup) if each.situation < backup.situation and not each.is_removed)
        return any(each.identity == backup.identity and each.revision > backup.revision for each in earlier)

    def _history(self) -> list[Backup]:
        """Return every verified backup that it has had, oldest first. An import counts once it has been restored."""
        restored = {name for _, _, name in self._restored}
        verified = (each for each in self.backups.values() if each.verified_at and each.kind != "p")
        own = (each for each in verified if not each.is_imported or each.id in restored)
        return sorted(own, key=lambda each: (each.true_time, each.id))

    def _before(self, backup: Backup) -> list[Backup]:
        """Return the history before a backup, newest first."""
        return [each for each in self._history() if (each.true_time, each.id) < (backup.true_time, backup.id)][::-1]

    def _comparable(self, backup: Backup) -> list[Backup]:
        """Return the backups with which this one may be compared: those back to an acceptance that still holds."""
        if backup.is_accepted and not backup.damaged_at:
            return []
        found, before = [], self._before(backup)
        lasting = [each for each in before if not (each.damaged_at or self._may_be_undone(each))]
        has_ancestor = any(not (each.is_removed or each.is_imported) for each in lasting)
        for each in before:
            if has_ancestor and each.situation < backup.situation and self._is_undone(each, backup):
                continue
            found.append(each)
            if each.is_accepted and each in lasting and not each.is_imported:
                break
        unplaced = [each for each in self.own() if each.is_unplaced]
        return self._history() if backup in unplaced else [*found, *unplaced]

    def restores_after(self, backup: Backup) -> list[tuple[Restore, State, str]]:
        """Return each later restore by Holdfast, with the state and the id of what it restored."""
        runs = [(number, self.restores[run]) for number, run in enumerate(self.replaced_by) if run]
        pairs = zip(runs, self._restored, strict=True)
        return [(run, state, name) for (number, run), (_, state, name) in pairs if number >= backup.situation]

    def _was_discarded(self, backup: Backup) -> bool:
        """Return whether a restore has succeeded in going back before this backup, and none has come forward again."""
        if self.lost_catalogue and backup.lost_entry:  # the catalogue records the restores
            return False
        restores = self.restores_after(backup)
        if backup.state is None or backup.is_imported or any(each.includes(backup.state) for _, each, _ in restores):
            return False
        return any(
            run.status == "succeeded" and name[:16] < f"{backup.true_time:%Y%m%dT%H%M%SZ}" for run, _, name in restores
        )

    def _may_be_undone(self, backup: Backup) -> bool:
        """A backup after the restored one may count as undone even if it has the same data."""
        restores = self.restores_after(backup)
        if restores and restores[-1][2] == backup.id and restores[-1][0].status == "succeeded":
            return False
        # A restore that is resumed undoes what was backed up after its swap too.
        is_overtaken = any(
            each.id in self.replaced_by and each.began_at <= backup.sealed_at <= each.ended_at
            for each in self.restores.values()
        )
        is_backdated = backup.is_imported and any(
            name < backup.id and backup.taken_at < at for at, _, name in self._restored
        )
        return is_overtaken or is_backdated or any(name < backup.id for _, _, name in restores)

    def _is_undone(self, earlier: Backup, backup: Backup) -> bool:
        """Return whether a restore between two backups has discarded the earlier one, and the later one stands."""
        return self._was_discarded(earlier) and not self._may_be_undone(backup)

    def _witnesses(self, backup: Backup) -> list[Backup]:
        """Return the stored history before a backup, newest first, unless a wrong date makes the order unclear."""
        if backup.is_accepted or not backup.verified_at or backup.state is None or not backup.state.loss:
            return []
        present = self.present()
        if any(each.is_unplaced for each in present):
            return []
        stored = (each for each in self._before(backup) if each in present)
        return [each for each in stored if not self._is_undone(each, backup)]

    def _is_proof(self, backup: Backup) -> bool:
        return self.looks_intact(backup) and self._has_manifest(backup) and not backup.is_imported

    def _is_emptied(self, backup: Backup) -> bool:
        """Return whether it follows a wipe that no one has accepted, and an earlier backup shows that."""
        witnesses = self._witnesses(backup)
        if not witnesses or any(each.is_accepted and each.identity == backup.identity for each in self.present()):
            return False
        if any(each.is_imported and each.identity == backup.identity for each in self._history()):
            return False
        normal = next((each for each in witnesses if each.is_accepted), witnesses[-1])
        old = [each for each in witnesses if each.identity == normal.identity]
        if normal.identity == backup.identity or not any(map(self._is_proof, old)):
            return False
        # Data that takes the place of an empty cluster is no loss.
        if self.has_uids:
            return old[0].has_secrets or not backup.has_secrets
        return old[0] is witnesses[0] and old[0].has_secrets > backup.has_secrets and 2 * backup.size < old[0].size

    def fall_before(self, backup: Backup) -> Fall | None:
        """Return the mass deletion that this backup still shows, unless it or one like it has been accepted."""
        since = [backup]
        for each in self._witnesses(backup):
            if not (since[-1].includes(each) and self._is_proof(each)):
                return None
            if all(later.has_fallen_from(each) for later in since):
                is_known = any(
                    self._may_repeat(Fall(each, later), known) for later in since for known in self._history()
                )
                is_aside = self._may_be_undone(each) and each.situation < backup.situation
                return None if is_known or is_aside else Fall(each, since[-1])
            if each.is_accepted:
                return None
            since.append(each)
        return None

    def _may_repeat(self, fall: Fall, known: Backup) -> bool:
        """Return whether an acceptance may cover a fall: it came later, or was of a fall of about this size."""
        if not known.is_accepted:
            return False
        lost = [each.size - known.size for each in self._before(known) if known.has_fallen_from(each)]
        is_alike = fall.after.size >= 0.7 * known.size and any(
            fall.before.size - fall.after.size <= 1.6 * each for each in lost
        )
        return is_alike or known.true_time >= fall.after.true_time

    def may_be_held_back(self, backup: Backup, now: datetime) -> bool:
        """Return whether a backup has first shown a fall within the last day, and this one shows it too."""
        if backup.is_imported and any(map(backup.has_fallen_from, self._comparable(backup))):
            return True  # it may be from anywhere, so time does not settle its fall
        if any(
            self._is_emptied(each) and self._is_proof(each) and not self._may_be_undone(each)
            for each in self.own()
            if each.true_time > backup.true_time
        ):
            return False
        line = (each for each in (backup, *self._before(backup)) if not (each.damaged_at or each.is_imported))
        old = (each for each in line if now - each.taken_at > HOLD_BACK and not self._may_be_undone(each))
        settled = next(old, None)
        larger = (each for each in self._comparable(backup) if backup.has_fallen_from(each))
        return any(
            settled is None or each.true_time > settled.true_time or not settled.has_fallen_from(each)
            for each in larger
        )

    def must_be_held_back(self, backup: Backup, now: datetime) -> bool:
        """Return whether it shows a deletion by mistake, which is under a day old and the last thing that happened."""
        fall = self.fall_before(backup)
        if fall is None or not fall.is_mistake or fall.before.situation != self.situation:
            return False
        return now - fall.after.true_time < HOLD_BACK and fall.before in self.wanted(now)

    def wanted(self, now: datetime, *, is_wiped: bool = False) -> list[Backup]:
        """Return the backups that nothing can keep from being `latest`, newest first."""
        objections = {"damaged", "unverified", "future", "emptied", "undone", "stale", "corrupt"}
        sound = (each for each in self.present() if not self.possible_doubts(each, now) & objections)
        sound = (each for each in sound if not self.is_disproved(each))
        return [each for each in sound if is_wiped or not self.may_be_held_back(each, now)]

    def is_disproved(self, backup: Backup) -> bool:
        """Return whether it failed its drill, and an earlier backup passed one."""
        earlier = (each for each in self.present() if each.id < backup.id and each.drill)
        return backup.failed_drill and any(not each.failed_drill for each in earlier)

    def unwanted(self, backup: Backup, now: datetime) -> set[str]:
        """Return why a backup must not be recommended."""
        reasons = self.doubts(backup, now) & {"damaged", "emptied", "future", "undone", "corrupt"}
        return reasons | ({"mistaken"} if self.must_be_held_back(backup, now) else set())

    def newest_verified(self) -> Backup | None:
        return next((each for each in reversed(self._history()) if not each.is_removed and self._is_proof(each)), None)

    def good(self, now: datetime) -> list[Backup]:
        """Return the backups that are good beyond doubt, newest first."""
        return [each for each in self.present() if not self.possible_doubts(each, now)]


@dataclass
class Model:
    """`is_pristine` is true until a fault strikes or an object is lost, after which records may be incomplete."""

    clusters: dict[str, ClusterModel]
    is_pristine: bool = True

    def use_buckets(self, objects: Mapping[str, Any], bundles: Mapping[str, Any]) -> None:
        for cluster in self.clusters.values():
            cluster.objects, cluster.bundles = objects, bundles

    def is_scheduled(self, name: str) -> bool:
        cluster = self.clusters[name]
        files = [each.file for each in self.clusters.values() if each.registration == "registered"]
        follows_group = cluster.file.in_group and any(each.schedule == "group" for each in files)
        has_schedule = follows_group if cluster.file.schedule == "none" else cluster.file.schedule != "paused"
        return cluster.registration == "registered" and has_schedule

    def checked(self, now: datetime) -> None:
        """Note a freshness check. It lists the newest backup's objects each time, and all others once a day."""
        for cluster in (each for each in self.clusters.values() if each.registration in ("registered", "recovered")):
            for backup in cluster.present():
                is_due = backup.damaged_at is not None and now - backup.damaged_at > timedelta(days=1)
                backup.is_damage_known |= is_due and not cluster.looks_intact(backup) and not cluster.lost_catalogue
                cluster.changes += is_due

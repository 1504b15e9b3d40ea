"""What really happened: each cluster's states, what each backup holds, and what the operators decided and were told.

The model shares no code with Holdfast. It is told what the world and the operators do, and it reads the buckets.
"""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any, Literal

import zstandard

from simulation.log_model import LONG_AGO, Capture, LogModel
from simulation.world.etcd import Etcd, Value, read_snapshot, resource_of

type Schedule = Literal["own", "paused", "none", "group"]
type Continuous = Literal["on", "paused", "off"]
type Fingerprint = frozenset[tuple[str, Value]]

SNAPSHOT, MANIFEST, VERIFIED, DAMAGED = "snapshot.db.zst", "manifest.json", "verified.json", "damaged.json"
# The manual allows clocks to differ by this much.
CLOCK_SKEW = timedelta(minutes=15)


def decompress(body: bytes) -> bytes:
    """Return what `zstd -d` writes, or nothing if it fails."""
    try:
        return zstandard.ZstdDecompressor().stream_reader(body, read_across_frames=True).read()
    except zstandard.ZstdError:
        return b""


@dataclass(frozen=True, eq=False)
class Write:
    at: datetime


@dataclass(frozen=True)
class State:
    """The data at one moment. `writes` led to it, and `loss` numbers the last loss of data among them (0: none)."""

    keys: Fingerprint
    writes: tuple[Write, ...] = ()
    loss: int = 0

    @property
    def has_secrets(self) -> bool:
        return any("/secrets/" in key for key, _ in self.keys)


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
    is_imported: bool = False
    is_emergency: bool = False
    lost_entry: bool = False  # with the catalogue
    is_copied: bool = False  # to a new stack, which loses the time of its upload

    @property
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

    @property
    def failed_drill(self) -> bool:
        return self.drill is not None and self.drill[1] == "failed"

    @property
    def is_misdated(self) -> bool:
        return self.taken_at > self.sealed_at + CLOCK_SKEW


@dataclass
class File:
    """A cluster file. A cluster without a schedule follows that of its group."""

    keep: int
    schedule: Schedule = "own"
    in_group: bool = False
    continuous: Continuous = "on"  # only in a story with a log


@dataclass
class Restore:
    """A restore run. A situation is the number of times that the cluster's data had been replaced."""

    cluster: "ClusterModel"
    id: str
    status: Literal["running", "waiting", "failed", "succeeded"] = "running"
    situations: set[int] = field(default_factory=set)  # those that its approver may have been shown
    told: dict[str, Any] = field(default_factory=dict)  # the plan that was approved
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

    def __init__(self, cluster_id: str, *, has_bundles: bool) -> None:
        self.id, self.has_bundles = cluster_id, has_bundles
        self.file, self.keep = File(keep=1), 1
        self.registration: Literal["registered", "removed", "lost", "recovered"] = "removed"
        self.backups: dict[str, Backup] = {}
        self.restores: dict[str, Restore] = {}
        self.replaced_by: list[str] = []  # who replaced the data each time: a run's id, or "" for anyone else
        self.restarts_empty: set[int] = set()  # the situations that began with a wipe or a new installation
        self.highest_revision = 0  # that any client has seen
        self.due: list[datetime] = []  # the scheduled times of its backups
        self.schedules: set[str] = set()  # every kind of schedule that it has had
        self.lost_catalogue = False
        self.store_failed_at_apply = False  # so the audit trail may lack the registration until the hourly check
        self.log = LogModel()
        self.changes = 0  # counts the changes of its backups
        self.objects: Mapping[str, Any] = {}
        self.bundles: Mapping[str, Any] = {}
        self._states: dict[Fingerprint, State] = {}
        self._current: dict[Etcd, State] = {}
        self._listed: tuple[State, frozenset[str]] | None = None
        self._losses = 0
        self._restored: list[tuple[datetime, State, str]] = []  # when Holdfast restored which state and backup
        self._restored_manually: list[datetime] = []
        self._batches: list[tuple[Etcd, range, State]] = []  # the revisions of each write, and the state before it

    # --- The cluster ---

    @property
    def situation(self) -> int:
        return len(self.replaced_by)

    def state_of(self, etcd: Etcd) -> State:
        return self._current[etcd]

    def installed(self, etcd: Etcd, now: datetime) -> None:
        if self._current:
            self._losses += 1
            self.log.broke("data_loss", now)
        self.replaced_by.append("")
        self.restarts_empty |= {self.situation} if self._current else set()
        self._record(etcd, State(frozenset(etcd.keys.items()), loss=self._losses))

    def wrote(self, etcd: Etcd, now: datetime, *, is_loss: bool) -> None:
        self._losses += is_loss
        before = self._current[etcd]
        loss = self._losses if is_loss else before.loss
        revisions = [each.revision for each in etcd.history if each.at == now]
        self._batches.append(
            (etcd, range(min(revisions, default=0), max(revisions, default=0)), replace(before, loss=loss))
        )
        if is_loss:
            self.log.broke("data_loss", now)
        self._record(etcd, State(frozenset(etcd.keys.items()), (*before.writes, Write(now)), loss))

    def restored(self, etcd: Etcd, now: datetime, run: str = "") -> None:
        if etcd not in self._current:
            self.log.broke("restore", now)
            self.replaced_by.append(run)
            self._current[etcd] = state = self.find_state(etcd.keys) or State(frozenset(etcd.keys.items()))
            if run:
                self._restored.append((now, state, self.restore(run).told.get("backup_id", "")))
            else:
                self._restored_manually.append(now)
            if state.loss and not state.writes:  # a backup of a cluster that had just been wiped
                self.restarts_empty.add(self.situation)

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
        return self.restores.setdefault(run, Restore(self, run))

    def _record(self, etcd: Etcd, state: State) -> None:
        self._current[etcd] = self._states[state.keys] = state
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
            if any(log.captures[-1].at < each.taken_at <= each.sealed_at < capture.at for each in sound):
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
            # The gate's later emergency backup has a run id of its own.
            is_restoring = any(each.status == "running" and each.is_approved for each in self.restores.values())
            backup.is_emergency = is_restoring or backup.run in self.restores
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
        return Backup(name, manifest["run_id"], state, body, now, bundles, gaps, is_imported="imported" in manifest)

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
        yield "emptied", self._is_emptied(backup, now)

    def possible_doubts(self, backup: Backup, now: datetime) -> set[str]:
        """Return its doubts, and those on which reasonable people could disagree."""
        loss = backup.state.loss if backup.state else 0
        accepted = [each for each in self.present() if each.is_accepted and each.id <= backup.id]
        accepted = [each for each in accepted if each is backup or not each.is_imported]
        writes = backup.state.writes if backup.state else ()
        # A restore to an earlier state undoes an acceptance too.
        # It stays undone if the accepted state comes back manually: to Holdfast, that is another loss.
        undone_at = max(
            (at for at, state, _ in self._restored if at <= backup.sealed_at and state.loss != loss), default=LONG_AGO
        )
        lasting = (each for each in accepted if each is backup or each.sealed_at >= undone_at)
        lasting = (each for each in lasting if not self._is_undone(each, backup))
        ancestors = (each.state for each in lasting if each.state and set(each.state.writes) <= set(writes))
        is_after_loss = loss and not any(each.loss == loss for each in ancestors)
        # The cluster from before an accepted rebuild came back, which may be a restore or a stale disk.
        # The first backup needs no acceptance.
        first = [each for each in self.own()[-1:] if each.id < backup.id]
        is_back = any(each.state and each.state.loss > loss for each in (*accepted, *first))
        # A misdated backup's copy may seem to follow the loss, which looks the same.
        unplaced = (each.state for each in self.own() if each.is_misdated and each.is_copied and each.state)
        is_back = is_back or any(each.loss < loss for each in unplaced)
        is_suspicious = is_after_loss or is_back or self._has_shrunk_manually(backup, accepted)
        unclear = {"emptied": is_suspicious or "secrets" in backup.gaps, "future": backup.is_misdated}
        unclear["damaged"] = backup.damaged_at is not None
        doubts = self.doubts(backup, now) | {name for name, holds in unclear.items() if holds}
        return doubts | ({"no-bundle", "lost-bundle"} if doubts & {"no-bundle", "lost-bundle"} else set())

    def _is_undone(self, earlier: Backup, backup: Backup) -> bool:
        """Return whether, between two backups, Holdfast restored one that precedes both, and did not undo that."""
        until = backup.sealed_at
        for at, _, name in reversed(self._restored):
            if earlier.sealed_at <= at <= until:
                if name < earlier.id:
                    return True
                until = min(at, self.backups[name].taken_at)
        return False

    def _has_shrunk_manually(self, backup: Backup, accepted: list[Backup]) -> bool:
        """Return whether a manual restore has left far less than an earlier backup has. That looks like a loss."""
        state = backup.state
        since = max((each.sealed_at for each in accepted if not each.is_misdated), default=LONG_AGO)
        at = max((each for each in self._restored_manually if since < each <= backup.sealed_at), default=LONG_AGO)
        earlier = (each.state for each in self.own() if each.state and each.sealed_at <= at)
        return state is not None and any(
            2 * len(state.keys) < len(each.keys) or each.has_secrets > state.has_secrets for each in earlier
        )

    def _is_emptied(self, backup: Backup, now: datetime) -> bool:
        """Return whether it has lost its Secrets or most of its keys, compared with each backup from before the loss.

        Holdfast may or may not be able to tell the true order of backups with wrong dates, so both orders must agree.
        """
        if backup.state is None or not backup.state.loss:
            return False
        # An import is the cluster's own history only once it has been restored.
        restored = {name for _, _, name in self._restored}
        by_id = [each for each in self.present() if each is backup or not each.is_imported or each.id in restored]
        by_time = sorted(by_id, key=lambda each: each.sealed_at if each.is_misdated else each.taken_at, reverse=True)
        return all(self._has_less_than(backup, backup.state, order, now) for order in (by_id, by_time))

    def _has_less_than(self, backup: Backup, state: State, newest_first: list[Backup], now: datetime) -> bool:
        """An accepted backup is the new normal. A damaged one proves no loss, but its figures count as usual."""
        before, is_past = [], False
        for each in newest_first:
            is_earlier = each.state and (each.state.loss < state.loss or each.is_accepted) and each.taken_at <= now
            if is_past and is_earlier and not (each.is_accepted and self._is_undone(each, backup)):
                before += [each] if each.verified_at else []
            is_past |= each is backup
            if each.is_accepted:
                break
        keys = [each.listed_keys for each in before]
        lost_secrets = not state.has_secrets and all("secrets" in map(resource_of, each) for each in keys)
        is_proved = any(
            self.looks_intact(each) and self._has_manifest(each) and not each.is_imported for each in before
        )
        return is_proved and (lost_secrets or all(2 * len(state.keys) < len(each) - 1 for each in keys))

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

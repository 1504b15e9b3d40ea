"""Evidence and retention agree with a small independent model on generated histories.

Each history is run by the real engine. The model knows only what happened, and shares no code with the engine.
"""

import random
from collections import Counter
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from builders.audit_fleet import NIGHTLY, apply_at, at, back_up, empty_fleet
from builders.bolt_writer import etcd_database, put, with_checksum
from builders.drills import drill_record
from builders.machine import BackupMachine
from holdfast.engine.backups.download import download
from holdfast.engine.catalogue.catalog import scan_objects
from holdfast.engine.drills.records import write_record
from holdfast.engine.evidence.report import build_report
from holdfast.engine.registry.clusters import remove_cluster
from holdfast.errors import DamagedError
from holdfast.models.drill import DrillResult
from holdfast.models.evidence import Period
from holdfast.planning.naming import SNAPSHOT, backup_key
from holdfast.planning.text.evidence import summary
from holdfast.storage.memory import MemoryBucket, StoredObject

CLUSTER, START, DAYS = "prod-1", at("10-01"), 24
HOUR, DAY = timedelta(hours=1), timedelta(days=1)
NIGHTS = (*["on time"] * 5, "slow", "nothing", "fails", "unverified", "adopts", "adopts old", "wrong clock")
NOONS = (*["nothing"] * 2, "reconfigure", "verify", "passed", "failed", "inconclusive", "rot")
FLAGS = {"paused": "were paused", "unscheduled": "had no schedule", "removed": "were unregistered"}
OWN_SNAPSHOTS = {"bucket": "rancher", "folder": "prod", "credentials": "holdfast-store/rancher"}
RECORDS = [put(number, f"/registry/configmaps/default/c{number}".encode(), b"x" * 900) for number in range(2, 40)]
OWN_SNAPSHOT = with_checksum(etcd_database(RECORDS, member="etcd-2"))


@dataclass
class Backup:
    name: str
    taken_at: datetime
    covers: datetime | None  # the scheduled time for which it holds recent data
    verified_at: datetime | None
    damaged: bool = False
    stored: bool = True
    drill: tuple[datetime, str] | None = None  # the time and result of its last conclusive drill

    @property
    def is_good(self) -> bool:
        return self.verified_at is not None and not self.damaged

    @property
    def failed_drill(self) -> bool:
        return self.drill is not None and self.drill[1] == "failed"


@dataclass
class Model:
    keep: int
    backups: list[Backup] = field(default_factory=list)
    due: list[datetime] = field(default_factory=list)
    modes: set[str] = field(default_factory=set)

    def retain(self, current: Backup, now: datetime) -> None:
        tested = [(min(each.taken_at, each.drill[0]), each.drill, each) for each in self.backups if each.drill]
        by_age = [each for *_, each in sorted(tested, key=lambda each: each[:2], reverse=True)]
        if by_age and by_age[0].failed_drill:
            return
        good = sorted((each for each in self.backups if each.stored and each.is_good), key=lambda each: each.taken_at)
        sound = [each for each in good if not each.failed_drill and each.taken_at <= now + HOUR / 4]
        passed = [each for each in by_age if not each.failed_drill]
        kept = [current, *good[-self.keep :], *sound[-self.keep :], *passed[:1]]
        for backup in good:
            backup.stored = backup in kept

    def slot(self, due: datetime) -> str:
        times = [each.verified_at for each in self.backups if each.covers == due and each.verified_at and each.is_good]
        return "missing" if not times else "taken" if min(times) <= due + HOUR else "late"


class History:
    """Makes things happen to a cluster, and tells the model."""

    def __init__(self, seed: int, folder: Path) -> None:
        self.rng, self.folder, self.services = random.Random(seed), folder, empty_fleet()
        self.model, self.mode, self.now = Model(keep=self.rng.randint(1, 4)), "scheduled", START
        self.services.bucket = MemoryBucket(clock=lambda: self.now)  # the store's clock is always right
        self.services.credentials.put(OWN_SNAPSHOTS["credentials"], '{"access_key": "AKIAEXAMPLE", "secret_key": "x"}')
        self._configure()

    def night(self, due: datetime) -> None:
        if self.mode != "scheduled":
            return
        self.model.due.append(due)
        event = self.rng.choice(NIGHTS)
        self.now = due + (3 * HOUR if event == "slow" else timedelta(0))
        if event == "fails":
            back_up(self.services, due, fails_in="Snapshot")
        elif event == "unverified":
            name = str(back_up(self.services, due, fails_in="Verify").backup_id)
            self.model.backups.append(Backup(name, due, due, None))
        elif event != "nothing":
            backup = self._back_up(event, due)
            self.model.backups.append(backup)
            self.model.retain(backup, self.now)

    def _back_up(self, event: str, due: datetime) -> Backup:
        unique = timedelta(minutes=len(self.model.due))
        if event == "wrong clock":
            ahead = due + self.rng.choice((2, 5, 400)) * DAY + unique
            return Backup(str(back_up(self.services, ahead).backup_id), ahead, None, self.now)
        if event.startswith("adopts"):
            taken_at = due - unique - (5 * HOUR if event == "adopts" else self.rng.choice((1, 3, 40)) * DAY)
            name = f"prod/etcd-snapshot-s1-{int(taken_at.timestamp())}"
            self.services.own_bucket.objects = {name: StoredObject(OWN_SNAPSHOT, "", taken_at, "")}
            self.services.clock.now = due
            run = BackupMachine(self.services, adopt=True).execute(CLUSTER, due)
            return Backup(str(run.backup_id), taken_at, due if event == "adopts" else None, self.now)
        run = back_up(self.services, due, delay_hours=3 if event == "slow" else 0)
        return Backup(str(run.backup_id), due, due, self.now)

    def noon(self, now: datetime) -> None:
        self.now = self.services.clock.now = now
        event = self.rng.choice(NOONS if self.mode == "scheduled" else ("nothing", "reconfigure"))
        stored = [each for each in self.model.backups if each.stored and not each.damaged]
        candidates = [each for each in stored if (each.verified_at is None) == (event == "verify")]
        if event == "reconfigure":
            self.mode = self.rng.choice([*FLAGS]) if self.mode == "scheduled" else "scheduled"
            self._configure()
        elif event != "nothing" and candidates:
            self._examine(event, self.rng.choice(candidates))

    def _examine(self, event: str, backup: Backup) -> None:
        results: dict[str, DrillResult] = {"passed": "passed", "failed": "failed", "inconclusive": "inconclusive"}
        if event == "verify":
            BackupMachine(self.services, verify=backup.name).execute(CLUSTER, self.now)
            backup.verified_at = self.now
        elif event == "rot":
            key = backup_key(CLUSTER, backup.name, SNAPSHOT)
            self.services.bucket.put(key, self.services.bucket.read(key)[::-1])
            with pytest.raises(DamagedError):
                download(self.services, CLUSTER, backup.name, self.folder)
            backup.damaged = True
        else:
            write_record(
                self.services.writer, drill_record(CLUSTER, backup.name, self.now, results[event], reason="named")
            )
            backup.drill = backup.drill if event == "inconclusive" else (self.now, event)

    def _configure(self) -> None:
        self.model.modes.add(self.mode)
        if self.mode == "removed":
            remove_cluster(self.services, CLUSTER)
            return
        schedule = None if self.mode == "unscheduled" else NIGHTLY | {"paused": self.mode == "paused"}
        retention = {"keep_last": self.model.keep, "keep_at_least": 1, "unverified_days": 10_000}
        apply_at(self.services, self.now, schedule=schedule, retention=retention, own_snapshots=OWN_SNAPSHOTS)


@pytest.mark.parametrize("seed", range(12))
def test_evidence_and_retention_agree_with_the_model(seed: int, tmp_path: Path) -> None:
    history = History(seed, tmp_path)
    services, model = history.services, history.model
    for day in (START + number * DAY for number in range(DAYS)):
        history.night(day + 2 * HOUR)
        stored = {each.backup_id for each in scan_objects(services.reader, CLUSTER)}
        assert stored == {each.name for each in model.backups if each.stored}, day
        history.noon(day + 12 * HOUR)

    period = Period(start=START, end=START + DAYS * DAY)
    services.clock.now = period.end + DAY
    facts = build_report(services, period).facts
    (cluster,) = facts.clusters
    assert {each.due_at: each.state for each in cluster.expected} == {due: model.slot(due) for due in model.due}
    assert {each.backup_id: (each.is_verified, each.presence, bool(each.failed_drill)) for each in cluster.backups} == {
        each.name: (each.is_good, "stored" if each.stored else "removed", each.failed_drill)
        for each in model.backups
        if each.taken_at in period
    }
    lines = [*summary(facts)]
    assert {mode for mode, flag in FLAGS.items() if f"Clusters that {flag}: 1" in lines} == model.modes - {"scheduled"}
    states = Counter(map(model.slot, model.due))
    assert (facts.coverage.taken, facts.coverage.late) == (states["taken"], states["late"])

"""Which schedulers capture, and when a log that nothing captures is a fault."""

import json
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from builders.command_line import holdfast
from builders.data_folders import data_folder
from builders.specs import cluster_spec
from holdfast.adapters.schedules.attendance import Attendance, read_scheduler_record
from holdfast.adapters.sqlite import Database
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.restore.source.wal_point import reads_wal


class Machine:
    def __init__(self, database: Database) -> None:
        self.now = datetime(2026, 11, 20, tzinfo=UTC)
        self.attendance = Attendance(database, lambda: self.now)

    def cron(self, seconds: int, times: int) -> list[bool]:
        """Return whether each run captures."""
        captures = []
        for _ in range(times):
            self.now += timedelta(seconds=seconds)
            captures.append(self.attendance.record_single_run())
        return captures


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    with closing(Database(tmp_path / "holdfast.db")) as database:
        yield Machine(database)


@pytest.mark.parametrize(("seconds", "times"), [(300, 20), (900, 5), (5, 5)])
def test_occasional_runs_start_no_log(machine: Machine, seconds: int, times: int) -> None:
    assert (any(machine.cron(seconds, times)), machine.attendance.is_expected) == (False, False)


def test_cron_every_minute_captures_and_resumes_after_downtime(machine: Machine) -> None:
    assert machine.cron(60, 5) == [False, False, False, True, True]
    assert machine.cron(3600, 1) + machine.cron(60, 3) == [False, False, False, True]


def test_a_killed_scheduler_is_missed_until_cron_takes_its_place(machine: Machine) -> None:
    machine.attendance.record_start()
    machine.now += timedelta(days=1)
    assert machine.attendance.is_expected
    machine.cron(300, 1)
    assert not machine.attendance.is_expected


def test_a_scheduler_that_the_operator_has_stopped_is_not_missed(machine: Machine) -> None:
    machine.attendance.record_start()
    machine.attendance.record_stop()
    machine.now += timedelta(minutes=6)
    assert not machine.attendance.is_expected


def test_the_notes_of_earlier_releases_are_continued(tmp_path: Path) -> None:
    notes = {
        "scheduler": "2026-11-20T00:00:01+00:00",
        "scheduler rounds": json.dumps([f"2026-11-19T23:{minute}:00+00:00" for minute in (56, 57, 58, 59)]),
        "scheduler service": "yes",
        "scheduler steady": "2026-11-19T20:00:00+00:00",
        "captures attended": "2026-11-19T23:00:00+00:00",
    }
    with closing(Database(tmp_path / "holdfast.db")) as database:
        for name, value in notes.items():
            database.put_note(name, value)
        machine = Machine(database)
        assert (machine.attendance.is_expected, machine.attendance.is_recent) == (True, False)
        assert read_scheduler_record(database).allowed_silence == timedelta(minutes=4)

        assert machine.cron(60, 1) == [True]
        assert read_scheduler_record(database).checked_at == machine.now


def test_status_fails_for_a_log_only_if_something_should_capture_it(tmp_path: Path) -> None:
    def levels() -> list[str]:
        (cluster,) = holdfast("status", "-o", "json", "--data", str(tmp_path)).value["clusters"]
        return [each["level"] for each in cluster["findings"] if each["code"].startswith("log_")]

    with data_folder(tmp_path) as folder:
        apply_cluster(folder.services, cluster_spec(continuous=True), check_credentials=False)
        assert levels() == ["info"]
        folder.services.attendance.record_start()
        assert levels() == ["refuse"]


def test_the_timeline_warns_of_an_empty_log_only_if_something_should_capture_it(tmp_path: Path) -> None:
    def levels() -> list[str]:
        report = holdfast("timeline", spec.id, "--limit", "0", "-o", "json", "--data", str(tmp_path)).value
        return [each["level"] for each in report["findings"]]

    spec = cluster_spec(continuous=True)
    with data_folder(tmp_path) as folder:
        apply_cluster(folder.services, spec, check_credentials=False)
        assert levels() == ["info"]
        folder.services.attendance.record_start()
        assert levels() == ["warn"]


def test_once_the_scheduler_has_stopped_status_names_it_and_the_members_logs_are_the_history(tmp_path: Path) -> None:
    def hint() -> str:
        (cluster,) = holdfast("status", "-o", "json", "--data", str(tmp_path)).value["clusters"]
        return next(str(each["hint"]) for each in cluster["findings"] if each["code"] == "log_not_started")

    nodes = [{"name": "n1", "host": "n1.example", "host_keys": []}]
    ssh = {"kind": "ssh", "nodes": nodes, "user": "root", "credentials": "holdfast/prod-1/ssh"}
    spec = cluster_spec(continuous=True, transport=ssh)
    with data_folder(tmp_path) as folder:
        apply_cluster(folder.services, spec, check_credentials=False)
        Attendance(folder.database, lambda: folder.services.clock() - timedelta(minutes=6)).record_start()
        assert (hint().endswith("holdfast scheduler"), reads_wal(folder.services, spec.id)) == (True, True)
        folder.services.attendance.record_start()
        assert (hint().endswith("scheduler's output."), reads_wal(folder.services, spec.id)) == (True, False)

"""A snapshot that Holdfast did not take is dated by its name or its contents, and never silently by a copy."""

import gzip
import random
from datetime import UTC, datetime, timedelta

import pytest

from builders.command_line import holdfast
from builders.dated_snapshots import dated_snapshot, stored_lease
from builders.machine import BackupMachine
from builders.services import START, MemoryServices, services_with
from builders.specs import cluster_spec
from holdfast.adapters.storage.memory import StoredObject
from holdfast.common.naming import parse_backup_id
from holdfast.formats.kubernetes.renewals import newest_renewal
from holdfast.formats.node_output.own_snapshots import time_in_name
from holdfast.models.run import Outcome

MARCH = datetime(2026, 3, 18, 22, 2, 18, tzinfo=UTC)
COPIED = START - timedelta(hours=1)


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("snapshot_2026-03-18_220218.db", MARCH),
        ("snapshot_2026-03-18_220218__POSSIBLY_DIRTY__.db", MARCH),
        ("etcd-snapshot-2026-03-18_22:02:18_UTC.db", MARCH),
        ("etcd-20260318220218.db.gz", MARCH),
        ("etcd-192.0.2.20-20260318T220218Z.db", MARCH),
        ("etcd 2026.03.18 22-02.db", MARCH.replace(second=0)),
        ("etcd-2026-03-18-22.db", MARCH.replace(minute=0, second=0)),
        ("etcd-2026-03-18.db", MARCH.replace(hour=0, minute=0, second=0)),
        (f"etcd-{int(MARCH.timestamp())}.db", MARCH),
        (f"etcd-{COPIED:%F}.db", COPIED),
        ("etcd-2031-01-01_000000.db", COPIED),
        ("etcd-03-04-2026.db", None),
        ("etcd-2026-13-40.db", None),
        ("snapshot.db", None),
    ],
)
def test_times_are_read_as_scripts_write_them(name: str, expected: datetime | None) -> None:
    assert time_in_name(name, COPIED) == expected


def test_the_control_plane_dates_a_database_wherever_its_chunks_end() -> None:
    leases = (
        stored_lease(MARCH - timedelta(seconds=2)),
        stored_lease(MARCH, holder="x" * 300),
        stored_lease(MARCH + timedelta(days=9), "kube-node-lease"),
        stored_lease(MARCH + timedelta(days=9), "shop"),
        stored_lease(START + timedelta(days=1)),
    )
    data = b"\0".join(leases)
    for cut in range(len(data)):
        assert newest_renewal([data[:cut], data[cut:]], not_after=START) == MARCH


def test_no_damage_to_a_lease_raises_an_error() -> None:
    chance = random.Random(1)
    for _ in range(2000):
        data = bytearray(stored_lease(MARCH))
        data[chance.randrange(len(data))] = chance.randrange(256)
        found = newest_renewal([bytes(data)], not_after=START)
        assert found is None or found <= START


def with_object(name: str, body: bytes) -> MemoryServices:
    location = {"bucket": "old-backups", "credentials": "holdfast-store/old"}
    services = services_with(cluster_spec(own_snapshots=location))
    services.own_bucket.objects[name] = StoredObject(body, "", COPIED, "")
    return services


def adopt(services: MemoryServices, name: str) -> Outcome:
    return BackupMachine(services, adopt=True, own_snapshot=name, repeat=True).execute("prod-1", services.clock())


@pytest.mark.parametrize(
    ("name", "renewed_at", "expected"),
    [
        ("snapshot_2026-03-18_220218.db", None, MARCH),
        ("snapshot_2026-03-18_220218.db", MARCH - timedelta(seconds=2), MARCH),
        ("local-time_2026-03-18_140218.db", MARCH, MARCH),
        ("snapshot.db", MARCH, MARCH),
        ("snapshot.db", COPIED - timedelta(minutes=1), COPIED),
    ],
)
def test_a_copied_snapshot_keeps_its_age(name: str, renewed_at: datetime | None, expected: datetime) -> None:
    services = with_object(name, gzip.compress(dated_snapshot(renewed_at)))
    outcome = adopt(services, name)
    assert (outcome.status, outcome.warnings) == ("succeeded", ())
    assert parse_backup_id(outcome.backup_id or "")[0] == expected
    (listed,) = holdfast("backup", "adopt", "prod-1", "--list", "-o", "json", services=services).value["own_snapshots"]
    assert listed["backup"] == outcome.backup_id


def test_a_snapshot_that_only_its_copy_dates_gets_a_warning() -> None:
    (warning,) = adopt(with_object("snapshot.db", dated_snapshot()), "snapshot.db").warnings
    assert "modification time" in warning


def test_a_file_that_a_cron_job_overwrites_is_adopted_again() -> None:
    services = with_object("snapshot.db", dated_snapshot(MARCH))
    first = adopt(services, "snapshot.db")
    services.clock.advance(timedelta(days=1))
    services.own_bucket.objects["snapshot.db"] = StoredObject(dated_snapshot(MARCH + timedelta(days=1)), "", START, "")
    assert adopt(services, "snapshot.db").backup_id not in (None, first.backup_id)


@pytest.mark.parametrize(
    ("written", "expected"),
    [
        ("_10-02PM", "22:02:00"),
        ("_10-02AM", "10:02:00"),
        ("_12-02am", "00:02:00"),
        ("_12-02_pm", "12:02:00"),
        (" at 9.02.18 PM", "21:02:18"),
        ("T10-02-18PM", "22:02:18"),
        ("-9pm", "21:00:00"),
        ("_22-02PM", "22:02:00"),
        ("_10-02-pmx", "10:02:00"),
    ],
)
def test_a_name_may_use_the_twelve_hour_clock(written: str, expected: str) -> None:
    assert f"{time_in_name(f'etcd_2026-03-18{written}.db', COPIED):%F %T}" == f"2026-03-18 {expected}"

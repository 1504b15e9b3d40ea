"""`holdfast freshness`: a table for people, JSON for programs, and an exit code for scripts."""

from datetime import UTC, datetime, timedelta

import pytest

from builders.backup_store import BackupStore, backup_store
from builders.command_line import holdfast
from builders.messages import inline, mentions
from builders.specs import cluster_spec
from doubles.storage_faults import Fault, FaultyBucket, access_denied
from holdfast.common.text.figures import age

NOW = datetime(2026, 11, 21, 12, 0, tzinfo=UTC)
DAILY = {"cron": "0 3 * * *", "flexible_minutes": 0}


def at(days_ago: int) -> datetime:
    return NOW.replace(hour=3) - timedelta(days=days_ago)


@pytest.fixture
def site() -> BackupStore:
    made = backup_store(
        cluster_spec("prod-1", schedule=DAILY), cluster_spec("prod-2", schedule=DAILY | {"paused": True})
    )
    made.services.clock.now = NOW
    return made


def test_fresh_and_paused_clusters_exit_with_0(site: BackupStore) -> None:
    newest = site.put("prod-1", at(0))
    result = holdfast("freshness", services=site.services)
    header, first, second = result.stdout.splitlines()
    assert header.split() == ["CLUSTER", "LAST", "VERIFIED", "AGE", "EXPECTED", "STATE", "FINDINGS", "LAST", "DRILL"]
    assert first.split() == [
        "prod-1",
        newest,
        "9",
        "h",
        "00",
        "min",
        "within",
        "25",
        "h",
        "00",
        "min",
        "fresh",
        "-",
        "-",
    ]
    assert second.split() == ["prod-2", "-", "-", "-", "paused", "-", "-"]
    assert result.code == 0


def test_a_stale_cluster_exits_with_1_and_says_what_to_do(site: BackupStore) -> None:
    site.put("prod-1", at(10))
    result = holdfast("freshness", services=site.services)
    assert result.code == 1
    assert "10 d 09 h" in result.stdout
    assert "2026-11-11 03:00 UTC" in result.stdout
    assert "holdfast run list prod-1" in result.stdout


def test_a_suspicious_backup_exits_with_1(site: BackupStore) -> None:
    for days in range(5, 0, -1):
        site.put("prod-1", at(days))
    backup = site.put("prod-1", at(0), keys=3)
    result = holdfast("freshness", "prod-1", "-o", "json", services=site.services)
    (cluster,) = result.value["clusters"]
    assert (result.code, cluster["state"], cluster["suspicious"]) == (1, "fresh", True)
    assert (cluster["backup_id"], cluster["findings"][0]["code"]) == (backup, "backup_keys_fell")


def test_denied_bucket_exits_with_1_and_is_not_reported_as_empty(site: BackupStore) -> None:
    site.put("prod-1", at(0))
    site.services.store = FaultyBucket(site.services.bucket, [Fault("list", access_denied, times=99)])
    result = holdfast("freshness", "prod-1", services=site.services)
    assert result.code == 1
    assert "unknown" in result.stdout
    assert "never" not in result.stdout


def test_one_cluster_can_be_selected_and_an_unknown_one_is_an_error(site: BackupStore) -> None:
    site.put("prod-1", at(10))
    assert holdfast("freshness", "prod-2", services=site.services).code == 0
    unknown = holdfast("freshness", "prod-9", "-o", "json", services=site.services)
    assert (unknown.code, unknown.error["code"]) == (1, "cluster_unknown")


def test_empty_registry_is_reported() -> None:
    result = holdfast("freshness", services=backup_store().services)
    assert result.code == 0
    (line,) = inline(result.stdout).splitlines()
    assert mentions(line, "no cluster", "holdfast cluster init")


@pytest.mark.parametrize(
    ("seconds", "text"),
    [(None, "-"), (0, "0 s"), (3600, "1 h 00 min"), (172_799, "47 h 59 min"), (176_400, "2 d 01 h")],
)
def test_ages_are_formatted(seconds: int | None, text: str) -> None:
    assert age(seconds) == text

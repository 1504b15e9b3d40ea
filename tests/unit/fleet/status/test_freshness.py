"""Freshness is read from the bucket. Missing objects do not count, and an unchecked cluster is not fresh."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import cast

import pytest

from builders.backup_store import RESOURCES, BackupStore, backup_store
from builders.drills import drill_record
from builders.specs import cluster_spec
from doubles.storage_faults import Fault, FaultyBucket, access_denied, slow_down
from holdfast.adapters.storage.base import Bucket, ObjectInfo
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.storage.routing import RoutedBucket, StorageLocation
from holdfast.catalogue.drill_records import write_record
from holdfast.catalogue.rules.catalog_key import catalog_prefix
from holdfast.common.naming import DAMAGED, MANIFEST, SNAPSHOT, VERIFIED, backup_key
from holdfast.common.schedules.freshness import codes
from holdfast.errors import PermanentError, TransientError
from holdfast.fleet.status.freshness import MAX_BACKUPS_CHECKED, check_freshness, report_changes
from holdfast.fleet.status.rules.metrics import freshness_metrics
from holdfast.models.freshness import Freshness, FreshnessReport
from holdfast.runs.services import Services

NOW = datetime(2026, 11, 21, 12, 0, tzinfo=UTC)
DAY, YEAR = timedelta(days=1), timedelta(days=365)
CLUSTER = "prod-1"


def at(days_ago: int) -> datetime:
    return datetime(2026, 11, 21, 3, 0, tzinfo=UTC) - days_ago * DAY


@pytest.fixture
def site() -> BackupStore:
    return backup_store(cluster_spec(CLUSTER, schedule={"cron": "0 3 * * *"}))


def check(site: BackupStore, cluster_id: str = CLUSTER, *, now: datetime = NOW) -> Freshness:
    site.clock.now = now
    site.services.clock.now = now
    report = check_freshness(site.services)
    return next(each for each in report.clusters if each.cluster_id == cluster_id)


def week(site: BackupStore) -> list[str]:
    return [site.put(CLUSTER, at(days)) for days in range(7, -1, -1)]


def test_the_newest_verified_backup_is_fresh(site: BackupStore) -> None:
    *_, newest = week(site)
    found = check(site)
    assert (found.state, found.backup_id, found.findings) == ("fresh", newest, ())
    assert found.age_s == 9 * 3600


@pytest.mark.parametrize(
    ("name", "defect"),
    [(SNAPSHOT, "it has no snapshot"), (MANIFEST, "it has no manifest.json"), (VERIFIED, "it has no verified.json")],
)
def test_a_backup_whose_objects_are_gone_does_not_count(site: BackupStore, name: str, defect: str) -> None:
    *_, before, newest = week(site)
    site.services.bucket.remove([backup_key(CLUSTER, newest, name)])
    found = check(site)
    assert (found.state, found.backup_id, codes(found)) == ("stale", before, ("backup_object_gone", "backup_stale"))
    assert found.findings[0].text == f"{newest}: {defect}"


def test_a_snapshot_with_the_wrong_size_does_not_count(site: BackupStore) -> None:
    *_, before, newest = week(site)
    site.services.bucket.put(backup_key(CLUSTER, newest, SNAPSHOT), b"short")
    found = check(site)
    assert found.backup_id == before
    assert "its snapshot has 5 bytes, not 100" in found.findings[0].text


def test_a_backup_later_marked_as_damaged_does_not_count(site: BackupStore) -> None:
    *_, before, newest = week(site)
    site.services.bucket.put(backup_key(CLUSTER, newest, DAMAGED), b"{}")
    assert check(site).backup_id == before


def test_an_emptied_bucket_is_reported_after_a_limited_number_of_lists(site: BackupStore) -> None:
    for days in range(60, -1, -1):
        site.services.bucket.remove([backup_key(CLUSTER, site.put(CLUSTER, at(days)), SNAPSHOT)])
    counted = CountingBucket(site.services.bucket)
    site.services.store = counted
    found = check(site)
    assert (found.state, found.backup_id) == ("never", None)
    assert codes(found) == ("backup_object_gone", "never_backed_up")
    assert f"and {MAX_BACKUPS_CHECKED - 1} older ones are also incomplete" in found.findings[0].text
    assert counted.lists == 4 + MAX_BACKUPS_CHECKED


def test_a_lost_catalogue_is_reported_and_its_backups_still_count(site: BackupStore) -> None:
    *_, newest = week(site)
    prefix = catalog_prefix(CLUSTER)
    site.services.bucket.remove([key for key in site.services.bucket.objects if key.startswith(prefix)])
    found = check(site)
    assert (found.state, found.backup_id, codes(found)) == ("fresh", newest, ("catalog_incomplete",))


def test_a_truncated_newest_backup_is_reported_although_the_catalogue_is_lost(site: BackupStore) -> None:
    *_, newest = week(site)
    bucket = site.services.bucket
    bucket.remove([key for key in bucket.objects if key.startswith(catalog_prefix(CLUSTER))])
    bucket.put(backup_key(CLUSTER, newest, SNAPSHOT), b"short")
    assert "backup_object_gone" in codes(check(site))


def test_empty_and_unlistable_clusters_are_distinguished(site: BackupStore) -> None:
    assert codes(check(site)) == ("never_backed_up",)
    week(site)
    site.services.store = FaultyBucket(site.services.bucket, [Fault("list", access_denied, times=99)])
    found = check(site)
    assert (found.state, codes(found)) == ("unknown", ("storage_access_denied",))
    assert found.findings[0].level == "refuse"


def test_an_unavailable_store_is_neither_fresh_nor_stale(site: BackupStore) -> None:
    week(site)

    site.services.store = FaultyBucket(site.services.bucket, [Fault("list", slow_down, times=99)])
    found = check(site)
    assert (found.state, found.findings[0].level) == ("unknown", "warn")


class BrokenBucket(MemoryBucket):
    """A bucket that raises an unexpected error for one cluster."""

    def list(self, prefix: str) -> Iterator[ObjectInfo]:
        if prefix.startswith("bad/"):
            raise ValueError("unexpected")
        return super().list(prefix)


def test_an_error_in_one_cluster_does_not_affect_the_others() -> None:
    site = backup_store(*(cluster_spec(name, schedule={"cron": "0 3 * * *"}) for name in ("bad", "good-1", "good-2")))
    for name in ("bad", "good-1", "good-2"):
        site.put(name, at(0))
    broken = BrokenBucket(clock=site.clock)
    broken.objects = site.services.bucket.objects
    site.services.store = broken
    assert codes(check(site, "bad")) == ("unclassified",)
    assert (check(site, "good-1").state, check(site, "good-2").state) == ("fresh", "fresh")


def test_a_backup_dated_next_year_does_not_hide_that_backups_stopped(site: BackupStore) -> None:
    """A backup from a run whose clock was a year ahead sorts first, but the store knows when it was uploaded."""
    site.put(CLUSTER, at(10))
    site.put(CLUSTER, at(9) + YEAR, stored_at=at(9))
    found = check(site)
    assert (found.state, codes(found)) == ("stale", ("backup_stale", "clock_suspect"))
    assert found.age_s == 9 * 86400 + 9 * 3600


def test_a_fresh_backup_is_found_behind_one_dated_next_year(site: BackupStore) -> None:
    newest = site.put(CLUSTER, at(0))
    site.put(CLUSTER, at(3) + YEAR, stored_at=at(3))
    found = check(site)
    assert (found.state, found.backup_id, codes(found)) == ("fresh", newest, ("clock_suspect",))


@pytest.mark.parametrize(("off", "state"), [(-YEAR, "unknown"), (YEAR, "stale")])
def test_nothing_is_fresh_if_the_checkers_clock_is_a_year_off(site: BackupStore, off: timedelta, state: str) -> None:
    week(site)
    assert check(site, now=NOW + off).state == state


def test_a_suspicious_backup_is_reported_but_not_late(site: BackupStore) -> None:
    for days in range(5, 0, -1):
        site.put(CLUSTER, at(days))
    site.put(CLUSTER, at(0), keys=10)
    found = check(site)
    assert (found.state, found.suspicious, codes(found)) == ("fresh", True, ("backup_keys_fell",))


def test_an_accepted_backup_is_not_suspicious(site: BackupStore) -> None:
    for days in range(5, 0, -1):
        site.put(CLUSTER, at(days))
    site.put(CLUSTER, at(0), keys=10, accepted=True)
    assert check(site).findings == ()


def test_a_suspicious_backup_whose_objects_are_gone_is_ignored(site: BackupStore) -> None:
    for days in range(5, 0, -1):
        site.put(CLUSTER, at(days))
    gone = site.put(CLUSTER, at(0), keys=10)
    site.services.bucket.remove([backup_key(CLUSTER, gone, SNAPSHOT)])
    assert "backup_keys_fell" not in codes(check(site))


def test_vanished_resources_are_named_using_a_few_gets(site: BackupStore) -> None:
    before = [site.put(CLUSTER, at(days)) for days in range(5, 0, -1)]
    site.put(CLUSTER, at(0), resources=[name for name in RESOURCES if name not in ("secrets", "deployments")])
    counted = CountingBucket(site.services.bucket)
    site.services.store = counted
    found = check(site)
    assert [(each.level, each.code) for each in found.findings] == [
        ("refuse", "resources_vanished"),
        ("warn", "resources_vanished"),
    ]
    assert "all secrets are gone" in found.findings[0].text
    assert f"all deployments are gone; backup {before[-1]}" in found.findings[1].text
    assert (counted.lists, counted.reads) == (6, 5)  # three rule out a new identity


def test_an_unreadable_verification_report_is_reported(site: BackupStore) -> None:
    before = [site.put(CLUSTER, at(days)) for days in range(5, 0, -1)]
    site.put(CLUSTER, at(0), resources=[*RESOURCES, "example.com/x"])
    site.services.bucket.put(backup_key(CLUSTER, before[-1], VERIFIED), b"not json")
    assert codes(check(site)) == ("report_unreadable",)


def test_a_removed_verification_report_skips_the_comparison(site: BackupStore) -> None:
    before = [site.put(CLUSTER, at(days)) for days in range(5, 0, -1)]
    site.put(CLUSTER, at(0), resources=[*RESOURCES, "example.com/x"])
    site.services.bucket.remove([backup_key(CLUSTER, before[-1], VERIFIED)])
    assert check(site).findings == ()


class CountingBucket(MemoryBucket):
    """A bucket that counts LIST and GET calls."""

    def __init__(self, bucket: MemoryBucket) -> None:
        super().__init__()
        self.objects = bucket.objects
        self.lists = self.reads = 0

    def list(self, prefix: str) -> Iterator[ObjectInfo]:
        self.lists += 1
        return super().list(prefix)

    def folders(self, prefix: str) -> Iterator[str]:
        self.lists += 1
        return super().folders(prefix)

    def read(self, key: str, *, start: int = 0, end: int | None = None) -> bytes:
        self.reads += 1
        return super().read(key, start=start, end=end)


def test_a_cluster_with_a_thousand_backups_and_a_recent_drill_takes_four_lists(site: BackupStore) -> None:
    for days in range(1000, -1, -1):
        newest = site.put(CLUSTER, at(days))
    write_record(site.services.bucket, drill_record(CLUSTER, newest, at(0)))
    counted = CountingBucket(site.services.bucket)
    site.services.store = counted
    assert check(site).state == "fresh"
    assert (counted.lists, counted.reads) == (4, 1)  # the one read is the drill's record


def test_clusters_can_be_checked_by_name_and_an_unknown_one_is_an_error(site: BackupStore) -> None:
    week(site)
    site.services.clusters.put(cluster_spec("prod-2"), replace=True)
    assert [each.cluster_id for each in check_freshness(site.services, [CLUSTER]).clusters] == [CLUSTER]
    with pytest.raises(PermanentError, match="cluster_unknown"):
        check_freshness(site.services, ["prod-9"])


def publish_changes(site: BackupStore, *, now: datetime = NOW) -> bool:
    site.services.clock.now = now
    return report_changes(site.services, check_freshness(site.services))


def test_a_problem_and_its_resolution_are_each_published_once(site: BackupStore) -> None:
    site.put(CLUSTER, at(5))
    assert [publish_changes(site), publish_changes(site), publish_changes(site, now=NOW + DAY)] == [True, False, False]
    site.put(CLUSTER, at(0))
    assert [publish_changes(site), publish_changes(site)] == [True, False]
    first, second = site.services.notifier.freshness
    assert [codes(each) for each in first.worse] == [("backup_stale",)]
    assert (second.worse, second.cleared) == ((), (CLUSTER,))


def test_a_failed_notification_is_retried_at_the_next_check(site: BackupStore) -> None:
    site.put(CLUSTER, at(5))
    site.services.notifier.fail("publish_freshness", TransientError("notify_unavailable", "503"))
    with pytest.raises(TransientError):
        publish_changes(site)
    assert publish_changes(site) is True


def test_a_notification_is_repeated_if_it_could_not_be_recorded(site: BackupStore) -> None:
    site.put(CLUSTER, at(5))
    site.services.freshness_notes.fail("remember", TransientError("state_unavailable", "503"))
    with pytest.raises(TransientError):
        publish_changes(site)
    assert publish_changes(site) is True
    assert len(site.services.notifier.freshness) == 2


def replicate(site: BackupStore) -> MemoryBucket:
    """Replicate all current objects, as S3 would."""
    copies = MemoryBucket(clock=site.clock)
    copies.objects = dict(site.services.bucket.objects)
    site.services.copy_bucket = copies
    return copies


def check_with_replicas(site: BackupStore) -> Freshness:
    site.services.clock.now = NOW
    (found,) = check_freshness(site.services, copies=True).clusters
    return found


def test_a_complete_replica_causes_no_finding(site: BackupStore) -> None:
    week(site)
    replicate(site)
    assert check_with_replicas(site).findings == ()


@pytest.mark.parametrize(("name", "defect"), [(SNAPSHOT, "no copy of its snapshot"), (MANIFEST, "of its manifest")])
def test_a_missing_replica_is_reported(site: BackupStore, name: str, defect: str) -> None:
    *_, newest = week(site)
    replicate(site).remove([backup_key(CLUSTER, newest, name)])
    found = check_with_replicas(site)
    assert (found.state, codes(found)) == ("fresh", ("copy_missing",))
    assert defect in found.findings[0].text


def test_a_replica_with_the_wrong_size_is_reported(site: BackupStore) -> None:
    *_, newest = week(site)
    replicate(site).put(backup_key(CLUSTER, newest, SNAPSHOT), b"short")
    assert "has 5 bytes, not 100" in check_with_replicas(site).findings[0].text


def test_a_recent_backup_does_not_need_a_replica_yet(site: BackupStore) -> None:
    week(site)
    copies = replicate(site)
    site.put(CLUSTER, NOW - timedelta(hours=2))
    assert check_with_replicas(site).findings == ()
    copies.objects.clear()
    assert at(0).strftime("%Y%m%dT%H%M%SZ") in check_with_replicas(site).findings[0].text


def test_an_unlistable_replica_is_a_warning_that_counts_towards_an_alarm(site: BackupStore) -> None:
    week(site)
    replicate(site)

    class Denied(MemoryBucket):
        def list(self, prefix: str) -> Iterator[ObjectInfo]:
            raise PermanentError("storage_access_denied", f"{prefix}: no")

    site.services.copy_bucket = Denied()
    found = check_with_replicas(site)
    assert (found.state, codes(found), found.needs_attention) == ("fresh", ("copy_unknown",), False)
    metrics = next(freshness_metrics("holdfast", FreshnessReport(checked_at=at(0), clusters=(found,))))
    assert (metrics["FreshnessCheckFailed"], metrics["CopiesMissing"]) == (1, 0)


def test_replicas_are_checked_only_if_they_exist_and_are_requested(site: BackupStore) -> None:
    week(site)
    assert check_with_replicas(site).findings == ()
    replicate(site).objects.clear()
    assert check(site).findings == ()


def test_an_unreadable_spec_makes_only_its_own_cluster_unknown(site: BackupStore) -> None:
    week(site)
    error = PermanentError("cluster_unreadable", "another version wrote it")
    site.services.clusters.unreadable = {"alpha": error, "zeta": error}
    site.services.clock.now = NOW
    report = check_freshness(site.services)
    assert [(each.cluster_id, each.state) for each in report.clusters] == [
        ("alpha", "unknown"),
        (CLUSTER, "fresh"),
        ("zeta", "unknown"),
    ]


def test_a_cluster_with_its_own_store_is_checked_there() -> None:
    """A store that denies access causes a finding only for its own cluster."""
    names = ("own", "refused", "usual")
    site = backup_store(*(cluster_spec(name, schedule={"cron": "0 3 * * *"}) for name in names))
    newest = {name: site.put(name, at(0)) for name in names}
    own = MemoryBucket("own", clock=site.clock)
    for key in [key for key in site.services.bucket.objects if key.startswith("own/")]:
        own.objects[f"etcd/{key}"] = site.services.bucket.objects.pop(key)
    refused = FaultyBucket(MemoryBucket(), [Fault("list", access_denied, times=99)])
    places: dict[str, StorageLocation[Bucket]] = {
        "own": StorageLocation(own, "etcd"),
        "refused": StorageLocation(refused),
    }
    usual: StorageLocation[Bucket] = StorageLocation(site.services.bucket)
    services = RoutedServices(site, RoutedBucket(lambda name: places.get(name, usual)))
    site.services.clock.now = NOW
    found = {each.cluster_id: each for each in check_freshness(cast("Services", services)).clusters}
    assert {name: each.state for name, each in found.items()} == {
        "own": "fresh",
        "refused": "unknown",
        "usual": "fresh",
    }
    assert (found["own"].backup_id, found["usual"].backup_id) == (newest["own"], newest["usual"])


class RoutedServices:
    """The services of a shelf, with a different reader."""

    def __init__(self, site: BackupStore, reader: RoutedBucket) -> None:
        self.clusters, self.clock, self.reader = site.services.clusters, site.services.clock, reader
        self.audit_trail, self.folder = site.services.audit_trail, None


def test_a_backup_dated_next_year_does_not_hide_an_emptied_cluster(site: BackupStore) -> None:
    week(site)
    site.put(CLUSTER, at(-365), stored_at=at(1))
    site.put(CLUSTER, NOW - timedelta(hours=1), keys=3)
    assert "backup_keys_fell" in codes(check(site))

"""Backups that retention could remove by mistake after something other than ageing happened to them."""

import functools
from collections.abc import Callable, Iterator
from datetime import timedelta

import pytest

from builders.backup_store import BackupStore, backup_store
from builders.history import HISTORY_START, entry, every, ids
from builders.machine import BackupMachine
from builders.services import START, Clock, MemoryServices
from builders.specs import cluster_spec
from builders.stored_history import CLUSTER, after_each_removal, services_with_backups, store
from holdfast.adapters.storage.base import LockState, ObjectInfo
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.catalogue.catalog import list_backups, read_catalog, scan_objects
from holdfast.catalogue.catalog_index import rebuild_catalog
from holdfast.catalogue.holds import hold
from holdfast.catalogue.removal import MAX_LOCK_CHECKS, remove_backup, remove_if_still_eligible
from holdfast.catalogue.retention import CANDIDATES_PER_REMOVAL, MAX_REMOVALS, apply_retention, plan_retention
from holdfast.catalogue.retention_facts import MAX_SPOT_CHECKS
from holdfast.catalogue.rules.catalog_key import catalog_key, catalog_prefix
from holdfast.catalogue.suspicion import accept_backup, mark_restored
from holdfast.common.naming import MANIFEST, SNAPSHOT, VERIFIED, backup_key, bundle_key
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.retain import Applied
from holdfast.models.retention import RetentionPlan

DAY = timedelta(days=1)
OWNER = f"{CLUSTER}-retention-abcdef"
NO_PROGRESS = after_each_removal()
days = functools.partial(every, DAY, cluster=CLUSTER)
backup_entry = functools.partial(entry, cluster=CLUSTER)


def current_plan(services: MemoryServices) -> RetentionPlan:
    return plan_retention(services, CLUSTER).plan


def apply_plan(services: MemoryServices, progress: Callable[[int, int], None] = NO_PROGRESS) -> Applied:
    return apply_retention(services, CLUSTER, digest=current_plan(services).digest, owner=OWNER, progress=progress)


def planned_removals(services: MemoryServices) -> list[str]:
    return [verdict.backup_id for verdict in current_plan(services).removals]


def test_bundles_are_kept_if_all_snapshots_are_gone() -> None:
    """The snapshots were deleted (a versioned bucket still has them), or the cluster file names another bucket."""
    services = services_with_backups(*days(9))
    services.bucket = MemoryBucket(clock=services.clock)
    before = set(services.secrets.objects)
    assert current_plan(services).orphans == ()
    store(services, [new := backup_entry(HISTORY_START + 30 * DAY)])
    apply_plan(services)
    assert before <= set(services.secrets.objects)
    assert [finding.code for finding in current_plan(services).findings] == ["secrets_alone"]
    assert [each.backup_id for each in current_plan(services).verdicts] == [new.backup_id]


def test_no_secrets_are_removed_without_a_verified_backup() -> None:
    services = services_with_backups(
        backup_entry(HISTORY_START, "sealed"), backup_entry(HISTORY_START + 2 * DAY, "sealed")
    )
    services.secrets.put(bundle_key(CLUSTER, backup_entry(HISTORY_START + DAY).backup_id, "n1"), b"bundle")
    assert current_plan(services).orphans == ()


def test_index_marks_a_backup_without_a_manifest_as_damaged_and_not_unsealed() -> None:
    """A versioned bucket may still have the manifest, and an unsealed backup would be removed immediately."""
    backups = days(6)
    services = services_with_backups(*backups, keep_last=6)
    del services.bucket.objects[backup_key(CLUSTER, backups[4].backup_id, MANIFEST)]
    assert planned_removals(services) == []
    result = rebuild_catalog(services, CLUSTER)
    assert (result.removed, [(each.backup_id, each.state) for each in result.written]) == (
        (),
        [(backups[4].backup_id, "damaged")],
    )
    assert planned_removals(services) == []
    assert rebuild_catalog(services, CLUSTER).written == ()


def test_backup_that_reappears_after_planning_is_kept() -> None:
    """An operator restores the versions that a delete marker hid."""
    backups = days(12)
    services = services_with_backups(*backups, keep_last=11)
    objects = {key: body for key, body in services.bucket.objects.items() if f"/{backups[0].backup_id}/" in key}
    for key in objects:
        del services.bucket.objects[key]
    verdict = current_plan(services).removals[0]
    assert (verdict.backup_id, verdict.state) == (backups[0].backup_id, "damaged")
    services.bucket.objects.update(objects)
    assert remove_if_still_eligible(services, CLUSTER, verdict, services.clock()) != ""
    assert set(objects) <= set(services.bucket.objects)


def test_hold_placed_while_locks_are_checked_is_respected() -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=5)
    verdict = current_plan(services).removals[0]
    lock_state = services.secrets.lock_state

    def hold_during_check(key: str) -> LockState:
        services.secrets.lock_state = lock_state  # type: ignore[method-assign]
        found = lock_state(key)
        hold(services, CLUSTER, verdict.backup_id)
        for each in [*services.bucket.objects, *services.secrets.objects]:
            for bucket in (services.bucket, services.secrets):
                if each in bucket.objects and verdict.backup_id in each:
                    bucket.release(each)
        return found

    services.secrets.lock_state = hold_during_check  # type: ignore[method-assign]
    assert "hold" in remove_if_still_eligible(services, CLUSTER, verdict, services.clock())
    assert verdict.backup_id in ids(list_backups(services.bucket, CLUSTER))


def test_backup_that_the_catalogue_lists_as_sealed_is_not_mistaken_for_empty() -> None:
    """The function was killed after storing the verification but before cataloguing it, so no counts are known."""
    backups = days(6)
    services = services_with_backups(*backups, keep_last=6)
    newest = backup_entry(HISTORY_START + 9 * DAY)
    store(services, [newest])
    del services.bucket.objects[catalog_key(newest)]
    sealed = newest.model_copy(update={"state": "sealed", "live_keys": 0, "resources": ""})
    services.bucket.put(catalog_key(sealed), b"")
    # Enough uncatalogued backups to force a scan of all objects.
    store(services, many := every(timedelta(minutes=1), 60, start=HISTORY_START - 9 * DAY, cluster=CLUSTER))
    for each in many:
        del services.bucket.objects[catalog_key(each)]
    assert [finding.code for finding in current_plan(services).findings] == ["catalog_incomplete"]


@pytest.mark.parametrize("kind", ["recurring", "manual"])
def test_backup_dated_in_the_future_does_not_hide_an_emptied_cluster(kind: str) -> None:
    healthy = [each.model_copy(update={"live_keys": 900_000}) for each in days(40)]
    ahead = backup_entry(START + 365 * DAY, kind=kind, live_keys=900_000)  # type: ignore[arg-type]
    services = services_with_backups(*healthy, ahead)
    BackupMachine(services).execute(CLUSTER, START)
    assert len(list_backups(services.bucket, CLUSTER)) == 42
    assert [finding.level for finding in current_plan(services).findings] == ["refuse"] * 3


class SlowBucket(MemoryBucket):
    """A bucket on which every listing advances the clock."""

    def __init__(self, clock: Clock, each: timedelta) -> None:
        super().__init__(clock=clock)
        self._moved, self._each = clock, each

    def list(self, prefix: str) -> Iterator[ObjectInfo]:
        self._moved.advance(self._each)
        return super().list(prefix)


def test_retain_stops_before_the_function_times_out() -> None:
    old = every(timedelta(hours=1), 90, start=HISTORY_START, cluster=CLUSTER)
    services = services_with_backups(keep_last=3, keep_at_least=20)
    services.bucket = SlowBucket(services.clock, timedelta(milliseconds=500))
    store(services, [each.model_copy(update={"raw_size": 0}) for each in old])
    began: dict[str, object] = {}
    machine = BackupMachine(services, on_phase=lambda name: began.__setitem__(name, services.clock.now))
    outcome = machine.execute(CLUSTER, START)
    duration = began["Finished"] - began["Retain"]  # type: ignore[operator]
    assert outcome.status == "succeeded"
    assert duration < timedelta(seconds=270)
    assert 30 < len(list_backups(services.bucket, CLUSTER)) < 90


def test_failure_after_verification_reports_that_the_backup_exists() -> None:
    services = services_with_backups()

    def deny_retain(phase: str) -> None:
        if phase == "Retain":
            raise PermanentError("storage_access_denied", "no")

    outcome = BackupMachine(services, on_phase=deny_retain).execute(CLUSTER, START)
    assert outcome.status == "failed"
    assert any("verified" in warning for warning in outcome.warnings)
    assert [each.state for each in scan_objects(services.bucket, CLUSTER)] == ["verified"]


def test_many_old_locks_do_not_block_removal_of_newer_backups() -> None:
    """There are more locks than one run tries, as after the lock period is shortened and old locks outlast new ones."""
    old = every(
        timedelta(minutes=1),
        MAX_REMOVALS * CANDIDATES_PER_REMOVAL + MAX_LOCK_CHECKS + 20,
        start=HISTORY_START,
        cluster=CLUSTER,
    )
    unlocked = every(timedelta(hours=1), 20, start=HISTORY_START + 30 * DAY, cluster=CLUSTER)
    services = services_with_backups(
        *(each.model_copy(update={"raw_size": 0}) for each in (*old, *unlocked)), keep_last=3
    )
    for each in old:
        services.bucket.hold(backup_key(CLUSTER, each.backup_id, SNAPSHOT))
    BackupMachine(services).execute(CLUSTER, START)
    assert ids(list_backups(services.bucket, CLUSTER))[::-1][:-1] == [*ids(old), *ids(unlocked[-2:])]


def test_verified_backup_counts_as_verified_even_if_catalogued_as_sealed() -> None:
    backups = days(12)
    services = services_with_backups(*backups, keep_last=12)
    for each in backups[:2]:
        del services.bucket.objects[catalog_key(each)]
        services.bucket.put(catalog_key(each.model_copy(update={"state": "sealed"})), b"")
    assert planned_removals(services) == []
    assert [each.state for each in current_plan(services).verdicts[-2:]] == ["verified"] * 2


def test_newest_backup_counts_towards_the_floor_even_if_catalogued_as_sealed() -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=3)
    newest = backups[-1]
    del services.bucket.objects[catalog_key(newest)]
    services.bucket.put(catalog_key(newest.model_copy(update={"state": "sealed"})), b"")
    assert planned_removals(services) == ids(backups[:3])


def test_bucket_that_locks_every_object_does_not_fail_the_run() -> None:
    """Default retention also locks catalogue entries. Superseded entries are removed once their lock expires."""
    services = services_with_backups(keep_last=3)
    put, until = services.bucket.put, services.clock() + 30 * DAY

    def put_and_lock(key: str, body: bytes, *, content_type: str = "application/json") -> str | None:
        version = put(key, body, content_type=content_type)
        services.bucket.lock(key, "governance", until)
        return version

    services.bucket.put = put_and_lock  # type: ignore[method-assign]
    outcome = BackupMachine(services).execute(CLUSTER, START)
    assert (outcome.status, outcome.error) == ("succeeded", None)
    assert len(read_catalog(services.bucket, CLUSTER).superseded) == 1
    services.clock.advance(31 * DAY)
    apply_plan(services)
    assert read_catalog(services.bucket, CLUSTER).superseded == ()


def test_large_floor_is_also_checked_before_each_removal() -> None:
    backups = days(MAX_SPOT_CHECKS + 20)
    services = services_with_backups(*backups, keep_last=1, keep_at_least=MAX_SPOT_CHECKS + 10)
    del services.bucket.objects[backup_key(CLUSTER, backups[-1].backup_id, SNAPSHOT)]
    assert planned_removals(services) == ids(backups[:9])

    def remove_manifest() -> None:
        del services.bucket.objects[backup_key(CLUSTER, backups[-2].backup_id, MANIFEST)]

    with pytest.raises(RefusedError, match="retention_plan_changed"):
        apply_plan(services, after_each_removal(remove_manifest))
    assert set(ids(backups[1:])) <= set(ids(scan_objects(services.bucket, CLUSTER)))
    assert list(apply_plan(services).removed) == ids(backups[1:8])


def put_days(site: BackupStore, *days_ago: int, keys: int = 5000) -> list[str]:
    backups = [site.put(CLUSTER, START - number * DAY, keys=keys) for number in days_ago]
    site.services.clock.now = START
    return backups


def finding_codes(services: MemoryServices) -> list[str]:
    return [finding.code for finding in current_plan(services).findings]


@pytest.mark.parametrize("keys", [5000, 10])
def test_lost_catalogue_pauses_retention_until_it_is_rebuilt(keys: int) -> None:
    site = backup_store(cluster_spec(CLUSTER, retention={"keep_last": 3}))
    services, old = site.services, put_days(site, 9, 8, 7)
    services.bucket.remove([info.key for info in services.bucket.list(catalog_prefix(CLUSTER))])
    put_days(site, 3, 2, 1, keys=keys)
    assert (finding_codes(services), planned_removals(services)) == (["catalog_incomplete"], [])
    rebuild_catalog(services, CLUSTER)
    expected = (["backup_keys_fell"], []) if keys == 10 else ([], old)
    assert (finding_codes(services), planned_removals(services)) == expected


def test_accepting_a_newer_backup_ends_the_pause_for_uncatalogued_ones() -> None:
    backups = days(4)
    services = services_with_backups(*backups, keep_last=3)
    del services.bucket.objects[catalog_key(backups[0])]
    assert planned_removals(services) == []
    accept_backup(services, CLUSTER, backups[-1].backup_id, accepted_by="operator")
    assert planned_removals(services) == ids(backups[:1])


def test_undone_backups_are_the_baseline_if_the_restored_one_is_gone() -> None:
    site = backup_store(cluster_spec(CLUSTER, retention={"keep_last": 3}))
    services, (restored, *_) = site.services, put_days(site, 10, 9, 8, 7)
    services.clock.now = START - 6 * DAY
    mark_restored(services, CLUSTER, restored)
    remove_backup(services, CLUSTER, restored)
    put_days(site, 3, 2, 1, keys=10)
    assert (finding_codes(services), planned_removals(services)) == (["backup_keys_fell"], [])


def test_restored_backup_outlives_the_backups_that_the_restore_undid() -> None:
    site = backup_store(cluster_spec(CLUSTER, retention={"keep_last": 3}))
    services, (restored,) = site.services, put_days(site, 10, keys=1000)
    undone = put_days(site, 9, 8, 7)
    services.clock.now = START - 6 * DAY
    mark_restored(services, CLUSTER, restored)
    for days_ago, expired in zip((5, 4, 3), undone, strict=True):
        put_days(site, days_ago, keys=1000)
        assert (apply_plan(services).removed, finding_codes(services)) == ((expired,), [])
    assert planned_removals(services) == [restored]


def test_monthly_backup_is_kept_if_only_its_verification_report_is_missing() -> None:
    site = backup_store(cluster_spec(CLUSTER, retention={"keep_last": 3, "keep_monthly": 12}))
    monthly, *_ = put_days(site, 90, 2, 1)
    site.services.bucket.remove([backup_key(CLUSTER, monthly, VERIFIED)])
    verdict = current_plan(site.services).verdicts[-1]
    assert (verdict.backup_id, verdict.state, verdict.keep) == (monthly, "damaged", True)


@pytest.mark.parametrize("count", [3, MAX_SPOT_CHECKS + 10])
@pytest.mark.parametrize(("in_run", "clock_error"), [(False, 0 * DAY), (True, 0 * DAY), (True, 400 * DAY)])
def test_future_dated_backups_displace_no_others(count: int, clock_error: timedelta, *, in_run: bool) -> None:
    site = backup_store(cluster_spec(CLUSTER, retention={"keep_last": 3}))
    expired, *_ = put_days(site, 10, 9, 8, 7)
    ahead = [site.put(CLUSTER, START + (300 + number) * DAY, stored_at=START, keys=5000) for number in range(count)]
    site.services.clock.now = START + clock_error
    plan = plan_retention(site.services, CLUSTER, current=ahead[-1] if in_run else "").plan
    assert [verdict.backup_id for verdict in plan.removals] == [expired, *ahead[:-3]]


@pytest.mark.parametrize("count", [1, MAX_SPOT_CHECKS + 10])
def test_last_intact_backup_of_a_day_is_kept_if_its_successors_have_no_snapshot(count: int) -> None:
    expired, intact, *broken = every(timedelta(minutes=1), count + 2, start=HISTORY_START, cluster=CLUSTER)
    services = services_with_backups(expired, intact, *broken, *days(3, start=HISTORY_START + DAY), keep_daily=14)
    services.bucket.remove(backup_key(CLUSTER, each.backup_id, SNAPSHOT) for each in broken)
    assert planned_removals(services) == [expired.backup_id]

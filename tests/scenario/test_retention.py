"""Retention removes only what it planned, even if the bucket changes or fails, or the run is interrupted."""

import functools
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest

from builders.history import HISTORY_START, entry, every, ids
from builders.machine import BackupMachine
from builders.messages import mentions
from builders.services import START, Clock, MemoryServices
from builders.stored_history import (
    CLUSTER,
    Killed,
    after_each_removal,
    services_with_backups,
    store,
    with_kill_countdown,
)
from doubles.memory_state import MemoryLeases
from doubles.storage_faults import Fault, FaultyBucket, access_denied, reset
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.catalogue.catalog import list_backups, scan_objects
from holdfast.catalogue.retention import MAX_REMOVALS, apply_on_request, apply_retention, plan_retention
from holdfast.catalogue.retention_facts import MAX_SPOT_CHECKS
from holdfast.catalogue.rules.catalog_key import accept_key, catalog_key, catalog_prefix, hold_key
from holdfast.common.naming import MANIFEST, SNAPSHOT, VERIFIED, backup_key, bundle_key
from holdfast.errors import HoldfastError, PermanentError, RefusedError
from holdfast.models.retain import Applied, RetentionRequest
from holdfast.models.retention import RetentionPlan

DAY = timedelta(days=1)
OWNER = f"{CLUSTER}-retention-abcdef"
NO_PROGRESS = after_each_removal()
days = functools.partial(every, DAY, cluster=CLUSTER)
backup_entry = functools.partial(entry, cluster=CLUSTER)


def current_plan(services: MemoryServices) -> RetentionPlan:
    return plan_retention(services, CLUSTER).plan


def planned_removals(services: MemoryServices) -> list[str]:
    return [verdict.backup_id for verdict in current_plan(services).removals]


def apply_plan(services: MemoryServices, progress: Callable[[int, int], None] = NO_PROGRESS) -> Applied:
    return apply_retention(services, CLUSTER, digest=current_plan(services).digest, owner=OWNER, progress=progress)


def listed_ids(services: MemoryServices) -> list[str]:
    return sorted(ids(list_backups(services.bucket, CLUSTER)))


def stored_ids(services: MemoryServices) -> list[str]:
    return sorted(ids(scan_objects(services.bucket, CLUSTER)))


def remove_all(services: MemoryServices, backup: str) -> None:
    for key in [key for key in services.bucket.objects if backup in key]:
        del services.bucket.objects[key]


def test_planned_backups_are_removed_completely_and_nothing_else_is() -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=4)
    assert planned_removals(services) == ids(backups[:2])
    result = apply_plan(services)
    assert (list(result.removed), result.spared, result.freed) == (ids(backups[:2]), (), 2)
    assert listed_ids(services) == stored_ids(services) == ids(backups[2:])
    assert {key.split("/")[1] for key in services.secrets.objects} == set(ids(backups[2:]))
    assert not [key for key in services.bucket.objects if any(backup in key for backup in ids(backups[:2]))]
    assert services.leases.holder(CLUSTER) is None
    assert apply_plan(services).removed == ()


def test_synchronous_request_removes_one_batch_and_releases_the_lease() -> None:
    services = services_with_backups(*days(MAX_REMOVALS + 9), keep_last=4)
    request = RetentionRequest(cluster=CLUSTER, digest=current_plan(services).digest, seed="a")
    assert len(apply_on_request(services, request).removed) == MAX_REMOVALS
    with pytest.raises(RefusedError, match="retention_plan_changed"):
        apply_on_request(services, request)
    assert apply_plan(services).removed, "the lease should be free"
    assert len(listed_ids(services)) == 4


def test_outdated_plan_is_refused_and_nothing_is_removed() -> None:
    services = services_with_backups(*days(6), keep_last=4)
    digest = current_plan(services).digest
    store(services, [backup_entry(HISTORY_START + 9 * DAY)])
    before = dict(services.bucket.objects)
    with pytest.raises(RefusedError, match="retention_plan_changed"):
        apply_retention(services, CLUSTER, digest=digest, owner=OWNER)
    assert services.bucket.objects == before
    assert services.leases.holder(CLUSTER) is None


def test_new_backup_that_does_not_affect_the_removals_keeps_the_plan_valid() -> None:
    services = services_with_backups(*days(6), keep_days=4)
    digest = current_plan(services).digest
    store(services, [backup_entry(HISTORY_START + 5 * DAY, kind="manual")])
    result = apply_retention(services, CLUSTER, digest=digest, owner=OWNER)
    assert list(result.removed) == ids(days(1))


def test_concurrent_retention_is_refused() -> None:
    services = services_with_backups(*days(6), keep_last=4)
    refused: list[str] = []

    def second() -> None:
        with pytest.raises(RefusedError, match="lease_held") as error:
            apply_retention(services, CLUSTER, digest=current_plan(services).digest, owner="another")
        refused.append(error.value.code)

    assert len(apply_plan(services, after_each_removal(second)).removed) == 2
    assert refused == ["lease_held"]


def test_removal_stops_when_the_lease_is_lost() -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=3)

    def take_over_lease() -> None:
        services.leases.release(CLUSTER, OWNER)
        services.leases.acquire(CLUSTER, "a-run", now=services.clock(), expires_at=services.clock() + DAY)

    with pytest.raises(RefusedError, match="lease_lost"):
        apply_plan(services, after_each_removal(take_over_lease))
    assert listed_ids(services) == ids(backups[1:])
    assert services.leases.holder(CLUSTER) == "a-run"


@pytest.mark.parametrize("left", [(), (MANIFEST,), (SNAPSHOT,)])
def test_older_backup_is_kept_in_place_of_a_missing_one(
    left: tuple[str, ...],
) -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=4)
    for name in (MANIFEST, SNAPSHOT, VERIFIED, "runbook.md"):
        if name not in left:
            services.bucket.objects.pop(backup_key(CLUSTER, backups[-2].backup_id, name))
    assert planned_removals(services) == ids(backups[:1])
    verdicts = {each.backup_id: each for each in current_plan(services).verdicts}
    assert (verdicts[backups[-2].backup_id].state, verdicts[backups[-2].backup_id].keep) == ("damaged", True)


def test_backup_with_the_wrong_snapshot_size_does_not_count() -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=4)
    services.bucket.put(backup_key(CLUSTER, backups[-1].backup_id, SNAPSHOT), b"more than there was")
    assert planned_removals(services) == ids(backups[:1])


def test_newest_intact_backups_are_kept_when_many_newer_ones_are_missing() -> None:
    backups = days(200)
    services = services_with_backups(*backups, keep_last=4)
    for each in backups[40:]:
        services.bucket.objects.pop(backup_key(CLUSTER, each.backup_id, SNAPSHOT))
    kept = {each.backup_id for each in current_plan(services).verdicts if each.keep and each.state == "verified"}
    assert kept == set(ids(backups[36:40]))


@pytest.mark.parametrize("number", [6, MAX_SPOT_CHECKS + 9])
def test_a_lost_catalogue_loses_no_backup(number: int) -> None:
    backups = days(number)
    services = services_with_backups(*backups, backup_entry(HISTORY_START - DAY, "unsealed"), keep_last=4)
    for key in [key for key in services.bucket.objects if key.startswith(catalog_prefix(CLUSTER))]:
        del services.bucket.objects[key]
    assert listed_ids(services) == []
    assert planned_removals(services) == [backup_entry(HISTORY_START - DAY).backup_id]


@pytest.mark.parametrize("call", range(1, 21))
def test_denied_listing_is_an_error_and_not_an_empty_result(call: int) -> None:
    backups = days(6)
    services = services_with_backups(
        *backups, backup_entry(HISTORY_START + timedelta(hours=1), "unsealed"), keep_last=4
    )
    digest = current_plan(services).digest
    services.store = FaultyBucket(services.bucket, [Fault("list", access_denied, call=call, times=1000)])
    with pytest.raises(PermanentError, match="storage_access_denied"):
        apply_retention(services, CLUSTER, digest=digest, owner=OWNER)
    assert set(ids(backups[2:])) <= set(stored_ids(services))
    assert services.leases.holder(CLUSTER) is None


def test_denied_listing_of_secrets_is_an_error() -> None:
    services = services_with_backups(*days(6), keep_last=4)

    def refused(_prefix: str) -> object:
        raise access_denied()

    services.secrets.folders = refused  # type: ignore[assignment]
    with pytest.raises(PermanentError, match="storage_access_denied"):
        current_plan(services)


FOREIGN = (
    "README.md",
    "2026-notes.txt",
    "20260101T000000Z-r-nothex/manifest.json",
    "catalog/notes.txt",
    "catalog/20260101T000000Z-r-ffffff.x.1.1.1.-",
    "runs/some-run/plan.json",
)


def test_foreign_objects_are_neither_removed_nor_counted_as_backups() -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=4)
    in_a_backup = backup_key(CLUSTER, backups[0].backup_id, "notes.txt")
    deeper = backup_key(CLUSTER, backups[0].backup_id, "old/manifest.json")
    alone = f"{CLUSTER}/20260101T000000Z-r-eeeeee/notes.txt"
    foreign = {*(f"{CLUSTER}/{name}" for name in FOREIGN), in_a_backup, deeper, alone}
    others = days(3)
    for cluster in ("prod", "prod-10", "prod-1-a"):
        store(services, [each.model_copy(update={"cluster_id": cluster}) for each in others])
    for key in foreign:
        services.bucket.put(key, b"mine")
    foreign_secret = f"{CLUSTER}/{backups[0].backup_id}/n1/notes.txt"
    services.secrets.put(foreign_secret, b"mine")
    services.secrets.put(f"{CLUSTER}/20260101T000000Z-r-eeeeee/n1/notes.txt", b"mine")
    before = set(services.bucket.objects)
    secrets = set(services.secrets.objects)
    assert len(apply_plan(services).removed) == 2
    assert foreign <= set(services.bucket.objects)
    assert all(key.startswith(f"{CLUSTER}/") for key in before - set(services.bucket.objects))
    assert {key.rsplit("/")[-1] for key in secrets - set(services.secrets.objects)} == {
        "bundle.tar",
        "certificates.pem",
    }
    assert planned_removals(services) == []
    assert current_plan(services).orphans == ()


def test_backup_with_an_unparsable_manifest_is_removed_normally() -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=4)
    for each in (backups[0], backups[4]):
        services.bucket.put(backup_key(CLUSTER, each.backup_id, MANIFEST), b"{ not JSON")
    assert list(apply_plan(services).removed) == ids(backups[:2])


def test_kill_at_any_key_keeps_the_catalogue_true_and_the_next_run_finishes() -> None:
    history = [
        *days(6),
        backup_entry(HISTORY_START + timedelta(hours=1), "unsealed"),
        backup_entry(HISTORY_START + timedelta(hours=2), "sealed"),
    ]
    rule: dict[str, Any] = {"keep_last": 4, "unverified_days": 2}
    countdown = with_kill_countdown(uninterrupted := services_with_backups(*history, **rule))
    apply_plan(uninterrupted)
    assert len(countdown.keys) > 30
    for number in range(len(countdown.keys)):
        services = services_with_backups(*history, **rule)
        with_kill_countdown(services).remaining = number
        with pytest.raises(Killed):
            apply_plan(services)
        actual = {each.backup_id: each.state for each in scan_objects(services.bucket, CLUSTER)}
        assert all(actual.get(each.backup_id) == each.state for each in list_backups(services.bucket, CLUSTER))
        # The killed function did not release its lease.
        services.leases = MemoryLeases()
        apply_plan(services)
        assert services.bucket.objects.keys() == uninterrupted.bucket.objects.keys(), countdown.keys[number]
        assert services.secrets.objects.keys() == uninterrupted.secrets.objects.keys(), countdown.keys[number]


@pytest.mark.parametrize("call", range(1, 7))
def test_failed_delete_releases_the_lease_and_the_next_run_finishes(call: int) -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=4)
    services.store = FaultyBucket(services.bucket, [Fault("remove", reset, call=call)])
    with pytest.raises(HoldfastError, match="storage_unavailable"):
        apply_plan(services)
    assert services.leases.holder(CLUSTER) is None
    services.store = None
    apply_plan(services)
    assert listed_ids(services) == stored_ids(services) == ids(backups[2:])


def test_hold_placed_during_removal_is_respected() -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=3)
    second = backups[1].backup_id
    result = apply_plan(services, after_each_removal(lambda: services.bucket.put(hold_key(CLUSTER, second), b"")))
    assert list(result.removed) == [backups[0].backup_id, backups[2].backup_id]
    assert [(each.backup_id, "hold" in each.reason) for each in result.spared] == [(second, True)]
    assert second in listed_ids(services)


@pytest.mark.parametrize("name", [MANIFEST, SNAPSHOT])
def test_lock_placed_on_any_object_during_removal_is_respected(name: str) -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=3)
    key, until = backup_key(CLUSTER, backups[1].backup_id, name), services.clock() + DAY
    result = apply_plan(services, after_each_removal(lambda: services.bucket.lock(key, "compliance", until)))
    assert [each.reason for each in result.spared] == [f"locked until {until:%Y-%m-%dT%H:%M:%SZ}"]
    assert stored_ids(services) == [backups[1].backup_id, *ids(backups[3:])]


def test_locked_backups_are_reported_and_removed_after_the_lock_expires() -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=4)
    until = services.clock() + DAY
    services.bucket.lock(backup_key(CLUSTER, backups[0].backup_id, SNAPSHOT), "governance", until)
    services.secrets.hold(bundle_key(CLUSTER, backups[1].backup_id, "n1"))
    oldest = current_plan(services).verdicts[-1]
    assert (oldest.keep, oldest.reason) == (True, f"locked until {until:%Y-%m-%dT%H:%M:%SZ}")
    result = apply_plan(services)
    assert (result.removed, [each.reason for each in result.spared]) == ((), ["under a legal hold"])
    services.clock.advance(2 * DAY)
    services.secrets.release(bundle_key(CLUSTER, backups[1].backup_id, "n1"))
    assert list(apply_plan(services).removed) == ids(backups[:2])


def test_undetected_lock_spares_the_backup_without_an_error() -> None:
    """Only the store knows about this lock, as with a bucket's default retention."""
    backups = days(6)
    services = services_with_backups(*backups, keep_last=4)
    services.secrets.lock(bundle_key(CLUSTER, backups[0].backup_id, "n1"), "compliance", services.clock() + DAY)
    services.secrets.lock_state = services.bucket.lock_state  # type: ignore[method-assign]
    result = apply_plan(services)
    assert list(result.removed) == ids(backups[1:2])
    assert "object lock" in result.spared[0].reason
    verdict = current_plan(services).removals[0]
    assert (verdict.backup_id, verdict.state) == (backups[0].backup_id, "unsealed")
    assert "object lock" in apply_plan(services).spared[0].reason
    services.clock.advance(2 * DAY)
    assert list(apply_plan(services).removed) == ids(backups[:1])
    assert {key.split("/")[1] for key in services.secrets.objects} == set(ids(backups[2:]))


def test_removal_stops_if_a_backup_that_the_plan_keeps_disappears() -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=3)
    with pytest.raises(RefusedError, match="retention_plan_changed"):
        apply_plan(services, after_each_removal(lambda: remove_all(services, backups[-1].backup_id)))
    assert stored_ids(services) == ids(backups[1:-1])


def test_backup_that_is_already_gone_is_not_an_error() -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=3)
    apply_plan(services, after_each_removal(lambda: remove_all(services, backups[1].backup_id)))
    assert stored_ids(services) == listed_ids(services) == ids(backups[3:])


def test_backup_created_during_removal_is_kept() -> None:
    backups = days(6)
    services = services_with_backups(*backups, keep_last=3)
    new = backup_entry(HISTORY_START + 9 * DAY)
    apply_plan(services, after_each_removal(lambda: store(services, [new])))
    assert listed_ids(services) == [*ids(backups[3:]), new.backup_id]


def test_backup_verified_during_removal_is_kept() -> None:
    sealed = backup_entry(HISTORY_START + timedelta(hours=1), "sealed")
    services = services_with_backups(*days(12), sealed, keep_last=11, unverified_days=2)
    verified = sealed.model_copy(update={"state": "verified"})
    result = apply_plan(services, after_each_removal(lambda: store(services, [verified])))
    (spared,) = result.spared
    assert mentions(spared.reason, "was sealed", "now verified")


@pytest.mark.parametrize("years", [-1, 1])
def test_clock_that_is_a_year_off_does_not_change_the_plan(years: int) -> None:
    backups = days(40)
    services = services_with_backups(*backups, backup_entry(HISTORY_START, "sealed"), keep_days=14, keep_weekly=3)
    plan = current_plan(services)
    services.clock.advance(years * 365 * DAY)
    assert current_plan(services) == plan
    assert list(apply_plan(services).removed) == [each.backup_id for each in plan.removals]


def test_clock_ahead_of_the_store_keeps_locked_backups_and_their_catalogue_entries() -> None:
    backups = days(6)
    services = services_with_backups(keep_last=4)
    services.bucket = MemoryBucket(clock=Clock(services.clock()))
    store(services, backups)
    for name in (MANIFEST, SNAPSHOT, VERIFIED):
        key = backup_key(CLUSTER, backups[0].backup_id, name)
        services.bucket.lock(key, "compliance", services.clock() + 30 * DAY)
    services.clock.advance(365 * DAY)
    result = apply_plan(services)
    assert [each.backup_id for each in result.spared] == ids(backups[:1])
    assert "object lock" in result.spared[0].reason
    assert listed_ids(services) == stored_ids(services) == [backups[0].backup_id, *ids(backups[2:])]
    assert {each.state for each in scan_objects(services.bucket, CLUSTER)} == {"verified"}


def test_superseded_catalogue_entries_are_removed() -> None:
    backups = days(3)
    services = services_with_backups(*backups)
    sealed = [catalog_key(each.model_copy(update={"state": "sealed"})) for each in backups]
    for key in sealed:
        services.bucket.put(key, b"")
    apply_plan(services)
    assert not [key for key in sealed if key in services.bucket.objects]
    assert listed_ids(services) == ids(backups)


def test_expired_catalogue_entry_without_a_backup_counts_as_damaged_and_is_removed() -> None:
    backups = days(12)
    services = services_with_backups(*backups, keep_last=11)
    for key in [key for key in services.bucket.objects if f"/{backups[0].backup_id}/" in key]:
        del services.bucket.objects[key]
    assert (current_plan(services).verdicts[-1].state, planned_removals(services)) == (
        "damaged",
        [backups[0].backup_id],
    )
    apply_plan(services)
    assert listed_ids(services) == ids(backups[1:])


def test_acceptance_is_removed_with_its_backup_unless_held() -> None:
    accepted = backup_entry(HISTORY_START - DAY, accepted=True)
    held = backup_entry(HISTORY_START - 2 * DAY, accepted=True, held=True)
    services = services_with_backups(
        held, accepted, *days(5), backup_entry(HISTORY_START + 5 * DAY, accepted=True), keep_last=6
    )
    assert list(apply_plan(services).removed) == [accepted.backup_id]
    assert accept_key(CLUSTER, accepted.backup_id) not in services.bucket.objects
    assert accept_key(CLUSTER, held.backup_id) in services.bucket.objects


def test_retain_removes_one_batch_per_run() -> None:
    old = every(timedelta(hours=1), MAX_REMOVALS + 20, start=HISTORY_START, cluster=CLUSTER)
    # With a raw size of 0 there is no baseline, so the small test database does not look suspicious.
    services = services_with_backups(*(each.model_copy(update={"raw_size": 0}) for each in old), keep_last=3)
    for hours, left in ((0, 21), (1, 3)):
        services.clock.now = START + timedelta(hours=hours)
        outcome = BackupMachine(services).execute(CLUSTER, services.clock.now)
        assert outcome.status == "succeeded"
        assert len(listed_ids(services)) == left


def test_old_locks_do_not_block_removal_of_newer_backups() -> None:
    old = every(timedelta(hours=1), 3 * MAX_REMOVALS, start=HISTORY_START, cluster=CLUSTER)
    services = services_with_backups(*(each.model_copy(update={"raw_size": 0}) for each in old), keep_last=3)
    for each in old[:MAX_REMOVALS]:
        services.bucket.hold(backup_key(CLUSTER, each.backup_id, SNAPSHOT))
    BackupMachine(services).execute(CLUSTER, START)
    assert listed_ids(services)[:-1] == [*ids(old[:MAX_REMOVALS]), *ids(old[2 * MAX_REMOVALS :])]


def test_backup_of_an_emptied_cluster_succeeds_and_removes_no_verified_backup() -> None:
    healthy = [each.model_copy(update={"live_keys": 900_000}) for each in days(40)]
    services = services_with_backups(*healthy, backup_entry(HISTORY_START + timedelta(hours=1), "unsealed"))
    outcome = BackupMachine(services).execute(CLUSTER, START)
    assert (outcome.status, len(listed_ids(services))) == ("succeeded", 41)
    assert stored_ids(services) == listed_ids(services)
    assert [finding.level for finding in current_plan(services).findings] == ["refuse"] * 3

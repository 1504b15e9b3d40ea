"""Whoever learns that a backup is damaged records it, and every view of the backup reports the same state."""

from collections.abc import Callable
from datetime import timedelta
from pathlib import Path

import pytest

from builders import changes
from builders.audit_fleet import NIGHTLY, apply_at, at, back_up, empty_fleet
from builders.backup_store import RESOURCES, BackupStore, backup_store
from builders.command_line import holdfast
from builders.drills import drill_record
from builders.fake_nodes import nodes_spec
from builders.fleet_history import NOW
from builders.http_api import HttpApi
from builders.messages import mentions
from builders.phases import STOP_API, failing, phase_scene
from builders.services import MemoryServices
from builders.single_backup import convert_to_ssh_backup
from doubles.storage_faults import Fault, FaultyBucket, access_denied
from holdfast.backup.download import download
from holdfast.backup.verification import verify_and_record
from holdfast.catalogue.catalog import list_backups, read_catalog
from holdfast.catalogue.damage import load_damage
from holdfast.catalogue.drill_records import write_record
from holdfast.catalogue.presence import BATCHES_PER_CHECK, MAX_REPORTS, report_defects
from holdfast.catalogue.removal import remove_backup
from holdfast.catalogue.retention import plan_retention
from holdfast.catalogue.rules.catalog_key import hold_key
from holdfast.catalogue.suspicion import mark_restored
from holdfast.common.naming import MANIFEST, SNAPSHOT, VERIFIED, backup_key, bundle_key
from holdfast.common.schedules.freshness import codes
from holdfast.errors import DamagedError, PermanentError
from holdfast.fleet.evidence.report import build_report
from holdfast.fleet.evidence.rules.period import parse_period
from holdfast.fleet.evidence.rules.summary import summary
from holdfast.fleet.pages.fleet import fleet_page
from holdfast.fleet.status.freshness import check_freshness
from holdfast.fleet.status.report import fleet_report
from holdfast.objects.stored_backup import open_backup
from holdfast.restore.outcomes.outcome import finish

CLUSTER = "prod-1"
OCTOBER = parse_period("2026-10", "2026-10")


@pytest.fixture
def services() -> MemoryServices:
    """A cluster with three nightly backups. Retention keeps one a month, and the newest three."""
    services = empty_fleet()
    apply_at(services, at("09-29"), schedule=NIGHTLY, retention={"keep_last": 3, "keep_monthly": 12})
    for day in ("10-01", "10-02", "10-03"):
        back_up(services, at(f"{day} 02:00"))
    return services


def oldest(services: MemoryServices) -> str:
    return list_backups(services.bucket, CLUSTER)[-1].backup_id


def flip_a_bit(services: MemoryServices, backup: str) -> bytes:
    """Damage the snapshot, and return its original content."""
    key = backup_key(CLUSTER, backup, SNAPSHOT)
    original = services.bucket.read(key)
    services.bucket.put(key, original[:99] + bytes([original[99] ^ 1]) + original[100:])
    return original


def recorded_codes(services: MemoryServices) -> tuple[str, ...]:
    return codes(check_freshness(services, record=True).clusters[0])


def views(services: MemoryServices, backup: str) -> dict[str, bool]:
    """Return whether each view reports the backup as damaged."""
    api, url = HttpApi(services), f"/clusters/{CLUSTER}/backups"
    verdicts = plan_retention(services, CLUSTER).plan.verdicts
    return {
        "list": mentions(holdfast("backup", "list", CLUSTER, services=services).stdout, backup, "damaged"),
        "show": "damaged" in holdfast("backup", "show", CLUSTER, backup, services=services).stdout,
        "status": backup in holdfast("status", services=services).stdout,
        "retention": any((each.backup_id, each.state) == (backup, "damaged") for each in verdicts),
        "page": "damaged: 1 Oct" in fleet_page(fleet_report(services)),
        "API list": api.get(url).value["backups"][-1]["state"] == "damaged",
        "API show": api.get(f"{url}/{backup}").value["damage"] is not None,
        "evidence": "Damaged backups: 1" in summary(build_report(services, OCTOBER).facts),
    }


def by_verification(services: MemoryServices, backup: str, folder: Path) -> None:
    verify_and_record(services, CLUSTER, backup, work_dir=folder)


def by_download(services: MemoryServices, backup: str, folder: Path) -> None:
    download(services, CLUSTER, backup, folder)


def by_object_restore(services: MemoryServices, backup: str, folder: Path) -> None:
    with open_backup(services, CLUSTER, backup, full_download=True, work_dir=folder):
        pytest.fail("a damaged backup was opened")


def by_cluster_restore(services: MemoryServices, backup: str, _folder: Path) -> None:
    services.clusters.put(nodes_spec(schedule=NIGHTLY), replace=True)
    scene = phase_scene(changes.restore_plan(backup_id=backup, steps=(STOP_API,)), services)
    scene.nodes.reports["stop_pods"] = lambda _node: failing("restore_snapshot_differs")
    try:
        scene.run_phase("Shutdown")
    finally:
        changes.end(services, code="restore_snapshot_differs")


@pytest.mark.parametrize("find", [by_verification, by_download, by_object_restore, by_cluster_restore])
def test_damage_that_one_reader_finds_is_shown_everywhere(
    services: MemoryServices, tmp_path: Path, find: Callable[[MemoryServices, str, Path], None]
) -> None:
    backup = oldest(services)
    flip_a_bit(services, backup)
    assert not any(views(services, backup).values())
    with pytest.raises(PermanentError):
        find(services, backup, tmp_path)
    assert [name for name, damaged in views(services, backup).items() if not damaged] == []


def test_a_node_that_garbles_its_download_does_not_condemn_the_backup(services: MemoryServices, tmp_path: Path) -> None:
    with pytest.raises(PermanentError, match="restore_snapshot_differs"):
        by_cluster_restore(services, oldest(services), tmp_path)
    assert load_damage(services.bucket, CLUSTER, oldest(services)) is None


def test_a_reader_without_write_access_is_told_how_to_record_the_damage(
    services: MemoryServices, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    flip_a_bit(services, oldest(services))
    services.store = FaultyBucket(services.bucket, [Fault("put", access_denied)])
    with pytest.raises(DamagedError):
        by_download(services, oldest(services), tmp_path)
    assert f"holdfast backup verify {CLUSTER} {oldest(services)}" in caplog.text


def test_the_next_backup_confirms_damage_and_a_recovered_snapshot_clears_it(
    services: MemoryServices, tmp_path: Path
) -> None:
    backup = oldest(services)
    original = flip_a_bit(services, backup)
    with pytest.raises(DamagedError):
        by_download(services, backup, tmp_path)
    back_up(services, at("10-04 02:00"))
    damage = load_damage(services.bucket, CLUSTER, backup)
    assert damage
    assert (damage.found_by, damage.found_at.day, damage.confirmed) == ("download", 3, True)
    services.bucket.put(backup_key(CLUSTER, backup, SNAPSHOT), original)
    by_verification(services, backup, tmp_path)
    assert not any(views(services, backup).values())


def test_rot_that_a_later_verification_found_is_cleared_by_a_copy(services: MemoryServices, tmp_path: Path) -> None:
    backup = oldest(services)
    original = flip_a_bit(services, backup)
    with pytest.raises(DamagedError):
        by_verification(services, backup, tmp_path)
    services.bucket.put(backup_key(CLUSTER, backup, SNAPSHOT), original)
    by_verification(services, backup, tmp_path)
    assert not any(views(services, backup).values())


def test_a_failed_drill_is_shown_with_its_backup(services: MemoryServices) -> None:
    backup = oldest(services)
    drill = drill_record(CLUSTER, backup, at("10-02 03:00"), "failed")
    write_record(services.writer, drill)
    assert mentions(holdfast("backup", "list", CLUSTER, services=services).stdout, backup, "drill failed")
    assert drill.drill_id in holdfast("backup", "show", CLUSTER, backup, services=services).stdout
    assert HttpApi(services).get(f"/clusters/{CLUSTER}/backups/{backup}").value["failed_drill"] == drill.drill_id
    assert "Backups that failed their last drill: 1" in summary(build_report(services, OCTOBER).facts)


def test_a_lost_snapshot_stays_a_finding_until_it_is_back(services: MemoryServices) -> None:
    backup = oldest(services)
    key = backup_key(CLUSTER, backup, SNAPSHOT)
    hidden = services.bucket.objects.pop(key)
    recorded_codes(services)
    back_up(services, at("10-04 02:00"))
    assert recorded_codes(services) == ("backup_object_gone",)
    assert all(views(services, backup).values())
    services.bucket.objects[key] = hidden
    assert f"holdfast backup verify {CLUSTER} {backup}" in holdfast("status", services=services).stdout
    services.bucket.put(hold_key(CLUSTER, backup), b"{}")
    back_up(services, at("10-05 02:00"))
    assert not any(views(services, backup).values())


def test_an_old_backup_is_kept_for_a_week_after_it_lost_its_snapshot(services: MemoryServices) -> None:
    backup = list_backups(services.bucket, CLUSTER)[0].backup_id
    for day in ("11-01", "11-02", "11-03"):
        back_up(services, at(f"{day} 02:00"))
    services.bucket.remove([backup_key(CLUSTER, backup, SNAPSHOT)])
    recorded_codes(services)
    back_up(services, at("11-09 02:00"))
    assert oldest(services) == backup
    back_up(services, at("11-11 02:00"))
    assert (oldest(services) > backup, recorded_codes(services)) == (True, ())


def test_a_deleted_backup_is_not_purged_before_the_check_reports_it(services: MemoryServices) -> None:
    """Removal would also delete the versions behind the delete markers, and nobody would learn of the loss."""
    backup = list_backups(services.bucket, CLUSTER)[0].backup_id
    for day in ("11-01", "11-02", "11-03"):
        back_up(services, at(f"{day} 02:00"))
    services.bucket.remove([key for key in services.bucket.objects if key.startswith(f"{CLUSTER}/{backup}/")])
    back_up(services, at("11-04 02:00"))
    recorded_codes(services)
    assert (oldest(services), recorded_codes(services)) == (backup, ("backup_object_gone",))
    for day in ("11-09", "11-12"):
        back_up(services, at(f"{day} 02:00"))
    assert oldest(services) > backup


def test_a_held_backup_is_checked_by_every_status_and_listing(services: MemoryServices) -> None:
    backup = oldest(services)
    services.bucket.put(hold_key(CLUSTER, backup), b"{}")
    services.bucket.remove([backup_key(CLUSTER, backup, SNAPSHOT)])
    shown = views(services, backup)
    assert [shown[name] for name in ("list", "show", "status", "API list", "API show", "evidence")] == [True] * 6


def test_a_scan_of_the_bucket_finds_a_truncated_snapshot(services: MemoryServices) -> None:
    services.bucket.put(backup_key(CLUSTER, oldest(services), SNAPSHOT), b"short")
    listing = holdfast("backup", "list", CLUSTER, "--objects", services=services).stdout
    assert mentions(listing, oldest(services), "damaged")


def test_show_names_a_secrets_bundle_that_is_gone(services: MemoryServices) -> None:
    backup = oldest(services)
    convert_to_ssh_backup(services, backup)
    services.secrets.put(bundle_key(CLUSTER, backup, "n1"), b"bundle")
    shown = holdfast("backup", "show", CLUSTER, backup, services=services).stdout
    assert [node for node in ("n1", "n2") if f"bundle of {node} is gone" in shown] == ["n2"]


def test_a_backup_that_retention_removes_during_a_check_is_not_reported(services: MemoryServices) -> None:
    backup = oldest(services)
    remove_backup(services, CLUSTER, backup)
    report_defects(services, CLUSTER, {backup: "it has no snapshot"})
    assert [key for key in services.bucket.objects if key.startswith(f"{CLUSTER}/{backup}")] == []


def test_a_check_that_cannot_continue_its_round_says_so(services: MemoryServices) -> None:
    services.store = FaultyBucket(services.bucket, [Fault("put", access_denied)])
    assert recorded_codes(services) == ("backups_unchecked",)


def hourly_backups(count: int) -> tuple[BackupStore, list[str]]:
    site = backup_store(nodes_spec(schedule=NIGHTLY))
    backups = [site.put(CLUSTER, NOW - timedelta(hours=hours)) for hours in range(count)]
    site.services.clock.now = NOW
    return site, backups


def test_every_backup_is_checked_in_rotation_with_few_requests(monkeypatch: pytest.MonkeyPatch) -> None:
    site, backups = hourly_backups(700)
    services, prefixes, list_objects = site.services, [], site.services.bucket.list

    def counting(prefix: str) -> object:
        prefixes.append(prefix)
        return list_objects(prefix)

    def check_for(hours: int) -> int:
        """Check every half hour, and return the most LIST calls that one check made."""
        counts = []
        for _ in range(2 * hours):
            prefixes.clear()
            services.clock.advance(timedelta(minutes=30))
            recorded_codes(services)
            counts.append(len(prefixes))
        return max(counts)

    write_record(services.writer, drill_record(CLUSTER, backups[0], NOW))
    monkeypatch.setattr(services.bucket, "list", counting)
    assert (check_for(5), check_for(1)) == (3 + BATCHES_PER_CHECK, 3)
    lost = dict(zip(backups[1::233], (SNAPSHOT, MANIFEST, VERIFIED), strict=True))
    services.bucket.remove(backup_key(CLUSTER, backup, name) for backup, name in lost.items())
    services.clock.advance(timedelta(days=1))
    check_for(5)
    assert {each.backup_id for each in list_backups(services.bucket, CLUSTER) if each.state == "damaged"} == {*lost}


def test_a_mass_deletion_is_recorded_a_few_backups_at_a_time() -> None:
    site, backups = hourly_backups(50)
    site.services.bucket.remove(backup_key(CLUSTER, backup, SNAPSHOT) for backup in backups[1:])
    damaged = []
    for _ in range(3):
        recorded_codes(site.services)
        damaged.append(sum(each.state == "damaged" for each in list_backups(site.services.bucket, CLUSTER)))
    assert damaged == [MAX_REPORTS, 2 * MAX_REPORTS, 49]


@pytest.mark.parametrize(("vanished", "suspicious"), [("deployments", False), ("secrets", True)])
def test_a_cluster_stays_restorable_from_the_backup_before_a_deletion(vanished: str, *, suspicious: bool) -> None:
    site, (before,) = hourly_backups(1)
    write_record(site.services.writer, drill_record(CLUSTER, before, NOW))
    site.put(CLUSTER, NOW + timedelta(hours=1), resources=[each for each in RESOURCES if each != vanished])
    site.services.clock.advance(timedelta(hours=2))
    report = fleet_report(site.services)
    assert (report.tested, report.clusters[0].status.suspicious) == ((CLUSTER,), suspicious)
    assert f"restore plan {CLUSTER} {before if suspicious else 'latest'}" in fleet_page(report)
    site.services.clock.advance(timedelta(hours=22, minutes=30))
    assert bool(fleet_report(site.services).restorable) != suspicious


@pytest.mark.parametrize(("keys_afterwards", "findings"), [(1000, ()), (10, ("backup_keys_fell",))])
def test_the_backup_after_a_restore_is_compared_with_the_restored_one(
    keys_afterwards: int, findings: tuple[str, ...]
) -> None:
    site = backup_store(nodes_spec(schedule=NIGHTLY))
    restored = site.put(CLUSTER, NOW - timedelta(hours=9))
    for hours in (8, 7, 6):
        site.put(CLUSTER, NOW - timedelta(hours=hours), keys=5000, resources=(*RESOURCES, "example.com/widgets"))
    scene = phase_scene(changes.restore_plan(backup_id=restored, steps=()), site.services)
    site.services.clock.now = NOW
    finish(site.services, scene.run)
    site.put(CLUSTER, NOW + timedelta(minutes=1), keys=keys_afterwards)
    assert codes(check_freshness(site.services).clusters[0]) == findings
    assert read_catalog(site.services.bucket, CLUSTER).unrecognized == ()


@pytest.mark.parametrize(("keys_afterwards", "findings"), [(5000, []), (300, ["backup_keys_fell"])])
def test_a_restore_that_corrects_an_earlier_one_brings_back_its_baseline(
    keys_afterwards: int, findings: list[str]
) -> None:
    site = backup_store(nodes_spec(schedule=NIGHTLY, retention={"keep_last": 3}))
    wrong = site.put(CLUSTER, NOW - timedelta(hours=20), keys=400)
    *_, right = (site.put(CLUSTER, NOW - timedelta(hours=hours), keys=5000) for hours in (8, 7, 6))
    for hours, backup in ((5, wrong), (4, right)):
        site.services.clock.now = NOW - timedelta(hours=hours)
        mark_restored(site.services, CLUSTER, backup)
    for hours in (3, 2, 1):
        site.put(CLUSTER, NOW - timedelta(hours=hours), keys=keys_afterwards)
    site.services.clock.now = NOW
    plan = plan_retention(site.services, CLUSTER).plan
    assert ([each.code for each in plan.findings], bool(plan.removals)) == (findings, not findings)

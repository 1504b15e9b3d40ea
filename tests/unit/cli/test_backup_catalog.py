"""`holdfast backup list`, `index`, `hold` and `unhold`: the catalogue, holds and locks."""

from datetime import timedelta

from builders.backup_store import BackupStore, backup_store
from builders.command_line import holdfast
from builders.fake_node_restores import restorable_cluster
from builders.machine import BackupMachine
from builders.messages import mentions
from builders.services import START, MemoryServices, services_with
from builders.single_backup import CLUSTER, one_backup, only_backup
from builders.specs import cluster_spec
from doubles.storage_faults import Fault, FaultyBucket, access_denied
from holdfast.catalogue.rules.catalog_key import catalog_prefix, hold_key
from holdfast.common.naming import MANIFEST, SNAPSHOT, backup_key

PREFIX = catalog_prefix(CLUSTER)


def forget(services: MemoryServices) -> None:
    services.bucket.remove([key for key in services.bucket.objects if key.startswith(PREFIX)])


def states(services: MemoryServices, *options: str) -> list[str]:
    entries = holdfast("backup", "list", CLUSTER, "-o", "json", *options, services=services).value["backups"]
    return [entry["state"] for entry in entries]


def test_backup_missing_from_the_catalogue_is_listed_with_objects_and_restored_by_index() -> None:
    services = one_backup()
    backup = only_backup(services)
    forget(services)
    assert (states(services), states(services, "--objects")) == ([], ["verified"])
    result = holdfast("backup", "index", CLUSTER, services=services)
    assert result.stdout == f"{backup} is verified: written to the catalogue\n"
    assert states(services) == ["verified"]
    assert "up to date" in holdfast("backup", "index", CLUSTER, services=services).stdout


def test_backup_with_deleted_objects_is_reported_and_removed_by_index() -> None:
    services = one_backup()
    backup = only_backup(services)
    services.bucket.remove([backup_key(CLUSTER, backup, SNAPSHOT)])
    assert (states(services), states(services, "--objects")) == (["damaged"], ["damaged"])
    services.bucket.remove([key for key in services.bucket.objects if key.startswith(f"{CLUSTER}/{backup}/")])
    assert states(services, "--objects") == []
    assert f"{backup} no longer exists" in holdfast("backup", "index", CLUSTER, services=services).stdout
    assert states(services) == []


def test_latest_ignores_a_stale_catalogue() -> None:
    services = one_backup()
    older = only_backup(services)
    assert BackupMachine(services).execute(CLUSTER, START + timedelta(hours=1)).status == "succeeded"

    def latest() -> str:
        shown = holdfast("backup", "show", CLUSTER, "latest", "-o", "json", services=services).value
        return str(shown["manifest"]["backup_id"])

    newer = latest()
    assert newer > older
    forget(services)
    assert latest() == newer
    assert holdfast("backup", "index", CLUSTER, services=services).code == 0
    services.bucket.remove([backup_key(CLUSTER, newer, SNAPSHOT)])
    assert latest() == older


def test_incomplete_backup_is_listed_only_with_objects() -> None:
    services = one_backup()
    services.bucket.remove([backup_key(CLUSTER, only_backup(services), MANIFEST)])
    forget(services)
    assert (states(services), states(services, "--objects")) == ([], ["unsealed"])
    output = holdfast("backup", "list", CLUSTER, services=services).stdout
    assert "yet" not in output
    assert "missing 1 backup" in output
    services.bucket.objects.clear()
    assert holdfast("backup", "list", CLUSTER, services=services).stdout == "cluster prod-1 has no backups yet\n"


def test_unknown_catalogue_keys_are_counted_and_shown_without_control_characters() -> None:
    services = one_backup()
    services.bucket.put(f"{PREFIX}\x1b[31mred", b"")
    services.bucket.put(f"{PREFIX}{'x' * 900}", b"")
    result = holdfast("backup", "list", CLUSTER, services=services)
    assert result.code == 0
    (note,) = [line for line in result.stdout.splitlines() if line.startswith("note: ")]
    assert mentions(note, "2 unrecognized", "'prod-1/catalog/\\x1b[31mred'")
    notes = holdfast("backup", "list", CLUSTER, "-o", "json", services=services).value["notes"]
    assert note == f"note: {notes[0]}"


def test_denied_listing_is_an_error_not_an_empty_list() -> None:
    services = one_backup()
    services.store = FaultyBucket(services.bucket, [Fault("list", access_denied, times=9)])
    result = holdfast("backup", "list", CLUSTER, services=services)
    assert result.code == 1
    assert "error[storage_access_denied]" in result.stderr
    assert result.stdout == ""


def test_hold_is_shown_with_its_owner_and_reason_until_released() -> None:
    services = one_backup()
    backup = only_backup(services)
    result = holdfast("backup", "hold", CLUSTER, backup, "--reason", "before the move", services=services)
    assert mentions(result.stdout, f"{backup} is held", "legal holds", "4 objects")
    again = holdfast("backup", "hold", CLUSTER, backup, "--reason", "for the audit", services=services)
    assert "was already held" in again.stderr
    assert ": before the move" in again.stderr
    assert f"holdfast backup unhold {CLUSTER} {backup}" in again.stderr
    assert "held" in holdfast("backup", "list", CLUSTER, services=services).stdout.splitlines()[1].split()
    shown = holdfast("backup", "show", CLUSTER, backup, services=services).stdout
    caller = services.identity.caller()
    assert f"by {caller} since 2026-11-20 15:43:00Z: before the move" in shown
    assert shown.count(" yes\n") == 4
    value = holdfast("backup", "show", CLUSTER, backup, "-o", "json", services=services).value
    assert (value["hold"]["held_by"], value["hold"]["reason"]) == (caller, "before the move")
    assert [each["held"] for each in value["locks"]] == [True] * 4
    assert "is released" in holdfast("backup", "unhold", CLUSTER, backup, services=services).stdout
    value = holdfast("backup", "show", CLUSTER, backup, "-o", "json", services=services).value
    assert (value["hold"], [each["held"] for each in value["locks"]]) == (None, [False] * 4)


def test_hold_without_object_lock_warns_about_manual_deletion() -> None:
    services = one_backup()
    backup = only_backup(services)
    services.bucket.object_lock = False
    result = holdfast("backup", "hold", CLUSTER, backup, services=services)
    assert mentions(result.stdout, "note:", "snapshots", "no Object Lock")
    value = holdfast("backup", "hold", CLUSTER, backup, "-o", "json", services=services).value
    assert value["without_object_lock"] == ["snapshots"]


def test_show_includes_the_lock_expiry_of_each_object() -> None:
    services = one_backup()
    backup = only_backup(services)
    until = START + timedelta(days=30)
    services.bucket.lock(backup_key(CLUSTER, backup, MANIFEST), "compliance", until)
    shown = holdfast("backup", "show", CLUSTER, backup, services=services).stdout
    assert "2026-12-20 15:43:00Z, compliance" in shown
    (lock, *others) = holdfast("backup", "show", CLUSTER, backup, "-o", "json", services=services).value["locks"]
    assert (lock["mode"], lock["until"], lock["held"]) == ("compliance", "2026-12-20T15:43:00Z", False)
    assert {each["mode"] for each in others} == {None}


def test_backup_is_shown_without_permission_to_read_locks_and_secrets() -> None:
    services = services_with()
    BackupMachine(services).execute(CLUSTER, START)
    backup = only_backup(services)
    services.store = FaultyBucket(services.bucket, [Fault("lock_state", access_denied, times=9)])
    shown = holdfast("backup", "show", CLUSTER, backup, services=services)
    assert shown.code == 0
    assert "access denied" in shown.stdout


def test_holding_latest_prints_the_resolved_id() -> None:
    services = one_backup()
    backup = only_backup(services)
    result = holdfast("backup", "hold", CLUSTER, "latest", "-o", "json", services=services)
    assert (result.code, result.value["held"]) == (0, backup)
    assert hold_key(CLUSTER, backup) in services.bucket.objects
    assert holdfast("backup", "unhold", CLUSTER, "latest", services=services).code == 2


def site_with_backups(clusters: int = 3, each: int = 2) -> tuple[BackupStore, list[str]]:
    """Return services with hourly backups that alternate between the clusters, oldest first."""
    names = [f"prod-{number}" for number in range(clusters)]
    site = backup_store(*map(cluster_spec, names))
    start = site.clock.now
    made = [site.put(names[at % clusters], start + timedelta(hours=at)) for at in range(clusters * each)]
    site.services.clock.now = start + timedelta(days=3)
    return site, made


def test_recent_lists_backups_of_all_clusters_with_their_ages() -> None:
    site, made = site_with_backups()
    listed = holdfast("backup", "recent", services=site.services).stdout.splitlines()
    assert listed[0].split() == ["CLUSTER", "BACKUP", "TAKEN", "AGE", "KIND", "STATE", "DATABASE", "STORED", "HOLD"]
    assert [line.split()[1] for line in listed[1:]] == made[::-1]
    assert listed[1].startswith("prod-2 ")
    assert "2 d 19 h" in listed[1]
    assert "10.0 MB" in listed[1]


def test_limit_shows_the_newest_backups_and_counts_the_rest() -> None:
    site, made = site_with_backups()
    value = holdfast("backup", "recent", "--limit", "2", "-o", "json", services=site.services).value
    assert [entry["backup_id"] for entry in value["backups"]] == made[:-3:-1]
    (note,) = value["notes"]
    assert mentions(note, "4 older", "--limit 6")


def test_denied_store_adds_a_note_and_hides_no_other_cluster() -> None:
    site, made = site_with_backups()
    site.services.store = FaultyBucket(site.services.bucket, [Fault("list", access_denied, times=1)])
    value = holdfast("backup", "recent", "-o", "json", services=site.services).value
    assert len(value["backups"]) == len(made) - 2
    assert len(value["notes"]) == 1


def test_recent_reports_that_there_are_no_clusters_or_backups() -> None:
    assert "no cluster is registered" in holdfast("backup", "recent", services=backup_store().services).stdout
    none = holdfast("backup", "recent", services=backup_store(cluster_spec("prod-1")).services)
    assert none.stdout == "no cluster has a backup\n"


def test_list_without_a_cluster_lists_the_backups_of_all() -> None:
    services, _, backup = restorable_cluster()
    header, row = holdfast("backup", "list", services=services).stdout.splitlines()
    assert (header.split()[:2], row.split()[:2]) == (["CLUSTER", "BACKUP"], ["prod-1", backup])

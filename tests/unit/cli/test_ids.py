"""Abbreviated ids: a prefix, a suffix or `latest` is enough, and an ambiguous one is an error."""

from collections.abc import Callable
from datetime import timedelta

import pytest

from builders import changes
from builders.backup_store import BackupStore, backup_store
from builders.command_line import CliResult, holdfast
from builders.runs import NOON, run_record
from builders.specs import cluster_spec
from holdfast.catalogue.catalog_index import mark_damaged
from holdfast.common.naming import DAMAGED, backup_key
from holdfast.models.backup import DamageReport


@pytest.fixture
def site() -> BackupStore:
    made = backup_store(cluster_spec("prod-1"), cluster_spec("prod-2"), cluster_spec("lab"))
    made.services.clock.now = made.clock.now + timedelta(days=9)
    return made


def put(site: BackupStore, cluster: str = "prod-1", number: int = 3) -> list[str]:
    """Store backups of one day, oldest first."""
    start = site.clock.now.replace(hour=1, minute=0)
    return [site.put(cluster, start + timedelta(hours=hours)) for hours in range(number)]


def run(site: BackupStore, *words: str) -> CliResult:
    return holdfast(*words, "-o", "json", services=site.services)


def held(site: BackupStore, typed: str) -> CliResult:
    return run(site, "backup", "hold", "prod-1", typed)


def test_backup_is_selected_by_prefix_last_six_digits_or_latest(site: BackupStore) -> None:
    first, second, third = put(site)
    assert held(site, second[:11]).value["held"] == second
    assert held(site, first[-6:]).value["held"] == first
    latest = held(site, "latest")
    assert latest.value["held"] == third
    assert latest.stderr == f'"latest" resolves to backup {third} of prod-1\n'
    assert "of prod-1 is" not in held(site, first).stderr


@pytest.mark.parametrize("change", [str.lower, " {} ".format, "prod-1-{}".format], ids=["letters", "blanks", "run"])
def test_pasted_id_is_accepted(site: BackupStore, change: Callable[[str], str]) -> None:
    backup, _ = put(site, number=2)
    assert held(site, change(backup)).value["held"] == backup
    assert held(site, change(backup[:13])).value["held"] == backup
    assert held(site, backup[-6:].upper()).value["held"] == backup
    assert held(site, " Latest").value["held"] > backup


def test_latest_is_the_default_snapshot_to_adopt(site: BackupStore) -> None:
    place = {"bucket": "rancher", "credentials": "holdfast-store/rancher"}
    site.services.clusters.put(cluster_spec("prod-1", own_snapshots=place), replace=True)
    assert run(site, "backup", "adopt", "prod-1", "latest").code == 0
    assert run(site, "backup", "adopt", "prod-1", "etcd-snapshot-cp-2-1766484000").code == 0
    latest, named = site.services.executions.payloads.values()
    assert ("own_snapshot" in latest, "cp-2-1766484000" in named) == (False, True)


def test_latest_notes_a_newer_backup_that_an_older_release_may_have_wrongly_marked_damaged(site: BackupStore) -> None:
    _, second, third = put(site)
    report = DamageReport(
        cluster_id="prod-1", backup_id=third, found_at=NOON, code="snapshot_record_invalid", message="it"
    )
    site.services.bucket.put(backup_key("prod-1", third, DAMAGED), report.model_dump_json().encode())
    mark_damaged(site.services, "prod-1", third)
    shown = run(site, "backup", "hold", "prod-1", "latest")
    assert shown.value["held"] == second
    assert f"holdfast backup verify prod-1 {third}" in shown.stderr


def test_ambiguous_id_lists_the_matches_and_selects_none(site: BackupStore) -> None:
    backups = put(site)
    result = held(site, backups[0][:9])
    assert (result.code, result.error["code"]) == (2, "id_ambiguous")
    assert all(backup in result.error["message"] for backup in backups)


def test_unknown_and_invalid_ids_have_different_errors(site: BackupStore) -> None:
    put(site)
    assert held(site, "abcdef").error["code"] == "backup_unknown"
    assert held(site, "yesterday").error["code"] == "backup_id_invalid"
    assert run(site, "backup", "hold", "prod-9", "abcdef").error["code"] == "cluster_unknown"


def test_a_hold_is_released_by_an_id_and_not_by_latest(site: BackupStore) -> None:
    (backup,) = put(site, number=1)
    held(site, backup)
    assert run(site, "backup", "unhold", "prod-1", "latest").error["code"] == "backup_id_invalid"
    assert run(site, "backup", "unhold", "prod-1", backup[-6:]).value["released"] == backup


def test_cluster_id_can_be_abbreviated_in_read_only_commands(site: BackupStore) -> None:
    (backup,) = put(site, "lab", 1)
    assert run(site, "backup", "list", "l").value["backups"][0]["backup_id"] == backup
    assert run(site, "cluster", "show", "l").value["cluster"]["id"] == "lab"
    assert run(site, "backup", "list", "prod").error["code"] == "id_ambiguous"
    assert run(site, "backup", "hold", "l", "latest").error["code"] == "cluster_unknown"
    assert run(site, "backup", "list", "x").error["code"] == "cluster_unknown"


def test_removed_cluster_with_backups_is_not_mistaken_for_another(site: BackupStore) -> None:
    (backup,) = put(site, "prod", 1)
    assert run(site, "backup", "list", "prod").value["backups"][0]["backup_id"] == backup


def open_runs(site: BackupStore) -> list[str]:
    opened = [f"{cluster}-{put(site, cluster, 1)[0]}" for cluster in ("prod-1", "lab")]
    for run_id in opened:
        cluster = run_id[:-26]
        site.services.runs.open(run_record(run_id, cluster_id=cluster, started_at=site.clock.now))
    return opened


def test_run_is_selected_by_prefix_or_last_six_digits(site: BackupStore) -> None:
    first, second = open_runs(site)
    assert run(site, "run", "show", first[:9]).value["run"]["run_id"] == first
    assert run(site, "run", "show", second[-6:]).value["run"]["run_id"] == second
    assert run(site, "run", "show", "lab").value["run"]["run_id"] == second
    assert run(site, "run", "show", "no-such-run").error["code"] == "run_unknown"


def test_cluster_id_does_not_abort_a_run_of_a_cluster_with_the_same_prefix() -> None:
    services = backup_store(cluster_spec("prod"), cluster_spec("prod-1"), cluster_spec("prod-2")).services
    changes.begin(services)
    changes.wait_for_approval(services)
    for typed in ("prod", "prod-", changes.RUN[:8]):
        result = holdfast("restore", "abort", typed, "-o", "json", services=services)
        assert (typed, result.code, result.error["code"]) == (typed, 2, "id_ambiguous")
        assert changes.RUN in result.error["message"]
    by_its_date = holdfast("restore", "abort", changes.RUN[:15], services=services)
    assert f"run {changes.RUN} was aborted" in by_its_date.stdout


def test_latest_run_belongs_to_one_cluster(site: BackupStore) -> None:
    first, _ = open_runs(site)
    unclear = run(site, "run", "show", "latest")
    assert (unclear.code, unclear.error["code"]) == (2, "cluster_not_named")
    assert "--cluster" in unclear.error["hint"]
    assert run(site, "run", "show", "latest", "--cluster", "prod-1").value["run"]["run_id"] == first


def test_latest_restore_skips_backups_and_is_printed_before_it_is_aborted() -> None:
    services = backup_store(cluster_spec("prod-1")).services
    changes.begin(services)
    changes.wait_for_approval(services)
    later = f"prod-1-{changes.BACKUP[:9]}235900Z-r-000000"
    services.runs.open(run_record(later, started_at=NOON + timedelta(days=1)))
    status = holdfast("restore", "status", "latest", "-o", "json", services=services)
    assert status.value["status"]["record"]["run_id"] == changes.RUN
    stopped = holdfast("restore", "abort", "latest", services=services)
    assert f'"latest" resolves to run {changes.RUN}' in stopped.stderr
    assert f"run {changes.RUN} was aborted" in stopped.stdout

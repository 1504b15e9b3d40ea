"""An imported file changes nothing about the cluster's own backups, their secrets, their replicas or their log."""

from datetime import timedelta
from pathlib import Path

import pytest

from builders.command_line import CliResult, holdfast
from builders.continuous_log import logged_cluster
from builders.dated_snapshots import OTHER_UID, dated_snapshot
from builders.drills import drill_record
from builders.log_proofs import proved_backup
from builders.object_search import find_objects
from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec
from builders.started_backups import run_started_backup
from holdfast.adapters.notify.message import body
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.catalogue.catalog import list_backups, stored_backup_ids
from holdfast.catalogue.drill_records import write_record
from holdfast.catalogue.retention import plan_retention
from holdfast.catalogue.rules.backup_days import backup_days
from holdfast.common.naming import backup_id, bundle_key
from holdfast.fleet.evidence.report import build_report
from holdfast.fleet.status.freshness import check_freshness
from holdfast.models.drill import DrillResult
from holdfast.models.evidence import Period
from holdfast.objects.find import recent_deletions
from holdfast.runs.audit.recording import record_configuration


def start_import(services: MemoryServices, folder: Path, age: timedelta, *options: str) -> CliResult:
    file = folder / "snapshot.db"
    file.write_bytes(dated_snapshot(services.clock() - age))
    return holdfast("backup", "import", "prod-1", str(file), *options, "-o", "json", services=services)


def import_file(services: MemoryServices, folder: Path, age: timedelta) -> None:
    assert start_import(services, folder, age).code == 0
    assert run_started_backup(services).status == "succeeded"


def back_up(services: MemoryServices, *options: str) -> str:
    services.clock.advance(timedelta(hours=1))
    services.member.snapshot_file = dated_snapshot()
    holdfast("backup", "run", "prod-1", *options, services=services)
    outcome = run_started_backup(services)
    assert outcome.backup_id
    assert outcome.status == "succeeded"
    return outcome.backup_id


def findings(services: MemoryServices) -> list[str]:
    (cluster,) = check_freshness(services, copies=True).clusters
    return [each.code for each in cluster.findings]


def test_an_old_import_does_not_expose_the_secrets_of_lost_snapshots_to_retention(tmp_path: Path) -> None:
    services = services_with()
    key = bundle_key("prod-1", backup_id(services.clock() - timedelta(days=1), "recurring", "lost"), "n1")
    services.secrets.put(key, b"the cluster's keys")
    import_file(services, tmp_path, timedelta(days=90))
    back_up(services)
    assert key in services.secrets.objects
    services.bucket.remove([each for each in services.bucket.objects if "/catalog/" in each])
    assert plan_retention(services, "prod-1").plan.orphans == ()


def test_an_import_does_not_expire_the_log_of_a_stopped_schedule(tmp_path: Path) -> None:
    cluster = logged_cluster()
    services = cluster.services
    cluster.backup()
    cluster.put("/registry/configmaps/default/late")
    cluster.capture()
    services.clock.advance(timedelta(days=1))
    cluster.start_timeline("gap")
    cluster.backup()
    services.clock.advance(timedelta(days=60))
    for days in (3, 2, 1):
        import_file(services, tmp_path, timedelta(days=days))
    assert plan_retention(services, "prod-1").expired_log == ()


def test_an_import_needs_no_comparison_with_the_log(tmp_path: Path) -> None:
    cluster = logged_cluster()
    cluster.backup()
    cluster.put("/registry/configmaps/default/late")
    cluster.capture()
    proved_backup(cluster)
    cluster.capture(timedelta(hours=6))
    before = findings(cluster.services)
    import_file(cluster.services, tmp_path, timedelta(hours=5))
    assert findings(cluster.services) == before


def test_an_import_neither_raises_nor_clears_the_alarm_about_replicas(tmp_path: Path) -> None:
    services = services_with()
    own = back_up(services)
    services.clock.advance(timedelta(days=3))
    services.copy_bucket = replica = MemoryBucket()
    replica.objects = dict(services.bucket.objects)
    import_file(services, tmp_path, timedelta(days=2))
    assert "copy_missing" not in findings(services)
    replica.objects = {key: value for key, value in services.bucket.objects.items() if own not in key}
    assert "copy_missing" in findings(services)


def test_an_import_gets_no_name_that_would_select_another_backup(tmp_path: Path) -> None:
    services = services_with()
    own = back_up(services, "--name", "before-upgrade")
    error = start_import(services, tmp_path, timedelta(days=9), "--name", "before-upgrade").error
    assert (error["code"], own in error["message"]) == ("backup_name_invalid", True)


def test_a_later_backup_removes_an_upload_whose_run_never_started(tmp_path: Path) -> None:
    services = services_with()
    services.bucket, services.secrets = (MemoryBucket(clock=lambda: services.clock.now) for _ in range(2))
    start_import(services, tmp_path, timedelta(days=9))
    (key,) = (each for each in services.bucket.objects if "/imports/" in each)
    services.secrets.put(key, b"its companion")
    back_up(services)
    assert key in services.bucket.objects
    services.clock.advance(timedelta(days=1))
    back_up(services)
    assert key not in (*services.bucket.objects, *services.secrets.objects)


def test_an_accepted_import_is_not_called_a_baseline(tmp_path: Path) -> None:
    services = services_with()
    import_file(services, tmp_path, timedelta(days=9))
    assert "not compared" in holdfast("retention", "accept", "prod-1", "latest", services=services).stdout


def test_a_newer_foreign_import_shows_no_object_as_deleted(tmp_path: Path) -> None:
    services = services_with()
    back_up(services)
    services.clock.advance(timedelta(hours=2))
    file = tmp_path / "foreign.db"
    file.write_bytes(dated_snapshot(services.clock(), uid=OTHER_UID, keys=0, more={"/registry/secrets/a/theirs": b"x"}))
    assert holdfast("backup", "import", "prod-1", str(file), "--force", services=services).code == 0
    imported = run_started_backup(services).backup_id
    assert [each.deleted for each in find_objects(services, "prod-1", "c1").objects] == [False]
    assert [each.last_backup for each in find_objects(services, "prod-1", "theirs").objects] == [imported]
    assert recent_deletions(services.reader, "prod-1", list_backups(services.reader, "prod-1")) == ()


def test_the_day_of_an_import_does_not_count_as_backed_up(tmp_path: Path) -> None:
    services = services_with()
    back_up(services)
    import_file(services, tmp_path, timedelta(days=9))
    entries, runs = list_backups(services.reader, "prod-1"), services.runs.list("prod-1", 10)
    days = backup_days(None, entries, runs, services.clock(), runs_complete=True)
    assert [day.state for day in days] == [*["unknown"] * 29, "verified"]


def test_evidence_expects_no_proof_of_an_import(tmp_path: Path) -> None:
    cluster = logged_cluster()
    services, start = cluster.services, cluster.services.clock()
    record_configuration(services, "prod-1", services.clusters.get("prod-1"))
    services.clock.advance(timedelta(hours=1))
    own = cluster.backup()
    services.clock.advance(timedelta(hours=6))
    import_file(services, tmp_path, timedelta(hours=5))
    (evidence,) = build_report(services, Period(start=start, end=services.clock())).facts.clusters
    assert evidence.log
    assert evidence.log.without_proof == (own,)


@pytest.mark.parametrize("has_failed", [True, False])
def test_the_drill_of_an_import_does_not_expose_the_last_proven_backup(tmp_path: Path, has_failed: bool) -> None:
    services = services_with(cluster_spec(retention={"keep_last": 2, "keep_at_least": 1}))

    def drill_newest(result: DrillResult) -> None:
        services.clock.advance(timedelta(hours=1))
        newest = list_backups(services.reader, "prod-1")[0].backup_id
        write_record(services.writer, drill_record("prod-1", newest, services.clock(), result))

    proven = back_up(services)
    drill_newest("passed")
    back_up(services)
    drill_newest("failed" if has_failed else "inconclusive")
    import_file(services, tmp_path, timedelta(minutes=1))
    drill_newest("passed")
    assert ("drill_failed" in findings(services)) is has_failed
    for _ in range(3):
        back_up(services)
    assert proven in stored_backup_ids(services.reader, "prod-1")


def test_an_import_keeps_its_week_if_the_catalogue_is_lost(tmp_path: Path) -> None:
    services = services_with(cluster_spec(retention={"keep_last": 1, "keep_at_least": 1}))
    import_file(services, tmp_path, timedelta(days=90))
    (imported,) = stored_backup_ids(services.reader, "prod-1")
    services.bucket.remove([each for each in services.bucket.objects if "/catalog/" in each])
    holdfast("retention", "accept", "prod-1", back_up(services), services=services)
    for days, is_kept in ((6, True), (1, False)):
        services.clock.advance(timedelta(days=days))
        back_up(services)
        assert (imported in stored_backup_ids(services.reader, "prod-1")) is is_kept


def test_an_import_does_not_hide_that_the_last_backup_failed(tmp_path: Path) -> None:
    services = services_with()
    back_up(services)
    services.member.snapshot_file = b"junk"
    holdfast("backup", "run", "prod-1", services=services)
    run_started_backup(services)
    import_file(services, tmp_path, timedelta(days=90))
    assert body(services.notifier.outcomes[-1]).startswith("The import of a backup of prod-1 succeeded")
    assert "backup_failed" in holdfast("status", services=services).stdout


@pytest.mark.parametrize("age", [timedelta(minutes=1), timedelta(days=10)])
def test_an_import_fills_no_gap_in_the_evidence(tmp_path: Path, age: timedelta) -> None:
    services = services_with(cluster_spec(schedule={"cron": "0 3 * * *"}))
    start = services.clock()
    record_configuration(services, "prod-1", services.clusters.get("prod-1"))
    services.clock.advance(timedelta(hours=13) + age)
    import_file(services, tmp_path, age)
    services.clock.advance(timedelta(days=1))
    (evidence,) = build_report(services, Period(start=start, end=start + timedelta(days=1))).facts.clusters
    assert (len(evidence.backups), evidence.backed_up, evidence.coverage.missing) == (1, False, 1)

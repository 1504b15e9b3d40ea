"""How drill results affect status, messages, metrics, retention and the fleet page."""

from datetime import timedelta
from typing import Any

import pytest

from builders.backup_store import backup_store
from builders.command_line import holdfast
from builders.drills import drill_record
from builders.fake_nodes import nodes_spec
from builders.fleet_history import NIGHTLY, NOW
from holdfast.adapters.notify.freshness_message import body
from holdfast.catalogue.drill_history import recent_drills
from holdfast.catalogue.drill_records import write_record
from holdfast.catalogue.retention import plan_retention
from holdfast.catalogue.rules.drill_record_key import record_key
from holdfast.common.naming import SNAPSHOT, backup_key
from holdfast.errors import PermanentError
from holdfast.fleet.pages.fleet import fleet_page
from holdfast.fleet.status.freshness import check_freshness, report_changes
from holdfast.fleet.status.report import fleet_report
from holdfast.fleet.status.rules.metrics import freshness_metrics
from holdfast.models.drill import DrillRecord, DrillResult
from holdfast.models.freshness import Freshness
from holdfast.restore.inspection.observe import load_chosen_backup
from holdfast.restore.plan.rules.checks.restore_backup_checks import check_backup_state

CLUSTER = "prod-1"


class Site:
    """A cluster with five nightly backups, newest first, of which retention keeps one."""

    def __init__(self, **fields: Any) -> None:
        self.shelf = backup_store(
            nodes_spec(CLUSTER, schedule=NIGHTLY, retention={"keep_last": 1, "keep_at_least": 1}, **fields)
        )
        self.backups = [self.shelf.put(CLUSTER, NOW.replace(hour=3) - timedelta(days=days)) for days in range(5)]
        self.services = self.shelf.services
        self.services.clock.now = NOW

    def drill(self, backup: int, result: DrillResult, hours_ago: float = 0, **changes: Any) -> DrillRecord:
        self.services.clock.advance(timedelta(seconds=1))
        at = self.services.clock.now - timedelta(hours=hours_ago)
        reason = "named" if backup else "newest"
        record = drill_record(CLUSTER, self.backups[backup], at, result, reason=reason, **changes)
        write_record(self.services.writer, record)
        return record

    @property
    def freshness(self) -> Freshness:
        return check_freshness(self.services).clusters[0]

    @property
    def codes(self) -> list[str]:
        return [finding.code for finding in self.freshness.findings]

    @property
    def kept(self) -> list[int]:
        verdicts = plan_retention(self.services, CLUSTER).plan.verdicts
        return [self.backups.index(each.backup_id) for each in verdicts if each.keep]


ALL = [0, 1, 2, 3, 4]


@pytest.mark.parametrize(
    ("drills", "codes", "kept", "proven"),
    [
        ([], [], [0], False),
        ([(0, "passed")], [], [0], True),
        ([(3, "passed")], [], [0, 3], False),
        ([(0, "inconclusive")], ["drill_inconclusive"], [0], False),
        ([(0, "passed"), (0, "inconclusive")], ["drill_inconclusive"], [0], False),
        ([(1, "passed"), (0, "failed")], ["drill_failed"], ALL, False),
        ([(0, "passed"), (0, "failed")], ["drill_failed"], ALL, False),
        ([(1, "failed")], ["drill_failed"], ALL, False),
        ([(0, "failed"), (0, "inconclusive")], ["drill_failed", "drill_inconclusive"], ALL, False),
        ([(0, "failed"), (2, "passed")], ["drill_failed"], ALL, False),
        ([(1, "failed"), (0, "passed")], [], [0], True),
        ([(0, "passed"), (2, "failed")], ["drill_older_failed"], [0], False),
    ],
)
def test_drill_results_affect_findings_retention_metrics_and_the_fleet_page(
    drills: list[tuple[int, DrillResult]], codes: list[str], kept: list[int], proven: bool
) -> None:
    site = Site()
    for backup, result in drills:
        site.drill(backup, result)
    assert (site.codes, site.kept) == (codes, kept)
    stack_metrics = next(freshness_metrics("holdfast", check_freshness(site.services)))
    assert stack_metrics["DrillsFailed"] == any(code.endswith("failed") for code in codes)
    assert f"{proven:d} of 1 cluster proven" in fleet_page(fleet_report(site.services))


def test_a_failure_is_reported_once_with_its_cause_and_next_step() -> None:
    site = Site()
    error = site.drill(0, "failed").error
    assert [report_changes(site.services, check_freshness(site.services)) for _ in range(2)] == [True, False]
    text = body(site.services.notifier.freshness[0])
    assert error
    assert all(fact in text for fact in (site.backups[0], error.code, error.message, error.hint))


def test_a_failure_counts_however_old_or_unreadable_its_record_is() -> None:
    site = Site()
    site.services.bucket.put(record_key(site.drill(0, "failed")), b"{")
    site.services.clock.advance(timedelta(days=400))
    assert "drill_failed" in site.codes
    assert site.kept == ALL


@pytest.mark.parametrize("content", [b"", b"{", b"{}"])
def test_an_empty_or_malformed_record_is_no_pass(content: bytes) -> None:
    site = Site()
    site.drill(0, "failed")
    site.services.bucket.put(record_key(site.drill(0, "passed")), content)
    assert {"drill_failed", "drill_inconclusive"} <= set(site.codes)
    assert (site.kept, fleet_report(site.services).tested) == (ALL, ())
    assert holdfast("backup", "list", CLUSTER, "-o", "json", services=site.services).value["backups"][0]["failed_drill"]


def test_a_drill_that_did_not_decrypt_proves_nothing() -> None:
    site = Site()
    site.drill(0, "passed", decryption_skipped=True)
    assert fleet_report(site.services).tested == ()
    site.drill(0, "passed")
    assert fleet_report(site.services).tested == (CLUSTER,)


@pytest.mark.parametrize("command", ["status", "freshness"])
def test_commands_show_the_restore_time_only_while_the_last_drill_passed(command: str) -> None:
    site = Site()
    shown = []
    for result in ("passed", "inconclusive", "failed"):
        site.drill(0, result)
        ended = holdfast(command, services=site.services)
        shown.append((ended.code, "12.5 s" in ended.stdout))
    assert shown == [(0, True), (0, False), (1, False)]


def test_the_restore_time_is_a_metric_and_is_compared_with_the_target() -> None:
    site = Site(drill={"target_seconds": 10})
    site.drill(0, "passed")
    _, cluster_metrics = freshness_metrics("holdfast", check_freshness(site.services))
    assert (cluster_metrics["DrillRestoreSeconds"], cluster_metrics["RestoredBackupAgeHours"]) == (12.5, 9.0)
    assert site.codes == ["drill_slow"]


@pytest.mark.parametrize(
    ("enabled", "started_by", "codes"), [(True, "schedule", ["drill_overdue"]), (False, "schedule", []), (True, "", [])]
)
def test_scheduled_drills_that_stop_are_overdue(enabled: bool, started_by: str, codes: list[str]) -> None:
    site = Site(drill=enabled)
    site.drill(3, "passed", hours_ago=60, started_by=started_by)
    assert site.codes == codes


def test_a_restored_backup_that_is_gone_is_not_shown() -> None:
    site = Site()
    site.drill(0, "passed")
    site.services.bucket.remove([backup_key(CLUSTER, site.backups[0], SNAPSHOT)])
    assert site.freshness.last_restored is None


def test_retention_releases_the_last_restored_backup_a_month_after_drills_stop() -> None:
    site = Site()
    site.drill(0, "passed")
    site.backups.append(site.shelf.put(CLUSTER, NOW + timedelta(days=31)))
    assert site.kept == [5]


def test_recent_drills_are_found_across_key_prefixes() -> None:
    site = Site()
    ids = [site.drill(0, "passed", hours_ago=24 * days + 1).drill_id for days in range(40)]
    assert [each.drill_id for each in recent_drills(site.services.reader, CLUSTER, NOW, timedelta(days=30))] == ids[:30]


def test_a_restore_warns_about_a_backup_until_it_passes_a_drill_again() -> None:
    site = Site()
    warnings = []
    for result in ("failed", "inconclusive", "passed"):
        site.drill(3, result)
        findings = check_backup_state(load_chosen_backup(site.services, CLUSTER, site.backups[3]))
        warnings.append([each.code for each in findings if each.level == "warn"])
    assert warnings == [["backup_failed_drill"], ["backup_failed_drill"], []]


def test_skipped_decryption_is_shown_wherever_the_result_is() -> None:
    site = Site()
    site.drill(0, "passed", decryption_skipped=True)
    for command in ("drill list", "status", "freshness"):
        assert "not decrypted" in holdfast(*command.split(), services=site.services).stdout, command
    assert "not decrypted" in fleet_page(fleet_report(site.services))


def test_drills_that_cannot_be_listed_prove_nothing_and_stop_retention(monkeypatch: pytest.MonkeyPatch) -> None:
    site = Site()
    site.drill(0, "passed")
    list_objects = site.services.bucket.list

    def deny_drills(prefix: str) -> object:
        if "/drills/" in prefix:
            raise PermanentError("storage_access_denied", prefix)
        return list_objects(prefix)

    monkeypatch.setattr(site.services.bucket, "list", deny_drills)
    assert site.freshness.state == "unknown"
    assert "0 of 1 cluster proven" in fleet_page(fleet_report(site.services))
    with pytest.raises(PermanentError, match="storage_access_denied"):
        plan_retention(site.services, CLUSTER)

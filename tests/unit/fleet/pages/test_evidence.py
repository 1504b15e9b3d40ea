"""What an evidence report says about a fleet's history."""

import random
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from builders.audit_fleet import NIGHTLY, apply_at, at, back_up, empty_fleet, one_quarter
from builders.drills import drill_record
from builders.machine import BackupMachine
from builders.messages import mentions
from builders.runs import succeeded
from builders.services import MemoryServices
from builders.single_backup import one_backup, only_backup
from builders.specs import cluster_spec
from doubles.memory_state import MemoryClusters, MemoryRuns
from doubles.storage_faults import Fault, FaultyBucket, access_denied, slow_down
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.backup.start_backup import start_manual
from holdfast.catalogue.drill_records import sign_record, write_record
from holdfast.catalogue.removal import remove_backup
from holdfast.common.naming import SNAPSHOT, backup_key, run_key
from holdfast.errors import InvalidInputError, TransientError
from holdfast.fleet.evidence.report import build_report
from holdfast.fleet.evidence.rules.period import parse_period
from holdfast.fleet.evidence.rules.summary import summary
from holdfast.fleet.pages.evidence import evidence_page
from holdfast.fleet.registry.clusters import remove_cluster
from holdfast.fleet.status.freshness import check_freshness, report_changes
from holdfast.models.access import AccessSpec
from holdfast.models.approval import Approval
from holdfast.models.audit import ACCESS, INSTALLATION
from holdfast.models.evidence import ClusterEvidence, Facts, InstallationFacts, Period
from holdfast.models.restore import ChangeReport
from holdfast.objects.reveal import record_reveal
from holdfast.runs.audit.recording import reconcile, record_configuration

QUARTER = parse_period("2026-09", "2026-11")


@pytest.fixture(scope="module")
def fleet() -> MemoryServices:
    return one_quarter()


@pytest.fixture(scope="module")
def quarter(fleet: MemoryServices) -> dict[str, ClusterEvidence]:
    return {cluster.cluster_id: cluster for cluster in build_report(fleet, QUARTER).facts.clusters}


@pytest.fixture
def services() -> MemoryServices:
    services = empty_fleet()
    apply_at(services, at("10-01"), schedule=NIGHTLY)
    return services


def facts_until(services: MemoryServices, now: str) -> Facts:
    services.clock.now = at(now)
    return build_report(services, QUARTER).facts


def slots(services: MemoryServices, now: str) -> dict[str, str]:
    return {f"{each.due_at:%m-%d %H:%M}": each.state for each in facts_until(services, now).clusters[-1].expected}


def test_every_gap_of_a_quarter_has_a_reason_an_alert_and_the_next_backup(quarter: dict[str, ClusterEvidence]) -> None:
    prod = quarter["prod-1"]
    assert dict(prod.coverage) == {"expected": 81, "taken": 76, "late": 1, "missing": 4, "percent": 95.0}
    gaps = {f"{slot.due_at:%m-%d}": slot for slot in prod.expected if slot.reason}
    assert [*gaps] == ["09-10", "09-20", "10-05", "10-06", "10-07"]
    assert gaps["09-10"].reason.startswith("etcd_unreachable")
    assert gaps["09-10"].alerted_at == prod.failed_runs[0].finished_at
    assert (gaps["09-20"].state, gaps["09-20"].alerted_at) == ("late", None)
    assert f"{gaps['10-07'].alerted_at:%m-%d %H:%M}" == "10-05 03:30"
    assert str(gaps["10-05"].next_backup_id).startswith("20261008")


def test_a_pause_is_an_exception_and_not_a_gap(quarter: dict[str, ClusterEvidence], fleet: MemoryServices) -> None:
    (pause,) = (span for span in quarter["prod-1"].schedules if span.paused)
    assert (pause.start.day, pause.end.day, pause.by) == (1, 11, fleet.identity.name)
    assert not [slot for slot in quarter["prod-1"].expected if slot.due_at in pause]


def test_the_scope_has_removed_clusters_and_those_without_backups(
    quarter: dict[str, ClusterEvidence], fleet: MemoryServices
) -> None:
    assert {name: each.backed_up for name, each in quarter.items()} == {"lab-1": False, "old-1": False, "prod-1": True}
    old = quarter["old-1"]
    assert (f"{old.registered_at:%d} {old.removed_at:%d}", old.coverage.missing) == ("02 04", 2)
    assert len(build_report(fleet, parse_period("2026-10", "2026-10")).facts.clusters) == 2


def test_records_outlive_the_backups(fleet: MemoryServices) -> None:
    (prod,) = build_report(fleet, parse_period("2026-09", "2026-09"), ["prod-1"]).facts.clusters
    assert [backup.presence for backup in prod.backups] == ["removed"] * 29
    assert {each.by for each in prod.removals} == {"retention policy"}


def test_only_passed_drills_count_as_restores(quarter: dict[str, ClusterEvidence]) -> None:
    prod = quarter["prod-1"]
    assert [each.taken_at.day for each in prod.backups if each.level == "restored"] == [15, 15, 15]
    assert dict(prod.restore_times or {}) == {"best": 10, "median": 20, "worst": 30}
    assert (len(prod.drills), prod.restore_target_seconds, prod.next_drill_due) == (4, 25, at("12-01 03:00"))


def test_the_same_buckets_give_the_same_facts_without_dynamodb(fleet: MemoryServices) -> None:
    lost = replace(fleet, clusters=MemoryClusters(), runs=MemoryRuns(), pinned_specs={})
    assert build_report(lost, QUARTER).facts_sha256 == build_report(fleet, QUARTER).facts_sha256
    assert "old-1" in lost.pinned_specs


def test_a_registered_cluster_without_an_audit_trail_is_reported() -> None:
    services = one_backup()
    write_record(services.writer, drill_record("prod-1", only_backup(services), services.clock(), "failed"))
    services.clock.advance(timedelta(days=5))
    facts = build_report(services, parse_period("2026-11", "2026-11")).facts
    assert [(each.cluster_id, [drill.result for drill in each.drills]) for each in facts.clusters] == [
        ("prod-1", ["failed"])
    ]
    assert "Clusters with an incomplete schedule history: 1" in summary(facts)


def test_each_day_uses_the_schedule_that_applied_then(services: MemoryServices) -> None:
    apply_at(services, at("10-02 12:00"), schedule={"cron": "0 20 * * *", "timezone": "Europe/Berlin"})
    back_up(services, at("10-02 18:00"))
    found = slots(services, "10-25 19:30")
    assert [found[due] for due in ("10-02 02:00", "10-02 18:00", "10-24 18:00")] == ["missing", "taken", "missing"]
    assert found["10-25 19:00"] == "pending"  # summer time has ended


def test_a_rate_is_counted_from_its_own_runs(services: MemoryServices) -> None:
    apply_at(services, at("10-01 00:01"), schedule={"rate": "6 hours"})
    back_up(services, at("10-01 03:10:05"))
    back_up(services, at("10-01 15:10:04"))
    assert slots(services, "10-01 20:00") == {"10-01 03:10": "taken", "10-01 09:10": "missing", "10-01 15:10": "taken"}


def test_the_firing_at_the_creation_of_a_rate_counts(services: MemoryServices) -> None:
    apply_at(services, at("10-01 01:00:02"), schedule={"rate": "6 hours"})
    back_up(services, at("10-01 01:00:00"))
    assert slots(services, "10-01 02:00") == {"10-01 01:00": "taken"}


def test_a_cluster_follows_the_schedule_of_its_group(services: MemoryServices) -> None:
    apply_at(services, at("10-01"), "user-1", group="site", schedule=None)
    apply_at(services, at("10-03"), group="site", schedule=NIGHTLY | {"group": True})
    apply_at(services, at("10-05"), group="site", schedule=NIGHTLY)
    assert [*slots(services, "10-09")] == ["10-03 02:00", "10-04 02:00"]


@pytest.mark.parametrize(("phase", "state"), [("Verify", "missing"), ("Retain", "taken")])
def test_the_backup_of_a_failed_run_counts_only_if_verified(services: MemoryServices, phase: str, state: str) -> None:
    back_up(services, at("10-01 02:00"), fails_in=phase)
    assert slots(services, "10-01 12:00") == {"10-01 02:00": state}


def test_a_manual_rerun_names_the_alert_and_who_acted(services: MemoryServices) -> None:
    services.clock.now = at("10-01 04:00")
    report_changes(services, check_freshness(services))
    services.clock.now = now = at("10-01 09:00")
    run_id = start_manual(services, "prod-1", "seed", requester="slack:T01/U01").run_id
    run = succeeded(run_id, backup_id=run_id.removeprefix("prod-1-"), kind="manual", started_at=now, finished_at=now)
    services.writer.put(run_key("prod-1", run_id, "report.json"), run.model_dump_json().encode())
    (slot,) = facts_until(services, "10-01 12:00").clusters[0].expected
    assert (slot.state, f"{slot.alerted_at:%H}", slot.next_backup_by) == ("late", "04", "slack:T01/U01")


def test_locks_copies_and_unrecorded_removals_are_reported(services: MemoryServices) -> None:
    gone = back_up(services, at("10-01 02:00"))
    apply_at(services, at("10-02"), schedule=NIGHTLY, lock={"mode": "governance", "days": 30_000})
    back_up(services, at("10-02 02:00"))
    services.copy_bucket = MemoryBucket()
    services.copy_bucket.objects.update(services.bucket.objects)
    back_up(services, at("10-03 02:00"))
    remove_backup(services, "prod-1", str(gone.backup_id))
    found = [
        (each.presence, each.lock_mode, each.copied) for each in facts_until(services, "10-04").clusters[0].backups
    ]
    assert found == [("unaccounted", None, None), ("stored", "governance", True), ("stored", "governance", False)]


def test_a_restore_has_its_requester_and_approval(services: MemoryServices) -> None:
    approval = Approval(cluster="prod-1", digest="ab" * 32, approved_by="approver", approved_at=at("10-02"))
    report = ChangeReport(outcome=succeeded("console", job="restore", started_at=at("10-02")), approval=approval)
    services.writer.put("prod-1/runs/console/report.json", report.model_dump_json().encode())
    services.writer.put("prod-1/runs/console/plan.json", b'{"requested_by": "operator", "steps": []}')
    (cluster,) = facts_until(services, "10-03").clusters
    assert [(each.requested_by, each.approval) for each in cluster.restores] == [("operator", approval)]
    assert not cluster.backups


def test_roles_are_listed_with_their_dates_and_changes(services: MemoryServices) -> None:
    for day, role in (("10-02", "viewer"), ("10-04", "restorer")):
        services.clock.now = at(day)
        people = [{"name": "ci", "roles": ["operator"]}, {"name": "on-call", "roles": [role]}]
        record_configuration(services, ACCESS, AccessSpec.model_validate({"people": people}))
    facts = facts_until(services, "10-06")
    found = [(*each.roles, each.start.day, each.end.day) for each in facts.access]
    assert found == [("operator", 2, 6), ("viewer", 2, 4), ("restorer", 4, 6)]
    assert (facts.changes[-1].setting, facts.changes[-1].after) == ("people.on-call.roles", '["restorer"]')


def test_a_change_that_cannot_be_recorded_succeeds_and_is_detected_once(
    services: MemoryServices, caplog: pytest.LogCaptureFixture
) -> None:
    denied: Any = FaultyBucket(services.audit_trail, [Fault("put", access_denied)])
    apply_at(replace(services, audit_trail=denied), at("10-02"), schedule=NIGHTLY | {"paused": True})
    assert [each.levelname for each in caplog.records] == ["WARNING"]
    reconcile(services, InstallationFacts())
    reconcile(services, InstallationFacts())
    assert len([*services.audit_trail.list("_evidence/configuration/prod-1/")]) == 2
    last = facts_until(services, "10-03").changes[-1]
    assert (last.setting, last.observed) == ("schedule.paused", True)


def test_the_time_before_the_first_record_is_unknown_and_not_covered() -> None:
    services = empty_fleet()
    services.clusters.put(cluster_spec(schedule=NIGHTLY), replace=True)
    back_up(services, at("10-01 02:00"))
    reconcile(services, InstallationFacts())
    (cluster,) = facts_until(services, "10-02").clusters
    assert (f"{cluster.unknown_until:%m-%d}", cluster.coverage.percent, len(cluster.backups)) == ("10-01", None, 1)


def test_permanent_read_errors_are_listed_and_transient_ones_are_raised(services: MemoryServices) -> None:
    services.writer.put("prod-1/runs/console/report.json", b"[")
    assert "runs/console" in facts_until(services, "10-02").unreadable[0]
    services.store = FaultyBucket(services.bucket, [Fault("list", access_denied)])
    assert "storage_access_denied" in facts_until(services, "10-02").unreadable[0]
    services.store = FaultyBucket(services.bucket, [Fault("list", slow_down)])
    with pytest.raises(TransientError):
        facts_until(services, "10-02")


def test_a_report_past_the_limit_is_refused_before_any_store_is_read(services: MemoryServices) -> None:
    apply_at(services, at("10-02"), schedule={"rate": "1 minute"})
    services.store = FaultyBucket(services.bucket, [Fault("list", slow_down)])
    with pytest.raises(InvalidInputError) as refused:
        facts_until(services, "12-01")
    assert refused.value.code == "evidence_too_large"


@pytest.mark.parametrize(
    "last", ["2026-10", " 2026-10-31", "20261031", "2026-11-01t01:00+01:00", "2026-11-01 00:00 UTC"]
)
def test_a_period_includes_its_last_day(last: str) -> None:
    assert parse_period("2026-10-01", last) == Period(start=at("10-01"), end=at("11-01"))


def test_any_text_is_parsed_as_a_period_or_refused() -> None:
    rng, codes = random.Random(1), set()
    for _ in range(3000):
        text = [*rng.choice(("2026-10", "2026-10-31T23:00+02:00", "9999-12-31", "0001-01-01T00:00+09:00"))]
        text[rng.randrange(len(text))] = rng.choice("0129-+:TWZ \0é\ud800")
        try:
            assert parse_period("2026-01", "".join(text)).end.utcoffset() == timedelta(0)
        except InvalidInputError as error:
            codes.add(error.code)
    assert codes == {"period_invalid"}


def test_a_drill_with_a_false_signature_is_reported_and_not_counted(services: MemoryServices) -> None:
    backup = str(back_up(services, at("10-01 02:00")).backup_id)
    unsigned, signed, changed = (drill_record("prod-1", backup, at(day)) for day in ("10-02", "10-03", "10-04"))
    signed, changed = (sign_record(services.signing, each) for each in (signed, changed))
    for record in (unsigned, signed, changed.model_copy(update={"raw_size": 1})):
        write_record(services.writer, record)
    services.clock.now = at("10-09")
    facts = build_report(services, QUARTER).facts
    assert facts.clusters[0].drills == (unsigned, signed)
    assert [changed.drill_id in each for each in facts.unreadable] == [True]


def test_no_next_drill_is_announced_if_drills_are_not_scheduled(services: MemoryServices) -> None:
    apply_at(services, at("10-02 12:00"), schedule={"cron": "0 2 * * *"})
    record_configuration(services, INSTALLATION, InstallationFacts(scheduled_drills="no"))
    services.clock.now = at("10-09")
    assert build_report(services, QUARTER).facts.clusters[0].next_drill_due is None


def test_a_backup_counts_as_restored_until_it_fails_a_drill(services: MemoryServices) -> None:
    backup = str(back_up(services, at("10-01 02:00")).backup_id)
    levels: list[str] = []
    services.clock.now = at("10-09")
    for result in ("passed", "inconclusive", "failed"):
        day = f"10-0{len(levels) + 2}"
        write_record(
            services.writer, drill_record("prod-1", backup, at(day), result, decryption_skipped=day == "10-02")
        )
        facts = build_report(services, QUARTER).facts
        levels.append(facts.clusters[0].backups[0].level)
    assert levels == ["restored", "restored", "verified"]
    assert "Drills that skipped decryption: 1" in summary(facts)


def page_of(services: MemoryServices) -> str:
    return evidence_page(build_report(services, QUARTER))


def test_an_object_restore_and_a_reveal_name_their_objects(services: MemoryServices) -> None:
    backup = str(back_up(services, at("10-01 02:00")).backup_id)
    report = ChangeReport(outcome=succeeded("console", job="restore-objects", started_at=at("10-02")))
    services.writer.put("prod-1/runs/console/report.json", report.model_dump_json().encode())
    services.writer.put("prod-1/runs/console/plan.json", b'{"objects": {"request": {"namespace": "shop"}}}')
    for day in ("08-31 23:59", "10-02", "12-01"):
        services.clock.now = at(day)
        record_reveal(services, "prod-1", backup, "/registry/secrets/shop/<db>", caller="on-call")
    facts = facts_until(services, "12-02")
    (cluster,) = facts.clusters
    assert [each.selection for each in cluster.restores] == ["-n shop"]
    assert [(each.at.month, each.by, each.action) for each in cluster.reveals] == [(10, "on-call", "reveal")]
    assert "Times that Secrets were revealed or decrypted: 1" in summary(facts)
    assert mentions(page_of(services), ": -n shop", "/registry/secrets/shop/&lt;db&gt;")


def test_times_without_a_registration_or_a_schedule_are_flagged_like_a_pause(services: MemoryServices) -> None:
    services.clock.now = at("10-02")
    remove_cluster(services, "prod-1")
    apply_at(services, at("11-10"), schedule=None)
    apply_at(services, at("11-20"), schedule=NIGHTLY)
    lines = [*summary(facts_until(services, "12-01"))]
    assert {"Clusters that were unregistered: 1", "Clusters that had no schedule: 1"} <= {*lines}
    assert mentions(page_of(services), "<td>no schedule", "cluster not registered")
    (cluster,) = build_report(services, parse_period("2026-10-10", "2026-10-20")).facts.clusters
    assert [each.start.day for each in cluster.unregistered] == [2]


def test_only_a_removal_that_could_have_been_recorded_is_a_problem(services: MemoryServices) -> None:
    for day in ("09-20 02:00", "10-02 02:00"):
        remove_backup(services, "prod-1", str(back_up(services, at(day)).backup_id))
    facts = facts_until(services, "10-03")
    assert [each.is_lost for each in facts.clusters[0].backups] == [False, True]
    assert {"Backups removed before records began: 1", "Backups removed without a record: 1"} <= {*summary(facts)}
    assert page_of(services).count('"problem">removed') == 1


def test_a_backup_that_was_verified_weeks_later_is_late(services: MemoryServices) -> None:
    backup = back_up(services, at("10-01 02:00"), fails_in="Verify").backup_id
    services.clock.now = at("10-21")
    BackupMachine(services, verify=backup).execute("prod-1", at("10-21"))
    (cluster,) = build_report(services, parse_period("2026-10-01", "2026-10-01")).facts.clusters
    assert [each.state for each in cluster.expected] == ["late"]


def test_a_truncated_snapshot_is_damaged_even_before_a_check_records_it(services: MemoryServices) -> None:
    backup = str(back_up(services, at("10-01 02:00")).backup_id)
    services.bucket.put(backup_key("prod-1", backup, SNAPSHOT), b"short")
    assert "Damaged backups: 1" in summary(facts_until(services, "10-01 12:00"))


def test_the_facts_of_a_report_without_the_later_fields_keep_their_hash(services: MemoryServices) -> None:
    back_up(services, at("10-01 02:00"))
    text = facts_until(services, "10-02").model_dump_json()
    later = ("verified_at", "failed_drill", "before_records", "reveals", "unregistered")
    assert [name for name in later if f'"{name}"' in text] == []

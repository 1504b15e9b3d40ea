"""`status`, the freshness check, its metrics, the fleet page and evidence show the lag and the gaps of a log."""

from datetime import timedelta
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.continuous_log import CLUSTER, LoggedCluster, logged_cluster
from builders.etcd_facts import etcd_facts, failure
from builders.log_proofs import lose_last_write, proved_backup
from builders.messages import mentions
from builders.single_backup import one_backup
from builders.specs import cluster_spec
from doubles.storage_faults import Fault, FaultyBucket, access_denied, slow_down
from holdfast.catalogue.suspicion import mark_restored
from holdfast.common.log_keys import timeline_id, upload_key
from holdfast.continuous.capture import capture_once
from holdfast.continuous.log import list_log, store_segment
from holdfast.continuous.points import resolve_point
from holdfast.continuous.rollup import roll_up
from holdfast.continuous.rules.proof import proof_key
from holdfast.continuous.status import MAX_LISTED_LOGS
from holdfast.continuous.timeline import report_timeline
from holdfast.errors import TransientError
from holdfast.fleet.evidence.report import build_report
from holdfast.fleet.evidence.rules.summary import summary
from holdfast.fleet.pages.evidence import evidence_page
from holdfast.fleet.pages.fleet import fleet_page
from holdfast.fleet.status.freshness import check_freshness, cluster_freshness, log_check, report_changes
from holdfast.fleet.status.report import fleet_report
from holdfast.fleet.status.rules.metrics import freshness_metrics
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.evidence import EvidenceReport, LogEvidence, Period
from holdfast.models.freshness import Freshness, FreshnessReport
from holdfast.runs.audit.recording import record_configuration
from holdfast.runs.services import Services

KEY = "/registry/configmaps/default/c1"
MINUTE, HOUR = timedelta(minutes=1), timedelta(hours=1)


def registered() -> LoggedCluster:
    cluster = logged_cluster()
    record_configuration(cluster.services, CLUSTER, cluster.services.clusters.get(CLUSTER), created=True)
    return cluster


@pytest.fixture
def cluster() -> LoggedCluster:
    """A cluster whose log is proved and up to date."""
    cluster = registered()
    proved_backup(cluster)
    cluster.put(KEY)
    assert proved_backup(cluster).result == "proved"
    return cluster


@pytest.fixture(params=["listed", "from its proof"])
def in_any_fleet(request: pytest.FixtureRequest, cluster: LoggedCluster) -> LoggedCluster:
    """The same cluster, alone or in a fleet that is too large for its logs to be listed."""
    if request.param != "listed":
        add_large_fleet(cluster.services)
    return cluster


def add_large_fleet(services: Services) -> None:
    spec = services.clusters.get(CLUSTER)
    for number in range(MAX_LISTED_LOGS):
        services.clusters.put(spec.model_copy(update={"id": f"z-{number}"}), replace=True)


def report_on(services: Services) -> FreshnessReport:
    """Check only the one cluster, but in the same way as in a check of the whole fleet."""
    check_log, now = log_check(services, services.clusters.readable()[0]), services.clock()
    result = cluster_freshness(services.reader, services.clusters.get(CLUSTER), now, check_log=check_log)
    return FreshnessReport(checked_at=now, clusters=(result,))


def checked(cluster: LoggedCluster) -> Freshness:
    return report_on(cluster.services).clusters[0]


def findings(cluster: LoggedCluster) -> dict[str, str]:
    return {each.code: each.level for each in checked(cluster).findings}


def metrics(services: Services) -> dict[str, Any]:
    return next(freshness_metrics("holdfast", report_on(services)))


def interrupt(cluster: LoggedCluster) -> None:
    cluster.put(KEY)
    cluster.services.clock.advance(10 * MINUTE)
    cluster.start_timeline("gap")


def test_a_healthy_log_shows_its_lag_and_has_no_finding(in_any_fleet: LoggedCluster) -> None:
    cluster = in_any_fleet
    header = cluster.capture()
    cluster.services.clock.advance(timedelta(seconds=40))
    result = checked(cluster)
    assert result.log
    assert (result.findings, result.log.lag_s, result.log.gaps, result.log.proof) == ((), 40, (), "proved")
    assert result.log.recoverable_until == header.until
    values = metrics(cluster.services)
    assert [values[name] for name in ("LogLagSeconds", "LogGaps", "ClustersStale", "DrillsFailed")] == [40, 0, 0, 0]


def test_a_log_that_falls_behind_is_reported_and_raises_the_alarm(in_any_fleet: LoggedCluster) -> None:
    services = in_any_fleet.services
    services.clock.advance(6 * MINUTE)
    assert (findings(in_any_fleet), metrics(services)["ClustersStale"]) == ({"log_lagging": "refuse"}, 1)
    assert report_changes(services, report_on(services))
    in_any_fleet.capture()
    assert (findings(in_any_fleet), metrics(services)["ClustersStale"]) == ({}, 0)


def test_a_log_that_is_behind_names_the_error_of_its_last_capture(cluster: LoggedCluster) -> None:
    cluster.services.member.facts_result = etcd_facts(failures=(failure(1),))
    cluster.services.clock.advance(6 * MINUTE)
    with pytest.raises(TransientError):
        capture_once(cluster.services, CLUSTER)
    (finding,) = checked(cluster).findings
    assert mentions(finding.text, "behind", "etcd_unreachable")


def test_a_gap_raises_the_alarm_even_if_it_closes_between_two_checks(in_any_fleet: LoggedCluster) -> None:
    cluster = in_any_fleet
    last_capture = cluster.capture().until
    interrupt(cluster)
    log = checked(cluster).log
    assert log
    assert [(gap.start, gap.end, gap.reason) for gap in log.gaps] == [(last_capture, None, "gap")]
    assert findings(cluster) == {"log_interrupted": "refuse"}
    proved_backup(cluster)
    assert (findings(cluster), metrics(cluster.services)["ClustersStale"]) == ({"log_gap": "warn"}, 1)
    cluster.capture(HOUR)
    values = metrics(cluster.services)
    assert (values["ClustersStale"], values["LogGaps"]) == (0, 1)


@pytest.mark.parametrize("is_own", [True, False])
def test_only_the_gap_of_holdfasts_own_restore_is_expected(cluster: LoggedCluster, is_own: bool) -> None:
    restored = proved_backup(cluster).backup_id
    cluster.capture()
    if is_own:
        mark_restored(cluster.services, CLUSTER, restored)
    cluster.services.clock.advance(MINUTE)
    cluster.start_timeline("restore")
    assert findings(cluster) == {"log_interrupted": "warn" if is_own else "refuse"}
    proved_backup(cluster)
    assert findings(cluster) == ({} if is_own else {"log_gap": "warn"})
    point = resolve_point(cluster.services, CLUSTER, RecoveryTarget(newest=True))
    assert any("For the last point before that" in note for note in point.notes) != is_own


def test_a_mismatch_raises_the_alarm_until_the_log_is_proved_again(in_any_fleet: LoggedCluster) -> None:
    cluster = in_any_fleet
    cluster.put(KEY)
    lose_last_write(cluster)
    proved_backup(cluster)
    assert findings(cluster) == {"log_gap": "warn", "log_mismatch": "refuse"}
    cluster.backup()
    cluster.capture(2 * HOUR)
    assert metrics(cluster.services)["DrillsFailed"] == 1
    proved_backup(cluster)
    assert (findings(cluster), metrics(cluster.services)["DrillsFailed"]) == ({"log_gap": "warn"}, 0)


def test_a_backup_without_a_comparison_leaves_the_log_not_proved(in_any_fleet: LoggedCluster) -> None:
    cluster = in_any_fleet
    backup = cluster.backup()
    assert findings(cluster) == {}  # its run may still be in progress
    cluster.capture(HOUR)
    assert findings(cluster) == {"log_unproved": "warn"}
    cluster.services.bucket.put(proof_key(CLUSTER, backup), b"{")
    assert findings(cluster) == {"log_unproved": "warn"}


def test_overdue_rollups_are_reported(in_any_fleet: LoggedCluster) -> None:
    cluster = in_any_fleet
    cluster.capture(4 * HOUR)
    proved_backup(cluster)
    assert findings(cluster) == {"log_rollup_overdue": "refuse"}
    roll_up(cluster.services, CLUSTER)
    proved_backup(cluster)
    assert findings(cluster) == {}


def test_a_large_fleet_needs_one_more_request_for_each_log(cluster: LoggedCluster) -> None:
    services = cluster.services
    services.bucket.remove([file.key for file in list_log(services.bucket, CLUSTER)])
    assert findings(cluster) == {"log_no_range": "warn"}
    add_large_fleet(services)
    services.store = FaultyBucket(services.bucket, [Fault("read", slow_down, call=2)])
    result = check_freshness(services).clusters[0]
    assert (result.findings, result.log and result.log.proof) == ((), "proved")


def test_a_missing_segment_is_a_gap(cluster: LoggedCluster) -> None:
    for _ in range(2):
        cluster.put(KEY)
        cluster.capture()
    cluster.services.bucket.remove([list_log(cluster.services.bucket, CLUSTER)[-2].key])
    (finding,) = checked(cluster).findings
    assert (finding.code, mentions(finding.text, "missing")) == ("log_interrupted", True)


def test_a_damaged_file_stays_a_gap_after_the_next_backup_is_proved(cluster: LoggedCluster) -> None:
    bucket = cluster.services.bucket
    cluster.put(KEY)
    cluster.capture()
    damaged = list_log(bucket, CLUSTER)[-1].key
    bucket.put(damaged, bucket.read(damaged)[:-5] + b"12345")
    for result in ("damaged", "proved"):
        cluster.put(KEY)
        cluster.capture()
        assert proved_backup(cluster).result == result
    log = checked(cluster).log
    assert log
    assert [gap.reason for gap in log.gaps] == ["damaged"]


def test_the_stray_timeline_of_a_slower_capture_hides_no_overdue_rollup(cluster: LoggedCluster) -> None:
    services, header = cluster.services, cluster.capture()
    stray = timeline_id(services.clock(), "start", header.last)
    store_segment(services.bucket, header.model_copy(update={"timeline": stray}), ())
    cluster.capture(4 * HOUR)
    assert findings(cluster) == {"log_rollup_overdue": "refuse"}


def test_a_node_s_upload_is_no_unknown_file(cluster: LoggedCluster) -> None:
    cluster.services.bucket.put(upload_key(CLUSTER, 15), b"")
    assert report_timeline(cluster.services, CLUSTER).findings == ()


def test_a_new_log_needs_a_capture_and_then_a_backup() -> None:
    cluster = logged_cluster()
    assert findings(cluster)["log_no_range"] == "warn"
    cluster.capture(HOUR)
    assert findings(cluster)["log_no_range"] == "refuse"
    cluster.services.captures.remove(CLUSTER)
    assert findings(cluster)["log_not_started"] == "refuse"


def test_a_log_that_cannot_be_checked_is_not_taken_for_healthy(cluster: LoggedCluster) -> None:
    services = cluster.services
    services.store = FaultyBucket(services.bucket, [Fault("read", access_denied, times=9)])
    result = checked(cluster)
    assert (result.state, [each.code for each in result.findings]) == ("fresh", ["log_unknown"])
    assert metrics(services)["FreshnessCheckFailed"] == 1


def test_status_and_the_fleet_page_show_the_lag_and_the_gaps(cluster: LoggedCluster) -> None:
    interrupt(cluster)
    result = holdfast("status", services=cluster.services)
    assert (result.code, mentions(result.stdout, "prod-1", "fresh", "interrupted")) == (1, True)
    proved_backup(cluster)
    cluster.services.clock.advance(timedelta(seconds=20))
    result = holdfast("status", services=cluster.services)
    assert (result.code, "20 s behind, 1 gap" in result.stdout) == (0, True)
    (log,) = (each["log"] for each in holdfast("status", "-o", "json", services=cluster.services).value["clusters"])
    assert (log["lag_s"], [gap["reason"] for gap in log["gaps"]]) == (20, ["gap"])
    assert mentions(fleet_page(fleet_report(cluster.services)), "20 s behind, 1 gap", "Recoverable from", "compacted")


def test_the_fleet_page_and_the_timeline_show_the_same_start() -> None:
    cluster = logged_cluster()
    cluster.services.clock.advance(timedelta(milliseconds=400))
    proved_backup(cluster)
    cluster.capture()
    day, time, *_ = holdfast("timeline", CLUSTER, services=cluster.services).stdout.splitlines()[1].split()
    assert f"Recoverable from <time>{day} {time}Z" in fleet_page(fleet_report(cluster.services))


def test_an_installation_without_a_log_has_no_new_field_or_metric() -> None:
    services = one_backup()
    assert "log" not in holdfast("status", "-o", "json", services=services).value["clusters"][0]
    assert "LOG" not in holdfast("status", services=services).stdout
    assert not [name for name in metrics(services) if name.startswith("Log")]
    now = services.clock()
    assert "log" not in build_report(services, Period(start=now - HOUR, end=now)).facts.clusters[0].model_dump()


def evidence(cluster: LoggedCluster) -> tuple[EvidenceReport, LogEvidence]:
    now = cluster.services.clock()
    report = build_report(cluster.services, Period(start=now - 24 * HOUR, end=now))
    assert report.facts.clusters[0].log
    return report, report.facts.clusters[0].log


def test_evidence_keeps_the_gaps_of_a_log_that_has_expired(cluster: LoggedCluster) -> None:
    interrupt(cluster)
    proved_backup(cluster)
    cluster.put(KEY)
    lose_last_write(cluster)
    proved_backup(cluster)
    _, before = evidence(cluster)
    cluster.services.bucket.remove([file.key for file in list_log(cluster.services.bucket, CLUSTER)])
    report, log = evidence(cluster)
    assert [gap.reason for gap in log.gaps] == ["first", "gap", "mismatch"]
    assert log.gaps == before.gaps
    assert [proof.result for proof in log.proofs] == ["first", "proved", "first", "mismatch"]
    assert mentions(" ".join(summary(report.facts)), "1 cluster, 3 gaps", "wrong or damaged: 1")
    assert mentions(evidence_page(report), "Gaps in the log", "compacted", "contradicts a backup")
    assert EvidenceReport.model_validate_json(report.model_dump_json()).facts.sha256() == report.facts_sha256


def test_evidence_counts_a_time_without_any_record_as_a_gap(cluster: LoggedCluster) -> None:
    services = cluster.services
    last_capture = cluster.capture().until
    services.clock.advance(HOUR)
    backup = cluster.backup()
    record_configuration(services, CLUSTER, cluster_spec(continuous={"paused": True}))
    services.clock.advance(HOUR)
    _, log = evidence(cluster)
    assert (log.gaps[-1].start, log.gaps[-1].end, log.gaps[-1].reason) == (last_capture, log.enabled[0].end, "unknown")
    assert services.clock() - log.enabled[0].end >= HOUR
    assert log.without_proof == (backup,)

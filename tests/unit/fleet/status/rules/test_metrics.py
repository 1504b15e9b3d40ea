"""Metrics in CloudWatch's embedded format. A paused cluster reports no backup age."""

import json
from datetime import UTC, datetime

from builders.runs import NOON, failed, succeeded
from holdfast.fleet.status.rules.metrics import METRICS, Document, backup_metrics, comparison_metrics, freshness_metrics
from holdfast.models.comparison import Comparison
from holdfast.models.etcd import HashKV
from holdfast.models.freshness import Freshness, FreshnessReport, FreshnessState, RestoredBackup
from holdfast.models.log_status import LogStatus
from holdfast.models.plan import Finding

GONE = Finding(level="refuse", code="backup_object_gone", text="it has no snapshot")


def cluster(state: FreshnessState, *, age_s: int | None = 5400, missed: int = 0, suspicious: bool = False) -> Freshness:
    findings = (GONE,) if state == "stale" else ()
    return Freshness(
        cluster_id=state, state=state, age_s=age_s, missed=missed, suspicious=suspicious, findings=findings
    )


ALL = FreshnessReport(
    checked_at=NOON,
    clusters=(
        cluster("fresh", suspicious=True),
        cluster("stale", missed=3),
        cluster("never", age_s=None),
        cluster("paused", age_s=10**7),
        cluster("unscheduled"),
        cluster("unknown", age_s=0),
    ),
)


def values(document: Document) -> dict[str, float]:
    (directive,) = document["_aws"]["CloudWatchMetrics"]
    return {each["Name"]: document[each["Name"]] for each in directive["Metrics"]}


def test_stack_has_one_document_with_totals() -> None:
    first, *_ = freshness_metrics("prod", ALL)
    assert first["Stack"] == "prod"
    assert values(first) == {
        "ClustersChecked": 6,
        "ClustersStale": 2,
        "ClustersDegraded": 0,
        "ClustersPaused": 1,
        "SuspiciousBackups": 1,
        "BackupObjectsGone": 1,
        "CopiesMissing": 0,
        "FreshnessCheckFailed": 1,
        "MissedSchedules": 3,
        "DrillsFailed": 0,
        "DrillsInconclusive": 0,
        "DrillsOverdue": 0,
        "MembersDiffer": 0,
    }


def test_age_is_omitted_for_paused_unknown_and_empty_clusters() -> None:
    _, *clusters = freshness_metrics("prod", ALL)
    assert {each["ClusterId"]: values(each) for each in clusters} == {
        "fresh": {"VerifiedBackupAgeHours": 1.5, "MissedSchedules": 0},
        "stale": {"VerifiedBackupAgeHours": 1.5, "MissedSchedules": 3},
        "unscheduled": {"VerifiedBackupAgeHours": 1.5, "MissedSchedules": 0},
    }


def test_zero_clusters_are_reported() -> None:
    (only,) = freshness_metrics("prod", FreshnessReport(checked_at=NOON, clusters=()))
    assert values(only)["ClustersChecked"] == 0


def test_document_is_in_the_embedded_metric_format() -> None:
    document = json.loads(json.dumps(next(iter(freshness_metrics("prod", ALL)))))
    assert datetime.fromtimestamp(document["_aws"]["Timestamp"] / 1000, UTC) == NOON
    (directive,) = document["_aws"]["CloudWatchMetrics"]
    assert (directive["Namespace"], directive["Dimensions"]) == ("Holdfast", [["Stack"]])
    assert {each["Unit"] for each in directive["Metrics"]} == {"Count"}


def test_successful_backup_reports_its_duration_and_sizes() -> None:
    (document,) = backup_metrics("prod", succeeded())
    assert values(document) == {"BackupSeconds": 42.0, "BackupBytes": 45 * 2**20, "DatabaseBytes": 413 * 2**20}
    assert (document["Stack"], document["ClusterId"]) == ("prod", "prod-1")
    assert list(backup_metrics("prod", failed())) == []


def test_every_listed_metric_is_written_and_no_other() -> None:
    ids = {"backup_id": "20261120T120000Z-r-1a2b3c", "drill_id": "20261120T120000Z-d-1a2b3c"}
    restored = RestoredBackup(**ids, taken_at=NOON, at=NOON, age_s=0, level="restored", restore_seconds=3)
    compared = Comparison(result="equal", snapshot=HashKV(hash=1, revision=2, compact_revision=1), members=())
    drilled = FreshnessReport(
        checked_at=NOON,
        clusters=(cluster("fresh").model_copy(update={"last_restored": restored, "log": LogStatus(lag_s=9)}),),
    )
    written = {
        (metric["Name"], tuple(dimensions)): metric["Unit"]
        for document in (
            *freshness_metrics("prod", drilled),
            *comparison_metrics("prod", compared, NOON),
            *backup_metrics("prod", succeeded()),
        )
        for directive in document["_aws"]["CloudWatchMetrics"]
        for dimensions in directive["Dimensions"]
        for metric in directive["Metrics"]
    }
    assert written == METRICS

"""Metrics in CloudWatch's embedded metric format, which functions write to their logs.

Source: CloudWatch user guide, "Specification: Embedded metric format". Tests compare the metrics with
docs/reference/metrics.md, and with the alarms and the dashboard in template.yaml.

Each function also counts `<Phase>Done` and `<Phase>Failed`, such as `VerifyFailed`, with the dimension `service` =
`holdfast`.
"""

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any, Literal

from holdfast.backup.rules.member_doubts import MEMBERS_UNEQUAL
from holdfast.catalogue.rules.cluster_findings import DEGRADED_CODES
from holdfast.continuous.rules.findings import is_log_stale
from holdfast.models.comparison import Comparison
from holdfast.models.freshness import Freshness, FreshnessReport
from holdfast.models.run import Outcome

NAMESPACE = "Holdfast"
STACK, CLUSTER = "Stack", "ClusterId"
Unit = Literal["Count", "None", "Seconds", "Bytes"]

type Document = dict[str, Any]


# Publish a drill's metrics for only this long after it ran. CloudWatch bills a metric for each hour that has data, so
# publishing them all day would cost more than the drill.
_MAX_DRILL_AGE_S = 3600
# The findings of a failed test, whether of a backup or of a continuous log.
_FAILED_TESTS = ("drill_failed", "drill_older_failed", "drill_point_failed", "log_mismatch", "log_damaged")
_PER_STACK, _PER_CLUSTER = (STACK,), (STACK, CLUSTER)
# Each metric's unit, keyed by its name and dimensions. CloudWatch charges for each cluster's series separately.
METRICS: Mapping[tuple[str, tuple[str, ...]], Unit] = {
    ("ClustersChecked", _PER_STACK): "Count",
    ("ClustersStale", _PER_STACK): "Count",
    ("ClustersDegraded", _PER_STACK): "Count",
    ("ClustersPaused", _PER_STACK): "Count",
    ("SuspiciousBackups", _PER_STACK): "Count",
    ("BackupObjectsGone", _PER_STACK): "Count",
    ("CopiesMissing", _PER_STACK): "Count",
    ("FreshnessCheckFailed", _PER_STACK): "Count",
    ("MissedSchedules", _PER_STACK): "Count",
    ("DrillsFailed", _PER_STACK): "Count",
    ("DrillsInconclusive", _PER_STACK): "Count",
    ("DrillsOverdue", _PER_STACK): "Count",
    ("MembersDiffer", _PER_STACK): "Count",
    ("MembersNotCompared", _PER_STACK): "Count",
    ("LogLagSeconds", _PER_STACK): "Seconds",
    ("LogGaps", _PER_STACK): "Count",
    ("VerifiedBackupAgeHours", _PER_CLUSTER): "None",
    ("MissedSchedules", _PER_CLUSTER): "Count",
    ("RestoredBackupAgeHours", _PER_CLUSTER): "None",
    ("DrillRestoreSeconds", _PER_CLUSTER): "Seconds",
    ("BackupSeconds", _PER_CLUSTER): "Seconds",
    ("BackupBytes", _PER_CLUSTER): "Bytes",
    ("DatabaseBytes", _PER_CLUSTER): "Bytes",
}


def freshness_metrics(stack: str, report: FreshnessReport) -> Iterator[Document]:
    """Yield one document for the stack and one per active cluster."""
    clusters = report.clusters
    yield _document(
        {STACK: stack},
        report.checked_at,
        {
            "ClustersChecked": len(clusters),
            "ClustersStale": sum(each.late or is_log_stale(each, report.checked_at) for each in clusters),
            "ClustersDegraded": _count_with(report, *DEGRADED_CODES),
            "ClustersPaused": sum(each.state == "paused" for each in clusters),
            "SuspiciousBackups": sum(each.suspicious for each in clusters),
            "BackupObjectsGone": _count_with(report, "backup_object_gone", "bundle_missing"),
            "CopiesMissing": _count_with(report, "copy_missing"),
            "FreshnessCheckFailed": sum(_is_unchecked(each) for each in clusters),
            "MissedSchedules": sum(each.missed for each in clusters),
            "DrillsFailed": _count_with(report, *_FAILED_TESTS),
            "DrillsInconclusive": _count_with(report, "drill_inconclusive"),
            "DrillsOverdue": _count_with(report, "drill_overdue"),
            "MembersDiffer": _count_with(report, MEMBERS_UNEQUAL),
        }
        | _log_metrics(report),
    )
    for each in clusters:
        # The age of a paused cluster's backup is meaningless, and a failed check reports no age.
        if each.state in ("paused", "unknown") or each.age_s is None:
            continue
        values = {"VerifiedBackupAgeHours": round(each.age_s / 3600, 3), "MissedSchedules": each.missed}
        if (restored := each.last_restored) and restored.age_s < _MAX_DRILL_AGE_S:
            values["RestoredBackupAgeHours"] = round((report.checked_at - restored.taken_at).total_seconds() / 3600, 3)
            values["DrillRestoreSeconds"] = restored.restore_seconds
        yield _document({STACK: stack, CLUSTER: each.cluster_id}, report.checked_at, values)


def _log_metrics(report: FreshnessReport) -> dict[str, int]:
    """Return no metric unless a cluster has a continuous log, because CloudWatch charges for each."""
    logs = [each.log for each in report.clusters if each.log and not each.log.paused]
    lags = [log.lag_s for log in logs if log.lag_s is not None]
    gaps = {"LogGaps": sum(len(log.gaps) for log in logs)} if logs else {}
    return gaps | ({"LogLagSeconds": max(lags)} if lags else {})


def _is_unchecked(cluster: Freshness) -> bool:
    """Return whether the cluster's backups, their copies or its log could not be checked."""
    return cluster.state == "unknown" or _has(cluster, "copy_unknown", "log_unknown")


def _has(cluster: Freshness, *codes: str) -> bool:
    return any(finding.code in codes for finding in cluster.findings)


def _count_with(report: FreshnessReport, *codes: str) -> int:
    return sum(_has(each, *codes) for each in report.clusters)


def backup_metrics(stack: str, outcome: Outcome) -> Iterator[Document]:
    """Yield the duration and sizes of a successful backup."""
    if outcome.figures is None:
        return
    values = {
        "BackupSeconds": round((outcome.finished_at - outcome.started_at).total_seconds(), 3),
        "BackupBytes": outcome.figures.size,
        "DatabaseBytes": outcome.figures.raw_size,
    }
    yield _document({STACK: stack, CLUSTER: outcome.cluster_id}, outcome.finished_at, values)


def comparison_metrics(stack: str, comparison: Comparison, now: datetime) -> Iterator[Document]:
    values = {
        "MembersDiffer": int(comparison.result == "different"),
        "MembersNotCompared": int(comparison.result == "incomplete"),
    }
    yield _document({STACK: stack}, now, values)


def _document(dimensions: Mapping[str, str], at: datetime, values: Mapping[str, float]) -> Document:
    names = tuple(dimensions)
    metrics = [{"Name": name, "Unit": METRICS[name, names]} for name in values]
    directive = {"Namespace": NAMESPACE, "Dimensions": [list(names)], "Metrics": metrics}
    return {
        "_aws": {"Timestamp": int(at.timestamp() * 1000), "CloudWatchMetrics": [directive]},
        **dimensions,
        **values,
    }

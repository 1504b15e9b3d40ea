"""`holdfast status -o prometheus`, for node_exporter's textfile collector. docs/examples has the alert rules.

The file outlives the command, so it has points in time, not ages. A time that is unknown has no sample.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta

from prometheus_client import CollectorRegistry, Gauge, generate_latest

from holdfast.models.plan import Finding
from holdfast.models.status import ClusterStatus, FleetStatus

_PER_CLUSTER = {
    "last_backup_timestamp_seconds": "When the newest verified backup was taken.",
    "last_capture_timestamp_seconds": "When the continuous log was last captured.",
    "last_passed_drill_timestamp_seconds": "When the drill of the newest backup that passed one was started.",
    "missed_backups": "The number of scheduled backups that are overdue.",
    "cluster_needs_attention": "1 if the cluster makes holdfast status fail.",
    "cluster_unchecked": "1 if the cluster's backups could not be checked.",
}
_SEVERITIES = {"refuse": "critical", "warn": "warning"}


def metrics_text(
    fleet: FleetStatus, of_folder: Sequence[Finding], last_round: datetime | None, copied_at: datetime | None = None
) -> str:
    registry = CollectorRegistry()

    def gauge(name: str, description: str, *labels: str) -> Gauge:
        return Gauge(name, description, labels, namespace="holdfast", registry=registry)

    gauge("status_timestamp_seconds", "When these metrics were written.").set(fleet.checked_at.timestamp())
    if last_round:
        description = "When the data folder's scheduler last checked what is due."
        gauge("last_scheduler_round_timestamp_seconds", description).set(last_round.timestamp())
    if copied_at:
        gauge("last_copy_timestamp_seconds", "When the encrypted copy last had everything.").set(copied_at.timestamp())
    gauges = [gauge(name, description, "cluster_id") for name, description in _PER_CLUSTER.items()]
    description = "A problem of a cluster or, without cluster_id, of the data folder."
    problems = gauge("problem", description, "cluster_id", "code", "severity")
    found = [("", finding) for finding in of_folder]
    for cluster in fleet.clusters:
        for each, value in zip(gauges, _values(cluster, fleet.checked_at), strict=True):
            if value is not None:
                each.labels(cluster.cluster_id).set(value.timestamp() if isinstance(value, datetime) else value)
        found += [(cluster.cluster_id, finding) for finding in _problems(cluster)]
    for cluster_id, finding in found:
        problems.labels(cluster_id, finding.code, _SEVERITIES[finding.level]).set(1)
    return generate_latest(registry).decode()


def _values(cluster: ClusterStatus, now: datetime) -> tuple[datetime | int | None, ...]:
    """Return the values in the order of `_PER_CLUSTER`."""
    lag_s, is_unknown = cluster.log.lag_s if cluster.log else None, cluster.state == "unknown"
    return (
        cluster.at,
        None if lag_s is None else now - timedelta(seconds=lag_s),
        cluster.last_restored.at if cluster.last_restored else None,
        None if is_unknown else cluster.missed,
        int(cluster.needs_attention),
        int(is_unknown),
    )


def _problems(cluster: ClusterStatus) -> list[Finding]:
    return [finding for finding in cluster.causes if finding.level != "info"]

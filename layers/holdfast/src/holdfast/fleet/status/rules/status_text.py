"""Text shared by `holdfast status` and the fleet page."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from holdfast.catalogue.rules.data_loss import loss_finding
from holdfast.catalogue.rules.drill_results import decryption_caveat
from holdfast.common.text.figures import age, human_seconds, plural
from holdfast.common.text.name_lists import summarize
from holdfast.models.freshness import Freshness
from holdfast.models.report import ClusterReport, FleetReport
from holdfast.models.status import ClusterStatus


class StatusCells(NamedTuple):
    """One row of the status table, in column order."""

    cluster: str
    driver: str
    last_verified: str
    expected: str
    state: str
    next_backup: str
    runs_now: str
    last_restored: str = "-"


COLUMNS = ("CLUSTER", "DRIVER", "LAST VERIFIED", "EXPECTED", "STATE", "NEXT BACKUP", "RUNS NOW", "LAST DRILL")


def status_cells(cluster: ClusterStatus) -> StatusCells:
    return StatusCells(
        cluster=cluster.cluster_id,
        driver=f"{cluster.driver} (objects only)" if cluster.objects_only else cluster.driver or "-",
        last_verified=f"{age(cluster.age_s)} ago" if cluster.age_s is not None else "-",
        expected=expected_age(cluster),
        state="lost data" if cluster.lost_data else cluster.state,
        next_backup=_next_backup(cluster),
        runs_now=", ".join(f"{run.job}, phase {run.phase}" for run in cluster.runs) or "-",
        last_restored=last_restored(cluster),
    )


def last_restored(cluster: Freshness) -> str:
    """Return the time and duration of the last passed drill, or the result of a later one that did not pass."""
    if cluster.drill_result in ("failed", "inconclusive"):
        return f"drill {cluster.drill_result}"
    restored = cluster.last_restored
    if restored is None:
        return "-"
    return f"{age(restored.age_s)} ago, in {human_seconds(restored.restore_seconds)}{decryption_caveat(restored)}"


def expected_age(cluster: Freshness) -> str:
    """Format the maximum expected age of the last verified backup."""
    return "-" if cluster.expected_s is None else f"within {age(cluster.expected_s)}"


def headline(clusters: Sequence[Freshness]) -> str:
    """Summarize how many clusters there are and how many need attention."""
    count, unhealthy = len(clusters), sum(each.needs_attention for each in clusters)
    total = plural(count, "cluster")
    if unhealthy:
        return f"{total}: {unhealthy} {'needs' if unhealthy == 1 else 'need'} attention"
    if all(each.state == "fresh" for each in clusters):
        warned = [each.cluster_id for each in clusters if each.has_warnings]
        return f"{total}: all backups are fresh" + (f"; warnings for {summarize(warned)}" if warned else "")
    unchecked = [each.cluster_id for each in clusters if each.state == "unknown"]
    if unchecked:
        return f"{total}: could not check {summarize(unchecked)}"
    unscheduled = [each.cluster_id for each in clusters if each.state in ("paused", "unscheduled")]
    if len(unscheduled) == count:
        return f"{total}: no schedule runs for {summarize(unscheduled)}"
    return f"{total}: all scheduled backups are fresh; no schedule runs for {summarize(unscheduled)}"


_REFUSAL_LABELS = {"restore_needs_nodes": "database only", "run_at_work": "restore running"}


def tested_summary(report: FleetReport) -> str:
    """Return the headline of the fleet page."""
    if not report.clusters:
        return "No cluster is registered"
    count = len(report.clusters)
    return f"{len(report.tested)} of {plural(count, 'cluster')} proven restorable by a drill"


def restorable_summary(report: FleetReport) -> str:
    """Report how many clusters have a recent backup that a restore would accept, whether or not a drill tested it."""
    if not report.clusters:
        return "No cluster is registered"
    count = len(report.clusters)
    noun = "cluster" if count == 1 else "clusters"
    return f"{len(report.restorable)} of {count} {noun} can be restored from a backup of the last 24 hours"


def database_only_summary(report: FleetReport) -> str:
    """Name the clusters that Holdfast cannot restore because it has no access to their nodes; "" if none."""
    return describe_database_only(report.database_only)


def describe_database_only(names: Sequence[str]) -> str:
    if not names:
        return ""
    count = plural(len(names), "cluster")
    return f"Database only: {count} ({summarize(names)}). A restore needs transport ssh or ssm"


def objects_only_summary(clusters: Iterable[ClusterStatus]) -> str:
    """Name the clusters that are backed up through the Kubernetes API; "" if none."""
    names = [each.cluster_id for each in clusters if each.objects_only]
    if not names:
        return ""
    return f"Objects only: {plural(len(names), 'cluster')} ({summarize(names)}). Volume data is not included"


class Obstacle(NamedTuple):
    """Why a cluster is not restorable: a label, a sentence and a hint."""

    label: str
    text: str
    hint: str


def obstacle(cluster: ClusterReport) -> Obstacle | None:
    """Return why the cluster cannot be restored from a backup of the last 24 hours, or None if it can."""
    status, refusal = cluster.status, cluster.refusal
    if cluster.restorable:
        return None
    if status.state == "unknown":
        return Obstacle("unknown", status.findings[0].text, status.findings[0].hint)
    if status.lost_data and not cluster.has_recent_backup:
        diagnosis = loss_finding(status.lost_data)
        return Obstacle("backup too old", diagnosis.text, diagnosis.hint)
    if status.suspicious and not cluster.has_recent_backup:  # findings about the content come last
        finding = next(each for each in reversed(status.findings) if each.level != "info")
        return Obstacle("suspicious backup", finding.text, finding.hint)
    if failure := status.drill_failure:
        return Obstacle("drill failed", failure.text, failure.hint)
    if not cluster.has_recent_backup:
        return _no_recent_backup(status)
    if refusal is None:
        return None
    label = _REFUSAL_LABELS.get(refusal.code, refusal.code.replace("_", " "))
    return Obstacle(label, refusal.message, refusal.hint)


def _no_recent_backup(status: ClusterStatus) -> Obstacle:
    hint = f"holdfast backup run {status.cluster_id} --wait"
    label, text = "no backup", "there is no verified backup"
    if status.age_s is not None:
        label, text = "backup too old", f"the last verified backup is {age(status.age_s)} old"
    if status.state == "paused":
        return Obstacle(
            label, f"{text}, and the schedule is paused", f"{hint}; or resume the schedule in the cluster file"
        )
    if status.state == "unscheduled":
        return Obstacle(label, f"{text}, and there is no schedule", f"{hint}; or add a schedule to the cluster file")
    return Obstacle(label, text, hint)


def _next_backup(cluster: ClusterStatus) -> str:
    if cluster.every_s is not None:
        return f"every {human_seconds(cluster.every_s)}"
    return f"{cluster.next_at:%Y-%m-%d %H:%MZ}" if cluster.next_at else "-"

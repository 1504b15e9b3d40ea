"""Start a drill through the installation's drill state machine."""

from holdfast.catalogue.catalog import find_backup
from holdfast.catalogue.rules.drill_record_key import execution_name
from holdfast.catalogue.short_ids import LATEST
from holdfast.continuous.rules.timeline_text import no_range, ranges_with, revision_outside, time_outside
from holdfast.continuous.timeline import offered_timeline
from holdfast.errors import PermanentError
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.drill import DrillReason, DrillRequest
from holdfast.runs.services import Services


def drill_request(services: Services, cluster_id: str, backup_id: str, *, typed: str, started_by: str) -> DrillRequest:
    """Return the drill request for a backup. `typed` is how the user referred to it, such as "latest".

    Raises PermanentError `cluster_unknown` or `backup_unknown`, so that a typo does not become an inconclusive drill.
    """
    if find_backup(services.reader, cluster_id, backup_id) is None:
        services.clusters.get(cluster_id)
        hint = f"List its backups: holdfast backup list {cluster_id}"
        raise PermanentError("backup_unknown", f"cluster {cluster_id} has no backup {backup_id}", hint=hint)
    reason: DrillReason = "newest" if typed.strip().lower() == LATEST else "named"
    return DrillRequest(cluster=cluster_id, backup=backup_id, reason=reason, started_by=started_by)


def point_request(services: Services, cluster_id: str, target: RecoveryTarget, *, started_by: str) -> DrillRequest:
    """Return the drill request for a point. Raises RefusedError `point_unrecoverable` if it is in no range.

    Only the drill reads the log, so it is the drill that reports a deletion that it cannot find.
    """
    timeline, command = offered_timeline(services, cluster_id), f"holdfast drill run {cluster_id}"
    if not timeline.ranges:
        services.clusters.get(cluster_id)
        raise no_range(cluster_id)
    if target.at and not any(each.start <= target.at <= each.end for each in timeline.ranges):
        raise time_outside(timeline, target.at, command)
    if target.revision and not ranges_with(timeline, target.revision):
        raise revision_outside(timeline, f"revision {target.revision}", target.revision, command)
    return DrillRequest(cluster=cluster_id, target=target, started_by=started_by)


def start_drill(services: Services, request: DrillRequest, drill_id: str) -> None:
    """Start the drill state machine without waiting. Repeating the call with the same id starts nothing new."""
    services.drills.start_once(execution_name(request.cluster, drill_id), request.model_dump_json(exclude_none=True))

"""Resolve the operator's target to a recovery point."""

from holdfast.engine.continuous.timeline import read_timeline
from holdfast.engine.services import Services
from holdfast.errors import RefusedError
from holdfast.models.continuous import RecoveryPoint, RecoveryTarget


def resolve_point(services: Services, cluster_id: str, target: RecoveryTarget) -> RecoveryPoint:
    """Return the point for a target. Raises RefusedError `point_unrecoverable`."""
    for found in reversed(read_timeline(services.reader, cluster_id).ranges):
        if target.revision is not None and found.first_revision <= target.revision <= found.last_revision:
            base = found.base_for(target.revision)
            return RecoveryPoint(
                cluster_id=cluster_id,
                timeline=found.timeline,
                revision=target.revision,
                at=base.taken_at,
                base=base.backup_id,
                base_revision=base.revision,
            )
    raise RefusedError(
        "point_unrecoverable",
        f"the log of {cluster_id} does not cover this point",
        hint=f"List what can be recovered: holdfast timeline {cluster_id}",
    )

"""Resolve the operator's target to a recovery point."""

from collections.abc import Collection

from holdfast.engine.continuous.log import open_log
from holdfast.engine.continuous.timeline import read_timeline
from holdfast.engine.services import Services
from holdfast.errors import RefusedError
from holdfast.models.continuous import RecoveryPoint, RecoveryTarget


def resolve_point(
    services: Services, cluster_id: str, target: RecoveryTarget, *, allow: Collection[str] = ()
) -> RecoveryPoint:
    """Return the point for a target. Raises RefusedError `point_unrecoverable`."""
    for found in reversed(read_timeline(services.reader, cluster_id).ranges):
        if target.revision is not None and found.first_revision <= target.revision <= found.last_revision:
            base = found.base_for(target.revision)
            headers = open_log(services, cluster_id, found.timeline, allow).headers(base.revision, target.revision)
            return RecoveryPoint(
                cluster_id=cluster_id,
                timeline=found.timeline,
                revision=target.revision,
                at=headers[-1].until if headers else base.taken_at,
                base=base.backup_id,
                base_revision=base.revision,
            )
    raise RefusedError(
        "point_unrecoverable",
        f"the log of {cluster_id} does not cover this point",
        hint=f"List what can be recovered: holdfast timeline {cluster_id}",
    )

"""Describe what a drill tested: a backup, or a point in the continuous log."""

from holdfast.models.drill import DrillEntry, DrillRecord
from holdfast.planning.continuous.merges import target_options
from holdfast.planning.text.figures import moment


def drill_subject(drill: DrillEntry) -> str:
    """Return the backup's id or a description of the point; "" if the drill found no backup."""
    if not drill.is_of_point:
        return drill.backup_id or ""
    if isinstance(drill, DrillRecord) and drill.point:
        return f"revision {drill.point.revision} ({moment(drill.point.at)})"
    if isinstance(drill, DrillRecord) and drill.target:
        return f"the point {target_options(drill.target)}"
    return "a point in time"

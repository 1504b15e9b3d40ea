"""The form in which settings are recorded, in the audit trail and beside the backups."""

from typing import Any

from pydantic import BaseModel

from holdfast.models.cluster import ClusterSpec


def recorded_settings(spec: BaseModel) -> dict[str, Any]:
    """Return a cluster file or an access file as a record of the audit trail has it."""
    settings = spec.model_dump(mode="json", exclude_defaults=True)
    schedule = spec.schedule if isinstance(spec, ClusterSpec) else None
    # A window of 0 is the field's default, but a schedule that is read without one may get a wider window.
    if schedule and type(schedule).model_validate(settings["schedule"]).flexible_minutes != schedule.flexible_minutes:
        settings["schedule"]["flexible_minutes"] = schedule.flexible_minutes
    return settings

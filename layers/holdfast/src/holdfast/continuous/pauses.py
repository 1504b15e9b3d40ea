"""Pauses of a log. No capture runs during one, so the one that follows has to be told to start a timeline."""

from holdfast.models.cluster import ClusterSpec
from holdfast.runs.services import Services


def note_resume(services: Services, before: ClusterSpec | None, spec: ClusterSpec) -> None:
    """If `spec` turns captures back on, make the next one start a timeline. Call this before storing the spec."""
    if _captures(before) or not _captures(spec):
        return
    while state := services.captures.get(spec.id):
        update = {"serial": state.serial + 1, "resumed_at": services.clock()}
        if services.captures.advance(state.model_copy(update=update)):
            return


def _captures(spec: ClusterSpec | None) -> bool:
    return spec is not None and spec.continuous is not None and not spec.continuous.paused


def lacks_scheduler(services: Services) -> bool:
    """Return whether this is a data folder on which no scheduler has been capturing, even if one should be."""
    return services.folder is not None and not services.folder.attendance.is_recent

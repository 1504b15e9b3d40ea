"""List the incidents in a range of the continuous log, or in a replayed write-ahead log."""

from collections.abc import Callable
from datetime import UTC, datetime

from holdfast.engine.continuous.changes import MAX_OBJECTS, scan_changes
from holdfast.engine.continuous.clock import LeaseClock
from holdfast.engine.continuous.history_points import history_objects
from holdfast.engine.continuous.past_objects import PastObjects
from holdfast.etcd.wal.history import History
from holdfast.models.continuous import LogRange
from holdfast.models.timeline import IncidentReport
from holdfast.planning.continuous.incident_text import list_incidents
from holdfast.planning.continuous.incidents import Incident, Incidents
from holdfast.planning.continuous.times import format_time

type _Command = Callable[[Incident], str]


def range_incidents(
    objects: PastObjects, found: LogRange, command: _Command, *, limit: int, since: datetime | None
) -> IncidentReport:
    """Raises the errors of the log."""
    with scan_changes(objects, found, overwrites=True) as scan:
        scan.read(scan.revision_at(since) if since else found.first_revision, found.last_revision)
        notes = scan.finish()
    if scan.is_full:
        notes.append(f"The search stopped after {MAX_OBJECTS:,} objects, so the newest incidents are missing.")
    incidents, is_truncated = list_incidents(Incidents(scan.changes), limit, command)
    start = min(max(since or found.start, found.start), found.end)
    searched = f"from {format_time(start, UTC)} to {format_time(found.end, UTC)}"
    return IncidentReport(searched=searched, incidents=tuple(incidents), truncated=is_truncated, notes=tuple(notes))


def history_incidents(
    history: History, clock: LeaseClock, command: _Command, *, limit: int, since: datetime | None = None
) -> IncidentReport:
    with history_objects(history, clock, "cluster") as objects:
        (found,) = objects.log.timeline.ranges
        report = range_incidents(objects, found, command, limit=limit, since=since if clock.is_running else None)
    notes = report.notes
    if history.ending:
        notes += (f"The writes after revision {history.last} were not searched: {history.ending}.",)
    if clock.is_running:
        return report.model_copy(update={"notes": notes})
    return IncidentReport(
        searched=f"from revision {history.first} to {history.last}",
        incidents=tuple(each.model_copy(update={"at": None}) for each in report.incidents),
        truncated=report.truncated,
        notes=(*notes, "No Lease of the control plane dates the writes, so separate incidents may appear as one."),
    )

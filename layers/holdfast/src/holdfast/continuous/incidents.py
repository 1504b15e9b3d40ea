"""List the incidents in a range of the continuous log, or in a replayed write-ahead log."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import UTC, datetime

from holdfast.common.times import format_time
from holdfast.continuous.changes import MAX_OBJECTS, ChangeScan, scan_changes
from holdfast.continuous.clock import LeaseClock
from holdfast.continuous.history_points import history_objects
from holdfast.continuous.past_objects import PastObjects
from holdfast.continuous.rules.bursts import PAUSE
from holdfast.continuous.rules.changes import Change
from holdfast.continuous.rules.incident_text import is_widened, list_incidents, name_objects
from holdfast.continuous.rules.incidents import Incident, Incidents
from holdfast.formats.wal.history import History
from holdfast.models.continuous import LogRange
from holdfast.models.timeline import IncidentReport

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

    def cautious_command(incident: Incident) -> str:
        notes.extend(_lost_edit_notes(incident, scan))
        if any(_is_replacement_edited(each, scan) for each in incident.changes):
            # It is the fate "recreated" that adds --overwrite to a deletion's command.
            incident = replace(incident, changes=tuple(replace(each, fate="") for each in incident.changes))
        line = command(incident)
        if (
            incident.is_superseded
            and " --next-incident" not in line
            and is_widened([each.key for each in incident.changes])
        ):
            subject = f"The command for revision {incident.start.revision}"
            notes.append(f"{subject} selects whole namespaces, so it also brings back what was deleted there later.")
        return line

    incidents, is_truncated = list_incidents(Incidents(scan.changes), limit, cautious_command)
    start = min(max(since or found.start, found.start), found.end)
    searched = f"from {format_time(start, UTC)} to {format_time(found.end, UTC)}"
    return IncidentReport(searched=searched, incidents=tuple(incidents), truncated=is_truncated, notes=tuple(notes))


def _is_replacement_edited(change: Change, scan: ChangeScan) -> bool:
    """Edits right after a creation do not count, because controllers complete new objects."""
    if change.fate != "recreated":
        return False
    created, edited = scan.changes.created[change.key], max(scan.edits.get(change.key, [0]))
    if edited < created:
        return False
    return scan.dated(edited, change.key).latest - scan.dated(created, change.key).latest > PAUSE


def _lost_edit_notes(incident: Incident, scan: ChangeScan) -> Iterator[str]:
    """An undo puts back whole objects, as they were before the incident's first write."""
    start, changes = incident.start.revision, incident.changes
    subject, advice = f"The command for revision {start}", "Compare the versions first."
    if during := [each.key for each in changes if any(start < n < each.revision for n in scan.edits.get(each.key, ()))]:
        yield f"{subject} loses edits made during that incident to {name_objects(during)}. {advice}"
    if edited := [each.key for each in changes if _is_replacement_edited(each, scan)]:
        yield f"{subject} keeps what was recreated, because --overwrite would revert edits to {name_objects(edited)}."
    if incident.burst:
        return
    deleted = {each.key for each in scan.changes.deletions if each.revision > start}
    if later := [
        each.key for each in changes if each.key in deleted or max(scan.edits.get(each.key, [0])) > each.revision
    ]:
        yield f"{subject} also reverts later edits or deletions of {name_objects(later)}. {advice}"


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

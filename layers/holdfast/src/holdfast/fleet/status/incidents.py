"""Report a cluster's recent incidents, from its continuous log and its members' write-ahead logs."""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import partial

from holdfast.common.times import format_time
from holdfast.continuous.catching_up import unseen_notes
from holdfast.continuous.cluster_log import ClusterLog
from holdfast.continuous.incidents import history_incidents, range_incidents
from holdfast.continuous.past_objects import PastObjects
from holdfast.continuous.rules.incident_text import undo_command
from holdfast.continuous.rules.incidents import Incident
from holdfast.continuous.rules.undelete import uses_encryption
from holdfast.errors import HoldfastError
from holdfast.models.timeline import IncidentReport
from holdfast.restore.inspection.observe import load_chosen_backup
from holdfast.restore.source.wal_point import reads_wal
from holdfast.restore.source.wal_reading import open_member_history
from holdfast.runs.data_folder import permission_hint
from holdfast.runs.services import Services

# How much of a continuous log is searched by default. It can hold weeks.
_RECENT = timedelta(hours=6)
_UNKNOWN = "Incidents are unknown"


def report_incidents(
    services: Services,
    cluster_id: str,
    sleep: Callable[[float], None],
    asked_at: datetime,
    *,
    limit: int,
    since: datetime | None,
) -> IncidentReport:
    """Return the newest incidents. If no log can be read, nothing is `searched`, and a note says why."""
    stored = _searched(services, partial(_in_continuous_log, services, cluster_id, limit, since))
    if not reads_wal(services, cluster_id):
        unseen = unseen_notes(services, cluster_id, asked_at, "Incidents") if stored.searched else ()
        return stored.model_copy(update={"notes": (*stored.notes, *unseen)})
    in_member_log = _searched(services, partial(_in_member_log, services, cluster_id, sleep, limit, since))
    if not stored.searched:
        return in_member_log
    if not in_member_log.searched:
        reason = " ".join(in_member_log.notes).replace(_UNKNOWN, "Incidents after the last capture are unknown", 1)
        return stored.model_copy(update={"notes": (*stored.notes, reason)})
    return _joined(in_member_log, stored, limit)


def _searched(services: Services, search: Callable[[], IncidentReport]) -> IncidentReport:
    try:
        return search()
    except HoldfastError as error:
        hint = permission_hint(services, error, "Reading a log needs ObjectReaderPolicy.")
        return IncidentReport(notes=(f"{_UNKNOWN}: {error.message} ({error.code}). {hint}".strip(),))


def _joined(newer: IncidentReport, older: IncidentReport, limit: int) -> IncidentReport:
    """The logs overlap, and an incident that both have begins at the same revision."""
    known = {incident.revision for incident in newer.incidents}
    incidents = [*newer.incidents, *(incident for incident in older.incidents if incident.revision not in known)]
    return IncidentReport(
        searched=f"{newer.searched}, and {older.searched}",
        incidents=tuple(incidents[:limit]),
        truncated=newer.truncated or older.truncated or len(incidents) > limit,
        notes=tuple(dict.fromkeys((*newer.notes, *older.notes))),
    )


def _in_member_log(
    services: Services, cluster_id: str, sleep: Callable[[float], None], limit: int, since: datetime | None
) -> IncidentReport:
    with open_member_history(services, cluster_id, sleep) as member:
        command = _command(services, cluster_id, member.backup)
        report = history_incidents(member.history, member.clock, command, limit=limit, since=since)
    return report.model_copy(update={"searched": f"the write-ahead log of {member.node} {report.searched}"})


def _in_continuous_log(services: Services, cluster_id: str, limit: int, since: datetime | None) -> IncidentReport:
    """Only the newest range is searched: before a restore, the same revisions and names may mean other things."""
    with PastObjects(ClusterLog(services, cluster_id)) as objects:
        if not objects.log.timeline.ranges:
            return IncidentReport(notes=(f"{_UNKNOWN}, because there is no log to search.",))
        *older, found = objects.log.timeline.ranges
        command, start = _command(services, cluster_id, found.bases[-1].backup_id), since or found.end - _RECENT
        report = range_incidents(objects, found, command, limit=limit, since=start)
    notes = report.notes
    if since is None and found.start < start:
        notes += (f"To search further back: holdfast timeline {cluster_id} --since '{format_time(found.start, UTC)}'",)
    if older and older[-1].end > start:
        notes += (f"The ranges before {format_time(found.start, UTC)} were not searched.",)
    return report.model_copy(update={"searched": f"the continuous log {report.searched}", "notes": notes})


def _command(services: Services, cluster_id: str, backup: str) -> Callable[[Incident], str]:
    return partial(
        undo_command, cluster_id, is_encrypted=uses_encryption(load_chosen_backup(services, cluster_id, backup))
    )

"""Replies to read-only commands, each short enough for a phone's screen."""

from collections.abc import Iterator
from datetime import UTC, datetime

from holdfast.adapters.slack.blocks import Markup, Message, format_markup, message
from holdfast.api.chat.hints import hint_line
from holdfast.catalogue.listing import Listing
from holdfast.catalogue.rules.assessment import BackupAssessment, describe_state
from holdfast.common.text.figures import age, human_bytes, minute, plural
from holdfast.common.text.name_lists import join_first
from holdfast.continuous.rules.timeline_text import timeline_rows
from holdfast.errors import HoldfastError
from holdfast.fleet.status.rules.log_text import log_summary
from holdfast.fleet.status.rules.status_text import last_restored
from holdfast.models.access import Caller
from holdfast.models.base import is_merged
from holdfast.models.status import ClusterStatus, FleetStatus
from holdfast.models.timeline import TimelineReport

_MAX_BACKUPS = _MAX_PERIODS = 10
_HELP = (
    Markup("*/holdfast* shows problems and running restores; *status* shows all clusters, *status CLUSTER* one"),
    Markup("*/holdfast member status CLUSTER* names the cause of an outage, and the cure that loses least"),
    Markup("*/holdfast backups CLUSTER* lists the newest backups; *timeline CLUSTER* shows the recoverable periods"),
    Markup("*/holdfast backup CLUSTER [--name NAME]* backs up now; *run RUN* shows a run, *run CLUSTER* the newest"),
    Markup("*/holdfast drill CLUSTER [BACKUP | at TIME]* runs a test restore; *drills CLUSTER* lists the results"),
    Markup("*/holdfast object restore CLUSTER [BACKUP | at TIME] -n NAMESPACE* brings back deleted objects"),
    Markup("*/holdfast restore CLUSTER [BACKUP]* restores (default: the newest data); *allow CODE* overrides a check"),
    Markup("*/holdfast restore CLUSTER at TIME* restores a point (UTC); also *revision N*, *before-deletion ns/NAME*"),
    Markup("*/holdfast rancher restore CLUSTER [SNAPSHOT]* has Rancher restore it; also *--config SCOPE*, *--replace*"),
    Markup("A restore changes nothing until its plan is approved."),
)


def help_message() -> Message:
    return message(Markup("Holdfast commands"), _HELP, command="holdfast --help")


def error_message(error: HoldfastError, command: str, caller: Caller | None = None) -> Message:
    """Describe an error. If access was denied, include the caller's id, which an admin needs for the access file."""
    lines = [format_markup("{} (`{}`)", error.message, error.code)]
    if error.hint:
        lines.append(hint_line(error.hint))
    if caller and error.code == "access_denied":
        lines.append(format_markup("In the access file you are `{}`.", caller.id))
    return message(format_markup("{}", error.message), lines, command=command)


def fleet_message(fleet: FleetStatus, *, show_all: bool) -> Message:
    """Describe the fleet. Healthy clusters are included only if `show_all` is set."""
    unhealthy = [cluster for cluster in fleet.clusters if cluster.needs_attention]
    lines = [format_markup("*{}*", _headline(fleet, len(unhealthy)))]
    for cluster in fleet.clusters:
        is_changing = any(run.job != "backup" for run in cluster.runs)
        if show_all or cluster.needs_attention or cluster.has_warnings or is_changing:
            lines += _cluster_lines(cluster)
    text = format_markup("{}", _headline(fleet, len(unhealthy)))
    if unhealthy:
        names = join_first([f"{cluster.cluster_id} ({_main_problem(cluster)})" for cluster in unhealthy], 5)
        text = format_markup("{}: {}", text, names)
    return message(text, lines, command="holdfast status")


def _headline(fleet: FleetStatus, unhealthy: int) -> str:
    if not fleet.clusters:
        return "No cluster is registered"
    count = len(fleet.clusters)
    warned = sum(cluster.has_warnings for cluster in fleet.clusters)
    if warned and not unhealthy:
        return f"{warned} of {plural(count, 'cluster')} {'has' if warned == 1 else 'have'} warnings"
    if not unhealthy:
        return "The cluster is healthy" if count == 1 else f"All {count} clusters are healthy"
    verb = "needs" if unhealthy == 1 else "need"
    return f"{unhealthy} of {plural(count, 'cluster')} {verb} attention"


def _main_problem(cluster: ClusterStatus) -> str:
    return next((finding.code for finding in cluster.findings if finding.level == "refuse"), cluster.state)


def _cluster_lines(cluster: ClusterStatus) -> Iterator[Markup]:
    summary = f"last verified backup {age(cluster.age_s)} ago" if cluster.age_s is not None else "no verified backup"
    if cluster.drill_result == "passed" and cluster.last_restored:
        summary += f", last drill {last_restored(cluster)}"
    if cluster.log:
        summary += f", log: {log_summary(cluster.log)}"
    yield format_markup(
        "{} *{}* {}, {}", "✗" if cluster.needs_attention else "✓", cluster.cluster_id, cluster.state, summary
    )
    for finding in cluster.causes:
        if finding.level != "info":
            yield format_markup("      {} (`{}`)", finding.text, finding.code)
            if finding.hint:
                yield format_markup("      {}", hint_line(finding.hint))
    for run in cluster.runs:
        yield format_markup("      the {} `{}` {}", run.job, run.run_id, run.text)


def backups_message(cluster: str, listing: Listing, now: datetime) -> Message:
    command = f"holdfast backup list {cluster}"
    if not listing.entries:
        return message(
            format_markup("{}", listing.empty_message),
            [format_markup("{}", each) for each in (listing.empty_message, *listing.notes)],
            command=command,
        )
    count = len(listing.entries)
    lines = [format_markup("*{}* {} of *{}*, newest first", count, "backup" if count == 1 else "backups", cluster)]
    shown = listing.entries[:_MAX_BACKUPS]
    taken = (each for each in listing.entries if not is_merged(each.backup_id))
    last_good = next((each for each in taken if BackupAssessment(each, each.doubts).can_be_latest), None)
    older = [last_good] if last_good and last_good not in shown else []
    for entry in (*shown, *older):
        marks = (", merged" if is_merged(entry.backup_id) else "") + (", held" if entry.held else "")
        marks += f", named {entry.name}" if entry.name else ""
        marks += ", the last good backup" if entry in older else ""
        lines.append(
            format_markup(
                "{}, {} ago: {}{}, {}, `{}`",
                minute(entry.taken_at),
                age((now - entry.taken_at).total_seconds()),
                describe_state(entry),
                marks,
                human_bytes(entry.size),
                entry.backup_id,
            )
        )
    lines += [format_markup("{}", note) for note in listing.notes]
    newest = next((entry for entry in listing.entries if not is_merged(entry.backup_id)), listing.entries[0])
    text = format_markup(
        "{}: newest backup {} ago, {}", cluster, age((now - newest.taken_at).total_seconds()), describe_state(newest)
    )
    return message(text, lines, command=command)


def timeline_message(report: TimelineReport) -> Message:
    """List the newest ranges and gaps of a continuous log, and its problems."""
    rows = timeline_rows(report, UTC)
    summary = f"{plural(len(report.ranges), 'recoverable period')}, {plural(len(report.gaps), 'gap')}"
    if report.lag_s is not None:
        summary += f", last capture {age(report.lag_s)} ago"
    lines = [format_markup("*{}*: {}", report.cluster_id, summary)]
    lines += [format_markup("{} to {}: {}, {}", *row) for row in rows[-_MAX_PERIODS:]]
    for finding in report.findings:
        lines += [format_markup("{} (`{}`)", finding.text, finding.code), hint_line(finding.hint)]
    text = format_markup("{}: {}", report.cluster_id, summary)
    return message(text, lines, command=f"holdfast timeline {report.cluster_id}")

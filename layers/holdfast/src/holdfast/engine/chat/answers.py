"""Replies to read-only commands, each short enough for a phone's screen."""

from collections.abc import Iterator
from datetime import datetime

from holdfast.chat.blocks import Markup, Message, message, rich
from holdfast.engine.catalogue.listing import Listing
from holdfast.errors import HoldfastError
from holdfast.models.access import Caller
from holdfast.models.status import ClusterStatus, FleetStatus
from holdfast.planning.text.figures import age, human_bytes, minute
from holdfast.planning.text.name_lists import first_of
from holdfast.planning.text.status_text import last_restored

_MAX_BACKUPS = 10
_HELP = (
    Markup("*/holdfast* shows problems and running restores"),
    Markup("*/holdfast status* shows all clusters; *status CLUSTER* shows one"),
    Markup("*/holdfast backups CLUSTER* lists the newest backups"),
    Markup("*/holdfast backup CLUSTER* takes a backup now"),
    Markup("*/holdfast drill CLUSTER [BACKUP]* runs a test restore; *drills CLUSTER* lists the results"),
    Markup("*/holdfast restore CLUSTER* plans a restore of the newest verified backup and requests approval"),
    Markup("*/holdfast restore CLUSTER BACKUP* uses another backup; *allow CODE* overrides a check"),
    Markup("*/holdfast run RUN* shows a run; *run CLUSTER* shows the cluster's newest run"),
    Markup("A restore changes nothing until its plan is approved."),
)


def help_message() -> Message:
    return message(Markup("Holdfast commands"), _HELP, command="holdfast --help")


def error_message(error: HoldfastError, command: str, who: Caller | None = None) -> Message:
    """Describe an error. If access was denied, include the caller's id, which an admin needs for the access file."""
    lines = [rich("{} (`{}`)", error.message, error.code)]
    if error.hint:
        lines.append(rich("*To do:* {}", error.hint))
    if who and error.code == "access_denied":
        lines.append(rich("In the access file you are `{}`.", who.id))
    return message(rich("{}", error.message), lines, command=command)


def fleet_message(found: FleetStatus, *, whole: bool) -> Message:
    """Describe the fleet. Healthy clusters are included only if `whole` is set."""
    unhealthy = [cluster for cluster in found.clusters if cluster.needs_attention]
    lines = [rich("*{}*", _headline(found, len(unhealthy)))]
    for cluster in found.clusters:
        if whole or cluster.needs_attention or any(run.job != "backup" for run in cluster.runs):
            lines += _cluster_lines(cluster)
    text = rich("{}", _headline(found, len(unhealthy)))
    if unhealthy:
        names = first_of([f"{cluster.cluster_id} ({_main_problem(cluster)})" for cluster in unhealthy], 5)
        text = rich("{}: {}", text, names)
    return message(text, lines, command="holdfast status")


def _headline(fleet: FleetStatus, unhealthy: int) -> str:
    if not fleet.clusters:
        return "No cluster is registered"
    count = len(fleet.clusters)
    if not unhealthy:
        return "The cluster is healthy" if count == 1 else f"All {count} clusters are healthy"
    verb = "needs" if unhealthy == 1 else "need"
    return f"{unhealthy} of {count} {'cluster' if count == 1 else 'clusters'} {verb} attention"


def _main_problem(cluster: ClusterStatus) -> str:
    return next((finding.code for finding in cluster.findings if finding.level == "refuse"), cluster.state)


def _cluster_lines(cluster: ClusterStatus) -> Iterator[Markup]:
    summary = f"last verified backup {age(cluster.age_s)} ago" if cluster.age_s is not None else "no verified backup"
    if cluster.drill_result == "passed" and cluster.last_restored:
        summary += f", last restored {last_restored(cluster)}"
    yield rich("{} *{}* {}, {}", "✗" if cluster.needs_attention else "✓", cluster.cluster_id, cluster.state, summary)
    for finding in cluster.findings:
        if finding.level != "info":
            yield rich("      {} (`{}`)", finding.text, finding.code)
            if finding.hint:
                yield rich("      *To do:* {}", finding.hint)
    for run in cluster.runs:
        yield rich("      the {} `{}` {}", run.job, run.run_id, run.text)


def backups_message(cluster: str, found: Listing, now: datetime) -> Message:
    command = f"holdfast backup list {cluster}"
    if not found.entries:
        return message(
            rich("{}", found.empty), [rich("{}", each) for each in (found.empty, *found.notes)], command=command
        )
    count = len(found.entries)
    lines = [rich("*{}* {} of *{}*, newest first", count, "backup" if count == 1 else "backups", cluster)]
    for entry in found.entries[:_MAX_BACKUPS]:
        held = ", held" if entry.held else ""
        lines.append(
            rich(
                "{}, {} ago: {}{}, {}, `{}`",
                minute(entry.taken_at),
                age((now - entry.taken_at).total_seconds()),
                entry.state,
                held,
                human_bytes(entry.size),
                entry.backup_id,
            )
        )
    lines += [rich("{}", note) for note in found.notes]
    newest = found.entries[0]
    text = rich("{}: newest backup {} ago, {}", cluster, age((now - newest.taken_at).total_seconds()), newest.state)
    return message(text, lines, command=command)

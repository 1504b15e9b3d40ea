"""Read-only commands, shared by Slack and Amazon Q."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from difflib import get_close_matches

from holdfast.adapters.slack.blocks import Message, format_markup, message
from holdfast.adapters.state.failures import NotRegisteredError
from holdfast.api.chat.answers import backups_message, fleet_message, timeline_message
from holdfast.api.chat.drills import drills_message
from holdfast.api.chat.rules.chat_command import ChatCommand
from holdfast.api.chat.run_message import run_message
from holdfast.catalogue.listing import backups_of
from holdfast.catalogue.short_ids import LATEST, resolve_cluster_id, resolve_run_id
from holdfast.common.naming import cluster_of_run
from holdfast.continuous.timeline import report_timeline
from holdfast.errors import InvalidInputError
from holdfast.fleet.status.status import fleet_status
from holdfast.models.access import Caller
from holdfast.runs.permission import authorize, cluster_filter
from holdfast.runs.services import Services


def run_query(services: Services, caller: Caller, command: ChatCommand) -> Message:
    """Answer a read-only command. Raises RefusedError `access_denied`, or PermanentError for an unknown id."""
    is_visible = cluster_filter(services, caller)
    if is_visible is None:
        return QUERIES[command.name](services, command)
    visible = [each for each in _registered_cluster_ids(services) if is_visible(each)]
    if not command.args:
        specs = [spec.id for spec in services.clusters.readable()[0] if spec.id in visible]
        if not specs:
            text = format_markup("None of the clusters that you may view is registered")
            return message(text, [text])
        return fleet_message(fleet_status(services, specs), show_all=command.name == "status")
    return QUERIES[command.name](services, _within_limits(services, caller, command, visible))


def _within_limits(services: Services, caller: Caller, command: ChatCommand, visible: Sequence[str]) -> ChatCommand:
    """Return the command with full ids, so that no search reaches a cluster that the caller may not view."""
    typed, *others = command.args
    is_run = command.name == "run" and (bool(others) or typed.lower() not in visible)
    wanted = (others[0] if others else cluster_of_run(typed) or "") if is_run else typed
    if not wanted:
        hint = f"Add its cluster: /holdfast run {typed[:100]} CLUSTER"
        raise InvalidInputError(
            "cluster_not_named", "your roles are limited, so a short run id needs a cluster", hint=hint
        )
    matches = [each for each in visible if each.startswith(wanted.lower())]
    cluster = matches[0] if len(matches) == 1 else wanted.lower()
    authorize(services, caller, "view", cluster=cluster)
    services.clusters.get(cluster)  # an id that is not registered would be expanded as a prefix
    if not is_run:
        return replace(command, args=(cluster,))
    run = resolve_run_id(services, typed, cluster)[1]
    return replace(command, args=(run, cluster))


def _status(services: Services, command: ChatCommand) -> Message:
    cluster_ids = [resolve_cluster_id(services, each) for each in command.args] or None
    return fleet_message(fleet_status(services, cluster_ids), show_all=command.name == "status")


def _backups(services: Services, command: ChatCommand) -> Message:
    cluster = resolve_cluster_id(services, command.args[0])
    return backups_message(cluster, backups_of(services, cluster), services.clock())


def _drills(services: Services, command: ChatCommand) -> Message:
    return drills_message(services, resolve_cluster_id(services, command.args[0]))


def _timeline(services: Services, command: ChatCommand) -> Message:
    return timeline_message(report_timeline(services, resolve_cluster_id(services, command.args[0])))


def _run(services: Services, command: ChatCommand) -> Message:
    """Show a run by its full or partial id, or the newest run of a cluster."""
    typed, *cluster = command.args
    if not cluster and typed.lower() in _registered_cluster_ids(services):
        typed, cluster = LATEST, [typed.lower()]
    return run_message(services, *resolve_run_id(services, typed, *cluster))[0]


QUERIES: dict[str, Callable[[Services, ChatCommand], Message]] = {
    "": _status,
    "status": _status,
    "backups": _backups,
    "timeline": _timeline,
    "drills": _drills,
    "run": _run,
}


def _registered_cluster_ids(services: Services) -> list[str]:
    specs, unreadable = services.clusters.readable()
    return [*(spec.id for spec in specs), *unreadable]


def require_exact_cluster_id(services: Services, typed: str, caller: Caller | None = None) -> str:
    """Return the cluster id, which must be typed in full because the command starts a run.

    Raises PermanentError `cluster_unknown`, which suggests similar ids that `caller` may view.
    """
    registered = _registered_cluster_ids(services)
    if typed in registered:
        return typed
    is_visible = cluster_filter(services, caller) if caller else None
    similar = get_close_matches(typed, list(filter(is_visible, registered)), n=3, cutoff=0.5)
    hint = f"Did you mean {' or '.join(similar)}?" if similar else "List the clusters: holdfast status"
    raise NotRegisteredError(
        "cluster_unknown", f"no cluster {typed[:60]} is registered", hint=hint, cluster_ids=[typed]
    )

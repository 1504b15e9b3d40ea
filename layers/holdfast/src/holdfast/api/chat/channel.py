"""Commands from an Amazon Q channel in Microsoft Teams or Slack (docs/how-to/amazon-q.md).

All members of the channel share one IAM role, so the access file grants roles to the channel as a whole. A restore
needs two identifiable people, so restores cannot be requested or approved in the channel.
"""

from datetime import UTC
from typing import NoReturn

from holdfast.adapters.slack.blocks import Message, format_markup, message
from holdfast.adapters.slack.plain_text import as_text
from holdfast.api.chat.answers import error_message
from holdfast.api.chat.drills import started_message
from holdfast.api.chat.queries import QUERIES, require_exact_cluster_id, run_query
from holdfast.api.chat.rules.chat_command import ChatCommand, normalize_id, parse_command
from holdfast.backup.start_backup import start_manual
from holdfast.common.text.figures import minute
from holdfast.continuous.rules.targets import parse_target
from holdfast.errors import HoldfastError, InvalidInputError, RefusedError
from holdfast.fleet.drills.on_request import request_drill
from holdfast.fleet.registry.lookup import explain_error
from holdfast.models.access import Caller
from holdfast.runs.idempotency import scoped_key
from holdfast.runs.permission import authorize
from holdfast.runs.services import Services

CHANNEL = Caller(kind="channel", id="channel")
# Commands about a pending restore, mapped to their names on the command line.
_RESTORE_ACTIONS = {"approve": "approve", "deny": "abort", "abort": "abort", "resume": "resume"}
_HELP = "Commands: status, backups CLUSTER, backup CLUSTER, drills CLUSTER, drill CLUSTER, run RUN, run CLUSTER."


def answer(services: Services, text: str) -> str:
    """Return the reply that `/holdfast` would give in Slack, without markup."""
    try:
        return as_text(_dispatch(services, text))
    except HoldfastError as error:
        return as_text(error_message(explain_error(services, error), _command_line(text)))


def _dispatch(services: Services, text: str) -> Message:
    command = _parse(text)
    if command.name in QUERIES:
        return run_query(services, CHANNEL, command)
    if command.name == "backup":
        return _backup(services, command)
    if command.name == "drill":
        return _drill(services, command)
    if command.name == "member status":  # it can take longer than Amazon Q waits
        text = format_markup("Run this on the command line: `{}`", command.command_line)
        return message(text, [text])
    return message(format_markup(_HELP), [format_markup(_HELP)])


def _parse(text: str) -> ChatCommand:
    if _restore_action(text):
        _refuse_restores()
    try:
        command = parse_command(text)
    except InvalidInputError as error:
        # The original hint refers to /holdfast, which is not available here.
        raise InvalidInputError(error.code, error.message, hint=_HELP) from None
    if command.name in ("restore", "object restore"):
        _refuse_restores()
    return command


def _restore_action(text: str) -> tuple[str, ...]:
    """Return the equivalent command-line arguments if the text approves, aborts or resumes a restore, otherwise ()."""
    first, *rest = [word for word in normalize_id(text).split() if word not in ("restore", "holdfast")] or [""]
    return (_RESTORE_ACTIONS[first], *rest) if first in _RESTORE_ACTIONS else ()


def _refuse_restores() -> NoReturn:
    raise RefusedError(
        "channel_shared",
        "a restore needs two identifiable people, and everyone in this channel shares one identity",
        hint="Use the command line, /holdfast in Slack, or the HTTP API.",
    )


def _backup(services: Services, command: ChatCommand) -> Message:
    authorize(services, CHANNEL, "backup", cluster=command.args[0])
    cluster = require_exact_cluster_id(services, command.args[0], CHANNEL)
    # Requests within the same minute start only one backup.
    started = start_manual(
        services, cluster, "", key=scoped_key(CHANNEL, minute(services.clock())), name=command.backup_name or None
    )
    summary = format_markup("A backup of {} has {}started", cluster, "" if started.new else "already ")
    return message(
        summary,
        [format_markup("{}. To see its progress, send: run {}", summary, cluster)],
        command=f"holdfast run watch {started.run_id}",
    )


def _drill(services: Services, command: ChatCommand) -> Message:
    authorize(services, CHANNEL, "backup", cluster=command.args[0])
    cluster = require_exact_cluster_id(services, command.args[0], CHANNEL)
    now = services.clock()
    target = parse_target(command.at, command.revision, command.before_deletion, now=now, zone=UTC)
    this_minute = now.replace(second=0, microsecond=0)
    drill_id = request_drill(services, CHANNEL, cluster, *command.args[1:], at=this_minute, target=target)
    return started_message(cluster, drill_id, f"To see the result, send: drills {cluster}")


def _command_line(text: str) -> str:
    """Return the equivalent command line."""
    if words := _restore_action(text):
        return " ".join(("holdfast restore", *words))
    try:
        return parse_command(text).command_line
    except InvalidInputError:
        return "holdfast --help"

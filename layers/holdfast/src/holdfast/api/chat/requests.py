"""Execute each Slack command or button click once, in the user's name, and reply."""

from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from itertools import groupby
from typing import NamedTuple

from holdfast.adapters.slack.blocks import Markup, Message, format_markup, message
from holdfast.adapters.slack.dialogs import APPROVE
from holdfast.api.chat.answers import error_message, help_message
from holdfast.api.chat.approvals import (
    ApprovalTarget,
    approval_dialog,
    approval_target,
    approve_run,
    deny,
    pending_plan,
    section_lines,
)
from holdfast.api.chat.drills import await_result, started_message
from holdfast.api.chat.hints import hint_line
from holdfast.api.chat.live_message import follow, post_first_message, update_from_outcome
from holdfast.api.chat.queries import QUERIES, require_exact_cluster_id, run_query
from holdfast.api.chat.rules.chat_command import ChatCommand, parse_command, works_in_chat
from holdfast.api.chat.run_message import DENY, STEPS, steps_message
from holdfast.backup.start_backup import start_manual
from holdfast.catalogue.short_ids import LATEST, resolve_backup_id
from holdfast.common.access import format_caller, person_of
from holdfast.common.naming import parse_backup_id
from holdfast.common.text.figures import age, minute
from holdfast.common.text.log_query import log_query
from holdfast.common.text.name_lists import join_all
from holdfast.common.times import target_options
from holdfast.continuous.rules.targets import parse_target
from holdfast.continuous.rules.undelete import deleted_name
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError, none_on
from holdfast.fleet.drills.on_request import request_drill
from holdfast.fleet.registry.lookup import explain_error
from holdfast.fleet.status.rules.notices import notice_of
from holdfast.models.chat import ChatEvent, ChatRequest
from holdfast.models.health import Diagnosis
from holdfast.models.members import MemberReport
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import StartedRun
from holdfast.objects.rules.summary import cli_arguments
from holdfast.restore.authorized import start_for
from holdfast.restore.commands import change_request
from holdfast.restore.objects.request import object_request
from holdfast.runs.permission import authorize
from holdfast.runs.remote_diagnosis import diagnose_in_stack
from holdfast.runs.services import Services

type Sleep = Callable[[float], None]


class RequestResult(NamedTuple):
    """The result of a request: an optional private reply, and a run or drill to follow."""

    answer: Message | None = None
    run: str = ""
    drill: tuple[str, str] | None = None  # cluster id and drill id; the result is sent as a second reply


def handle_event(services: Services, event: ChatEvent, *, sleep: Sleep) -> None:
    """Handle an event of the chat-worker function. If a reply fails, its error is raised but nothing is undone."""
    if event.request is not None:
        _handle_request(services, event.request, sleep)
    for record in event.Records:
        outcome = notice_of(record.Sns).outcome
        if outcome is not None and outcome.kind == "manual":  # scheduled runs have no chat message
            update_from_outcome(services, outcome)


def _handle_request(services: Services, request: ChatRequest, sleep: Sleep) -> None:
    # Slack and Lambda may retry a request, and an attacker may replay it.
    if not services.chat_notes.claim(f"request {request.id}", services.clock()):
        return
    try:
        result = _HANDLERS[request.kind](services, request)
    except HoldfastError as error:
        _reply(services, request, error_message(explain_error(services, error), _command_line(request), request.caller))
        return
    except Exception:
        text = format_markup(
            "Unexpected error. See the log of the chat-worker function: `{}`", log_query(level="ERROR")
        )
        _reply(services, request, message(text, [text], command="holdfast status"))
        raise
    if result.answer is not None:
        _reply(services, request, result.answer)
    if result.run:
        follow(services, result.run, sleep=sleep)
    if result.drill:
        _reply(services, request, _drill_result(services, *result.drill, sleep))


def _command_line(request: ChatRequest) -> str:
    """Return the equivalent command line."""
    run = request.value.partition(" ")[0]
    if run:
        return f"holdfast restore {'abort' if request.action == DENY else 'approve'} {run}"
    try:
        return parse_command(request.text).command_line
    except InvalidInputError:
        return "holdfast --help"


def _reply(services: Services, request: ChatRequest, content: Message) -> None:
    """Reply privately, using the response URL.

    A dialog has no response URL, so its reply is an ephemeral message in the run's channel, or a direct message.
    """
    if url := request.response_url.get_secret_value():
        services.chat.answer(url, content)
        return
    posted = services.chat_notes.message(request.value.partition(" ")[0])
    if posted and posted.ts:
        services.chat.whisper(posted.channel, request.user, content)
    else:
        services.chat.post(request.user, content)


def _command(services: Services, request: ChatRequest) -> RequestResult:
    command = parse_command(request.text)
    if command.name == "help":
        return RequestResult(help_message())
    if command.name in QUERIES:
        return RequestResult(run_query(services, request.caller, command))
    return _COMMANDS[command.name](services, request, command)


def _backup(services: Services, request: ChatRequest, command: ChatCommand) -> RequestResult:
    authorize(services, request.caller, "backup", cluster=command.args[0])
    cluster = require_exact_cluster_id(services, command.args[0], request.caller)
    started = start_manual(
        services, cluster, request.id, requester=format_caller(request.caller), name=command.backup_name or None
    )
    summary = format_markup("{} has started a backup of {}", _requester_name(services, request), cluster)
    first_message = message(summary, [format_markup("*{}*", summary)], command=f"holdfast run watch {started.run_id}")
    return _announce(services, request, cluster, started, first_message, follow_run=True)


def _drill(services: Services, request: ChatRequest, command: ChatCommand) -> RequestResult:
    authorize(services, request.caller, "backup", cluster=command.args[0])
    cluster = require_exact_cluster_id(services, command.args[0], request.caller)
    now = services.clock()
    target = parse_target(command.at, command.revision, command.before_deletion, now=now, zone=UTC)
    drill_id = request_drill(services, request.caller, cluster, *command.args[1:], at=now, target=target)
    return RequestResult(started_message(cluster, drill_id, "The result will follow here."), drill=(cluster, drill_id))


def _drill_result(services: Services, cluster: str, drill_id: str, sleep: Sleep) -> Message:
    try:
        return await_result(services, cluster, drill_id, sleep)
    except HoldfastError as error:
        return error_message(error, f"holdfast drill run {cluster}")


def _member_status(services: Services, request: ChatRequest, command: ChatCommand) -> RequestResult:
    authorize(services, request.caller, "view", cluster=command.args[0])
    cluster = require_exact_cluster_id(services, command.args[0], request.caller)
    return RequestResult(diagnosis_message(diagnose_in_stack(services, cluster)))


def _restore(services: Services, request: ChatRequest, command: ChatCommand) -> RequestResult:
    """Request a restore. The SNS topic later announces that the plan is ready for approval."""
    authorize(services, request.caller, "restore", cluster=command.args[0])
    cluster = require_exact_cluster_id(services, command.args[0], request.caller)
    now = services.clock()
    options = {"mode": command.mode, "allow": command.allow, "prevent_dangers": command.prevent_dangers}
    options |= {"api_address": command.api_address, "exact": command.exact}
    if target := parse_target(command.at, command.revision, command.before_deletion, now=now, zone=UTC):
        change = change_request(cluster=cluster, target=target, **options)
        data_loss = format_markup("The point is {}: everything written after it will be lost.", target_options(target))
    elif not command.args[1:]:
        latest = None
        data_loss = format_markup("Holdfast chooses the newest undamaged data. The plan says what is lost.")
        if "cluster_healthy" in command.allow:  # a healthy cluster has its newest data, so this asks to go back
            latest = none_on("no_verified_backup", lambda: resolve_backup_id(services, cluster, LATEST))
        if latest:
            text = "If the cluster is healthy, it goes back to `latest`. {} In an outage, {}"
            data_loss = format_markup(text, _loss_since(latest, now), data_loss)
        change = change_request(cluster=cluster, backup_if_healthy=latest, **options)
    else:
        backup = resolve_backup_id(services, cluster, command.args[1])
        change = change_request(cluster=cluster, backup=backup, **options)
        data_loss = _loss_since(backup, now)
    return _request_restore(services, request, change, data_loss)


def _loss_since(backup: str, now: datetime) -> Markup:
    taken_at, _ = parse_backup_id(backup)
    text = "The backup is from {}, {} ago: everything written since then will be lost."
    return format_markup(text, minute(taken_at), age((now - taken_at).total_seconds()))


def _object_restore(services: Services, request: ChatRequest, command: ChatCommand) -> RequestResult:
    authorize(services, request.caller, "restore", cluster=command.args[0])
    cluster = require_exact_cluster_id(services, command.args[0], request.caller)
    fields = dict(command.objects)
    point = (command.at, command.revision, command.before_deletion)
    target = parse_target(*point, str(fields.get("namespace", "")), now=services.clock(), zone=UTC)
    if target and target.before_deletion and not fields.keys() & {"namespace", "all_namespaces"}:
        fields["deleted_with"] = deleted_name(target)
    objects = object_request(**fields)
    if target:
        change = change_request(cluster=cluster, target=target, objects=objects, allow=command.allow)
    else:
        backup = resolve_backup_id(services, cluster, (*command.args[1:], LATEST)[0])
        change = change_request(cluster=cluster, backup=backup, objects=objects, allow=command.allow)
    effect = "Objects that differ will be overwritten" if objects.overwrite else "No existing object will be changed"
    return _request_restore(services, request, change, format_markup("Only {}. {}.", cli_arguments(objects), effect))


def _rancher_restore(services: Services, request: ChatRequest, command: ChatCommand) -> RequestResult:
    authorize(services, request.caller, "restore", cluster=command.args[0])
    cluster = require_exact_cluster_id(services, command.args[0], request.caller)
    wanted = {"snapshot": (*command.args[1:], LATEST)[0], "config": command.config, "replace": command.replace}
    change = change_request(cluster=cluster, rancher=wanted, allow=command.allow)
    data_loss = format_markup("Everything written since Rancher's snapshot will be lost.")
    return _request_restore(services, request, change, data_loss)


def _request_restore(
    services: Services, request: ChatRequest, change: ChangeRequest, data_loss: Markup
) -> RequestResult:
    cluster, started = change.cluster, start_for(services, request.caller, change, request.id)
    summary = format_markup("{} requested a restore of {}", _requester_name(services, request), cluster)
    next_step = format_markup(
        "Nothing has been changed yet. The plan will appear here for approval in a minute or two."
    )
    first_message = message(
        format_markup("{}. {} {}", summary, data_loss, next_step),
        [format_markup("*{}*", summary), data_loss, next_step],
        command=f"holdfast restore status {started.run_id}",
    )
    return _announce(services, request, cluster, started, first_message)


def _announce(
    services: Services,
    request: ChatRequest,
    cluster: str,
    started: StartedRun,
    first_message: Message,
    *,
    follow_run: bool = False,
) -> RequestResult:
    """Post the run's first message. The run continues even if that fails."""
    try:
        post_first_message(services, cluster, started.run_id, request.channel, first_message)
    except HoldfastError as error:
        lines = [
            *section_lines(first_message),
            format_markup("*The run continues without a message in this channel:* {}", error.message),
        ]
        lines += [hint_line(error.hint)] if error.hint else []
        return RequestResult(message(first_message.text, lines, command=f"holdfast run watch {started.run_id}"))
    return RequestResult(run=started.run_id if follow_run else "")


def _button_click(services: Services, request: ChatRequest) -> RequestResult:
    if request.action not in _BUTTONS:
        raise InvalidInputError("input_invalid", f"unknown button {request.action[:40]}")
    return _BUTTONS[request.action](services, request, approval_target(services, request.value))


def _show_steps(services: Services, request: ChatRequest, target: ApprovalTarget) -> RequestResult:
    authorize(services, request.caller, "view", cluster=target.cluster_id)
    return RequestResult(steps_message(pending_plan(services, target)))


def _fill_dialog(services: Services, request: ChatRequest, target: ApprovalTarget) -> RequestResult:
    """Fill the open dialog with the plan's impact, or with the reason why the user may not approve."""
    if request.view:
        try:
            services.chat.update_view(request.view, approval_dialog(services, request.caller, target))
        except PermanentError as error:
            # The user has already closed the dialog and expects no reply.
            if error.code != "slack_dialog_closed":
                raise
        return RequestResult()
    pending_plan(services, target)
    text = format_markup("Slack did not open the dialog. Press the button again, or approve on the command line.")
    return RequestResult(message(text, [text], command=f"holdfast restore approve {target.run_id}"))


def _deny(services: Services, request: ChatRequest, target: ApprovalTarget) -> RequestResult:
    deny(services, request.caller, target)
    text = format_markup("{} was denied: nothing was changed.", target.run_id)
    return RequestResult(message(text, [text], command=f"holdfast restore status {target.run_id}"))


def _dialog_submission(services: Services, request: ChatRequest) -> RequestResult:
    """Approve a run with the cluster id that was typed into the dialog."""
    target = approval_target(services, request.value)
    approve_run(services, request.caller, target, typed=request.text, reason=request.reason)
    if services.chat_notes.message(target.run_id):
        return RequestResult(run=target.run_id)
    text = format_markup("{} is approved and starting.", target.run_id)
    return RequestResult(message(text, [text], command=f"holdfast run watch {target.run_id}"))


def _requester_name(services: Services, request: ChatRequest) -> str:
    return person_of(services.access.get(), request.caller)


_HANDLERS: dict[str, Callable[[Services, ChatRequest], RequestResult]] = {
    "command": _command,
    "button": _button_click,
    "dialog": _dialog_submission,
}
_COMMANDS: dict[str, Callable[[Services, ChatRequest, ChatCommand], RequestResult]] = {
    "backup": _backup,
    "drill": _drill,
    "member status": _member_status,
    "restore": _restore,
    "object restore": _object_restore,
    "rancher restore": _rancher_restore,
}
_BUTTONS: dict[str, Callable[[Services, ChatRequest, ApprovalTarget], RequestResult]] = {
    STEPS: _show_steps,
    APPROVE: _fill_dialog,
    DENY: _deny,
}


def diagnosis_message(report: MemberReport) -> Message:
    verdict = report.verdict
    summary = verdict.summary if verdict else f"{report.healthy} of {report.voters} voters are healthy"
    title = format_markup("{}: {}", report.cluster_id, summary)
    lines = [format_markup("*{}*", title), *(_details(verdict) if verdict else ())]
    return message(title, lines, command=f"holdfast member status {report.cluster_id}")


def _details(verdict: Diagnosis) -> Iterator[Markup]:
    yield from (format_markup("{}", text) for text in (*verdict.evidence, *verdict.notes, verdict.advice) if text)
    for nodes, commands in groupby(verdict.commands, key=lambda command: command.nodes):
        if nodes:
            yield format_markup("*On {}, as root:*", join_all(nodes))
        for command in commands:
            where = "" if nodes or works_in_chat(command.line) else " (on the command line)"
            yield format_markup("`{}`{}", command.line, where)

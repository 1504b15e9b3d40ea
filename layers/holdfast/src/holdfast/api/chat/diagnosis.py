"""The verdict of `member status` as a chat message."""

from collections.abc import Iterator
from itertools import groupby

from holdfast.adapters.slack.blocks import Markup, Message, format_markup, message
from holdfast.api.chat.rules.chat_command import works_in_chat
from holdfast.common.text.name_lists import join_all
from holdfast.models.health import Diagnosis
from holdfast.models.members import MemberReport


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

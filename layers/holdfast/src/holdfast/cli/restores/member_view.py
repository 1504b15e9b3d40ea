"""Output of `holdfast member status`: the verdict, the nodes and members, and the cure."""

from collections.abc import Iterator
from itertools import groupby
from typing import TYPE_CHECKING

from rich.text import Text

from holdfast.cli.output.render import table
from holdfast.common.text.figures import human_bytes, plural
from holdfast.common.text.name_lists import join_all
from holdfast.common.text.safe_text import printable

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.health import AssistedCure, Diagnosis, NodeHealth
    from holdfast.models.members import MemberReport, MemberRow

_NODE_COLUMNS = ("NODE", "REACHABLE", "SERVICE", "FILES", "CERTS", "DISK", "ADDRESS", "ETCD", "API", "DATA")
_STYLES = {"ok": "green", "failed": "bold red", "unknown": "yellow", "absent": ""}


def member_view(report: "MemberReport", *, verbose: bool = False) -> "Iterator[RenderableType]":
    """Yield the verdict first and its cure last. In an outage, the rows of the nodes stand in for their members."""
    verdict = report.verdict
    nodes = verdict.nodes if verdict else ()
    background = verdict.background if verdict else ()
    is_well = verdict is None or verdict.cure == "none"
    if verdict:
        yield from (
            Text(printable(f"{report.cluster_id}: {verdict.summary}"), style="bold" if is_well else "bold red"),
            "",
        )
    if nodes:
        yield table(_NODE_COLUMNS, map(_node_row, nodes))
    if report.members and (is_well or not nodes or not all(row.node for row in report.members)):
        yield from [""] if nodes else []
        yield table(
            ("MEMBER", "ID", "NODE", "HEALTH", "ROLE", "VERSION", "SIZE", "REVISION", "WHY"),
            map(_row, report.members),
            right=("SIZE", "REVISION"),
            drop=("REVISION", "SIZE", "VERSION", "NODE"),
        )
    yield ""
    yield quorum_line(report)
    yield from (f"note: {note}" for note in report.notes if not nodes)
    yield from verdict.evidence if verdict else ()
    yield from (f"note: {note}" for note in (verdict.notes if verdict else ()) if verbose or note not in background)
    if verdict and verdict.assisted:
        if not verbose:
            yield "note: to see how to do this manually, add --verbose"
        yield from ("", *cure_lines(verdict.assisted))
        if verbose:
            yield from ("", "To do it manually instead:", *cure_lines(verdict))
    elif verdict and verdict.advice:
        yield from ("", *cure_lines(verdict))
    if report.lost_data:  # after the cure, or it would be the first command that a tired operator copies
        from holdfast.catalogue.rules.data_loss import intended_loss_hint

        yield from ("", intended_loss_hint(report.lost_data))


def cure_lines(verdict: "Diagnosis | AssistedCure") -> Iterator[str]:
    yield verdict.advice
    for where, commands in groupby(verdict.commands, key=lambda command: command.nodes):
        if where:
            yield f"On {join_all(where)}, as root:"
        elif any(command.nodes for command in verdict.commands):
            yield "On this machine:"
        yield from (f"  {command.line}" for command in commands)


def _node_row(node: "NodeHealth") -> tuple[str | Text, ...]:
    host = (node.reachable, node.service, node.files, node.certificates, node.disk, node.address)
    checks = (*host, node.etcd, node.api_server, node.data)
    return (node.node, *(Text(check.text, style=_STYLES[check.state]) for check in checks))


def _row(row: "MemberRow") -> tuple[str | Text, ...]:
    role = "learner" if row.is_learner else "leader" if row.is_leader else "follower"
    return (
        row.name or "-",
        row.member_id,
        row.node or "-",
        Text(row.health, style="green" if row.health == "healthy" else "bold red"),
        role if row.version or row.is_learner else "-",
        row.version or "-",
        "-" if row.db_size is None else human_bytes(row.db_size),
        "-" if row.revision is None else str(row.revision),
        row.problem,
    )


def quorum_line(report: "MemberReport") -> str:
    if not report.voters:
        return "quorum: unknown, no member responds"
    counts = f"{report.healthy} of {plural(report.voters, 'voter')} healthy, {report.needed} needed"
    verdict = report.verdict
    if (
        report.may_fail < 0
        and verdict
        and verdict.cause in ("node_unreachable", "unchecked")
        and verdict.cure == "repair"
    ):
        return f"quorum: unknown: {counts}, but the others may be running"
    if report.may_fail < 0:
        waiting = sum(row.health == "no leader" and not row.is_learner for row in report.members)
        missing = -report.may_fail - waiting
        if missing <= 0:
            return f"quorum: lost: {counts}; enough members are running, but they have no leader"
        running = f"; {waiting} running without a leader" if waiting else ""
        return f"quorum: lost: {counts}{running}; {missing} more would bring it back"
    if report.may_fail == 0:
        return f"quorum: {counts}; one more failure would lose the quorum"
    return f"quorum: {counts}; {report.may_fail} more may fail"

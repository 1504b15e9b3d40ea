"""Output of `holdfast member status`: members, quorum and possible replacements."""

from collections.abc import Iterator
from itertools import groupby
from typing import TYPE_CHECKING

from rich.text import Text

from holdfast.cli.output.render import human_bytes, table
from holdfast.planning.text.figures import plural

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.members import MemberReport, MemberRow, Replacement


def member_view(report: "MemberReport") -> "Iterator[RenderableType]":
    yield table(
        ("MEMBER", "ID", "NODE", "HEALTH", "ROLE", "VERSION", "SIZE", "REVISION", "WHY"),
        map(_row, report.members),
        right=("SIZE", "REVISION"),
        drop=("REVISION", "SIZE", "VERSION", "NODE"),
    )
    yield ""
    yield quorum_line(report)
    for note in report.notes:
        yield f"note: {note}"
    if report.lost_data:
        from holdfast.planning.lifecycle.data_loss import loss_finding

        diagnosis = loss_finding(report.lost_data)
        yield ""
        yield Text(f"{diagnosis.text} ({diagnosis.code})", style="bold red")
        yield "Do not join other nodes to it: they would copy the empty data."
        yield f"hint: {diagnosis.hint}"
    for _, alike in groupby(report.replacements, key=_wording):
        yield ""
        yield from _replacement(*alike)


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
    if report.may_fail < 0:
        missing = -report.may_fail
        return f"quorum: lost: {counts}; bring back {missing} more, or restore the cluster"
    if report.may_fail == 0:
        return f"quorum: {counts}; one more failure would lose the quorum"
    return f"quorum: {counts}; {report.may_fail} more may fail"


def _wording(replacement: "Replacement") -> object:
    """Without the member list, all nodes are refused for the same reason, which is shown once."""
    is_anonymous = replacement.refusals and not (replacement.member or replacement.cause)
    return replacement.refusals if is_anonymous else replacement.node


def _replacement(replacement: "Replacement", *others: "Replacement") -> "Iterator[RenderableType]":
    if replacement.member:
        subject = f"the member {replacement.member} of {replacement.node}"
    elif replacement.refusals:  # it may have a member that no list shows
        subject = ", ".join(each.node for each in (replacement, *others))
    else:
        subject = f"{replacement.node}, which has no member,"
    if replacement.cause:
        subject = f"{subject} ({replacement.cause}: {replacement.reason})"
    if not replacement.refusals:
        yield f"{subject} can be replaced: {replacement.command}"
        return
    yield f"{subject} cannot be replaced now:"
    for finding in replacement.refusals:
        yield f"  {finding.code}: {finding.text}"
        if finding.hint:
            yield f"    {finding.hint}"

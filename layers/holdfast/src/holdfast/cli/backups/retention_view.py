"""Output of a retention plan and its result."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from holdfast.cli.output.render import table
from holdfast.common.text.figures import human_bytes, plural

if TYPE_CHECKING:
    from rich.console import Console, RenderableType
    from rich.text import Text

    from holdfast.models.retain import Applied
    from holdfast.models.retention import RetentionPlan, Verdict

_COLUMNS = ("BACKUP", "KIND", "STATE", "SIZE", "VERDICT", "REASON")
_DROP = ("KIND", "SIZE", "STATE")


def plan_view(plan: "RetentionPlan") -> "Iterator[RenderableType]":
    if plan.verdicts:
        yield table(_COLUMNS, (_row(verdict) for verdict in plan.verdicts), right=("SIZE",), drop=_DROP)
        yield ""
    for finding in plan.findings:
        yield f"{finding.level}: {finding.text}"
        yield f"  {finding.hint}"
    for orphan in plan.orphans:
        yield f"remove: the secrets of {orphan}, whose backup no longer exists"
    if plan.log_files:
        yield f"remove: {plural(plan.log_files, 'expired file')} of the continuous log, unless locked"
    yield _summary(plan)


def _row(verdict: "Verdict") -> "tuple[str | Text, ...]":
    from rich.text import Text

    label = "keep" if verdict.keep else "remove"
    return (
        verdict.backup_id,
        verdict.kind,
        verdict.state,
        human_bytes(verdict.size),
        Text(label, style="" if verdict.keep else "yellow"),
        verdict.reason,
    )


def _summary(plan: "RetentionPlan") -> str:
    removals = len(plan.removals)
    if not removals and not plan.orphans and not plan.log_files:
        return f"nothing to remove: {plan.cluster_id} keeps {plural(len(plan.verdicts), 'backup')}"
    return (
        f"{removals} of {plural(len(plan.verdicts), 'backup')} would be removed, {human_bytes(plan.freed)} of snapshots"
    )


def next_steps(plan: "RetentionPlan") -> Iterator[str]:
    yield f"digest: {plan.digest}"
    if plan.removals or plan.orphans or plan.log_files:
        yield f"To apply this plan: holdfast retention apply {plan.cluster_id} --digest {plan.digest}"


def confirmation_prompt(plan: "RetentionPlan") -> str:
    removals = [plural(len(plan.removals), "backup")] if plan.removals else []
    removals += [f"the secrets of {plural(len(plan.orphans), 'backup')}"] if plan.orphans else []
    removals += [plural(plan.log_files, "log file")] if plan.log_files else []
    return f'Type "yes" to permanently remove {" and ".join(removals)} of {plan.cluster_id}'


def applied_lines(applied: "Applied") -> Iterator[str]:
    for backup in applied.removed:
        yield f"removed  {backup}"
    for orphan in applied.orphans:
        yield f"removed  the secrets of {orphan}"
    if applied.log_files:
        yield f"removed  {plural(applied.log_files, 'expired file')} of the continuous log"
    for each in applied.spared:
        yield f"kept     {each.backup_id}: {each.reason}"
    count = plural(len(applied.removed), "backup")
    yield f"{count} of {applied.cluster_id} removed, {human_bytes(applied.freed)} of snapshots"


@contextmanager
def removal_bar(screen: "Console") -> "Iterator[Callable[[int, int], None]]":
    """Show a progress bar on a terminal, and nothing elsewhere."""
    from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn

    columns = (TextColumn("removing"), BarColumn(), MofNCompleteColumn())
    with Progress(*columns, console=screen, disable=not screen.is_terminal, transient=True) as progress:
        task = progress.add_task("removing", total=None)
        yield lambda done, total: progress.update(task, completed=done, total=total)

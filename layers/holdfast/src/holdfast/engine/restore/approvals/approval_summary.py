"""What an approver must know about a plan. Slack, the e-mail and the AWS console show the same facts."""

from collections.abc import Callable, Iterator

from holdfast.engine.restore.approvals.impact import estimate_impact
from holdfast.models.restore import RestorePlan
from holdfast.models.text import sanitize
from holdfast.planning.lifecycle.data_loss import CLUSTER_LOST_DATA
from holdfast.planning.restores.checks.backup_doubts import PASSED_OVER
from holdfast.planning.restores.plan.restore_scope import NODES_LEFT_OUT
from holdfast.planning.restores.source.rivals import HISTORIES_DIVERGED
from holdfast.planning.restores.source.source_choice import NEWER_ON_NODES

# These warnings are part of the impact.
_IN_IMPACT = (PASSED_OVER, CLUSTER_LOST_DATA, NEWER_ON_NODES, NODES_LEFT_OUT, HISTORIES_DIVERGED)
# Together, these keep the summary far below the 256 KiB that SNS and EventBridge accept.
_MAX_LINES, _MAX_LINE_LENGTH = 60, 600


def plan_facts(plan: RestorePlan, display_name: Callable[[str], str] = str) -> Iterator[tuple[str, str]]:
    """Yield the labelled facts that follow the impact. A text may have several lines."""
    nodes = sorted({command.node for step in plan.steps for command in step.commands})
    no_return_step = next((step.name for step in plan.steps if step.no_return), "")
    rollback_note = f"; everything can be rolled back until {no_return_step} begins" if no_return_step else ""
    yield "steps", f"{len(plan.steps)} on {', '.join(nodes) or 'no node'}{rollback_note}"
    if plan.emergency:
        yield "saved first", f"the current database, as backup {plan.emergency}"
    yield "requested by", " ".join(display_name(plan.requested_by).split()) if plan.requested_by else "unknown"
    if plan.allowed:
        yield "overridden checks", ", ".join(plan.allowed)
    for finding in plan.findings:
        if finding.level == "warn" and finding.code not in _IN_IMPACT:
            yield "warning", finding.text
            if finding.hint:
                yield "to do", finding.hint


def summary_lines(plan: RestorePlan) -> tuple[str, ...]:
    lines: list[str] = []
    for label, text in (*estimate_impact(plan), *plan_facts(plan)):
        first, *others = (sanitize(line, _MAX_LINE_LENGTH) for line in text.split("\n"))
        lines += [f"{label[0].upper()}{label[1:]}: {first}", *(f"- {line}" for line in others)]
    if len(lines) > _MAX_LINES:
        more = f"And {len(lines) - _MAX_LINES} more lines: holdfast restore approve {plan.run_id} --dry-run"
        lines[_MAX_LINES:] = [more]
    return tuple(lines)

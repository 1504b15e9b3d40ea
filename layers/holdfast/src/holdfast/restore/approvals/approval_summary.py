"""What an approver must know about a plan. Slack, the e-mail and the AWS console show the same facts."""

from collections.abc import Callable, Iterator

from holdfast.models.restore import RestorePlan
from holdfast.models.text import sanitize
from holdfast.restore.approvals.brief import plan_brief

# Together, these keep the summary far below the 256 KiB that SNS and EventBridge accept.
_MAX_LINES, _MAX_LINE_LENGTH = 60, 600


def plan_facts(plan: RestorePlan, display_name: Callable[[str], str] = str) -> Iterator[tuple[str, str]]:
    """Yield the labelled facts that follow the plan's brief."""
    yield "requested by", " ".join(display_name(plan.requested_by).split()) if plan.requested_by else "unknown"
    if plan.allowed:
        yield "overridden checks", ", ".join(plan.allowed)


def summary_lines(plan: RestorePlan) -> tuple[str, ...]:
    lines: list[str] = []
    for label, text in (*plan_brief(plan), *plan_facts(plan)):
        first, *others = (sanitize(line, _MAX_LINE_LENGTH) for line in text.split("\n"))
        lines += [f"{label[0].upper()}{label[1:]}: {first}", *(f"- {line}" for line in others)]
    if len(lines) > _MAX_LINES:
        more = f"And {len(lines) - _MAX_LINES} more lines: holdfast restore approve {plan.run_id} --dry-run"
        lines[_MAX_LINES:] = [more]
    return tuple(lines)

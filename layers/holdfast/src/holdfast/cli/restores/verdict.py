"""Whether a plan is possible, and its brief: what is restored, what is lost, what stops, and what is left to do."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from rich.text import Text

from holdfast.cli.output.render import key_value_table
from holdfast.restore.approvals.brief import plan_brief

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.restore import RestorePlan


def verdict(plan: "RestorePlan", *, verbose: bool = False) -> "Iterator[RenderableType]":
    refusals = [finding for finding in plan.findings if finding.level == "refuse"]
    if refusals:
        codes = ", ".join(dict.fromkeys(finding.code for finding in refusals))
        yield Text.assemble(("refused", "bold red"), f": {codes}")
    else:
        yield Text.assemble(("possible", "bold green"), ": no check blocks it")
    reasons = (f"{finding.text}\n  {finding.hint}" if finding.hint else finding.text for finding in refusals)
    yield key_value_table([*(("why", text) for text in reasons), *plan_brief(plan, None, verbose=verbose)])

"""The summary of `holdfast restore plan`: feasibility, age of the backup, data loss and downtime of the API."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from rich.text import Text

from holdfast.cli.output.render import key_value_table
from holdfast.engine.restore.approvals.impact import estimate_impact
from holdfast.planning.lifecycle.data_loss import CLUSTER_LOST_DATA
from holdfast.planning.lifecycle.falls import RESTORE_CANDIDATE
from holdfast.planning.outages.plan_findings import OUTAGE_CAUSE
from holdfast.planning.restores.checks.backup_doubts import PASSED_OVER
from holdfast.planning.restores.plan.restore_scope import NODES_LEFT_OUT
from holdfast.planning.restores.source.restore_loss import NEWER_IN_LOG, WRITTEN_SINCE
from holdfast.planning.restores.source.rivals import HISTORIES_DIVERGED
from holdfast.planning.restores.source.source_choice import NEWER_ON_NODES

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.plan import Finding
    from holdfast.models.restore import RestorePlan


def verdict(plan: "RestorePlan") -> "Iterator[RenderableType]":
    refusals = [finding for finding in plan.findings if finding.level == "refuse"]
    if refusals:
        codes = ", ".join(dict.fromkeys(finding.code for finding in refusals))
        yield Text.assemble(("refused", "bold red"), f": {codes}")
    else:
        yield Text.assemble(("possible", "bold green"), ": no check blocks it")
    reasons = (f"{finding.text}\n  {finding.hint}" if finding.hint else finding.text for finding in refusals)
    yield key_value_table([*(("why", text) for text in reasons), *estimate_impact(plan, None)])


def is_in_summary(finding: "Finding") -> bool:
    """Return whether the summary already contains the finding."""
    summarized = (
        WRITTEN_SINCE,
        NEWER_IN_LOG,
        NEWER_ON_NODES,
        HISTORIES_DIVERGED,
        NODES_LEFT_OUT,
        PASSED_OVER,
        RESTORE_CANDIDATE,
        CLUSTER_LOST_DATA,
        OUTAGE_CAUSE,
    )
    return finding.level == "refuse" or finding.code in summarized

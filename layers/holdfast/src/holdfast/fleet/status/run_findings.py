"""The findings that a cluster's recent runs show, for `holdfast status` and for announcements.

`holdfast status` and notifications add the findings of the recent runs: a failed backup or restore, kinds that could
not be listed (`backup_incomplete`), intermittent failures (`backup_flapping`), and any other warning that two backups
in a row have had (`backup_warning`), such as a bucket without Object Lock.
"""

from collections.abc import Sequence
from datetime import datetime

from holdfast.common.text.last_runs import (
    CHANGE_FAILED,
    RUNS_UNKNOWN,
    flapping_backups,
    last_failures,
    last_gaps,
    lasting_warnings,
)
from holdfast.common.text.step_labels import JOB_NAMES
from holdfast.errors import HoldfastError
from holdfast.fleet.registry.unfinished import UnfinishedRun
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.run import RunRecord

CHANGE_UNFINISHED = "change_unfinished"


def run_findings(records: Sequence[RunRecord], change: UnfinishedRun | None, now: datetime) -> tuple[Finding, ...]:
    """`change` is the unfinished run among the records, if there is one."""
    findings = (
        *last_failures(records),
        *last_gaps(records),
        *lasting_warnings(records),
        *flapping_backups(records, now),
    )
    if change is None or change.is_running:
        return findings
    text = f"the {JOB_NAMES[change.record.job]} {change.record.run_id} {change.status_text}"
    return (refuse(CHANGE_UNFINISHED, text, change.hint), *(each for each in findings if each.code != CHANGE_FAILED))


def runs_unknown(error: HoldfastError) -> Finding:
    return warn(RUNS_UNKNOWN, f"{error.code}: {error.message}", error.hint)

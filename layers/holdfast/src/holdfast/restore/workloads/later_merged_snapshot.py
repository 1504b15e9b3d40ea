"""After a late approval, build the merged snapshot again from the gate's emergency backup.

The approved plan stays as it is. The new merged snapshot is described in the journal, and the steps that fetch and
rebuild run again. Nodes load it only if its hash is in the run's record.
"""

import hashlib
import json
from collections.abc import Sequence
from datetime import datetime
from typing import Any

from holdfast.models.advice import Task, Urgency
from holdfast.models.applications import Applications
from holdfast.models.base import BackupId, StoredModel
from holdfast.models.restore import ChangeRun, RestorePlan, StepRecord
from holdfast.models.run import RunRecord
from holdfast.restore.impact.rules.section import tasks_of, to_do_list
from holdfast.restore.impact.undoes import Moment
from holdfast.restore.records.journal import ALL_NODES, Journal
from holdfast.restore.records.rollback import is_step_finished
from holdfast.restore.records.run_state import require_ownership
from holdfast.restore.records.step_states import LATER_MERGED_SNAPSHOT
from holdfast.restore.workloads.merged_snapshot import merge_snapshot
from holdfast.restore.workloads.rules.plans import describe_applications, loading_steps, with_applications
from holdfast.runs.services import Services


class _Attempt(StoredModel):
    """Without a merged snapshot, the attempt has failed or was needless, and the earlier one stays in effect."""

    execution: str
    backup: BackupId
    applications: Applications
    tasks: tuple[str, ...] = ()  # for the outcome, besides the plan's


def _binding(report: dict[str, Any]) -> tuple[str, str]:
    """Return the name and hash that `RunRecord.bound` has for an attempt, as the journal stores it."""
    applications = json.dumps(report["applications"], ensure_ascii=False, separators=(",", ":"))
    return f"{report['backup']}/mixture", hashlib.sha256(applications.encode()).hexdigest()


def plan_in_effect(plan: RestorePlan, journal: Journal) -> RestorePlan:
    """Return the plan with the newest merged snapshot. Its digest is not the approved one."""
    report = _in_effect(journal)
    return with_applications(plan, _Attempt.model_validate(report).applications) if report else plan


def is_loadable(plan: RestorePlan, journal: Journal, record: RunRecord) -> bool:
    """Return False if nodes have yet to load a snapshot that the record does not vouch for, as after its loss."""
    is_loaded = all(is_step_finished(journal, step, undo=False) for step in loading_steps(plan))
    return is_loaded or is_vouched_for(journal, record)


def is_vouched_for(journal: Journal, record: RunRecord) -> bool:
    """Return whether the result of `plan_in_effect` is as trustworthy as the plan."""
    report = _in_effect(journal)
    return report is None or _binding(report) in record.bound.items()


def last_merged_backup(run: ChangeRun, journal: Journal) -> str | None:
    """Return the emergency backup that this execution has already merged."""
    return next(
        (
            each.backup
            for each in _attempts(journal.run_records(LATER_MERGED_SNAPSHOT))
            if each.execution == run.execution
        ),
        None,
    )


def merge_again(
    services: Services, run: ChangeRun, plan: RestorePlan, journal: Journal, backup: str, until: datetime
) -> bool:
    """Return whether the nodes have to load a new merged snapshot. A plan that was approved as exact stays so."""
    approved, started_at = plan.applications, services.clock()
    if not (approved and plan.backup_id) or approved.exact_requested or approved.exact_because:
        return False
    if plan.source and plan.source.is_own_data:
        return False
    states = Moment.of_backup(plan.backup_id), Moment.of_backup(backup, is_emergency=True)
    result = merge_snapshot(services, plan, *states, until, stores=True)
    applications, planned = result.applications, set(to_do_list(plan.undoes, {}) if plan.undoes else ())
    tasks = tuple(each for each in tasks_of(result.effects) if each not in planned)
    attempt = _Attempt(execution=run.execution, backup=backup, applications=applications, tasks=tasks)
    report = attempt.model_dump(mode="json")
    require_ownership(services, run)
    now = services.clock()
    if applications.merged_snapshot:
        # In this order, a crash at most has the nodes load the earlier merged snapshot again.
        for step in reversed(loading_steps(plan)):
            journal.repeat(step, now)
        services.runs.bind(run.cluster_id, run.run_id, *_binding(report))
    record = StepRecord(
        step=LATER_MERGED_SNAPSHOT,
        node=ALL_NODES,
        attempt=1 + sum(mark.step == LATER_MERGED_SNAPSHOT for mark in journal),
        status="done",
        at=now,
        started_at=started_at,
        report=report,
    )
    journal.append(record)
    return applications.merged_snapshot is not None


def later_merged_snapshot_notes(records: Sequence[StepRecord]) -> tuple[str, ...]:
    """Correct the plan's line on the applications in the outcome. `records` are oldest first."""
    attempts = _attempts(records)
    last = attempts[-1].applications if attempts else Applications()
    if last.exact_because:
        return (f"the pods, disks and leaders are those from when the plan was made, because {last.exact_because}",)
    if not last.merged_snapshot:
        return ()
    tasks = (Task(each, urgency=Urgency.DANGER) for each in attempts[-1].tasks)
    return (*tasks, f"the pods were counted again after the approval, {describe_applications(last)}")


def _attempts(records: Sequence[StepRecord]) -> list[_Attempt]:
    return [_Attempt.model_validate(each.report) for each in records if each.step == LATER_MERGED_SNAPSHOT]


def _in_effect(journal: Journal) -> dict[str, Any] | None:
    """Return the stored report of the newest attempt that has a merged snapshot."""
    reports = (record.report for record in reversed(journal.run_records(LATER_MERGED_SNAPSHOT)))
    return next((report for report in reports if _Attempt.model_validate(report).applications.merged_snapshot), None)

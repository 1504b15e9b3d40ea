"""Following a restore: the run's record has the phase, and the journal has the progress of each node."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import timedelta

from holdfast.adapters.executions.base import ExecutionView
from holdfast.errors import TransientError
from holdfast.models.approval import ApprovalRequest
from holdfast.models.restore import RestorePlan
from holdfast.models.run import RunRecord
from holdfast.restore.records.journal import Journal, Mark
from holdfast.restore.records.run_state import (
    BEFORE_APPROVAL,
    ChangeStatus,
    change_status,
    find_plan,
    owning_execution,
    run_of,
)
from holdfast.runs.following import none_if_run_unknown, poll_until_ended
from holdfast.runs.run_spec import pin_run_storage
from holdfast.runs.services import Services

# Each poll reads DynamoDB, lists the bucket and queries Step Functions. The steps of a restore take seconds.
POLL_S = 1.0
# The request for approval follows the stored plan within seconds, and a cluster that is down waits for the answer.
_PROMPT_POLL_S, _MAX_PROMPT_POLLS = 0.25, 20


# How long an approver waits for the plan, including the emergency backup.
PLAN_TIMEOUT = timedelta(minutes=15)
_RECORD_TIMEOUT = timedelta(seconds=10)


@dataclass(frozen=True)
class ObservedChange:
    """One observation of a run. Parts that the run has not produced yet are None."""

    record: RunRecord | None
    execution: ExecutionView | None
    plan: RestorePlan | None = None
    marks: frozenset[Mark] = frozenset()

    @property
    def phase(self) -> str:
        if self.record is None:
            return ""
        return self.record.outcome.phase if self.record.outcome else self.record.progress.phase

    @property
    def question(self) -> ApprovalRequest | None:
        return self.record.question if self.record and not self.record.outcome else None

    @property
    def known(self) -> bool:
        return self.record is not None or self.execution is not None

    @property
    def is_running(self) -> bool:
        return self.execution is not None and self.execution.status == "RUNNING"

    @property
    def ended(self) -> bool:
        return self.record is not None and self.record.outcome is not None and not self.is_running


def follow_change(
    services: Services,
    cluster_id: str,
    run_id: str,
    *,
    execution: str = "",
    sleep: Callable[[float], None],
    just_started: bool = False,
) -> Iterator[ObservedChange]:
    """Yield observations until the run ends. `execution` is the name of an execution that is about to resume it."""
    observed: ObservedChange | None = None
    prompt_polls = 0

    def poll() -> ObservedChange:
        nonlocal observed
        observed = _observe(services, cluster_id, run_id, execution, observed.plan if observed else None)
        return observed

    def pause(seconds: float) -> None:
        nonlocal prompt_polls
        if observed and _is_about_to_ask(observed) and prompt_polls < _MAX_PROMPT_POLLS:
            prompt_polls, seconds = prompt_polls + 1, _PROMPT_POLL_S
        sleep(seconds)

    return poll_until_ended(poll, cluster_id, run_id, sleep=pause, just_started=just_started, poll_s=POLL_S)


def _is_about_to_ask(observed: ObservedChange) -> bool:
    has_plan = observed.plan is not None and observed.is_running
    return has_plan and observed.phase in BEFORE_APPROVAL and observed.question is None


def _observe(
    services: Services, cluster_id: str, run_id: str, execution: str, plan: RestorePlan | None
) -> ObservedChange:
    record = none_if_run_unknown(lambda: services.runs.get(cluster_id, run_id))
    name = execution or (record.execution if record else "") or run_id
    view = none_if_run_unknown(lambda: services.restore_executions.view(name))
    if record is None or record.job == "backup":
        return ObservedChange(record, view)
    run = run_of(record)
    if plan is None:
        pin_run_storage(services, record)
        plan = find_plan(services, run, record)
    is_planning = plan is None and record.progress.phase in BEFORE_APPROVAL
    marks = frozenset() if is_planning else Journal(services, run).marks
    if execution and record.execution != execution:
        record = _record_before_takeover(services, record, execution, view)
    return ObservedChange(record, view, plan, marks)


def _record_before_takeover(
    services: Services, record: RunRecord, execution: str, view: ExecutionView | None
) -> RunRecord:
    """Return the record to show until the new execution has taken over the run's stored record.

    If the new execution has already ended, it was refused in its Started state, and its outcome is stored under the
    execution's name.
    """
    if view is not None and view.status != "RUNNING":
        refused = none_if_run_unknown(lambda: services.runs.get(record.cluster_id, execution))
        if refused is not None:
            return refused
    return record.model_copy(update={"outcome": None, "status": "running"})


def wait_for_plan(
    services: Services,
    cluster_id: str,
    run_id: str,
    *,
    sleep: Callable[[float], None],
    on_phase: Callable[[str], None] = lambda _: None,
) -> ChangeStatus:
    """Wait until the run has finished planning, and return its status.

    `on_phase` is called with each new phase. Raises PermanentError `run_unknown` or `not_a_change`, and TransientError
    `plan_unfinished` after PLAN_TIMEOUT.
    """
    last_phase, waited = "", 0.0
    while True:
        status = none_if_run_unknown(lambda: change_status(services, cluster_id, run_id))
        if status is None and waited >= _RECORD_TIMEOUT.total_seconds():
            return change_status(services, cluster_id, run_id)
        if status is not None and not _is_planning(services, status):
            return status
        if waited >= PLAN_TIMEOUT.total_seconds():
            raise TransientError(
                "plan_unfinished",
                f"the run {run_id} is still planning after {PLAN_TIMEOUT.total_seconds() / 60:.0f} minutes",
                hint=f"To follow it: holdfast run watch {run_id}",
            )
        phase = status.record.progress.phase if status else BEFORE_APPROVAL[0]
        if phase != last_phase:
            on_phase(phase)
            last_phase = phase
        sleep(POLL_S)
        waited += POLL_S


def _is_planning(services: Services, status: ChangeStatus) -> bool:
    record = status.record
    if record.outcome or record.question or status.approval or record.progress.phase not in BEFORE_APPROVAL:
        return False
    execution = none_if_run_unknown(lambda: services.restore_executions.view(owning_execution(record)))
    return execution is not None and execution.status == "RUNNING"

"""The Shutdown, Restore, RestartCluster, Finished and Rollback states.

phase.asl.json calls `advance` until `pending` is None. Each call reads the stored plan and the journal and keeps no
other state, so retries, resumed runs and redrives continue after the last finished step.

Passing from one phase's execution to the next takes seconds, and the control plane is down meanwhile. So the call that
finishes Shutdown or Restore runs ahead into the following phases. Their executions then continue from the journal.
"""

from contextlib import closing, nullcontext, suppress
from functools import partial

from holdfast.adapters.state.failures import LeaseHeldError
from holdfast.adapters.transports.base import Transport, expedite, runs_in_parallel
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.cluster import ClusterSpec, NodeTransport, node_transport
from holdfast.models.gate import GatePoll
from holdfast.models.restore import (
    CONTROL_PLANE_PHASES,
    ChangePending,
    ChangePhase,
    FailedRollback,
    PhaseState,
    RestorePlan,
    RestoreStep,
    StepRecord,
)
from holdfast.models.run import ErrorInfo, Progress, RunRecord
from holdfast.restore.approvals.approval import accept_approval, require_new_approval
from holdfast.restore.execution.final_check import has_final_check, poll_final_check
from holdfast.restore.execution.gate import Gate, admit_batch
from holdfast.restore.execution.rancher_steps import RancherSteps
from holdfast.restore.execution.rules.agreement import check_agreement
from holdfast.restore.execution.snapshot_check import check_snapshot_after
from holdfast.restore.execution.steps import WAIT_WINDOW, NodeFailure, StepRunner, step_error
from holdfast.restore.inspection.serving import SERVING_CHECK, poll_serving_check
from holdfast.restore.objects.steps import ObjectSteps
from holdfast.restore.outcomes.rules.restore_advice import STEP_LABEL
from holdfast.restore.records.journal import ALL_NODES, Journal
from holdfast.restore.records.plan_format import require_current_format
from holdfast.restore.records.rollback import is_step_finished, steps_to_undo
from holdfast.restore.records.run_state import (
    enter_phase,
    find_record,
    load_plan,
    past_no_return_error,
    record_lost_error,
    require_ownership,
    require_permission_to_start,
)
from holdfast.restore.records.step_states import past_no_return
from holdfast.restore.workloads.later_merged_snapshot import plan_in_effect
from holdfast.runs.rules.lost_nodes import unreachable_nodes
from holdfast.runs.run_spec import spec_of_run
from holdfast.runs.services import Services

# The name of the pending step while the run waits for a backup to release the lease.
WAITING_FOR_BACKUP = "backup-at-work"
_BACKUP_POLL_S = 15
# The phases into which each phase runs ahead, and how often a phase is polled then before its own execution takes over.
_AHEAD: dict[ChangePhase, tuple[ChangePhase, ...]] = {
    "Shutdown": ("Restore", "RestartCluster"),
    "Restore": ("RestartCluster",),
}
_POLLS_AHEAD = 4


def advance(services: Services, state: PhaseState, *, run_ahead: bool = False) -> PhaseState:
    """Start or poll the steps of a phase once. With `run_ahead`, begin the next phases if this one is done.

    If a step fails, raises PermanentError with the step's error code. Raises `approval_missing` or
    `approval_of_other_plan` if this plan is not approved, and RefusedError `past_no_return` if it is too late to roll
    back. Also raises the same errors as `Gate.check` and `poll_final_check`.
    """
    run = state.run
    record = find_record(services, run.cluster_id, run.run_id)
    if record is None:
        raise record_lost_error(run.cluster_id, run.run_id)
    spec = spec_of_run(services, run, record)
    approved, journal = load_plan(services, run, record), Journal(services, run)
    plan = plan_in_effect(approved, journal)
    steps = steps_to_undo(plan, journal) if state.phase == "Rollback" else plan.steps_of(state.phase)
    require_ownership(services, run, record)
    if state.phase == "Rollback":
        require_new_approval(record)
        _refuse_past_no_return(services, record, plan, journal)
    else:
        require_permission_to_start(services, run, record)
        require_current_format(services, approved, journal)
        accept_approval(services, run, approved, state.approval, record)
    phase_name = "Restore" if plan.objects and state.phase in CONTROL_PLANE_PHASES else state.phase
    progress = _progress(phase_name, steps, journal)
    ahead = _AHEAD.get(state.phase, ()) if run_ahead and not (plan.objects or plan.rancher) else ()
    if record.progress.phase in ahead and progress.done == progress.total:
        # An earlier call ran past this phase. Hand over, so that later steps do not use up this call's retries.
        progress, ahead = record.progress, ()
    before = _with_node_progress(progress, state.pending)
    try:
        enter_phase(services, run, before)
    except LeaseHeldError as error:
        if journal.marks or not _is_backup(services, run.cluster_id, error.owner):
            raise
        return _wait_for_backup(services, state)
    failed_rollbacks, gate_poll = state.given_up, None
    if plan.objects:
        admit = partial(admit_batch, services, run, plan, journal)
        objects = ObjectSteps(services, state, plan.objects, journal, plan.manifest_sha256, before_batch=admit)
        pending = objects.advance(spec, steps)
    elif plan.rancher:
        nodes = node_transport(spec.transport)  # only for the gate
        with closing(services.nodes(nodes)) if nodes else nullcontext() as gate_transport:
            gate = Gate(services, gate_transport, spec, run, record, plan, journal, state.gate)
            pending = RancherSteps(services, spec, state, plan.rancher, journal, gate, plan.allowed).advance(steps)
        gate_poll = gate.poll
    else:
        with closing(expedite(services.nodes(_planned_transport(spec, plan)))) as transport:
            gate = Gate(services, transport, spec, run, record, plan, journal, state.gate)
            phase = _Phase(services, transport, state, plan, journal, gate)
            pending = phase.roll_back(steps) if state.phase == "Rollback" else phase.run_steps(steps)
            can_block = plan.transport == "ssh" or runs_in_parallel(transport)  # otherwise there is no time to gain
            if pending is None and can_block:
                phase.run_ahead(ahead)
            failed_rollbacks, gate_poll = phase.failed_rollbacks, gate.poll
            if pending is None and state.phase == "Finished" and has_final_check(plan):
                pending, gate_poll = _poll_last_checks(services, transport, spec, state, plan, journal)
    after = _with_node_progress(progress, pending)
    if pending and after != before and (after.progress_lines or after.away or before.away or gate_poll or state.gate):
        with suppress(HoldfastError):  # a failed progress update must not fail the step
            services.runs.progress(run.cluster_id, run.run_id, after)
    changes = {"pending": pending, "poll_count": state.poll_count + 1, "given_up": failed_rollbacks, "gate": gate_poll}
    return state.model_copy(update=changes)


def _poll_last_checks(
    services: Services, transport: Transport, spec: ClusterSpec, state: PhaseState, plan: RestorePlan, journal: Journal
) -> tuple[ChangePending | None, GatePoll | None]:
    if state.pending and state.pending.step == SERVING_CHECK:
        return poll_serving_check(services, transport, plan, journal, state.pending), None
    pending, poll = poll_final_check(services, transport, spec, state, plan, journal)
    return pending or poll_serving_check(services, transport, plan, journal, None), poll


def _progress(phase: ChangePhase, steps: tuple[RestoreStep, ...], journal: Journal) -> Progress:
    done = sum(1 for step in steps if is_step_finished(journal, step, undo=phase == "Rollback"))
    return Progress(phase=phase, done=done, total=len(steps), unit="steps")


def _planned_transport(spec: ClusterSpec, plan: RestorePlan) -> NodeTransport:
    transport = node_transport(spec.transport)
    if transport is None or spec.transport.kind != plan.transport or plan.instances not in ({}, transport.instances):
        raise PermanentError(
            "cluster_changed",
            f"the transport of {spec.id} changed during the run, which was planned for {plan.transport}",
            hint=f"Apply the cluster file with the original transport, then: holdfast restore resume {plan.run_id}",
        )
    return transport


def _with_node_progress(progress: Progress, pending: ChangePending | None) -> Progress:
    """Add the nodes' progress messages, and note which nodes are unreachable."""
    if pending is None:
        return progress
    changes = {"step": pending.step, "progress_lines": pending.progress_lines, "away": unreachable_nodes(pending.steps)}
    return progress.model_copy(update=changes)


def _is_backup(services: Services, cluster_id: str, run_id: str) -> bool:
    """Return whether a run is a backup. A run that has no record yet counts as a backup until the next poll."""
    try:
        return services.runs.get(cluster_id, run_id).job == "backup"
    except PermanentError as error:
        if error.code != "run_unknown":
            raise
        return True


def _wait_for_backup(services: Services, state: PhaseState) -> PhaseState:
    """Wait for a backup that acquired the lease while this run was awaiting approval.

    The run never waits for another restore or replacement, because their changes could invalidate the approved plan.
    """
    since = state.pending.since if state.pending else services.clock()
    waiting = ChangePending(step=WAITING_FOR_BACKUP, wait_s=_BACKUP_POLL_S, since=since, steps=())
    return state.model_copy(update={"pending": waiting})


def _refuse_past_no_return(services: Services, record: RunRecord, plan: RestorePlan, journal: Journal) -> None:
    """Raise RefusedError `past_no_return` if an irreversible step began after the Failed state chose to roll back.

    If the rollback has already begun, this does not raise. A superseded execution may have recorded such a step as
    started since then, but it fails its ownership check before it runs the step's script.
    """
    if past_no_return(plan, journal) and not journal.rollback_started:
        raise past_no_return_error(services, record, plan, journal)


class _Phase:
    def __init__(
        self,
        services: Services,
        transport: Transport,
        state: PhaseState,
        plan: RestorePlan,
        journal: Journal,
        gate: Gate,
    ) -> None:
        self._services, self._transport, self._state = services, transport, state
        self._plan, self._journal, self._gate = plan, journal, gate
        self._wait_until = services.clock() + WAIT_WINDOW
        self.failed_rollbacks = state.given_up

    def run_steps(self, steps: tuple[RestoreStep, ...]) -> ChangePending | None:
        """Run the steps in order. The first failure ends the phase."""
        for step in steps:
            if is_step_finished(self._journal, step, undo=False):
                continue
            if not self._pending(step) and (waiting := self._gate.check(step)):
                return waiting
            runner = self._runner(step)
            pending = runner.advance(self._pending(step))
            if runner.failed:
                check_snapshot_after(self._services, self._plan, (each.error for each in runner.failed))
                raise step_error(step, runner.failed, STEP_LABEL)
            if pending:
                return pending
            self._check_agreement(step)
        return None

    def run_ahead(self, phases: tuple[ChangePhase, ...]) -> None:
        """Run the steps of later phases, until one takes long, a node is unreachable, or the gate has to poll."""
        for phase in phases:
            steps = self._plan.steps_of(phase)
            progress = _progress(phase, steps, self._journal)
            if progress.done == progress.total:
                continue
            if any(map(self._gate.needs_nodes, steps)):
                return
            require_ownership(self._services, self._state.run)
            enter_phase(self._services, self._state.run, progress)
            for _ in range(_POLLS_AHEAD):
                pending = self.run_steps(steps)
                if pending is None or any(each.misses for each in pending.steps):
                    break
                self._state = self._state.model_copy(update={"pending": pending})
            if pending:
                return

    def roll_back(self, steps: tuple[RestoreStep, ...]) -> ChangePending | None:
        """Roll back each step on as many nodes as possible, then raise if any node failed."""
        for step in steps:
            runner = self._runner(step, undo=True)
            runner.skipped_nodes = self._skipped_nodes(step)
            pending = runner.advance(self._pending(step))
            self.failed_rollbacks += tuple(
                FailedRollback(step=step.name, node=each.node, error=ErrorInfo.of(each.error)) for each in runner.failed
            )
            if pending:
                return pending
        if self.failed_rollbacks:
            first = self.failed_rollbacks[0]
            failed = [
                NodeFailure(each.node, _as_exception(each.error))
                for each in self.failed_rollbacks
                if each.step == first.step
            ]
            raise step_error(self._plan.step(first.step), failed, f"rolling back {STEP_LABEL}")
        return None

    def _skipped_nodes(self, step: RestoreStep) -> frozenset[str]:
        """Return the nodes to skip: those that failed to undo this step, and those already found to be unreachable."""
        unreachable = (each.node for each in self.failed_rollbacks if each.error.code == "node_unreachable")
        return frozenset((*unreachable, *(each.node for each in self.failed_rollbacks if each.step == step.name)))

    def _runner(self, step: RestoreStep, *, undo: bool = False) -> StepRunner:
        return StepRunner(
            self._services,
            self._transport,
            self._state.run,
            self._plan,
            self._journal,
            step,
            undo=undo,
            poll_count=self._state.poll_count,
            wait_until=self._wait_until,
        )

    def _pending(self, step: RestoreStep) -> ChangePending | None:
        pending = self._state.pending
        return pending if pending and pending.step == step.name else None

    def _check_agreement(self, step: RestoreStep) -> None:
        """Compare the nodes' reports with each other and with the backup."""
        if self._journal.is_agreed(step):
            return
        now = self._services.clock()
        attempt = self._journal.agreement_attempt(step)
        record = StepRecord(step=step.name, node=ALL_NODES, attempt=attempt, status="done", at=now, started_at=now)
        try:
            for name in step.agree:
                check_agreement(name, step, self._journal.reports(step), self._plan)
        except HoldfastError as error:
            self._journal.append(record.model_copy(update={"status": "failed", "error": ErrorInfo.of(error)}))
            raise
        self._journal.append(record)


def _as_exception(error: ErrorInfo) -> HoldfastError:
    return PermanentError(error.code, error.message, hint=error.hint)

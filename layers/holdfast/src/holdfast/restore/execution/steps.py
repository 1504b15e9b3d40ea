"""Poll one step of a plan: start its script on the nodes that need it, and record each node's result."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta

from pydantic import BaseModel, SecretStr

from holdfast import distributions
from holdfast.adapters.storage.base import UrlSettings
from holdfast.adapters.transports.base import Transport, runs_in_parallel
from holdfast.adapters.transports.steps import assignments
from holdfast.backup.node_snapshot import URL_LIFETIME_S
from holdfast.backup.urls import script_variables
from holdfast.common import node_scripts as node
from holdfast.common.naming import step_key
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.command import Command, CommandResult
from holdfast.models.node import NodeStep
from holdfast.models.restore import ChangePending, ChangeRun, RestorePlan, RestoreStep, StepRecord
from holdfast.models.run import ErrorInfo
from holdfast.restore.approvals.rules.preparation import is_urgent
from holdfast.restore.records.journal import Journal, Status
from holdfast.restore.records.run_state import require_ownership, require_permission_to_start
from holdfast.runs.nodes.node_steps import MAX_ATTEMPTS, PollResult, new_step, parse_step_report, poll_steps
from holdfast.runs.rules.waiting import MIN_WAIT_S, wait_in_restore
from holdfast.runs.services import Services

# A poll waits up to POLL_WAIT_S in total for running scripts, and then leaves the waiting to the state machine. One
# Lambda invocation may run many steps before its five-minute timeout, so polls wait only during the invocation's first
# minute.
POLL_WAIT_S = 10
WAIT_WINDOW = timedelta(minutes=1)
# In the report of a node that a step has gone on without: why.
SKIPPED = "skipped"
_OPTIONAL_MISSES = 2
_NEVER = datetime.min.replace(tzinfo=UTC)


@dataclass(frozen=True)
class NodeFailure:
    node: str
    error: HoldfastError


@dataclass
class StepRunner:
    """One step on all its nodes, except those in `skipped_nodes`.

    With `undo`, the step is rolled back. The undo script gets the same variables, but runs under its own step key.
    `poll_count` counts the execution's earlier polls. After `wait_until`, polls no longer wait for scripts.
    """

    services: Services
    transport: Transport
    run: ChangeRun
    plan: RestorePlan
    journal: Journal
    step: RestoreStep
    undo: bool = False
    poll_count: int = 0
    failed: list[NodeFailure] = field(default_factory=list)
    skipped_nodes: frozenset[str] = frozenset()
    wait_until: datetime = _NEVER

    @property
    def script(self) -> str:
        return self.step.undo if self.undo else self.step.script

    def remaining_nodes(self) -> tuple[str, ...]:
        """Return the nodes on which the step is not done. For a sequential step, return only the next node."""
        if self.undo:
            nodes = [each.node for each in self.step.commands]
            remaining = [each for each in nodes if self.journal.was_started(self.step, each)]
            return tuple(each for each in remaining if not self.journal.is_undone(self.step, each))
        remaining = [each.node for each in self.step.commands if not self.journal.is_done(self.step, each.node)]
        return tuple(remaining[:1] if self.step.one_by_one else remaining)

    def advance(self, pending: ChangePending | None) -> ChangePending | None:
        """Continue from the previous poll's `pending`. Return None when every node is done or in `failed`.

        As long as scripts keep finishing, this polls again immediately. It then makes one blocking poll for the scripts
        that are still running, because most scripts finish sooner than the next function invocation would start.
        """
        polled_keys: set[str] = set()
        while nodes := tuple(each for each in self.remaining_nodes() if each not in self._excluded_nodes()):
            now = self.services.clock()
            since = pending.since if pending else now
            steps = self._steps(nodes, pending, now)
            delays_no_start = runs_in_parallel(self.transport) or polled_keys.issuperset(each.key for each in steps)
            may_wait = now < self.wait_until and delays_no_start
            command_of = self._blocking_commands(now) if may_wait else self._command
            polled = poll_steps(self.transport, steps, command_of, now, clock=self.services.clock)
            retries = [
                step
                for node_name, result in polled.done.items()
                if (step := self._record_result(_step_on(steps, node_name), result))
            ]
            self._give_up_on_optional(polled)
            retries += [
                step
                for node_name, error in polled.failed.items()
                if (step := self._record_failure(_step_on(steps, node_name), error))
            ]
            waiting = (*polled.waiting, *retries)
            # A script that was only started gets a second, blocking poll. Steps with a handle do not: they run through
            # Systems Manager, where a poll blocks only if it is parallel.
            just_started = not may_wait and any(
                not step.handle and step.key not in polled_keys
                for step in (_step_on(steps, each) for each in polled.running)
            )
            polled_keys |= {each.key for each in steps}
            # Reset the polling interval for every round.
            since = now if retries and self.step.rounds else since
            progress_lines = {each: running.last_line for each, running in polled.running.items() if running.last_line}
            pending = self._pending(waiting, since, now, progress_lines)
            if waiting and not polled.done and not just_started:
                return pending
        return None

    def _is_optional(self, node_name: str) -> bool:
        return any(each.is_optional for each in self.step.commands if each.node == node_name)

    def _give_up_on_optional(self, polled: PollResult) -> None:
        for step in [each for each in polled.waiting if each.node in polled.missed and self._is_optional(each.node)]:
            if step.misses >= _OPTIONAL_MISSES:
                polled.waiting.remove(step)
                polled.failed[step.node] = polled.missed[step.node]

    def _blocking_commands(self, started_at: datetime) -> Callable[[str], Command]:
        """Return a function that builds each node's command for a blocking poll.

        All nodes together wait at most POLL_WAIT_S, so that an unreachable node is detected promptly.
        """

        def command(node_name: str) -> Command:
            elapsed_s = int((self.services.clock() - started_at).total_seconds())
            return replace(self._command(node_name), poll_wait_s=max(0, POLL_WAIT_S - elapsed_s))

        return command

    def _excluded_nodes(self) -> set[str]:
        return {each.node for each in self.failed} | self.skipped_nodes

    def _pending(
        self, steps: tuple[NodeStep, ...], since: datetime, now: datetime, progress_lines: dict[str, str]
    ) -> ChangePending:
        # The time that this poll has blocked counts towards the interval.
        blocked_s = max(0, int((self.services.clock() - now).total_seconds()))
        wait = max(MIN_WAIT_S, wait_in_restore((now - since).total_seconds(), self.poll_count) - blocked_s)
        return ChangePending(step=self.step.name, wait_s=wait, since=since, steps=steps, progress_lines=progress_lines)

    def _steps(self, nodes: tuple[str, ...], pending: ChangePending | None, now: datetime) -> tuple[NodeStep, ...]:
        in_progress = {each.node: each for each in pending.steps} if pending else {}
        return tuple(in_progress.get(each) or self._begin_attempt(each, now) for each in nodes)

    def _begin_attempt(self, node_name: str, now: datetime) -> NodeStep:
        attempt = self._attempt(node_name)
        node_step = new_step(node_name, self.run.run_id, self._phase, self.step.name, now, attempt=attempt)
        node_step = node_step.model_copy(update={"replaces": self._previous_key(node_name, attempt)})
        # One poll may run many steps, and the run may be aborted or taken over meanwhile.
        (require_ownership if self.undo else require_permission_to_start)(self.services, self.run)
        # Write the "started" record before the script runs. Any reader of that record must assume that the script ran.
        self.journal.append(self._record(node_step, "started", now))
        if self.step.no_return:
            # Check ownership again after writing the "started" record. An execution that took over before the
            # record was written may already be rolling back.
            require_ownership(self.services, self.run)
        return node_step

    def _previous_key(self, node_name: str, attempt: int) -> str | None:
        """Return the key of this step's previous script on the node."""
        if attempt > 1:
            return step_key(self.run.run_id, self._phase, self.step.name, attempt - 1)
        if not self.undo:
            return None
        return step_key(
            self.run.run_id, self.step.phase, self.step.name, self.journal.last_attempt(self.step, node_name)
        )

    @property
    def _phase(self) -> str:
        return "rollback" if self.undo else self.step.phase

    def _attempt(self, node_name: str) -> int:
        journal, name = self.journal, self.step.name
        return journal.undo_attempt(name, node_name) if self.undo else journal.attempt(name, node_name)

    def _command(self, node_name: str) -> Command:
        return step_command(self.services, self.plan, self.step, node_name, self._values(node_name), undo=self.undo)

    def _values(self, node_name: str) -> dict[str, str]:
        values = next(each.values for each in self.step.commands if each.node == node_name)
        if not self.step.rounds:
            return values
        recorded = self.journal.next_values(self.step.name, node_name)
        return distribution_of(self.plan.driver).round_values(values | recorded)

    def _record_result(self, step: NodeStep, result: CommandResult) -> NodeStep | None:
        """Record the script's result. Return the next attempt, if there is one."""
        report_model: type[BaseModel] = distributions.REPORTS[self.script]
        try:
            report = parse_step_report(step.node, result, report_model)
        except HoldfastError as error:
            return self._record_failure(step, error, exit_code=result.exit_code)
        now = self.services.clock()
        report_data, values = report.model_dump(mode="json"), None
        if self.step.rounds and not self.undo:
            try:
                round_result = distribution_of(self.plan.driver).after_round(
                    self.step.rounds, self._values(step.node), report
                )
            except HoldfastError as error:
                return self._record_failure(step, error, exit_code=result.exit_code)
            report_data, values = round_result.report, round_result.values
        changes = {"report": report_data, "exit_code": result.exit_code, "next": values or {}}
        status: Status = "done" if values is None else "again"
        self.journal.append(self._record(step, status, now).model_copy(update=changes))
        return None if values is None else self._begin_attempt(step.node, now)

    def _record_failure(self, step: NodeStep, error: HoldfastError, *, exit_code: int | None = None) -> NodeStep | None:
        now = self.services.clock()
        changes = {"error": ErrorInfo.of(error), "exit_code": exit_code}
        self.journal.append(self._record(step, "failed", now).model_copy(update=changes))
        # Retry only errors that the script reported. If the node is unreachable, polling has already waited for it.
        tries = step.attempt - (self.journal.last_round(self.step.name, step.node) if self.step.rounds else 0)
        if isinstance(error, TransientError) and exit_code is not None and tries < MAX_ATTEMPTS:
            return self._begin_attempt(step.node, now)
        if self._is_optional(step.node):
            report = {SKIPPED: f"the step {self.step.name} left out {error.message}"}
            self.journal.append(self._record(step, "done", now).model_copy(update={"report": report}))
        else:
            self.failed.append(NodeFailure(step.node, error))
        return None

    def _record(self, step: NodeStep, status: Status, now: datetime) -> StepRecord:
        return StepRecord(
            step=self.step.name,
            node=step.node,
            attempt=step.attempt,
            undo=self.undo,
            status=status,
            at=now,
            started_at=step.since,
            command=assignments(self._values(step.node)) + node.runbook_script(self.script),
        )


def step_command(
    services: Services,
    plan: RestorePlan,
    step: RestoreStep,
    node_name: str,
    values: dict[str, str],
    *,
    undo: bool = False,
) -> Command:
    """Build a step's command for one node, with a new presigned URL if the step has a grant."""
    if undo:
        return Command(node.restore_script(step.undo), values, timeout_s=step.timeout_s)
    secrets: dict[str, SecretStr] = {}
    if step.grant:
        secrets, url_settings = _grant(services, plan, step, node_name)
        values = {**values, **script_variables(url_settings)}
    return Command(node.restore_script(step.script), values, secrets, step.timeout_s, is_urgent=is_urgent(plan, step))


def _grant(
    services: Services, plan: RestorePlan, step: RestoreStep, node_name: str
) -> tuple[dict[str, SecretStr], UrlSettings]:
    if step.grant == "snapshot":
        grants, key, name = services.grants, plan.snapshot_key, "snapshot_url"
    else:
        grants, key, name = services.secrets_grants, plan.bundle_keys[node_name], "bundle_url"
    return {name: grants.read_url(key, expires_s=URL_LIFETIME_S)}, grants.url_use(key)


def _step_on(steps: tuple[NodeStep, ...], node_name: str) -> NodeStep:
    return next(each for each in steps if each.node == node_name)


def step_error(step: RestoreStep, failed: list[NodeFailure], label: str) -> HoldfastError:
    """Return the phase's error, based on the step's first failure."""
    first = failed[0]
    others = ", ".join(each.node for each in failed[1:])
    text = f"{label} {step.name}: {first.error.message}" + (f"; it failed on {others} too" if others else "")
    family = type(first.error) if isinstance(first.error, PermanentError) else PermanentError
    return family(first.error.code, text, hint=first.error.hint, step=step.name)

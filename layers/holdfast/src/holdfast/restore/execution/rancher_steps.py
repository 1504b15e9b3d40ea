"""The steps of a restore that Rancher carries out: request it, follow it, and wait for the cluster's API.

The request's identifier is in the journal before the request is sent. A retry or a resumed run therefore finds its own
request in Rancher, and does not send a second one.
"""

import hashlib
from datetime import datetime
from functools import cached_property
from typing import Any

from holdfast.adapters.rancher.base import Rancher
from holdfast.adapters.rancher.conflicts import concurrent_request
from holdfast.adapters.rancher.models import ManagedCluster, Operation, Progress
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.rancher_restore import RancherPlan
from holdfast.models.restore import ChangePending, PhaseState, RestoreStep, StepRecord
from holdfast.models.restore_options import Allowance
from holdfast.models.run import ErrorInfo
from holdfast.models.text import sanitize
from holdfast.restore.approvals.rules.gate import why_not_sent_again
from holdfast.restore.execution.gate import Gate
from holdfast.restore.execution.rules.rancher_plan import (
    FOLLOW,
    RANCHER,
    RANCHER_FAILED,
    RECONNECT,
    RECONNECT_TIMEOUT_S,
    REQUEST,
    requested_at,
)
from holdfast.restore.rancher.rancher_cluster import rancher_access_of
from holdfast.restore.rancher.rancher_restore import choose_restore, identified, was_received
from holdfast.restore.rancher.rancher_work import (
    last_request,
    poll_operation,
    request_operation,
    require_progress,
    withdraw_if_overdue,
)
from holdfast.restore.records.journal import Journal, Status
from holdfast.restore.records.run_state import require_ownership, require_permission_to_start
from holdfast.runs.rules.waiting import wait_in_restore
from holdfast.runs.services import Services


def requested_work(records: tuple[StepRecord, ...]) -> Operation | None:
    """Return the restore that a run has sent to Rancher, or was about to send."""
    reports = [each.report for each in records if each.step == REQUEST and each.report]
    return Operation.model_validate(reports[-1]) if reports else None


def final_progress(records: tuple[StepRecord, ...]) -> Progress | None:
    """Return Rancher's last report, if Rancher has ended the restore."""
    reports = [each.report for each in records if each.step == FOLLOW and each.report]
    return Progress.model_validate(reports[-1]) if reports else None


class RancherSteps:
    """One poll of a phase."""

    def __init__(
        self,
        services: Services,
        spec: ClusterSpec,
        state: PhaseState,
        plan: RancherPlan,
        journal: Journal,
        gate: Gate,
        allow: tuple[Allowance, ...] = (),
    ) -> None:
        self._services, self._spec, self._state = services, spec, state
        self._plan, self._journal, self._gate, self._allow = plan, journal, gate, allow
        self._cluster = ManagedCluster.model_validate(plan.cluster)

    def advance(self, steps: tuple[RestoreStep, ...]) -> ChangePending | None:
        """Poll the steps in order. Return None when all are done."""
        actions = {REQUEST: self._request, FOLLOW: self._follow, RECONNECT: self._reconnect}
        for step in steps:
            if not step.commands or self._journal.is_done(step, RANCHER):
                continue
            try:
                pending = actions[step.name](step)
            except PermanentError as error:
                if self._journal.was_started(step, RANCHER) and error.code != RANCHER_FAILED:
                    self._record(step, "failed", error=error)
                raise
            if pending:
                return pending
        return None

    @cached_property
    def _rancher(self) -> Rancher:
        access, rancher_id = rancher_access_of(self._services, self._spec)
        if (access.server, rancher_id) != (self._plan.url, self._cluster.id):
            raise PermanentError(
                "cluster_changed",
                f"the credentials of {self._spec.id} now lead to {rancher_id} of {access.server}, but the run was "
                f"planned for {self._cluster.id} of {self._plan.url}",
                hint="Store the original credentials again, or start a new run.",
            )
        return self._services.rancher(access)

    def _request(self, step: RestoreStep) -> ChangePending | None:
        services, rancher, cluster, run = self._services, self._rancher, self._cluster, self._state.run
        records = self._journal.records()
        earlier = requested_work(records)
        if earlier and was_received(rancher, cluster, earlier):
            self._record(step, "done", earlier.model_dump())
            return None
        last_seen = Operation.model_validate(self._plan.last_request) if self._plan.last_request else None
        if last_request(rancher, cluster, "restore") != last_seen:
            raise concurrent_request(cluster.name)
        if (first_at := requested_at(records)) and (reason := why_not_sent_again(first_at, services.clock())):
            raise self._gate.outdated_error(reason)
        watch_command = f"holdfast rancher watch {run.cluster_id}"
        choice = choose_restore(
            rancher, cluster, self._plan.request, services.clock(), watch_command=watch_command, allow=self._allow
        )
        if choice.snapshot.name != self._plan.request.snapshot:  # a part of a name matches too
            text = f"Rancher no longer has the snapshot {self._plan.request.snapshot}"
            raise PermanentError("rancher_snapshot_unfit", text, hint="Start a new run with another snapshot.")
        name = f"holdfast-{hashlib.sha256(run.run_id.encode()).hexdigest()[:16]}"
        work = identified(rancher, cluster, choice, name)
        if waiting := self._gate.check(step):
            return waiting
        require_permission_to_start(services, run)
        self._record(step, "started", work.model_dump())
        require_ownership(services, run)
        self._record(step, "done", request_operation(rancher, cluster, work, last_seen=last_seen).model_dump())
        return None

    def _follow(self, step: RestoreStep) -> ChangePending | None:
        work = requested_work(self._journal.records_of({REQUEST}))
        if work is None:
            raise ValueError("the restore was never requested")
        self._record(step, "started")
        now, before = self._services.clock(), self._pending(step)
        last = Progress(phase=before.rancher_phase if before else "", state="waiting")
        progress = poll_operation(self._rancher, self._cluster, work, last)
        since = before.since if before and progress.phase == last.phase else now
        progress = withdraw_if_overdue(self._rancher, self._cluster, work, progress, now - since)
        if progress.state == "succeeded":
            self._record(step, "done", progress.model_dump())
            return None
        if progress.state == "failed":
            text = f"Rancher reports that the restore failed: {progress.words or progress.phase}"
            error = PermanentError(RANCHER_FAILED, text if progress.phase else progress.words)
            self._record(step, "failed", progress.model_dump(), error)
            raise error
        require_progress(self._rancher, self._cluster, work, progress, now - since)
        line = (progress.phase or "not started") + (f": {progress.words}" if progress.words else "")
        return self._wait(step, since, line, progress.phase)

    def _reconnect(self, step: RestoreStep) -> ChangePending | None:
        self._record(step, "started")
        now, before, rancher = self._services.clock(), self._pending(step), self._rancher
        try:
            rancher.etcd_nodes(self._cluster.id)
        except HoldfastError as error:
            since = before.since if before else now
            if (now - since).total_seconds() <= RECONNECT_TIMEOUT_S:
                return self._wait(step, since, error.message)
            raise PermanentError(
                "rancher_phase_stuck",
                f"Rancher finished the restore, but the cluster's API is still unreachable after "
                f"{RECONNECT_TIMEOUT_S // 60} minutes: {error.message}",
                hint="Check the pod cattle-cluster-agent in the cluster's namespace cattle-system.",
            ) from None
        self._record(step, "done")
        return None

    def _pending(self, step: RestoreStep) -> ChangePending | None:
        pending = self._state.pending
        return pending if pending and pending.step == step.name else None

    def _wait(self, step: RestoreStep, since: datetime, line: str, phase: str = "") -> ChangePending:
        wait_s = wait_in_restore((self._services.clock() - since).total_seconds(), self._state.poll_count)
        progress_lines = {RANCHER: sanitize(line)}
        return ChangePending(
            step=step.name, wait_s=wait_s, since=since, steps=(), progress_lines=progress_lines, rancher_phase=phase
        )

    def _record(
        self,
        step: RestoreStep,
        status: Status,
        report: dict[str, Any] | None = None,
        error: HoldfastError | None = None,
    ) -> None:
        now, attempt = self._services.clock(), self._journal.attempt(step.name, RANCHER)
        self._journal.append(
            StepRecord(
                step=step.name,
                node=RANCHER,
                attempt=attempt,
                status=status,
                at=now,
                started_at=now,
                report=report or {},
                error=ErrorInfo.of(error) if error else None,
            )
        )

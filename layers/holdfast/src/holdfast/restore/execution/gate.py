"""The gate before a run's steps: gather the facts, ask restore/approvals/rules/gate.py, and act on its verdict.

The nodes are queried once for each start, resume or redrive: after the download, while the cluster is still up. The
hash of `gate.json` in the run's record shows that this has happened, and `take_over` removes it. From then on, the gate
reads only the stored facts, at the point of no return. After an immediate approval, the nodes confirm the plan's
surveys instead of repeating them; everything else is asked as usual.
"""

import hashlib
import logging
from dataclasses import replace
from datetime import datetime
from functools import cached_property

from holdfast.adapters.transports.base import Transport
from holdfast.backup.preflight.abandoned import with_abandoned
from holdfast.distributions import distribution_of
from holdfast.distributions.base import Distribution
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import EndpointFailure
from holdfast.models.gate import Assumptions, Clearance, Datastore, GatePoll
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import BackupPlan
from holdfast.models.restore import ChangePending, ChangeRun, RestorePlan, RestoreStep
from holdfast.models.run import BackupState, Pending, RunRecord
from holdfast.restore.approvals.rules.gate import (
    MAX_UNSAVED,
    GateFacts,
    Verdict,
    can_save_files,
    decide,
    nodes_with_other_authority,
    replaces_files,
    rewinds_data,
    why_source_is_outdated,
)
from holdfast.restore.execution import gate_keys
from holdfast.restore.outcomes.rules.restore_advice import PLAN_OUTDATED, rerun_command
from holdfast.restore.records.gate_facts import (
    gather_facts,
    inspect_unless_down,
    inspection_of,
    one_cluster,
    stage_of,
)
from holdfast.restore.records.history import backup_revision, record_dropped, record_restore
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.kept_surveys import KeptSurveys, find_surveys
from holdfast.restore.records.rollback import is_step_finished
from holdfast.restore.records.run_state import (
    GATE,
    aborted_error,
    commit,
    put_with_hash,
    require_ownership,
    require_permission_to_start,
)
from holdfast.restore.records.step_states import changing_steps, past_no_return
from holdfast.restore.source import emergency
from holdfast.restore.source.rules.kept_answers import is_approved_at_once
from holdfast.restore.workloads.later_merged_snapshot import is_loadable, last_merged_backup, merge_again
from holdfast.restore.workloads.merged_snapshot import TIME_LIMIT
from holdfast.runs.nodes.node_facts import RECHECK, NodeReports, recheck_members
from holdfast.runs.services import Services

# The names of the pending step while the gate queries the nodes, and while it takes an emergency backup.
INSPECTING, BACKING_UP = "gate-inspection", "gate-backup"
RETRY_S = 10
_UNTOUCHED = ("new", "prepared")
_LOG = logging.getLogger(__name__)


def query_id(run: ChangeRun, now: datetime) -> str:
    """Return a new value for `GatePoll.query`."""
    return hashlib.sha256(f"{run.execution} {now.isoformat()}".encode()).hexdigest()[:12]


def outdated_plan_error(plan: RestorePlan, reason: str) -> RefusedError:
    """`reason` continues a sentence whose subject is the cluster."""
    hint = f"Plan again for the cluster as it is now: {rerun_command(plan)}"
    return RefusedError(PLAN_OUTDATED, f"{plan.cluster_id} {reason}", hint=hint)


def admit_batch(services: Services, run: ChangeRun, plan: RestorePlan, journal: Journal, step: RestoreStep) -> None:
    """Let a batch of an object restore pass unless the run is aborted. Each write checks its own object's version."""
    require_permission_to_start(services, run)
    if step.no_return and not past_no_return(plan, journal):
        commit(services, run)


class Gate:
    """The gate during one poll of a phase. `poll` is its state from the previous poll, and for the next.

    `transport` is None if Rancher restores a cluster whose nodes Holdfast cannot query. Only stored facts count then.
    """

    def __init__(
        self,
        services: Services,
        transport: Transport | None,
        spec: ClusterSpec,
        run: ChangeRun,
        record: RunRecord,
        plan: RestorePlan,
        journal: Journal,
        poll: GatePoll | None,
    ) -> None:
        self._services, self._transport, self._spec = services, transport, spec
        self._run, self._record, self._plan, self._journal = run, record, plan, journal
        self.poll, self._began_at = poll, services.clock()
        # A clearance that no step followed may be old: the function died, and its retry can take hours.
        self._is_cleared = GATE in record.bound and stage_of(plan, journal) not in _UNTOUCHED

    def check(self, step: RestoreStep) -> ChangePending | None:
        """Return None if the step may start, or what the gate is waiting for.

        Raises PermanentError `run_aborted`, and RefusedError `plan_outdated` or `no_emergency_snapshot`.
        """
        if not self._can_destroy_data() or (self._is_cleared and not step.no_return):
            return None
        if not is_loadable(self._plan, self._journal, self._record):
            raise self.outdated_error("was backed up again for this run, but the table has no record of the result")
        if self.needs_nodes(step) and (pending := self._inspect()):
            return pending
        facts = gather_facts(self._services, self._plan, self._journal, self._record)
        self._enforce(facts)
        if step.no_return and facts.stage != "irreversible":
            commit(self._services, self._run)
            if rewinds_data(self._plan):
                record_restore(self._services, self._plan, facts.history)
        return None

    def needs_nodes(self, step: RestoreStep) -> bool:
        """Return whether the nodes must be queried before this step."""
        if self._is_cleared or step not in changing_steps(self._plan) or not self._can_destroy_data():
            return False
        # A replacement that has removed its member changes the cluster by design, and discards no writes.
        if past_no_return(self._plan, self._journal) and not rewinds_data(self._plan):
            return False
        return self._transport is not None and self._plan.assumes is not None

    @property
    def _nodes(self) -> Transport:
        if self._transport is None:
            raise ValueError("the gate has no transport")
        return self._transport

    @cached_property
    def _kept(self) -> KeptSurveys:
        return find_surveys(self._services, self._run, self._record)

    def _can_destroy_data(self) -> bool:
        steps = (step for step in self._plan.steps if step.no_return)
        return not all(is_step_finished(self._journal, step, undo=False) for step in steps)

    def _enforce(self, facts: GateFacts) -> Verdict:
        verdict = decide(self._plan, facts)
        _LOG.info("the gate's verdict is %s", verdict.action)
        if verdict.action == "abort":
            raise aborted_error()
        if verdict.action == "refuse":
            raise self.outdated_error(verdict.reason)
        return verdict

    def outdated_error(self, reason: str) -> RefusedError:
        return outdated_plan_error(self._plan, reason)

    def _inspect(self) -> ChangePending | None:
        services, now = self._services, self._services.clock()
        poll = self.poll or GatePoll(since=now)
        if poll.backup:
            return self._poll_backup(poll, poll.backup)
        query = poll.query or query_id(self._run, now)
        answer = self._query_nodes(f"{self._run.run_id}.{query}", poll.nodes)
        if isinstance(answer, Pending):
            return self._wait(poll.model_copy(update={"query": query, "nodes": answer}), answer.wait_s)
        reports, differences = answer
        if not past_no_return(self._plan, self._journal):  # from then on, the newest restore is this one
            reports = with_abandoned(services.reader, self._spec, reports)
        assumed = (self._plan.assumes or Assumptions()).datastore
        seen = inspection_of(services.reader, self._plan, self._journal, reports, assumed, now - poll.since)
        seen = replace(
            seen,
            lost_keys=differences.lost_keys,
            changed_logs=differences.changed_logs,
            working_peers=differences.working_peers,
            refilled=differences.refilled,
            rekeyed=nodes_with_other_authority(self._kept.authorities, reports.surveys),
            has_files_to_save=emergency.has_separate_files(self._plan) and can_save_files(self._plan, reports.surveys),
        )
        resuming = past_no_return(self._plan, self._journal)  # any other run was judged when it was resumed
        facts = gather_facts(services, self._plan, self._journal, self._record, resuming=resuming, inspection=seen)
        verdict = self._enforce(facts)
        if verdict.action == "wait":
            return self._wait(GatePoll(since=poll.since), RETRY_S)
        record_dropped(services, self._plan, facts.copies)
        poll = GatePoll(since=poll.since, datastore=seen.datastore, needs_backup=verdict.action == "back up")
        if verdict.action == "proceed":
            self._clear(poll, verdict.reason)
            return None
        return self._begin_backup(poll, reports, assumed)

    def _query_nodes(self, query: str, pending: Pending | None) -> Pending | tuple[NodeReports, gate_keys.Differences]:
        """Poll once."""
        driver, clock = distribution_of(self._spec.driver).for_cluster(self._spec), self._services.clock
        assumes = self._plan.assumes or Assumptions()
        if pending is None or pending.stage != gate_keys.STAGE:
            reports = self._query_members(driver, query, pending)
            if isinstance(reports, Pending):
                return reports
            if not (assumes.encryption_keys or ((assumes.wal_sums or assumes.without_log) and not reports.etcds)):
                return reports, gate_keys.Differences()
            pending = gate_keys.begin_key_query(reports, query, clock())
        answer = gate_keys.poll_key_query(
            self._nodes, driver, assumes.encryption_keys, pending, clock, assumes.wal_sums, assumes.without_log
        )
        if isinstance(answer, Pending):
            return answer
        return NodeReports(pending.surveys, pending.etcds, pending.failures, ()), gate_keys.Differences.of(answer)

    def _query_members(self, driver: Distribution, query: str, pending: Pending | None) -> Pending | NodeReports:
        """Poll once. Survey the nodes unless all of them confirm the plan's surveys."""
        services, run = self._services, self._run
        if pending and pending.stage != RECHECK:
            return inspect_unless_down(self._nodes, driver, query, pending, services.clock)
        reports = None
        if surveys := pending.surveys if pending else self._recent_surveys():
            reports = recheck_members(self._nodes, driver, query, surveys, run.started_at, pending, services.clock)
        return reports or inspect_unless_down(self._nodes, driver, query, None, services.clock)

    def _recent_surveys(self) -> tuple[NodeSurvey, ...]:
        """Return the plan's surveys, if it has only just been made and this is the run's first execution."""
        is_untouched = self._run.execution == self._run.run_id and stage_of(self._plan, self._journal) in _UNTOUCHED
        if is_untouched and is_approved_at_once(self._plan.made_at, self._services.clock()):
            return self._kept.surveys
        return ()

    def _begin_backup(self, poll: GatePoll, reports: NodeReports, assumed: Datastore | None) -> ChangePending | None:
        """Plan the backup. The next poll starts it, so that a retry of this one cannot start a second."""
        planned = emergency.later_plan(self._services, self._spec, one_cluster(reports, assumed), self._run)
        if planned is None and self._plan.emergency:
            planned = emergency.later_file_plan(self._services, self._run, self._plan.emergency)
        if not isinstance(planned, BackupPlan):
            self._without_backup(poll, planned)
            return None
        if replaces_files(self._plan):
            has_moved_files = stage_of(self._plan, self._journal) not in _UNTOUCHED
            planned = emergency.with_earlier_files(self._services, self._run, planned, has_moved_files=has_moved_files)
        state = emergency.begin_later(self._services, self._run, planned, self._plan)
        # Ids count seconds, and this one must be older than the record of the restore, which marks it as undone.
        return self._wait(poll.model_copy(update={"backup": state}), 1)

    def _poll_backup(self, poll: GatePoll, state: BackupState) -> ChangePending | None:
        try:
            state = emergency.poll_later(self._services, self._nodes, self._spec, self._run, state)
        except HoldfastError as error:
            if not emergency.is_final(error):
                raise
            emergency.abandon_later(self._services, state)
            if emergency.is_replayed(self._plan) and poll.datastore is None and emergency.is_damage(error):
                self._clear(poll, "is still down, and its database file is damaged")
            else:
                self._without_backup(poll, EndpointFailure.of("", error))
            return None
        if state.pending:
            return self._wait(poll.model_copy(update={"backup": state}), state.pending.wait_s)
        if not emergency.is_sealed(self._services, self._plan.cluster_id, state.run.backup_id):
            self._clear(poll, "is still down, and its database file is unchanged")
            return None
        if poll.datastore is None:  # only the copy of its file shows how far the cluster has got
            revision = backup_revision(self._services.reader, self._plan.cluster_id, state.run.backup_id)
            if reason := why_source_is_outdated(self._plan, revision):
                raise self.outdated_error(reason)
        if pending := self._keep_newer_pods(poll, state):
            return pending
        self._clear(poll, "was backed up again", state.run.backup_id)
        return None

    def _keep_newer_pods(self, poll: GatePoll, state: BackupState) -> ChangePending | None:
        """Have the nodes load a merged snapshot with the new backup, once per execution. Then the gate resumes."""
        run, backup = self._run, state.run.backup_id
        may_merge = not last_merged_backup(run, self._journal) and stage_of(self._plan, self._journal) == "prepared"
        if may_merge and merge_again(
            self._services, run, self._plan, self._journal, backup, self._began_at + TIME_LIMIT
        ):
            return self._wait(poll, 1)
        now = self._services.clock()
        # Merging takes time, so one more backup may follow. That one is not merged, which ends the cycle.
        if last_merged_backup(run, self._journal) == backup and now - state.run.started_at > MAX_UNSAVED:
            return self._wait(GatePoll(since=now), 1)
        return None

    def _without_backup(self, poll: GatePoll, failure: EndpointFailure | None) -> None:
        cause = f"{failure.code}: {failure.message}" if failure else "no member responds"
        if poll.needs_backup:
            raise RefusedError(
                "no_emergency_snapshot",
                f"{self._plan.cluster_id} has writes that are in no backup, and a new emergency backup failed: {cause}",
                hint="To accept losing them, start a new run with --allow no_emergency_snapshot.",
            )
        emergency.record_later_failure(self._services, self._run, failure.code if failure else "no_node_answers")
        self._clear(poll, f"could not be backed up ({cause})")

    def _wait(self, poll: GatePoll, seconds: int) -> ChangePending:
        self.poll = poll
        return ChangePending(step=BACKING_UP if poll.backup else INSPECTING, wait_s=seconds, since=poll.since, steps=())

    def _clear(self, poll: GatePoll, reason: str, backup: str | None = None) -> None:
        # The hash must not reach the record of an execution that has taken over meanwhile.
        require_ownership(self._services, self._run)
        clearance = Clearance(
            at=self._services.clock(),
            execution=self._run.execution,
            reason=f"{self._plan.cluster_id} {reason}",
            datastore=poll.datastore,
            emergency=backup,
        )
        put_with_hash(self._services, self._run, GATE, clearance.model_dump_json(indent=2).encode())
        self.poll, self._is_cleared = None, True

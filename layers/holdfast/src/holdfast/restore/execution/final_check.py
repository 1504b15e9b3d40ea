"""The last check of a cluster restore: query the members, and compare what they hold with the plan.

It is not a step of the plan, because a resumed run skips finished steps, and this check must run every time.

- etcd is compared with the restored snapshot before an API server starts. The run ends with a test of the API and the
  nodes.
- Success means that the cluster holds the restored data. At the end, also of a resumed run, the members must report the
  backup's UID for `kube-system` and at least the restored revision. If Rancher or `gkectl` did the restore, the outcome
  says that this was not checked.
"""

from collections.abc import Sequence

from holdfast.adapters.transports.base import Transport
from holdfast.distributions import distribution_of
from holdfast.errors import PermanentError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.gate import GatePoll
from holdfast.models.restore import ChangePending, PhaseState, RestorePlan, StepRecord
from holdfast.models.run import Pending
from holdfast.restore.approvals.rules.gate import rewinds_data
from holdfast.restore.execution.gate import RETRY_S, outdated_plan_error, query_id
from holdfast.restore.outcomes.rules.restored_data import judge_restored_data, serving_members, unconfirmed_facts
from holdfast.restore.records.journal import ALL_NODES, Journal
from holdfast.runs.nodes.node_facts import inspect_nodes
from holdfast.runs.services import Services

# The name of the check, in the run's progress and in its journal.
FINAL_CHECK = "final-check"


def has_final_check(plan: RestorePlan) -> bool:
    """Return whether the run ends with the check."""
    return rewinds_data(plan) and plan.assumes is not None and not _is_restored_by_vendor(plan)


def _is_restored_by_vendor(plan: RestorePlan) -> bool:
    return plan.rancher is not None or distribution_of(plan.driver).backs_up_externally


def poll_final_check(
    services: Services, transport: Transport, spec: ClusterSpec, state: PhaseState, plan: RestorePlan, journal: Journal
) -> tuple[ChangePending, GatePoll] | tuple[None, None]:
    """Poll once. Return what the check waits for and its state, or neither if the cluster holds the restored data.

    Raises RefusedError `plan_outdated` if it holds other data, and PermanentError `etcd_not_ready` if it is down.
    """
    run, now = state.run, services.clock()
    is_polling = state.pending is not None and state.pending.step == FINAL_CHECK
    poll = state.gate if state.gate and is_polling else GatePoll(since=now)
    query, driver = poll.query or query_id(run, now), distribution_of(spec.driver).for_cluster(spec)
    reports = inspect_nodes(
        transport, driver, f"{run.run_id}.{query}", poll.nodes, services.clock, contents=True, is_urgent=True
    )
    if isinstance(reports, Pending):
        return _wait(GatePoll(since=poll.since, query=query, nodes=reports), reports.wait_s)
    serving = serving_members(reports.etcds)
    verdict = judge_restored_data(plan, serving, restored_cluster_id(plan, journal), now - poll.since)
    if verdict.action == "wait":
        return _wait(GatePoll(since=poll.since), RETRY_S)
    if not serving:
        hint = f"Check the members: holdfast member status {spec.id}"
        raise PermanentError("etcd_not_ready", f"{spec.id} {verdict.reason}", hint=hint)
    if verdict.action == "refuse":
        raise outdated_plan_error(plan, verdict.reason)
    journal.append(
        StepRecord(
            step=FINAL_CHECK,
            node=ALL_NODES,
            attempt=1 + sum(mark.step == FINAL_CHECK for mark in journal),
            status="done",
            at=services.clock(),
            started_at=poll.since,
            report={
                "revisions": {each.node: each.status.revision for each in serving},
                "warnings": unconfirmed_facts(plan, serving),
            },
        )
    )
    return None, None


def final_check_warnings(plan: RestorePlan | None, records: Sequence[StepRecord]) -> tuple[str, ...]:
    """Return what the last check could not compare. `records` are oldest first."""
    if plan and rewinds_data(plan) and _is_restored_by_vendor(plan):
        return ("the vendor's tool reported success; Holdfast could not compare the cluster's identity and revision",)
    reports = [record.report for record in records if record.step == FINAL_CHECK]
    return tuple(reports[-1].get("warnings", ())) if reports else ()


def _wait(poll: GatePoll, seconds: int) -> tuple[ChangePending, GatePoll]:
    return ChangePending(step=FINAL_CHECK, wait_s=seconds, since=poll.since, steps=()), poll


def restored_cluster_id(plan: RestorePlan, journal: Journal, *, min_revision: int = 0) -> str:
    """Return etcd's cluster id when the members last agreed on it, or "" if they were below `min_revision` then."""
    steps = [step for step in plan.steps if "one-leader" in step.agree]
    reports = journal.reports(steps[-1]).values() if steps else ()
    reached = (report for report in reports if int(str(report.get("revision") or 0)) >= min_revision)
    return next((str(report.get("cluster_id", "")) for report in reached), "")

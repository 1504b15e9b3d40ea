"""Find out what is not serving: at the end of a restore, and for a diagnosis.

Like the final check, this is no step of the plan. It runs again in a resumed run, and never fails one.

A restore waits up to 30 seconds for the applications.
"""

from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import replace

from holdfast.adapters.transports.base import Transport, expedite
from holdfast.backup.rules.abandoned import parse_final_restores
from holdfast.catalogue.rules.restore_history import history_prefix
from holdfast.common import node_scripts as node
from holdfast.common.timeouts import TIMEOUT_MARGIN_S
from holdfast.distributions import planner_of
from holdfast.errors import HoldfastError
from holdfast.models.advice import Task, Urgency
from holdfast.models.applications import ServingFaults
from holdfast.models.cluster import ClusterSpec
from holdfast.models.command import Command
from holdfast.models.restore import ChangePending, RestorePlan, StepRecord
from holdfast.models.run import Pending
from holdfast.objects.rules.manifest import dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.approvals.rules.gate import restored_revision
from holdfast.restore.diagnosis.rules.workloads import cluster_state
from holdfast.restore.execution.rules.member_steps import api_server_variables
from holdfast.restore.inspection.observe import transport_of
from holdfast.restore.inspection.rules.cluster_keys import silent_workers
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.outcomes.rules.tasks import reported_sentences, stored_sentences
from holdfast.restore.records.journal import ALL_NODES, Journal
from holdfast.restore.workloads.rules.advice import serving_advice, with_serving_advice
from holdfast.runs.nodes.host_query import query_host
from holdfast.runs.nodes.node_steps import new_step, parse_step_report, poll_short_steps
from holdfast.runs.services import Services

# The name of the check, in the run's progress and in its journal.
SERVING_CHECK = "serving-check"
_WORKLOADS = ("deployments", "statefulsets", "daemonsets")
_AFTER_RESTORE_S, _IN_DIAGNOSIS_S = 28, 6
_AFTERMATH_S = 24 * 3600


def poll_serving_check(
    services: Services, transport: Transport, plan: RestorePlan, journal: Journal, pending: ChangePending | None
) -> ChangePending | None:
    """Poll once. Return None when the result is in the journal, or if the plan has no such check."""
    planner = planner_of(plan.driver)
    if not _may_have_workloads(plan) or (access := planner.api_access(plan)) is None:
        return None
    now = services.clock()
    attempt = sum(mark.node == ALL_NODES for mark in journal) + 1  # nodes keep the result of an earlier attempt
    step = new_step(access.node, plan.run_id, "Finished", SERVING_CHECK, now, attempt=attempt)
    pending = pending or ChangePending(step=SERVING_CHECK, wait_s=1, since=now, steps=(step,))
    command = _command(access.values, restored_revision(plan), _AFTER_RESTORE_S)
    polled = poll_short_steps(transport, pending.steps, lambda _: command, services.clock, wait_for_node=False)
    if polled.waiting:
        return pending.model_copy(update={"steps": tuple(polled.waiting)})
    try:
        if polled.failed:
            raise polled.failed[access.node]
        faults = parse_step_report(access.node, polled.done[access.node], ServingFaults)
        warnings = list(serving_advice(faults, planner.kubelet_restart(), _never_ready(services, plan, faults)))
        report = stored_sentences(warnings) | {"silent": faults.silent.count}
    except HoldfastError as error:
        report = stored_sentences([_not_checked(error.message)])
    record = StepRecord(
        step=SERVING_CHECK,
        node=ALL_NODES,
        attempt=attempt,
        status="done",
        at=services.clock(),
        started_at=pending.since,
        report=report,
    )
    journal.append(record)
    return None


def serving_warnings(plan: RestorePlan | None, records: Sequence[StepRecord]) -> tuple[str, ...]:
    """Return what the check adds to an outcome. `records` are oldest first."""
    if reports := [record.report for record in records if record.step == SERVING_CHECK]:
        return reported_sentences(reports[-1])
    if plan and plan.applications and any(map(plan.counts.get, _WORKLOADS)):
        return (_not_checked("the vendor's procedure has no such step"),)
    return ()


def have_all_nodes_reported(records: Sequence[StepRecord]) -> bool:
    """Return whether the check has seen every Node's kubelet reach the API. `records` are oldest first."""
    reports = [record.report for record in records if record.step == SERVING_CHECK]
    return bool(reports) and reports[-1].get("silent") == 0


def with_applications_checked(
    services: Services, spec: ClusterSpec, observed: ObservedCluster, query_id: str, wait: Callable[[Pending], None]
) -> ObservedCluster:
    """Add the same advice to a diagnosis. That takes another command, so only after a restore or a sign of trouble."""
    diagnosis, state = observed.diagnosis, cluster_state(observed)
    working = {name for name, facts in observed.facts.items() if facts.health and facts.health.cluster}
    survey = next((each for each in observed.surveys if each.node in working and each.apiserver), None)
    if not (diagnosis and state and survey and survey.apiserver and survey.apiserver.ca):
        return observed
    keys = [info.key for info in services.reader.list(history_prefix(spec.id))]
    last = next(reversed(parse_final_restores(spec.id, keys)), None)
    was_restored = last is not None and services.clock().timestamp() - last.serial < _AFTERMATH_S  # a Unix time
    if not (state.conditions or diagnosis.cause == "webhook_down" or was_restored):
        return observed
    command = _command(api_server_variables(survey.apiserver), 0, _IN_DIAGNOSIS_S)
    if last:  # restored Events would name the machines that it has replaced
        command = replace(command, values={**command.values, "events_since": str(last.start)})
    try:
        with closing(expedite(services.nodes(transport_of(spec)))) as transport:
            result = query_host(
                transport, survey.node, command, query_id=query_id, name="facts", clock=services.clock, wait=wait
            )
        faults = parse_step_report(survey.node, result, ServingFaults)
        restart = planner_of(spec.driver).kubelet_restart()
        _, workers = silent_workers(observed)
        diagnosis = with_serving_advice(
            diagnosis, faults, restart, was_restored=was_restored, workers=workers, surveys=observed.reported_surveys
        )
    except HoldfastError as error:
        diagnosis = diagnosis.model_copy(update={"notes": (*diagnosis.notes, _not_checked(error.message))})
    return replace(observed, diagnosis=diagnosis)


def _command(access: dict[str, str], since: int, limit_s: int) -> Command:
    values = {name: value for name, value in access.items() if name.startswith("api_")}
    values |= {"since": str(since), "limit_s": str(limit_s)}
    script = node.restore_script("serving")
    return Command(script, values, timeout_s=limit_s + TIMEOUT_MARGIN_S, poll_wait_s=_IN_DIAGNOSIS_S, is_query=True)


def _may_have_workloads(plan: RestorePlan) -> bool:
    """A backup that is unverified, or has another --etcd-prefix, has no counts by resource."""
    return plan.applications is not None and (len(plan.counts) < 2 or any(map(plan.counts.get, _WORKLOADS)))


def _not_checked(reason: str) -> str:
    text = f"the applications were not checked ({reason}). To check them: kubectl get nodes,pods -A -o wide"
    return Task(text, urgency=Urgency.CHECK)


def _never_ready(services: Services, plan: RestorePlan, faults: ServingFaults) -> set[str]:
    """Return what was reported, but had no ready pod in the backup either. Return nothing if that cannot be read."""
    # Every diagnosis loads this module, and none reads a backup.
    from holdfast.objects.stored_backup import open_backup
    from holdfast.restore.impact.changed_objects import State

    reported, found = {*faults.idle.first, *faults.unconfirmed.first}, set(faults.services.first)
    if not ((reported or found) and plan.backup_id):
        return set()
    try:
        with open_backup(services, plan.cluster_id, plan.backup_id, report_download=False) as snapshot:
            for stored in State(snapshot).select(_WORKLOADS):
                resource, namespace, name = stored.parsed_key or ("", "", "")
                if (label := f"{namespace}/{resource.removesuffix('s')}/{name}") in reported:
                    status = stored.decoded()[0].get("status")
                    if not (dig(status, "readyReplicas") or dig(status, "numberReady")):
                        found.add(label)
            for stored in State(snapshot).select(["endpoints"]) if faults.services.first else ():
                label = "/".join((stored.parsed_key or ("", "", ""))[1:])
                if label in found and any(each.get("addresses") for each in entries(stored.decoded()[0], "subsets")):
                    found.remove(label)
    except HoldfastError:
        return set()
    return found

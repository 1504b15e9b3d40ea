"""Take any driver's plan to its approval: save the present data, add the shared safeguards, and store the plan."""

from datetime import datetime

from holdfast.distributions import distribution_of
from holdfast.engine.catalogue.last_plan import shared_nodes
from holdfast.engine.restore import emergency
from holdfast.engine.restore.emergency import EmergencyPlans
from holdfast.engine.restore.node_copies import (
    waiting_plans,
)
from holdfast.engine.restore.node_data import is_reading, poll_reading, with_saved_copies
from holdfast.engine.restore.plan_signature import sign_plan
from holdfast.engine.restore.preparation import start_preparation
from holdfast.engine.restore.run_state import (
    PLAN,
    RUNBOOK,
    put_with_hash,
)
from holdfast.engine.restore.undoes import add_undoes
from holdfast.engine.run_spec import spec_of_run
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import EndpointFailure
from holdfast.models.plan import BackupPlan, warn
from holdfast.models.restore import ChangeRequest, ChangeRun, ChangeState, RestorePlan, StartedPoll
from holdfast.models.restore_source import NodeCopy, SourceSearch
from holdfast.models.run import BackupState
from holdfast.planning.backups.backup_plan import raise_if_refused
from holdfast.planning.naming import run_key
from holdfast.planning.restores.restore_findings import emergency_backup_failed, override_and_sort
from holdfast.planning.runbooks.runbook import runbook
from holdfast.planning.waiting import wait_for_save


def poll_stopped_data(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    run: ChangeRun,
    copies: tuple[NodeCopy, ...],
    saving: SourceSearch | None,
) -> ChangeState:
    """Save the stopped members' data, and then go on to the emergency backup of a running member, if there is one."""
    if saving is None:
        files, logs = (each for each in copies if not each.is_log), (each for each in copies if each.is_log)
        saving = SourceSearch(copies=tuple(files), logs=tuple(logs))
    if is_reading(saving):  # the state is saved before any copy is sealed, so that no retry uploads it again
        saving, wait_s = poll_reading(services, spec, run, saving)
        return ChangeState(run=run, look=StartedPoll(wait_s=wait_s, since=run.started_at, copies=copies, saving=saving))
    plan, next_backup = waiting_plans(services, run, copies[0])
    return back_up_first(services, spec, request, run, with_saved_copies(services, run, plan, saving), next_backup)


def back_up_first(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    run: ChangeRun,
    plan: RestorePlan,
    emergency_backup: BackupPlan | EndpointFailure | None,
    began_at: datetime | None = None,
) -> ChangeState:
    """`began_at` is when this call began to wait for the nodes, which leaves less time for the rest."""
    if not isinstance(emergency_backup, BackupPlan):
        return ready_for_approval(services, run, add_undoes(services, spec, request, plan, began_at=began_at))
    backup_state = emergency.begin(services, run, EmergencyPlans(backup=emergency_backup, plan=plan))
    first_poll = StartedPoll(wait_s=1, since=plan.made_at)
    return poll_emergency_backup(services, spec, request, run, first_poll, backup_state, began_at)


def poll_emergency_backup(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    run: ChangeRun,
    poll: StartedPoll,
    backup_state: BackupState,
    began_at: datetime | None = None,
) -> ChangeState:
    began_at = began_at or services.clock()
    plans = emergency.load(services, run)
    try:
        state = emergency.poll(services, spec, run, plans.backup, backup_state)
    except HoldfastError as error:
        if not emergency.is_final(error):
            raise
        emergency.abandon(services, run, plans.backup)
        plan = _without_emergency(plans.plan, error)
        return ready_for_approval(services, run, add_undoes(services, spec, request, plan, began_at=began_at))
    if state.pending is not None:
        wait_s = wait_for_save(state.pending, has_just_started=backup_state.pending is None)
        waiting = poll.model_copy(update={"emergency": state, "wait_s": wait_s})
        return ChangeState(run=run, look=waiting)
    return ready_for_approval(services, run, add_undoes(services, spec, request, plans.plan, began_at=began_at))


def _without_emergency(plan: RestorePlan, error: HoldfastError) -> RestorePlan:
    """Drop the emergency backup from the plan. Raises RefusedError `no_emergency_snapshot` unless overridden."""
    findings = override_and_sort(plan.allowed, (*plan.findings, emergency_backup_failed(EndpointFailure.of("", error))))
    raise_if_refused(findings)
    return plan.model_copy(update={"emergency": None, "findings": findings})


def ready_for_approval(services: Services, run: ChangeRun, plan: RestorePlan) -> ChangeState:
    """Store the plan and release the lease, so that backups can run while the plan awaits approval."""
    plan = with_machines(services, spec_of_run(services, run), plan)
    _store_plan(services, run, plan)
    services.leases.release(run.cluster_id, run.run_id)
    return ChangeState(run=run, look=start_preparation(services, run, plan))


def with_machines(services: Services, spec: ClusterSpec, plan: RestorePlan) -> RestorePlan:
    """Name the machines that were found by their tags, and warn if other ids lead to the same ones."""
    if spec.transport.machine_tags:
        # Nothing but the approval vouches for a blank machine, so it must not download the snapshot before.
        preparation = plan.preparation if plan.mode == "etcd" else None
        plan = plan.model_copy(update={"instances": spec.transport.instances, "preparation": preparation})
    return _with_other_ids(services, spec, plan)


def _with_other_ids(services: Services, spec: ClusterSpec, plan: RestorePlan) -> RestorePlan:
    hint = f"Check that its file names the right nodes: holdfast cluster show {spec.id}"
    shared = (
        warn("nodes_shared", text, hint)
        for text in shared_nodes(services, services.clusters.readable()[0]).warnings(spec)
    )
    return plan.model_copy(update={"findings": (*plan.findings, *shared)})


def _store_plan(services: Services, run: ChangeRun, plan: RestorePlan) -> None:
    body = plan.model_dump_json(indent=None if plan.objects and plan.objects.parts else 2).encode()
    put_with_hash(services, run, PLAN, body)
    if plan.objects:
        return  # the manual equivalent is `holdfast object extract`
    sign_plan(services, run.cluster_id, run.run_id, body)
    if plan.rancher:
        return  # the manual equivalent is `holdfast rancher restore --rancher URL`
    text = runbook(plan, distribution_of(plan.driver).runbook, services.buckets(run.cluster_id)).encode()
    services.writer.put(run_key(run.cluster_id, run.run_id, RUNBOOK), text, content_type="text/markdown")

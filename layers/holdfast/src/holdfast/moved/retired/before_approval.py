"""Enter the last stages of a run with a plan that was made elsewhere."""

from datetime import datetime
from typing import Any

from holdfast.engine.restore.stages import emergency_backup as emergency_stage
from holdfast.engine.restore.stages import machine_names, stopped_data
from holdfast.engine.restore.stages.base import Job, Stage
from holdfast.engine.restore.stages.machine_names import with_machines as with_machines
from holdfast.engine.restore.stages.runner import run_stages
from holdfast.engine.restore.started import STAGES
from holdfast.engine.run_spec import spec_of_run
from holdfast.engine.services import Services
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import EndpointFailure
from holdfast.models.plan import BackupPlan
from holdfast.models.restore import ChangeRequest, ChangeRun, ChangeState, RestorePlan, StartedPoll
from holdfast.models.restore_source import NodeCopy, SourceSearch
from holdfast.models.run import BackupState


def poll_stopped_data(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    run: ChangeRun,
    copies: tuple[NodeCopy, ...],
    saving: SourceSearch | None,
) -> ChangeState:
    """Save the stopped members' data, and then go on to the emergency backup of a running member, if there is one."""
    poll = StartedPoll(wait_s=0, since=run.started_at, copies=copies, saving=saving)
    return _enter(stopped_data.STAGE, services, request, run, known_spec=spec, poll=poll)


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
    known = {"known_spec": spec, "known_plan": plan, "emergency": emergency_backup, "planned_at": began_at}
    return _enter(emergency_stage.STAGE, services, request, run, **known)


def poll_emergency_backup(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    run: ChangeRun,
    poll: StartedPoll,
    backup_state: BackupState,
    began_at: datetime | None = None,
) -> ChangeState:
    poll = poll.model_copy(update={"emergency": backup_state})
    return _enter(emergency_stage.STAGE, services, request, run, known_spec=spec, poll=poll, planned_at=began_at)


def ready_for_approval(services: Services, run: ChangeRun, plan: RestorePlan) -> ChangeState:
    """Store the plan and release the lease, so that backups can run while the plan awaits approval."""
    request, spec = ChangeRequest(cluster=run.cluster_id), spec_of_run(services, run)
    return _enter(machine_names.STAGE, services, request, run, known_spec=spec, known_plan=plan)


def _enter(first: Stage[Any], services: Services, request: ChangeRequest, run: ChangeRun, **known: Any) -> ChangeState:
    job = Job(services, request, run.run_id, run.started_at, known_run=run, **known)
    return ChangeState(run=run, look=run_stages(STAGES[STAGES.index(first) :], job))

"""Saving the databases of several nodes at once, when it is not known which of them is sound, or the newest.

Each is uploaded like an emergency backup. Only those that are then sealed become backups; retention removes the rest.
"""

import hashlib
import posixpath
from collections.abc import Sequence
from contextlib import closing

from pydantic import Field

from holdfast.adapters.transports.base import Transport, connect_in_parallel
from holdfast.backup.backup import put_manifest
from holdfast.backup.node_snapshot import poll_node_snapshot
from holdfast.backup.rules.backup_plan import plan_backup
from holdfast.backup.rules.parts import node_part_size
from holdfast.backup.stored_head import read_stored_head
from holdfast.common.naming import backup_id, run_id
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError
from holdfast.models.base import Model
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import EtcdFacts
from holdfast.models.plan import BackupPlan, MemberChoice
from holdfast.models.restore import ChangeRun, RestorePlan
from holdfast.models.restore_source import NodeCopy
from holdfast.models.run import BackupState
from holdfast.restore.inspection.observe import transport_of
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.source import emergency
from holdfast.restore.source.rules.source_plan import NodeData, disagrees_with_peers, reported_state
from holdfast.runs.rules.waiting import wait_for_save
from holdfast.runs.services import Services


class _CopyPlans(Model):
    """A copy's `emergency.json`. `plan` is None while the restore's source is still being chosen."""

    backup: BackupPlan
    plan: RestorePlan | None = None
    next_backup: BackupPlan | None = Field(default=None, exclude_if=lambda value: value is None)  # of a running member


def begin_copies(
    services: Services,
    spec: ClusterSpec,
    run: ChangeRun,
    observed: ObservedCluster,
    found: Sequence[NodeData],
    plan: RestorePlan | None = None,
    next_backup: BackupPlan | None = None,
    *,
    purpose: str = "",
) -> tuple[NodeCopy, ...]:
    """Store a plan for each copy. `waiting_plans` later returns the restore's `plan` and `next_backup`.

    A `purpose` gives the copies other ids than those of the same files in another stage of the run.
    """
    copies = []
    for data in found:
        backup = _plan_copy(services, spec, run, observed, data, purpose)
        body = _CopyPlans(backup=backup, plan=plan, next_backup=next_backup).model_dump_json(indent=2).encode()
        state = emergency.begin_separate(services, run, backup, body, emergency.COPY)
        copies.append(
            NodeCopy(
                node=data.node,
                is_running=data.status is not None,
                state=state,
                is_log=data.is_log,
                reported_revision=reported_state(observed, data)[0],
                stays_apart=data.folder is None and _stays_apart(observed, data),
                folder=data.folder,
                contradiction=data.contradiction,
            )
        )
    return tuple(copies)


def _stays_apart(observed: ObservedCluster, data: NodeData) -> bool:
    return disagrees_with_peers(observed, data.node) or (data.status is None and observed.voters().has_quorum)


def _plan_copy(
    services: Services, spec: ClusterSpec, run: ChangeRun, observed: ObservedCluster, data: NodeData, purpose: str
) -> BackupPlan:
    seed = f"{run.run_id} {'log' if data.is_log else 'copy'} of {data.node} {purpose}".rstrip()
    return plan_node_copy(services, spec, observed, data, backup_id(run.started_at, "manual", seed))


def plan_node_copy(
    services: Services, spec: ClusterSpec, observed: ObservedCluster, data: NodeData, backup: str
) -> BackupPlan:
    """Plan the upload of a node's database or write-ahead log as the backup with this id."""
    status = data.status
    name = next(each.etcd.name for each in observed.surveys if each.node == data.node and each.etcd)
    if status:
        member = MemberChoice(
            endpoint=status.endpoint,
            member_id=status.member_id,
            name=name,
            version=status.version,
            reason=f"{name} is a surviving member",
            node=data.node,
        )
    else:
        member = MemberChoice(
            endpoint=data.file or "",
            member_id="",
            name=name,
            version="",
            reason=f"{name} does not respond, so its database file was copied",
            node=data.node,
        )
    facts = observed.etcd if observed.etcd and status else EtcdFacts(cluster_id="", statuses=())
    plan = plan_backup(
        spec,
        facts,
        member.model_copy(update={"contradiction": data.contradiction}),
        findings=(),
        surveys=observed.surveys,
        run_id=run_id(spec.id, backup),
        backup=backup,
        kind="manual",
        now=services.clock(),
    )
    sizes = {"expected_bytes": data.size, "part_bytes": node_part_size(data.size)}
    return plan.model_copy(update={**sizes, "database_file": data.file})


def poll_copies(
    services: Services, spec: ClusterSpec, run: ChangeRun, copies: Sequence[NodeCopy]
) -> tuple[NodeCopy, ...]:
    """Poll each upload once. A copy that fails gets a `problem`; only errors of Holdfast's own services are raised."""
    with closing(services.nodes(transport_of(spec))) as transport:
        connect_in_parallel(transport, sorted({each.node for each in copies if each.is_uploading}))
        return tuple(_poll(services, transport, run, each) if each.is_uploading else each for each in copies)


def _poll(services: Services, transport: Transport, run: ChangeRun, copy: NodeCopy) -> NodeCopy:
    plan = _load(services, run, copy)[0].backup
    owner = f"{run.run_id}.{copy.backup_id}"  # the steps belong to the restore, so that they are stopped with it
    state = copy.state
    try:
        state = poll_node_snapshot(
            services, transport, distribution_of(plan.driver), plan, copy.state, step_owner=owner
        )
        revision = None
        if state.snapshot:
            revision = 0 if copy.is_log else read_stored_head(services.reader, state.snapshot).revision
    except HoldfastError as error:
        if not emergency.is_final(error):
            raise
        emergency.abandon_later(services, copy.state)
        if copy.is_log:
            problem = f"has a log that could not be read: {error.message}"
            return copy.model_copy(update={"problem": problem, "is_unread": not emergency.is_damage(error)})
        if emergency.is_damage(error):
            problem = f"has a damaged database ({plan.member.endpoint}): {error.message}"
            return copy.model_copy(update={"problem": problem, "state": state})
        problem = f"has a database that could not be saved ({plan.member.endpoint}): {error.code}: {error.message}"
        return copy.model_copy(update={"problem": problem, "is_unread": True})
    return copy.model_copy(update={"state": state, "revision": revision})


def copies_wait_s(copies: Sequence[NodeCopy], *, have_just_started: bool = False) -> int:
    """Return the seconds until the next poll, or 0 if all uploads have ended."""
    uploads = (each.state.pending for each in copies if each.is_uploading and each.state.pending)
    return min((wait_for_save(each, has_just_started=have_just_started) for each in uploads), default=0)


def seal_copy(services: Services, run: ChangeRun, copy: NodeCopy) -> str:
    """Turn an uploaded copy into an emergency backup, and return its id. Safe to repeat."""
    if copy.state.snapshot and not emergency.is_sealed(services, run.cluster_id, copy.backup_id):
        plans, sha256 = _load(services, run, copy)
        put_manifest(services, plans.backup, copy.state, copy.state.snapshot, plan_sha256=sha256, emergency=True)
    return copy.backup_id


def replayed_copy(services: Services, run: ChangeRun, log: NodeCopy, state: BackupState, revision: int) -> NodeCopy:
    """Store a plan for the snapshot that was rebuilt from a node's log, so that it can be sealed like any copy."""
    plan = _load(services, run, log)[0].backup
    reason = f"{plan.member.name} does not respond, so its write-ahead log was replayed"
    changes = {
        "run_id": state.run.run_id,
        "backup_id": state.run.backup_id,
        "member": plan.member.model_copy(update={"reason": reason}),
        "database_file": f"{posixpath.dirname(plan.member.endpoint)}/snap/db",  # shows later whether etcd has run
    }
    plan = plan.model_copy(update=changes)
    emergency.begin_separate(
        services, run, plan, _CopyPlans(backup=plan).model_dump_json(indent=2).encode(), emergency.COPY
    )
    return NodeCopy(
        node=log.node,
        is_running=False,
        state=state.model_copy(update={"replay": None}),
        revision=revision,
        history=log.history,
        folder=log.folder,
    )


def waiting_plans(services: Services, run: ChangeRun, copy: NodeCopy) -> tuple[RestorePlan, BackupPlan | None]:
    """Return the plans that were passed to `begin_copies`."""
    plans = _load(services, run, copy)[0]
    return RestorePlan.model_validate(plans.plan), plans.next_backup


def _load(services: Services, run: ChangeRun, copy: NodeCopy) -> tuple[_CopyPlans, str]:
    body = emergency.read_separate(services, run, copy.backup_id, emergency.COPY)
    return _CopyPlans.model_validate_json(body), hashlib.sha256(body).hexdigest()

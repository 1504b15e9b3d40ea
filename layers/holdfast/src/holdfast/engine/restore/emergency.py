"""The emergency backup, which makes it possible to undo a mistaken restore.

Before a restore changes anything, it takes an ordinary backup from any reachable member. This does not need a quorum.
The restore's plan is kept in `emergency.json` until the backup is sealed. A failed backup stops the restore, unless the
user has overridden the check `no_emergency_snapshot`.
"""

import hashlib
from contextlib import closing

from holdfast.distributions import distribution_of
from holdfast.engine.backups.backup import put_manifest
from holdfast.engine.backups.node_snapshot import URLS, poll_node_snapshot
from holdfast.engine.catalogue.catalog import find_backup
from holdfast.engine.restore.observe import transport_of
from holdfast.engine.restore.run_state import EMERGENCY, load_and_check_hash, put_with_hash
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError, PermanentError, RefusedError
from holdfast.models.base import Model
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import EndpointFailure
from holdfast.models.plan import BackupPlan
from holdfast.models.restore import ChangeRun, RestorePlan
from holdfast.models.run import BackupRun, BackupState
from holdfast.planning.backups.backup_plan import plan_backup
from holdfast.planning.backups.member_choice import choose_member
from holdfast.planning.naming import backup_id, backup_prefix, run_key
from holdfast.planning.node_facts import unusable_nodes
from holdfast.planning.restores.observed_cluster import ObservedCluster

# Only errors from Holdfast's own services are retried. A step that fails on a node has already used up its retries.
_RETRYABLE_CODES = (
    "secrets_unavailable",
    "state_unavailable",
    "storage_bytes_changed",
    "signing_unavailable",
    "storage_unavailable",
)
# The directory on a node where restores keep what they replace (node/restore.sh).
_OLD_DATA_DIR = "/var/lib/holdfast-old"


class EmergencyPlans(Model):
    """The contents of a run's `emergency.json`."""

    backup: BackupPlan
    plan: RestorePlan


def emergency_plan(
    services: Services, spec: ClusterSpec, observed: ObservedCluster, run: ChangeRun
) -> BackupPlan | EndpointFailure | None:
    """Plan a backup from the best reachable member.

    Returns None if no member is reachable. Returns an EndpointFailure if no reachable member is on a node that can
    upload a backup.
    """
    if observed.etcd is None:
        return None
    largest = max((status.db_size for status in observed.etcd.statuses), default=0)
    driver = distribution_of(spec.driver)
    unusable = unusable_nodes(observed.surveys, largest, driver.why_unusable)
    excluded = {member: unusable[node] for member, node in observed.nodes.items() if node in unusable}
    try:
        chosen = choose_member(observed.etcd, excluded)
    except RefusedError as error:
        return EndpointFailure.of("", error)
    plan = plan_backup(
        spec,
        observed.etcd,
        chosen.model_copy(update={"node": observed.nodes[chosen.member_id]}),
        findings=(),
        surveys=observed.surveys,
        run_id=run.run_id,
        backup=backup_id(run.started_at, "manual", f"{run.run_id} emergency"),
        kind="manual",
        now=services.clock(),
        # Back up an unhealthy cluster too, even if a rollout is stuck or the API is down.
        force=driver.snapshot_includes_bundle,
        saves_pair=driver.snapshot_includes_bundle,
    )
    # The IAM role of the Started state cannot write to the secrets bucket, so the bundle stays on its node.
    return plan.model_copy(update={"keep_at": f"{_OLD_DATA_DIR}/{run.run_id}/emergency"}) if plan.pair else plan


def begin(services: Services, run: ChangeRun, plans: EmergencyPlans) -> BackupState:
    put_with_hash(services, run, EMERGENCY, plans.model_dump_json(indent=2).encode())
    return BackupState(
        run=BackupRun(
            run_id=run.run_id,
            cluster_id=run.cluster_id,
            backup_id=plans.backup.backup_id,
            kind="manual",
            started_at=run.started_at,
        )
    )


def load(services: Services, run: ChangeRun) -> EmergencyPlans:
    """Load both plans. Raises RefusedError `plan_changed` if they were tampered with."""
    return EmergencyPlans.model_validate_json(load_and_check_hash(services, run, EMERGENCY))


def poll(services: Services, spec: ClusterSpec, run: ChangeRun, plan: BackupPlan, state: BackupState) -> BackupState:
    """Poll the backup once. If the returned state has nothing pending, the backup is sealed."""
    existing = find_backup(services.reader, run.cluster_id, state.run.backup_id)
    if existing and existing.state != "unsealed":
        return state.model_copy(update={"pending": None})
    with closing(services.nodes(transport_of(spec))) as transport:
        state = poll_node_snapshot(services, transport, distribution_of(spec.driver), plan, state)
    if state.pending is None and state.snapshot is not None:
        stored = load_and_check_hash(services, run, EMERGENCY)
        put_manifest(services, plan, state, state.snapshot, plan_sha256=hashlib.sha256(stored).hexdigest())
    return state


def is_final(error: HoldfastError) -> bool:
    """Return whether the error rules out an emergency backup."""
    return isinstance(error, PermanentError) or error.code not in _RETRYABLE_CODES


def abandon(services: Services, run: ChangeRun, plan: BackupPlan) -> None:
    services.writer.abort_uploads(backup_prefix(run.cluster_id, plan.backup_id))
    clear_urls(services, run)


def clear_urls(services: Services, run: ChangeRun) -> None:
    """Clear the presigned URLs of an unfinished backup. The upload itself is aborted by the cluster's next backup."""
    key = run_key(run.cluster_id, run.run_id, URLS)
    if any(info.size for info in services.reader.list(key)):
        services.writer.put(key, b"", content_type="text/plain")

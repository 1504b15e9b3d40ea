"""The emergency backup, which makes it possible to undo a mistaken restore.

Before a restore changes anything, it takes an ordinary backup from any reachable member. This does not need a quorum.
The restore's plan is kept in `emergency.json` until the backup is sealed. A failed backup stops the restore, unless the
user has overridden the check `no_emergency_snapshot`.

If that backup is outdated when the cluster is about to stop, the gate takes a later one. Its `emergency.json` is stored
under the backup's own run id, and the hash is in the restore's record. A restore that replaces files always takes a
later one, with secrets bundles, because the role of the Started state cannot write those.

A restore does not wait for their verification. The cluster's next backup run does that (backups/verification.py).

If no member responds, the emergency backup is the newest database file or replayed log. Unreadable files are named, and
do not block the restore. If a restore fails or is declined, a later restore that names no backup also verifies it. It
has only the database, so a mode that restores files takes them from the newest secrets bundles. On OpenShift and GKE
advanced clusters, it is forced and its archive stays on the node, so it never counts as verified.
"""

import hashlib
import json
from contextlib import closing
from datetime import datetime

from holdfast.adapters.transports.base import Transport, expedite
from holdfast.backup.backup import put_manifest
from holdfast.backup.node_snapshot import URLS, poll_node_snapshot
from holdfast.backup.rules.backup_plan import plan_backup
from holdfast.backup.rules.member_choice import choose_member, standby_members
from holdfast.backup.secrets import bundle_secrets
from holdfast.backup.stored_head import read_stored_head
from holdfast.catalogue.assessment import all_entries
from holdfast.catalogue.catalog import find_backup
from holdfast.catalogue.evidence import read_member_doubts
from holdfast.common.naming import backup_id, backup_prefix, run_id, run_key
from holdfast.distributions import distribution_of
from holdfast.errors import DamagedError, HoldfastError, PermanentError, RefusedError
from holdfast.models.base import Model
from holdfast.models.cluster import ClusterSpec, node_transport
from holdfast.models.data_copy import DataCopy
from holdfast.models.etcd import EndpointFailure
from holdfast.models.plan import BackupPlan
from holdfast.models.restore import ChangeRun, RestorePlan
from holdfast.models.run import BackupRun, BackupState
from holdfast.restore.approvals.rules.gate import can_save_files, replaces_files
from holdfast.restore.inspection.observe import transport_of
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.records.history import backup_revision
from holdfast.restore.records.run_state import (
    EMERGENCY,
    find_record,
    load_and_check_hash,
    put_with_hash,
    require_record,
)
from holdfast.restore.source.rules.copy_choice import choose_copy
from holdfast.runs.choices import log_choice
from holdfast.runs.rules.node_facts import unusable_nodes
from holdfast.runs.services import Services

# Only errors from Holdfast's own services are retried. A step that fails on a node has already used up its retries.
_RETRYABLE_CODES = (
    "secrets_unavailable",
    "state_unavailable",
    "storage_bytes_changed",
    "signing_unavailable",
    "storage_unavailable",
)
# The directory on a node where restores keep what they replace (node_scripts/restore.sh).
_OLD_DATA_DIR = "/var/lib/holdfast-old"
# Follows the id of a later emergency backup in `RunRecord.bound`.
_LATER = f"/{EMERGENCY}"
# The same for the copy of a node's database (node_copies.py).
COPY = "/copy"
# Follows the error code of a later emergency backup without which the run continued, also in `RunRecord.bound`.
_FAILED = "/failed-backup"
# Follows the id of a later emergency backup that has the files which the run replaces.
_FILES = "/files"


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
    return _plan(services, spec, observed, run.run_id, backup_id(run.started_at, "manual", f"{run.run_id} emergency"))


def later_plan(
    services: Services, spec: ClusterSpec, observed: ObservedCluster, run: ChangeRun
) -> BackupPlan | EndpointFailure | None:
    """Plan a later emergency backup. Returns the same as `emergency_plan`."""
    backup = backup_id(services.clock(), "manual", f"{run.execution} later emergency")
    return _plan(services, spec, observed, run_id(spec.id, backup), backup)


def later_file_plan(services: Services, run: ChangeRun, first: str) -> BackupPlan | None:
    """Plan to copy again the database file of the emergency backup `first`. Returns None if it was not of a file."""
    if first not in _bound_names(services, run, COPY):
        return None
    body = read_separate(services, run, first, COPY)
    plan, now = BackupPlan.model_validate(json.loads(body)["backup"]), services.clock()
    backup = backup_id(now, "manual", f"{run.execution} later emergency")
    changes = {"backup_id": backup, "run_id": run_id(run.cluster_id, backup), "made_at": now}
    return plan.model_copy(update=changes) if plan.database_file else None


def with_earlier_files(services: Services, run: ChangeRun, plan: BackupPlan, *, has_moved_files: bool) -> BackupPlan:
    """Name the run's last backup of the nodes' files, in case this one gets none, as once some are moved."""
    if has_moved_files and not plan.pair:
        surveys = tuple(survey.model_copy(update={"bundle_paths": ()}) for survey in plan.surveys)
        plan = plan.model_copy(update={"surveys": surveys})
    return plan.model_copy(update={"files_in": _backup_with_files(services, run)})


def _backup_with_files(services: Services, run: ChangeRun) -> str | None:
    return max(set(later_backups(services, run)).intersection(_bound_names(services, run, _FILES)), default=None)


def _plan(
    services: Services, spec: ClusterSpec, observed: ObservedCluster, backup_run: str, backup: str
) -> BackupPlan | EndpointFailure | None:
    if observed.etcd is None:
        return None
    largest = max((status.db_size for status in observed.etcd.statuses), default=0)
    driver = distribution_of(spec.driver)
    unusable = unusable_nodes(observed.surveys, largest, driver.why_unusable)
    excluded = {member: unusable[node] for member, node in observed.nodes.items() if node in unusable}
    doubts = observed.doubts or read_member_doubts(services.reader, all_entries(services.reader, spec.id))
    try:
        chosen = choose_member(observed.etcd, excluded, doubts)
    except RefusedError as error:
        return EndpointFailure.of("", error)
    log_choice("member for the emergency backup", [chosen.reason])
    plan = plan_backup(
        spec,
        observed.etcd,
        chosen.model_copy(update={"node": observed.nodes[chosen.member_id]}),
        findings=(),
        surveys=observed.surveys,
        run_id=backup_run,
        backup=backup,
        kind="manual",
        now=services.clock(),
        # Back up an unhealthy cluster too, even if a rollout is stuck or the API is down.
        force=driver.snapshot_includes_bundle,
        saves_pair=driver.snapshot_includes_bundle,
        standbys=standby_members(observed.etcd, chosen, excluded, observed.nodes, doubts),
    )
    # The IAM role of the Started state cannot write to the secrets bucket, so the bundle stays on its node.
    return plan.model_copy(update={"keep_at": f"{_OLD_DATA_DIR}/{backup_run}/emergency"}) if plan.pair else plan


def begin(services: Services, run: ChangeRun, plans: EmergencyPlans) -> BackupState:
    """Store the plans. A retry keeps those of a backup that is already sealed, because its manifest has their hash."""
    if not is_sealed(services, run.cluster_id, plans.backup.backup_id):
        stored = plans.model_copy(update={"backup": plans.backup.without_standbys()})
        put_with_hash(services, run, EMERGENCY, stored.model_dump_json(indent=2).encode())
    return _first_state(plans.backup, run.started_at)


def begin_later(services: Services, run: ChangeRun, backup: BackupPlan, plan: RestorePlan) -> BackupState:
    body = EmergencyPlans(backup=backup.without_standbys(), plan=plan).model_dump_json(indent=2).encode()
    return begin_separate(services, run, backup, body, _LATER)


def begin_separate(services: Services, run: ChangeRun, backup: BackupPlan, body: bytes, suffix: str) -> BackupState:
    """Store the `emergency.json` of a backup that has its own run id, and bind it to the restore's record."""
    services.runs.bind(run.cluster_id, run.run_id, backup.backup_id + suffix, hashlib.sha256(body).hexdigest())
    services.writer.put(run_key(run.cluster_id, backup.run_id, EMERGENCY), body)
    return _first_state(backup, backup.made_at)


def read_separate(services: Services, run: ChangeRun, backup: str, suffix: str) -> bytes:
    """Return what `begin_separate` stored. Raises RefusedError `plan_changed` if it was tampered with."""
    key = run_key(run.cluster_id, run_id(run.cluster_id, backup), EMERGENCY)
    body, bound = services.reader.read(key), require_record(services, run.cluster_id, run.run_id).bound
    if bound.get(backup + suffix) != hashlib.sha256(body).hexdigest():
        raise RefusedError("plan_changed", f"{key} was modified after Holdfast stored it")
    return body


def _first_state(plan: BackupPlan, started_at: datetime) -> BackupState:
    ids = {"run_id": plan.run_id, "cluster_id": plan.cluster_id, "backup_id": plan.backup_id}
    return BackupState(run=BackupRun(**ids, kind="manual", started_at=started_at), standbys=plan.standbys)


def load(services: Services, run: ChangeRun) -> EmergencyPlans:
    """Load both plans. Raises RefusedError `plan_changed` if they were tampered with."""
    return EmergencyPlans.model_validate_json(load_and_check_hash(services, run, EMERGENCY))


def poll(services: Services, spec: ClusterSpec, run: ChangeRun, plan: BackupPlan, state: BackupState) -> BackupState:
    """Poll the backup once. If the returned state has nothing pending, the backup is sealed."""
    if is_sealed(services, run.cluster_id, state.run.backup_id):
        return state.model_copy(update={"pending": None})
    with closing(expedite(services.nodes(node_transport(spec.transport) or transport_of(spec)))) as transport:
        state = poll_node_snapshot(services, transport, distribution_of(spec.driver), plan, state, is_emergency=True)
    if state.pending is None and state.snapshot is not None:
        stored = load_and_check_hash(services, run, EMERGENCY)
        put_manifest(
            services, plan, state, state.snapshot, plan_sha256=hashlib.sha256(stored).hexdigest(), emergency=True
        )
    return state


def poll_later(
    services: Services, transport: Transport, spec: ClusterSpec, run: ChangeRun, state: BackupState
) -> BackupState:
    """Like `poll`, for a later emergency backup. Raises RefusedError `plan_changed` if its plan was tampered with.

    The copy of a database file that has not changed since the first emergency backup is not sealed.
    """
    backup = state.run.backup_id
    if is_sealed(services, run.cluster_id, backup):
        return state.model_copy(update={"pending": None})
    body = read_separate(services, run, backup, _LATER)
    sha256 = hashlib.sha256(body).hexdigest()
    plans = EmergencyPlans.model_validate_json(body)
    plan = plans.backup
    # The steps belong to the restore, so that they are stopped with it.
    owner = f"{run.run_id}.{backup}"
    driver = distribution_of(spec.driver)
    if state.snapshot is None:
        state = poll_node_snapshot(services, transport, driver, plan, state, step_owner=owner, is_emergency=True)
    saves_files = has_separate_files(plans.plan) and can_save_files(plans.plan, plan.surveys)
    if state.snapshot is not None and saves_files and not plan.database_file:
        state = _poll_bundles(services, transport, run, plan.with_member(state.member), state)
    if state.pending is None and state.snapshot is not None:
        first = plans.plan.emergency if plan.database_file else None
        revision = read_stored_head(services.reader, state.snapshot).revision
        saved = backup_revision(services.reader, run.cluster_id, first) if first else 0
        if first and (revision == saved or (revision < saved and is_replayed(plans.plan))):
            return state
        put_manifest(services, plan, state, state.snapshot, plan_sha256=sha256, emergency=True)
    return state


def has_separate_files(plan: RestorePlan) -> bool:
    """Return whether Holdfast saves the nodes' files itself, rather than as part of a vendor's archive."""
    return not distribution_of(plan.driver).snapshot_includes_bundle


def _poll_bundles(
    services: Services, transport: Transport, run: ChangeRun, plan: BackupPlan, state: BackupState
) -> BackupState:
    """Poll once. Files that cannot be read do not fail the backup, because they may be the reason for the restore."""
    try:
        state = bundle_secrets(services, transport, distribution_of(plan.driver), plan, state)
    except HoldfastError as error:
        if not is_final(error):
            raise
        return state.model_copy(update={"pending": None, "failed_bundle_nodes": plan.bundle_nodes})
    if state.pending is None and not state.failed_bundle_nodes:
        name = plan.backup_id + _FILES
        services.runs.bind(run.cluster_id, run.run_id, name, hashlib.sha256(name.encode()).hexdigest())
    return state


def is_replayed(plan: RestorePlan) -> bool:
    """Return whether the plan's emergency backup is a replayed log, which goes beyond its member's file."""
    if plan.source and plan.source.kind == "wal":
        return True
    return any(each.kind == "wal" and each.backup == plan.emergency for each in _saved_copies(plan))


def _saved_copies(plan: RestorePlan) -> list[DataCopy]:
    return [each for each in plan.lost.copies if each.is_on_node and each.backup] if plan.lost else []


def record_later_failure(services: Services, run: ChangeRun, code: str) -> None:
    """Record that the run continues without a later emergency backup, so that its outcome says so."""
    services.runs.bind(run.cluster_id, run.run_id, code + _FAILED, hashlib.sha256(code.encode()).hexdigest())


def later_backup_notes(services: Services, run: ChangeRun) -> tuple[str, ...]:
    """Name the later emergency backups for the run's outcome, because the approved plan names only the first."""
    failed = tuple(
        f"a later emergency backup failed ({code}), so writes since the plan was made may be in no backup"
        for code in _bound_names(services, run, _FAILED)
    )
    return failed + tuple(
        f"the cluster's writes since the plan was made are in a later emergency backup: {backup}"
        for backup in later_backups(services, run)
    )


def forward_command(services: Services, run: ChangeRun, plan: RestorePlan | None) -> str:
    """Return the command that restores the state which the run replaced, or "" if Holdfast cannot restore that."""
    if plan is None or plan.job != "restore" or plan.rancher or distribution_of(plan.driver).snapshot_includes_bundle:
        return ""
    ahead = choose_copy(plan.lost.copies).source if plan.lost and not plan.source else None
    first = ahead.backup if ahead and ahead in _saved_copies(plan) else plan.emergency
    newest = [first, *later_backups(services, run)][-1]
    if newest in (None, plan.backup_id):
        return ""
    mode = " --mode full" if _backup_with_files(services, run) else ""
    return f"holdfast restore run {run.cluster_id} {newest}{mode} --allow cluster_healthy --wait"


def unsaved_files_notes(services: Services, run: ChangeRun, plan: RestorePlan) -> tuple[str, ...]:
    """Say so if `forward_command` brings back only the data, although the run has replaced files."""
    if not replaces_files(plan) or _backup_with_files(services, run):
        return ()
    text = "the nodes' former files could not be backed up, so an undo restores only the data"
    return (f"{text}. Any replaced files are in old-files/, next to the old data",)


def later_backups(services: Services, run: ChangeRun) -> list[str]:
    """Return the ids of the later emergency backups that were completed, oldest first."""
    return [backup for backup in _later_backups(services, run) if is_sealed(services, run.cluster_id, backup)]


def _later_backups(services: Services, run: ChangeRun) -> list[str]:
    return _bound_names(services, run, _LATER)


def _bound_names(services: Services, run: ChangeRun, suffix: str) -> list[str]:
    record = find_record(services, run.cluster_id, run.run_id)
    return sorted(name.removesuffix(suffix) for name in (record.bound if record else ()) if name.endswith(suffix))


def is_sealed(services: Services, cluster_id: str, backup: str) -> bool:
    existing = find_backup(services.reader, cluster_id, backup)
    return existing is not None and existing.state != "unsealed"


def is_damage(error: HoldfastError) -> bool:
    """Return whether a database file could not be copied because it is damaged or gone."""
    return isinstance(error, DamagedError) or error.code == "node_snapshot_damaged"


def is_final(error: HoldfastError) -> bool:
    """Return whether the error rules out an emergency backup."""
    return isinstance(error, PermanentError) or error.code not in _RETRYABLE_CODES


def abandon(services: Services, run: ChangeRun, plan: BackupPlan) -> None:
    services.writer.abort_uploads(backup_prefix(run.cluster_id, plan.backup_id))
    clear_urls(services, run)


def abandon_later(services: Services, state: BackupState) -> None:
    services.writer.abort_uploads(backup_prefix(state.run.cluster_id, state.run.backup_id))
    _clear_urls(services, state.run.cluster_id, state.run.run_id)


def clear_urls(services: Services, run: ChangeRun) -> None:
    """Clear the presigned URLs of an unfinished backup. The upload itself is aborted by the cluster's next backup."""
    separate = (*_later_backups(services, run), *_bound_names(services, run, COPY))
    for each in (run.run_id, *(run_id(run.cluster_id, backup) for backup in separate)):
        _clear_urls(services, run.cluster_id, each)


def _clear_urls(services: Services, cluster_id: str, backup_run: str) -> None:
    key = run_key(cluster_id, backup_run, URLS)
    if any(info.size for info in services.reader.list(key)):
        services.writer.put(key, b"", content_type="text/plain")

"""Gather what a run and its dry run are planned from: the backup, the cluster, the scope and the lost copies."""

from dataclasses import replace

from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.rules.chosen_backup import ChosenBackup, KeyComparison
from holdfast.distributions import distribution_of, planner_of
from holdfast.models.change_tasks import ApproveCsrs, ReplaceMember, RestoreBackup, RestoreObjects
from holdfast.models.cluster import ClusterSpec
from holdfast.models.data_copy import Remainder
from holdfast.models.etcd import EndpointFailure
from holdfast.models.plan import BackupPlan
from holdfast.models.restore import ChangeRequest, ChangeRun, StartedPoll
from holdfast.models.restore_source import RestoreSource
from holdfast.models.run import Pending
from holdfast.restore.diagnosis.outage import with_outage
from holdfast.restore.execution.rules.restore_nodes import FILE_RESTORING_MODES
from holdfast.restore.inspection.acceptance import require_etcd_backup
from holdfast.restore.inspection.observe import (
    load_backup_for_plan,
    newest_backup_for_node,
    observe_for_restore,
)
from holdfast.restore.inspection.rules.cluster_keys import compare_keys
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.inspection.stored_state import (
    files_for,
    newest_with_files,
    require_readable_bundles,
    with_bundles_checked,
)
from holdfast.restore.plan.rules.restore_scope import (
    choose_mode,
    mode_for_keys,
    nodes_to_leave_out,
    with_files_of,
    without_nodes,
)
from holdfast.restore.records.history import with_history
from holdfast.restore.records.stored_copies import list_stored_copies
from holdfast.restore.source import emergency
from holdfast.restore.source.point import with_log_facts
from holdfast.restore.source.rules.remainder import remainder_of, settle_imports
from holdfast.restore.source.rules.source_plan import (
    with_overrides,
)
from holdfast.runs.services import Services


def backup_for(services: Services, spec: ClusterSpec, request: ChangeRequest) -> ChosenBackup | None:
    """Return the backup to restore. For a replacement, return the newest backup that has the node's files."""
    match request.task:
        case RestoreBackup(backup=backup):
            chosen = require_etcd_backup(load_backup_for_plan(services, request.cluster, backup))
            return with_log_facts(services, spec, chosen, new_hosts=request.mode == "new-hosts")
        case RestoreObjects(backup=backup, objects=objects) if not objects.undo:
            source = objects.from_cluster or request.cluster
            return with_log_facts(services, spec, load_backup_for_plan(services, source, backup))
        case ReplaceMember(node=node):
            own = newest_backup_for_node(services, request.cluster, node)
            return own or (newest_with_files(services, spec) if planner_of(spec.driver).moves_hosts else None)
        case _:
            return None


def observe_for_plan(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    run_id: str,
    poll: StartedPoll | None,
    backup: ChosenBackup | None,
    unreachable: tuple[EndpointFailure, ...] = (),
    found: Pending | None = None,
) -> StartedPoll | ObservedCluster:
    restores_backup = isinstance(request.task, RestoreBackup)
    observed = observe_for_restore(
        services,
        spec,
        run_id,
        poll,
        backup,
        omit_backup_layout=not restores_backup,
        unreachable=unreachable,
        found=found,
        replaces_member=bool(request.replace),
    )
    if isinstance(observed, StartedPoll) or not changes_etcd(request):
        return observed
    return with_stored_facts(services, spec, observed)


def with_stored_facts(services: Services, spec: ClusterSpec, observed: ObservedCluster) -> ObservedCluster:
    return with_history(services.reader, spec.id, with_outage(services, spec, observed))


def with_remainder(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    observed: ObservedCluster,
    backup: ChosenBackup | None,
    source: RestoreSource | None,
) -> tuple[Remainder | None, RestoreSource | None]:
    """Return what a restore loses, and its source for the plan. Raises the same error as `settle_imports`."""
    if source is None and not isinstance(request.task, RestoreBackup):
        return None, None
    ranked = read_assessments(services.reader, spec.id, services.clock())
    stored = list_stored_copies(services, spec, ranked, observed.lost_data, allow=request.allow)
    lost = remainder_of(stored, observed, backup, source)
    return lost, settle_imports(source, lost, request).model_copy(update={"copies": ()}) if source else None


def with_scope(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    observed: ObservedCluster,
    backup: ChosenBackup | None,
    source: RestoreSource | None,
) -> tuple[ClusterSpec, ChangeRequest, ChosenBackup | None]:
    """Return what to plan with. If Holdfast chose the source, it also chooses the mode and the nodes."""
    if backup is None or not isinstance(request.task, RestoreBackup):
        return spec, request, backup
    backup = with_bundles_checked(services, backup)
    files, planner = files_for(services, spec, backup), planner_of(spec.driver)
    keys = _compared_keys(services, spec, observed, backup if backup.manifest.emergency else files)
    lacks_own_bundle = bool(source and source.is_own_data) or backup.has_damaged_bundle
    needs_bundle = distribution_of(spec.driver).snapshot_includes_bundle and lacks_own_bundle
    if source:
        mode = choose_mode(planner, observed, backup, files, request)
        source = source.model_copy(update={"keeps_files": source.is_own_data and mode != request.mode})
        request = request.model_copy(update={"mode": mode})
    if files.cluster_uid == backup.cluster_uid:
        request = request.model_copy(update={"mode": mode_for_keys(planner, observed, files, keys, request)})
    if source:
        source = with_overrides(source, request)
        files_from = files.manifest.backup_id if request.mode in FILE_RESTORING_MODES else None
        source = source.model_copy(update={"files_from": files_from, "left_out": nodes_to_leave_out(observed, files)})
        spec = without_nodes(spec, source.left_out)
        backup = replace(backup, source=source, notes=() if source.is_own_data else backup.notes)
    if request.mode in FILE_RESTORING_MODES or needs_bundle:
        require_readable_bundles(services, files)
    return spec, request, with_files_of(replace(backup, keys=keys), files, request.mode, needs_bundle=needs_bundle)


def _compared_keys(
    services: Services, spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup
) -> KeyComparison:
    """Only if the keys differ is it worth asking whether a later backup has them."""
    keys = compare_keys(observed, backup)
    return compare_keys(observed, backup, newest_with_files(services, spec)) if keys.nodes else keys


def plan_emergency_backup(
    services: Services, spec: ClusterSpec, request: ChangeRequest, observed: ObservedCluster, run: ChangeRun
) -> BackupPlan | EndpointFailure | None:
    return emergency.emergency_plan(services, spec, observed, run) if changes_etcd(request) else None


def changes_etcd(request: ChangeRequest) -> bool:
    """Return whether a job on the nodes changes etcd's data or members, and so needs an emergency backup."""
    return not isinstance(request.task, ApproveCsrs)

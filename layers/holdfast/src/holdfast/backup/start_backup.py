"""Starting scheduled and manual backups. Execution names are unique, which prevents duplicate backups."""

from holdfast.backup.fleet_backup import start_group
from holdfast.backup.rules.own_snapshots import require_known_location, snapshot_name
from holdfast.common.naming import backup_id, idempotent_run_id, run_id, scheduled_run_id
from holdfast.errors import none_on
from holdfast.models.backup_name import backup_name
from holdfast.models.run import BackupRequest, ScheduleEvent, StartedRun
from holdfast.runs.audit.recording import record_manual_run
from holdfast.runs.data_folder import schedule_key, take_over_for_backup, take_over_for_schedule
from holdfast.runs.idempotency import start_once
from holdfast.runs.services import Services


def start_scheduled(services: Services, event: ScheduleEvent) -> StartedRun:
    """Start a backup named after its scheduled time, so that a duplicate event does not start a second one.

    This makes only one Step Functions call, because hundreds of schedules may fire at once and calls are rate-limited.
    """
    # Without its leader there is no group. The leader's own run then fails, which notifies and says why it is missing.
    if event.group and (started := none_on("cluster_unknown", lambda: start_group(services, event))):
        return started
    take_over_for_schedule(services, event.cluster)
    # Evidence recognizes the version watch's runs by their ids.
    name = scheduled_run_id(event.cluster, event.scheduled_time, event.when or schedule_key(services, event.cluster))
    request = BackupRequest(cluster=event.cluster, kind="recurring")
    if event.when:
        request = request.model_copy(update={"when": event.when})
    if event.adopt:
        request = request.model_copy(update={"adopt": True})
    return StartedRun(run_id=name, new=services.executions.start_once(name, _input(request)))


def start_manual(
    services: Services,
    cluster_id: str,
    seed: str,
    *,
    force: bool = False,
    key: str = "",
    requester: str = "",
    name: str | None = None,
) -> StartedRun:
    """Start a backup, and record `requester` in the audit trail. Raises PermanentError `cluster_unknown`.

    `seed` distinguishes two runs that start in the same second. With an idempotency `key`, the run's name depends only
    on the key. `name` is the backup's, and raises InvalidInputError `backup_name_invalid` if it is not valid.
    """
    spec = services.clusters.get(cluster_id)
    request = BackupRequest(cluster=spec.id, kind="manual")
    if force:
        request = request.model_copy(update={"force": True})
    if name is not None:
        request = request.model_copy(update={"name": backup_name(name)})
    take_over_for_backup(services, spec.id)
    started = _start(services, request, seed, key)
    if requester and started.new:
        record_manual_run(services, spec.id, started.run_id, requester)
    return started


def start_verification(services: Services, cluster_id: str, backup: str, seed: str, *, key: str = "") -> StartedRun:
    """Start verifying an existing backup. See `start_manual` for `seed` and `key`."""
    spec = services.clusters.get(cluster_id)
    return _start(services, BackupRequest(cluster=spec.id, kind="manual", verify=backup), seed, key)


def start_adoption(services: Services, cluster_id: str, seed: str, own_snapshot: str | None = None) -> StartedRun:
    """Start adopting one of the cluster's own snapshots (default: the newest).

    Raises PermanentError `cluster_unknown` or RefusedError `own_snapshots_unknown`.
    """
    spec = services.clusters.get(cluster_id)
    require_known_location(spec)
    request = BackupRequest(cluster=spec.id, kind="manual", adopt=True)
    if own_snapshot is not None:
        request = request.model_copy(update={"own_snapshot": snapshot_name(own_snapshot)})
    take_over_for_backup(services, spec.id)
    return _start(services, request, seed)


def _start(services: Services, request: BackupRequest, seed: str, key: str = "") -> StartedRun:
    if key:
        return start_once(services.executions, idempotent_run_id(request.cluster, key), _input(request))
    name = run_id(request.cluster, backup_id(services.clock(), "manual", seed))
    return StartedRun(run_id=name, new=services.executions.start(name, _input(request)))


def _input(request: BackupRequest) -> str:
    return request.model_dump_json(exclude_unset=True)

"""Back up many clusters in one execution with limited concurrency. A failure does not stop the others."""

import json
import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from holdfast.adapters.executions.base import ExecutionView
from holdfast.adapters.state.failures import NotRegisteredError
from holdfast.common.naming import backup_id, fleet_id, run_id
from holdfast.common.schedules.groups import group_members, is_paused
from holdfast.common.text.failure import error_of
from holdfast.common.text.name_lists import join_first
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError, TransientError
from holdfast.models.fleet import DEFAULT_CONCURRENCY, MAX_CLUSTERS, Fleet, FleetBackup, FleetRequest, StartedGroup
from holdfast.models.run import ErrorInfo, RunRecord, ScheduleEvent
from holdfast.runs.data_folder import schedule_key, take_over_for_backup, take_over_for_schedule
from holdfast.runs.following import MAX_FAILED_POLLS, none_if_run_unknown
from holdfast.runs.services import Services

_LOG = logging.getLogger(__name__)
_THREADS = 16
# Each poll reads the record of every unfinished backup, so the interval grows with the number of backups.
_READS_PER_SECOND = 100
_MIN_WAIT_S = 2.0


def clusters_in_group(services: Services, group: str) -> tuple[str, ...]:
    """Return a group's cluster ids in backup order. Raises PermanentError `group_unknown`.

    `group` may be several names, separated by commas.
    """
    specs, _ = services.clusters.readable()
    try:
        names = dict.fromkeys(name.strip() for name in group.split(","))
        return tuple(each.id for name in names for each in group_members(specs, name))
    except PermanentError as error:
        if specs:
            raise
        raise NotRegisteredError(error.code, error.message, hint=error.hint) from None


def start_fleet(services: Services, cluster_ids: Sequence[str], seed: str, *, concurrency: int | None = None) -> Fleet:
    """Start a backup of each named cluster (default: all clusters).

    Raises PermanentError `cluster_unknown` or InvalidInputError `fleet_too_large` before anything starts.
    """
    clusters = _select_clusters(services, cluster_ids)
    for cluster_id in clusters:
        with suppress(HoldfastError):  # that cluster's backup reports it, and the others go ahead
            take_over_for_backup(services, cluster_id)
    backup = backup_id(services.clock(), "manual", seed)
    request = FleetRequest(
        clusters=clusters, at_once=min(concurrency or DEFAULT_CONCURRENCY, len(clusters)), suffix=backup
    )
    services.fleets.start(fleet_id(backup), request.model_dump_json())
    return _fleet(request, backup, ended=False, backups=[_waiting_backup(each, backup) for each in clusters])


def start_group(services: Services, event: ScheduleEvent) -> StartedGroup:
    """Back up a group's clusters one after another, except paused ones. A redelivered event starts nothing new.

    Raises PermanentError `cluster_unknown` if the leader is not registered.
    """
    leader = services.clusters.get(event.cluster)
    members = group_members(services.clusters.readable()[0], leader.group or "")
    skipped = tuple(each.id for each in members if is_paused(each))
    for member in members:
        if member.id not in skipped:
            take_over_for_schedule(services, member.id)
    backup = backup_id(event.scheduled_time, event.kind, f"group {leader.group}{schedule_key(services, leader.id)}")
    if skipped:
        _LOG.warning("the schedule of group %s skips paused clusters: %s", leader.group, ", ".join(skipped))
    if len(skipped) == len(members):
        return StartedGroup(run_id=run_id(leader.id, backup), new=False, skipped=skipped)
    clusters = _select_clusters(services, [each.id for each in members if each.id not in skipped])
    request = FleetRequest(clusters=clusters, at_once=1, kind=event.kind, suffix=backup)
    name = fleet_id(backup)
    new = services.fleets.start_once(name, request.model_dump_json())
    return StartedGroup(run_id=run_id(leader.id, backup), new=new, execution=name, skipped=skipped)


def _select_clusters(services: Services, cluster_ids: Sequence[str]) -> tuple[str, ...]:
    readable, broken = services.clusters.readable()
    registered = sorted({spec.id for spec in readable} | set(broken))
    if not registered:
        hint = "Add one: holdfast cluster init ID --ssh HOST..."
        raise NotRegisteredError("cluster_unknown", "no cluster is registered", hint=hint, cluster_ids=cluster_ids)
    clusters = tuple(dict.fromkeys(cluster_ids)) or tuple(registered)
    unknown = [each for each in clusters if each not in registered]
    if unknown:
        text = f"not registered: {join_first(unknown, 10)}; no backup was started"
        hint = "List the clusters: holdfast cluster list"
        raise NotRegisteredError("cluster_unknown", text, hint=hint, cluster_ids=unknown)
    if len(clusters) > MAX_CLUSTERS:
        raise InvalidInputError(
            "fleet_too_large",
            f"one command backs up at most {MAX_CLUSTERS} clusters, not {len(clusters)}",
            hint=f"Pass them in batches: … | xargs -n {MAX_CLUSTERS} holdfast backup run --wait",
        )
    return clusters


def poll_fleet(services: Services, fleet: str) -> Fleet:
    """Return the progress of a fleet backup. Raises PermanentError `run_unknown`."""
    return _poll(services, fleet, {})


def follow_fleet(services: Services, fleet: str, *, sleep: Callable[[float], None]) -> Iterator[Fleet]:
    """Poll until every backup has ended. A new execution may take a few polls to appear."""
    ended: dict[str, FleetBackup] = {}
    failures = 0
    while True:
        try:
            progress = _poll(services, fleet, ended)
        except HoldfastError as error:
            failures += 1
            if failures > MAX_FAILED_POLLS or not (isinstance(error, TransientError) or error.code == "run_unknown"):
                raise
            sleep(_MIN_WAIT_S)
            continue
        failures = 0
        yield progress
        if progress.ended:
            return
        ended = {each.cluster_id: each for each in progress.backups if each.ended}
        sleep(max(_MIN_WAIT_S, (len(progress.backups) - len(ended)) / _READS_PER_SECOND))


def _poll(services: Services, fleet: str, ended: Mapping[str, FleetBackup]) -> Fleet:
    """Poll once, skipping the backups in `ended`."""
    view = services.fleets.view(fleet)
    request = FleetRequest.model_validate_json(view.input)
    if (backup := request.suffix) is None:
        raise PermanentError(
            "run_unknown",
            f"{fleet} was started in the console without `suffix`, so its run names are unknown",
            hint="Open the execution's output in the console to find each cluster's run.",
        )
    finished = view.status != "RUNNING"
    reported = _reported_outcomes(view) if finished else {}

    def backup_of(cluster: str) -> FleetBackup:
        if cluster in ended:
            return ended[cluster]
        run = run_id(cluster, backup)
        record = none_if_run_unknown(lambda: services.runs.get(cluster, run))
        if record is not None and record.outcome is not None:
            return FleetBackup.of(record.outcome)
        if finished:
            return _without_outcome(cluster, run, record, reported.get(cluster, ""))
        return _running_backup(record) if record else _waiting_backup(cluster, backup)

    with ThreadPoolExecutor(_THREADS) as pool:
        backups = list(pool.map(backup_of, request.clusters))
    return _fleet(request, backup, ended=finished, backups=backups)


def _reported_outcomes(view: ExecutionView) -> dict[str, str]:
    """Return each cluster's outcome from the execution's output. A stopped execution has no output."""
    return {each["cluster"]: each["outcome"] for each in json.loads(view.output or "[]")}


def _fleet(request: FleetRequest, backup: str, *, ended: bool, backups: Sequence[FleetBackup]) -> Fleet:
    return Fleet(
        fleet_id=fleet_id(backup), backup_id=backup, at_once=request.at_once, ended=ended, backups=tuple(backups)
    )


def _waiting_backup(cluster: str, backup: str) -> FleetBackup:
    return FleetBackup(cluster_id=cluster, run_id=run_id(cluster, backup), status="waiting")


def _running_backup(record: RunRecord) -> FleetBackup:
    return FleetBackup(
        cluster_id=record.cluster_id,
        run_id=record.run_id,
        status="running",
        phase=record.progress.phase,
        started_at=record.started_at,
    )


def _without_outcome(cluster: str, run: str, record: RunRecord | None, reported: str) -> FleetBackup:
    """Describe a backup without a stored outcome: it was just stopped, or never started."""
    error = error_of("Execution.ABORTED", "")
    if record is None:
        reason = reported or "the fleet backup was stopped before it reached this cluster"
        error = ErrorInfo(
            code="backup_not_started",
            family=PermanentError.family,
            message=f"the backup of {cluster} did not start: {reason}",
            hint=f"Start it: holdfast backup run {cluster} --wait",
        )
    return FleetBackup(
        cluster_id=cluster,
        run_id=run,
        status="failed",
        phase=record.progress.phase if record else "",
        started_at=record.started_at if record else None,
        error=error,
    )

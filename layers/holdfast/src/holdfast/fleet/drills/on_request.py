"""Start and look up drills for HTTP API callers and chat users."""

from datetime import datetime

from holdfast.catalogue.drill_records import find_record
from holdfast.catalogue.rules.drill_record_key import execution_name, new_drill_id
from holdfast.catalogue.short_ids import LATEST, resolve_backup_id
from holdfast.common.access import format_caller
from holdfast.errors import PermanentError
from holdfast.fleet.drills.start import drill_request, point_request, start_drill
from holdfast.models.access import Caller
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.drill import DrillRecord
from holdfast.runs.following import none_if_run_unknown
from holdfast.runs.services import Services


def request_drill(
    services: Services,
    caller: Caller,
    cluster_id: str,
    backup: str = LATEST,
    *,
    at: datetime,
    target: RecoveryTarget | None = None,
) -> str:
    """Start a drill on behalf of the caller and return its id. Repeating the call does not start a second drill.

    A `target` takes the place of `backup`. Raises PermanentError `cluster_unknown`, `backup_unknown`,
    `no_verified_backup` or `point_unrecoverable` before the drill starts, so that a typo leaves no drill record.
    """
    services.clusters.get(cluster_id)
    if target:
        request = point_request(services, cluster_id, target, started_by=format_caller(caller))
    else:
        backup_id = resolve_backup_id(services, cluster_id, backup)
        request = drill_request(services, cluster_id, backup_id, typed=backup, started_by=format_caller(caller))
    drill_id = new_drill_id(at, request.model_dump_json())
    start_drill(services, request, drill_id)
    return drill_id


def poll_drill(services: Services, cluster_id: str, drill_id: str) -> DrillRecord | None:
    """Return a drill's record, or None while it is running. Raises PermanentError `drill_unknown`."""
    # Read the execution first: a drill writes its record before its execution ends.
    execution = none_if_run_unknown(lambda: services.drills.view(execution_name(cluster_id, drill_id)))
    record = find_record(services.reader, cluster_id, drill_id)
    if record is None and (execution is None or execution.status != "RUNNING"):
        hint = f"List its drills: holdfast drill list {cluster_id}"
        raise PermanentError("drill_unknown", f"cluster {cluster_id} has no record of drill {drill_id}", hint=hint)
    return record

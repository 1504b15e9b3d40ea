"""Start the drills that are due.

One EventBridge rule serves the whole fleet. No cluster needs a drill schedule of its own.
"""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.assessment import assessments_of
from holdfast.catalogue.catalog import UNUSABLE_MANIFEST, list_backups, load_manifest
from holdfast.catalogue.drill_history import recent_drills, record_if_readable
from holdfast.catalogue.drill_records import list_drills
from holdfast.catalogue.rules.assessment import choose_latest
from holdfast.catalogue.rules.drill_record_key import new_drill_id
from holdfast.catalogue.rules.drill_results import SCHEDULER
from holdfast.common.schedules.groups import with_effective_schedules
from holdfast.common.text.name_lists import summarize
from holdfast.continuous.timeline import offered_timeline
from holdfast.errors import HoldfastError, TransientError
from holdfast.fleet.drills.rules.schedule import (
    WEEK,
    choose_older,
    choose_point,
    due_reason,
    is_in_slot,
    is_point_due,
    version_changed,
)
from holdfast.fleet.drills.start import start_drill
from holdfast.models.cluster import ClusterSpec
from holdfast.models.drill import DrillEntry, DrillRecord, DrillRequest
from holdfast.models.drill_schedule import ScheduledDrills
from holdfast.runs.services import Services
from holdfast.version import release

_THREADS = 8


def schedule_drills(services: Services, now: datetime, cluster: str | None = None) -> ScheduledDrills:
    """Start the drills that are due for `cluster`, or else for the clusters whose time slot contains `now`.

    Repeating the call with the same `now` starts no duplicates. Raises TransientError `drills_not_scheduled` if any
    cluster fails, but only after all the others have been handled.
    """
    registered, _ = services.clusters.readable()
    specs = [
        spec
        for spec in with_effective_schedules(registered)
        if (spec.id == cluster if cluster else is_in_slot(spec.id, now)) and not spec.drill.paused
    ]
    started: dict[str, str] = {}
    errors: dict[str, HoldfastError] = {}
    with ThreadPoolExecutor(_THREADS) as pool:
        checks = {spec.id: pool.submit(_due_drill, services, spec, now) for spec in specs}
        for cluster_id, check in checks.items():
            try:
                if request := check.result():
                    drill_id = new_drill_id(now, cluster_id)
                    start_drill(services, request, drill_id)
                    started[cluster_id] = drill_id
            except HoldfastError as error:
                errors[cluster_id] = error
    if errors:
        cluster_id, first_error = next(iter(errors.items()))
        raise TransientError(
            "drills_not_scheduled",
            f"could not schedule the drills of {summarize([*errors])}: {first_error.message} [{first_error.code}]",
            hint=f"Wait for the next attempt in an hour, or retry now: holdfast drill run {cluster_id}",
        ) from first_error
    return ScheduledDrills(checked=len(specs), started=started)


def _due_drill(services: Services, spec: ClusterSpec, now: datetime) -> DrillRequest | None:
    reader = services.reader
    ranked = assessments_of(reader, list_backups(reader, spec.id), now)
    usable = [each for each in ranked if each.is_usable and each.entry.taken_at <= now]
    # A drill should prove the backup that a restore would use.
    latest = choose_latest(usable).chosen
    if latest is None:
        return None
    newest = latest.backup_id
    older = [each.backup_id for each in usable if each.can_be_latest and each.backup_id < newest]
    last_week = list(recent_drills(reader, spec.id, now, WEEK))
    reason = due_reason(spec, newest, last_week, now)
    if reason == "newest":
        return DrillRequest(cluster=spec.id, backup=newest, reason=reason, started_by=SCHEDULER)
    if _has_new_version(reader, spec.id, newest, last_week):
        return DrillRequest(cluster=spec.id, backup=newest, reason="version-change", started_by=SCHEDULER)
    if spec.continuous and is_point_due(spec, last_week, now):
        ranges = offered_timeline(services, spec.id).ranges
        if target := choose_point(ranges, spec.id + now.isoformat(), now - spec.continuous.window):
            return DrillRequest(cluster=spec.id, target=target, reason="random-point", started_by=SCHEDULER)
    if reason == "random" and older:
        backup = choose_older(older, list_drills(reader, spec.id), seed=now.isoformat())
        return DrillRequest(cluster=spec.id, backup=backup, reason=reason, started_by=SCHEDULER)
    return None


def _has_new_version(reader: ObjectReader, cluster_id: str, newest: str, drills: Sequence[DrillEntry]) -> bool:
    """Return whether the version of etcd, the distribution or Holdfast has changed since the last drill.

    A drill counts only if it tested what was then the newest backup. Drills of older or explicitly named backups may
    have tested outdated versions.
    """
    last = next((each for each in drills if each.reason in ("newest", "version-change")), None)
    record = last and record_if_readable(reader, last)
    if not isinstance(record, DrillRecord):
        return False
    try:
        manifest, _ = load_manifest(reader, cluster_id, newest)
    except HoldfastError as error:
        if error.code not in UNUSABLE_MANIFEST:
            raise
        return False  # the nightly drill reports the unusable manifest
    return version_changed(record, manifest.source, release())

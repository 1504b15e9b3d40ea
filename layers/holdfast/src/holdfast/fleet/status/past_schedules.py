"""The schedules that a cluster had since its last backup, from the audit trail."""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta

from holdfast.common.schedules.groups import is_group_leader
from holdfast.errors import HoldfastError
from holdfast.fleet.evidence.rules.history import History
from holdfast.models.audit import Configuration
from holdfast.models.cluster import ClusterSpec
from holdfast.models.evidence import Period, ScheduleSpan
from holdfast.runs.audit.trail import entries
from holdfast.runs.services import Services

_MAX_RECORDS = 50
_SHORT_HOLE = timedelta(hours=1)
_BEGINNING = datetime(2000, 1, 1, tzinfo=UTC)


def past_schedules(
    services: Services,
    spec: ClusterSpec,
    since: datetime | None,
    *,
    was_registered: bool = False,
    specs: Sequence[ClusterSpec] | None = None,
) -> tuple[ScheduleSpan, ...]:
    """Return the schedules from `since`, or from the registration, until now.

    Returns none if the trail is unreadable or does not reach that far back. The caller then assumes that the schedule
    has never changed, which can raise a false alarm but hides no missed backup. If the cluster `was_registered` at
    `since`, a trail that begins later is that of a new stack. `specs` are the registered clusters.
    """
    start = since or _BEGINNING
    try:
        if specs is None:
            specs = services.clusters.readable()[0] if spec.group else ()
        subjects = {spec.id, *(each.id for each in specs if each.group == spec.group and is_group_leader(each))}
        history = History(record for subject in subjects for record in _records(services, subject, start))
    except HoldfastError, ValueError:
        return ()
    own = history.records(spec.id)
    if not own or (own[0].at.replace(microsecond=0) > start and (was_registered or not own[0].created)):
        return ()
    # An observed record is dated later than the change that it describes.
    if any(each.observed and each.at > start for each in own):
        return ()
    spans = history.schedules(spec.id, Period(start=start, end=services.clock() + timedelta(seconds=1)))
    # Only today's leader was read, so a time without a schedule may have been another leader's.
    was_in_group = any("group" in (each.settings or {}) for each in own)
    has_hole = any(not each.expression and each.end - max(each.start, start) > _SHORT_HOLE for each in spans)
    return () if since and was_in_group and has_hole else spans


def _records(services: Services, subject: str, start: datetime) -> Iterator[Configuration]:
    """Yield the record that was in force at `start`, and the later ones."""
    listed = list(entries(services.audit_trail, Configuration, subject))
    first = max(sum(each.at <= start for each in listed) - 1, 0)
    for entry in listed[first:][-_MAX_RECORDS:]:
        yield Configuration.model_validate_json(services.audit_trail.read(entry.key))

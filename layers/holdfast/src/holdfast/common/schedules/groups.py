"""Groups of clusters that are backed up one after another.

A group's leader is the cluster whose schedule has `group: true`.

The leader is backed up first, and then the others in order of id. Its schedule also determines when their backups are
late.
"""

from collections.abc import Iterable, Sequence

from holdfast.common.text.name_lists import summarize
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.cluster import ClusterSpec, ScheduleSpec


def is_group_leader(spec: ClusterSpec) -> bool:
    return spec.schedule is not None and spec.schedule.group


def is_paused(spec: ClusterSpec) -> bool:
    """Return whether a cluster's own file pauses its backups. Its group's schedule then skips it too."""
    return spec.schedule is not None and spec.schedule.paused


def paused_schedule(spec: ClusterSpec, specs: Sequence[ClusterSpec]) -> ScheduleSpec | None:
    """Return a schedule that pauses a cluster's backups, or None if nothing could start any.

    A group's member needs a schedule of its own to be paused. It gets its group's times, or daily ones if the group has
    none yet.
    """
    if spec.schedule is not None:
        return spec.schedule.model_copy(update={"paused": True})
    if spec.group is None:
        return None
    schedule = with_effective_schedules([spec, *specs])[0].schedule or ScheduleSpec(rate="1 day")
    return schedule.model_copy(update={"paused": True, "group": False})


def skipped_member_warnings(specs: Iterable[ClusterSpec], spec: ClusterSpec) -> tuple[str, ...]:
    """Name the paused clusters that the running schedule of the leader `spec` skips."""
    paused = [each.id for each in specs if each.id != spec.id and each.group == spec.group and is_paused(each)]
    if not paused or not is_group_leader(spec) or is_paused(spec):
        return ()
    return (f"the group's schedule skips paused clusters: {summarize(paused)}. To resume one, apply its own file",)


def group_members(specs: Iterable[ClusterSpec], group: str) -> tuple[ClusterSpec, ...]:
    """Return the group in backup order: the leader, then the rest by id. Raises PermanentError `group_unknown`."""
    members = [spec for spec in specs if spec.group == group]
    if not members:
        raise PermanentError(
            "group_unknown",
            f"no registered cluster belongs to the group {group}",
            hint="Set `group` in a cluster's file. To list the clusters: holdfast cluster list",
        )
    return tuple(sorted(members, key=lambda spec: (not is_group_leader(spec), spec.id)))


def place_in_queue(specs: Iterable[ClusterSpec], spec: ClusterSpec) -> int:
    """Return how many clusters the schedule of its group backs up before this one."""
    queue = [each.id for each in group_members(specs, spec.group or "") if not is_paused(each)]
    return queue.index(spec.id) if spec.id in queue else 0


def refuse_second_group_schedule(specs: Iterable[ClusterSpec], spec: ClusterSpec) -> None:
    """Raise RefusedError `group_scheduled` if the group has another leader, which would duplicate its backups."""
    other = next(
        (each for each in specs if each.id != spec.id and each.group == spec.group and is_group_leader(each)), None
    )
    if is_group_leader(spec) and other is not None:
        raise RefusedError(
            "group_scheduled",
            f"the schedule of {other.id} already backs up the group {spec.group}",
            hint=f"Remove `group: true` from this schedule or from that of {other.id}.",
        )


def with_effective_schedules(specs: Sequence[ClusterSpec]) -> tuple[ClusterSpec, ...]:
    """Return the specs with their effective schedules: their own, or else their group's."""
    schedules = {spec.group: spec.schedule for spec in specs if is_group_leader(spec)}
    return tuple(
        spec.model_copy(update={"schedule": schedules[spec.group]})
        if spec.schedule is None and spec.group in schedules
        else spec
        for spec in specs
    )

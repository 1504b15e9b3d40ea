"""A cluster's schedule in one line: as its file has it, and as EventBridge has it."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from holdfast.models.cluster import ClusterSpec
    from holdfast.models.schedule import ScheduleRequest


def schedule_summary(spec: "ClusterSpec") -> str:
    schedule = spec.schedule
    if schedule is None:
        return "none"
    text = schedule.cron or f"every {schedule.rate}"
    return f"{text} {schedule.timezone}" + (" (paused)" if schedule.paused else "")


def continuous_summary(spec: "ClusterSpec") -> str:
    continuous = spec.continuous
    if continuous is None:
        return "off"
    return f"every {continuous.every}, kept for {continuous.keep}" + (" (paused)" if continuous.paused else "")


def schedule_text(request: "ScheduleRequest | None") -> str:
    if request is None:
        return "none"
    window = f", within {request.flexible_minutes} min" if request.flexible_minutes else ""
    note = " (adopts the cluster's own snapshots)" if request.adopt else ""
    note = " (the whole group)" if request.group else note
    return f"{request.expression} {request.timezone}{window}{note}" + ("" if request.enabled else " (paused)")

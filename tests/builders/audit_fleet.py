"""A fleet with a history, created by the real engine on a test's clock."""

from datetime import UTC, datetime, timedelta
from typing import Any

from builders.drills import drill_record
from builders.machine import BackupMachine
from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.catalogue.drill_records import write_record
from holdfast.errors import PermanentError
from holdfast.fleet.registry.clusters import apply_cluster, remove_cluster
from holdfast.models.run import Outcome
from holdfast.runs.audit.recording import record_alert

NIGHTLY = {"cron": "0 2 * * *"}
_PROD: dict[str, Any] = {"retention": {"keep_last": 3}, "drill": {"target_seconds": 25}}


def at(text: str) -> datetime:
    """Return a time in 2026, such as "10-01 02:00"."""
    return datetime.fromisoformat(f"2026-{text}").replace(tzinfo=UTC)


def empty_fleet() -> MemoryServices:
    services = services_with()
    services.bucket = MemoryBucket(clock=lambda: services.clock.now)
    services.clusters.remove("prod-1")
    return services


def apply_at(services: MemoryServices, when: datetime, cluster_id: str = "prod-1", **changes: Any) -> None:
    services.clock.now = when
    apply_cluster(services, cluster_spec(cluster_id, transport=cluster_spec().transport, **changes))


def back_up(services: MemoryServices, due: datetime, *, delay_hours: int = 0, fails_in: str = "") -> Outcome:
    def on_phase(name: str) -> None:
        if name == fails_in:
            raise PermanentError("etcd_unreachable", "connection refused <script>alert(1)</script>")

    services.clock.now = due + timedelta(hours=delay_hours)
    return BackupMachine(services, on_phase=on_phase).execute("prod-1", due)


def one_quarter() -> MemoryServices:
    """Return a fleet whose cluster prod-1 is backed up nightly from September to November.

    The run of 10 September fails, that of the 20th is late, and none starts from 5 to 7 October. The schedule is paused
    for the first ten days of November. lab-1 has no schedule, and old-1 is removed without ever being backed up.
    """
    services = empty_fleet()
    apply_at(services, at("08-31 12:00"), schedule=NIGHTLY, **_PROD)
    apply_at(services, at("08-31 12:00"), "lab-1", schedule=None)
    apply_at(services, at("09-02 12:00"), "old-1", schedule=NIGHTLY)
    services.clock.now = at("09-04 12:00")
    remove_cluster(services, "old-1")
    for due in (at("09-01 02:00") + timedelta(days=day) for day in range(91)):
        _one_day(services, due)
    services.clock.now = at("12-05")
    return services


def _one_day(services: MemoryServices, due: datetime) -> None:
    day = f"{due:%m-%d}"
    if day in ("11-01", "11-11"):
        apply_at(services, at(day), schedule=NIGHTLY | {"paused": day == "11-01"}, **_PROD)
    if day == "10-05":
        services.clock.now = at("10-05 03:30")
        record_alert(services, "prod-1", ("backup_stale",))
    if "10-05" <= day <= "10-07" or "11-01" <= day <= "11-10":
        return
    run = back_up(services, due, delay_hours=3 if day == "09-20" else 0, fails_in="Snapshot" if day == "09-10" else "")
    backup, drilled_at = str(run.backup_id), due + timedelta(hours=1)
    if due.day == 15:
        write_record(services.writer, drill_record("prod-1", backup, drilled_at, restore_seconds=10 * (due.month - 8)))
    if day == "10-14":
        write_record(services.writer, drill_record("prod-1", backup, drilled_at, "inconclusive"))

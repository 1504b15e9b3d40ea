"""Rule 2 for auditors: the evidence report says what happened. Faults may cost it records, so those stories skip it."""

from collections import Counter
from collections.abc import Mapping
from datetime import datetime, timedelta

from holdfast.fleet.evidence.report import build_report
from holdfast.fleet.evidence.rules.summary import summary
from holdfast.models.evidence import Period
from simulation.model import Backup, ClusterModel
from simulation.tables import EXPECTED, Violations, rule
from simulation.world.world import DAY, START, World

EXPECTED |= {f"evidence shows a slot as {state}" for state in ("taken", "late", "missing")}
_FLAGS = {"paused": "were paused", "none": "had no schedule", "removed": "were unregistered"}


@rule(2, "audit")
def the_evidence_is_true(world: World) -> Violations:
    if world.faults.struck or not world.model.is_pristine:
        return
    with world.faults.suspended():
        world.scheduler.settle()
        world.clock.advance(timedelta(microseconds=1))  # a period excludes its end
        period = Period(start=START, end=world.now)
        facts = build_report(world.services, period).facts
    states: Counter[str] = Counter()
    for cluster in facts.clusters:
        model = world.model.clusters[cluster.cluster_id]
        slots = {each.due_at: str(each.state) for each in cluster.expected}
        expected = {due: "pending" if slots.get(due) == "pending" else _slot(model, due) for due in model.due}
        if wrong := _differences(slots, expected):
            yield "evidence-of-slots", f"{model.id}: (reported, true) is {wrong}"
        states.update(expected.values())
        backups = {
            each.backup_id: (each.is_verified, each.presence, bool(each.failed_drill)) for each in cluster.backups
        }
        true = {
            each.id: _summary(each) for each in model.backups.values() if each.taken_at in period and each.kind != "p"
        }
        if wrong := _differences(backups, true):
            yield "evidence-of-backups", f"{model.id}: (reported, true) is {wrong}"
    for state in states:
        world.count(f"evidence shows a slot as {state}")
    if (facts.coverage.taken, facts.coverage.late) != (states["taken"], states["late"]):
        yield "evidence-of-coverage", f"the report has {facts.coverage}, but the slots are {states}"
    models, lines = world.model.clusters.values(), [*summary(facts)]
    if not any("group" in each.schedules for each in models):  # a member has the schedule of its group
        for schedule, flag in _FLAGS.items():
            number = sum(schedule in each.schedules for each in models)
            if [each for each in lines if flag in each] != [f"Clusters that {flag}: {number}"] * bool(number):
                yield "evidence-of-schedules", f"{number} clusters {flag}, but the summary is {lines}"


def _slot(model: ClusterModel, due: datetime) -> str:
    """A scheduled time is covered by a backup of recent data whose run started before the next one."""
    backups = (each for each in model.backups.values() if due <= each.started_at < due + DAY and each.kind != "p")
    recent = (each for each in backups if each.taken_at > due - DAY and not (each.is_misdated or each.is_imported))
    times = [each.verified_at for each in recent if each.verified_at and not each.is_marked_damaged]
    return "missing" if not times else "taken" if min(times) <= due + timedelta(hours=1) else "late"


def _summary(backup: Backup) -> tuple[bool, str, bool]:
    is_verified = backup.verified_at is not None and not backup.is_marked_damaged
    return is_verified, "removed" if backup.is_removed else "stored", backup.failed_drill


def _differences[K](reported: Mapping[K, object], true: Mapping[K, object]) -> dict[str, tuple[object, object]]:
    pairs = {str(key): (reported.get(key), true.get(key)) for key in (*reported, *true)}
    return {key: pair for key, pair in pairs.items() if pair[0] != pair[1]}

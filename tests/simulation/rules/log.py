"""Rules 7 and 8: every offered point is what the cluster held, and every other promised point has a true gap."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from typing import Any

from holdfast.catalogue.catalog import load_manifest
from holdfast.continuous.merged import merged_file
from holdfast.continuous.points import resolve_point
from holdfast.errors import HoldfastError
from holdfast.models.continuous import RecoveryPoint, RecoveryTarget
from holdfast.models.run import Outcome
from simulation.log_model import WINDOW, complete_until
from simulation.model import Backup, ClusterModel
from simulation.tables import EXPECTED, Violations, rule
from simulation.world.cluster import Cluster
from simulation.world.etcd import read_snapshot
from simulation.world.world import DAY, World

type Json = dict[str, Any]

EXPECTED |= {f"gap for {each}" for each in ("gap", "restore", "pause", "missing", "unsigned", "damaged", "no_base")}
EXPECTED |= {"gap for clock"}
_LOSSES = ("missing", "damaged", "unsigned", "no_base")
_LOG_FILES = (".segment", ".rollup")
_LAG_NOTICED_WITHIN = timedelta(minutes=20)
# After this many backups in a day, a log waits before it starts another.
_PROMPT_BACKUPS = 3
_LONGEST_RETRY = timedelta(hours=5)


def _timelines(world: World) -> Iterator[tuple[ClusterModel, Json]]:
    for model in world.model.clusters.values():
        if model.log.polls and (timeline := world.terminal.observe("timeline", model.id, "--limit=0").value):
            yield model, timeline


def _period(world: World, part: Json) -> tuple[datetime, datetime]:
    return datetime.fromisoformat(part["start"]), datetime.fromisoformat(part["end"]) if part["end"] else world.now


@rule(7, "step")
@rule(7, "calm")
def offered_points_are_true(world: World, **_: object) -> Violations:
    with world.faults.suspended():
        for model, timeline in _timelines(world):
            for index, offered in enumerate(timeline["ranges"]):
                yield from _check_range(world, model, offered, timeline["ranges"][index + 1 :])
            yield from _check_latest(world, model, timeline["ranges"])
            world.observe("timeline", model=model, timeline=timeline)


def _check_range(world: World, model: ClusterModel, offered: Json, newer: list[Json]) -> Violations:
    """Merge both ends and the middle. A revision that a newer range has reused can only be named by a time."""
    first, last, (start, end) = offered["first_revision"], offered["last_revision"], _period(world, offered)
    for revision, at in {first: start, (first + last) // 2: start + (end - start) / 2, last: end}.items():
        bases = [model.backups[each["backup_id"]] for each in offered["bases"] if each["revision"] <= revision]
        checked = (offered["timeline"], revision, bases[-1].id, model.log.harms)
        if checked in model.log.merged_points or _is_unproved_fork(model, offered, bases[-1]):
            continue
        model.log.merged_points.add(checked)
        is_reused = any(each["first_revision"] <= revision <= each["last_revision"] for each in newer)
        target = RecoveryTarget(at=at) if is_reused else RecoveryTarget(revision=revision)
        subject = f"{model.id} offers revision {revision} of {offered['timeline']}"
        try:
            point = resolve_point(world.services, model.id, target)
            merged = _merge(world, point)
        except HoldfastError as error:
            is_rotten = any(each.damaged_at and not each.is_marked_damaged for each in bases[-1:])
            if not (is_rotten or _has_unseen_damage(model, offered)):
                yield f"offered-point-{error.code}", f"{subject}, but: {error.message}"
            continue
        world.count("point merged")
        sources = model.log.continuations(model.log.sources(start, end)[-1 if point.revision == last else 0 :])
        keys, merged_revision = read_snapshot(merged)
        is_true = any(
            each.started_at <= point.revision <= each.revision and each.keys_at(point.revision) == keys
            for each in dict.fromkeys(sources)
        )
        if point.timeline == offered["timeline"] and not (is_true and merged_revision == point.revision):
            yield "offered-point-is-fiction", f"{subject}, but the cluster did not hold what {point.revision} merges to"


def _is_unproved_fork(model: ClusterModel, offered: Json, base: Backup) -> bool:
    """Only the next proof can show that a hidden restore has undone a backup."""
    is_disproved = any(offered["timeline"] in key and key.endswith(".mismatch") for key in model.objects)
    return not is_disproved and any(
        each.before.at < base.sealed_at < each.after.at for each in model.log.hidden_restores
    )


def _has_unseen_damage(model: ClusterModel, offered: Json) -> bool:
    return any(offered["timeline"] in key for key in model.log.unseen_damage)


def _merge(world: World, point: RecoveryPoint) -> bytes:
    base, _ = load_manifest(world.services.reader, point.cluster_id, point.base)
    with merged_file(world.services, point, base.snapshot, world.folder) as file:
        file.seek(0)
        return file.read()


def _check_latest(world: World, model: ClusterModel, ranges: list[Json]) -> Violations:
    """`--at latest` is the end of the log, unless a loss of data precedes that."""
    bases = [model.backups[base["backup_id"]] for each in ranges for base in each["bases"]]
    checked = ("latest", ranges and ranges[-1]["last_revision"], *(each.id for each in bases), model.log.harms)
    if not bases or checked in model.log.merged_points or model.log.unseen_damage:
        return
    model.log.merged_points.add(checked)
    try:
        point = resolve_point(world.services, model.id, RecoveryTarget(newest=True))
    except HoldfastError as error:
        yield f"latest-point-{error.code}", f"{model.id} has ranges, but --at latest fails: {error.message}"
        return
    wanted = model.wanted(world.now)
    good = [each for each in bases if each in wanted]
    if good and (wrong := model.unwanted(model.backups[point.base], world.now) - {"damaged"}):
        yield f"latest-point-is-{min(wrong)}", f"--at latest builds on {point.base}, although {good[-1].id} is good"
    if any(model.replaced_by[bases[-1].situation :]):  # a restore may have undone the end of the log: see rule 9
        return
    if bases[-1] in good and (point.timeline, point.revision) != (ranges[-1]["timeline"], ranges[-1]["last_revision"]):
        yield "latest-point-is-outdated", f"--at latest is revision {point.revision}, although {bases[-1].id} is good"


@rule(7, "run ended")
def a_merge_is_a_state_that_existed(world: World, outcome: Outcome, had_faults: bool) -> Violations:
    model = world.model.clusters.get(outcome.cluster_id)
    backup = model.backups.get(str(outcome.backup_id)) if model else None
    if backup and backup.kind == "p" and outcome.status == "succeeded":
        world.count("point restored" if outcome.job == "restore" else "point stored")
        if backup.state is None:
            yield "merged-backup-is-fiction", f"{backup.id} is verified, but the cluster never had that state"


@rule(7, "captured")
def a_new_key_is_saved(world: World, cluster: Cluster, error: str | None) -> Violations:
    """Only a backup saves the key that the points from now on need. After a fault, it may wait for a retry."""
    log = cluster.model.log
    troubles = world.faults.struck + sum(world.counts[f"{job} failed"] for job in ("backup", "restore", "capture"))
    if troubles > log.troubles[0] or error:
        log.troubles = troubles, world.now
    is_restoring = any(each.status in ("running", "waiting") for each in cluster.model.restores.values())
    is_busy, is_troubled = world.scheduler.is_busy or is_restoring, world.now - log.troubles[1] < _LONGEST_RETRY
    is_throttled = sum(world.now - each < DAY for each in log.own_backups) >= _PROMPT_BACKUPS
    if (
        log.unsaved_key_since
        and log.polls[-1].at > log.unsaved_key_since
        and not (is_busy or is_throttled or is_troubled)
    ):
        yield (
            "key-not-saved",
            f"{cluster.id} has had a new key since {log.unsaved_key_since:%H:%M}, but no backup starts",
        )


@rule(8, "captured")
def captures_carry_on(world: World, cluster: Cluster, error: str | None) -> Violations:
    if error and cluster.model.is_capturing:
        yield f"capture-fails-with-{error}", f"the capture of {cluster.id} fails, although etcd and AWS answer"
    log = cluster.model.log
    if not error and log.was_dated_ahead and cluster.model.is_capturing:
        yield "capture-reads-nothing", f"the capture of {cluster.id} has not read etcd since the clock was corrected"


@rule(7, "timeline")
def nothing_unseen_is_offered(world: World, model: ClusterModel, timeline: Json) -> Violations:
    for offered in timeline["ranges"]:
        if _period(world, offered)[1] > world.now:
            yield "offered-point-is-in-the-future", f"{model.id} offers points until {offered['end']}"


@rule(8, "timeline")
def promised_points_are_offered_or_explained(world: World, model: ClusterModel, timeline: Json) -> Violations:
    periods = [_period(world, each) for each in (*timeline["ranges"], *timeline["gaps"])]
    for moment in model.log.promised(world.now):
        if not any(start <= moment <= end for start, end in periods) and _has_left_a_trace(model, moment):
            yield "silent-loss", f"{model.id} was captured at {moment:%m-%d %H:%M:%S}, which is in no range and no gap"
    for gap in timeline["gaps"]:
        world.count(f"gap for {gap['reason']}")
        start, end = _period(world, gap)
        true = model.gap_reasons(start, end)
        # Holdfast's `restore` reads "restored or reset". Without UIDs, a refilled cluster looks restored.
        if "wipe" in true and not (gap["end"] and world.setup.uids and _backups_show_a_wipe(model, start, end)):
            true.add("restore")
        if _has_outlived_its_base(model, start, end):
            true.add("no_base")
        if gap["reason"] not in true:
            yield f"false-reason-{gap['reason']}", f"{model.id} has the gap {gap}; true reasons: {sorted(true)}"


def _has_left_a_trace(model: ClusterModel, moment: datetime) -> bool:
    """After a loss of the table, only a file can show how far the log had got."""
    lost_at = model.log.table_lost_at
    keys = (key for key in model.objects if key.startswith(f"{model.id}/log/") and key.endswith(_LOG_FILES))
    return moment > lost_at or any(moment <= complete_until(key) <= lost_at for key in keys)


def _backups_show_a_wipe(model: ClusterModel, start: datetime, end: datetime) -> bool:
    """It takes a backup from before and one from after. An acceptance before the end of the gap calls it intended."""
    earlier = next((each for each in model.own() if each.sealed_at <= start and model.looks_intact(each)), None)
    within = [each for each in model.own() if start < each.sealed_at and each.taken_at <= end]
    is_shown = any(map(model.looks_intact, within)) and not any(each.is_accepted for each in within[1:])
    return is_shown and bool(earlier and earlier.state and not earlier.state.loss)


def _has_outlived_its_base(model: ClusterModel, start: datetime, end: datetime) -> bool:
    """If backups continue while captures stop for longer than `keep`, the log expires, although it may yet catch up."""
    times = [*(each.at for each in model.log.captures), datetime.max.replace(tzinfo=UTC)]
    return any(
        stopped + WINDOW < backup.sealed_at < resumed
        for stopped, resumed in pairwise(times)
        if stopped <= end and start <= resumed
        for backup in model.backups.values()
    )


@rule(6, "check")
def a_broken_log_sets_off_an_alarm(world: World) -> Violations:
    for model in world.model.clusters.values():
        if not model.is_capturing or world.alarms[model.id] or not model.log.polls:
            continue
        if world.now - max(model.log.polls[-1].at, model.log.resumed_at) > _LAG_NOTICED_WITHIN:
            yield "no-alarm-for-lag", f"{model.id} was last captured at {model.log.polls[-1].at:%m-%d %H:%M}"
        gaps = world.terminal.observe("timeline", model.id, "--limit=0").value.get("gaps", ())
        for gap in (each for each in gaps if each["reason"] in _LOSSES and not each.get("noticed_at")):
            if world.now - _period(world, gap)[1] < DAY:
                yield "no-alarm-for-lost-log", f"{model.id} has the gap {gap}"

"""Rule 1: Holdfast never removes the last good backup, or the keys that it needs."""

import json
from collections.abc import Sequence
from datetime import datetime, timedelta
from itertools import pairwise, permutations

from holdfast.catalogue.catalog import list_backups
from holdfast.models.plan import Finding
from holdfast.models.run import Outcome
from simulation.events.commands import UNVERIFIED_DAYS
from simulation.log_model import WINDOW, complete_until
from simulation.model import DAMAGED, Backup, ClusterModel
from simulation.retention_model import is_kept
from simulation.tables import HARMLESS, Violations, rule
from simulation.world.world import DAY, World

# The default `keep` of a log that is turned off, and a day for the newest backup's age.
_LOG_KEPT = 8 * DAY
_LOSSES = {"damaged", "lost-bundle"}
_FALLS = {"emptied", "shrunk"}
# How long a backup is kept for the sake of writes that the cluster has lost.
_SAFETY_PERIOD = 30 * DAY


@rule(1, "removal")
def only_better_backups_displace(world: World, model: ClusterModel, backup: Backup) -> Violations:
    """A backup goes only when as many newer ones as promised exist, none of which has a doubt that it lacks.

    Retention lists the objects of only `keep_at_least` backups. Damage to the others counts once a check has been due.
    """
    doubts = model.possible_doubts(backup, world.now)
    if doubts & _FALLS:  # Holdfast has one doubt for a wipe and a recent fall
        doubts |= _FALLS
    if backup.is_held:
        yield "held", f"{backup.id} is removed although it is held"
    if backup.is_imported and not backup.damaged_at and world.now - backup.sealed_at < 6.9 * DAY:
        yield "just-imported", f"{backup.id} is removed within a week of its import"
    if doubts & {"damaged", "unverified"} or backup.kind == "p" or backup.is_emergency:
        return
    rivals = model.present() if backup.is_imported else model.own()
    newer = [each for each in rivals if each.id > backup.id and each.kind == backup.kind and not each.is_emergency]
    worse = {each.id: extra for each in newer if (extra := model.doubts(each, world.now) - doubts)}
    if len(worse) < len(newer):
        unseen = [each.id for each in newer if not (each.is_damage_known or each.is_marked_damaged)]
        worse = {name: extra for name, extra in worse.items() if not (extra <= _LOSSES and name in unseen)}
    if _is_promised(model, backup, newer):
        yield "too-few-left", f"{backup.id} is removed despite keep_{model.promised.rule}: {model.keep}"
    elif _is_promised(model, backup, [each for each in newer if each.id not in worse]):
        yield f"displaced-by-{min(set().union(*worse.values()))}", f"{backup.id} is removed in favour of {worse}"


@rule(1, "step")
def a_hold_is_listed(world: World) -> Violations:
    """The store's legal hold and a last check would still save the backup, so removals do not show an ignored hold."""
    for model in world.model.clusters.values():
        held = {each.id for each in model.present() if each.is_held and not (each.lost_entry and model.lost_catalogue)}
        with world.faults.suspended():
            listed = list_backups(world.services.reader, model.id) if held else ()
        for entry in (each for each in listed if each.backup_id in held and not each.held):
            yield "hold-not-listed", f"{entry.backup_id} is held, but retention does not see that"


def _is_promised(model: ClusterModel, backup: Backup, newer: Sequence[Backup]) -> bool:
    times = [each.taken_at for each in newer]
    return is_kept(backup.taken_at, times, model.promised.rule, model.keep, model.promised.at_least)


@rule(4, "removal")
def discarded_writes_stay_saved(world: World, model: ClusterModel, backup: Backup) -> Violations:
    if backup.is_emergency and not backup.damaged_at and world.now - backup.taken_at < _SAFETY_PERIOD:
        yield "emergency-backup-removed", f"{backup.id} is removed within 30 days"


@rule(1, "removal")
def unverified_backups_can_be_inspected(world: World, model: ClusterModel, backup: Backup) -> Violations:
    is_waiting = not (backup.verified_at or backup.damaged_at or backup.is_misdated or backup.kind == "p")
    if is_waiting and world.now - backup.taken_at < UNVERIFIED_DAYS * DAY:
        yield "unverified-too-soon", f"{backup.id} is removed within {UNVERIFIED_DAYS} days"
    if not (report := model.read(backup, DAMAGED)) or backup.is_misdated:
        return
    if world.now - datetime.fromisoformat(json.loads(report)["found_at"]) < UNVERIFIED_DAYS * DAY:
        yield "damaged-too-soon", f"{backup.id} is removed within {UNVERIFIED_DAYS} days of the report of its damage"


@rule(1, "removal")
def the_backup_before_a_loss_stays(world: World, model: ClusterModel, backup: Backup) -> Violations:
    """It stays for 30 days after a mass deletion or a manual rewind, unless that is accepted or undone."""
    later = [each for each in model.own() if each.id > backup.id and each.verified_at]
    if not later or backup.kind == "p" or backup.is_imported or model.possible_doubts(backup, world.now):
        return
    after = later[-1]
    if any(each.is_accepted for each in later) or model.possible_doubts(after, world.now) - {"shrunk"}:
        return
    fall = model.fall_before(after)
    is_rewound = model.has_uids and after.identity == backup.identity and after.revision < backup.revision
    is_lost = (fall and fall.before is backup) or (
        is_rewound and backup.situation < after.situation and not model.restores_after(backup)
    )
    if is_lost and world.now - after.taken_at < _SAFETY_PERIOD:
        yield "last-before-a-loss", f"{backup.id} is removed, although {after.id} has lost its data"


@rule(1, "removal")
def a_suspected_loss_keeps_the_backups(world: World, model: ClusterModel, backup: Backup) -> Violations:
    if backup.verified_at and not backup.damaged_at and backup.kind != "p" and _suspects_a_loss(world, model):
        yield "removal-while-paused", f"{backup.id} is removed although the newest backup shows a loss"


@rule(1, "roll-up removal")
def a_suspected_loss_keeps_the_log(world: World, model: ClusterModel, key: str) -> Violations:
    if _suspects_a_loss(world, model):
        yield "log-trimmed-while-paused", f"{key} is removed although the newest backup shows a loss"


def _suspects_a_loss(world: World, model: ClusterModel) -> bool:
    newest = model.newest_verified()
    if newest is None or "undone" in model.possible_doubts(newest, world.now):
        return False
    return bool(model.doubts(newest, world.now) & _FALLS)


@rule(1, "removal")
def drills_protect_backups(world: World, model: ClusterModel, backup: Backup) -> Violations:
    """Nothing goes while the newest tested backup has failed its drill. The newest that passed stays."""
    tested = _tested(world, model)
    if not tested or backup.kind == "p" or model.possible_doubts(backup, world.now) & {"damaged", "unverified"}:
        return
    if tested[0].failed_drill and not tested[0].is_removed and model.read(tested[0], "manifest.json"):
        yield "during-failed-drill", f"{backup.id} is removed although {tested[0].id} has failed its drill"
    if backup is next((each for each in tested if not each.failed_drill), None):
        yield "last-drilled", f"{backup.id} is removed although it is the newest that passed a drill"


def _tested(world: World, model: ClusterModel) -> list[Backup]:
    """Return the backups that were drilled in the last 29 days, newest first. No backup is newer than its drill.

    The drill of an imported file says nothing about the cluster's own backups, once one of them has been drilled.
    Once the file is removed, nothing shows that it was an import.
    """
    imports = [each for each in model.present() if each.is_imported]
    drilled = [
        (min(each.taken_at, each.drill[0]), each.drill[0], each) for each in model.backups.values() if each.drill
    ]
    ordered = sorted(drilled, key=lambda each: each[:2], reverse=True)
    recent = [backup for _, at, backup in ordered if (world.now - at).days < 29]
    has_own = any(backup not in imports for _, _, backup in drilled)
    return [each for each in recent if not (has_own and each in imports)]


@rule(1, "run ended")
def expired_backups_are_removed(world: World, outcome: Outcome, had_faults: bool) -> Violations:
    """Keeping everything would satisfy the other checks, so a run in good order must remove what has expired."""
    model = world.model.clusters.get(outcome.cluster_id)
    if model is None or outcome.job != "backup" or outcome.error or outcome.read_again or had_faults:
        return
    if "-p-" in str(outcome.backup_id):  # a merge applies no retention
        return
    if world.nodes.has_flipped_value(world.clusters[model.id]):  # the backup that first showed it stays
        return
    if any(each.is_imported and each.id == outcome.backup_id for each in model.backups.values()):  # nor does an import
        return
    current = model.backups.get(str(outcome.backup_id))
    if current is None or model.lost_catalogue or any(each.failed_drill for each in model.backups.values()):
        return
    newest = [each for each in model.own() if each.id >= current.id]
    if any(model.possible_doubts(each, world.now) & _FALLS for each in newest) or current.is_misdated:
        return  # retention is paused
    if any(one.taken_at < other.taken_at < one.started_at for one, other in permutations(model.backups.values(), 2)):
        return  # an adopted snapshot is dated before a backup whose data is older, which looks like lost writes
    # A backup that lacks the bundle of one of its nodes displaces none that has them all.
    most = max((len(each.bundles) for each in model.own()), default=0)
    whole = [each for each in model.good(world.now) if len(each.bundles) == most and not each.is_imported]
    for each in (
        each for each in model.own() if each.is_emergency and not (each.is_held or each.is_accepted or each.drill)
    ):
        much_newer = [newer for newer in whole if newer.taken_at - each.taken_at > _SAFETY_PERIOD]
        if len(much_newer) >= model.promised.at_least and not _is_in_recent_plan(model, each, whole[0]):
            yield "emergency-backup-never-expires", f"{each.id} is kept for more than 30 days"
    log_kept = _LOG_KEPT if model.file.continuous == "off" else WINDOW + DAY
    yield from _check_log_expiry(model, whole, log_kept)
    # The log's window ends at the newest good backup that the log has reached, which may not yet be that of this run.
    window_end = min((each.taken_at for each in whole[:2]), default=world.now)
    for kind in "rm":
        good = [each for each in whole if each.kind == kind and not each.is_emergency]
        for index, each in enumerate(good):
            # After a gap, ages count from the oldest of the backups that are always kept.
            skipped = model.promised.at_least - 1 if model.promised.rule == "days" else 0
            if _is_promised(model, each, good[skipped:index]) or _is_still_needed(model, each, whole[0]):
                continue
            if model.log.polls and not any(
                each.id < newer.id and window_end - newer.taken_at > log_kept for newer in good
            ):
                continue  # it may be a base
            if not (each.is_held or each.is_accepted or each.drill or each.id == outcome.backup_id):
                yield "never-expires", f"{each.id} is kept although {index} newer ones are good"


def _check_log_expiry(model: ClusterModel, good: Sequence[Backup], kept: timedelta) -> Violations:
    """With a backup every day, an unbroken log ends soon after its window."""
    if good and set(model.events) <= HARMLESS:
        rollups = (key for key in model.objects if key.startswith(f"{model.id}/log/") and key.endswith(".rollup"))
        for key in (each for each in rollups if good[0].taken_at - complete_until(each) > kept + DAY):
            yield "log-never-expires", f"{key} is kept although no point in the window needs it"


def _is_still_needed(model: ClusterModel, backup: Backup, newest: Backup) -> bool:
    """Return whether a restore may need it, or it marks where the cluster shrank or its data was replaced."""
    unfinished = (each for each in model.restores.values() if each.status != "succeeded")
    if any(each.status != "failed" or newest.taken_at - each.ended_at < 4 * DAY for each in unfinished):
        return True
    if _is_in_recent_plan(model, backup, newest):
        return True
    verified = [each for each in model.present() if each.verified_at]
    smaller = (each for each in verified if each.id > backup.id and each.size < backup.size)
    between = ((later, each) for later in smaller for each in verified if backup.id < each.id < later.id)
    if any(later.size < 0.6 * each.size and backup.size < each.size for later, each in between):
        return True  # without it, a peak would pass for the usual size, and a later backup for a fall
    intact = [each for each in verified if not each.damaged_at]
    return _marks_a_change(verified, backup) or _marks_a_change(intact, backup)


def _is_in_recent_plan(model: ClusterModel, backup: Backup, newest: Backup) -> bool:
    """Return whether a restore has dropped it, or it is the baseline for what was dropped."""
    recent = (each for each in model.restores.values() if newest.taken_at - each.ended_at < _SAFETY_PERIOD + 3 * DAY)
    return any(backup.id in str(each.approved_plan.get("lost")) for each in recent)


def _marks_a_change(line: Sequence[Backup], backup: Backup) -> bool:
    index = line.index(backup)
    return any(
        newer.situation != older.situation
        or newer.size < older.size
        or newer.is_emergency
        or newer.has_fallen_from(older)
        for newer, older in pairwise(line[max(index - 1, 0) : index + 2])
    )


@rule(1, "recovery")
def recovery_brings_a_good_backup(
    world: World, model: ClusterModel, good_before: Sequence[Backup], findings: Sequence[Finding]
) -> Violations:
    copied = {each.id: model.doubts(each, world.now) for each in model.present()}
    # A newer backup that could not be copied is named too.
    newer = [name for name in model.backups if good_before and name > good_before[0].id]
    is_warned = any(name in each.text for name in (*copied, *newer) for each in findings if each.level != "info")
    if good_before and model.registration != "removed" and all(copied.values()) and not is_warned:
        worst = min(set().union(*copied.values()), default="nothing")
        yield f"recovered-only-{worst}", f"{good_before[0].id} was left behind without a warning; copied: {copied}"

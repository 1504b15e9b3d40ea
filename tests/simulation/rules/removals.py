"""Rule 1: Holdfast never removes the last good backup, or the keys that it needs."""

from collections.abc import Sequence
from itertools import permutations

from holdfast.models.plan import Finding
from holdfast.models.run import Outcome
from simulation.model import Backup, ClusterModel
from simulation.tables import Violations, rule
from simulation.world.world import DAY, World

# The default `keep` of a log that is turned off, and a day for the newest backup's age.
_LOG_KEPT = 8 * DAY
_LOSSES = {"damaged", "lost-bundle"}


@rule(1, "removal")
def only_better_backups_displace(world: World, model: ClusterModel, backup: Backup) -> Violations:
    """A backup goes only when as many newer ones as promised exist, none of which has a doubt that it lacks.

    Retention lists the objects of only `keep_at_least` backups. Damage to the others counts once a check has been due.
    """
    doubts = model.possible_doubts(backup, world.now)
    if backup.is_held:
        yield "held", f"{backup.id} is removed although it is held"
    if backup.is_imported and not backup.damaged_at and world.now - backup.sealed_at < 6.9 * DAY:
        yield "just-imported", f"{backup.id} is removed within a week of its import"
    if doubts & {"damaged", "unverified"} or backup.kind == "p":
        return
    rivals = model.present() if backup.is_imported else model.own()
    newer = [each for each in rivals if each.id > backup.id and each.kind == backup.kind]
    worse = {each.id: extra for each in newer if (extra := model.doubts(each, world.now) - doubts)}
    if len(worse) < len(newer):
        unseen = [each.id for each in newer if not (each.is_damage_known or each.is_marked_damaged)]
        worse = {name: extra for name, extra in worse.items() if not (extra <= _LOSSES and name in unseen)}
    if len(newer) < model.keep:
        yield "too-few-left", f"{backup.id} is removed, which leaves {len(newer)} of the promised {model.keep}"
    elif len(newer) - len(worse) < model.keep:
        yield f"displaced-by-{min(set().union(*worse.values()))}", f"{backup.id} is removed in favour of {worse}"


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
    if any(each.is_imported and each.id == outcome.backup_id for each in model.backups.values()):  # nor does an import
        return
    if any(each.status != "succeeded" for each in model.restores.values()):  # it may still need its backup
        return
    tested = sorted((each for each in model.backups.values() if each.drill), key=lambda each: each.id)
    has_lost = any((each.state and each.state.loss) or each.gaps for each in model.backups.values())
    if has_lost or model.situation > 1 or not world.model.is_pristine or any(each.failed_drill for each in tested):
        return
    if any(one.taken_at < other.taken_at < one.started_at for one, other in permutations(model.backups.values(), 2)):
        return  # an adopted snapshot is dated before a backup whose data is older, which looks like lost writes
    # A backup that lacks the bundle of one of its nodes displaces none that has them all.
    most = max((len(each.bundles) for each in model.own()), default=0)
    whole = [each for each in model.good(world.now) if len(each.bundles) == most and not each.is_imported]
    for kind in "rm":
        good = [each for each in whole if each.kind == kind]
        for each in good[model.file.keep :]:
            if model.log.polls and not any(
                each.id < newer.id and whole[0].taken_at - newer.taken_at > _LOG_KEPT for newer in good
            ):
                continue  # it may be a base: the log's window ends at the newest good backup
            if not (each.is_held or each.is_accepted or each.drill or each.id == outcome.backup_id):
                yield "never-expires", f"{each.id} is kept although {model.file.keep} newer ones are good"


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

"""Rule 10: a harmless history raises no alarm, except one for each real mass deletion."""

from itertools import pairwise

from simulation.model import ClusterModel, Fall
from simulation.tables import EXPECTED, HARMLESS, Violations, rule
from simulation.world.world import World

EXPECTED |= {"an accepted fall recurs"}
_SUSPICIOUS = "SuspiciousBackups"


@rule(10, "check")
def only_a_loss_is_suspicious(world: World) -> Violations:
    """This holds in any history."""
    for model in world.model.clusters.values():
        newest = model.newest_verified()
        if newest is None or _SUSPICIOUS not in world.alarms[model.id]:
            continue
        if newest.is_accepted and newest.taken_at > world.now:
            continue  # it cannot be `latest`, so the loss is reported until the next backup
        has_lost = any(newest.has_fallen_from(each) or newest.identity != each.identity for each in model.present())
        if has_lost and any(each.is_accepted and each.is_unplaced for each in model.present()):
            continue  # nothing shows which backups that acceptance covers
        # Holdfast may not know yet that a newer one is damaged or misdated.
        suspects = (each for each in model.present() if each.taken_at >= newest.true_time)
        if not any(model.possible_doubts(each, world.now) & {"emptied", "shrunk"} for each in suspects):
            yield "suspicious-without-a-loss", f"{model.id} sets off the alarm, but {newest.id} lacks nothing"


@rule(10, "check")
def a_harmless_history_is_quiet(world: World) -> Violations:
    for model in (each for each in world.model.clusters.values() if set(each.events) <= HARMLESS):
        alarms = world.alarms[model.id]
        for alarm in sorted(alarms - {_SUSPICIOUS}) if model.newest_verified() else ():
            yield f"false-{alarm}", f"{model.id} sets it off, although nothing has gone wrong"
        if model.alarms_raised > model.mass_deletions:
            yield "too-many-alarms", f"{model.id} has had {model.alarms_raised} for {model.mass_deletions} deletions"
        if _repeats_an_accepted_fall(model):
            world.count("an accepted fall recurs")
            if _SUSPICIOUS in alarms:
                yield "alarm-for-an-accepted-fall", f"{model.id} has shrunk as it did before, which was accepted"


def _repeats_an_accepted_fall(model: ClusterModel) -> bool:
    """Return whether it has fallen since its last acceptance, but only between about the same sizes as then."""
    backups = [each for each in model.backups.values() if each.verified_at]
    steps = [Fall(*pair) for pair in pairwise(backups)]
    known = next((each for each in reversed(steps) if each.after.is_accepted), None)
    if known is None or not known.after.has_fallen_from(known.before):
        return False
    later = steps[steps.index(known) + 1 :]
    is_alike = all(0.9 * known.after.size <= each.after.size <= 1.1 * known.before.size for each in later)
    return is_alike and any(each.after.has_fallen_from(each.before) for each in later)

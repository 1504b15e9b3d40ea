"""Rule 6: if something promised is missing, an alarm is on. Once the faults stop, backups resume and alarms clear."""

from collections.abc import Iterator
from datetime import datetime, timedelta

from simulation.model import SNAPSHOT, ClusterModel
from simulation.tables import Violations, rule
from simulation.world.world import World

_GRACE = timedelta(hours=1)


@rule(6, "check")
def what_is_missing_sets_off_an_alarm(world: World) -> Violations:
    for model in world.model.clusters.values():
        if model.registration != "removed" and not world.alarms[model.id]:
            for what, text in _missing(world, model):
                yield f"no-alarm-for-{what}", f"{model.id}: {text}"


def _missing(world: World, model: ClusterModel) -> Iterator[tuple[str, str]]:
    if model.registration == "lost":
        if model.store_failed_at_apply and not model.is_in_trail:  # `cluster apply` has warned of that
            return
        yield "lost-cluster", "the table has lost it"
    if model.is_corruption_known and world.nodes.has_flipped_value(world.clusters[model.id]):
        yield "differing-members", "a backup has found that its members differ"
    verified = [each for each in model.own() if each.verified_at and each.taken_at <= world.now]
    due = [each for each in model.due[-2:] if each < world.now - _GRACE]
    # Only the store dates a backup whose clock was ahead, and a recovery stores it again.
    intact = (each for each in model.present() if model.looks_intact(each))
    times = [min(each.taken_at, model.objects[f"{model.id}/{each.id}/{SNAPSHOT}"].modified) for each in intact]
    if due and world.model.is_scheduled(model.id) and not any(each >= due[-1] for each in times):
        yield "missed-backup", f"there is no verified backup since {due[-1]:%m-%d %H:%M}"
    if verified and not any(each.is_misdated for each in model.present()):
        doubts = model.doubts(verified[0], world.now) & {
            "emptied",
            "shrunk",
            "failed-drill",
            "no-bundle",
            "lost-bundle",
        }
        if "undone" in model.possible_doubts(verified[0], world.now):  # the loss has been dealt with
            doubts -= {"emptied", "shrunk"}
        if verified[0].is_emergency:  # it promises only the database
            doubts.discard("no-bundle")
        if verified[0].is_marked_damaged:  # it can no longer be restored, with or without its bundles
            doubts -= {"no-bundle", "lost-bundle"}
        if model.looks_half_removed(verified[0]):
            return
        is_gone = verified[0].damaged_at and not model.read(verified[0], "damaged.json")
        for doubt in sorted(doubts | ({"damaged"} if is_gone and not model.looks_intact(verified[0]) else set())):
            yield doubt, f"its newest backup {verified[0].id} has the doubt {doubt}"


@rule(6, "calm")
def backups_resume_and_alarms_clear(world: World, since: datetime) -> Violations:
    for model in world.model.clusters.values():
        if not any(each.sealed_at > since and model.looks_intact(each) for each in model.present()):
            yield "backups-do-not-resume", f"{model.id} has had no backup since the faults stopped"
        for alarm in sorted(world.alarms[model.id]):
            yield f"{alarm}-stays-on", f"{model.id} still sets it off, {(world.now - since).days} days after the faults"

"""Rule 11: an approved restore finishes once the faults stop, with a verified backup on both sides of it."""

from datetime import datetime, timedelta

from holdfast.models.run import Outcome
from simulation.model import Restore
from simulation.tables import EXPECTED, Violations, rule
from simulation.world.world import DAY, World

EXPECTED |= {"restore of 1 node", "restore of 3 nodes", "restore after a late approval"}
_LATE = timedelta(minutes=10)
# After these, the approval no longer covers the situation, or has been lost.
_NEW_SITUATION = {
    "copies-change",
    "rotate-encryption-key",
    "replace-member",
    "lose-table",
    "recover-elsewhere",
    "remove-cluster",
}
# The override that covers etcd going down or coming back.
_OVERRIDES = dict.fromkeys(("etcd-crashes", "etcd-stops", "power-fails"), "no_emergency_snapshot")
_OVERRIDES["repair"] = "cluster_healthy"


@rule(11, "run ended")
def an_undisturbed_restore_succeeds(world: World, outcome: Outcome, had_faults: bool) -> Violations:
    if outcome.job != "restore" or outcome.error is None or had_faults:
        return
    restore = world.model.clusters[outcome.cluster_id].restore(outcome.run_id)
    is_stopped = {"stop-in-console", "abort", "abort-running"} & set(restore.cluster.events[restore.events_before :])
    if restore.status == "failed" and not is_stopped and _is_owed(world, restore):
        yield f"restore-ends-with-{outcome.error.code}", f"{restore.id} was approved, but: {outcome.error.message}"


@rule(11, "resumed without faults")
def a_resumed_restore_succeeds(world: World, restore: Restore) -> Violations:
    is_over = restore.is_rolled_back and restore.id not in restore.cluster.replaced_by
    if restore.status != "succeeded" and not is_over and _is_owed(world, restore):
        yield "restore-cannot-be-resumed", f"{restore.id} was approved, but does not finish after the faults"


def _is_owed(world: World, restore: Restore) -> bool:
    """Return whether a restore was approved, and nothing has happened that calls for a new plan."""
    model = restore.cluster
    backup, events = (
        model.backups.get(restore.approved_plan.get("backup_id", "")),
        set(model.events[restore.events_before :]),
    )
    if not restore.is_approved or restore.aborted_after is not None or events & _NEW_SITUATION:
        return False
    if (
        backup is None
        or backup.damaged_at
        or not model.bad_bundles.isdisjoint(backup.bundles)
        or any(key not in model.bundles for key in backup.bundles if not backup.is_removed)
    ):
        return False
    if any(
        each["code"] == "node_needs_repair" for each in restore.approved_plan["findings"]
    ):  # the approver overrode that
        return False
    if "kubelet-fails" in events and not all(host.has_kubelet for host in world.clusters[model.id].hosts.values()):
        return False  # that fault has not stopped yet
    if set(model.replaced_by[min(restore.situations) :]) - {restore.id}:
        return False
    made_at = datetime.fromisoformat(restore.approved_plan["made_at"])
    others = (each for each in model.restores.values() if each is not restore)
    if any(each.status == "running" or (each.steps and each.ended_at > made_at) for each in others):
        return False
    for name in events & _OVERRIDES.keys():
        if restore.steps or _OVERRIDES[name] not in restore.approved_plan["allowed"]:
            return False
    return restore.id in model.replaced_by or world.now - made_at <= DAY


@rule(11, "run ended")
def the_outcome_shows_the_way_forward(world: World, outcome: Outcome, had_faults: bool) -> Violations:
    if outcome.job != "restore" or outcome.status != "succeeded":
        return
    model = world.model.clusters[outcome.cluster_id]
    restore = model.restore(outcome.run_id)
    world.count("restore of 1 node" if world.setup.hosts == 1 else "restore of 3 nodes")
    if restore.approved_at - outcome.started_at > _LATE:
        world.count("restore after a late approval")
    if had_faults:
        return
    if all(each is restore or each.status != "running" for each in model.restores.values()):  # it would take the lease
        model.unfollowed.append((restore, len(model.events), _troubles(world)))
    command = outcome.forward_command
    for backup in [each for each in model.own() if each.id in restore.emergency_backups and not each.damaged_at][:1]:
        if backup.id != outcome.backup_id and not any(
            each.id in command and (each is backup or each.includes(backup)) for each in model.own()
        ):
            yield "no-way-forward", f"{restore.id} saved {backup.id}, but its outcome gives {command!r}"


@rule(11, "step")
def both_sides_are_backed_up(world: World) -> Violations:
    """A fault or another event can get in the way of the follow-up backup."""
    model = world.reached_by("ssh").model
    while model.unfollowed and not world.scheduler.is_busy:
        restore, events, troubles = model.unfollowed.pop()
        if (events, troubles) != (len(model.events), _troubles(world)) or model.registration == "lost":
            continue
        verified = [each for each in model.backups.values() if each.verified_at]
        if not any(timedelta() <= each.sealed_at - restore.ended_at < _LATE for each in verified):
            yield "no-backup-after-restore", f"{restore.id} has succeeded, but no verified backup follows it"
        for backup in (each for each in model.own() if each.id in restore.emergency_backups):
            if not (backup.verified_at or backup.damaged_at):
                yield "emergency-backup-unverified", f"{restore.id} has succeeded, but {backup.id} is not verified"


def _troubles(world: World) -> int:
    return world.faults.struck + sum(number for name, number in world.counts.items() if name.startswith("state "))

"""The end of every story: the faults stop, and the operators do what the manual says until all is well."""

from dataclasses import replace

from simulation.events.clusters import repair
from simulation.events.commands import UNVERIFIED_DAYS, apply_file
from simulation.events.people import drill
from simulation.world.cluster import Cluster
from simulation.world.terminal import Words
from simulation.world.world import DAY, World

# A damaged backup sets off its alarm until retention removes it, which takes this many new backups and days.
_MAX_DAYS = 4 + UNVERIFIED_DAYS + 4


def calm_down(world: World) -> None:
    world.tell("the faults stop")
    world.faults.stop()
    world.deliveries.clear()
    world.logs.stopped.clear()
    world.machines.failing_state, world.nodes.clock_offset_s = "", 0
    world.scheduler.settle()
    if any(model.registration == "lost" for model in world.model.clusters.values()):
        world.terminal.run("recover")
    for cluster in world.clusters.values():
        _put_in_order(world, cluster)
    since = world.now
    for _ in range(_MAX_DAYS):
        world.scheduler.pass_time(DAY)
        world.scheduler.settle()
        world.check()
        if not any(world.alarms.values()):
            break
        for cluster in world.clusters.values():
            _answer_alarms(world, cluster)
    world.observe("calm", since=since)


def _put_in_order(world: World, cluster: Cluster) -> None:
    for restore in [each for each in cluster.model.restores.values() if each.status == "waiting"]:
        world.terminal.run("restore", "abort", restore.id)
    world.scheduler.settle()
    for restore in [*cluster.model.restores.values()][-1:]:
        if restore.status == "failed" and restore.is_approved and restore.aborted_after is None:
            world.terminal.run("restore", "resume", restore.id)
            world.scheduler.settle()
            world.observe("resumed without faults", restore=restore)
    cluster.unlistable.clear()
    repair(world, cluster)
    file = replace(cluster.model.file, schedule="own", in_group=False, continuous="on")
    if apply_file(world, cluster, file).error.get("code") == "cluster_lost":  # the store missed its removal
        world.terminal.run("recover")
        apply_file(world, cluster, file)


def _answer_alarms(world: World, cluster: Cluster) -> None:
    model, alarms = cluster.model, world.alarms[cluster.id]
    if not alarms:
        return
    if model.lost_catalogue:
        world.terminal.run("backup", "index", cluster.id)
    for backup in model.present():
        if backup.is_held or backup.damaged_at:
            world.terminal.run("backup", "unhold", cluster.id, backup.id)
    world.terminal.run("status", cluster.id)
    for hint in dict.fromkeys(world.terminal.last_hints):
        if hint[:3] == ("backup", "index", cluster.id) or _accepts_a_real_loss(world, cluster, hint):
            world.terminal.run(*hint)
    if model.present():
        drill(world, cluster, "passed", sum(each.taken_at > world.now for each in model.present()))


def _accepts_a_real_loss(world: World, cluster: Cluster, hint: Words) -> bool:
    """Nobody accepts a backup that lacks nothing, so a false alarm stays on."""
    backup = cluster.model.backups.get(hint[3]) if hint[:3] == ("retention", "accept", cluster.id) else None
    return backup is not None and bool(cluster.model.possible_doubts(backup, world.now) & {"emptied", "shrunk"})

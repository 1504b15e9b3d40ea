"""Members that a restore has left out boot again, with their old data and a quorum of their own."""

from datetime import timedelta

from simulation.events.members import _is_ready, _restore, _write
from simulation.tables import event
from simulation.world.cluster import Cluster
from simulation.world.world import World


@event("emergencies", 1, _is_ready, writes=(0, 3))
def lost_members_return(world: World, cluster: Cluster, writes: int) -> None:
    """They accept `writes` that nobody asked to keep. The operator takes a backup, and then pastes the cure."""
    former, lost = cluster.etcd, [cluster.hosts[name] for name in ("n2", "n3")]
    assert former
    world.nodes.unreachable = frozenset(host.name for host in lost)
    for host in lost:
        host.crashed = True
    _restore(world, cluster)
    world.nodes.unreachable, restored = frozenset(), cluster.etcd
    world.observe("members restored", cluster=cluster, wanted=former)
    if restored is None:
        return
    _write(world, cluster)
    for host in lost:
        host.crashed = False
    for key in [key for key in former.keys if "/shop/" in key][:writes]:
        former.write(key, former.keys[key].data + b" ", world.now)
    backup = world.terminal.run("backup", "run", cluster.id).value["started"]["run_id"]
    world.scheduler.settle()
    world.observe("split is backed up", cluster=cluster, restored=restored, run=backup)
    world.scheduler.pass_time(timedelta(minutes=1))
    verdict = world.terminal.observe("member", "status", cluster.id).value["members"]["verdict"]
    for command in verdict["commands"]:
        reply = world.terminal.type(*command["line"].removesuffix(" --wait").split()[1:])
        world.scheduler.settle()
        if "started" in reply.value:
            world.terminal.run("restore", "approve", reply.value["started"]["run_id"])
            world.scheduler.settle()
    world.observe("split is cured", cluster=cluster, restored=restored)

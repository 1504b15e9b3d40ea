"""Silent corruption of a member's database and of a secrets bundle. faults.py has that of a snapshot."""

from dataclasses import replace
from datetime import timedelta

from simulation.events.commands import apply_file
from simulation.events.faults import lose_catalogue
from simulation.events.members import _is_ready, _restore, _stop, _write
from simulation.tables import event
from simulation.world.cluster import Cluster
from simulation.world.world import World


def _back_up(world: World, cluster: Cluster) -> None:
    world.scheduler.pass_time(timedelta(minutes=1))
    world.terminal.run("backup", "run", cluster.id)
    world.scheduler.settle()


def _run(world: World, *words: str) -> None:
    run = str(world.terminal.run(*words).value["started"]["run_id"])
    world.scheduler.settle()
    world.terminal.run("restore", "approve", run)
    world.scheduler.settle()


@event(
    "emergencies",
    2,
    _is_ready,
    host=("n2", "n3"),
    backups=(1, 3),
    catalogue=("kept", "lost", "rebuilt"),
    then=("others-are-lost", "logs-survive", "one-other-is-down", "latest-is-restored"),
)
def member_is_silently_corrupt(
    world: World, cluster: Cluster, host: str, backups: int, catalogue: str, then: str
) -> None:
    """An old value changes on one member's disk. Backups compare the members, and then the cluster is restored."""
    etcd, model = cluster.etcd, cluster.model
    assert etcd
    apply_file(world, cluster, replace(model.file, compares=True))
    _back_up(world, cluster)
    world.nodes.flipped = {etcd.member_id(host)}
    others = " ".join(name for name in cluster.hosts if name != host)
    if then == "one-other-is-down":  # so no majority decides
        _stop(world, cluster, "n1")
    for _ in range(backups):
        _back_up(world, cluster)
        model.is_corruption_known, model.own()[0].is_disputed = True, then == "one-other-is-down"
        world.observe("backups changed", model=model)
        _write(world, cluster)
    if catalogue != "kept":
        lose_catalogue(world, cluster)
    if catalogue == "rebuilt":
        world.terminal.run("backup", "index", cluster.id)
    world.check()
    if then == "latest-is-restored":
        _run(world, "restore", "run", cluster.id, "latest", "--allow", "cluster_healthy")
    else:
        _stop(world, cluster, others, files=host, logs=host if then == "logs-survive" else "")
        for name in others.split():
            cluster.hosts[name].data = None
        _restore(world, cluster)
    wanted = etcd if then == "logs-survive" else cluster.etcd
    world.observe("members restored", cluster=cluster, wanted=wanted)
    world.nodes.flipped = set()


@event("emergencies", 1, _is_ready)
def bundle_rots(world: World, cluster: Cluster) -> None:
    """The newest backup's data and the nodes' files are needed. On AWS, only the first attempt finds the damage."""
    etcd, model, objects = cluster.etcd, cluster.model, world.services.bundles.objects
    _back_up(world, cluster)
    _write(world, cluster)
    _back_up(world, cluster)
    key = model.own()[0].bundles[0]
    objects[key] = replace(objects[key], body=objects[key].body[::-1])
    _stop(world, cluster, "n1 n2 n3")
    for _ in range(2):
        _run(world, "restore", "run", cluster.id, "latest", "--mode", "full")
    world.observe("members restored", cluster=cluster, wanted=etcd)

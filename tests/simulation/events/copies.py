"""Outages after which only one copy has the newest writes, and what can happen while their restore's plan waits."""

from collections.abc import Callable
from datetime import timedelta

from simulation.events.clusters import delete_all_keys
from simulation.events.members import _fork, _is_ready, _stop, _write
from simulation.rules.advice import verdict_in
from simulation.tables import event
from simulation.world.cluster import Cluster
from simulation.world.etcd import Etcd
from simulation.world.terminal import Words, recommended_restores
from simulation.world.world import World

_ALL = "n1 n2 n3"


def _wait(world: World, minutes: int = 1) -> None:
    world.scheduler.settle()
    world.logs.catch_up()
    world.scheduler.pass_time(timedelta(minutes=minutes))
    world.scheduler.settle()


def _back_up(world: World, cluster: Cluster) -> None:
    world.terminal.run("backup", "run", cluster.id)
    _wait(world)


def _import(world: World, cluster: Cluster, etcd: Etcd) -> None:
    path = world.folder / "import.db"
    path.write_bytes(etcd.snapshot())
    world.terminal.type("backup", "import", cluster.id, str(path), "--taken-at", f"{world.now:%FT%TZ}", "--force")
    _wait(world)


def _leave_laggard(world: World, cluster: Cluster, *, files: str = "", logs: str = "") -> None:
    lagging = _fork(world, cluster)
    _write(world, cluster)
    cluster.hosts["n3"].data = lagging
    _stop(world, cluster, "n1 n2", files=f"{files} n3", logs=f"{logs} n3")


def _disks_are_lost(world: World, cluster: Cluster, _: Etcd) -> None:
    _stop(world, cluster, _ALL)


def _one_member_survives(world: World, cluster: Cluster, _: Etcd) -> None:
    _stop(world, cluster, "n1 n2")


def _backup_without_quorum(world: World, cluster: Cluster, _: Etcd) -> None:
    _leave_laggard(world, cluster, files="" if world.setup.log else "n1 n2")
    _back_up(world, cluster)


def _only_logs_are_ahead(world: World, cluster: Cluster, _: Etcd) -> None:
    _leave_laggard(world, cluster, logs="n1 n2")


def _newest_is_unreachable(world: World, cluster: Cluster, _: Etcd) -> None:
    _leave_laggard(world, cluster, files="n1")
    world.nodes.unreachable = frozenset({"n1"})


def _unverified_backup(world: World, cluster: Cluster, _: Etcd) -> None:
    world.machines.failing_state = "Verify"
    _back_up(world, cluster)
    _stop(world, cluster, _ALL)


def _import_is_ahead(world: World, cluster: Cluster, etcd: Etcd) -> None:
    _leave_laggard(world, cluster)
    _import(world, cluster, etcd)


def _members_disagree(world: World, cluster: Cluster, etcd: Etcd) -> None:
    """A follower has skipped writes, and only the leader is there to contradict it."""
    world.nodes.corrupt["n3", etcd], world.nodes.raises_alarms = _fork(world, cluster), False
    cluster.create("configmaps", "orders", 25)
    _stop(world, cluster, "n1")
    _back_up(world, cluster)
    world.observe("disagreeing members backed up", model=cluster.model, etcd=etcd)
    _stop(world, cluster, _ALL)


def _member_is_corrupt(world: World, cluster: Cluster, etcd: Etcd) -> None:
    """The only member that still runs has the highest revision, and a CORRUPT alarm."""
    world.nodes.corrupt["n3", etcd], world.nodes.raises_alarms = _fork(world, cluster, 10, commits=False), True
    _write(world, cluster)
    _stop(world, cluster, "n1 n2", files="n1 n2")


def _all_keys_are_deleted(world: World, cluster: Cluster, _: Etcd) -> None:
    _wait(world, 6)
    world.nodes.readable_logs = set(cluster.hosts)
    delete_all_keys(world, cluster)


def _emptied_cluster_is_backed_up(world: World, cluster: Cluster, etcd: Etcd) -> None:
    _all_keys_are_deleted(world, cluster, etcd)
    _back_up(world, cluster)


_OUTAGES: dict[str, Callable[[World, Cluster, Etcd], None]] = {
    each.__name__[1:].replace("_", "-"): each
    for each in (
        _disks_are_lost,
        _one_member_survives,
        _backup_without_quorum,
        _only_logs_are_ahead,
        _newest_is_unreachable,
        _unverified_backup,
        _import_is_ahead,
        _members_disagree,
        _member_is_corrupt,
        _all_keys_are_deleted,
        _emptied_cluster_is_backed_up,
    )
}


def _break(world: World, cluster: Cluster, etcd: Etcd, outage: str) -> None:
    """Let the cluster run on all hosts, take a write, and fail."""
    world.nodes.unreachable, world.nodes.corrupt = frozenset(), {}
    cluster.replace_data(etcd)
    _write(world, cluster)
    _OUTAGES[outage](world, cluster, etcd)
    _wait(world, 2)


def _advice(world: World, cluster: Cluster) -> Words | None:
    statuses = world.terminal.type("status", cluster.id).value.get("clusters", ())
    verdict = verdict_in(world.terminal.type("member", "status", cluster.id))
    return next(iter(recommended_restores([*(each.get("lost_data") for each in statuses), verdict])), None)


def _request(world: World, words: Words) -> str:
    run = str(world.terminal.run(*words).value["started"]["run_id"])
    _wait(world)
    return run


@event(
    "emergencies",
    5,
    _is_ready,
    outage=tuple(_OUTAGES),
    meanwhile=(
        "nothing",
        "nothing",
        "import",
        "node-returns",
        *(each for each in _OUTAGES if each != "newest-is-unreachable"),
    ),
    source=("advised", "advised", "latest"),
)
def copies_differ(world: World, cluster: Cluster, outage: str, meanwhile: str, source: str) -> None:
    """If a run is refused, the operator follows its hint."""
    etcd = cluster.etcd
    assert etcd
    _break(world, cluster, etcd, outage)
    unnamed = ("restore", "run", cluster.id)
    words = (*unnamed, source) if source == "latest" else _advice(world, cluster) or unnamed
    run = _request(world, words)
    cluster.model.events += ["copies-change"] * (meanwhile != "nothing")
    if meanwhile == "import":
        _import(world, cluster, etcd)
    elif meanwhile == "node-returns":
        world.nodes.unreachable = frozenset()
    elif meanwhile in _OUTAGES and cluster.etcd is None:
        _break(world, cluster, etcd, meanwhile)
    for _ in range(4):
        world.terminal.run("restore", "approve", run)
        _wait(world)
        outcome = world.services.runs.get(cluster.id, run).outcome
        hint = outcome.error.hint if outcome and outcome.error else ""
        if commands := recommended_restores(hint):
            words = commands[0]
        elif "member-is-corrupt" in (outage, meanwhile) and "--allow no_emergency_snapshot" in hint:
            words += ("--allow", "no_emergency_snapshot")
        elif hint.startswith("Make the node reachable"):
            world.nodes.unreachable = frozenset()
        else:
            break
        run = _request(world, words)
    if source == "advised":
        world.observe("hints followed", model=cluster.model, run=run)
    for name in world.nodes.unreachable:  # its replacement is empty
        cluster.hosts[name].data = None
    world.nodes.unreachable, world.nodes.corrupt = frozenset(), {}
    if cluster.model.situation == 1:
        cluster.replace_data(etcd)


@event("emergencies", 1, lambda world, cluster: _is_ready(world, cluster) and not world.setup.log, backups=(0, 1))
def deletion_is_undone(world: World, cluster: Cluster, backups: int) -> None:
    """Only the members' write-ahead logs have the deleted objects."""
    _back_up(world, cluster)
    world.terminal.run("backup", "hold", cluster.id, cluster.model.own()[0].id)
    world.nodes.readable_logs = set(cluster.hosts)
    cluster.create("configmaps", "orders", 3)
    wanted, keys = _fork(world, cluster), cluster.keys_in("orders")
    cluster.write(deletions=keys)
    for _ in range(backups):
        _back_up(world, cluster)
    point = ("--before-deletion", keys[-1].removeprefix("/registry/"), "--allow", "cluster_healthy")
    changes = world.terminal.run("timeline", cluster.id).value["changes"]
    world.observe("incidents listed", changes=changes, revision=wanted.revision + 1, count=len(keys))
    world.terminal.run("restore", "approve", _request(world, ("restore", "run", cluster.id, *point)))
    world.scheduler.settle()
    world.observe("deletion undone", cluster=cluster, wanted=wanted)

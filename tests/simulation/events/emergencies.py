"""Emergencies from start to end. Single events rarely line up like this by chance."""

from datetime import timedelta

from simulation.events.restores import request_restore
from simulation.rules.advice import verdict_in, wanted_data_on_nodes
from simulation.tables import EVENTS, event
from simulation.world.cluster import Cluster
from simulation.world.terminal import Reply, recommended_restores
from simulation.world.world import World

# What can happen while a restore waits: each event with its arguments.
_MEANWHILE: dict[str, dict[str, str | int]] = {
    "write": {},
    "etcd-crashes": {"hosts": 3},
    "repair": {},
    "wipe": {},
    "reinstall": {},
    "restore-manually": {"age": 1},
    "rotate-encryption-key": {"old": "dropped"},
    "restore": {"backup": 1, "mode": "etcd"},
    "back-up": {},
    "worker-is-replaced": {},
}
_OUTAGES: dict[str, dict[str, str | int]] = {"etcd-stops": {}, "power-fails": {}, "kubelet-fails": {"hosts": 3}}


def _is_ready(_: World, cluster: Cluster) -> bool:
    is_changing = any(each.status == "running" for each in cluster.model.restores.values())
    return cluster.access == "ssh" and bool(cluster.model.present()) and not is_changing


def _wait(world: World, minutes: int) -> None:
    world.logs.catch_up()
    world.scheduler.pass_time(timedelta(minutes=minutes))
    world.scheduler.settle()


def _let_happen(world: World, cluster: Cluster, name: str) -> None:
    if EVENTS[name].when(world, cluster):
        cluster.model.events.append(name)
        EVENTS[name].action(world, cluster, **(_MEANWHILE | _OUTAGES)[name])


def _approve(world: World, request: Reply) -> None:
    world.scheduler.settle()
    if not request.code:
        world.terminal.run("restore", "approve", request.value["started"]["run_id"])
        world.scheduler.settle()


@event(
    "emergencies",
    4,
    _is_ready,
    what=("wipe", "etcd-crashes", "etcd-stops", "power-fails", "kubelet-fails"),
    minutes=(5, 5, 1500),
)
def recover_as_advised(world: World, cluster: Cluster, what: str, minutes: int) -> None:
    """Lose etcd, notice that after some minutes, and run the command that `member status` recommends."""
    _let_happen(world, cluster, "write")
    _wait(world, 2)
    _let_happen(world, cluster, what)
    _wait(world, minutes)
    world.observe("step")
    situation = cluster.model.situation
    on_nodes = wanted_data_on_nodes(world, cluster)
    verdict = verdict_in(world.terminal.type("member", "status", cluster.id))
    if verdict.get("cause") == "service_down":
        _let_happen(world, cluster, "repair")
    for words in recommended_restores(verdict)[:1]:
        _approve(world, world.terminal.run(*words))
    is_restored = cluster.model.situation > situation or verdict.get("cause") == "service_down"
    world.observe("advice followed", cluster=cluster, is_restored=is_restored, on_nodes=on_nodes)


@event(
    "emergencies",
    5,
    _is_ready,
    meanwhile=("write", "write", *_MEANWHILE),
    minutes=(20, 1, 20, 600),
    allow=("healthy", "healthy", "unsaved", "none"),
    backup=("latest", "unnamed"),
)
def approve_late(
    world: World, cluster: Cluster, meanwhile: str, minutes: int, allow: str, backup: str = "latest"
) -> None:
    if meanwhile == "repair" or allow == "none":
        _let_happen(world, cluster, "etcd-crashes")
    request_restore(world, cluster, backup, "etcd", allow)
    world.scheduler.settle()
    waiting = [each.id for each in cluster.model.restores.values() if each.status == "waiting"]
    _wait(world, 1)
    for name in ("write", meanwhile, "write"):
        _let_happen(world, cluster, name)
    _wait(world, minutes)
    for run in waiting[-1:]:
        world.terminal.run("restore", "approve", run)


@event(
    "emergencies",
    2,
    _is_ready,
    script=("start_api", "fetch", "stop_pods", "swap", "etcd_ready"),
    meanwhile=("write", "wipe", "repair", "restore-manually"),
)
def resume_late(world: World, cluster: Cluster, script: str, meanwhile: str) -> None:
    """A restore fails at a script, and is resumed after something else has happened."""
    world.faults.outages.add(script)
    request = world.terminal.run("restore", "run", cluster.id, "latest", "--allow", "cluster_healthy")
    _approve(world, request)
    world.faults.outages.remove(script)
    for name in (meanwhile, "write"):
        _let_happen(world, cluster, name)
    _wait(world, 20)
    if not request.code:
        world.terminal.run("restore", "resume", request.value["started"]["run_id"])

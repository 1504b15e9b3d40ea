"""A cluster's ordinary life. Every deletion here is meant."""

from dataclasses import replace
from datetime import timedelta
from typing import get_args

from simulation.events.commands import apply_file
from simulation.events.people import is_registered
from simulation.retention_model import Rule
from simulation.tables import EXPECTED, event
from simulation.world.cluster import Cluster
from simulation.world.world import World

EXPECTED |= {"replace-member succeeded"}
# Larger snapshots only cost time.
_MAX_GROWTH = 150
_CI_OBJECTS = 60


def _is_serving(_: World, cluster: Cluster) -> bool:
    return cluster.is_serving


def _is_at_rest(_: World, cluster: Cluster) -> bool:
    is_changing = any(each.status == "running" for each in cluster.model.restores.values())
    return cluster.access == "ssh" and cluster.is_whole and not is_changing


@event("life", 3, lambda *at: _is_serving(*at) and len(at[1].keys_in("team")) < _MAX_GROWTH, objects=(60, 10, 30, 100))
def grow(_: World, cluster: Cluster, objects: int) -> None:
    cluster.create("configmaps", "team", objects)


@event("life", 3, lambda *at: _is_serving(*at) and at[1].keys_in("team"), percent=(100, 100, 50, 20))
def retire_workloads(_: World, cluster: Cluster, percent: int) -> None:
    keys = cluster.keys_in("team")
    cluster.delete_on_purpose(keys[: len(keys) * percent // 100])


@event(
    "life",
    2,
    lambda *at: _is_serving(*at) and at[1].access != "api" and not at[1].keys_in("noisy"),
    resource=("events", "events", "leases"),
)
def events_pile_up(_: World, cluster: Cluster, resource: str) -> None:
    cluster.create(resource, "noisy", 80)


@event("life", 3, lambda *at: _is_serving(*at) and at[1].keys_in("noisy"))
def events_expire(_: World, cluster: Cluster) -> None:
    cluster.delete_on_purpose(cluster.keys_in("noisy"))


@event("life", 1.5, _is_serving, nights=(1, 2))
def shrink_nightly(world: World, cluster: Cluster, nights: int) -> None:
    """CI jobs fill the cluster by day, and are gone by the nightly backup. The operator accepts that if asked to."""
    for _ in range(nights):
        if cluster.is_serving:
            cluster.create("configmaps", "ci", _CI_OBJECTS)
        world.terminal.run("backup", "run", cluster.id)
        world.scheduler.settle()
        if cluster.is_serving:
            cluster.delete_on_purpose(cluster.keys_in("ci"))
        world.scheduler.pass_time(timedelta(days=1))
        if _has_meant_fall(world, cluster):
            accept_meant_fall(world, cluster)


def _has_meant_fall(_: World, cluster: Cluster) -> bool:
    newest = cluster.model.newest_verified()
    fall = cluster.model.fall_before(newest) if newest else None
    return fall is not None and not fall.is_mistake


@event("life", 2, _has_meant_fall)
def accept_meant_fall(world: World, cluster: Cluster) -> None:
    newest = cluster.model.newest_verified()
    assert newest
    world.terminal.run("retention", "accept", cluster.id, newest.id)


@event("life", 1, _is_at_rest)
def upgrade(world: World, cluster: Cluster) -> None:
    """Upgrade Kubernetes and etcd, and migrate the stored ConfigMaps."""
    world.nodes.upgrade()
    cluster.write([key for key in (*cluster.keys_in("kube-system"), *cluster.objects) if "/configmaps/" in key])


@event("life", 2, lambda *at: _is_at_rest(*at) and len(at[1].hosts) == 3, host=(3, 1))
def replace_member(world: World, cluster: Cluster, host: int) -> None:
    world.scheduler.settle()
    cluster.hosts[f"n{host}"].crashed = True
    reply = world.terminal.type("member", "replace", cluster.id, f"n{host}")
    world.scheduler.settle()
    if not reply.code:
        world.terminal.run("restore", "approve", reply.value["started"]["run_id"])
        world.scheduler.settle()


@event("life", 2, is_registered, rule=(*get_args(Rule.__value__), "daily", "days"), keep=(2, 1, 3), at_least=(1, 1, 2))
def retain_by(world: World, cluster: Cluster, rule: Rule, keep: int, at_least: int) -> None:
    apply_file(world, cluster, replace(cluster.model.file, rule=rule, keep=keep, at_least=at_least))

"""What goes wrong in Holdfast's own account, and on the way to the nodes."""

from dataclasses import replace
from datetime import timedelta
from typing import get_args

from simulation.events.people import AGES, backup_at, has_backups
from simulation.model import MANIFEST, SNAPSHOT
from simulation.tables import EXPECTED, event
from simulation.world.cluster import Cluster
from simulation.world.faults import Effect, Target
from simulation.world.world import World

_TARGETS, _EFFECTS = get_args(Target.__value__), get_args(Effect.__value__)
# About as many calls as a restore makes.
_CALLS = {"store": 120, "table": 60, "node": 16, "service": 3}
_SCRIPTS = ("swap", "swap", "fetch", "stop_pods", "etcd_ready", "start_api", "snapshot", "bundle")
_STATES = ("Verify", "Snapshot", "Retain")
_DELIVERIES = {"twice": (0, 1), "late": (3,), "never": ()}

EXPECTED |= {f"{target} call {effect}" for target in _TARGETS for effect in _EFFECTS}
EXPECTED |= {f"script {script} fails" for script in _SCRIPTS} | {f"state {state} fails" for state in _STATES}


@event("calls", 10, target=("store", "store", "table", *_TARGETS), effect=_EFFECTS, percent=range(100))
def call_fault(world: World, _: Cluster, target: Target, effect: Effect, percent: int) -> None:
    """Let one of the next calls fail, or kill its caller. `percent` says how far ahead that call is."""
    world.faults.arm(target, effect, _CALLS[target] * percent // 100)


@event("scripts", 4, script=_SCRIPTS, host=(1, 3))
def script_fails(world: World, _: Cluster, script: str, host: int) -> None:
    world.faults.failing_scripts.append((script, f"n{min(host, world.setup.hosts)}"))


@event("scripts", 1.5, state=_STATES)
def backup_state_fails(world: World, _: Cluster, state: str) -> None:
    world.machines.failing_state = state


@event("outages", 2, what=("bundle", "bundle", "snapshot", "store", "table", "node"))
def outage(world: World, _: Cluster, what: str) -> None:
    world.faults.outages.add(what)


@event("always", 5, lambda world, _: world.faults.outages)
def outages_end(world: World, _: Cluster) -> None:
    world.faults.outages.clear()


@event("deliveries", 3, arrives=tuple(_DELIVERIES))
def schedule_event(world: World, cluster: Cluster, arrives: str) -> None:
    world.deliveries[cluster.id] = tuple(timedelta(hours=each) for each in _DELIVERIES[arrives])


@event("deliveries", 2, seconds=(30, 120, 0))
def stop_events_are_late(world: World, _: Cluster, seconds: int) -> None:
    world.machines.stop_event_delay_s = seconds


@event("deliveries", 1)
def backup_states_run_twice(world: World, _: Cluster) -> None:
    world.machines.repeats_states = True


@event("damage", 3, has_backups, file=("snapshot", "snapshot", "manifest"), how=("truncated", "lost", "rots"), age=AGES)
def damage_object(world: World, cluster: Cluster, file: str, how: str, age: int) -> None:
    backup, objects = backup_at(cluster, age), world.services.snapshots.objects
    key = f"{cluster.id}/{backup.id}/{SNAPSHOT if file == 'snapshot' else MANIFEST}"
    if backup.damaged_at:
        return
    if how == "lost":
        del objects[key]
    else:
        body = objects[key].body
        objects[key] = replace(objects[key], body=body[:100] if how == "truncated" else body[::-1])
    backup.damaged_at = world.now
    _note_loss(world, cluster, f"{key}: {how}", is_record=(file, how) != ("snapshot", "rots"))


@event("damage", 0.5, lambda *at: has_backups(*at) and at[1].model.has_bundles, age=AGES)
def lose_bundles(world: World, cluster: Cluster, age: int) -> None:
    backup = backup_at(cluster, age)
    for key in backup.bundles:
        world.services.bundles.objects.pop(key, None)
    _note_loss(world, cluster, f"the bundles of {backup.id} are lost")


@event("disasters", 1.5, has_backups)
def lose_catalogue(world: World, cluster: Cluster) -> None:
    objects = world.services.snapshots.objects
    for key in [each for each in objects if each.startswith(f"{cluster.id}/catalog/")]:
        del objects[key]
    for backup in cluster.model.backups.values():
        backup.lost_entry = True
    cluster.model.lost_catalogue = True
    _note_loss(world, cluster, "the catalogue is lost")


@event("disasters", 1.5)
def lose_table(world: World, cluster: Cluster) -> None:
    world.services.create_table()
    for model in world.model.clusters.values():
        model.registration = "removed" if model.registration == "removed" else "lost"
        model.log.lost_table(world.now)
    _note_loss(world, cluster, "the table is empty")


def _note_loss(world: World, cluster: Cluster, text: str, *, is_record: bool = True) -> None:
    world.tell(text)
    world.model.is_pristine &= not is_record
    cluster.model.changes += 1

"""What operators do from day to day."""

from dataclasses import replace
from datetime import timedelta

from builders.drills import drill_record
from holdfast.adapters.storage.memory import StoredObject
from holdfast.catalogue.drill_records import write_record
from holdfast.common.naming import scheduled_run_id
from holdfast.fleet.recovery.execution import recover
from holdfast.fleet.recovery.plan import plan_recovery
from holdfast.fleet.recovery.source import Source
from holdfast.models.drill import DrillResult
from holdfast.models.run import BackupRequest
from simulation.events.commands import apply_file, note_recovery
from simulation.model import Backup, Schedule
from simulation.tables import event
from simulation.world.cluster import Cluster
from simulation.world.world import World

# Which of a cluster's backups an event concerns: 0 is the newest.
AGES = (0, 0, 0, 1, 2, 5)


def has_backups(_: World, cluster: Cluster) -> bool:
    return bool(cluster.model.present())


def is_registered(_: World, cluster: Cluster) -> bool:
    return cluster.model.registration in ("registered", "recovered")


def backup_at(cluster: Cluster, age: int) -> Backup:
    backups = cluster.model.present()
    return backups[min(age, len(backups) - 1)]


@event("always", 3, days=(1, 1, 1, 1, 2, 4))
def days_pass(world: World, _: Cluster, days: int) -> None:
    world.scheduler.pass_time(timedelta(days=days))


@event("always", 3, minutes=(20, 1, 240))
def minutes_pass(world: World, _: Cluster, minutes: int) -> None:
    world.scheduler.pass_time(timedelta(minutes=minutes))
    world.check()


@event("hints", 6, lambda world, _: world.terminal.hints, number=(0, 0, 0, 1, 1, 2, 3))
def follow_hint(world: World, _: Cluster, number: int) -> None:
    hints = world.terminal.hints
    world.terminal.run(*hints.pop(number % len(hints)))


@event("hints", 2)
def read_status(world: World, cluster: Cluster) -> None:
    world.terminal.run("status", cluster.id)


@event("always", 2)
def back_up(world: World, cluster: Cluster) -> None:
    world.terminal.run("backup", "run", cluster.id)


@event("upkeep", 1, has_backups, age=AGES)
def hold(world: World, cluster: Cluster, age: int) -> None:
    backup = backup_at(cluster, age)
    world.terminal.run("backup", "unhold" if backup.is_held else "hold", cluster.id, backup.id)


@event("upkeep", 1.5, has_backups, age=(0, 0, 0, 1))
def accept(world: World, cluster: Cluster, age: int) -> None:
    """Accept a backup, and confirm that if Holdfast asks for it."""
    words = ("retention", "accept", cluster.id, backup_at(cluster, age).id)
    if world.terminal.run(*words).error.get("code") == "cluster_lost_data":
        world.terminal.run(*words, "--confirm", cluster.id)


@event("upkeep", 1, has_backups, age=AGES)
def verify(world: World, cluster: Cluster, age: int) -> None:
    world.terminal.run("backup", "verify", cluster.id, backup_at(cluster, age).id)


@event("upkeep", 1)
def apply_retention(world: World, cluster: Cluster) -> None:
    world.terminal.run("retention", "apply", cluster.id)


@event("upkeep", 0.5)
def rebuild_catalogue(world: World, cluster: Cluster) -> None:
    world.terminal.run("backup", "index", cluster.id)


@event("upkeep", 0.5)
def audit(world: World, _: Cluster) -> None:
    """Build an evidence report, as happens at the end of every story."""
    world.observe("audit")


@event("upkeep", 3, lambda _, cluster: cluster.access == "etcd" and cluster.is_serving, hours_old=(5, 30, 1000))
def adopt(world: World, cluster: Cluster, hours_old: int) -> None:
    """Adopt a snapshot that the cluster took by itself, as a schedule with `adopt` does."""
    assert cluster.etcd
    taken_at = world.now - timedelta(hours=hours_old)
    if cluster.model.state_of(cluster.etcd).loss or cluster.model.was_restored_since(taken_at):  # too new to date back
        taken_at = world.now - timedelta(seconds=1)
    name = f"edge/etcd-snapshot-n1-{int(taken_at.timestamp())}"
    world.services.own_bucket.objects = {name: StoredObject(cluster.etcd.snapshot(), "", taken_at, "")}
    request = BackupRequest(cluster=cluster.id, kind="recurring", adopt=True)
    with world.faults.suspended():
        world.services.executions.start(scheduled_run_id(cluster.id, world.now), request.model_dump_json())


@event("drills", 4, has_backups, result=("failed", "passed", "passed", "inconclusive"), age=AGES)
def drill(world: World, cluster: Cluster, result: DrillResult, age: int) -> None:
    """Record a drill's result. Running one takes a real etcd: see scenario/test_drill*.py."""
    backup = backup_at(cluster, age)
    if not cluster.model.looks_intact(backup):
        return
    result = result if cluster.model.is_restorable(backup) else "failed"
    with world.faults.suspended():
        write_record(world.services.writer, drill_record(cluster.id, backup.id, world.now, result, reason="named"))
    backup.drill = backup.drill if result == "inconclusive" else (world.now, result)
    world.tell(f"the drill of {backup.id} is {result}")


@event("files", 1.5, is_registered, keep=(1, 2, 3, 4))
def change_retention(world: World, cluster: Cluster, keep: int) -> None:
    apply_file(world, cluster, replace(cluster.model.file, keep=keep))


@event("files", 2, is_registered, schedule=("own", "own", "paused", "none"))
def change_schedule(world: World, cluster: Cluster, schedule: Schedule) -> None:
    apply_file(world, cluster, replace(cluster.model.file, schedule=schedule))


@event("files", 2, is_registered, schedule=("none", "none", "own", "paused"))
def join_group(world: World, cluster: Cluster, schedule: Schedule) -> None:
    """The last cluster leads the group."""
    is_leader = cluster.id == world.setup.clusters[-1]
    apply_file(world, cluster, replace(cluster.model.file, in_group=True, schedule="group" if is_leader else schedule))


@event("files", 0.5, is_registered)
def remove_cluster(world: World, cluster: Cluster) -> None:
    world.terminal.run("cluster", "remove", cluster.id)


@event("always", 4, lambda _, cluster: cluster.model.registration in ("removed", "recovered"))
def apply_again(world: World, cluster: Cluster) -> None:
    apply_file(world, cluster, cluster.model.file)


@event("always", 4, lambda _, cluster: cluster.model.registration == "lost")
def recover_in_place(world: World, _: Cluster) -> None:
    world.terminal.run("recover")


@event("disasters", 2, has_backups, newest=(0, 1, 1, 2))
def recover_elsewhere(world: World, _: Cluster, newest: int) -> None:
    """Lose the region, and run `recover --from` on a new stack. The command line would open the buckets on AWS."""
    old, models = world.services, world.model.clusters.values()
    good_before = {model.id: model.good(world.now) for model in models}
    world.scheduler.cancel_tasks()
    world.install()
    world.model.is_pristine = False
    assert old.signing.key
    source = Source("s3://old", old.snapshots, old.bundles, trusted=(old.signing.key.public_key(),))
    with world.faults.suspended():
        plan = plan_recovery(world.services, source, newest=newest or None)
        findings = (*plan.findings, *recover(world.services, plan, source))
    world.tell(f"recovered on a new stack; findings: {[each.code for each in findings]}")
    for model in models:
        model.registration = "removed" if model.registration == "removed" else "lost"
        note_recovery(world, model)
        model.log.moved(world.now)
        if not any(map(model.looks_intact, model.own())):  # the new stack has nothing that shows its past
            model.due.clear()
        for backup in model.present():
            backup.is_copied = True
        for backup in (each for each in model.backups.values() if each.damaged_at and each not in model.present()):
            backup.is_held = False  # it could not be copied, and stays in the old bucket
        for restore in model.restores.values():
            restore.interrupt()
        world.observe("recovery", model=model, good_before=good_before[model.id], findings=findings)

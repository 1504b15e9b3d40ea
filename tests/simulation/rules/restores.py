"""Rules 3 to 5: a restore acts only as approved, saves the writes that it discards, and never lowers the revision."""

from datetime import datetime, timedelta

from holdfast.adapters.state.failures import LeaseHeldError
from holdfast.common.naming import due_run_id
from holdfast.models.run import BackupRequest
from simulation.model import SNAPSHOT, Backup, Restore
from simulation.tables import Violations, rule
from simulation.world.cluster import Cluster
from simulation.world.etcd import Etcd
from simulation.world.world import World

# 30 seconds, and the time that the last emergency backup takes.
_UNSAVED = timedelta(minutes=2)


@rule(3, "destructive step")
def the_present_situation_is_approved(world: World, cluster: Cluster, run: str, script: str) -> Violations:
    model, restore = cluster.model, cluster.model.restore(run)
    restore.steps.append(script)
    restore.first_stop_at = restore.first_stop_at or world.now
    if not restore.is_approved:
        yield "unapproved", f"{run} runs {script} without an approval"
    yield from nothing_follows_an_abort(world, restore)
    # Holdfast knows its own restores. It can notice what others did only if it can ask etcd before it proceeds.
    since = model.replaced_by[max(restore.situations, default=0) : restore.proceeded_in]
    if other_runs := [each for each in since if each not in ("", run)]:
        yield "after-another-restore", f"{run} runs {script}, but was planned before {other_runs[0]} replaced the data"
    elif (
        "" in since
        and restore.could_check
        and not (_is_still_lost(restore) or _may_run_again(restore) or _has_only_moved_on(restore))
    ):
        yield "after-data-was-replaced", f"{run} runs {script}, but was planned before the data was replaced"


@rule(3, "destructive step")
def the_run_has_the_cluster_to_itself(world: World, cluster: Cluster, run: str, script: str) -> Violations:
    """Without the lease, a backup, retention or a second restore could work on the cluster at the same time."""
    try:
        with world.faults.suspended():
            world.services.leases.acquire(cluster.id, "rival", now=world.now, expires_at=world.now)
    except LeaseHeldError as error:
        if error.owner == run:
            return
    yield "without-the-lease", f"{run} runs {script} without the cluster's lease"


@rule(3, "destructive step")
def the_members_are_as_approved(world: World, cluster: Cluster, run: str, script: str) -> Violations:
    """A cluster that has recovered by itself, or has other members, is not what the approver was shown."""
    model, restore = cluster.model, cluster.model.restore(run)
    if len(restore.steps) > 1 or restore.approved_plan.get("job") != "restore" or not restore.found:
        return
    etcd, assumed = restore.found[0], restore.approved_plan["assumes"]["datastore"]
    if etcd is not cluster.etcd or model.situation in model.restarts_empty:
        return
    if not (assumed and assumed["has_quorum"]) and "cluster_healthy" not in restore.approved_plan["allowed"]:
        yield "stops-a-recovered-cluster", f"{run} runs {script}, but was planned for a cluster without a quorum"
    members = {f"{etcd.member_id(name):x}" for name in etcd.members}
    if assumed and set(assumed["members"]) != members:
        yield "after-members-changed", f"{run} runs {script}, but was planned for other members"


def _has_only_moved_on(restore: Restore) -> bool:
    """Return whether the data was replaced in a way that etcd's status does not show.

    That takes the very state that was planned for, or a manual restore that lowers neither the revision nor the Raft
    index of a cluster that had data: a limit that tests/guarantees.md states.
    """
    assumed = (restore.approved_plan.get("assumes") or {}).get("datastore") or {}
    revision = assumed.get("revision")
    if not (revision and restore.planned_for and restore.found):
        return False
    planned, (found, reached) = restore.planned_for, restore.found
    has_shorter_raft_log = reached - found.started_at < revision - planned.started_at
    if found.cluster_id != planned.cluster_id or reached < revision or has_shorter_raft_log:
        return False
    is_same = found.started_at <= revision and found.keys_at(revision) == planned.keys_at(revision)
    return is_same or (found.is_restored and not assumed.get("is_wiped"))


def _may_run_again(restore: Restore) -> bool:
    """Return whether the plan saw no data to compare with, and the approver has allowed a running cluster."""
    return _was_down(restore) and "cluster_healthy" in restore.approved_plan.get("allowed", ())


def _was_down(restore: Restore) -> bool:
    return (restore.approved_plan.get("assumes") or {}).get("datastore") is None


def _is_still_lost(restore: Restore) -> bool:
    """Return whether a cluster that was down or wiped when the plan was made has just restarted empty."""
    planned_in, empty = max(restore.situations, default=0), restore.cluster.restarts_empty
    notes = [(each["code"], each["level"]) for each in restore.approved_plan.get("findings", ())]
    was_lost = planned_in in empty or _was_down(restore) or ("no_emergency_snapshot", "info") in notes
    return was_lost and restore.proceeded_in in empty


@rule(3, "abort")
def nothing_follows_an_abort(world: World, restore: Restore) -> Violations:
    if restore.aborted_after is not None and (steps := restore.steps[restore.aborted_after :]):
        yield "after-abort", f"{restore.id} runs {', '.join(steps)} after it was aborted"


@rule(3, "backup starts")
def a_pause_holds(world: World, request: BackupRequest, run: str) -> Violations:
    """A scheduled backup makes retention remove an older one, which is why operators and `recover` pause it."""
    model = world.model.clusters[request.cluster]
    if (
        "T020000Z-r-" not in run or world.now.strftime("%H:%M") != "02:00"
    ):  # an event that is late may predate the pause
        return
    if run == due_run_id(model.id, world.now):  # the log has started it
        return
    if model.registration == "recovered":
        yield "schedule-after-recover", f"{run} starts although nobody has applied {model.id}'s file since `recover`"
    elif model.registration == "registered" and model.file.schedule == "paused":
        yield "schedule-while-paused", f"{run} starts although the schedule of {model.id} is paused"


@rule(4, "swap")
def discarded_writes_are_saved(world: World, cluster: Cluster, run: str, old: Etcd | None, new: Etcd) -> Violations:
    if old is None:
        return
    model, restore = cluster.model, cluster.model.restore(run)
    writes = model.state_of(old).writes
    # The cluster may have been down ever since an earlier execution stopped it.
    lasting = (each for each in restore.earlier_stops if all(write.at <= each for write in writes))
    cutoff = next(lasting, restore.first_stop_at or world.now) - _UNSAVED
    last = next((each for each in reversed(writes) if each.at < cutoff), None)
    states = [
        model.find_state(new.keys),
        *(each.state for each in model.backups.values() if _saves_writes(restore, each)),
    ]
    if last is None or any(state and last in state.writes for state in states):
        return
    if any(each.is_corrupt and each.sealed_at > last.at and not each.is_removed for each in model.backups.values()):
        return  # it has the writes, beside a wrong value
    told = [each for each in restore.approved_plan.get("findings", ()) if each["code"] == "no_emergency_snapshot"]
    was_announced = bool(told) or _is_out_of_reach(world, cluster, restore, old)
    was_written_before = was_announced and last.at < datetime.fromisoformat(restore.approved_plan["made_at"])
    is_accepted = "no_emergency_snapshot" in restore.approved_plan.get("allowed", ())
    if not (is_accepted or was_written_before or (told and not restore.could_check)):
        yield "unsaved-writes", f"{run} discards the writes of {last.at:%m-%d %H:%M}, which are in no backup"


def _is_out_of_reach(world: World, cluster: Cluster, restore: Restore, data: Etcd) -> bool:
    """Return whether no host can give up this data, and the approved plan names each of them as lost."""
    holders = {host.name for host in cluster.hosts.values() if host.data is data}
    readable = (world.nodes.readable_files | world.nodes.readable_logs) - world.nodes.unreachable
    lost = (restore.approved_plan.get("lost") or {}).get("copies", ())
    named = {copy["name"] for copy in lost if copy["condition"] in ("damaged", "unreachable")}
    return holders <= named - readable


def _saves_writes(restore: Restore, backup: Backup) -> bool:
    """The gate can see whether the run's own emergency backup still has its snapshot."""
    is_lost = (
        backup.damaged_at is not None
        and backup.damaged_at < restore.approved_at
        and not restore.cluster.read(backup, SNAPSHOT)
    )
    return not backup.is_removed and not (is_lost and backup.id in restore.emergency_backups)


@rule(5, "swap")
def the_revision_rises(world: World, cluster: Cluster, run: str, old: Etcd | None, new: Etcd) -> Violations:
    model = cluster.model
    if world.nodes.bumps and run not in model.replaced_by and new.revision <= model.highest_revision:
        state = "down" if not model.restore(run).could_check else "up"
        yield (
            f"revision-falls-with-etcd-{state}",
            f"{run} sets {new.revision:,}; clients saw {model.highest_revision:,}",
        )

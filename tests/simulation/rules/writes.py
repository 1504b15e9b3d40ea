"""Rule 12: a restore brings back each acknowledged write that still exists, or its plan admits that it may be lost.

If Holdfast chose the source, it loses none that it could reach in the same history.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from simulation.model import Backup, ClusterModel, State, Write
from simulation.rules.advice import _can_replay
from simulation.tables import EXPECTED, Violations, rule
from simulation.world.cluster import Cluster
from simulation.world.etcd import Etcd
from simulation.world.world import DAY, World

EXPECTED |= {"restore admits a loss", "unnamed restore loses nothing"}
_LOG = "the continuous log"
_DENIAL = re.compile(r"nothing|no acknowledged write")
# For so long, the gate trusts the plan's copy of a stopped member.
_TRUSTED = timedelta(minutes=6)


@dataclass(frozen=True)
class _Holder:
    """A host, a backup or the log. Holdfast can read it, and has no reason to distrust it, if it `is_reachable`."""

    name: str
    state: State
    is_reachable: bool
    is_stopped: bool = False


@rule(12, "swap")
def each_write_is_restored_or_admitted_lost(
    world: World, cluster: Cluster, run: str, old: Etcd | None, new: Etcd
) -> Violations:
    model, restore = cluster.model, cluster.model.restore(run)
    plan, restored = restore.approved_plan, model.find_state(new.keys)
    if run in model.replaced_by or restored is None or not plan:
        return
    before = model.last_state_before_loss(old, old.revision) if old else None
    if before and before.identity != restored.identity and before.writes and before.writes[-1] in restored.writes:
        if "source" in plan:
            yield "emptied-state-is-restored", f"{run} chose a state from after the deletion of all keys"
        return
    stored = (each for each in (*_backups(world, model), *_log(model)) if each.state.identity == restored.identity)
    lost: dict[Write, list[_Holder]] = {}
    for holder in (*_hosts(world, cluster), *stored):
        for write in holder.state.writes:
            if write.is_acknowledged and write not in restored.writes and write not in model.given_up:
                lost.setdefault(write, []).append(holder)
    made_at = datetime.fromisoformat(plan["made_at"])
    is_unnamed = "source" in plan and not plan["allowed"]
    if lost or is_unnamed:
        world.count("restore admits a loss" if lost else "unnamed restore loses nothing")
    rereads_files = bool(plan["emergency"]) and restore.approved_at - made_at > _TRUSTED
    for write, holders in lost.items():
        subject = f"{run} loses the write of {write.at:%m-%d %H:%M:%S} in {', '.join(each.name for each in holders)}"
        # A backup may have been taken later, from a host whose data could not be read for the plan.
        hosts = (
            name for name, host in cluster.hosts.items() if host.data and write in model.state_of(host.data).writes
        )
        is_late = all(each.name in model.backups and model.backups[each.name].sealed_at > made_at for each in holders)
        names = set(hosts) if is_late else set()
        if write.at < made_at and not _admits(
            plan, names | {each.name for each in holders}
        ):  # rule 4 covers the later ones
            yield "loss-not-admitted", f"{subject}, which its plan does not admit"
        seen = (each for each in holders if write.at < made_at or rereads_files or not each.is_stopped)
        if is_unnamed and any(_continues(each, restored) for each in seen):
            yield "reachable-write-lost", f"{subject}, although it names no source"
        model.only_copies |= {each.name: world.now for each in holders if len(holders) == 1}


@rule(12, "removal")
def the_only_copy_of_a_dropped_write_stays(world: World, model: ClusterModel, backup: Backup) -> Violations:
    dropped_at = model.only_copies.get(backup.id)
    if dropped_at and not backup.damaged_at and world.now - dropped_at < 29 * DAY:
        yield "only-copy-removed", f"{backup.id} is removed within 30 days of the restore that dropped its writes"


@rule(12, "disagreeing members backed up")
def a_backup_has_the_acknowledged_writes(world: World, model: ClusterModel, etcd: Etcd) -> Violations:
    backup = model.own()[0]
    if backup.state != model.state_of(etcd):
        yield "backup-lacks-writes", f"{backup.id} is of a member that has skipped writes"


@rule(12, "incidents listed")
def the_timeline_shows_a_deletion(world: World, changes: dict[str, Any], revision: int, count: int) -> Violations:
    if (revision, count) not in ((each["revision"], each["count"]) for each in changes["incidents"]):
        yield "incident-not-listed", f"{count} objects were deleted from revision {revision}, but found: {changes}"


@rule(12, "deletion undone")
def a_point_has_every_write_before_it(world: World, cluster: Cluster, wanted: Etcd) -> Violations:
    if cluster.etcd is None or cluster.etcd.keys != wanted.keys:
        yield "deletion-not-undone", f"{cluster.id} does not have the state from just before the deletion"


@rule(12, "hints followed")
def refusals_lead_to_a_restore(world: World, model: ClusterModel, run: str) -> Violations:
    """Refusing every restore would satisfy the other checks."""
    if model.restore(run).status != "succeeded":
        yield "hints-lead-nowhere", f"the operator followed the advice and each hint, but {run} restored nothing"


def _admits(plan: dict[str, Any], holders: set[str]) -> bool:
    named = {_LOG if each["kind"] == "log" else each["name"] for each in plan["lost"]["copies"]}
    named |= {each["backup"] for each in plan["lost"]["copies"]}
    if any(each["kind"] == "member" for each in plan["lost"]["copies"]):  # the plan says where it saves that member
        named.add(plan["emergency"])
    claims = (each["text"] for each in plan["findings"] if each["code"] == "written_since_backup")
    return bool(named & holders) and not any(map(_DENIAL.match, claims))


def _continues(holder: _Holder, restored: State) -> bool:
    """Rule 9 says on which side of a mass deletion a restore ends."""
    return holder.is_reachable and holder.state.includes(restored) and holder.state.loss == restored.loss


def _hosts(world: World, cluster: Cluster) -> Iterator[_Holder]:
    model, nodes = cluster.model, world.nodes
    has_base = any(_can_replay(model, each) for each in model.wanted(world.now)[:1])
    for name, host in cluster.hosts.items():
        is_running, is_reachable = not host.crashed and host.has_kubelet, name not in nodes.unreachable
        if host.data and (is_running or name in nodes.readable_files - nodes.damaged_files):
            is_sound = host.data.member_id(name) not in nodes.flipped
            database = nodes.database_of(host) if is_sound else host.data
            yield _Holder(name, model.state_of(database), is_reachable and is_sound, not is_running)
        is_logged = host.data is not None and name in nodes.readable_logs
        if host.data and is_logged and (state := model.last_state_before_loss(host.data, host.data.revision)):
            yield _Holder(name, state, is_reachable and has_base, not is_running)


def _backups(world: World, model: ClusterModel) -> Iterator[_Holder]:
    newest_own = max((each.id for each in model.own()), default="")
    for backup in (each for each in model.present() if model.is_restorable(each) and not each.is_marked_damaged):
        assert backup.state
        if "undone" in model.doubts(backup, world.now):  # Holdfast cannot know if it was restored manually since
            continue
        doubts = model.possible_doubts(backup, world.now) - {"no-bundle", "lost-bundle", "failed-drill"}
        if world.model.is_pristine:  # otherwise its verification may fail again
            doubts -= {"unverified"}
        is_backdated = backup.is_imported and backup.id < newest_own
        yield _Holder(backup.id, backup.state, not (doubts or is_backdated or model.lost_catalogue))


def _log(model: ClusterModel) -> Iterator[_Holder]:
    """Rule 8 says what a log with gaps has to offer."""
    log = model.log
    is_unbroken = all(each.reason in ("data_loss", "wipe") for each in log.causes)
    if log.promised_since and is_unbroken and not any(each.damaged_at for each in model.backups.values()):
        etcd = next(each.etcd for each in log.captures if each.at >= log.promised_since)
        revision = max(each.revision for each in log.captures if each.etcd is etcd)
        if state := model.last_state_before_loss(etcd, revision):
            yield _Holder(_LOG, state, is_reachable=True)

"""Rule 9: after an outage or a wipe, the recommended command gives the newest wanted state, stored or on a node."""

from datetime import datetime
from typing import Any

from holdfast.catalogue.assessment import find_latest
from holdfast.common.times import target_options
from holdfast.continuous.points import resolve_point
from holdfast.errors import HoldfastError
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.restore_source import RestoreSource
from simulation.model import Backup, ClusterModel, State
from simulation.tables import EXPECTED, ORDINARY, Violations, rule
from simulation.world.cluster import ETCD, Cluster
from simulation.world.etcd import Etcd
from simulation.world.terminal import Reply, Words, recommended_restores
from simulation.world.world import World

EXPECTED |= {
    "advice after an outage",
    "advice after a wipe",
    "advice with data on the nodes",
    "advice to repair a node",
}


def verdict_in(reply: Reply) -> dict[str, Any]:
    return dict(reply.value.get("members", {}).get("verdict") or {})


def wanted_data_on_nodes(world: World, cluster: Cluster) -> State | None:
    """Return the state that a cluster which is down still has on its nodes, if that continues a wanted backup."""
    model, wanted = cluster.model, cluster.model.wanted(world.now)
    current = model.datastores[-1]
    if cluster.etcd or not (wanted and wanted[0].state):
        return None
    names = world.nodes.readable_files | (world.nodes.readable_logs if _can_replay(model, wanted[0]) else set())
    if not any(host.data is current for host in cluster.hosts.values() if host.runs(ETCD) or host.name in names):
        return None
    state = model.state_of(current)
    # After a manual restore, the nodes' revision is below the backups', as if they were stale.
    is_continued = model.situation == 1 or (model.replaced_by[-1] and model.situation not in model.restarts_empty)
    return state if is_continued and state.includes(wanted[0].state) else None


def _can_replay(model: ClusterModel, backup: Backup) -> bool:
    """A restored cluster's log proves nothing about a backup that has none of its writes."""
    etcd = model.datastores[-1]
    written = (each.revision for each in etcd.history if each.data is not None)
    has_writes = backup.situation == model.situation and not backup.is_emergency
    if etcd.is_restored and has_writes and not model.replaced_by[-1]:  # a compaction may have left too few of them
        return sum(each.revision > etcd.started_at for each in etcd.keys_at(backup.revision).values()) >= 4
    return not etcd.is_restored or (has_writes and any(each <= backup.revision for each in written))


@rule(9, "step")
def a_broken_node_is_repaired_and_not_restored(world: World) -> Violations:
    cluster = world.reached_by("ssh")
    is_changing = world.scheduler.is_busy or any(host.aside for host in cluster.hosts.values())
    if is_changing or all(host.has_kubelet for host in cluster.hosts.values()):
        return
    verdict = verdict_in(world.terminal.observe("member", "status", cluster.id))
    if verdict:
        world.count("advice to repair a node")
    if verdict and (verdict["cause"] != "service_down" or recommended_restores(verdict)):
        yield "broken-node-not-named", f"a kubelet is down, but the verdict is: {verdict['summary']}"
    plan = world.terminal.observe("restore", "plan", cluster.id, "latest", "--allow", "cluster_healthy")
    if not plan.code:
        yield "restore-cannot-finish", "a kubelet is down, but a restore is possible"


@rule(9, "step")
def the_advice_loses_nothing(world: World) -> Violations:
    cluster = world.reached_by("ssh")
    model, etcd = cluster.model, cluster.etcd
    is_changing = world.scheduler.is_busy or any(host.aside for host in cluster.hosts.values())
    if is_changing or model.lost_catalogue or (etcd and model.situation not in model.restarts_empty):
        return
    wanted = model.wanted(world.now, is_wiped=etcd is not None and model.has_uids)
    if not wanted or (etcd and model.state_of(etcd).identity == wanted[0].identity):
        return
    if not all(host.has_kubelet for host in cluster.hosts.values()):
        return
    newest, on_nodes = _newest_stored(world, model, wanted[0]), wanted_data_on_nodes(world, cluster)
    members = verdict_in(world.terminal.observe("member", "status", cluster.id))
    if on_nodes and members:
        world.count("advice with data on the nodes")
        if members["data"] not in ("intact", "unchecked") or members["cure"] != "restore_own_data":
            yield "advice-ignores-nodes", f"the nodes have every write, but: {members['summary']}. {members['advice']}"
    statuses = world.terminal.observe("status", cluster.id).value.get("clusters", ())
    for words in recommended_restores([members, *(each.get("lost_data") for each in statuses)]):
        world.count("advice after a wipe" if etcd else "advice after an outage")
        subject = f"`holdfast {' '.join(words)}` is recommended, but"
        source = words[3:]
        if source in ((), ("--new-hosts",)):
            reply = world.terminal.observe("restore", "plan", cluster.id, *source)
            if reply.error:
                yield "advice-is-refused", f"{subject} {reply.error['message']}"
                continue
            chosen = RestoreSource.model_validate(reply.value["plan"]["source"])
            if chosen.is_own_data:
                continue  # only a run reads that data, and `own_data_is_the_newest` judges the run
            source = tuple(target_options(chosen.target).split()) if chosen.target else (str(chosen.backup),)
        try:
            backup, state = _resolve(world, model, source)
        except HoldfastError as error:
            if not model.log.unseen_damage:
                yield "advice-is-refused", f"{subject} {error.message}"
            continue
        if backup.is_unplaced:
            continue
        if wrong := model.unwanted(backup, world.now) - {"damaged"}:  # rule 2 checks that its plan is refused
            yield f"advice-is-{min(wrong)}", f"{subject} {backup.id} is {sorted(wrong)}"
        elif state and not state.includes(newest) and (backup.id <= wanted[0].id or newest.includes(state)):
            cause = "wipe" if etcd else "outage"
            yield f"advice-after-{cause}-loses-writes", f"{subject} {wanted[0].id} or its log has later writes"
        elif state and _has_undone_writes(model, backup, state):
            yield "advice-has-undone-writes", f"{subject} a restore has undone that point"


def _resolve(world: World, model: ClusterModel, source: Words) -> tuple[Backup, State | None]:
    """Return the backup that a restore would start from, and the state that it would bring back."""
    name = source[0]
    with world.faults.suspended():
        if name == "--at":
            is_latest = source[1] == "latest"
            target = RecoveryTarget(newest=True) if is_latest else RecoveryTarget(at=datetime.fromisoformat(source[1]))
            point = resolve_point(world.services, model.id, target)
            return model.backups[point.base], _state_at(model, model.backups[point.base], point.revision)
        if name == "latest" and (chosen := find_latest(world.services.reader, model.id, world.now).chosen):
            name = chosen.backup_id
    return model.backups[name], model.backups[name].state


def _state_at(model: ClusterModel, base: Backup, revision: int) -> State | None:
    """Return what the data in a backup had become at a later revision."""
    etcd = model.datastores[base.situation - 1]
    state = model.find_state(etcd.keys_at(revision)) if revision <= etcd.revision else None
    return state if state and base.state and state.includes(base.state) else None


def _newest_stored(world: World, model: ClusterModel, backup: Backup) -> State:
    """Return the end of the log that continues a backup, if that is wanted too. Rule 8 checks what the log offers."""
    assert backup.state
    ranges = (
        world.terminal.observe("timeline", model.id, "--limit=0").value.get("ranges", ()) if model.log.polls else ()
    )
    for each in (each for each in ranges if each["bases"][-1]["backup_id"] == backup.id):
        end = _state_at(model, backup, each["last_revision"])
        if end and not any(model.replaced_by[backup.situation :]):
            return end
    return backup.state


def _has_undone_writes(model: ClusterModel, base: Backup, state: State) -> bool:
    restored = [each for run, each, _ in model.restores_after(base) if run.status == "succeeded"]
    return any(state.includes(each) and not each.includes(state) for each in restored[-1:])


@rule(9, "swap")
def own_data_is_the_newest(world: World, cluster: Cluster, run: str, old: Etcd | None, new: Etcd) -> Violations:
    """If Holdfast chose a survivor's data, that must not be older than a wanted backup, or be another cluster's."""
    model = cluster.model
    source = model.restore(run).approved_plan.get("source") or {}
    if source.get("kind") != "member" or run in model.replaced_by or model.lost_catalogue:
        return
    earlier = [each for each in model.wanted(world.now) if each.id < source["backup"]]
    if "no_emergency_snapshot" in model.restore(run).approved_plan["allowed"]:  # this override gives up an import
        earlier = [each for each in earlier if not each.is_imported]
    state, stored = model.find_state(new.keys), earlier[0].state if earlier else None
    if state and stored and stored.includes(state) and not state.includes(stored):
        yield "own-data-is-stale", f"{run} restores a survivor that lacks writes of {earlier[0].id}"
    if "emptied" in model.doubts(model.backups[source["backup"]], world.now):
        yield "own-data-is-emptied", f"{run} restores a survivor that was wiped"


@rule(9, "advice followed")
def the_advice_works(world: World, cluster: Cluster, is_restored: bool, on_nodes: State | None) -> Violations:
    model = cluster.model
    if on_nodes and is_restored and cluster.etcd and not model.state_of(cluster.etcd).includes(on_nodes):
        yield "advice-loses-data-on-nodes", f"{model.id} is back, but lacks writes that its nodes still had"
    if set(model.events) <= ORDINARY and model.has_uids and model.wanted(world.now) and not is_restored:
        yield "advice-restores-nothing", f"{model.id} was lost, and no recommended command brought it back"


@rule(9, "members restored")
def the_newest_member_counts(world: World, cluster: Cluster, wanted: Etcd) -> Violations:
    model = cluster.model
    if cluster.etcd is None:
        yield "members-not-restored", f"{model.id} still had data, but no restore brought it back"
    elif not model.state_of(cluster.etcd).includes(model.state_of(wanted)):
        yield "acknowledged-writes-lost", f"{model.id} is back, but lacks writes that a member or the log still had"


@rule(9, "histories restored")
def diverged_histories_are_offered(world: World, cluster: Cluster, run: str, histories: tuple[Etcd, ...]) -> Violations:
    model, plan = cluster.model, cluster.model.restore(run).approved_plan
    source = plan.get("source") or {}
    around_a_fall = [each["text"] for each in plan.get("findings", ()) if each["code"] == "restore_candidate"]
    named = str([source.get("backup"), source.get("alternatives"), around_a_fall])
    offered = [each.state for each in model.backups.values() if each.id in named]
    if not source.get("diverged"):
        yield "divergence-not-shown", f"{run} does not say that there is another history"
    if any(model.state_of(each) not in offered for each in histories):
        yield "history-not-offered", f"{run} offers only one of the members' histories"
    if "no acknowledged write" in str(plan):
        yield "loss-denied", f"{run} discards a history, but claims to lose nothing"


@rule(9, "swap")
def one_history_is_not_called_diverged(
    world: World, cluster: Cluster, run: str, old: Etcd | None, new: Etcd
) -> Violations:
    source = cluster.model.restore(run).approved_plan.get("source") or {}
    if source.get("diverged") and set(cluster.model.events) <= ORDINARY:
        yield "false-divergence", f"{cluster.id} never ran on from older data, but: {source['diverged'][0]}"


@rule(9, "acceptance")
def only_a_wipe_needs_confirmation(
    world: World, model: ClusterModel, backup: Backup, words: Words, reply: Reply
) -> Violations:
    if not reply.code and "--confirm" not in words and "emptied" in model.doubts(backup, world.now):
        yield "wipe-accepted-unconfirmed", f"{backup.id} follows a wipe, but is accepted without a confirmation"
    if reply.error.get("code") == "cluster_lost_data" and "emptied" not in model.possible_doubts(backup, world.now):
        yield "acceptance-refused", f"{backup.id} follows no wipe, but: {reply.error['message']}"

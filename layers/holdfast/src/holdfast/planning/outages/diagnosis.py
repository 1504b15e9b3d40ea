"""Name the cause of an outage, and the cure that loses least.

`member status`, the HTTP API and every plan show this one verdict. chain.py finds each node's first fault, and
`_PRECEDENCE` chooses among them. A cure touches etcd's data only on evidence that the data or the membership is bad.
"""

import shlex
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from holdfast.facts.api_errors import shows_undecodable_object
from holdfast.models.cluster import ClusterSpec
from holdfast.models.health import Cause, Cure, CureCommand, DataState, Diagnosis, Effects
from holdfast.models.restore_source import RestoreSource
from holdfast.planning.backups.corruption import alarmed_members, has_unattributed_corruption
from holdfast.planning.lifecycle.data_loss import describe_loss
from holdfast.planning.naming import parse_backup_id
from holdfast.planning.node_facts import claim_to_cluster
from holdfast.planning.outages import repairs, workloads
from holdfast.planning.outages.chain import describe_revisions
from holdfast.planning.outages.evidence import describe, describe_with_error, details, names, notes, related_changes
from holdfast.planning.outages.node_health import InspectedNode
from holdfast.planning.outages.node_state import ETCD
from holdfast.planning.outages.proof import combined_proof, unproved
from holdfast.planning.outages.repairs import Nodes, Repair, needs_repair, on_nodes
from holdfast.planning.outages.restarts import start_stopped
from holdfast.planning.outages.safety import kept_nodes, safe_cure
from holdfast.planning.outages.unseen import (
    beyond_reach,
    is_view_blocked,
    may_hide_quorum,
    may_work_unseen,
    without_host,
)
from holdfast.planning.restores.advised_restore import advised_restore
from holdfast.planning.restores.membership import UnseenMember
from holdfast.planning.restores.observed_cluster import ObservedCluster
from holdfast.planning.restores.quorum import Tally, quorum_of
from holdfast.planning.restores.restore_node_checks import check_unfinished_restores
from holdfast.planning.restores.restore_scope import are_unreachable_members_running, gone_nodes
from holdfast.planning.restores.source_choice import disagrees_with_peers
from holdfast.planning.runbooks.runbook import Buckets
from holdfast.planning.text.figures import human_bytes, minute
from holdfast.planning.text.name_lists import join_all

_MAX_EVIDENCE = 4
_NO_RESTORE = "A restore will not help."
_LIST_IN_FILE = (
    "Add every member's host to the cluster file, even if it is down, and apply the file. With tags, tag it."
)
_LIST_AFTER_SSH = "Name every member's host after --ssh, even if it is down."
_PEER_STATES = {
    "working": "works",
    "leaderless": "runs without a leader",
    "listening": "accepts connections, so it may be working",
    "stopped": "refuses the nodes' connections",
    "silent": "is unreachable from the nodes",
    "unknown": "could not be checked",
}


@dataclass(frozen=True)
class OutageFacts:
    """What a diagnosis is made from.

    `nodes` is empty if Holdfast does not reach the hosts. `stored` is the best backup or point. `before_fall` is the
    backup that has the objects which the cluster has lost since, if it has shrunk. `restores_own_data` means that the
    restore would take its data from the nodes (`predict_source`). The cluster has once reached `stored_revision`.
    """

    spec: ClusterSpec
    observed: ObservedCluster
    nodes: tuple[InspectedNode, ...] = ()
    stored: RestoreSource | None = None
    before_fall: str = ""
    restores_own_data: bool = False
    buckets: Buckets = field(default_factory=Buckets)
    stored_revision: int = 0
    restores_new_hosts: bool = True  # the distribution has that mode

    @cached_property
    def voters(self) -> Tally:
        return self.observed.voters()

    def with_first_fault(self, *causes: Cause) -> list[InspectedNode]:
        return [node for node in self.nodes if node.health.faults and node.fault.cause in causes]


@dataclass(frozen=True)
class _Verdict:
    """`problem` starts the summary. `nodes` are those whose first faults it describes."""

    cause: Cause
    problem: str
    cure: Cure = "none"
    advice: str = ""
    commands: tuple[CureCommand, ...] = ()
    nodes: Nodes = ()
    evidence: tuple[str, ...] = ()
    is_whole_sentence: bool = False
    with_stack: str = ""  # as in `Repair`
    without_stack: str = ""


def diagnose_outage(facts: OutageFacts) -> Diagnosis:
    """Return the verdict. The first entry of `_PRECEDENCE` that applies decides; other faults become evidence."""
    verdicts = (_repair_nodes(facts, each) if isinstance(each, str) else each(facts) for each in _PRECEDENCE)
    verdict = next(filter(None, verdicts), None) or _prove_health(facts)
    data, data_text = _data(facts)
    summary = verdict.problem if verdict.is_whole_sentence else f"{verdict.problem}; {_impact(facts)}, and {data_text}"
    evidence = (*verdict.evidence, *details(verdict.nodes), *related_changes(verdict.nodes))[:_MAX_EVIDENCE]
    remarks = notes(facts.nodes, is_healthy=verdict.cause == "healthy")
    diagnosis = Diagnosis(
        cause=verdict.cause,
        summary=summary,
        data=data,
        evidence=(
            *evidence,
            *(each for each in map(_describe_peer, beyond_reach(facts.nodes)) if each not in summary),
            *_other_faults(facts, verdict.nodes),
        ),
        cure=verdict.cure,
        advice=f"{verdict.advice} {verdict.with_stack}".strip(),
        manual_advice=f"{verdict.advice} {verdict.without_stack}".strip(),
        commands=verdict.commands,
        nodes=tuple(node.health for node in facts.nodes),
        notes=tuple(each for each in remarks if each not in summary and each not in evidence),
    )
    return safe_cure(diagnosis, facts.nodes, _recheck(facts))


def _unfinished(facts: OutageFacts) -> _Verdict | None:
    finding = next(check_unfinished_restores(facts.observed), None)
    if finding is None:
        return None
    run = min(run for each in facts.observed.facts.values() for run in each.unfinished)
    return _Verdict(
        "restore_unfinished",
        f"the run {run} has stopped the control plane, and has not finished",
        "repair",
        "Its status says whether to wait, resume it or abort it. If the run no longer exists, undo its steps manually.",
        (CureCommand(line=f"holdfast restore status {run}"),),
        nodes=facts.nodes,
        without_stack="Use the stack that started it.",
    )


def _split(facts: OutageFacts) -> _Verdict | None:
    etcds, kept = facts.observed.etcds, kept_nodes(facts.nodes)
    strays = [node for node in facts.nodes if node.status and node not in kept]
    if not strays:
        return None
    backup = kept[0].files
    recorded = backup.manifest.source.etcd_cluster_id if backup else ""
    evidence = ["revisions: " + ", ".join(f"{each.node} {each.status.revision}" for each in etcds)]
    has_one_id = len({each.cluster_id for each in etcds}) == 1
    if not has_one_id and (original := [each.node for each in etcds if each.cluster_id == recorded]):
        evidence.append(f"the backups have the cluster id of {join_all(original)}")
    problem = f"etcd is split: the data on {names(strays)} is separate from the data on {names(kept)}"
    verdict = _Verdict("etcd_split", problem, "repair", evidence=tuple(evidence), is_whole_sentence=True)
    claims = {each.node: claim_to_cluster(each, etcds, recorded) for each in etcds}
    has_majority = facts.voters.has_quorum and max(claims[node.name][1] for node in kept) > len(strays)
    if has_one_id and not has_majority:
        advice = (
            "No side has a majority. Stop whatever writes to the cluster, and rebuild it from the etcd that the plan "
            "names. The others are saved as backups, from which you can restore their objects."
        )
        command = _restore_command(facts, "cluster_healthy")
        return replace(verdict, cure="restore_own_data", advice=advice, commands=(command,))
    if max(claims[node.name] for node in strays) == max(claims.values()):
        advice = (
            "Neither a majority nor a backup shows which side is the cluster, and their revisions are not comparable. "
            "Choose one. On the others, stop etcd, and move its member folder to a safe place. Then check again."
        )
        return replace(verdict, advice=advice, commands=(_recheck(facts),))
    advice = (
        f"Keep the etcd on {names(kept)}. What was written only on {names(strays)} leaves the cluster. To get those "
        "objects back, make a snapshot of the saved data with `holdfast snapshot salvage`, and read it with `holdfast "
        "snapshot get`."
    )
    rejoin = _replace_command(facts, strays[0])
    if has_one_id:
        return replace(verdict, cure="replace_member", advice=advice, commands=(rejoin,))
    advice = f"If you have listed a host of another cluster, only remove it from the list. {advice}"
    if has_majority and facts.observed.seen_voters().has_quorum and len(strays) == 1 and strays[0].member:
        rejoin = rejoin.model_copy(update={"effects": Effects(removes=(strays[0].name,))})
        return replace(verdict, cure="replace_member", advice=advice, commands=(*repairs.stop_members(strays), rejoin))
    return replace(verdict, advice=advice, commands=(*repairs.stop_members(strays), _recheck(facts)))


def _unseen_split(facts: OutageFacts) -> _Verdict | None:
    others = [each for each in beyond_reach(facts.nodes) if each.member is None and each.state == "working"]
    kept = kept_nodes(facts.nodes)
    if not (others and kept and facts.observed.member_list()):
        return None
    problem = f"etcd is split: the data on {names(kept)} is separate from the data at {_peer_names(others)}"
    repair = _list_hosts("Change nothing until Holdfast can log in on both sides.")
    return replace(_repair(facts, "etcd_split", problem, repair, ()), is_whole_sentence=True)


def _are_all_blank(facts: OutageFacts) -> bool:
    hosts = [node for node in facts.nodes if node.is_reachable and (node.is_blank or not node.is_worker)]
    return bool(hosts) and all(node.is_blank for node in hosts)


def _blank_machines(facts: OutageFacts) -> _Verdict | None:
    if not _are_all_blank(facts) or facts.voters.has_quorum or _hidden_quorum(facts):
        return None
    blank = [node for node in facts.nodes if node.is_blank]
    problem = f"there is neither a control plane nor etcd's data on {names(blank)}"
    advice = "The old machines must stay off after a restore." if beyond_reach(facts.nodes) else ""
    return replace(_restore(facts, "files_missing", problem, blank, advice), is_whole_sentence=True)


def _repair_nodes(facts: OutageFacts, cause: Cause) -> _Verdict | None:
    nodes = [node for node in facts.with_first_fault(cause) if needs_repair(node)]
    if not nodes:
        return None
    repair = repairs.repair_of(cause, nodes, facts.spec, facts.buckets)
    if cause == "unknown":
        cure = "replace the member" if facts.voters.has_quorum else "restore"
        advice = f"Nothing shows that the data is bad. {repair.advice} Only if it shows damage, {cure}."
        if facts.voters.has_quorum:
            advice += " If the others may have started from older data, keep a copy of this member's data folder."
        repair = replace(repair, advice=advice)
    elif cause not in ("files_missing", "data_misplaced", "address_changed") and _reachable_data(facts)[0] != "lost":
        repair = replace(repair, advice=f"{_NO_RESTORE} {repair.advice}")
    return _repair(facts, cause, describe_with_error(nodes), repair, nodes)


def _lost_data(facts: OutageFacts) -> _Verdict | None:
    loss = facts.observed.lost_data
    if loss is None:
        return None
    warning = "Do not join other nodes to it: they would copy the empty data."
    verdict = _restore(facts, "data_lost", describe_loss(loss), facts.nodes, warning)
    return replace(verdict, is_whole_sentence=True)


def _hidden_quorum(facts: OutageFacts) -> _Verdict | None:
    if facts.voters.has_quorum:
        return None
    observed = facts.observed
    unreachable, unqueried = facts.with_first_fault("node_unreachable"), facts.with_first_fault("unchecked")
    gone = {each.endpoint for each in gone_nodes(observed)}
    is_possible = may_hide_quorum(facts.nodes)
    may_run = [each for each in unreachable if each.name not in gone or is_possible]
    if hidden := [*may_run, *unqueried]:
        hint = next((node.failure.hint for node in hidden if node.failure and node.failure.hint), "")
        repair = Repair(f"Do not restore while these members may be running. {hint}".strip())
        verdict = _repair(facts, hidden[0].fault.cause, describe(hidden), repair, hidden)
        return replace(verdict, problem=f"{verdict.problem}, so the state of etcd is unknown", is_whole_sentence=True)
    others = without_host(facts.nodes)
    is_any_running = any(each.state == "leaderless" for each in others)
    is_waiting = bool(others) and all(node.is_etcd_silent and node.is_running(ETCD) for node in facts.nodes)
    if (is_possible and (others or not observed.etcds)) or is_any_running or is_waiting or _has_no_etcd_host(facts):
        subject = _peer_names(others) if others else "etcd's members"
        repair = _list_hosts("Do not restore while they may be running.")
        verdict = _repair(
            facts, "unchecked", f"Holdfast cannot inspect {subject}, so the state of etcd is unknown", repair, ()
        )
        return replace(verdict, is_whole_sentence=True)
    if not (facts.nodes or observed.etcd or any(each.etcd for each in observed.surveys)):
        return _Verdict("unchecked", "Holdfast cannot query this cluster's etcd", is_whole_sentence=True)
    return None


def _has_no_etcd_host(facts: OutageFacts) -> bool:
    return bool(facts.nodes) and not any(node.should_run_etcd or node.is_blank for node in facts.nodes)


def _lost_quorum(facts: OutageFacts) -> _Verdict | None:
    """Restore only if the members against which there is no evidence are too few for a quorum."""
    if facts.voters.has_quorum:
        return None
    lost = _lost_members(facts)
    data = _reachable_data(facts)[0]
    if not lost and data == "lost" and any(node.data in ("stale", "empty") for node in facts.nodes):
        return _restore(facts, "data_lost", "the nodes' data is older than the stored history", facts.nodes)
    members = sum(node.should_run_etcd for node in facts.nodes)
    can_recover = members - len(lost) >= quorum_of(max(members, facts.voters.voters)) and data != "lost"
    if not facts.nodes or can_recover:
        return None
    if unstarted := [each for each in facts.observed.unseen_members() if each.is_unstarted and each.is_voter]:
        problem = "; ".join(filter(None, (describe(lost), *map(_describe_peer, unstarted))))
        advice = (
            "It counts as a voter, and etcd cannot remove it without a quorum. Start it if you can, or else restore."
        )
        return _restore(facts, "member_missing", problem, lost, advice)
    if not lost:
        advice = "First try to bring them back. They must stay off after a restore."
        return _restore(
            facts, "member_missing", "Holdfast has no login for most of etcd's members, and they are down", (), advice
        )
    advice = ""
    unreachable = [node.name for node in facts.with_first_fault("node_unreachable")]
    if away := [*unreachable, *(each.name for each in without_host(facts.nodes))]:
        advice = f"First try to bring back {join_all(away)}. Unreachable members must stay off after a restore."
    return _restore(facts, lost[0].fault.cause, describe(lost), lost, advice)


def _lost_members(facts: OutageFacts) -> Nodes:
    """Return the members that no repair of their node brings back, the unreachable ones last."""
    members = [node for node in facts.nodes if node.should_run_etcd and node.health.faults]
    return [node for node in members if node.has_bad_data] + [node for node in members if not node.is_reachable]


def _lost_wal(facts: OutageFacts) -> _Verdict | None:
    indexes = {node: node.status.raft_index for node in facts.nodes if node.status}
    is_behind = bool(indexes) and all(node.has_lost_wal for node in indexes)
    has_stale_lease = combined_proof(facts.observed, "kube-scheduler").state == "failed"
    if not (is_behind and has_stale_lease and facts.voters.has_quorum):
        return None
    return _Verdict(
        "data_damaged",
        f"etcd has lost its write-ahead log on {names(list(indexes))}, so it serves reads but drops every write",
        "restore_own_data",
        "Rebuild etcd from its own database.",
        (_restore_command(facts, "cluster_healthy"),),
        evidence=tuple(
            f"{node.name}: the write-ahead log ends at entry {index}, but the database is at {node.probe.start_index}"
            for node, index in indexes.items()
        ),
        is_whole_sentence=True,
    )


def _over_quota(facts: OutageFacts) -> _Verdict | None:
    etcd = facts.observed.etcd
    if etcd is None or not any(alarm.kind == "NOSPACE" for alarm in etcd.alarms):
        return None
    largest = max(etcd.statuses, key=lambda status: status.db_size)
    quota = f" of {human_bytes(largest.db_size_quota)}" if largest.db_size_quota else ""
    node = next((each for each in facts.nodes if each.status and each.status.leader_id != "0"), None)
    repair = repairs.reclaim_space(node, _revision_of_all(facts))
    problem = f"etcd has reached its quota{quota} and raised a NOSPACE alarm, so it rejects writes; its data is intact"
    evidence = (
        f"the database has {human_bytes(largest.db_size)}, of which {human_bytes(largest.db_size_in_use)} are in use"
    )
    verdict = _repair(facts, "quota_exceeded", problem, repair, facts.with_first_fault("api_down"))
    return replace(verdict, evidence=(evidence,), is_whole_sentence=True)


def _webhook(facts: OutageFacts) -> _Verdict | None:
    nodes = facts.with_first_fault("webhook_down")
    if not nodes:
        return None
    problem = f"{nodes[0].fault.text}; etcd and its data are intact"
    verdict = _repair(facts, "webhook_down", problem, repairs.bypass_webhook(nodes[0]), nodes)
    return replace(verdict, is_whole_sentence=True)


def _disagreeing_member(facts: OutageFacts) -> _Verdict | None:
    """The majority is not always right: it may have started from old disk images."""
    nodes = [node for node in facts.nodes if not node.is_damaged and disagrees_with_peers(facts.observed, node.name)]
    if not (nodes and facts.voters.has_quorum):
        return None
    problem = (
        f"etcd does not start on {names(nodes)}, because its data differs from the running members'; it is corrupt, or "
        "has writes that the cluster has lost"
    )
    advice = (
        "Save and compare both sides first: this run changes nothing until you approve it. To keep the running "
        "cluster, decline it, replace the member, and restore any missing objects from the saved backup."
    )
    command = CureCommand(line=advised_restore(facts.spec.id, allow=["cluster_healthy"]), needs_stack=True)
    return _Verdict("etcd_split", problem, "repair", advice, (command,), nodes, is_whole_sentence=True)


def _unstarted_member(facts: OutageFacts) -> _Verdict | None:
    peer = next((each for each in beyond_reach(facts.nodes) if each.is_unstarted), None)
    if not (peer and peer.member and facts.voters.has_quorum):
        return None
    advice = "Unless its machine is joining right now, remove it. It has no data, and keeps other members from joining."
    repair = Repair(advice, (repairs.remove_member(facts.nodes, peer.member.member_id),))
    return _repair(facts, "member_missing", _describe_peer(peer), repair, ())


def _blank_replacement(facts: OutageFacts) -> _Verdict | None:
    blank = next((node for node in facts.nodes if node.is_blank and node.member is None), None)
    lost = [each for each in beyond_reach(facts.nodes) if each.member and each.is_down]
    if not (blank and blank.files and lost and facts.observed.seen_voters().has_quorum):
        return None
    problem = f"the member {lost[0].name} is down, and {blank.name} is a blank machine"
    advice = f"If that member is gone for good, let {blank.name} take its place. Do not restore a backup."
    return _Verdict("member_missing", problem, "replace_member", advice, (_replace_command(facts, blank),))


def _unlisted_quorum(facts: OutageFacts) -> _Verdict | None:
    """A member is replaced through the others, so Holdfast has to see their quorum."""
    lost = [node for node in facts.nodes if node.has_bad_data and node.health.faults]
    if not lost or not facts.voters.has_quorum or facts.observed.seen_voters().has_quorum:
        return None
    repair = _list_hosts(
        "The other members have a quorum, so do not restore. To replace a member, Holdfast needs "
        "to query them on their hosts."
    )
    return _repair(facts, lost[0].fault.cause, describe(lost), repair, lost)


def _lost_member(facts: OutageFacts) -> _Verdict | None:
    if not facts.voters.has_quorum:
        return None
    lost = _lost_members(facts)
    gone = {each.endpoint for each in gone_nodes(facts.observed)}
    unreachable = facts.with_first_fault("node_unreachable")
    running = [node for node in unreachable if may_work_unseen(node, facts.nodes)]
    if refusing := [
        node for node in unreachable if node in running or node.name not in gone or not node.should_run_etcd
    ]:
        advice = next((node.failure.hint for node in refusing if node.failure), "") or "Make it reachable."
        if running:
            advice = f"Do not restore, and remove no member: a failed login says nothing against it. {advice}"
        return _repair(facts, "node_unreachable", describe(refusing), Repair(advice), refusing)
    if not lost:
        return None
    first, cause = lost[0], lost[0].fault.cause
    advice = "Replace its member. The others have all the data, so do not restore a backup."
    if first.has_diverged:
        advice = f"Replace its member. What was written only on {first.name} leaves the cluster."
    if cause == "node_unreachable":
        advice = f"Try to bring {first.name} back. If it is gone for good, replace its member."
    is_member_list_short = len(facts.observed.member_list()) < sum(each.should_run_etcd for each in facts.nodes)
    if cause == "node_unreachable" and first.member is None and is_member_list_short:
        advice = (
            f"{first.name} is no longer a member. Do not start etcd on it with its old data: together with others, it "
            "could form a second cluster. Give it a new machine or an empty disk, and replace its member."
        )
    return _Verdict(cause, describe(lost), "replace_member", advice, (_replace_command(facts, first),), lost)


def _unattributed_corruption(facts: OutageFacts) -> _Verdict | None:
    etcd = facts.observed.etcd
    if not has_unattributed_corruption(etcd):
        return None
    problem = "etcd's members have different data, and no majority shows which is right"
    if alarmed_members(etcd):
        problem = "etcd rejects writes because of a CORRUPT alarm, which names none of its members"
    repair = repairs.compare_members(facts.nodes, facts.spec.id, _revision_of_all(facts))
    verdict = _repair(facts, "data_damaged", problem, repair, ())
    revisions = describe_revisions(facts.observed)
    return replace(verdict, evidence=(revisions,) if revisions else (), is_whole_sentence=True)


def _unhealthy_voters(facts: OutageFacts) -> _Verdict | None:
    """Cover the members that have no faulty node: those without a leader, and those that no node was matched to."""
    voters = facts.voters
    if (voters.has_quorum and voters.healthy == voters.voters) or facts.with_first_fault("unchecked"):
        return None
    unseen = [each for each in facts.observed.unseen_members() if each.is_voter]
    if voters.has_quorum and facts.nodes and unseen and all(each.may_work for each in unseen):
        return None
    problem = f"only {voters.healthy} of etcd's {voters.voters} voters are known to be healthy"
    repair = _list_hosts("Check that each member runs, and reaches the others (port 2380).")
    if not (voters.has_quorum or are_unreachable_members_running(facts.observed)):
        problem = "etcd has no leader, for an unknown reason"
        last_resort = f"Only if most members have lost their data: holdfast restore plan {facts.spec.id}"
        repair = replace(repair, with_stack=f"{_LIST_IN_FILE} {last_resort}")
    return _repair(facts, "unknown", problem, repair, ())


def _undecodable_object(facts: OutageFacts) -> _Verdict | None:
    nodes = [node for node in facts.with_first_fault("api_down") if shows_undecodable_object(node.fault.detail)]
    if not nodes:
        return None
    problem = f"{describe(nodes)}, because an object in etcd cannot be decoded"
    verdict = _repair(facts, "api_down", problem, repairs.delete_undecodable(facts.nodes, facts.spec.id), nodes)
    return replace(verdict, is_whole_sentence=True)


def _endpoint(facts: OutageFacts) -> _Verdict | None:
    proof = combined_proof(facts.observed, "endpoint")
    if proof.state != "failed":
        return None
    nodes = [node for node in facts.nodes if node.probe.proof("endpoint").state == "failed"]
    problem = f"the address that clients use is unreachable from {names(nodes)}, although the API server is ready there"
    advice = f"{_NO_RESTORE} Repair the load balancer or virtual IP address, its DNS name, or the route to it."
    verdict = _repair(facts, "endpoint_down", problem, Repair(advice, on_nodes(nodes[:1], repairs.show_network)), ())
    return replace(verdict, evidence=(proof.detail,), is_whole_sentence=True)


def _behind_history(facts: OutageFacts) -> _Verdict | None:
    if not _is_behind(facts):
        return None
    cluster = facts.spec.id
    problem = f"etcd has gone back to revision {_revision(facts)}, although a backup has {facts.stored_revision}"
    advice = (
        f"After a manual restore, confirm it with a backup: holdfast backup run {cluster}. Otherwise an old disk "
        "or machine image is in use: put the current one back, or see what a restore would bring. Both discard the "
        "writes since it went back, but a restore saves them first."
    )
    repair = Repair(advice, (CureCommand(line=f"holdfast restore plan {cluster} latest --allow cluster_healthy"),))
    return replace(_repair(facts, "data_behind", problem, repair, ()), is_whole_sentence=True)


def _deleted_objects(facts: OutageFacts) -> _Verdict | None:
    if not facts.before_fall:
        return None
    return _Verdict(
        "objects_deleted",
        "the control plane works, but most of the cluster's objects have been deleted",
        "restore_objects",
        "Unless that was intended, restore them. This leaves the other objects as they are.",
        (CureCommand(line=f"holdfast object restore {facts.spec.id} {facts.before_fall} -A --wait"),),
        is_whole_sentence=True,
    )


def _locked_out(facts: OutageFacts) -> _Verdict | None:
    """This is no proof of an outage: admin.conf may have been revoked on purpose."""
    nodes = [node for node in facts.nodes if node.probe.proof("administrator").state == "failed"]
    if not nodes:
        return None
    problem = f"the API server rejects {nodes[0].controls.clients_config} on {names(nodes)}"
    verdict = _repair(facts, "unchecked", problem, repairs.admit_administrator(nodes), ())
    return replace(verdict, evidence=(nodes[0].probe.proof("administrator").detail,))


def _unregistered(facts: OutageFacts) -> _Verdict | None:
    """This is no proof of an outage either: a kubelet may be set not to register."""
    absent = (node for node in facts.nodes if node.probe.proof("node").state == "absent")
    nodes = [node for node in absent if node.controls.service == "kubelet" and node.survey and node.survey.node_name]
    if not nodes:
        return None
    advice = (
        "If it was deleted, restart kubelet, which registers only when it starts. Then put back the Node's labels and "
        "taints, without which any pod may be scheduled there."
    )
    repair = Repair(advice, on_nodes(nodes, lambda node: [start_stopped(node)]))
    return _repair(facts, "unchecked", f"the cluster has no Node for {names(nodes)}", repair, ())


def _failing_workers(facts: OutageFacts) -> _Verdict | None:
    state, servers = workloads.cluster_state(facts.observed), [node for node in facts.nodes if node.api == "up"]
    if not (state and servers and (conditions := workloads.widespread_conditions(state, len(servers)))):
        return None
    advice = f"{_NO_RESTORE} Read their conditions, and kubelet's log on one of them."
    repair = Repair(
        advice, (repairs.kubectl_command(servers[0], shlex.join(("describe", "node", *conditions[0].nodes))),)
    )
    verdict = _repair(facts, "node_not_ready", workloads.describe_condition(conditions[0], state), repair, ())
    return replace(verdict, is_whole_sentence=True)


def _failing_workloads(facts: OutageFacts) -> _Verdict | None:
    state, servers = workloads.cluster_state(facts.observed), [node for node in facts.nodes if node.api == "up"]
    if not (state and servers and (failed := workloads.failed_workloads(state))):
        return None
    pods = [pod for each in failed for pod in workloads.pods_of(each, state)[:1]]
    problem = (
        f"the control plane works, but no pod of {join_all([each.name for each in failed])} in kube-system is ready"
    )
    query: tuple[str, ...] = ("describe", failed[0].kind, failed[0].name)
    if pods:
        problem += f": {workloads.describe_pod(pods[0])}"
        query = ("logs", "--all-containers", pods[0].name) if pods[0].restarts else ("describe", "pod", pods[0].name)
    command = repairs.kubectl_command(servers[0], f"-n kube-system {shlex.join(query)}")
    verdict = _repair(facts, "workload_down", problem, Repair(f"{_NO_RESTORE} Fix what this shows.", (command,)), ())
    return replace(verdict, evidence=tuple(map(workloads.describe_pod, pods[1:])), is_whole_sentence=True)


# A cause stands for the repair of the nodes whose first fault it is. A function judges the cluster as a whole.
_PRECEDENCE: tuple[Cause | Callable[[OutageFacts], _Verdict | None], ...] = (
    _unfinished,
    "data_misplaced",  # looks like a split or a loss, but the data may be safe
    _split,
    _unseen_split,
    _blank_machines,
    # Repairs come before the data, because a restore would wait for the same fault.
    "disk_read_only",
    "disk_full",
    "files_missing",
    "address_changed",
    "certificates_expired",
    "process_frozen",
    "service_down",
    "manifest_broken",
    "image_missing",
    "data_owner",
    "etcd_down",
    "port_blocked",
    # etcd's data and membership.
    _lost_data,
    _hidden_quorum,
    _lost_quorum,
    _lost_wal,
    _over_quota,
    _webhook,
    _unstarted_member,
    _blank_replacement,
    _unlisted_quorum,
    _disagreeing_member,
    _lost_member,
    _unattributed_corruption,
    "unknown",
    _unhealthy_voters,
    # What depends on a working etcd.
    _undecodable_object,
    "api_down",
    _endpoint,
    "controller_down",
    "node_not_ready",
    "writes_fail",
    _behind_history,
    _deleted_objects,
    _locked_out,
    _unregistered,
    _failing_workers,
    _failing_workloads,
)


def _prove_health(facts: OutageFacts) -> _Verdict:
    if faulty := [node for node in facts.nodes if node.health.faults]:
        return _Verdict("unchecked", describe(faulty), nodes=faulty)
    if not facts.nodes:
        skipped = (
            "the controllers or the nodes" if _api_answers(facts) else "the API server, the controllers or the nodes"
        )
        problem = f"etcd is healthy, with a quorum and no alarm; this transport cannot check {skipped}"
        return _Verdict("healthy", problem, is_whole_sentence=True)
    if unlisted := without_host(facts.nodes):
        problem = f"etcd has a quorum and no alarm, but Holdfast has no login for {_peer_names(unlisted)}"
        return _Verdict(
            "unchecked", problem, is_whole_sentence=True, with_stack=_LIST_IN_FILE, without_stack=_LIST_AFTER_SSH
        )
    if gaps := dict(unproved(facts.observed, facts.nodes)):
        problem = f"etcd has a quorum and no alarm, but Holdfast could not check {join_all(list(gaps))}"
        reasons = (*dict.fromkeys(filter(None, gaps.values())), *related_changes(facts.nodes))
        return _Verdict("unchecked", problem, evidence=reasons, is_whole_sentence=True)
    problem = "the cluster is healthy: etcd, the API, admission, the controllers and the control-plane nodes work"
    return _Verdict("healthy", problem, is_whole_sentence=True)


def _repair(facts: OutageFacts, cause: Cause, problem: str, repair: Repair, nodes: Nodes) -> _Verdict:
    verdict = _Verdict(cause, problem, "repair", repair.advice, repair.commands or (_recheck(facts),), nodes)
    return replace(verdict, with_stack=repair.with_stack, without_stack=repair.without_stack)


def _list_hosts(advice: str) -> Repair:
    return Repair(advice, with_stack=_LIST_IN_FILE, without_stack=_LIST_AFTER_SSH)


def _peer_names(peers: Sequence[UnseenMember]) -> str:
    return join_all([each.name for each in peers])


def _describe_peer(peer: UnseenMember) -> str:
    subject = "the member" if peer.member else "etcd at"
    return f"{subject} {peer.name} {'was added, but never started' if peer.is_unstarted else _PEER_STATES[peer.state]}"


def _restore(facts: OutageFacts, cause: Cause, problem: str, nodes: Nodes, first: str = "") -> _Verdict:
    has_new_hosts = any(node.is_blank and node.before is None for node in facts.nodes) or _are_all_blank(facts)
    stored, command = (
        facts.stored,
        _restore_command(facts, new_hosts=has_new_hosts and facts.restores_new_hosts),
    )
    cure: Cure = "restore_backup"
    if _with_only_a_log(facts):
        cure = "restore_own_data"
        advice = "A restore would try to replay the write-ahead logs; its plan says how far that gets."
    elif facts.restores_own_data:
        cure, advice = "restore_own_data", "A restore would use the nodes' own data."
        if cause == "node_unreachable" and (survivors := [node for node in facts.nodes if node.status]):
            advice += f" It survives on {names(survivors)}."
    elif stored and stored.target:
        cure, advice = "restore_log", "A restore would use the continuous log, up to its last point."
    elif stored and stored.backup:
        advice = f"A restore would use the backup of {minute(parse_backup_id(stored.backup)[0])}."
        if facts.observed.lost_data and 0 < facts.stored_revision < _revision(facts):
            advice += " If a log continues it, the writes up to the loss come back too."
    else:
        advice = "There is no verified backup. Import a snapshot that you have elsewhere."
        command = CureCommand(line=f"holdfast backup import {facts.spec.id} FILE", effects=command.effects)
    if not facts.spec.transport.can_restore:
        advice += " It needs transport ssh or ssm in the cluster file."
    return _Verdict(cause, problem, cure, f"{first} {advice}".strip(), (command,), nodes)


def _restore_command(facts: OutageFacts, *allow: str, new_hosts: bool = False) -> CureCommand:
    line = advised_restore(facts.spec.id, allow=allow, new_hosts=new_hosts)
    members = tuple(node.name for node in facts.nodes if node.is_reachable and node.should_run_etcd)
    effects = Effects(stops=members, overwrites=members, saves=members, restores=True)
    return CureCommand(line=line, needs_stack=True, effects=effects)


def _replace_command(facts: OutageFacts, node: InspectedNode) -> CureCommand:
    own = (node.name,)
    place = "a folder on that node, with the run's id in its name" if node.facts and node.facts.data_exists else ""
    return CureCommand(
        line=f"holdfast member replace {facts.spec.id} {node.name} --wait",
        replaces=node.name,
        needs_stack=True,
        effects=Effects(stops=own, removes=own, overwrites=own, saves=own, saved_in=place),
    )


def _recheck(facts: OutageFacts) -> CureCommand:
    return CureCommand(line=f"holdfast member status {facts.spec.id}", needs_stack=True)


def _api_answers(facts: OutageFacts) -> bool:
    """The transport `kubernetes` has reached etcd through the API server."""
    return facts.spec.transport.kind == "kubernetes" or any(node.probe.api == "up" for node in facts.nodes)


def _impact(facts: OutageFacts) -> str:
    states = {node.health.api_server.state for node in facts.nodes}
    reached = [node.health for node in facts.nodes if node.health.reachable.state == "ok"]
    is_hidden = are_unreachable_members_running(facts.observed) or may_hide_quorum(facts.nodes)
    is_hidden = is_hidden or is_view_blocked(facts.nodes) or any(each.etcd.state == "unknown" for each in reached)
    # If etcd's authentication was turned on, all members run and reject the queries, but they still have a quorum.
    are_all_silent = bool(facts.nodes) and all(node.is_etcd_silent and node.is_running(ETCD) for node in facts.nodes)
    if not (facts.voters.has_quorum or is_hidden or are_all_silent):
        return "etcd has no quorum"
    if alarmed_members(facts.observed.etcd):
        return "etcd rejects writes because of a CORRUPT alarm"
    if combined_proof(facts.observed, "endpoint").state == "failed":
        return "clients cannot reach the API"
    if _api_answers(facts):
        return "the API still works"
    if "failed" in states and "unknown" not in states:
        return "the API is down on the listed hosts" if without_host(facts.nodes) else "the API is down"
    return "the API could not be checked"


def _revision(facts: OutageFacts) -> int:
    return max((each.revision for each in facts.observed.etcd.statuses), default=0) if facts.observed.etcd else 0


def _revision_of_all(facts: OutageFacts) -> int:
    """Return the highest revision that every responding member has reached."""
    return min((each.revision for each in facts.observed.etcd.statuses), default=0) if facts.observed.etcd else 0


def _is_behind(facts: OutageFacts) -> bool:
    return facts.voters.has_quorum and not facts.observed.lost_data and 0 < _revision(facts) < facts.stored_revision


def _data(facts: OutageFacts) -> tuple[DataState, str]:
    """Data is lost only if every member's was read."""
    state, text = _reachable_data(facts)
    is_unread = any(node.should_run_etcd and not node.is_reachable for node in facts.nodes)
    if state == "lost" and (is_unread or any(not each.is_unstarted for each in beyond_reach(facts.nodes))):
        return "unknown", f"{text}, but the other members' data was not read"
    return state, text


def _reachable_data(facts: OutageFacts) -> tuple[DataState, str]:
    if facts.with_first_fault("data_misplaced") and not any(node.data == "intact" for node in facts.nodes):
        return "unknown", "the data may be safe where it was"
    if _is_behind(facts):
        return "unknown", "the data is older than the newest backup"
    if has_unattributed_corruption(facts.observed.etcd):
        return "unknown", "it is unknown which members have sound data"
    if facts.voters.has_quorum and not facts.observed.lost_data:
        return "intact", "the data is intact"
    if intact := [node for node in facts.nodes if node.data == "intact"]:
        return "intact", f"the data is intact on {names(intact)}"
    if unchecked := [node for node in facts.nodes if node.data == "unchecked"]:
        return "unchecked", f"there is still a database file on {names(unchecked)}"
    if logged := _with_only_a_log(facts):
        return "unchecked", f"no database is sound, but the write-ahead log is still on {names(logged)}"
    if not facts.observed.lost_data and (stale := [node for node in facts.nodes if node.data == "stale"]):
        return "lost", f"the data on {names(stale)} is behind what is stored, but may have writes of its own"
    reached = [node for node in facts.nodes if node.is_reachable and (node.should_run_etcd or node.is_blank)]
    if facts.observed.lost_data or (reached and not any(node.data == "unknown" for node in reached)):
        return "lost", "no reachable node has a sound database"
    return "unknown", "it is unknown whether the data is intact"


def _with_only_a_log(facts: OutageFacts) -> Nodes:
    """Return the stopped members that have a log, if no node has a database that may be sound."""
    if (
        not facts.restores_own_data
        or facts.observed.etcds
        or any(node.data in ("intact", "unchecked") for node in facts.nodes)
    ):
        return []
    return [node for node in facts.nodes if node.facts and node.facts.wal_size and node.data != "empty"]


def _other_faults(facts: OutageFacts, explained: Nodes) -> Iterator[str]:
    others = [node for node in facts.nodes if node.health.faults and node not in explained]
    if not facts.voters.has_quorum:  # which explains whatever is wrong on a node whose own member responds
        others = [node for node in others if node.fault.cause not in ("api_down", "unknown") or node.is_etcd_silent]
    if others:
        yield f"also: {describe(others)}"

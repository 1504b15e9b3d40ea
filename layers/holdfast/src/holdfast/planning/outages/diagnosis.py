"""Name the cause of an outage, and the cure that loses least.

`member status`, the HTTP API and every plan show this one verdict. chain.py finds each node's first fault, and
`_PRECEDENCE` chooses among them. A cure touches etcd's data only on evidence that the data or the membership is bad.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import cached_property

from holdfast.facts.api_errors import shows_undecodable_object
from holdfast.models.cluster import ClusterSpec
from holdfast.models.health import Cause, Cure, CureCommand, DataState, Diagnosis
from holdfast.models.restore_source import RestoreSource
from holdfast.planning.backups.corruption import alarmed_members, has_unattributed_corruption
from holdfast.planning.lifecycle.data_loss import describe_loss
from holdfast.planning.naming import parse_backup_id
from holdfast.planning.node_facts import main_etcd
from holdfast.planning.outages import repairs
from holdfast.planning.outages.chain import describe_revisions
from holdfast.planning.outages.evidence import describe, details, names, notes, related_changes
from holdfast.planning.outages.node_health import InspectedNode
from holdfast.planning.outages.node_state import ETCD
from holdfast.planning.outages.proof import combined_proof, unproved
from holdfast.planning.outages.repairs import Nodes, Repair, needs_repair, on_nodes
from holdfast.planning.outages.restarts import start_stopped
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


def diagnose_outage(facts: OutageFacts) -> Diagnosis:
    """Return the verdict. The first entry of `_PRECEDENCE` that applies decides; other faults become evidence."""
    verdicts = (_repair_nodes(facts, each) if isinstance(each, str) else each(facts) for each in _PRECEDENCE)
    verdict = next(filter(None, verdicts), None) or _prove_health(facts)
    data, data_text = _data(facts)
    summary = verdict.problem if verdict.is_whole_sentence else f"{verdict.problem}; {_impact(facts)}, and {data_text}"
    evidence = (*verdict.evidence, *details(verdict.nodes), *related_changes(verdict.nodes))[:_MAX_EVIDENCE]
    return Diagnosis(
        cause=verdict.cause,
        summary=summary,
        data=data,
        evidence=(*evidence, *_other_faults(facts, verdict.nodes)),
        cure=verdict.cure,
        advice=verdict.advice,
        commands=verdict.commands,
        nodes=tuple(node.health for node in facts.nodes),
        notes=tuple(notes(facts.nodes, is_healthy=verdict.cause == "healthy")),
    )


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
    )


def _split(facts: OutageFacts) -> _Verdict | None:
    etcds, cluster = facts.observed.etcds, facts.spec.id
    main = {each.node for each in main_etcd(etcds)}
    strays = [node for node in facts.nodes if node.status and node.name not in main]
    if not strays:
        return None
    revisions = ", ".join(f"{each.node} {each.status.revision}" for each in etcds)
    verdict = _Verdict(
        "etcd_split",
        f"etcd is split: the data on {names(strays)} is separate from the data on {join_all(sorted(main))}",
        evidence=(f"revisions: {revisions}",),
        is_whole_sentence=True,
    )
    if len({each.cluster_id for each in etcds}) > 1:
        advice = (
            "If the cluster file lists a node of another cluster, remove it there. Otherwise keep the etcd with the "
            "highest revision, stop the others, and check again."
        )
        return replace(verdict, cure="repair", advice=advice, commands=(*repairs.stop_members(strays), _recheck(facts)))
    if len(main) > len(strays) and facts.voters.has_quorum:
        advice = f"Rejoin it. What was written only on {strays[0].name} stays in its old data folder."
        return replace(verdict, cure="replace_member", advice=advice, commands=(_replace_command(facts, strays[0]),))
    advice = (
        "Stop whatever writes to the cluster, and rebuild it from the etcd with the highest revision. The others are "
        "saved as backups, from which you can restore their objects."
    )
    command = CureCommand(line=f"holdfast restore run {cluster} --allow cluster_healthy --wait")
    return replace(verdict, cure="restore_own_data", advice=advice, commands=(command,))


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
    elif cause not in ("files_missing", "data_misplaced", "address_changed") and _data(facts)[0] != "lost":
        repair = replace(repair, advice=f"{_NO_RESTORE} {repair.advice}")
    return _repair(facts, cause, describe(nodes), repair, nodes)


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
    may_run = [each for each in unreachable if each.name not in gone or are_unreachable_members_running(observed)]
    if hidden := [*may_run, *unqueried]:
        hint = next((node.failure.hint for node in hidden if node.failure and node.failure.hint), "")
        repair = Repair(f"Do not restore while these members may be running. {hint}".strip())
        verdict = _repair(facts, hidden[0].fault.cause, describe(hidden), repair, hidden)
        return replace(verdict, problem=f"{verdict.problem}, so the state of etcd is unknown", is_whole_sentence=True)
    if not (facts.nodes or observed.etcd or any(each.etcd for each in observed.surveys)):
        return _Verdict("unchecked", "Holdfast cannot query this cluster's etcd", is_whole_sentence=True)
    return None


def _lost_quorum(facts: OutageFacts) -> _Verdict | None:
    """Restore only if the members against which there is no evidence are too few for a quorum."""
    if facts.voters.has_quorum:
        return None
    lost = _lost_members(facts)
    if not lost and _data(facts)[0] == "lost":
        return _restore(facts, "data_lost", "the nodes' data is older than the stored history", facts.nodes)
    members = sum(node.should_run_etcd for node in facts.nodes)
    can_recover = members - len(lost) >= quorum_of(max(members, facts.voters.voters)) and _data(facts)[0] != "lost"
    if not facts.nodes or can_recover:
        return None
    if not lost:
        advice = "First try to bring them back. They must stay off after a restore."
        return _restore(facts, "member_missing", "most of etcd's members are not in the cluster file", (), advice)
    advice = ""
    if unreachable := facts.with_first_fault("node_unreachable"):
        advice = f"First try to bring back {names(unreachable)}. Unreachable members must stay off after a restore."
    return _restore(facts, lost[0].fault.cause, describe(lost), lost, advice)


def _lost_members(facts: OutageFacts) -> Nodes:
    """Return the members that no repair of their node brings back, the unreachable ones last."""
    members = [node for node in facts.nodes if node.should_run_etcd and node.health.faults]
    return [node for node in members if node.has_bad_data] + [node for node in members if not node.is_reachable]


def _lost_wal(facts: OutageFacts) -> _Verdict | None:
    """Without its write-ahead log, etcd counts from 1 again, and skips each entry that its database seems to have."""
    indexes = {node: node.status.raft_index for node in facts.nodes if node.status}
    is_behind = bool(indexes) and all(0 < index < node.probe.start_index for node, index in indexes.items())
    has_stale_lease = combined_proof(facts.observed, "kube-scheduler").state == "failed"
    if not (is_behind and has_stale_lease and facts.voters.has_quorum):
        return None
    return _Verdict(
        "data_damaged",
        f"etcd has lost its write-ahead log on {names(list(indexes))}, so it serves reads but drops every write",
        "restore_own_data",
        "Rebuild etcd from its own database.",
        (CureCommand(line=f"holdfast restore run {facts.spec.id} --allow cluster_healthy --wait"),),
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
    command = CureCommand(line=f"holdfast restore run {facts.spec.id} --allow cluster_healthy --wait")
    return _Verdict("etcd_split", problem, "repair", advice, (command,), nodes, is_whole_sentence=True)


def _lost_member(facts: OutageFacts) -> _Verdict | None:
    if not facts.voters.has_quorum:
        return None
    lost = _lost_members(facts)
    gone = {each.endpoint for each in gone_nodes(facts.observed)}
    unreachable = facts.with_first_fault("node_unreachable")
    if refusing := [node for node in unreachable if node.name not in gone or not node.should_run_etcd]:
        hint = next((node.failure.hint for node in refusing if node.failure), "")
        return _repair(facts, "node_unreachable", describe(refusing), Repair(hint or "Make it reachable."), refusing)
    if not lost:
        return None
    first, cause = lost[0], lost[0].fault.cause
    advice = "Replace its member. The others have all the data, so do not restore a backup."
    if first.has_diverged:
        advice = f"Replace its member. What was written only on {first.name} stays in its old data folder."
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
    problem = f"only {voters.healthy} of etcd's {voters.voters} voters are known to be healthy"
    advice = "Check that each member runs, reaches the others (port 2380), and is in the cluster file."
    if not voters.has_quorum:
        problem = "etcd has no leader, for an unknown reason"
        advice += f" Only if most members have lost their data: holdfast restore plan {facts.spec.id}"
    return _repair(facts, "unknown", problem, Repair(advice), ())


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


# A cause stands for the repair of the nodes whose first fault it is. A function judges the cluster as a whole.
_PRECEDENCE: tuple[Cause | Callable[[OutageFacts], _Verdict | None], ...] = (
    _unfinished,
    "data_misplaced",  # looks like a split or a loss, but the data may be safe
    _split,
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
)


def _prove_health(facts: OutageFacts) -> _Verdict:
    if faulty := [node for node in facts.nodes if node.health.faults]:
        return _Verdict("unchecked", describe(faulty), nodes=faulty)
    gaps = dict(unproved(facts.observed, facts.nodes))
    if not facts.nodes and _api_answers(facts):
        gaps = {"the controllers and the nodes": ""}
    if gaps:
        problem = f"etcd has a quorum and no alarm, but Holdfast could not check {join_all(list(gaps))}"
        reasons = (*dict.fromkeys(filter(None, gaps.values())), *related_changes(facts.nodes))
        return _Verdict("unchecked", problem, evidence=reasons, is_whole_sentence=True)
    problem = "the cluster is healthy: etcd, the API, admission, the controllers and the control-plane nodes work"
    return _Verdict("healthy", problem, is_whole_sentence=True)


def _repair(facts: OutageFacts, cause: Cause, problem: str, repair: Repair, nodes: Nodes) -> _Verdict:
    return _Verdict(cause, problem, "repair", repair.advice, repair.commands or (_recheck(facts),), nodes)


def _restore(facts: OutageFacts, cause: Cause, problem: str, nodes: Nodes, first: str = "") -> _Verdict:
    stored, command = facts.stored, _restore_command(facts)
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
    else:
        advice = "There is no verified backup. Import a snapshot that you have elsewhere."
        command = CureCommand(line=f"holdfast backup import {facts.spec.id} FILE")
    if not facts.spec.transport.can_restore:
        advice += " It needs transport ssh or ssm in the cluster file."
    return _Verdict(cause, problem, cure, f"{first} {advice}".strip(), (command,), nodes)


def _restore_command(facts: OutageFacts) -> CureCommand:
    return CureCommand(line=f"holdfast restore run {facts.spec.id} --wait")


def _replace_command(facts: OutageFacts, node: InspectedNode) -> CureCommand:
    return CureCommand(line=f"holdfast member replace {facts.spec.id} {node.name} --wait", replaces=node.name)


def _recheck(facts: OutageFacts) -> CureCommand:
    return CureCommand(line=f"holdfast member status {facts.spec.id}")


def _api_answers(facts: OutageFacts) -> bool:
    """The transport `kubernetes` has reached etcd through the API server."""
    return facts.spec.transport.kind == "kubernetes" or any(node.probe.api == "up" for node in facts.nodes)


def _impact(facts: OutageFacts) -> str:
    states = {node.health.api_server.state for node in facts.nodes}
    reached = [node.health for node in facts.nodes if node.health.reachable.state == "ok"]
    is_hidden = are_unreachable_members_running(facts.observed) or any(each.etcd.state == "unknown" for each in reached)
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
        return "the API is down"
    return "the API could not be checked"


def _revision(facts: OutageFacts) -> int:
    return max((each.revision for each in facts.observed.etcd.statuses), default=0) if facts.observed.etcd else 0


def _revision_of_all(facts: OutageFacts) -> int:
    """Return the highest revision that every responding member has reached."""
    return min((each.revision for each in facts.observed.etcd.statuses), default=0) if facts.observed.etcd else 0


def _is_behind(facts: OutageFacts) -> bool:
    return facts.voters.has_quorum and not facts.observed.lost_data and _revision(facts) < facts.stored_revision


def _data(facts: OutageFacts) -> tuple[DataState, str]:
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
    reached = [node for node in facts.nodes if node.health.reachable.state == "ok"]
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

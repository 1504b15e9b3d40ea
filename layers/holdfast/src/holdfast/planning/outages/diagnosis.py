"""Name the cause of an outage, and the cure that loses least.

`member status`, the HTTP API and every plan show this one verdict. The cures, in order: repair the node; restore
objects; replace a member; restore the nodes' own data; restore from the log; restore a backup.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import get_args

from holdfast.models.cluster import ClusterSpec
from holdfast.models.health import Cause, Cure, CureCommand, DataState, Diagnosis, Fault
from holdfast.models.restore_source import RestoreSource
from holdfast.planning.lifecycle.data_loss import describe_loss
from holdfast.planning.naming import parse_backup_id
from holdfast.planning.node_facts import main_etcd
from holdfast.planning.outages import repairs
from holdfast.planning.outages.node_health import InspectedNode
from holdfast.planning.outages.repairs import Nodes, Repair, needs_repair, on_nodes
from holdfast.planning.restores.members import count_voters
from holdfast.planning.restores.observed_cluster import ObservedCluster
from holdfast.planning.restores.quorum import Tally
from holdfast.planning.restores.restore_node_checks import check_unfinished_restores
from holdfast.planning.restores.restore_scope import are_unreachable_members_running, gone_nodes
from holdfast.planning.runbooks.runbook import Buckets
from holdfast.planning.text.figures import human_bytes, minute
from holdfast.planning.text.name_lists import join_all

# Faults that take a member out of the cluster, and that no repair of its node cures.
_LOST_MEMBER: tuple[Cause, ...] = ("files_missing", "data_damaged", "member_missing", "node_unreachable", "unknown")
_MAX_EVIDENCE, _MAX_EVIDENCE_CHARS = 4, 240


@dataclass(frozen=True)
class OutageFacts:
    """What a diagnosis is made from.

    `nodes` is empty if Holdfast does not reach the hosts. `stored` is the best backup or point. `before_fall` is the
    backup that has the objects which the cluster has lost since, if it has shrunk. `restores_own_data` means that the
    distribution can restore the data that is on the nodes now.
    """

    spec: ClusterSpec
    observed: ObservedCluster
    nodes: tuple[InspectedNode, ...] = ()
    stored: RestoreSource | None = None
    before_fall: str = ""
    restores_own_data: bool = False
    buckets: Buckets = field(default_factory=Buckets)

    @cached_property
    def voters(self) -> Tally:
        return count_voters(self.spec, self.observed)

    def with_first_fault(self, *causes: Cause) -> list[InspectedNode]:
        return [node for node in self.nodes if node.health.faults and node.health.faults[0].cause in causes]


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
    """Return the verdict. The first rule that applies decides; other faults become evidence."""
    rules = (_unfinished, _split, _broken_nodes, _lost_data, _no_quorum, _over_quota, _webhook, _lost_member, _api_down)
    verdict = next(filter(None, (rule(facts) for rule in rules)), None) or _no_outage(facts)
    data, data_text = _data(facts)
    summary = verdict.problem if verdict.is_whole_sentence else f"{verdict.problem}; {_impact(facts)}, and {data_text}"
    evidence = (*verdict.evidence, *_evidence(facts, verdict.nodes))
    return Diagnosis(
        cause=verdict.cause,
        summary=summary,
        data=data,
        evidence=tuple(line[:_MAX_EVIDENCE_CHARS] for line in evidence[:_MAX_EVIDENCE]),
        cure=verdict.cure,
        advice=verdict.advice,
        commands=verdict.commands,
        nodes=tuple(node.health for node in facts.nodes),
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
        f"etcd is split: the data on {_names(strays)} is separate from the data on {join_all(sorted(main))}",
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


def _broken_nodes(facts: OutageFacts) -> _Verdict | None:
    """A repair comes first even if the data is lost too, because a restore would wait for the broken node."""
    broken = [node for node in facts.nodes if needs_repair(node)]
    if not broken:
        return None
    cause = min((node.health.faults[0].cause for node in broken), key=get_args(Cause).index)
    nodes = [node for node in broken if node.health.faults[0].cause == cause]
    repair = repairs.repair_of(cause, nodes, facts.spec, facts.buckets)
    if cause == "service_down" and nodes[0].controls.service_is_etcd and not facts.voters.has_quorum:
        repair = replace(repair, advice=f"{repair.advice} If that fails: {_restore_command(facts).line}")
    return _repair(facts, cause, _describe(nodes), repair, nodes)


def _lost_data(facts: OutageFacts) -> _Verdict | None:
    loss = facts.observed.lost_data
    if loss is None:
        return None
    warning = "Do not join other nodes to it: they would copy the empty data."
    verdict = _restore(facts, "data_lost", describe_loss(loss), facts.nodes, warning)
    return replace(verdict, is_whole_sentence=True)


def _no_quorum(facts: OutageFacts) -> _Verdict | None:
    if facts.voters.has_quorum:
        return None
    observed = facts.observed
    unreachable, unqueried = facts.with_first_fault("node_unreachable"), facts.with_first_fault("unchecked")
    gone = {each.endpoint for each in gone_nodes(observed)}
    may_run = [each for each in unreachable if each.name not in gone or are_unreachable_members_running(observed)]
    if hidden := [*may_run, *unqueried]:
        hint = next((node.failure.hint for node in hidden if node.failure and node.failure.hint), "")
        repair = Repair(f"Do not restore while these members may be running. {hint}".strip())
        verdict = _repair(facts, hidden[0].health.faults[0].cause, _describe(hidden), repair, hidden)
        return replace(verdict, problem=f"{verdict.problem}, so the state of etcd is unknown", is_whole_sentence=True)
    if not (facts.nodes or observed.etcd or any(each.etcd for each in observed.surveys)):
        return _Verdict("unchecked", "Holdfast cannot query this cluster's etcd", is_whole_sentence=True)
    lost = facts.with_first_fault(*_LOST_MEMBER)
    if not lost:
        advice = "Check that the members run and reach each other (port 2380), which loses nothing."
        return _restore(facts, "unknown", "etcd has no leader, for an unknown reason", (), advice)
    cause = min((node.health.faults[0].cause for node in lost), key=_LOST_MEMBER.index)
    advice = ""
    if unreachable:
        advice = f"First try to bring back {_names(unreachable)}. Unreachable members must stay off after a restore."
    elif facts.with_first_fault("unknown") and 2 * len(facts.with_first_fault("data_damaged")) < len(facts.nodes):
        advice = "First try to start the stopped members, which loses nothing."
    return _restore(facts, cause, _describe(lost), lost, advice)


def _over_quota(facts: OutageFacts) -> _Verdict | None:
    etcd = facts.observed.etcd
    if etcd is None or not any(alarm.kind == "NOSPACE" for alarm in etcd.alarms):
        return None
    largest = max(etcd.statuses, key=lambda status: status.db_size)
    quota = f" of {human_bytes(largest.db_size_quota)}" if largest.db_size_quota else ""
    node = next((each for each in facts.nodes if each.status and each.status.leader_id != "0"), None)
    repair = repairs.reclaim_space(node, min(status.revision for status in etcd.statuses))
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
    problem = f"{nodes[0].health.faults[0].text}; etcd and its data are intact"
    verdict = _repair(facts, "webhook_down", problem, repairs.bypass_webhook(nodes[0]), nodes)
    return replace(verdict, is_whole_sentence=True)


def _lost_member(facts: OutageFacts) -> _Verdict | None:
    lost = [node for node in facts.with_first_fault(*_LOST_MEMBER) if node.should_run_etcd]
    gone = {each.endpoint for each in gone_nodes(facts.observed)}
    unreachable = facts.with_first_fault("node_unreachable")
    if refusing := [node for node in unreachable if node.name not in gone or not node.should_run_etcd]:
        hint = next((node.failure.hint for node in refusing if node.failure), "")
        return _repair(facts, "node_unreachable", _describe(refusing), Repair(hint or "Make it reachable."), refusing)
    if not lost:
        return _unhealthy_voters(facts)
    first, cause = lost[0], lost[0].health.faults[0].cause
    advice = {
        "node_unreachable": f"Try to bring {first.name} back. If it is gone for good, replace its member.",
        "unknown": "First try to start it. Otherwise replace its member: the others have all the data.",
    }.get(cause, "Replace its member. The others have all the data, so do not restore a backup.")
    is_member_list_short = len(facts.observed.member_list()) < sum(each.should_run_etcd for each in facts.nodes)
    if cause == "node_unreachable" and first.member is None and is_member_list_short:
        advice = (
            f"{first.name} is no longer a member. Do not start etcd on it with its old data: together with others, it "
            "could form a second cluster. Give it a new machine or an empty disk, and replace its member."
        )
    return _Verdict(cause, _describe(lost), "replace_member", advice, (_replace_command(facts, first),), lost)


def _unhealthy_voters(facts: OutageFacts) -> _Verdict | None:
    """Cover the members that have no faulty node: those without a leader, and those that no node was matched to."""
    voters = facts.voters
    if voters.healthy == voters.voters or facts.with_first_fault("unchecked"):
        return None
    problem = f"only {voters.healthy} of etcd's {voters.voters} voters are known to be healthy"
    advice = "Check that each member runs, reaches the others (port 2380), and is in the cluster file."
    return _repair(facts, "unknown", problem, Repair(advice), ())


def _api_down(facts: OutageFacts) -> _Verdict | None:
    nodes = facts.with_first_fault("api_down")
    if not nodes:
        return None
    advice = "Fix what the API server's log or manifest shows, and restart it. Its data in etcd needs no restore."
    repair = Repair(advice, on_nodes(nodes, lambda node: [node.controls.restart]))
    return _repair(facts, "api_down", _describe(nodes), repair, nodes)


def _no_outage(facts: OutageFacts) -> _Verdict:
    cluster = facts.spec.id
    if facts.before_fall:
        return _Verdict(
            "objects_deleted",
            "the control plane works, but most of the cluster's objects have been deleted",
            "restore_objects",
            "Unless that was intended, restore them. This leaves the other objects as they are.",
            (CureCommand(line=f"holdfast object restore {cluster} {facts.before_fall} -A --wait"),),
            is_whole_sentence=True,
        )
    if unqueried := facts.with_first_fault("unchecked"):
        return _Verdict("unchecked", _describe(unqueried), nodes=unqueried)
    if not _api_answers(facts):
        problem = "etcd has a quorum and no alarm, but Holdfast could not check the API server"
        return _Verdict("unchecked", problem, is_whole_sentence=True)
    problem = "the cluster is healthy: etcd has a quorum and no alarm, and the API server answers"
    return _Verdict("healthy", problem, is_whole_sentence=True)


def _repair(facts: OutageFacts, cause: Cause, problem: str, repair: Repair, nodes: Nodes) -> _Verdict:
    return _Verdict(cause, problem, "repair", repair.advice, repair.commands or (_recheck(facts),), nodes)


def _restore(facts: OutageFacts, cause: Cause, problem: str, nodes: Nodes, first: str = "") -> _Verdict:
    """Predict the source that `restore run` will choose. Only that run reads and verifies the nodes' data."""
    stored, command = facts.stored, _restore_command(facts)
    cure: Cure = "restore_backup"
    if _with_only_a_log(facts):
        cure, advice = "restore_own_data", "A restore would try to replay the logs; its plan says how far that gets."
    elif facts.restores_own_data and _data(facts)[0] in ("intact", "unchecked"):
        cure, advice = "restore_own_data", "A restore would use the nodes' own data."
        if cause == "node_unreachable" and (survivors := [node for node in facts.nodes if node.status]):
            advice += f" It survives on {_names(survivors)}."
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
    return CureCommand(line=f"holdfast member replace {facts.spec.id} {node.name} --wait")


def _recheck(facts: OutageFacts) -> CureCommand:
    return CureCommand(line=f"holdfast member status {facts.spec.id}")


def _api_answers(facts: OutageFacts) -> bool:
    """The transport `kubernetes` has reached etcd through the API server."""
    return facts.spec.transport.kind == "kubernetes" or any(node.probe.api == "up" for node in facts.nodes)


def _impact(facts: OutageFacts) -> str:
    states = {node.health.api_server.state for node in facts.nodes}
    reached = [node.health for node in facts.nodes if node.health.reachable.state == "ok"]
    if not facts.voters.has_quorum and not any(each.etcd.state == "unknown" for each in reached):
        return "etcd has no quorum"
    if _api_answers(facts):
        return "the API still works"
    if "failed" in states and "unknown" not in states:
        return "the API is down"
    return "the API could not be checked"


def _data(facts: OutageFacts) -> tuple[DataState, str]:
    if facts.voters.has_quorum and not facts.observed.lost_data:
        return "intact", "the data is intact"
    if intact := [node for node in facts.nodes if node.data == "intact"]:
        return "intact", f"the data is intact on {_names(intact)}"
    if unchecked := [node for node in facts.nodes if node.data == "unchecked"]:
        return "unchecked", f"there is still a database file on {_names(unchecked)}"
    if logged := _with_only_a_log(facts):
        return "unchecked", f"no database is sound, but the write-ahead log is still on {_names(logged)}"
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


def _describe(nodes: Nodes) -> str:
    """Describe the nodes' first faults, each once."""
    groups: dict[str, list[InspectedNode]] = {}
    for node in nodes:
        groups.setdefault(node.health.faults[0].text, []).append(node)
    return "; ".join(text.replace("{nodes}", _names(group)) for text, group in groups.items())


def _evidence(facts: OutageFacts, explained: Nodes) -> Iterator[str]:
    """Yield the details of the faults that the summary names, then the faults that it leaves out."""
    details: dict[str, list[InspectedNode]] = {}
    for node in explained:
        if fault := _first_with_detail(node.health.faults):
            details.setdefault(fault.detail, []).append(node)
    yield from (f"{', '.join(node.name for node in nodes)}: {detail}" for detail, nodes in details.items())
    named = {node.name for node in explained}
    # Without a quorum, no API server is ready.
    causes = [each for each in get_args(Cause) if each != "api_down" or facts.voters.has_quorum]
    if others := [node for node in facts.with_first_fault(*causes) if node.name not in named]:
        yield f"also: {_describe(others)}"


def _first_with_detail(faults: Sequence[Fault]) -> Fault | None:
    return next((fault for fault in faults if fault.detail), None)


def _names(nodes: Nodes) -> str:
    return join_all([node.name for node in nodes])

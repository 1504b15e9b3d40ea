"""Name the cause of an outage, and the cure that loses least.

`member status`, the HTTP API and every plan show this one verdict. chain.py finds each node's first fault, and
`_PRECEDENCE` chooses among them. A cure touches etcd's data only on evidence that the data or the membership is bad.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace

from holdfast.models.health import Cause, CureCommand, Diagnosis
from holdfast.planning.backups.corruption import alarmed_members, has_uncompared_members
from holdfast.planning.outages import data_verdicts, kubernetes_verdicts, member_verdicts, repairs
from holdfast.planning.outages.evidence import describe, describe_with_error, details, notes, related_changes
from holdfast.planning.outages.latent_faults import latent_faults
from holdfast.planning.outages.node_state import ETCD
from holdfast.planning.outages.outage_facts import OutageFacts, judge_data, judge_reachable_data
from holdfast.planning.outages.proof import combined_proof, unproved
from holdfast.planning.outages.repairs import Nodes, needs_repair
from holdfast.planning.outages.safety import safe_cure
from holdfast.planning.outages.unseen import (
    beyond_reach,
    is_view_blocked,
    may_hide_quorum,
    without_host,
)
from holdfast.planning.outages.verdict import (
    LIST_AFTER_SSH,
    LIST_IN_FILE,
    NO_RESTORE,
    Verdict,
    describe_peer,
    peer_names,
    recheck_command,
    repair_verdict,
)
from holdfast.planning.restores.checks.advised_restore import advised_restore
from holdfast.planning.restores.checks.restore_node_checks import check_unfinished_restores
from holdfast.planning.restores.plan.restore_scope import are_unreachable_members_running
from holdfast.planning.text.name_lists import join_all

__all__ = ["OutageFacts", "diagnose_outage"]


_MAX_EVIDENCE = 4
_REPAIR_FIRST = "The data is not known to be sound, but try this before a restore."


def diagnose_outage(facts: OutageFacts) -> Diagnosis:
    """Return the verdict. The first entry of `_PRECEDENCE` that applies decides; other faults become evidence."""
    verdicts = (_repair_nodes(facts, each) if isinstance(each, str) else each(facts) for each in _PRECEDENCE)
    verdict = next(filter(None, verdicts), None) or _prove_health(facts)
    data, data_text = judge_data(facts)
    summary = verdict.problem if verdict.is_whole_sentence else f"{verdict.problem}; {_impact(facts)}, and {data_text}"
    evidence = (*verdict.evidence, *details(verdict.nodes), *related_changes(verdict.nodes))[:_MAX_EVIDENCE]
    remarks = [*notes(facts.nodes, is_healthy=verdict.cause == "healthy")]
    remarks += (f"{each.text}. {each.hint}" for each in latent_faults(facts.observed) if each.text not in summary)
    if data == "intact" and has_uncompared_members(facts.observed.etcd):
        remarks.append("the members' hashes could not be compared, only their revisions")
    diagnosis = Diagnosis(
        cause=verdict.cause,
        summary=summary,
        data=data,
        evidence=(
            *evidence,
            *(each for each in map(describe_peer, beyond_reach(facts.nodes)) if each not in summary),
            *_other_faults(facts, verdict.nodes),
        ),
        cure=verdict.cure,
        advice=f"{verdict.advice} {verdict.with_stack}".strip(),
        manual_advice=f"{verdict.advice} {verdict.without_stack}".strip(),
        commands=verdict.commands,
        nodes=tuple(node.health for node in facts.nodes),
        notes=tuple(each for each in remarks if each not in summary and each not in evidence),
    )
    return safe_cure(diagnosis, facts.nodes, recheck_command(facts))


def _unfinished(facts: OutageFacts) -> Verdict | None:
    finding = next(check_unfinished_restores(facts.observed), None)
    if finding is None:
        return None
    run = min(run for each in facts.observed.facts.values() for run in each.unfinished)
    return Verdict(
        "restore_unfinished",
        f"the run {run} has stopped the control plane, and has not finished",
        "repair",
        "Its status says whether to wait, resume it or abort it. If the run no longer exists, undo its steps manually.",
        (CureCommand(line=f"holdfast restore status {run}"),),
        nodes=facts.nodes,
        without_stack="Use the stack that started it.",
    )


def _unsafe_restart(facts: OutageFacts) -> Verdict | None:
    fault = next((each for each in latent_faults(facts.observed) if each.breaks_restart), None)
    if fault is None or not facts.nodes:
        return None
    advice = f"{fault.hint} This restarts its etcd. Then check again."
    command = CureCommand(line=fault.command, nodes=(fault.node,))
    return Verdict("manifest_broken", fault.text, "repair", advice, (command,) if fault.command else ())


def _repair_nodes(facts: OutageFacts, cause: Cause) -> Verdict | None:
    nodes = [node for node in facts.with_first_fault(cause) if needs_repair(node)]
    if not nodes:
        return None
    repair = repairs.repair_of(cause, nodes, facts.spec, facts.buckets)
    if cause == "unknown" and not facts.voters.has_quorum and any(node.has_bad_data for node in facts.nodes):
        restore = f"A restore saves the nodes' data, and uses the newest: {advised_restore(facts.spec.id)}"
        repair = replace(repair, advice=f"{repair.advice} If the quorum does not return, restore.", with_stack=restore)
    elif cause == "unknown":
        cure = "replace the member" if facts.voters.has_quorum else "restore"
        advice = f"Nothing shows that the data is bad. {repair.advice} Only if it shows damage, {cure}."
        if facts.voters.has_quorum:
            advice += " If the others may have started from older data, keep a copy of this member's data folder."
        repair = replace(repair, advice=advice)
    elif cause not in ("files_missing", "data_misplaced", "address_changed"):
        data = judge_reachable_data(facts)[0]
        if data != "lost":
            repair = replace(repair, advice=f"{NO_RESTORE if data == 'intact' else _REPAIR_FIRST} {repair.advice}")
    if cause == "address_changed" and facts.can_move and not facts.voters.has_quorum:
        move = advised_restore(facts.spec.id, new_hosts=True)
        repair = replace(repair, with_stack=f"To keep the new address instead, move the control plane to it: {move}")
    return repair_verdict(facts, cause, describe_with_error(nodes), repair, nodes)


# A cause stands for the repair of the nodes whose first fault it is. A function judges the cluster as a whole.
_PRECEDENCE: tuple[Cause | Callable[[OutageFacts], Verdict | None], ...] = (
    _unfinished,
    _unsafe_restart,  # it would undo any other cure
    "data_misplaced",  # looks like a split or a loss, but the data may be safe
    data_verdicts.split_etcd,
    data_verdicts.unseen_split,
    member_verdicts.blank_machines,
    # Repairs come before the data, because a restore would wait for the same fault.
    "disk_read_only",
    "disk_full",
    "files_missing",
    "address_changed",
    "certificates_expired",
    "certificates_foreign",
    "process_frozen",
    "service_down",
    "manifest_broken",
    "image_missing",
    "data_owner",
    "etcd_down",
    "port_blocked",
    # etcd's data and membership.
    data_verdicts.lost_data,
    member_verdicts.hidden_quorum,
    member_verdicts.lost_quorum,
    data_verdicts.lost_wal,
    data_verdicts.unequal_members,
    data_verdicts.over_quota,
    kubernetes_verdicts.failing_webhook,
    member_verdicts.unstarted_member,
    member_verdicts.blank_replacement,
    member_verdicts.unlisted_quorum,
    data_verdicts.disagreeing_member,
    member_verdicts.lost_member,
    member_verdicts.foreign_member,
    data_verdicts.unattributed_corruption,
    "unknown",
    member_verdicts.unhealthy_voters,
    # What depends on a working etcd.
    kubernetes_verdicts.undecodable_object,
    "api_down",
    kubernetes_verdicts.unreachable_endpoint,
    "controller_down",
    "node_not_ready",
    "writes_fail",
    data_verdicts.behind_history,
    kubernetes_verdicts.deleted_objects,
    kubernetes_verdicts.locked_out,
    kubernetes_verdicts.unregistered_nodes,
    kubernetes_verdicts.failing_workers,
    kubernetes_verdicts.failing_workloads,
)


def _prove_health(facts: OutageFacts) -> Verdict:
    if faulty := [node for node in facts.nodes if node.health.faults]:
        return Verdict("unchecked", describe(faulty), nodes=faulty)
    if not facts.nodes:
        skipped = (
            "the controllers or the nodes" if _api_answers(facts) else "the API server, the controllers or the nodes"
        )
        problem = f"etcd is healthy, with a quorum and no alarm; this transport cannot check {skipped}"
        return _healthy(facts, problem)
    if unlisted := without_host(facts.nodes):
        problem = f"etcd has a quorum and no alarm, but Holdfast has no login for {peer_names(unlisted)}"
        return Verdict(
            "unchecked", problem, is_whole_sentence=True, with_stack=LIST_IN_FILE, without_stack=LIST_AFTER_SSH
        )
    if gaps := dict(unproved(facts.observed, facts.nodes)):
        problem = f"etcd has a quorum and no alarm, but Holdfast could not check {join_all(list(gaps))}"
        reasons = (*dict.fromkeys(filter(None, gaps.values())), *related_changes(facts.nodes))
        return Verdict("unchecked", problem, evidence=reasons, is_whole_sentence=True)
    problem = "the cluster is healthy: etcd, the API, admission, the controllers and the control-plane nodes work"
    return _healthy(facts, problem)


def _healthy(facts: OutageFacts, problem: str) -> Verdict:
    """A healthy control plane does not show that the applications' objects are still there."""
    pointer = f"If objects were deleted or overwritten, this lists the changes: holdfast timeline {facts.spec.id}"
    return Verdict("healthy", problem, is_whole_sentence=True, with_stack=pointer)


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


def _other_faults(facts: OutageFacts, explained: Nodes) -> Iterator[str]:
    others = [node for node in facts.nodes if node.health.faults and node not in explained]
    if not facts.voters.has_quorum:  # which explains whatever is wrong on a node whose own member responds
        others = [node for node in others if node.fault.cause not in ("api_down", "unknown") or node.is_etcd_silent]
    if others:
        yield f"also: {describe(others)}"

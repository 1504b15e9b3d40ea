"""Name the cause of an outage, and the cure that loses least.

`member status`, the HTTP API and every plan show this one verdict. chain.py finds each node's first fault, and
`_PRECEDENCE` chooses among them. A cure touches etcd's data only on evidence that the data or the membership is bad.

docs/reference/diagnosis.md lists the causes in that order, with their cures.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace

from holdfast.backup.rules.corruption import alarmed_members
from holdfast.common.naming import parse_manual_run_id
from holdfast.common.text.advised_restore import advised_restore
from holdfast.common.text.name_lists import join_all
from holdfast.models.health import AdvisedRestore, Cause, CureCommand, Diagnosis
from holdfast.restore.diagnosis.rules import data_verdicts, kubernetes_verdicts, member_verdicts, other_cluster
from holdfast.restore.diagnosis.rules.data_age import age_notes, replaced_data, young_data
from holdfast.restore.diagnosis.rules.evidence import (
    background_notes,
    describe,
    describe_with_error,
    details,
    notes,
    other_data,
    related_changes,
)
from holdfast.restore.diagnosis.rules.latent_faults import latent_faults
from holdfast.restore.diagnosis.rules.member_hashes import comparison_notes
from holdfast.restore.diagnosis.rules.outage_facts import OutageFacts, judge_data, judge_reachable_data
from holdfast.restore.diagnosis.rules.program_evidence import lines_below, oddities, restart_notes, with_digest
from holdfast.restore.diagnosis.rules.proof import combined_proof, unproved
from holdfast.restore.diagnosis.rules.repairs import Nodes, needs_repair, repair_of
from holdfast.restore.diagnosis.rules.safety import safe_cure
from holdfast.restore.diagnosis.rules.subjects.reported_node import ETCD
from holdfast.restore.diagnosis.rules.unseen import (
    beyond_reach,
    is_view_blocked,
    may_hide_quorum,
    without_host,
)
from holdfast.restore.diagnosis.rules.verdict import (
    LIST_AFTER_SSH,
    LIST_IN_FILE,
    NO_RESTORE,
    Symptom,
    Verdict,
    describe_peer,
    peer_names,
    recheck_command,
    repair_verdict,
)
from holdfast.restore.plan.rules.checks.restore_node_checks import manual_restore_advice, unfinished_run
from holdfast.restore.plan.rules.restore_scope import are_unreachable_members_running

__all__ = ["OutageFacts", "diagnose_outage", "explain_diagnosis"]


_MAX_EVIDENCE = 4
_REPAIR_FIRST = "The data is not known to be sound, but try this before a restore."


def diagnose_outage(facts: OutageFacts) -> Diagnosis:
    """Return the verdict. The first entry of `_PRECEDENCE` that applies decides; other faults become evidence."""
    verdicts = (_repair_nodes(facts, each) if isinstance(each, str) else each(facts) for each in _PRECEDENCE)
    verdict = next(filter(None, verdicts), None) or _prove_health(facts)
    data, data_text = judge_data(facts)
    data = verdict.data or data
    summary = verdict.problem if verdict.is_whole_sentence else f"{verdict.problem}; {_impact(facts)}, and {data_text}"
    evidence = _evidence(facts, verdict)
    remarks = [*notes(facts.nodes, is_healthy=verdict.cause == "healthy")]
    remarks += (f"{each.text}. {each.hint}" for each in latent_faults(facts.observed) if each.text not in summary)
    if data == "intact":
        remarks += comparison_notes(facts.observed.etcd)
    ages = [each for each in age_notes(facts) if each not in summary]
    restarts = list(restart_notes(facts.nodes))
    remarks += (*ages, *restarts)
    background = (
        *restarts,
        *background_notes(facts.nodes, is_healthy=verdict.cause == "healthy"),
        *(ages if verdict.commands else ()),
    )
    diagnosis = Diagnosis(
        cause=verdict.cause,
        summary=summary,
        data=data,
        evidence=(
            *evidence,
            *other_data(facts.nodes),
            *(each for each in map(describe_peer, beyond_reach(facts.nodes)) if each not in summary),
            *_other_faults(facts, verdict.nodes),
        ),
        cure=verdict.cure,
        advice=f"{verdict.advice} {verdict.with_stack}".strip(),
        manual_advice=f"{verdict.advice} {verdict.without_stack}".strip(),
        commands=verdict.commands,
        move=verdict.move,
        is_symptom=isinstance(verdict, Symptom),
        nodes=tuple(node.health for node in facts.nodes),
        notes=tuple(each for each in remarks if each not in summary and each not in evidence),
        background=tuple(each for each in background if each in remarks),
    )
    return safe_cure(diagnosis, facts.nodes, recheck_command(facts))


def explain_diagnosis(diagnosis: Diagnosis) -> Iterator[str]:
    """Yield the verdict, and every fault that was a candidate for it. The nodes' logs are not quoted."""
    yield f"{diagnosis.cause}, with the cure {diagnosis.cure}"
    for node in diagnosis.nodes:
        for position, fault in enumerate(node.faults):
            reason = "it may follow from the node's first fault" if position else "the node's first fault"
            kind = "symptom" if fault.is_symptom else "fault"
            yield f"{kind} {fault.cause}: {fault.text.replace('{nodes}', node.node)} ({reason})"


def _evidence(facts: OutageFacts, verdict: Verdict) -> tuple[str, ...]:
    """Return the verdict's own evidence, that of the lowest program which fails, and the complaints below it."""
    quoted = (*verdict.evidence, *details(verdict.nodes), *related_changes(verdict.nodes))[:_MAX_EVIDENCE]
    suspects = [(node, node.fault.component) for node in verdict.nodes if node.faults and node.fault.component]
    if verdict.cause == "unknown":
        suspects += [(node, ETCD) for node in facts.nodes if node.probe.program(ETCD).messages]
    if not suspects:
        return quoted
    node, component = suspects[0]
    differences = oddities(facts.nodes, component) if isinstance(verdict, Symptom) else ()
    below = next(filter(None, (tuple(lines_below(*suspect)) for suspect in suspects)), ())
    return *with_digest(quoted, node, component), *below, *differences


def _unfinished(facts: OutageFacts) -> Verdict | None:
    run = unfinished_run(facts.observed)
    if not run:
        return None
    if manual := parse_manual_run_id(run):
        return Verdict(
            "restore_unfinished",
            f"a manual restore of {manual[1]} has stopped the control plane, and has not finished",
            "repair",
            manual_restore_advice(run),
            (CureCommand(line=f"holdfast runbook {' '.join(manual)}"),),
            nodes=facts.nodes,
            without_stack="The runbook is stored with that backup, as runbook.md.",
        )
    return Verdict(
        "restore_unfinished",
        f"the run {run} has stopped the control plane, and has not finished",
        "repair",
        "Its status says whether to wait, resume it or abort it. If the run no longer exists, undo its steps manually.",
        (CureCommand(line=f"holdfast restore status {run}"),),
        nodes=facts.nodes,
        without_stack="Use the stack or data folder that started it.",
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
    repair = repair_of(cause, nodes, facts.spec, facts.buckets)
    if cause == "unknown" and not facts.voters.has_quorum and any(node.has_bad_data for node in facts.nodes):
        plan = f"holdfast restore plan {facts.spec.id}"
        restore = f"A restore saves the nodes' data, and uses the newest. To see its plan: {plan}"
        repair = replace(repair, advice=f"{repair.advice} If the quorum does not return, restore.", with_stack=restore)
    elif cause == "unknown":
        cure = "replace the member" if facts.voters.has_quorum else "restore"
        advice = f"Nothing shows that the data is bad. {repair.advice} Only if it shows damage, {cure}."
        if facts.voters.has_quorum:
            advice += " If the others may have started from older data, keep a copy of this member's data directory."
        repair = replace(repair, advice=advice)
    elif cause not in ("files_missing", "data_misplaced", "address_changed"):
        data = judge_reachable_data(facts)[0]
        if data != "lost":
            repair = replace(repair, advice=f"{NO_RESTORE if data == 'intact' else _REPAIR_FIRST} {repair.advice}")
    verdict = repair_verdict(facts, cause, describe_with_error(nodes), repair, nodes)
    if cause == "address_changed" and facts.can_move and not facts.voters.has_quorum:
        move = advised_restore(facts.spec.id, new_hosts=True)
        offer = f"To keep the new address instead, move the control plane to it: {move}"
        return replace(verdict, with_stack=offer, move=AdvisedRestore(new_hosts=True))
    return verdict


# A cause stands for the repair of the nodes whose first fault it is. A function judges the cluster as a whole.
_PRECEDENCE: tuple[Cause | Callable[[OutageFacts], Verdict | None], ...] = (
    _unfinished,
    _unsafe_restart,  # it would undo any other cure
    "data_misplaced",  # looks like a split or a loss, but the data may be safe
    data_verdicts.returned_members,
    data_verdicts.split_etcd,
    data_verdicts.corrupt_majority,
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
    other_cluster.set_up_again,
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
    member_verdicts.copied_member,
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
    other_cluster.silent_workers,
    kubernetes_verdicts.failing_workers,
    kubernetes_verdicts.failing_workloads,
    kubernetes_verdicts.failing_probes,
    kubernetes_verdicts.unavailable_api,
)


def _prove_health(facts: OutageFacts) -> Verdict:
    verdict = _prove_control_plane(facts)
    return replaced_data(facts, verdict) or young_data(facts, verdict) or verdict


def _prove_control_plane(facts: OutageFacts) -> Verdict:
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
    if facts.with_first_fault("writes_fail"):
        return "the API still serves reads"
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

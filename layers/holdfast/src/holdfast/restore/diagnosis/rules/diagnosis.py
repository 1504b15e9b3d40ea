"""Name the cause of an outage, and the cure that loses least.

`member status`, the HTTP API and every plan show this one verdict. chain.py finds each node's first fault, and
`_PRECEDENCE` chooses among them. A cure touches etcd's data only on evidence that the data or the membership is bad.

The causes in the order of their precedence, each with its meaning and its cure:

- `restore_unfinished`: A run has stopped the control plane. Cure: Wait for it, resume it or abort it.
- `manifest_broken`: In a cluster of several nodes, etcd's manifest still has `--force-new-cluster`, so its next start
  drops the other members. Cure: Remove the flag before any other cure.
- `data_misplaced`: etcd's disk is in `/etc/fstab` but not mounted, or a failing member's mount or `--data-dir` differs
  from the backup's, or is in none of its pod's volumes. Or the API server's `--etcd-prefix` has changed since the last
  backup, or the running etcd has another database open than its settings name.
  Cure: Mount the disk, or put the setting back. If the present folder has a log too and the quorum is lost, a
  restore's plan shows whether that log continues the backup.
- `etcd_split`: Members that a restore left out are back, and run the etcd that it abandoned. Cure: Replace each, which
  keeps its data on its node.
- `etcd_split`: Nodes run separate etcds, as after a wipe or a manual restore of single members. Or a member does not
  start because its data differs from its peers'. Cure: Keep one side, save the other's data, and let it rejoin. Save
  and compare a member that differs before you replace it.
- `etcd_split`: Most members have founded an empty etcd. Cure: Stop them, and restore the remaining member's data.
- `data_damaged`: Most members have the data of one that was outvoted. Cure: The same.
- `files_missing`: Every reachable control-plane machine is blank. Cure: Restore with `--new-hosts`.
- `disk_read_only`: etcd's data is on a read-only file system. Cure: Check the disk, and mount it read-write.
- `disk_full`: etcd has no room or no inode for its next log file, or Holdfast cannot write to `/var/lib`. Cure: Free
  space.
- `files_missing`: Manifests, certificates or configuration files are gone. Cure: Extract them from the secrets bundle,
  and restart the containers that mounted a deleted folder; on OpenShift, copy a manifest from its revision's folder. If
  the data is gone too, a replacement or a restore brings back both.
- `address_changed`: A host no longer has the IP address in etcd's URLs. Cure: Give it back, also as the source address
  of connections to the peers. If another node has it, correct the leases instead. If that is impossible, restore with
  `--new-hosts`, which keeps the new address.
- `certificates_expired`: A certificate of the control plane or of kubelet has expired. Cure: Renew it, kubelet's first.
- `certificates_foreign`: A member does not work, and its peer certificate is not valid for its address, as after
  copying another node's. Cure: Take the node's own from the backup, or issue them again.
- `process_frozen`: A signal has suspended a program. Cure: `kill -CONT`.
- `service_down`: kubelet, the container runtime, or the service of K3s, RKE2 or etcd is not running. Cure: Start it.
- `manifest_broken`: A manifest is invalid, or a pod that is down has two. Cure: Correct it, or move the copy away.
- `image_missing`: A pod is down, and the node lacks its image or the sandbox image. Cure: Pull or import it, or else
  put the former image back.
- `data_owner`: etcd cannot read its own data. Cure: `chown`.
- `etcd_down`: etcd rejects its settings, or kubelet cannot create its container. Cure: Fix what etcd or kubelet
  reports. If etcd's authentication rejects the control plane, turn it off.
- `port_blocked`: A node cannot connect to a peer's port, or to its own etcd or API server. Cure: Open the port.
- `data_lost`: etcd has started again without its data, as a backup or emptied_data.py shows. Cure: Restore, from the
  former data if a node still has it.
- `data_damaged`, `member_missing`, `node_unreachable`: So many members are lost that the others cannot form a quorum.
  Cure: Restore.
- `data_damaged`: kubeadm's etcd has started without its write-ahead log, and drops every write. Holdfast can tell only
  while the pod's newest log has that start. Cure: Restore the nodes' own data.
- `etcd_split`: The members share a leader, but no majority has the same data, as after restoring each from its own
  snapshot. Cure: Save every member, and restore the one with the highest revision. OpenShift restores a backup instead.
- `quota_exceeded`: etcd has raised NOSPACE. Cure: Compact, defragment, clear the alarm.
- `webhook_down`: The API server cannot call an admission webhook, so it rejects writes. Cure: Bypass the webhook until
  its service is back.
- `member_missing`: etcd has a quorum, and a member that was added but never started. Cure: Remove that member.
- `member_missing`: etcd has a quorum and a lost member, and the cluster file has a blank machine. Cure: Replace the
  member on that machine.
- `data_damaged`, `member_missing`, `node_unreachable`: A member is lost, was added again onto its old data, has a
  CORRUPT alarm or contradicts the majority's data, and etcd has a quorum. Cure: Replace it, which also clears its
  alarm.
- `data_damaged`: A member runs on a copy of another member's data directory. Cure: Replace it, or restore if etcd has
  no quorum.
- `data_damaged`: A CORRUPT alarm names no member, or the members differ and the transport reaches no hosts. Cure:
  Compare the members' hashes, and replace the one that differs.
- `unknown`: etcd is down, keeps restarting or has no leader, and nothing shows that its data is bad. Cure: Read its
  log. A restore is possible, but not advised.
- `api_down`: An API server is down or not ready, although its etcd is healthy. Cure: Fix what its log shows. If it
  cannot decode a stored object, delete that key. If its cache is ahead of etcd, as after a manual restore, restart it.
- `endpoint_down`: The API servers are ready, but the address that clients use is unreachable. Cure: Repair the load
  balancer.
- `controller_down`: A scheduler or a controller manager is down, their Lease has expired, or the controllers lack their
  service accounts. Cure: Fix what its log shows, and restart it.
- `node_not_ready`: kubelet runs, but its node is not Ready or is under pressure. Or most workers are. Cure: Fix what
  the Node's condition reports.
- `writes_fail`: A dry run fails or times out, and names no webhook. Cure: Correct the admission policy that it names,
  or read the API server's log.
- `data_behind`: etcd works, but at a revision below the newest backup's. Cure: Put the current disk back. After a
  manual restore, take a backup.
- `objects_deleted`: Most objects are gone, and a backup of the last 24 hours was the first to show it. Cure: Restore
  the objects.
- `workload_down`: A workload in `kube-system` has no ready pod, a static pod keeps failing a liveness or startup
  probe, or an aggregated API is unavailable. Cure: Fix what its log or its events show.
- `unchecked`: No fault was found, but health could not be proved. Cure: Commands are printed for a rejected
  `admin.conf` and a missing Node, either of which may be intended.

Known limits:

- A controller that holds its Lease but does no work is recognized only by known lines in its log.
- A stale cache of an API server is recognized only until etcd's revision has caught up with it.
- A restore cannot save a malformed SQLite database, so it asks for `--allow no_emergency_snapshot`.
- If all members go back to older data, the cause is `data_behind` only until the revision has caught up. The next
  backup then warns, and a restore offers both histories.
- If two members go back and then compact, the third fails for an unknown cause, although it has the real data. Only the
  plan of its replacement warns.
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

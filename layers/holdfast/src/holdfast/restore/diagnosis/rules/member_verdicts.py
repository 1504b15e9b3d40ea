"""The verdicts on etcd's members and their quorum."""

from dataclasses import replace

from holdfast.common.text.name_lists import join_all
from holdfast.formats.node_output.etcd_log import shows_other_cluster, shows_other_member
from holdfast.models.health import CureCommand
from holdfast.restore.diagnosis.rules.evidence import describe, names
from holdfast.restore.diagnosis.rules.outage_facts import OutageFacts, are_all_blank, judge_reachable_data
from holdfast.restore.diagnosis.rules.repairs import Nodes
from holdfast.restore.diagnosis.rules.subjects.member_data import remove_member
from holdfast.restore.diagnosis.rules.subjects.repair import Inquiry, Repair
from holdfast.restore.diagnosis.rules.subjects.reported_node import ETCD
from holdfast.restore.diagnosis.rules.unseen import (
    beyond_reach,
    may_hide_quorum,
    may_work_unseen,
    without_host,
)
from holdfast.restore.diagnosis.rules.verdict import (
    LIST_IN_FILE,
    Verdict,
    describe_peer,
    list_hosts,
    peer_names,
    repair_verdict,
    replace_command,
    restore_verdict,
)
from holdfast.restore.inspection.rules.quorum import quorum_of
from holdfast.restore.plan.rules.restore_scope import are_unreachable_members_running, gone_nodes


def blank_machines(facts: OutageFacts) -> Verdict | None:
    if not are_all_blank(facts) or facts.voters.has_quorum or (hidden_quorum(facts) and not _may_be_reused(facts)):
        return None
    blank = [node for node in facts.nodes if node.is_blank]
    problem = f"there is neither a control plane nor etcd's data on {names(blank)}"
    advice = "The old machines must stay off after a restore." if beyond_reach(facts.nodes) else ""
    if facts.can_move:
        advice = f"Do not run `kubeadm init`: a restore brings the keys and manifests. {advice}".strip()
    return replace(restore_verdict(facts, "files_missing", problem, blank, advice), is_whole_sentence=True)


def _may_be_reused(facts: OutageFacts) -> bool:
    """An import's addresses may have been reused. A move stops if the certificates there are the cluster's."""
    files = facts.nodes[0].files
    is_only_open = all(each.state in ("listening", "stopped", "silent") for each in beyond_reach(facts.nodes))
    is_import = facts.can_move and files is not None and files.manifest.imported
    return is_import and is_only_open and all(node.is_reachable for node in facts.nodes)


def hidden_quorum(facts: OutageFacts) -> Verdict | None:
    if facts.voters.has_quorum:
        return None
    observed = facts.observed
    unreachable, unqueried = facts.with_first_fault("node_unreachable"), facts.with_first_fault("unchecked")
    gone = {each.endpoint for each in gone_nodes(observed)}
    is_possible = may_hide_quorum(facts.nodes)
    may_run = [each for each in unreachable if each.name not in gone or is_possible]
    if hidden := [*may_run, *unqueried]:
        hint = next((node.failure.hint for node in hidden if node.failure and node.failure.hint), "")
        repair = Inquiry(f"Do not restore while these members may be running. {hint}".strip())
        verdict = repair_verdict(facts, hidden[0].fault.cause, describe(hidden), repair, hidden)
        return replace(verdict, problem=f"{verdict.problem}, so the state of etcd is unknown", is_whole_sentence=True)
    others = without_host(facts.nodes)
    is_any_running = any(each.state == "leaderless" for each in others)
    is_waiting = bool(others) and all(node.is_etcd_silent and node.is_running(ETCD) for node in facts.nodes)
    if (is_possible and (others or not observed.etcds)) or is_any_running or is_waiting or _has_no_etcd_host(facts):
        subject = peer_names(others) if others else "etcd's members"
        repair = list_hosts("Do not restore while they may be running.")
        verdict = repair_verdict(
            facts, "unchecked", f"Holdfast cannot inspect {subject}, so the state of etcd is unknown", repair, ()
        )
        return replace(verdict, is_whole_sentence=True)
    if not (facts.nodes or observed.etcd or any(each.etcd for each in observed.surveys)):
        return Verdict("unchecked", "Holdfast cannot query this cluster's etcd", is_whole_sentence=True)
    return None


def _has_no_etcd_host(facts: OutageFacts) -> bool:
    return bool(facts.nodes) and not any(node.should_run_etcd or node.is_blank for node in facts.nodes)


def lost_quorum(facts: OutageFacts) -> Verdict | None:
    """Restore only if the members against which there is no evidence are too few for a quorum."""
    if facts.voters.has_quorum:
        return None
    lost = _lost_members(facts)
    data = judge_reachable_data(facts)[0]
    if not lost and data == "lost" and any(node.data in ("stale", "empty") for node in facts.nodes):
        return restore_verdict(facts, "data_lost", "the nodes' data is older than the stored history", facts.nodes)
    members = sum(node.should_run_etcd for node in facts.nodes)
    can_recover = members - len(lost) >= quorum_of(max(members, facts.voters.voters)) and data != "lost"
    if not facts.nodes or can_recover:
        return None
    if unstarted := [each for each in facts.observed.unseen_members() if each.is_unstarted and each.is_voter]:
        problem = "; ".join(filter(None, (describe(lost), *map(describe_peer, unstarted))))
        advice = (
            "It counts as a voter, and etcd cannot remove it without a quorum. Start it if you can, or else restore."
        )
        return restore_verdict(facts, "member_missing", problem, lost, advice)
    if not lost:
        advice = "First try to bring them back. They must stay off after a restore."
        return restore_verdict(
            facts, "member_missing", "Holdfast has no login for most of etcd's members, and they are down", (), advice
        )
    advice = ""
    unreachable = [node.name for node in facts.with_first_fault("node_unreachable")]
    if away := [*unreachable, *(each.name for each in without_host(facts.nodes))]:
        advice = f"First try to bring back {join_all(away)}. Unreachable members must stay off after a restore."
    return restore_verdict(facts, lost[0].fault.cause, describe(lost), lost, advice)


def _lost_members(facts: OutageFacts) -> Nodes:
    """Return the members that no repair of their node brings back, the unreachable ones last."""
    members = [node for node in facts.nodes if node.should_run_etcd and node.health.faults]
    return [node for node in members if node.has_bad_data] + [node for node in members if not node.is_reachable]


def unstarted_member(facts: OutageFacts) -> Verdict | None:
    peer = next((each for each in beyond_reach(facts.nodes) if each.is_unstarted), None)
    if not (peer and peer.member and facts.voters.has_quorum):
        return None
    advice = "Unless its machine is joining right now, remove it. It has no data, and keeps other members from joining."
    repair = Repair(advice, (remove_member(facts.nodes, peer.member.member_id),))
    return repair_verdict(facts, "member_missing", describe_peer(peer), repair, ())


def blank_replacement(facts: OutageFacts) -> Verdict | None:
    blank = next((node for node in facts.nodes if node.is_blank and node.member is None), None)
    lost = [each for each in beyond_reach(facts.nodes) if each.member and each.is_down]
    if not (blank and blank.files and lost and facts.observed.seen_voters().has_quorum):
        return None
    problem = f"the member {lost[0].name} is down, and {blank.name} is a blank machine"
    advice = f"If that member is gone for good, let {blank.name} take its place. Do not restore a backup."
    return Verdict("member_missing", problem, "replace_member", advice, (replace_command(facts, blank),))


def unlisted_quorum(facts: OutageFacts) -> Verdict | None:
    """A member is replaced through the others, so Holdfast has to see their quorum."""
    lost = [node for node in facts.nodes if node.has_bad_data and node.health.faults]
    if not lost or not facts.voters.has_quorum or facts.observed.seen_voters().has_quorum:
        return None
    repair = list_hosts(
        "The other members have a quorum, so do not restore. To replace a member, Holdfast needs "
        "to query them on their hosts."
    )
    return repair_verdict(facts, lost[0].fault.cause, describe(lost), repair, lost)


def lost_member(facts: OutageFacts) -> Verdict | None:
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
        return repair_verdict(facts, "node_unreachable", describe(refusing), Inquiry(advice), refusing)
    if not lost:
        return None
    first, cause = lost[0], lost[0].fault.cause
    advice = "Replace its member. The others have all the data, so do not restore a backup."
    if first.is_left_behind:
        advice = "Replace its member. The others have a quorum, so do not restore a backup."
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
    commands: tuple[CureCommand, ...] = (replace_command(facts, first),)
    if first.was_reset and first.files is None and facts.copies_files:
        advice += f" {first.name} is blank, so first back up the other nodes, whose files it gets."
        backup = CureCommand(line=f"holdfast backup run {facts.spec.id} --wait", backs_up=True, needs_stack=True)
        commands = (backup, *commands)
    return Verdict(cause, describe(lost), "replace_member", advice, commands, lost)


def foreign_member(facts: OutageFacts) -> Verdict | None:
    """A member that starts without data founds a new cluster from its flags, and then waits for peers forever."""
    silent = (node for node in facts.with_first_fault("unknown") if node.is_etcd_silent)
    node = next((each for each in silent if shows_other_cluster(each.probe.etcd_log)), None)
    if node is None or not facts.voters.has_quorum:
        return None
    problem = f"etcd on {node.name} has another cluster id than its peers, as after the loss of its data directory"
    advice = (
        "Replace its member. If the others were restored without it, its data may be newer: the run keeps that data."
    )
    return Verdict("etcd_split", problem, "replace_member", advice, (replace_command(facts, node),), [node])


def unhealthy_voters(facts: OutageFacts) -> Verdict | None:
    """Cover the members that have no faulty node: those without a leader, and those that no node was matched to."""
    voters = facts.voters
    if (voters.has_quorum and voters.healthy == voters.voters) or facts.with_first_fault("unchecked"):
        return None
    unseen = [each for each in facts.observed.unseen_members() if each.is_voter]
    if voters.has_quorum and facts.nodes and unseen and all(each.may_work for each in unseen):
        return None
    problem = f"only {voters.healthy} of etcd's {voters.voters} voters are known to be healthy"
    repair = list_hosts("Check that each member runs, and reaches the others (port 2380).")
    if not (voters.has_quorum or are_unreachable_members_running(facts.observed)):
        problem = "etcd has no leader, for an unknown reason"
        last_resort = f"Only if most members have lost their data: holdfast restore plan {facts.spec.id}"
        repair = replace(repair, with_stack=f"{LIST_IN_FILE} {last_resort}")
    return repair_verdict(facts, "unknown", problem, repair, ())


def copied_member(facts: OutageFacts) -> Verdict | None:
    """A data directory holds its member's id, so the peers' messages for this address name another one."""
    nodes = [node for node in facts.with_first_fault("unknown") if shows_other_member(node.probe.etcd_log)]
    if not nodes:
        return None
    problem = f"etcd on {names(nodes)} has another member's id, as after copying that member's data directory"
    if not facts.voters.has_quorum:
        return restore_verdict(facts, "data_damaged", problem, nodes)
    advice = "Replace its member. The others have a quorum, so do not restore."
    return Verdict("data_damaged", problem, "replace_member", advice, (replace_command(facts, nodes[0]),), nodes)

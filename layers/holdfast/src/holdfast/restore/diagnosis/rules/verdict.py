"""A candidate for the diagnosis, and the cures that several causes share."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Literal

from holdfast.common.naming import parse_backup_id
from holdfast.common.text.advised_restore import advised_restore
from holdfast.common.text.figures import minute
from holdfast.common.text.name_lists import join_all
from holdfast.models.health import AdvisedRestore, Cause, Cure, CureCommand, DataState, Effects, ReadCommand
from holdfast.models.node import OwnSnapshot
from holdfast.restore.diagnosis.rules.evidence import names
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.outage_facts import OutageFacts, are_all_blank, highest_revision, with_only_a_log
from holdfast.restore.diagnosis.rules.repairs import Nodes
from holdfast.restore.diagnosis.rules.subjects.repair import Inquiry, Repair
from holdfast.restore.inspection.rules.membership import UnseenMember
from holdfast.restore.source.rules.copy_snapshots import (
    adoption_command,
    describe_own_snapshot,
    newest_own_snapshot,
)
from holdfast.restore.source.rules.other_folders import chosen_folders, folder_name

NO_RESTORE = "A restore will not help."
LIST_IN_FILE = "Add every member's host to the cluster file, even if it is down, and apply the file. With tags, tag it."
LIST_AFTER_SSH = "Name every member's host after --ssh, even if it is down."
_PEER_STATES = {
    "working": "works",
    "leaderless": "runs without a leader",
    "listening": "accepts connections, so it may be working",
    "stopped": "refuses the nodes' connections",
    "silent": "is unreachable from the nodes",
    "unknown": "could not be checked",
}


@dataclass(frozen=True)
class Verdict:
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
    move: AdvisedRestore | None = None  # as in `Diagnosis`
    data: DataState | None = None  # if the verdict knows more than the members' states show


@dataclass(frozen=True)
class Symptom(Verdict):
    """A verdict whose cause is not proved, so its commands only read."""

    cure: Literal["none", "repair"] = "none"
    commands: tuple[ReadCommand, ...] = ()


def repair_verdict(facts: OutageFacts, cause: Cause, problem: str, repair: Repair, nodes: Nodes) -> Verdict:
    recheck = (recheck_command(facts),)
    if isinstance(repair, Inquiry):
        verdict: Verdict = Symptom(cause, problem, "repair", repair.advice, repair.commands or recheck, nodes)
    else:
        verdict = Verdict(cause, problem, "repair", repair.advice, repair.commands or recheck, nodes)
    return replace(verdict, with_stack=repair.with_stack, without_stack=repair.without_stack)


def list_hosts(advice: str) -> Inquiry:
    return Inquiry(advice, with_stack=LIST_IN_FILE, without_stack=LIST_AFTER_SSH)


def peer_names(peers: Sequence[UnseenMember]) -> str:
    return join_all([each.name for each in peers])


def describe_peer(peer: UnseenMember) -> str:
    subject = "the member" if peer.member else "etcd at"
    return f"{subject} {peer.name} {'was added, but never started' if peer.is_unstarted else _PEER_STATES[peer.state]}"


def restore_verdict(facts: OutageFacts, cause: Cause, problem: str, nodes: Nodes, first: str = "") -> Verdict:
    has_new_hosts = any(node.is_blank and node.before is None for node in facts.nodes) or are_all_blank(facts)
    stored, command = (
        facts.stored,
        restore_command(facts, new_hosts=has_new_hosts and facts.restores_new_hosts),
    )
    snapshot = _snapshot_to_adopt(facts)
    cure: Cure = "restore_backup"
    if facts.restores_own_data and (folders := chosen_folders(facts.observed)):
        places = join_all(sorted({folder_name(each.folder) for each in folders.values()}))
        cure, advice = "restore_own_data", f"A restore would read the data in {places}, and leave it in place."
    elif with_only_a_log(facts):
        cure = "restore_own_data"
        advice = "A restore would try to replay the write-ahead logs; its plan says how far that gets."
    elif facts.restores_own_data:
        cure, advice = "restore_own_data", "A restore would use the nodes' own data."
        if cause == "node_unreachable" and (survivors := [node for node in facts.nodes if node.status]):
            advice += f" It survives on {names(survivors)}."
    elif stored and stored.target:
        cure, advice = "restore_log", "A restore would use the continuous log, up to its last point."
    elif snapshot:
        advice = "A restore would use the newest backup."
    elif stored and stored.backup:
        advice = f"A restore would use the backup of {minute(parse_backup_id(stored.backup)[0])}."
        if facts.observed.lost_data and 0 < facts.stored_revision < highest_revision(facts):
            advice += " If a log continues it, the writes up to the loss come back too."
    else:
        advice = "There is no verified backup. Import a snapshot that you have elsewhere, with the cluster's keys."
        command = CureCommand(line=f"holdfast backup import {facts.spec.id} FILE --wait", effects=command.effects)
    if not facts.spec.transport.can_restore:
        advice += " It needs transport ssh or ssm in the cluster file."
    commands = [command]
    if snapshot:
        advice += f" {describe_own_snapshot(snapshot)}, which is newer than any backup, so adopt it first."
        commands.insert(0, CureCommand(line=adoption_command(facts.spec.id, snapshot), needs_stack=True))
    return Verdict(cause, problem, cure, f"{first} {advice}".strip(), tuple(commands), nodes)


def _snapshot_to_adopt(facts: OutageFacts) -> OwnSnapshot | None:
    """A cluster that has started again empty goes on to take snapshots, so only a plan mentions those."""
    stored = facts.stored
    if facts.observed.lost_data or (stored and stored.target) or any(node.data == "intact" for node in facts.nodes):
        return None
    return newest_own_snapshot(facts.observed, parse_backup_id(stored.backup)[0] if stored and stored.backup else None)


def restore_command(facts: OutageFacts, *allow: str, new_hosts: bool = False, backup: str = "") -> CureCommand:
    line = advised_restore(facts.spec.id, allow=allow, new_hosts=new_hosts, backup=backup)
    members = tuple(node.name for node in facts.nodes if node.is_reachable and node.should_run_etcd)
    effects = Effects(stops=members, overwrites=members, saves=members, restores=True)
    return CureCommand(
        line=line,
        needs_stack=True,
        effects=effects,
        restore=AdvisedRestore(allow=allow, new_hosts=new_hosts, backup=backup),
    )


def replace_command(facts: OutageFacts, node: InspectedNode) -> CureCommand:
    own = (node.name,)
    place = "a folder on that node, with the run's id in its name" if node.facts and node.facts.data_exists else ""
    return CureCommand(
        line=f"holdfast member replace {facts.spec.id} {node.name} --wait",
        replaces=node.name,
        needs_stack=True,
        effects=Effects(stops=own, removes=own, overwrites=own, saves=own, saved_in=place),
    )


def recheck_command(facts: OutageFacts) -> ReadCommand:
    return ReadCommand(line=f"holdfast member status {facts.spec.id}", needs_stack=True)

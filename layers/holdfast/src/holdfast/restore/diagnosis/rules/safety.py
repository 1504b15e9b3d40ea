"""The rules that every cure has to pass before it is shown, with and without a stack.

A cure is withheld if it would

- change anything although its cause is not proved,
- delete a Node whose machine is running,
- assign an address that another node has,
- stop or remove a member of the majority that works or may work,
- replace a member while those that stay have different data,
- restore beside a sound quorum, or beside members that may have one, or
- discard a member's data without saving it.

A cure that would end every instance of a program that works on several nodes is narrowed to one node.

A repair of a node rules out a restore only if etcd has a quorum, or a database was read and found sound.
"""

from collections.abc import Collection, Iterator, Sequence

from holdfast.backup.rules.corruption import has_uncompared_members, has_unequal_members
from holdfast.common.text.name_lists import join_all
from holdfast.models.health import CureCommand, Diagnosis, ReadCommand
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.repairs import Nodes
from holdfast.restore.diagnosis.rules.subjects.repair import ONE_AT_A_TIME
from holdfast.restore.diagnosis.rules.subjects.reported_node import API, COMPONENTS, ETCD
from holdfast.restore.diagnosis.rules.unseen import may_hide_quorum, may_work_unseen
from holdfast.restore.plan.rules.checks.replace_findings import COMPARE_MANUALLY
from holdfast.runs.rules.node_facts import main_etcd


def safe_cure(verdict: Diagnosis, nodes: Nodes, recheck: CureCommand) -> Diagnosis:
    """Withhold a cure that breaks a rule. Otherwise add where it keeps the data."""
    if verdict.is_symptom:
        reading = tuple(command for command in verdict.commands if isinstance(command, ReadCommand))
        return verdict.model_copy(update={"commands": reading})
    if holders := list(_address_holders(verdict.commands, nodes)):
        return _without_new_addresses(verdict, holders)
    if _ends_all_instances(verdict.commands, nodes):
        verdict = _on_one_node(verdict)
    if reason := next(_broken_rules(verdict.commands, nodes), ""):
        advice = f"Do not touch etcd's data yet: {reason}. Let Holdfast log in on every member's host, and check again."
        changes = {"cure": "repair", "advice": advice, "manual_advice": "", "commands": (recheck,)}
        return verdict.model_copy(update=changes)
    sentences = [verdict.advice, *saved_places(verdict.commands)]
    left = [node.name for node in nodes if node.is_left_behind]
    if left and (verdict.cause, verdict.cure) == ("member_missing", "replace_member"):
        sentences.append(
            f"If etcd was started with --force-new-cluster, the old data of {join_all(left)} may have writes that the "
            "cluster lacks. To get those objects back, use `holdfast snapshot salvage` and `holdfast snapshot get`."
        )
    if verdict.cure == "replace_member" and nodes and has_uncompared_members(nodes[0].observed.etcd):
        sentences.append(f"The hashes of the members that stay could not be compared. {COMPARE_MANUALLY}")
    return verdict.model_copy(update={"advice": " ".join(sentences)})


def allowed_line(command: CureCommand, running: Collection[str]) -> str:
    """Return the line of a command for a note or an outcome, or "" if it is withheld.

    `running` are the names of the machines that have responded.
    """
    deletes_running = not set(map(_short_name, running)).isdisjoint(map(_short_name, command.effects.deletes_nodes))
    return "" if deletes_running else command.line


def _short_name(node: str) -> str:
    """A host that gains or loses its domain is still the same machine. Some Nodes are named by their address."""
    return node if node.replace(".", "").isdigit() else node.partition(".")[0]


def _address_holders(commands: Sequence[CureCommand], nodes: Nodes) -> Iterator[str]:
    surveys = nodes[0].observed.reported_surveys if nodes else ()
    for command in commands:
        for survey in surveys:
            if command.effects.assigns in survey.addresses:
                yield f"{survey.node} has {command.nodes[0]}'s {command.effects.assigns}"


def _without_new_addresses(verdict: Diagnosis, holders: Sequence[str]) -> Diagnosis:
    advice = (
        f"The certificates and etcd's member list name the old addresses, but {join_all(holders)}. Correct the leases "
        "in DHCP or the hosts' network settings, so that each host gets its own back, and reboot them."
    )
    offer_to_move = verdict.advice.removeprefix(verdict.manual_advice) if verdict.move else ""
    moved = tuple(name for command in verdict.commands for name in command.nodes)
    commands = (ReadCommand(line="ip -brief address", nodes=moved),)
    return verdict.model_copy(update={"advice": advice + offer_to_move, "manual_advice": advice, "commands": commands})


def _ends_all_instances(commands: Sequence[CureCommand], nodes: Nodes) -> bool:
    """Return whether a program works on several nodes, and the commands end it on all of those."""
    ended = {(program, name) for command in commands for program in command.effects.restarts for name in command.nodes}
    for program in COMPONENTS:
        working = [node.name for node in nodes if _works(node, program)]
        if len(working) > 1 and all((program, name) in ended for name in working):
            return True
    return False


def _on_one_node(verdict: Diagnosis) -> Diagnosis:
    first = next(command.nodes[0] for command in verdict.commands if command.effects.restarts)
    commands = tuple(
        command.model_copy(update={"nodes": (first,)}) if command.nodes else command
        for command in verdict.commands
        if first in command.nodes or not command.nodes
    )
    changes = {name: f"{getattr(verdict, name)} {ONE_AT_A_TIME}" for name in ("advice", "manual_advice")}
    return verdict.model_copy(update={"commands": commands, **changes})


def _works(node: InspectedNode, program: str) -> bool:
    """A program works if it runs without a fault, and so do those on which it depends."""
    has_working_etcd = node.status is not None and node.status.leader_id != "0" and node.data == "intact"
    if program == ETCD:
        return has_working_etcd
    is_faulty = any(fault.component in (API, program) for fault in node.faults)
    is_served = node.api == "up" and (has_working_etcd or not node.should_run_etcd)
    return is_served and node.is_running(program) and not is_faulty


def kept_nodes(nodes: Nodes) -> list[InspectedNode]:
    """Return the nodes whose members respond and belong to the cluster, rather than to an etcd that has split off."""
    if not nodes:
        return []
    backup = nodes[0].files
    main = main_etcd(nodes[0].observed.etcds, backup.manifest.source.etcd_cluster_id if backup else "")
    return [node for node in nodes if any(each.node == node.name for each in main)]


def is_empty_beside_the_data(nodes: Nodes) -> bool:
    """Return whether most members have founded an empty etcd, while another still runs the one that was backed up."""
    observed, backup = nodes[0].observed, nodes[0].files
    recorded, kept = backup.manifest.source.etcd_cluster_id if backup else "", kept_nodes(nodes)
    with_data = {report.node for report in observed.etcds if report.cluster_id == recorded}
    return bool(observed.lost_data and with_data) and with_data.isdisjoint(node.name for node in kept)


def _broken_rules(commands: Sequence[CureCommand], nodes: Nodes) -> Iterator[str]:
    is_restore = any(each.effects.restores for each in commands)
    if is_restore and may_hide_quorum(nodes):
        yield "members that a restore would not stop may be accepting writes"
    if is_restore and _has_sound_quorum(nodes) and not any(each.effects.despite_quorum for each in commands):
        yield "etcd has a quorum"
    if nodes and any(each.replaces for each in commands) and has_unequal_members(nodes[0].observed.etcd):
        yield "the members that would stay have different data"
    saved: set[str] = set()
    for effects in (each.effects for each in commands):
        saved.update(effects.saves)
        for node in nodes:
            is_taken_out = node.name in (*effects.stops, *effects.removes, *effects.overwrites)
            if is_taken_out and not is_restore and _may_serve(node, nodes):
                yield f"the member on {node.name} may be working"
            if node.name in effects.overwrites and node.name not in saved:
                yield f"the data on {node.name} would not be saved"
        for peer in nodes[0].observed.unseen_members() if nodes else ():
            if peer.member and peer.member.member_id in effects.removes and not peer.is_down:
                yield f"the member {peer.name} may be working"
    for node in nodes:
        if node.status and node.name not in saved and any(node.name in each.effects.stops for each in commands):
            yield f"the data on {node.name} would not be saved"


def _has_sound_quorum(nodes: Nodes) -> bool:
    """A quorum is worth nothing if its data is lost, it drops writes, or no majority has the same data."""
    if not nodes or not nodes[0].observed.voters().has_quorum or nodes[0].observed.lost_data:
        return False
    if has_unequal_members(nodes[0].observed.etcd):
        return False
    responding = [node for node in nodes if node.status]
    if not responding:
        return True
    return 2 * len(kept_nodes(nodes)) > len(responding) and not all(node.has_lost_wal for node in responding)


def _may_serve(node: InspectedNode, nodes: Nodes) -> bool:
    if node.status is None:
        return may_work_unseen(node, nodes)
    if is_empty_beside_the_data(nodes) and node in kept_nodes(nodes):
        return False
    return node in kept_nodes(nodes) and node.status.leader_id != "0" and not node.is_damaged


def saved_places(commands: Sequence[CureCommand]) -> Iterator[str]:
    places: dict[str, list[str]] = {}
    for effects in (each.effects for each in commands if each.effects.saved_in):
        places.setdefault(effects.saved_in, []).extend(effects.saves)
    for place, names in places.items():
        yield f"The data of {join_all(names)} is kept in {place}."

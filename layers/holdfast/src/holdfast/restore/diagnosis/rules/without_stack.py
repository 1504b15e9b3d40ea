"""Build manual commands for unregistered clusters. The diagnosis keeps its cause and evidence.

Each cure is spelled out in commands that need no registered cluster. If those are too many to check, or do not reach
the end, the diagnosis also offers to register the cluster on a data folder, and to run Holdfast's own cure.
"""

import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import PurePosixPath

from holdfast.backup.rules.corruption import has_unequal_members
from holdfast.common.text.import_command import describe_companion, import_command
from holdfast.common.text.name_lists import join_all
from holdfast.models.command import THIS_MACHINE
from holdfast.models.health import AssistedCure, CureCommand, Diagnosis, Effects, ReadCommand
from holdfast.models.node import OwnSnapshot
from holdfast.restore.diagnosis.rules.manual_steps import ManualSteps
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.repairs import Nodes
from holdfast.restore.diagnosis.rules.safety import safe_cure, saved_places
from holdfast.restore.diagnosis.rules.subjects.repair import Repair
from holdfast.restore.diagnosis.rules.unseen import without_host
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.source.rules.copy_choice import choose_copy
from holdfast.restore.source.rules.copy_list import reported_copies
from holdfast.restore.source.rules.copy_snapshots import (
    describe_own_snapshot,
    newest_own_snapshot,
)
from holdfast.restore.source.rules.other_folders import chosen_folders, folder_name
from holdfast.restore.source.rules.source_plan import disagrees_with_peers

NEW_CLUSTER = "my-cluster"
# If a manual cure has more commands, the user is advised to let Holdfast carry it out.
_MAX_MANUAL_COMMANDS = 5


@dataclass(frozen=True)
class Login:
    target: str  # as the user passed it to --ssh
    needs_sudo: bool = False
    needs_password: bool = False  # for sudo


@dataclass(frozen=True)
class Workstation:
    """How the user's own shell reaches the nodes. `companion` is what an import of their distribution takes."""

    logins: Mapping[str, Login]
    ssh_options: tuple[str, ...] = ()
    companion: str | None = None
    has_folder: bool = False  # a data folder is selected
    can_assist: bool = False  # Holdfast can restore the distribution without a backup

    @property
    def targets(self) -> list[str]:
        """The hosts, as `cluster init` takes them."""
        return ["localhost" if each.target == THIS_MACHINE else each.target for each in self.logins.values()]

    @property
    def registration(self) -> tuple[str, ...]:
        return (
            *(() if self.has_folder else ("export HOLDFAST_DATA=~/holdfast-data",)),
            shlex.join(("holdfast", "cluster", "init", NEW_CLUSTER, *self.ssh_options, "--ssh", *self.targets)),
            f"holdfast cluster apply -f {NEW_CLUSTER}.yaml",
        )

    @property
    def snapshot_route(self) -> tuple[str, ...]:
        """The commands that have Holdfast restore a snapshot file. The last one shows the restore to run."""
        return *self.registration, import_command(NEW_CLUSTER, self.companion)

    @property
    def with_snapshot(self) -> str:
        """The same as a note, for a verdict that has another cure."""
        commands, keys = "; ".join(self.snapshot_route), describe_companion(self.companion)
        return f"if data is lost and you have a snapshot, Holdfast can restore it: {commands}. {keys}".strip()

    def as_root(self, node: str, *words: str, reading: str = "") -> str:
        """Return a command that runs on the node, with the local file `reading` as its input."""
        login = self.logins[node]
        if login.needs_sudo:
            words = ("sudo", "-kS", "-p", "", *words) if login.needs_password else ("sudo", *words)
        line = shlex.join(words)
        if login.target != THIS_MACHINE:
            line = shlex.join(("ssh", *self.ssh_options, login.target, line))
        if login.needs_password:  # printf is built into the shell, so the password is no argument of a process
            return f"""printf '%s\\n' "$password" | cat - {reading} | {line}"""
        return f"{line} <{reading}" if reading else line

    @property
    def recheck(self) -> ReadCommand:
        targets = [each.target for each in self.logins.values()]
        remote = [each for each in targets if each != THIS_MACHINE]
        words = (*(["--local"] if THIS_MACHINE in targets else []), *self.ssh_options, *(["--ssh"] if remote else []))
        return ReadCommand(line=shlex.join(("holdfast", "member", "status", *words, *remote)))


def without_stack(verdict: Diagnosis, nodes: Nodes, steps: ManualSteps, workstation: Workstation) -> Diagnosis:
    own_cure = verdict
    advice = verdict.manual_advice if verdict.cure == "none" else verdict.manual_advice or verdict.advice
    verdict = verdict.model_copy(update={"advice": advice})
    servers = {node.name for node in nodes if node.is_blank or not node.is_worker}
    route = replace(workstation, logins={name: each for name, each in workstation.logins.items() if name in servers})
    if verdict.cure == "restore_backup" and all(node.is_blank for node in nodes):
        return _from_snapshot(verdict, route)
    if verdict.cure in ("restore_backup", "restore_own_data") or _may_be_new(nodes):
        verdict = verdict.model_copy(update={"notes": (*verdict.notes, route.with_snapshot)})
        if not _may_need_snapshot(verdict, nodes):
            verdict = verdict.model_copy(update={"background": (*verdict.background, route.with_snapshot)})
    if verdict.cure == "none":
        return verdict
    cure = _manual_cure(verdict, nodes, steps, workstation)
    verdict = verdict.model_copy(update={"advice": cure.advice, "commands": (*cure.commands, workstation.recheck)})
    verdict = safe_cure(verdict, nodes, workstation.recheck)
    is_incomplete = any(each.backs_up for each in own_cure.commands)
    if verdict.cure == own_cure.cure and (len(verdict.commands) > _MAX_MANUAL_COMMANDS or is_incomplete):
        return verdict.model_copy(
            update={"assisted": _assisted_cure(_keeping_files(own_cure, nodes, steps), nodes, route)}
        )
    return verdict


def _may_need_snapshot(verdict: Diagnosis, nodes: Nodes) -> bool:
    """A log may need one to be replayed onto. A cluster that was just set up works, or lacks its network plugin."""
    if verdict.cure == "restore_own_data":
        return not any(node.data == "intact" for node in nodes)
    return verdict.cure == "none" or verdict.cause == "node_not_ready"


def _keeping_files(verdict: Diagnosis, nodes: Nodes, steps: ManualSteps) -> Diagnosis:
    """Stop a member without moving its manifest away, since no backup could bring that back for its replacement."""
    advice, commands = verdict.advice, list[CureCommand]()
    for command in verdict.commands:
        if not (command.nodes and command.effects.stops):
            commands.append(command)
            continue
        stop = steps.stop([node for node in nodes if node.name in command.nodes])
        commands.append(command.model_copy(update={"line": " && ".join(each.line for each in stop)}))
        for sentence in saved_places([command]):
            advice = advice.replace(sentence, "Its data stays on the node, in a folder with the run's id in its name.")
    return verdict.model_copy(update={"advice": advice, "commands": tuple(commands)})


def _assisted_cure(verdict: Diagnosis, nodes: Nodes, workstation: Workstation) -> AssistedCure | None:
    """Return the cure of a registered cluster, or None if these hosts cannot be registered."""
    reached = [node for node in nodes if node.survey and node.name in workstation.logins]
    logins = {node.name: workstation.logins[node.name] for node in reached}
    can_register = all(_can_be_registered(node) and not logins[node.name].needs_password for node in reached)
    needs_import = verdict.cure == "restore_backup" and not any(each.restore for each in verdict.commands)
    is_own_work = needs_import or any(each.needs_stack for each in verdict.commands)
    if not (workstation.can_assist and can_register and is_own_work):
        return None
    route, advice = replace(workstation, logins=logins), verdict.advice
    if needs_import:
        commands = tuple(CureCommand(line=line) for line in route.snapshot_route)
        advice += f" The import shows the last command. {describe_companion(workstation.companion)}"
    else:
        names = {node.name: _registered_name(node) for node in reached}
        registration = (CureCommand(line=line) for line in route.registration)
        stops_kubelet = any(each.nodes and each.effects.stops for each in verdict.commands)
        options = "--allow node_needs_repair --wait" if stops_kubelet else "--wait"  # the replacement starts it again
        commands = (*registration, *(_for_registered_node(each, names, options) for each in verdict.commands))
    ending = "Holdfast does this without an AWS account, and shows its plan before it changes the cluster."
    return AssistedCure(advice=f"{advice.strip()} {ending}", commands=commands)


def _can_be_registered(node: InspectedNode) -> bool:
    return node.layout is not None or node.was_reset or (node.api != "absent" and not node.should_run_etcd)


def _registered_name(node: InspectedNode) -> str:
    """Return the name that `cluster init` gives the node."""
    return (node.survey.node_name or node.survey.hostname).lower() if node.survey else node.name


def _for_registered_node(command: CureCommand, names: Mapping[str, str], options: str) -> CureCommand:
    if not command.replaces:
        return command
    node = names.get(command.replaces, command.replaces)
    return command.model_copy(update={"line": f"holdfast member replace {NEW_CLUSTER} {shlex.quote(node)} {options}"})


def _from_snapshot(verdict: Diagnosis, workstation: Workstation) -> Diagnosis:
    advice = (
        "Restore a snapshot of etcd onto these machines, and do not set up a new cluster first. This needs no AWS "
        f"account, and the import shows the last command. {describe_companion(workstation.companion)}"
    )
    if workstation.companion == "token":
        advice = (
            "Restore a snapshot of etcd. It has no server configuration, so first start the new servers with the old "
            "token and, on K3s, `cluster-init: true`. Let them form an empty cluster. This needs no AWS account, and "
            f"the import shows the last command. {describe_companion(workstation.companion)}"
        )
    commands = tuple(CureCommand(line=each) for each in workstation.snapshot_route)
    return verdict.model_copy(update={"advice": advice.strip(), "commands": commands})


def _may_be_new(nodes: Nodes) -> bool:
    """Return whether the cluster may have been set up a moment ago, in the place of a lost one."""
    began = nodes[0].observed.data_began
    return began is not None and nodes[0].now - began < timedelta(days=1)


def _manual_cure(verdict: Diagnosis, nodes: Nodes, steps: ManualSteps, workstation: Workstation) -> Repair:
    disagreeing = [node for node in nodes if disagrees_with_peers(node.observed, node.name)]
    if verdict.cause == "etcd_split" and verdict.cure == "repair" and disagreeing:
        return _save_and_replace(disagreeing[0], nodes, steps, workstation)
    stale = next(filter(_has_stale_member, nodes), None)
    if stale and (verdict.cause, verdict.cure) == ("files_missing", "repair"):
        cure = steps.replace(stale, nodes)
        advice = (
            f"etcd still lists a member for {stale.name}, which keeps it from joining again. Holdfast found neither "
            f"its settings nor its data. If they were only moved, put them back. Otherwise: {cure.advice}"
        )
        return Repair(advice, cure.commands)
    if verdict.cure == "repair":
        advice = f"{verdict.advice} {steps.recreating_files}" if verdict.cause == "files_missing" else verdict.advice
        return Repair(advice.strip(), tuple(each for each in verdict.commands if not each.needs_stack))
    if verdict.cure != "replace_member":
        return _restore(nodes, steps, workstation)
    lost = next(node for node in nodes if node.name == verdict.commands[-1].replaces)
    return (
        _save_and_replace(lost, nodes, steps, workstation)
        if verdict.cause == "etcd_split"
        else _replace(lost, nodes, steps)
    )


def _has_stale_member(node: InspectedNode) -> bool:
    """A reinstalled machine is left like this when its join fails."""
    is_empty = node.layout is None and node.facts is not None and not node.facts.data_exists
    is_listed = node.member is not None and node.health.has("files_missing")
    return is_empty and is_listed and node.observed.seen_voters().has_quorum


def _replace(lost: InspectedNode, nodes: Nodes, steps: ManualSteps) -> Repair:
    voters = lost.observed.voters()
    if not lost.is_reachable and lost.is_unlisted and voters.healthy == voters.voters:
        return Repair(
            f"All of etcd's members are healthy, and none is on {lost.name}, so remove none. Check the host's name. If "
            "its member was removed earlier, do not start etcd there with its old data: join a clean machine."
        )
    cure = steps.replace(lost, nodes)
    first = "" if lost.is_reachable else f"Try to bring {lost.name} back. Only if it is gone for good: "
    return Repair(f"The others have a quorum, so do not restore. {first}{cure.advice}", cure.commands)


def _save_and_replace(node: InspectedNode, nodes: Nodes, steps: ManualSteps, workstation: Workstation) -> Repair:
    folder, replacement = _salvage_folder(node), steps.replace(node, nodes)
    snapshot = f"{folder}/snapshot.db"
    stop = steps.stop([node]) if node.status else ()
    commands = (
        *stop,
        *_salvage([node], folder, snapshot, workstation),
        *(each for each in replacement.commands if each not in stop),
    )
    advice = (
        f"What was written only on {node.name} leaves the cluster, so save its data first. {snapshot} then has those "
        "objects, and the cluster's Secrets. To keep the running cluster, do not restore that file: replace the "
        f"member, and take the objects out with holdfast snapshot get. {replacement.advice}"
    )
    return Repair(advice, commands)


def _salvage_folder(node: InspectedNode) -> str:
    return f"salvage-{node.now:%Y%m%dT%H%M%SZ}"


def _restore(nodes: Nodes, steps: ManualSteps, workstation: Workstation) -> Repair:
    reachable = [node for node in nodes if node.survey]
    members = [node for node in reachable if node.layout and not node.layout.is_sqlite]
    if others := [each.name for each in without_host(nodes) if each.member]:
        return Repair(f"Name all members after --ssh, even those that are gone. etcd also lists {join_all(others)}.")
    own = newest_own_snapshot(nodes[0].observed)
    folders = chosen_folders(nodes[0].observed)
    sources = [node for node in members if node.name in folders or _has_former_data(node)]
    if own and not sources:
        advice = [f"No member's data is left, but {describe_own_snapshot(own)}. Unreachable members must stay off."]
        return Repair(" ".join((*advice, steps.restoring.format(file=own.path, first=own.node))))
    if not members:
        return Repair("No reachable host has the settings of an etcd member. Restore a copy of the server's files.")
    folder = _salvage_folder(nodes[0])
    snapshot, on_node = f"{folder}/snapshot.db", f"/var/lib/{folder}.db"
    chosen = _chosen_member(nodes[0].observed)
    base = None if chosen or any(node.data == "intact" for node in sources) else own
    commands = [*steps.stop(reachable), *_salvage(sources, folder, snapshot, workstation, only=chosen, base=base)]
    receive = ("sh", "-c", f"umask 077; cat >{on_node}")
    for node in steps.needing_snapshot(members):
        line = workstation.as_root(node.name, *receive, reading=snapshot)
        commands.append(CureCommand(line=line, effects=Effects(restores=True)))
    restore = steps.restore(reachable, on_node)
    advice = [f"Continue only if the cluster has no other etcd hosts than {join_all([node.name for node in nodes])}."]
    if nodes[0].observed.lost_data:
        advice.insert(0, "Do not join other nodes to the empty etcd.")
    if away := [*(node.name for node in nodes if not node.survey), *(each.name for each in without_host(nodes))]:
        advice.append(f"First try to bring back {join_all(away)}: unreachable members must stay off after a restore.")
    if chosen:
        advice.append(
            f"Save every member, and rebuild etcd from {chosen}, which has the highest revision. For what was written "
            "only on another, salvage its archive alone, and compare the results with holdfast snapshot diff."
        )
    elif sources:
        places = join_all(sorted({folder_name(each.folder) for each in folders.values()})) if folders else ""
        advice.append(
            f"Rebuild a snapshot from {places or "the members' own files"}, and read what the salvage says is lost."
        )
        if base:
            advice.append(f"{describe_own_snapshot(base)}, which stands in for a damaged database.")
        else:
            advice.append("If you have an older snapshot, pass it with --base.")
    else:
        advice.append(f"No data is left on the hosts, so you need a snapshot from elsewhere, as {snapshot}.")
    advice += [
        restore.advice,
        f"Stop if a command fails. {folder} holds the cluster's Secrets, so delete it afterwards.",
    ]
    return Repair(" ".join(advice), (*commands, *restore.commands))


def _has_former_data(node: InspectedNode) -> bool:
    has_files = node.facts is not None and bool(node.facts.db_size or node.facts.wal_size)
    return has_files and node.data != "empty"


def _chosen_member(observed: ObservedCluster) -> str:
    """Return the node whose data is restored if the members differ, or "" if their files can be combined."""
    source = choose_copy(each for each in reported_copies(observed) if each.kind == "member").source
    return source.name if source and has_unequal_members(observed.etcd) else ""


def _salvage(
    sources: Nodes,
    folder: str,
    snapshot: str,
    workstation: Workstation,
    *,
    only: str = "",
    base: OwnSnapshot | None = None,
) -> Iterator[CureCommand]:
    """Save all sources, and make a snapshot of them all or `only` of one."""
    if any(each.needs_password for each in workstation.logins.values()):
        yield CureCommand(line="printf 'sudo password: '; stty -echo; IFS= read -r password; stty echo")
    yield CureCommand(line=f"mkdir -m 700 {folder}")
    archives = []
    for node in sources:
        if node.layout:
            archives.append(f"{folder}/{node.name}.tar.gz")
            other = chosen_folders(node.observed).get(node.name)
            member = PurePosixPath(other.folder if other else f"{node.layout.host_data_dir}/member")
            pack: tuple[str, ...] = ("tar", "-czf", "-", "-C", str(member.parent), member.name)
            if node.layout.wal_dir and not other:
                wal = PurePosixPath(node.layout.wal_dir)
                pack += ("--transform=s,^[.],member/wal,", "-C", str(wal), ".")
            line = f"{workstation.as_root(node.name, *pack, reading='/dev/null')} >{archives[-1]}"
            yield CureCommand(line=line, effects=Effects(saves=(node.name,)))
    if only:
        archives = [f"{folder}/{only}.tar.gz"]
    if base:
        yield CureCommand(
            line=f"{workstation.as_root(base.node, 'cat', base.path, reading='/dev/null')} >{folder}/base"
        )
        archives += ["--base", f"{folder}/base"]
    if archives:
        yield CureCommand(line=f"holdfast snapshot salvage {' '.join(archives)} --out {snapshot}")

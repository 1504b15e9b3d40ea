"""Adapt a diagnosis to someone without a stack: say what only backups could show, and give cures that need none."""

import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import timedelta

from holdfast.models.health import CureCommand, Diagnosis
from holdfast.planning.outages.manual_steps import ManualSteps
from holdfast.planning.outages.node_health import InspectedNode
from holdfast.planning.outages.repairs import FIND_KEY_IN_DRILL, REPLACE_WITH, Nodes, Repair
from holdfast.planning.restores.source_choice import disagrees_with_peers
from holdfast.planning.text.figures import age, minute
from holdfast.planning.text.name_lists import join_all

# Younger data may be that of a cluster that has started again empty.
_YOUNG = timedelta(days=7)
_FIND_KEY_IN_LIST = (
    "`kubectl get KIND -A --chunk-size=1` fails at the object, so its key is the next one in `ectl get "
    "/registry/KIND --prefix --keys-only`."
)
_NO_HISTORY = "without backups, Holdfast cannot tell whether objects were deleted or the data was rolled back"


@dataclass(frozen=True)
class Login:
    target: str  # as the user passed it to --ssh
    needs_sudo: bool = False


@dataclass(frozen=True)
class Workstation:
    """How the user's own shell reaches the nodes."""

    logins: Mapping[str, Login]
    ssh_options: tuple[str, ...] = ()

    def as_root(self, node: str, *words: str) -> str:
        login = self.logins[node]
        remote = shlex.join(("sudo", *words) if login.needs_sudo else words)
        return shlex.join(("ssh", *self.ssh_options, login.target, remote))

    @property
    def recheck(self) -> CureCommand:
        targets = (each.target for each in self.logins.values())
        return CureCommand(line=shlex.join(("holdfast", "member", "status", *self.ssh_options, "--ssh", *targets)))


def without_stack(verdict: Diagnosis, nodes: Nodes, steps: ManualSteps, workstation: Workstation) -> Diagnosis:
    """The cause and its evidence stay as they are."""
    verdict = _with_age(verdict, nodes)
    if verdict.cure == "none":
        return verdict
    disagreeing = [node for node in nodes if disagrees_with_peers(node.observed, node.name)]
    if verdict.cause == "etcd_split" and verdict.cure == "repair" and disagreeing:
        cure = _save_and_replace(disagreeing[0], nodes, steps, workstation)
    elif verdict.cure == "repair":
        cure = _repair(verdict, steps)
    elif verdict.cure == "replace_member":
        lost = next(node for node in nodes if node.name == verdict.commands[0].replaces)
        cure = _replace(lost, nodes, steps)
    else:
        cure = _restore(nodes, steps, workstation)
    return verdict.model_copy(update={"advice": cure.advice, "commands": (*cure.commands, workstation.recheck)})


def _with_age(verdict: Diagnosis, nodes: Nodes) -> Diagnosis:
    """The namespace kube-system cannot be deleted, so it is as old as the data."""
    contents, now = nodes[0].observed.contents.values(), nodes[0].now
    began = min((each.created_at for each in contents if each.created_at), default=None)
    text = "the age of the data is unknown"
    if began:
        keys = max(each.keys for each in contents)
        text = (
            f"the data began {age(max(0, (now - began).total_seconds()))} ago, at {minute(began)}, and has {keys} keys"
        )
    is_young = began is not None and now - began < _YOUNG
    if is_young:
        text += "; if the cluster is older, etcd has started again empty"
    if verdict.cure != "none" or (began and not is_young):
        return verdict.model_copy(update={"notes": (*verdict.notes, text, _NO_HISTORY)})
    summary = f"the control plane works, but {text}" if verdict.cause == "healthy" else f"{verdict.summary}; {text}"
    advice = (
        "If data is lost, join no nodes to this cluster. Look for a disk that is not mounted, an old data folder or a "
        "snapshot. To rebuild a snapshot from data folders: holdfast snapshot salvage FOLDER... --out FILE"
    )
    changes = {"cause": "unchecked", "data": "unknown", "summary": summary, "advice": advice}
    return verdict.model_copy(update=changes | {"notes": (*verdict.notes, _NO_HISTORY)})


def _repair(verdict: Diagnosis, steps: ManualSteps) -> Repair:
    """Keep what runs on the nodes. The commands for a workstation all need a stack."""
    advice = verdict.advice.replace("in the cluster file", "among the hosts after --ssh")
    advice = advice.partition(" Only if most members have lost their data: holdfast")[0]
    advice = advice.replace(FIND_KEY_IN_DRILL, _FIND_KEY_IN_LIST).partition(REPLACE_WITH)[0]
    if verdict.cause == "files_missing":
        advice = f"{advice} {steps.recreating_files}".strip()
    if verdict.cause == "restore_unfinished":
        return Repair(f"Use the stack that started it. {advice}", verdict.commands)
    return Repair(advice, tuple(each for each in verdict.commands if each.nodes))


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
    lines = (f"mkdir -m 700 {folder}", *_salvage([node], folder, snapshot, workstation))
    advice = (
        f"Save the data of {node.name} first. {snapshot} then has any objects that the cluster has lost, and its "
        "Secrets. To keep the running cluster, do not restore that file: replace the member, and take the objects out "
        f"with holdfast snapshot get. {replacement.advice}"
    )
    return Repair(advice, (*(CureCommand(line=each) for each in lines), *replacement.commands))


def _salvage_folder(node: InspectedNode) -> str:
    return f"salvage-{node.now:%Y%m%dT%H%M%SZ}"


def _restore(nodes: Nodes, steps: ManualSteps, workstation: Workstation) -> Repair:
    reachable = [node for node in nodes if node.survey]
    members = [node for node in reachable if node.layout and not node.layout.is_sqlite]
    known = [node.member for node in nodes if node.member]
    others = [each.name for each in nodes[0].observed.member_list() if each not in known]
    if len(others) > len(nodes) - len(reachable):
        return Repair(f"Name all members after --ssh, even those that are gone. etcd also lists {join_all(others)}.")
    if not members:
        return Repair("No reachable host has the settings of an etcd member. Restore a copy of the server's files.")
    folder = _salvage_folder(nodes[0])
    snapshot, on_node = f"{folder}/snapshot.db", f"/var/lib/{folder}.db"
    sources = [node for node in members if node.facts and (node.facts.db_size or node.facts.wal_size)]
    lines = [f"mkdir -m 700 {folder}", *_salvage(sources, folder, snapshot, workstation)]
    receive = ("sh", "-c", f"umask 077; cat >{on_node}")
    lines += (f"{workstation.as_root(node.name, *receive)} <{snapshot}" for node in steps.needing_snapshot(members))
    restore = steps.restore(reachable, on_node)
    advice = [f"Continue only if the cluster has no other etcd hosts than {join_all([node.name for node in nodes])}."]
    if away := [node.name for node in nodes if not node.survey]:
        advice.append(f"First try to bring back {join_all(away)}: unreachable members must stay off after a restore.")
    if sources:
        advice.append("Rebuild a snapshot from the members' own files, and read what the salvage says is lost.")
        advice.append("If you have an older snapshot, pass it with --base.")
    else:
        advice.append(f"No data is left on the hosts, so you need a snapshot from elsewhere, as {snapshot}.")
    advice += [
        restore.advice,
        f"Stop if a command fails. {folder} holds the cluster's Secrets, so delete it afterwards.",
    ]
    return Repair(
        " ".join(advice), (*steps.stop(reachable), *(CureCommand(line=each) for each in lines), *restore.commands)
    )


def _salvage(sources: Nodes, folder: str, snapshot: str, workstation: Workstation) -> Iterator[str]:
    archives = []
    for node in sources:
        if node.layout:
            archives.append(f"{folder}/{node.name}.tar.gz")
            pack = workstation.as_root(node.name, "tar", "-czf", "-", "-C", node.layout.host_data_dir, "member")
            yield f"{pack} </dev/null >{archives[-1]}"
    if archives:
        yield f"holdfast snapshot salvage {' '.join(archives)} --out {snapshot}"

"""The verdicts on a control plane that works, but is not the one that the data or the workers belong to."""

import shlex
from collections.abc import Sequence
from dataclasses import replace

from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.common.naming import identity_digest
from holdfast.common.text.figures import minute
from holdfast.common.text.name_lists import join_all
from holdfast.models.backup import BackupEntry
from holdfast.models.health import CureCommand
from holdfast.restore.diagnosis.rules import workloads
from holdfast.restore.diagnosis.rules.outage_facts import OutageFacts
from holdfast.restore.diagnosis.rules.subjects.readiness import kubectl_query
from holdfast.restore.diagnosis.rules.subjects.repair import Inquiry
from holdfast.restore.diagnosis.rules.verdict import Verdict, repair_verdict, restore_command
from holdfast.restore.inspection.rules.cluster_keys import are_workers_silent, compare_keys
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster


def import_of_predecessor(observed: ObservedCluster, ranked: Sequence[BackupAssessment]) -> BackupEntry | None:
    """Return an import of another cluster that is older than the running one. A later backup settles the matter."""
    contents = [each for each in observed.contents.values() if each.cluster_uid and each.created_at]
    began = min((each.created_at for each in contents if each.created_at), default=None)
    running = {identity_digest(each.cluster_uid) for each in contents}
    usable = [each.entry for each in ranked if each.is_usable]
    confirmed = max((each.taken_at for each in usable if each.is_witness and not each.emergency), default=None)
    for entry in usable:
        is_open = entry.imported_at and not entry.is_witness and not (confirmed and confirmed > entry.imported_at)
        if is_open and began and entry.identity and entry.identity not in running and entry.taken_at < began:
            return entry
    return None


def set_up_again(facts: OutageFacts) -> Verdict | None:
    entry = facts.predecessor
    if entry is None or not facts.voters.has_quorum:
        return None
    problem = f"this is a new cluster, which lacks the data in the imported snapshot of {minute(entry.taken_at)}"
    advice = (
        f"To keep the new cluster, take a backup of it: holdfast backup run {facts.spec.id} --wait. "
        "Otherwise, replace it with the old one."
    )
    allow = ("cluster_healthy", "cluster_mismatch") if facts.can_move else ("cluster_healthy",)
    command = _despite_quorum(restore_command(facts, *allow, backup=entry.backup_id))
    return Verdict("data_lost", problem, "restore_backup", advice, (command,), is_whole_sentence=True, data="lost")


def _despite_quorum(command: CureCommand) -> CureCommand:
    return command.model_copy(update={"effects": command.effects.model_copy(update={"despite_quorum": True})})


def silent_workers(facts: OutageFacts) -> Verdict | None:
    """Unlike the loss of one worker among several, this leaves no place for the applications."""
    state, servers = workloads.cluster_state(facts.observed), [node for node in facts.nodes if node.api == "up"]
    if not (state and servers and are_workers_silent(facts.observed)):
        return None
    condition = next(each for each in state.conditions if each.type == "NotReady")
    problem = f"no worker is Ready: {workloads.describe_condition(condition, state)}"
    files = servers[0].files
    keys = compare_keys(facts.observed, files) if files else None
    if keys and keys.is_authority and facts.can_move:
        problem += f", and the certificate authority on {join_all(keys.nodes)} is not the one in the backup"
        advice = "The workers trust only the old one. This restore keeps the data, and puts the backup's keys back."
        command = _despite_quorum(restore_command(facts, "cluster_healthy", "cluster_mismatch", new_hosts=True))
        return Verdict("node_not_ready", problem, "restore_own_data", advice, (command,), is_whole_sentence=True)
    advice = (
        "Read kubelet's log on a worker. If it cannot connect, check the API's address in its kubelet.conf. If it "
        "reports an unknown authority, the control plane has other keys than before: put the old ones back, or have "
        "the workers join again."
    )
    command = kubectl_query(servers[0], shlex.join(("describe", "node", *condition.nodes)))
    return replace(
        repair_verdict(facts, "node_not_ready", problem, Inquiry(advice, (command,)), ()), is_whole_sentence=True
    )

"""What a restore that names no backup reads on the nodes, and how its plan describes the source.

copy_choice.py decides between the copies, and restore/source/source_search.py gathers the facts.

If you name no source, two kinds of copies that may be newer stop the run until you pass
`--allow no_emergency_snapshot`: a database or log that cannot be uploaded or replayed, and an import that is ahead of
the nodes' data. To restore that import, name it. A dry run reads no database and verifies no backup, so it can only
predict the source.
"""

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from holdfast.backup.rules.corruption import corrupt_members, has_unequal_members
from holdfast.backup.rules.node_findings import sort_findings
from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.catalogue.rules.backup_doubts import PASSED_OVER
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.naming import parse_backup_id
from holdfast.common.text.advised_restore import advised_restore
from holdfast.common.text.figures import minute
from holdfast.common.times import target_options
from holdfast.errors import PermanentError, RefusedError
from holdfast.formats.node_output.etcd_log import shows_damaged_sqlite, shows_other_data
from holdfast.formats.wal.report_text import salvage_doubts, salvage_source
from holdfast.models.backup import Contradiction
from holdfast.models.data_copy import DataCopy
from holdfast.models.etcd import MemberStatus
from holdfast.models.plan import Finding, info, warn
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.models.restore_source import NodeCopy, OwnHistory, RestoreSource, SourceSearch
from holdfast.models.salvage import SalvageReport
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.planner import Planner
from holdfast.restore.source.rules.copy_choice import choose_copy
from holdfast.restore.source.rules.copy_list import (
    file_copy,
    is_own_history,
    named_copy,
    planned_source,
    reported_copies,
    searched_copies,
    uploaded_copy,
)
from holdfast.restore.source.rules.copy_snapshots import own_snapshot_findings
from holdfast.restore.source.rules.other_folders import (
    chosen_folders,
    files_of,
    folder_details,
    folder_name,
    has_empty_database,
)

NEWER_ON_NODES = "newer_on_nodes"
# The checks whose result does not depend on the data that is restored.
_OF_THE_MACHINES = ("cluster_healthy", "cluster_mismatch", "hosts_differ", "member_may_return", "node_needs_repair")


@dataclass(frozen=True)
class NodeData:
    """A node's database. `status` is None if its member does not respond. Without `file`, it takes a snapshot."""

    node: str
    size: int
    file: str | None
    status: MemberStatus | None = None
    is_log: bool = False  # `file` is the folder of the write-ahead log
    folder: DataCopy | None = None  # if `file` is not in the configured data directory
    contradiction: Contradiction = ""  # such a database is saved, but is no source and no base for a log


@dataclass(frozen=True)
class Prediction:
    """`source` is the nodes' own data, or None if a restore would use what is stored. `rejected` says why."""

    source: RestoreSource | None
    rejected: tuple[str, ...] = ()


def needs_source(planner: Planner, request: ChangeRequest) -> bool:
    """Return whether Holdfast has to find the source before it can plan."""
    return request.names_no_source or (request.quorum and planner.restores_own_data)


def request_for(request: ChangeRequest, source: RestoreSource) -> ChangeRequest:
    """Return the request that names the source."""
    return request.model_copy(
        update={"backup": source.backup, "target": source.target, "quorum": source.kind == "vendor"}
    )


def data_on_nodes(observed: ObservedCluster) -> list[NodeData]:
    """Return the databases that are worth reading: not those of learners, or of corrupt or emptied members."""
    statuses = {each.node: each.status for each in observed.etcds}
    corrupt = corrupt_members(observed.etcd)
    corrupt_names = {each.name for each in observed.member_list() if each.member_id in corrupt}
    found, folders = [], chosen_folders(observed)
    for survey in observed.surveys:
        status, facts = statuses.get(survey.node), observed.facts.get(survey.node)
        if survey.etcd is None or survey.etcd.name in corrupt_names or observed.is_abandoned(survey.node):
            continue
        if copy := folders.get(survey.node):
            found.append(NodeData(survey.node, files_of(observed, copy).db_size, f"{copy.folder}/snap/db", folder=copy))
            continue
        if status and (status.is_learner or status.member_id in corrupt or observed.lost_data):
            continue
        # A member without a leader no longer writes to its file, and K3s saves no snapshot without a quorum.
        if facts and facts.db_size and (status is None or status.leader_id == "0"):
            found.append(NodeData(survey.node, facts.db_size, f"{survey.etcd.host_data_dir}/member/snap/db", status))
        elif status:
            found.append(NodeData(survey.node, status.db_size, None, status))
    return [replace(data, contradiction=_contradiction(observed, data.node)) for data in found]


def _contradiction(observed: ObservedCluster, node: str) -> Contradiction:
    """While the sides of a dispute are both running, the plan names them, and the user chooses."""
    doubt = observed.doubt_about(node)
    return "" if doubt == "disputed" and has_unequal_members(observed.etcd) else doubt


def contradiction_problem(contradiction: Contradiction) -> str:
    """Return why a contradicted member's database is no source, or ""."""
    others = "the majority's" if contradiction == "outvoted" else "another member's"
    return f"may have a corrupt database: its data differed from {others}" if contradiction else ""


def logs_on_nodes(observed: ObservedCluster) -> list[NodeData]:
    """Return the write-ahead logs to replay. A member that has a leader has applied all that they could add."""
    statuses = {each.node: each.status for each in observed.etcds}
    if any(each.file is None for each in data_on_nodes(observed)):
        return []
    folders = chosen_folders(observed)
    logs = [log for log in all_logs(observed) if log.node not in statuses or statuses[log.node].leader_id == "0"]
    elsewhere = (
        NodeData(node, size, f"{copy.folder}/wal", is_log=True, folder=copy)
        for node, copy in folders.items()
        if observed.survey_of(node) and (size := files_of(observed, copy).wal_size)
    )
    return [*(log for log in logs if log.node not in folders), *elsewhere]


def all_logs(observed: ObservedCluster) -> list[NodeData]:
    """Return every member's write-ahead log, whether or not the member is running."""
    return [
        NodeData(each.node, facts.wal_size, each.etcd.wal_folder, is_log=True)
        for each in observed.surveys
        if each.etcd and (facts := observed.facts.get(each.node)) and facts.wal_size
        if not observed.is_abandoned(each.node)
    ]


def reads_nodes(planner: Planner, observed: ObservedCluster) -> bool:
    """Return whether a restore that names no backup uploads the nodes' data, rather than leave it to a vendor."""
    has_stopped = not observed.etcds and bool(logs_on_nodes(observed))
    # Its script would save no other member, and would spread a corrupt one's data.
    is_doubted = has_unequal_members(observed.etcd) or any(data.contradiction for data in data_on_nodes(observed))
    is_beyond_vendor = has_stopped or is_doubted
    return planner.restores_own_data or (planner.restores_stopped_data and is_beyond_vendor)


def predict_source(planner: Planner, observed: ObservedCluster, history: OwnHistory) -> Prediction:
    """Predict what a restore that names no backup will choose. Only that run reads and verifies the nodes' data."""
    if not reads_nodes(planner, observed):
        return _predict_vendor(planner, observed, history)
    problems, names = {}, {}
    for data in data_on_nodes(observed):
        revision, damage = reported_state(observed, data)
        problem = history_problem(data.node, revision, history) if revision else damage
        problems[data.node] = contradiction_problem(data.contradiction) or problem
        names[data.node] = f"{folder_name(data.folder.folder)} on {data.node}" if data.folder else data.node
    rejected = tuple(f"{names[node]} {problem}" for node, problem in problems.items() if problem)
    databases = (each for each in reported_copies(observed) if each.kind != "wal" and problems.get(each.name) == "")
    best = choose_copy(databases).source
    if best and best.kind == "member" and best.revision:
        return Prediction(RestoreSource(kind="member", node=best.name, revision=best.revision), rejected)
    if best and best.folder:
        return Prediction(RestoreSource(kind="file", node=best.name, revision=best.revision, folder=best), rejected)
    if any(each.folder is None for each in logs_on_nodes(observed)) and not observed.lost_data:
        return Prediction(RestoreSource(kind="wal"), rejected)
    return Prediction(RestoreSource(kind="file") if best else None, rejected)


def reported_state(observed: ObservedCluster, data: NodeData) -> tuple[int, str]:
    """Return a database's revision, or 0 if it is unknown, and the damage that its node has noticed."""
    if data.folder:
        return data.folder.revision, ""
    if data.status and any(map(shows_damaged_sqlite, data.status.errors)):
        return 0, "has a damaged database"
    if data.status:
        return data.status.revision, ""
    if has_empty_database(observed.facts[data.node]):
        return 0, "has an empty database"
    file = file_copy(data.node, observed.facts[data.node])
    return file.revision, "has a damaged database" if file.condition == "damaged" else ""


def disagrees_with_peers(observed: ObservedCluster, node: str) -> bool:
    """Return whether a member refuses to start because its data differs. Either side may have the wanted writes."""
    facts = observed.facts.get(node)
    return bool(facts and facts.health and shows_other_data(facts.health.etcd_log))


def _predict_vendor(planner: Planner, observed: ObservedCluster, history: OwnHistory) -> Prediction:
    """The vendor's script takes the data unverified, so it is chosen only for a member that runs and has kept up."""
    survivor = "" if observed.voters().has_quorum else planner.quorum_survivor(observed)
    status = next((each.status for each in data_on_nodes(observed) if each.node == survivor), None)
    if status is None:
        return Prediction(None)
    if problem := contradiction_problem(_contradiction(observed, survivor)) or history_problem(
        survivor, status.revision, history
    ):
        return Prediction(None, (f"{survivor} {problem}",))
    return Prediction(RestoreSource(kind="vendor", node=survivor))


def newest_of_own_history(ranked: Sequence[BackupAssessment]) -> BackupAssessment | None:
    """Return the newest backup from which the cluster's data descends."""
    return next(filter(is_own_history, ranked), None)


def history_problem(node: str, revision: int, history: OwnHistory) -> str:
    """Return why a node's data is not the cluster's newest state, or ""."""
    if revision < history.revision:
        return f"is behind what is stored: it is at revision {revision}, not {history.revision}"
    if history.nodes and node not in history.nodes:
        return "was not a member at the last backup, so its data may be from before a restore"
    return ""


def assessment_problem(assessment: BackupAssessment) -> str:
    """Return what the verification of a node's data found against it, or "". A fall in size is the user's to judge."""
    if assessment.has("damaged"):
        return "has a damaged database"
    if assessment.loss and assessment.loss.is_wipe:
        return f"was wiped, or has another cluster's data: {assessment.loss.evidence}"
    return ""


def newest_copy(copies: Sequence[NodeCopy]) -> NodeCopy | None:
    """Return the newest readable copy, whatever its problem."""
    readable = (each.model_copy(update={"problem": ""}) for each in copies if each.revision is not None)
    newest = choose_copy(map(uploaded_copy, readable)).source
    return next((each for each in copies if newest and each.backup_id == newest.backup), None)


def may_pass_over_newer_data(search: SourceSearch, chosen: NodeCopy | None) -> bool:
    """Return whether the nodes may have more than `chosen`, or than what is stored, in files that were not read."""
    lost = choose_copy(searched_copies(search), uploaded_copy(chosen) if chosen else None)
    return any(each.condition == "unread" for each in lost.copies)


def other_histories(search: SourceSearch, chosen: NodeCopy) -> list[NodeCopy]:
    """Return the newest sound copy of each history that has diverged from the chosen one."""
    sound = [each for each in search.copies if each != chosen and not each.problem]
    if search.is_split:
        return sound
    histories = sorted({each.history for each in sound} - {chosen.history})
    return [*filter(None, (newest_copy([each for each in sound if each.history == number]) for number in histories))]


def salvage_of(search: SourceSearch, chosen: NodeCopy) -> SalvageReport | None:
    """Return what the logs show about a copy. A majority proves nothing about the writes of another history."""
    report = chosen.state.salvage or search.salvage
    if report is None or report.revision != chosen.revision:
        return None
    if others := dict.fromkeys(each.node for each in other_histories(search, chosen)):
        gap = f"the history on {', '.join(others)} has diverged, and its writes do not come back; see the alternatives"
        return report.model_copy(update={"gap": "; ".join(filter(None, (gap, report.gap))), "diverged": tuple(others)})
    return report


def with_overrides(source: RestoreSource, request: ChangeRequest) -> RestoreSource:
    """Complete the alternatives' commands with the options that the machines need, whatever is restored onto them."""
    options = {"etcd": [], "new-hosts": ["--new-hosts"]}.get(request.mode, ["--mode", request.mode])
    if request.api_address:
        options += ["--api-address", request.api_address]
    options += [word for code in request.allow if code in _OF_THE_MACHINES for word in ("--allow", code)]
    if not options:
        return source
    commands = tuple(f"{each} {shlex.join(options)}" for each in source.alternatives)
    return source.model_copy(update={"alternatives": commands})


def stored_alternative(cluster_id: str, stored: RestoreSource | None) -> tuple[str, ...]:
    if stored and stored.target:
        return (
            f"the end of the continuous log: holdfast restore run {cluster_id} {target_options(stored.target)}",
            *stored.alternatives,
        )
    return (backup_alternative(cluster_id, stored.backup),) if stored and stored.backup else ()


def backup_alternative(cluster_id: str, backup: str) -> str:
    return f"the backup of {minute(parse_backup_id(backup)[0])}: holdfast restore run {cluster_id} {backup}"


def unchosen_rescues(ranked: Sequence[BackupAssessment]) -> tuple[str, ...]:
    rescues = (each.entry for each in ranked if each.is_usable and each.has("inexact"))
    return tuple(
        f"an inexact rescue is restored only if you name it: holdfast restore run {each.cluster_id} {each.backup_id}"
        for each in rescues
    )


def without_own_data(request: ChangeRequest, stored: RestoreSource | None, rejected: Sequence[str]) -> RestoreSource:
    """Fall back to what is stored. Raises RefusedError `quorum_no_data` or PermanentError `no_verified_backup`."""
    problem = "no reachable node has sound data" + (f" ({'; '.join(rejected)})" if rejected else "")
    if stored is None:
        hint = f"Import a snapshot that you have elsewhere: holdfast backup import {request.cluster} FILE"
        raise PermanentError("no_verified_backup", f"{problem}, and there is no verified backup to choose", hint=hint)
    if request.quorum:
        hint = f"Restore the newest stored state: {advised_restore(request.cluster)}"
        raise RefusedError("quorum_no_data", problem, hint=hint)
    return stored.model_copy(update={"rejected": (*rejected, *stored.rejected)})


def newer_data_findings(cluster_id: str, observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    """Point out that the nodes of a cluster without a quorum have, or may have, more than the backup that was named."""
    yield from own_snapshot_findings(cluster_id, observed, backup)
    if backup.source is None and (observed.lost_data or not observed.voters().has_quorum):
        readable = {each.node for each in (*data_on_nodes(observed), *logs_on_nodes(observed))}
        copies = (each for each in reported_copies(observed) if each.name in readable)
        yield from _newer_on_nodes(cluster_id, choose_copy(copies, named_copy(backup, ())).copies)


def _newer_on_nodes(cluster_id: str, lost: Sequence[DataCopy]) -> Iterator[Finding]:
    wanted = [each for each in lost if each.is_on_node and each.objection != "emptied"]
    newest = choose_copy(wanted).source
    if newest and newest.revision:
        text = f"this restore discards newer data on {newest.name}, up to revision {newest.revision}"
        if newest.folder:
            text = f"this restore leaves out {_folder_text(newest, newest.revision)}"
        yield warn(NEWER_ON_NODES, text, _newest_hint(cluster_id))
    elif logs := [each.name for each in wanted if each.kind == "wal"]:
        text = f"the write-ahead logs on {', '.join(logs)} may have newer writes, which this restore discards"
        yield warn(NEWER_ON_NODES, text, _newest_hint(cluster_id))
    elif files := [each.name for each in wanted if each.condition == "unread"]:
        text = f"the database files on {', '.join(files)} may have newer data"
        yield info(NEWER_ON_NODES, text, _newest_hint(cluster_id))


def _newest_hint(cluster_id: str) -> str:
    return f"To restore the newest undamaged data instead, name no backup: {advised_restore(cluster_id)}"


def is_saved_in(source: RestoreSource, revision: int) -> bool:
    """Return whether the source has all of a member's data. A log goes beyond what its member has applied."""
    return revision <= source.revision if source.kind == "wal" else revision == source.revision


def with_saved_data(plan: RestorePlan, backup: str | None) -> RestorePlan:
    """Name the emergency backup in a plan that was made without knowing what the nodes' files hold."""
    findings = tuple(each for each in plan.findings if each.code not in ("no_emergency_snapshot", NEWER_ON_NODES))
    return plan.model_copy(update={"emergency": backup, "findings": findings})


def with_copied_files(plan: RestorePlan, copies: Sequence[NodeCopy], log_problems: Sequence[str] = ()) -> RestorePlan:
    """Add what came of copying the stopped members' data. Unreadable files are named, and do not block the restore."""
    findings = [
        (warn if each.is_unread else info)("no_emergency_snapshot", f"{each.node} {each.problem}")
        for each in copies
        if each.problem
    ]
    if log_problems:
        text = f"not every write-ahead log could be saved: {'; '.join(log_problems)}"
        findings.append(warn("no_emergency_snapshot", text))
    if plan.job == "restore" and not plan.source:
        lost = plan.lost or choose_copy(map(uploaded_copy, copies), planned_source(plan))
        findings += _newer_on_nodes(plan.cluster_id, lost.copies)
    if not (plan.assumes and plan.assumes.datastore):  # otherwise the emergency backup is of a running member
        newest = newest_copy(copies)
        plan = with_saved_data(plan, newest.backup_id if newest else None)
    others = (each for each in plan.findings if each.code != NEWER_ON_NODES)
    return plan.model_copy(update={"findings": sort_findings((*others, *findings))})


def as_prediction(plan: RestorePlan) -> RestorePlan:
    """Remove from a dry run what is true only of the backup that stands in for the nodes' own data."""
    if plan.source is None or not plan.source.is_own_data:
        return plan
    unknown = dict.fromkeys(("backup_id", "hash_kv", "compact_revision", "raised", "lost"))
    source = plan.source.model_copy(update={"backup": None})
    findings = tuple(each for each in plan.findings if each.code != PASSED_OVER)
    return plan.model_copy(
        update={
            **unknown,
            "findings": findings,
            "source": source,
            "revision": source.revision,
            "counts": {},
            "snapshot_key": "",
        }
    )


def describe_source(source: RestoreSource) -> Iterator[tuple[str, str]]:
    """Yield the (label, value) pairs that open a plan's summary."""
    yield "source", _folder_text(source.folder, source.revision) if source.folder else _source_text(source)
    if source.rejected:
        yield "not used", "\n".join(source.rejected)
    if source.not_compared:
        yield "not compared", "\n".join(source.not_compared)
    if source.salvage:
        yield from salvage_doubts(source.salvage)
    if source.keeps_files:
        yield "files", f"the missing ones come from {source.files_from}; the nodes keep all others"
    elif source.files_from:
        yield "files", f"all nodes get their certificates, keys and settings from {source.files_from}"


def _folder_text(copy: DataCopy, revision: int) -> str:
    """`revision` includes what the folder's write-ahead log has added."""
    details = folder_details(copy.model_copy(update={"revision": revision}))
    return f"the data in {folder_name(copy.folder)} on {copy.name} ({details})"


def _source_text(source: RestoreSource) -> str:
    if source.kind == "wal":
        prediction = (
            "the members' write-ahead logs and database files, which only a run reads; otherwise the first alternative"
        )
        return salvage_source(source.salvage) if source.salvage else prediction
    if source.may_continue:
        return f"a write-ahead log up to the loss of data, which only a run reads; otherwise backup {source.backup}"
    if source.kind == "log" and source.node:
        return f"the write-ahead log of {source.node}, up to just before the loss of data"
    if source.is_own_data and not source.node:
        return (
            "the newest undamaged database file on the nodes, which only a run reads; otherwise the first alternative"
        )
    return {
        "member": f"the surviving member on {source.node}, at revision {source.revision}",
        "file": f"the database file of the stopped member on {source.node}, at revision {source.revision}",
        "vendor": f"the surviving member on {source.node}, through the distribution's own script",
        "log": "the end of the continuous log, which is newer than any backup",
        "backup": f"the best available backup, {source.backup}",
    }[source.kind]

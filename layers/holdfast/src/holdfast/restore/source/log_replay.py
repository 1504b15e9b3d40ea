"""Have the write-ahead logs that a source search has uploaded replayed, by a run of the backup state machine.

The result joins the copies of the nodes' databases. If the logs have diverged, each history gets its own run.
"""

from collections.abc import Iterator, Sequence
from datetime import timedelta

from holdfast.adapters.executions.base import ExecutionView
from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.common.naming import backup_id, run_id
from holdfast.errors import PermanentError
from holdfast.models.backup import Manifest
from holdfast.models.base import is_merged
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.replay import ReplayBase, ReplayRequest
from holdfast.models.restore import ChangeRun
from holdfast.models.restore_source import NodeCopy, SourceSearch
from holdfast.models.run import BackupRequest, BackupState
from holdfast.models.salvage import RestoredCluster
from holdfast.restore.approvals.rules.gate import restored_revision
from holdfast.restore.execution.final_check import restored_cluster_id
from holdfast.restore.inspection.observe import load_first_usable
from holdfast.restore.records.history import read_history
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.run_state import find_record, plan_if_intact, run_of
from holdfast.restore.source.node_copies import replayed_copy
from holdfast.restore.source.rules.source_plan import history_problem
from holdfast.restore.workloads.later_merged_snapshot import is_vouched_for, plan_in_effect
from holdfast.runs.following import none_if_run_unknown
from holdfast.runs.idempotency import start_once
from holdfast.runs.services import Services

# A log that does not reach back to the newest backup reaches no older one, but that backup may be damaged or foreign.
_BACKUPS = 2
# Scanning a damaged database takes about a minute per GB, for each member, while the cluster is down.
_MAX_SCANNED_BYTES = 256_000_000


def is_running(view: ExecutionView | None, waited: timedelta) -> bool:
    """A new execution may not be visible at once."""
    return view.status == "RUNNING" if view else waited < timedelta(minutes=1)


def poll_replay(services: Services, run: ChangeRun, search: SourceSearch) -> SourceSearch:
    """Poll once. The returned search has no `logs` once the replay has ended."""
    seed = f"{run.run_id} replay {search.replays or ''}".rstrip()
    name, now = run_id(run.cluster_id, backup_id(run.started_at, "manual", seed)), services.clock()
    logs = {each.node: each.state.snapshot for each in search.logs if each.state.snapshot}
    if not logs:
        return _ended(search)
    view = none_if_run_unknown(lambda: services.executions.view(name))
    if view is None and search.replaying_since is None:
        request = BackupRequest(
            cluster=run.cluster_id, replay=ReplayRequest(logs=logs, bases=_bases(services, run, search))
        )
        start_once(services.executions, name, request.model_dump_json(exclude_defaults=True))
    if is_running(view, now - (search.replaying_since or now)):
        return search.model_copy(update={"replaying_since": search.replaying_since or now})
    if view is None or view.status != "SUCCEEDED":
        search = search.model_copy(update={"has_unread_logs": True})
        return _ended(search, f"the logs were not replayed: {name} failed ({view.error if view else 'run_unknown'})")
    state = BackupState.model_validate_json(view.output)
    copies = tuple(_after_replay(each, state) for each in search.copies)
    diverged = tuple(_after_replay(each, state) for each in search.logs if each.node in state.diverged)
    search = _with_result(services, run, search.model_copy(update={"copies": copies}), state)
    return search.model_copy(update={"logs": diverged, "replays": search.replays + 1, "replaying_since": None})


def _after_replay(copy: NodeCopy, state: BackupState) -> NodeCopy:
    if copy.node in state.diverged:
        return copy.model_copy(update={"history": copy.history + 1})
    if state.salvage and _base_name(copy) in state.salvage.damaged:
        return copy.model_copy(update={"problem": copy.problem or "has a damaged database", "is_damaged": True})
    return copy


def _base_name(copy: NodeCopy) -> str:
    return f"the database of {copy.node}"


def _with_result(services: Services, run: ChangeRun, search: SourceSearch, state: BackupState) -> SourceSearch:
    report = state.salvage
    refusal = state.refusal.message if state.refusal else _disproof(stored_bases(services, run, search), state)
    if report is None or refusal:
        # Only a database that could be read can show that its member is behind what is stored.
        if report is None or any(each.is_damaged or each.revision is None for each in search.copies):
            search = search.model_copy(update={"has_unread_logs": True})
        return _ended(search, f"the logs were not replayed: {refusal or state.skipped}")
    search = search.model_copy(
        update={"salvage": report, "contradicted": {**search.contradicted, search.replays: state.contradicted}}
    )
    explained = tuple(f"{_base_name(each)}: it is damaged" for each in search.copies if each.revision is None)
    unused = [each for each in report.unused if not each.startswith(explained)]
    log = next((each for each in search.logs if each.node == report.member), None)
    if state.snapshot is None or log is None:
        return _ended(search, *unused)
    copy = replayed_copy(services, run, log, state, report.revision)
    if problem := history_problem(log.node, report.revision, search.history):  # it may still have writes of its own
        copy = copy.model_copy(update={"problem": f"{problem} (after replaying its write-ahead log)"})
    return _ended(search.model_copy(update={"copies": (*search.copies, copy)}), *unused)


def _disproof(bases: Sequence[ReplayBase], state: BackupState) -> str:
    """Return why a log may not continue the last restore, or "". A manual restore can reuse that cluster's id."""
    report = state.salvage
    if report is None or not any(each.restored and each.name == report.base for each in bases):
        return ""
    for base in (each for each in bases if each.backup and each.revision > report.base_revision):
        if base.revision > report.revision or base.backup in state.contradicted:
            return f"the log of {report.member} does not lead to {base.name}, so another restore may lie between them"
    return ""


def _ended(search: SourceSearch, *notes: str) -> SourceSearch:
    unread = (f"{each.node} {each.problem}" for each in search.logs if each.problem)
    has_unread = search.has_unread_logs or any(each.is_unread for each in search.logs)
    return search.model_copy(
        update={"logs": (), "notes": (*search.notes, *unread, *notes), "has_unread_logs": has_unread}
    )


def _bases(services: Services, run: ChangeRun, search: SourceSearch) -> tuple[ReplayBase, ...]:
    own = (
        ReplayBase(
            name=_base_name(each), revision=each.revision, snapshot=each.state.snapshot, is_own=True, node=each.node
        )
        for each in search.copies
        if each.revision and each.state.snapshot and not each.problem and each.history == search.replays
    )
    newest_first, stored = sorted(own, key=lambda base: -base.revision), stored_bases(services, run, search)
    # A member's file has no checksum. Where one is visibly damaged, another may be so inside a value.
    is_suspect = any(each.problem and each.revision is None and not each.is_unread for each in search.copies)
    return (*stored, *newest_first, *_unreadable(search)) if is_suspect else (*newest_first, *stored)


def stored_bases(services: Services, run: ChangeRun, search: SourceSearch) -> tuple[ReplayBase, ...]:
    """Return the backups and points that the logs may continue. A search reads them only once."""
    if search.bases is not None:
        return search.bases
    ranked = read_assessments(services.reader, run.cluster_id, services.clock())
    usable = [
        each
        for each in ranked
        if each.is_usable and not (each.is_contradicted or each.is_disproved)
        if not (each.has("undone", "inexact") or (each.loss and each.loss.is_wipe))
    ]
    backups = (
        ReplayBase(
            name=f"backup {each.backup_id}",
            revision=_committed_revision(each),
            snapshot=each.snapshot,
            backup=each.backup_id,
        )
        for each in _newest_of_each_kind(_trusted(services, usable))
    )
    return (*backups, *_end_of_log(services, run, search, ranked), *_last_restore(services, run, ranked))


def _unreadable(search: SourceSearch) -> Iterator[ReplayBase]:
    """A database that cannot even be opened may still have its previous commit, or show that the logs end too soon."""
    for each in search.copies:
        file = each.state.snapshot
        if each.contradiction:
            continue
        if file and each.revision is None and each.history == search.replays and file.raw_size <= _MAX_SCANNED_BYTES:
            yield ReplayBase(name=_base_name(each), revision=0, snapshot=file, is_own=True, node=each.node)


def _committed_revision(backup: Manifest) -> int:
    return (backup.salvage and backup.salvage.committed_revision) or backup.database.revision


def _newest_of_each_kind(backups: Iterator[Manifest]) -> Iterator[Manifest]:
    """A backup that Holdfast rebuilt cannot always be matched with a log, so those must not crowd out the others."""
    rebuilt = taken = 0
    for each in backups:
        is_rebuilt = each.salvage is not None or is_merged(each.backup_id)
        rebuilt, taken = rebuilt + is_rebuilt, taken + (not is_rebuilt)
        if not is_rebuilt or rebuilt <= _BACKUPS:
            yield each
        if taken == _BACKUPS:
            return


def _trusted(services: Services, candidates: list[BackupAssessment]) -> Iterator[Manifest]:
    """Skip backups without a signature, because that of the result would vouch for them."""
    for assessment in candidates:
        backup = load_first_usable(services, [assessment], lambda each: each.signature != "missing")
        if backup and not backup.manifest.snapshot.sqlite and not backup.manifest.listing:
            yield backup.manifest


def _last_restore(services: Services, run: ChangeRun, ranked: Sequence[BackupAssessment]) -> Iterator[ReplayBase]:
    """Until the first backup after a restore, only the restored backup precedes the log.

    Only a restore that Holdfast rebuilt itself has a cluster id of its own, and a known revision.
    """
    history = read_history(services.reader, run.cluster_id)
    record = find_record(services, run.cluster_id, history[-1].run_id) if history else None
    plan = plan_if_intact(services, run_of(record)) if record else None
    if record is None or plan is None:
        return
    journal = Journal(services, run_of(record))
    plan = plan_in_effect(plan, journal)
    if not is_vouched_for(journal, record):
        return
    revision = restored_revision(plan)
    if not any(step.script == "rebuild" for step in plan.steps):
        if plan.merged_snapshot:  # as with any backup, the log must show that it follows
            yield ReplayBase(
                name=f"the snapshot of {record.run_id}", revision=revision, snapshot=plan.merged_snapshot.snapshot
            )
        return
    # A resumed run may have seen a cluster that someone had restored manually in the meantime.
    cluster_id = restored_cluster_id(plan, journal, min_revision=revision)
    for base in _trusted(services, [each for each in ranked if cluster_id and each.backup_id == plan.backup_id]):
        yield ReplayBase(
            name=f"backup {base.backup_id}, as {record.run_id} restored it",
            revision=revision,
            snapshot=plan.merged_snapshot.snapshot if plan.merged_snapshot else base.snapshot,
            restored=RestoredCluster(cluster_id=cluster_id, revision=revision),
        )


def _end_of_log(
    services: Services, run: ChangeRun, search: SourceSearch, ranked: Sequence[BackupAssessment]
) -> Iterator[ReplayBase]:
    """A busy cluster can fill its log files between two backups."""
    if search.stored is None or search.stored.target is None:
        return
    from holdfast.continuous.points import resolve_point  # imported late, because it loads cryptography

    try:
        point = resolve_point(services, run.cluster_id, RecoveryTarget(newest=True))
    except PermanentError:  # if the restore falls back to that point, its merge reports this error
        return
    for base in _trusted(services, [each for each in ranked if each.backup_id == point.base]):
        yield ReplayBase(
            name="the end of the continuous log", revision=point.revision, snapshot=base.snapshot, point=point
        )

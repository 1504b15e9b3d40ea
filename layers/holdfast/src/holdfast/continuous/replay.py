"""The Snapshot state of a run that replays write-ahead logs for a restore (restore/log_replay.py).

The restore has checked the bases' signatures, and seals the result, so such a run has no lease, plan or record.
"""

import errno
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from datetime import timedelta
from functools import partial
from pathlib import Path
from tempfile import TemporaryFile

from holdfast.backup.backup import refuse_sealed
from holdfast.backup.packed_database import PackedDatabase
from holdfast.backup.readback import database_in, open_database
from holdfast.backup.rules.parts import part_size
from holdfast.backup.stored_head import open_stored
from holdfast.backup.transfer import transfer_packed
from holdfast.common.log_keys import timeline_id
from holdfast.common.naming import SNAPSHOT, backup_key, backup_prefix, merged_backup_id, parse_backup_id
from holdfast.common.source_rank import Position
from holdfast.continuous.history_points import HistoryPoint, describe_miss, find_history_point
from holdfast.continuous.log import open_log
from holdfast.continuous.merged import merged_file
from holdfast.continuous.stored_wal import read_stored_wal
from holdfast.errors import PermanentError, RefusedError
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.snapshot.writer import DatabasePages
from holdfast.formats.wal.alignment import UnprovenError, is_contradicted, split_histories
from holdfast.formats.wal.history import History, replayed_history, require_reach
from holdfast.formats.wal.log import MemberLog
from holdfast.formats.wal.salvage import Base, NothingExactError, salvage
from holdfast.models.backup import SnapshotObject
from holdfast.models.continuous import MergedPoint, RecoveryPoint, RecoveryTarget
from holdfast.models.replay import ReplayBase, ReplayedPoint, ReplayRequest
from holdfast.models.run import BackupRun, BackupState, ErrorInfo
from holdfast.models.salvage import SalvageReport
from holdfast.runs.services import Services


def replay_snapshot(services: Services, state: BackupState, request: ReplayRequest, work_dir: Path) -> BackupState:
    """Replay and upload. That nothing can be built is a result for the restore, and not a failed backup."""
    services.pin_storage(services.clusters.get(state.run.cluster_id))
    refuse_sealed(services, state.run)
    services.writer.abort_uploads(backup_prefix(state.run.cluster_id, state.run.backup_id))
    state = state.model_copy(update={"skipped": "the run only replayed write-ahead logs for a restore"})
    try:
        if request.target:
            return _replay_to_point(services, state, request, request.target, work_dir)
        return _replay(services, state, request, work_dir)
    except PermanentError as error:
        return state.model_copy(update={"refusal": ErrorInfo.of(error)})
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise
        refusal = PermanentError("disk_short", f"{work_dir} has no room for the logs, the base and the result")
        return state.model_copy(update={"refusal": ErrorInfo.of(refusal)})


def _replay(services: Services, state: BackupState, request: ReplayRequest, work_dir: Path) -> BackupState:
    with ExitStack() as stack:
        logs, unused = {}, []
        seen: dict[str, dict[str, Position]] = {node: {} for node in request.logs}
        for node, archive in request.logs.items():
            try:
                logs[node] = read_stored_wal(services.reader, archive, stack, work_dir, seen[node])
            except PermanentError as error:
                unused.append(f"the log of {node}: {error.message}")
        diverged = tuple(node for history in split_histories(logs)[1:] for node in history)
        logs = {node: log for node, log in logs.items() if node not in diverged}
        sightings = {f"{name} on {node}": each for node in logs for name, each in seen[node].items()}
        bases = [
            Base(each.name, each.revision, partial(_open_base, services, each, work_dir), each.is_own, each.restored)
            for each in request.bases
            if each.node not in diverged
        ]
        try:
            salvaged = stack.enter_context(salvage(logs, bases, work_dir, unused=unused, sightings=sightings))
        except NothingExactError as error:
            report = SalvageReport(base="", base_revision=0, revision=0, damaged=error.damaged)
            return state.model_copy(update={"salvage": report, "diverged": diverged, "refusal": ErrorInfo.of(error)})
        report = salvaged.report
        contradicted = tuple(_contradicted(services, request, logs[report.member])) if report.member else ()
        state = state.model_copy(update={"diverged": diverged, "contradicted": contradicted})
        if any(each.is_own and (each.name, each.revision) == (report.base, report.revision) for each in bases):
            return state.model_copy(update={"salvage": report})
        snapshot = _upload(services, state.run, salvaged.pages, work_dir)
    return state.model_copy(update={"salvage": report, "snapshot": snapshot})


def _upload(services: Services, run: BackupRun, pages: DatabasePages, work_dir: Path) -> SnapshotObject:
    with TemporaryFile(dir=work_dir) as file:
        packed, key = PackedDatabase(pages, file), backup_key(run.cluster_id, run.backup_id, SNAPSHOT)
        return transfer_packed(
            packed, services.writer, key, part_bytes=part_size(packed.raw_size), clock=services.clock
        )


def _replay_to_point(
    services: Services, state: BackupState, request: ReplayRequest, target: RecoveryTarget, work_dir: Path
) -> BackupState:
    """Upload the point under the id of a merged backup."""
    ((node, archive),) = request.logs.items()
    with ExitStack() as stack:
        log = read_stored_wal(services.reader, archive, stack, work_dir)
        history, found = _search_bases(services, state.run.cluster_id, request, target, log, stack, work_dir)
        point = _point_of(state.run.cluster_id, request, node, found)
        taken_at = parse_backup_id(point.base)[0]
        # A restore undoes the backups whose ids follow its source's.
        backup = merged_backup_id(max(point.at, taken_at + timedelta(seconds=1)), state.run.run_id)
        run = state.run.model_copy(update={"backup_id": backup})
        refuse_sealed(services, run)
        snapshot = _upload(services, run, history.pages(found.revision), work_dir)
    return state.model_copy(update={"merged": MergedPoint(point=point, backup_id=backup), "snapshot": snapshot})


def _point_of(cluster_id: str, request: ReplayRequest, node: str, found: HistoryPoint) -> RecoveryPoint:
    base = next(each for each in request.bases if each.revision <= found.revision)
    taken_at = parse_backup_id(base.backup)[0]
    return RecoveryPoint(
        cluster_id=cluster_id,
        timeline=timeline_id(taken_at, "start", base.revision),
        revision=found.revision,
        at=found.at or taken_at,
        base=base.backup,
        base_revision=base.revision,
        next_changes=found.next_changes,
        notes=found.notes if found.at else (*found.notes, "The times are unknown, and shown as that of the base."),
        node=node,
        deleted=found.deleted,
    )


def find_replayed_point(
    services: Services, cluster_id: str, request: ReplayRequest, target: RecoveryTarget, work_dir: Path
) -> ReplayedPoint:
    """Find a point as a run would, but store nothing. Raises RefusedError `point_unrecoverable`."""
    ((node, archive),) = request.logs.items()
    with ExitStack() as stack:
        log = read_stored_wal(services.reader, archive, stack, work_dir)
        history, found = _search_bases(services, cluster_id, request, target, log, stack, work_dir)
    onto = next(each.snapshot for each in request.bases if each.revision <= history.first)
    return ReplayedPoint(**dict(_point_of(cluster_id, request, node, found)), log=archive, onto=onto)


@contextmanager
def longest_history(services: Services, request: ReplayRequest, work_dir: Path) -> Iterator[tuple[ReplayBase, History]]:
    """Replay the only log onto the oldest base that it continues. Raises RefusedError `point_unrecoverable`."""
    ((node, archive),) = request.logs.items()
    with ExitStack() as stack:
        log, problem = read_stored_wal(services.reader, archive, stack, work_dir), ""
        for base in reversed(request.bases):
            with ExitStack() as attempt:
                history = _replay_onto(services, base, node, log, attempt, work_dir)
                if isinstance(history, str):
                    problem = history
                elif history.last >= request.bases[0].revision:  # otherwise a newer base gets further
                    yield base, history
                    return
    raise RefusedError("point_unrecoverable", problem)


def _replay_onto(
    services: Services, base: ReplayBase, node: str, log: MemberLog, stack: ExitStack, work_dir: Path
) -> History | str:
    """Return the history since a backup, or why there is none."""
    try:
        require_reach(open_stored(services.reader, base.snapshot), log)  # before the download
        source = stack.enter_context(open_database(services.reader, base.snapshot, work_dir))
        return stack.enter_context(replayed_history(source, log, work_dir))
    except UnprovenError as error:
        return f"the write-ahead log of {node} does not reach back to {base.name}: it {error}"
    except PermanentError as error:
        return f"{base.name} cannot be read: {error.message}"


def _search_bases(
    services: Services,
    cluster_id: str,
    request: ReplayRequest,
    target: RecoveryTarget,
    log: MemberLog,
    stack: ExitStack,
    work_dir: Path,
) -> tuple[History, HistoryPoint]:
    """Replay onto ever older backups until the point is found. Raises RefusedError `point_unrecoverable`."""
    ((node, archive),) = request.logs.items()
    kept, best, miss, problem = stack.enter_context(ExitStack()), None, "", ""
    for base in request.bases:
        with ExitStack() as attempt:
            history = _replay_onto(services, base, node, log, attempt, work_dir)
            if isinstance(history, str):
                problem = problem or history
                continue
            start = parse_backup_id(base.backup)[0]
            found = find_history_point(history, target, cluster_id, start, archive.finished_at)
            if found is None:
                miss, problem = f"{describe_miss(target, history)}, since {base.name}", ""
                continue
            kept.close()
            kept.push(attempt.pop_all())
            best = history, found
            if not found.may_be_late:
                break
    if best is None:
        raise RefusedError("point_unrecoverable", "; ".join(filter(None, (miss, problem))))
    return best


def _contradicted(services: Services, request: ReplayRequest, log: MemberLog) -> Iterator[str]:
    for base in request.bases:
        with suppress(PermanentError):  # the restore reports a backup that it cannot compare
            if base.backup and is_contradicted(open_stored(services.reader, base.snapshot), log):
                yield base.backup


@contextmanager
def _open_base(services: Services, base: ReplayBase, work_dir: Path) -> Iterator[PageSource]:
    """A merged point can be matched with a log only by its last put, so the merge ends at one."""
    point = base.point
    if point is None:
        with open_database(services.reader, base.snapshot, work_dir) as source:
            yield source
        return
    events = open_log(services, point.cluster_id, point.timeline, ()).newest_first(point.base_revision, point.revision)
    revision = next((each.revision for each in events if not each.deleted), point.base_revision)
    with merged_file(services, point.model_copy(update={"revision": revision}), base.snapshot, work_dir) as file:
        yield database_in(file)

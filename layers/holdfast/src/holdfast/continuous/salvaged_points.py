"""Rebuild an earlier state from files alone: a snapshot, its own history, and copies of write-ahead logs.

The manifests that `snapshot salvage` writes for a point:

- They have no owner references or assigned node ports. A retained volume is bound to its claim again.
- Objects that exist at the end of the log are left out, unless you add `--overwrite`. Later changes are unknown to the
  salvage, so use a fresh copy of the log.
- `kubectl apply` merges, so a field that the accident added may stay. The warning `fields_kept` names such fields.
- With `--at` or `--revision`, they cover all later deletions, or with `--next-incident` or `--overwrite` only the next
  incident.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

from holdfast.backup.data_folders import has_log, read_member_logs
from holdfast.backup.inspect import open_file
from holdfast.continuous.clock import LeaseClock
from holdfast.continuous.history_points import HistoryPoint, describe_miss, find_history_point
from holdfast.continuous.incidents import history_incidents
from holdfast.continuous.rules.incidents import Incident
from holdfast.errors import InvalidInputError, RefusedError
from holdfast.formats.snapshot.head import read_head
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.wal.alignment import UnprovenError
from holdfast.formats.wal.history import History, back_to_compaction, replayed_history
from holdfast.formats.wal.log import MemberLog
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.timeline import IncidentReport

_HINT = (
    "Check the name. Pass a snapshot from before that point with --base, and a copy of member/wal that reaches back to "
    "it. Otherwise take the objects from the newest snapshot that has them: holdfast snapshot list FILE"
)


@contextmanager
def salvage_history(
    paths: Sequence[Path], base: Path | None, target: RecoveryTarget, work_dir: Path | None = None
) -> Iterator[tuple[HistoryPoint, History]]:
    """Yield the point, and all the states around it. One file is a snapshot, and all others have logs.

    Raises RefusedError `point_unrecoverable`, InvalidInputError `usage`, or as `salvage_folders`.
    """
    with ExitStack() as stack:
        history = _open_history(paths, base, stack, work_dir)
        point = find_history_point(history, target, "cluster")
        if point is None or point.may_be_late:
            history = stack.enter_context(back_to_compaction(history, work_dir))
            point = find_history_point(history, target, "cluster")
        if point is None:
            raise RefusedError("point_unrecoverable", describe_miss(target, history), hint=_HINT)
        yield point, history


def salvage_incidents(
    paths: Sequence[Path], base: Path | None, command: Callable[[Incident], str], *, limit: int
) -> IncidentReport:
    """List the incidents since the snapshot, or those in its own history if no log continues it."""
    with ExitStack() as stack:
        history, source = _open_history(paths, base, stack, None), "the write-ahead log"
        if not history.count:
            history, source = stack.enter_context(back_to_compaction(history, None)), "the snapshot's own history"
        report = history_incidents(history, LeaseClock(history, None, None), command, limit=limit)
    return report.model_copy(update={"searched": f"{source} {report.searched}"})


def _open_history(paths: Sequence[Path], base: Path | None, stack: ExitStack, work_dir: Path | None) -> History:
    folders = [each for each in paths if each.is_dir() or each.suffix == ".wal" or has_log(each)]
    snapshots = {each for each in (*paths, base) if each and each not in folders}
    if len(snapshots) != 1:
        hint = (
            "Pass the last one from before the point with --base. If there is none, at once: etcdctl snapshot save FILE"
        )
        raise InvalidInputError("usage", f"a point needs exactly one snapshot, not {len(snapshots)}", hint=hint)
    source = stack.enter_context(open_file(snapshots.pop(), work_dir=work_dir)).source
    if read_head(source).is_inexact:
        raise RefusedError("point_unrecoverable", "the snapshot was rescued with --best-effort", hint=_HINT)
    return _replayed(source, read_member_logs(folders, stack, work_dir), stack, work_dir)


def _replayed(base: PageSource, logs: Mapping[str, MemberLog], stack: ExitStack, work_dir: Path | None) -> History:
    """Replay the longest log that continues the snapshot. If none does, the result's `ending` says why."""
    problems = []
    for name, log in sorted(logs.items(), key=lambda each: -max((run.committed for run in each[1].runs), default=0)):
        try:
            return stack.enter_context(replayed_history(base, log, work_dir))
        except UnprovenError as error:
            problems.append(f"the log in {name} {error}")
    return replace(History.of_snapshot(base), ending="; ".join(problems))

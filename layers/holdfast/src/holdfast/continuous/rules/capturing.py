"""The decisions of a capture: whether a timeline continues, and when it needs a backup.

The log breaks at the first capture, a pause, a restore, a loss of data and an upgrade of etcd, or if Kubernetes has
compacted the events; it keeps at least five minutes' worth. It also breaks if 50,000 revisions or 128 MiB are waiting
(`backlog`), because reading them would stall etcd: lower `every`. A log that ends in the future breaks too (`clock`),
because its times can only grow.

A new encryption key also starts a backup, which saves that key. So do about five million events since the last backup.
These backups count as scheduled ones. After three in a day, the next waits for up to four hours, so that they do not
push older backups out of retention.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta

from holdfast.common.naming import due_run_id, parse_backup_id
from holdfast.models.base import is_merged
from holdfast.models.continuous import CaptureState, DueBackup, Overlap, TimelineReason
from holdfast.models.etcd import EtcdHead
from holdfast.models.run import RunRecord
from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP, is_newer

_FIRST_RETRY, _MAX_DOUBLINGS = timedelta(minutes=2), 7
# How many backups in a day start without a pause.
_PROMPT_BACKUPS = 3
# The record of a run that died may say "running" for good.
_RUNS_LAST_AT_MOST = timedelta(hours=2)
# A clock may be stepped back by this much without breaking the log.
_MAX_CLOCK_STEP = timedelta(seconds=30)


def note_clock_correction(state: CaptureState, now: datetime) -> CaptureState | None:
    """Return the state with `corrected_at` on each timeline that ends in the future, or None if that is no news."""
    if (state.corrected_at or state.until) <= now + _MAX_CLOCK_STEP:
        return None
    corrected = {"corrected_at": now.replace(microsecond=0)}  # like the id of the timeline that follows
    ended = tuple(
        head.model_copy(update=corrected) if (head.corrected_at or head.until) > now else head for head in state.ended
    )
    return state.model_copy(update={"serial": state.serial + 1, "ended": ended, "scheduled_at": None, **corrected})


def break_reason(
    state: CaptureState, head: EtcdHead, overlap: Overlap | None, *, compacted: bool, complete: bool
) -> TimelineReason | None:
    """Return why the events that etcd sent do not continue the timeline, or None if they do.

    `overlap` describes the state's revision as etcd has it now. `complete` is false if etcd was too far ahead to read.
    """
    # A restore bumps the revision of its backup, which is behind the log's.
    is_bumped = head.revision - state.revision >= MIN_REVISION_BUMP // 2
    if head.cluster_id != (state.etcd_cluster_id or head.cluster_id) or head.revision < state.revision or is_bumped:
        return "restore"
    # A restore can keep the cluster's id and reuse its revisions. Only their content and the Raft index then differ.
    is_rewritten = complete and not compacted and state.overlap and overlap and _differ(state.overlap, overlap)
    if is_rewritten or has_new_raft_log(state.raft_offset, head):
        return "restore"
    if state.resumed_at:
        return "pause"
    if compacted:
        return "gap"
    return None if complete else "backlog"


def has_new_raft_log(offset: int | None, head: EtcdHead) -> bool:
    """Return whether etcd was restored since `raft_offset` returned `offset`, even if to that very revision.

    Each revision takes at least one Raft entry, so the index never loses ground on the revision. A restore keeps the
    revision, but starts a new Raft log at index 1.
    """
    return offset is not None and head.raft_index_after > 0 and head.raft_index_after - head.revision < offset


def raft_offset(previous: int | None, head: EtcdHead) -> int | None:
    """Return a lower bound for the Raft index minus the revision. Lagging members and concurrent writes lower it."""
    current = head.raft_index_before - head.revision if head.raft_index_before else None
    return max((each for each in (previous, current) if each is not None), default=None)


def _differ(one: Overlap, other: Overlap) -> bool:
    comparable = one.deletions is not None and other.deletions is not None
    return one.puts != other.puts or (comparable and one.deletions != other.deletions)


def is_upgraded(state: CaptureState, head: EtcdHead) -> bool:
    """Return whether etcd's version has changed. A member that has yet to be upgraded does not count."""
    if state.etcd_version in ("", head.version):
        return False
    return head.member_id == state.etcd_member_id or is_newer(head.version, state.etcd_version)


def next_backup(due: DueBackup, runs: Sequence[RunRecord], now: datetime) -> DueBackup | None:
    """Return None once a backup has succeeded, `due` itself to wait, or `due` with a new attempt to start.

    A backup would be refused while another run holds the lease, as a restore does when its etcd comes up. Each failure
    is reported to the operator, so the pause between attempts doubles, up to about four hours.
    """
    if any(_satisfies(run, due) for run in runs):
        return None
    if any(_may_hold_lease(run, now) for run in runs):
        return due
    if due.tried_at and now < due.tried_at + _pause(due.attempts - 1):
        return due
    # Each of these backups pushes an older one out of retention, so a log that keeps breaking has to wait longer too.
    taken = [run.started_at for run in runs if _was_due(run) and now - run.started_at < timedelta(days=1)]
    if len(taken) >= _PROMPT_BACKUPS and now < max(taken) + _pause(len(taken)):
        return due
    return due.model_copy(update={"attempts": due.attempts + 1, "tried_at": now})


def _may_hold_lease(run: RunRecord, now: datetime) -> bool:
    """A plan that waits for approval holds none."""
    return run.status == "running" and run.question is None and now - run.started_at < _RUNS_LAST_AT_MOST


def _pause(doublings: int) -> timedelta:
    return _FIRST_RETRY * (1 << min(doublings, _MAX_DOUBLINGS))


def _was_due(run: RunRecord) -> bool:
    """Return whether a capture started this run, and it succeeded."""
    if run.status != "succeeded" or run.backup_id is None:
        return False
    return run.run_id == due_run_id(run.cluster_id, parse_backup_id(run.backup_id)[0])


def _satisfies(run: RunRecord, due: DueBackup) -> bool:
    """The id's time rules out an older snapshot that was adopted, and the revision a member that was behind."""
    if run.job != "backup" or run.read_again or is_merged(run.backup_id) or run.status != "succeeded":
        return False
    if run.backup_id and parse_backup_id(run.backup_id)[0] < due.since.replace(microsecond=0):
        return False
    figures = run.outcome.figures if run.outcome else None
    return run.started_at >= due.since and (figures is None or figures.revision >= due.revision)

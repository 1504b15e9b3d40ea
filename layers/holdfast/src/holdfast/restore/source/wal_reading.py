"""Read a cluster's past without a continuous log and without a run: replay a member's log on the caller's machine."""

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import gettempdir
from typing import NamedTuple

from holdfast.common.naming import parse_backup_id
from holdfast.continuous.clock import LeaseClock
from holdfast.continuous.replay import find_replayed_point, longest_history
from holdfast.errors import HoldfastError, PermanentError
from holdfast.formats.wal.history import History
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.replay import CopiedLog, CopyLogEvent, ReplayedPoint, ReplayRequest
from holdfast.models.restore import ChangeRequest
from holdfast.restore.source.wal_copy import copy_log
from holdfast.restore.source.wal_point import NO_POINT, needs_wal, point_refusal, prefers_wal, replay_bases
from holdfast.runs.services import Services

type _Sleep = Callable[[float], None]


class MemberHistory(NamedTuple):
    """The writes in a node's log since a backup."""

    node: str
    backup: str
    history: History
    clock: LeaseClock


@contextmanager
def open_member_history(
    services: Services, cluster_id: str, sleep: _Sleep, allow: Collection[str] = ()
) -> Iterator[MemberHistory]:
    """Go back as far as the log reaches. Raises RefusedError `point_unrecoverable`, or as `copy_log`."""
    bases = replay_bases(services, cluster_id, RecoveryTarget(newest=True), allow)
    copied = _request_copy(services, cluster_id, sleep)
    request = ReplayRequest(logs={copied.node: copied.archive}, bases=bases)
    with longest_history(services, request, Path(gettempdir())) as (base, history):
        clock = LeaseClock(history, parse_backup_id(base.backup)[0], copied.archive.finished_at)
        yield MemberHistory(copied.node, base.backup, history, clock)


def find_wal_point(
    services: Services, cluster_id: str, target: RecoveryTarget, sleep: _Sleep, allow: Collection[str] = ()
) -> ReplayedPoint | None:
    """Return the point that a run would find in a member's log, or None if it would use the continuous log."""
    change = ChangeRequest(cluster=cluster_id, target=target)
    if not prefers_wal(services, change):
        return None
    try:
        bases = replay_bases(services, cluster_id, target, allow)
        copied = _request_copy(services, cluster_id, sleep)
        request = ReplayRequest(logs={copied.node: copied.archive}, bases=bases)
        return find_replayed_point(services, cluster_id, request, target, Path(gettempdir()))
    except HoldfastError as error:
        if not needs_wal(services, change):
            return None
        if error.code in NO_POINT and not error.hint:
            raise point_refusal(services, cluster_id, target, error.message) from error
        raise


def _request_copy(services: Services, cluster_id: str, sleep: _Sleep) -> CopiedLog:
    """The stack's function makes the copy, so that the caller needs no access to the nodes."""
    function = services.copy_log_function
    if function is None:
        return copy_log(services, cluster_id, sleep)
    try:
        return CopiedLog.model_validate_json(function.call(CopyLogEvent(cluster=cluster_id).model_dump_json()))
    except PermanentError as error:
        if error.code != "functions_refused":
            raise
        hint = "Check that you have ObjectReaderPolicy, and that the stack is as new as this command: holdfast doctor"
        raise PermanentError(error.code, error.message, hint=hint) from error

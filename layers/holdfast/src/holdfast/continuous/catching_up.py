"""Bring a cluster's log up to the present, for whatever reads its end.

A data folder captures at once. On AWS, only the scheduled function may capture, so the caller has to wait for it.
"""

from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial

from holdfast.common.times import format_time
from holdfast.continuous.log import read_state
from holdfast.continuous.rules.merges import is_capture_overdue, needs_capture
from holdfast.errors import HoldfastError, none_on
from holdfast.models.continuous import CaptureState, RecoveryTarget
from holdfast.runs.data_folder import capturing
from holdfast.runs.services import Services

CAPTURE_POLL_S = 3


def catch_up(services: Services, cluster_id: str, target: RecoveryTarget, requested_at: datetime) -> bool:
    """Capture if the target needs it, and return False if the caller should wait for the next capture instead."""
    spec = none_on("cluster_unknown", partial(services.clusters.get, cluster_id))
    if spec is None or spec.continuous is None or spec.continuous.paused or capturing(services) == "idle":
        return True
    state = read_state(services, cluster_id)[0]
    if state is None or not needs_capture(target, state, requested_at):
        return True
    is_overdue = is_capture_overdue(state, spec.continuous.interval, services.clock())
    if services.folder:
        if not (is_overdue and state.error_code):  # a dead cluster would only time out again
            capture_now(services, cluster_id)
        return True
    return is_overdue or (target.newest and bool(state.error_code))


def catch_up_without_waiting(services: Services, cluster_id: str) -> None:
    catch_up(services, cluster_id, RecoveryTarget(newest=True), services.clock())


def unseen_notes(services: Services, cluster_id: str, asked_at: datetime, subject: str) -> tuple[str, ...]:
    """Return a note if the log ends before the time at which the user asked."""
    state = read_state(services, cluster_id)[0]
    if state is None or state.until >= asked_at:
        return ()
    return (f"{subject} after {format_time(state.until, UTC)} are unknown until the next capture.",)


def await_capture(services: Services, cluster_id: str, target: RecoveryTarget, sleep: Callable[[float], None]) -> None:
    requested_at = services.clock()
    while not catch_up(services, cluster_id, target, requested_at):
        sleep(CAPTURE_POLL_S)


def capture_now(services: Services, cluster_id: str) -> CaptureState | None:
    """Return None if it fails. The log's state then has the error, which `holdfast status` shows."""
    from holdfast.continuous.capture import capture_once  # a function on AWS need not load it

    try:
        return capture_once(services, cluster_id, start_backup=False)
    except HoldfastError:
        return None

"""Polling intervals for steps that run on nodes.

Each poll costs a connection, function time and events in the Step Functions execution history, which is limited. The
interval therefore grows: it is an eighth of the elapsed time, and at least a second. The end of a step is noticed at
most one interval late. After many polls, the interval grows faster.
"""

from holdfast.models.run import Pending

MIN_WAIT_S, MAX_WAIT_S = 1, 60
PROGRESS_POLL_S = 30
# The longest wait between polls in a restore, so that an unresponsive node is reported within half a minute.
MAX_RESTORE_WAIT_S = 10
# How fast an idle node saves, hashes, compresses and uploads a snapshot, all stages combined.
BYTES_PER_S = 100_000_000
# After this many polls, each wait is half the elapsed time. A six-hour phase with 40 steps of nine minutes each then
# stays below the 25,000 history events that Step Functions allows.
BACKOFF_AFTER_POLLS = 250


def first_wait(expected_bytes: int) -> int:
    """Return the seconds until the first poll of a step that processes this many bytes."""
    return _bounded(expected_bytes / BYTES_PER_S)


def next_wait(elapsed_s: float, *, reports_progress: bool = False, polls: int = 0) -> int:
    """Return the seconds until the next poll.

    `reports_progress` means that the step reports progress, which a user may be watching. `polls` is the number of
    polls in this execution so far.
    """
    wait = _bounded(elapsed_s / (8 if polls < BACKOFF_AFTER_POLLS else 2))
    return min(wait, PROGRESS_POLL_S) if reports_progress else wait


def wait_in_restore(elapsed_s: float, polls: int = 0) -> int:
    """Return the capped wait for a restore step. After many polls, the cap is 50% higher, to save history events."""
    cap = MAX_RESTORE_WAIT_S if polls < BACKOFF_AFTER_POLLS else MAX_RESTORE_WAIT_S * 3 // 2
    return min(next_wait(elapsed_s, polls=polls), cap)


def wait_for_save(upload: Pending, *, has_just_started: bool) -> int:
    """Return the seconds until the next poll of an upload that delays a restore.

    A small one is polled at once, because that poll waits on the node for its end. Through Systems Manager, whose
    steps have a handle, it would come too early.
    """
    is_direct = not any(step.handle for step in upload.steps)
    return 0 if has_just_started and is_direct and upload.wait_s == MIN_WAIT_S else upload.wait_s


def _bounded(seconds: float) -> int:
    return max(MIN_WAIT_S, min(MAX_WAIT_S, round(seconds)))

"""Polling intervals for steps that run on nodes.

Each poll costs a connection, function time and events in the Step Functions execution history, which is limited. The
interval therefore grows: it is an eighth of the elapsed time, and at least a second. The end of a step is noticed at
most one interval late. After many polls, the interval grows faster.
"""

SHORTEST_S, LONGEST_S = 1, 60
PROGRESS_POLL_S = 30
# The longest wait between polls in a restore, so that an unresponsive node is reported within half a minute.
RESTORING_S = 10
# How fast an idle node saves, hashes, compresses and uploads a snapshot, all stages combined.
BYTES_PER_S = 100_000_000
# After this many polls, each wait is half the elapsed time. A six-hour phase with 40 steps of nine minutes each then
# stays below the 25,000 history events that Step Functions allows.
MANY_POLLS = 250


def first_wait(expected_bytes: int) -> int:
    """Return the seconds until the first poll of a step that processes this many bytes."""
    return _bounded(expected_bytes / BYTES_PER_S)


def next_wait(elapsed_s: float, *, speaks: bool = False, looks: int = 0) -> int:
    """Return the seconds until the next poll.

    `speaks` means that the step reports progress, which a user may be watching. `looks` is the number of polls in this
    execution so far.
    """
    wait = _bounded(elapsed_s / (8 if looks < MANY_POLLS else 2))
    return min(wait, PROGRESS_POLL_S) if speaks else wait


def wait_in_restore(elapsed_s: float, looks: int = 0) -> int:
    """Return the capped wait for a restore step. After many polls, the cap is 50% higher, to save history events."""
    cap = RESTORING_S if looks < MANY_POLLS else RESTORING_S * 3 // 2
    return min(next_wait(elapsed_s, looks=looks), cap)


def _bounded(seconds: float) -> int:
    return max(SHORTEST_S, min(LONGEST_S, round(seconds)))

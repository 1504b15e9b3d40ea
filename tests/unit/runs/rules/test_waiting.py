"""Long steps are polled rarely, but their end is still noticed promptly."""

from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from holdfast.models.run import Pending
from holdfast.runs.nodes.node_steps import new_step
from holdfast.runs.rules.waiting import (
    BACKOFF_AFTER_POLLS,
    MAX_WAIT_S,
    MIN_WAIT_S,
    PROGRESS_POLL_S,
    first_wait,
    next_wait,
    wait_for_save,
    wait_in_restore,
)


def polls(duration: float, expected_bytes: int = 0) -> tuple[int, float]:
    """Return the number of polls for a step of this duration, and how late its end is noticed."""
    elapsed, count = float(first_wait(expected_bytes)), 1
    while elapsed < duration:
        elapsed += next_wait(elapsed)
        count += 1
    return count, elapsed - duration


@given(st.floats(min_value=0, max_value=6600))
def test_end_is_noticed_within_an_eighth_of_the_duration(duration: float) -> None:
    _, late = polls(duration)
    assert late <= duration / 8 + MIN_WAIT_S
    assert late <= MAX_WAIT_S


@pytest.mark.parametrize(("duration", "most"), [(10, 10), (100, 30), (1_000, 52), (6_600, 146)])
def test_number_of_polls_is_small(duration: int, most: int) -> None:
    assert polls(duration)[0] <= most


def test_step_that_reports_progress_is_polled_more_often() -> None:
    assert [next_wait(elapsed, reports_progress=True) for elapsed in (0, 40, 400, 6_000)] == [
        MIN_WAIT_S,
        5,
        PROGRESS_POLL_S,
        PROGRESS_POLL_S,
    ]


def test_waits_grow_after_many_polls() -> None:
    assert [
        next_wait(80, polls=polls)
        for polls in (0, BACKOFF_AFTER_POLLS - 1, BACKOFF_AFTER_POLLS, 9 * BACKOFF_AFTER_POLLS)
    ] == [10, 10, 40, 40]


def test_restore_polls_often_and_stays_within_the_history_limit() -> None:
    """A phase lasts at most six hours, and each poll uses nine of the 25,000 events that Step Functions allows."""
    elapsed, count, step_s = 0.0, 0, 540
    while elapsed < 6 * 3600:
        wait = wait_in_restore(elapsed % step_s, count)
        assert MIN_WAIT_S <= wait <= 15
        elapsed, count = elapsed + wait, count + 1
    assert count * 9 < 25_000 * 0.8


def test_first_poll_depends_on_the_expected_size() -> None:
    assert first_wait(400_000_000) == 4
    assert first_wait(0) == MIN_WAIT_S
    assert first_wait(10**12) == MAX_WAIT_S


@pytest.mark.parametrize(
    ("expected_bytes", "handle", "has_just_started", "wait_s"),
    [(10**7, "", True, 0), (10**7, "", False, 1), (10**7, "command", True, 1), (10**9, "", True, 10)],
)
def test_a_restore_polls_a_small_upload_at_once_but_only_once(
    expected_bytes: int, handle: str, has_just_started: bool, wait_s: int
) -> None:
    now = datetime(2026, 1, 1, tzinfo=UTC)
    step = new_step("n1", "run", "Snapshot", "snapshot", now).model_copy(update={"handle": handle})
    upload = Pending(stage="snapshot", wait_s=first_wait(expected_bytes), since=now, steps=(step,))
    assert wait_for_save(upload, has_just_started=has_just_started) == wait_s

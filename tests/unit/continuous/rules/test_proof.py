"""When the log is compared with a backup, from which base, and how long its end has been unsigned."""

from datetime import timedelta

import pytest

from builders.listed_logs import CLUSTER, ListedTimeline, minute
from builders.restore_shapes import Shape, backup
from holdfast.continuous.rules.heads import old_heads
from holdfast.continuous.rules.proof import find_base, has_reached, survey_log, wait_for_capture
from holdfast.continuous.rules.ranges import build_timeline
from holdfast.models.continuous import LogFile, Timeline, TimelineHead

A, B = ListedTimeline(), ListedTimeline(20, "gap", 500)


@pytest.mark.parametrize(("at", "further", "expected"), [(0, 5, False), (1, 0, True), (2, -1, False), (3, -1, True)])
def test_the_comparison_waits_for_a_capture_that_has_the_snapshot_or_followed_it(
    at: int, further: int, expected: bool
) -> None:
    manifest = backup(Shape()).manifest
    snapshot = manifest.snapshot.model_copy(update={"started_at": minute(1), "finished_at": minute(2)})
    manifest = manifest.model_copy(update={"snapshot": snapshot})
    assert has_reached(A.state(at, revision=manifest.database.revision + further), manifest) == expected
    assert not has_reached(None, manifest)


@pytest.mark.parametrize(
    ("captured", "now", "seconds"),
    [
        pytest.param(10, 10, 70, id="one interval, and the time that a capture takes"),
        pytest.param(9, 10, 10, id="it is due"),
        pytest.param(12, 12, 20, id="two captures have not reached the snapshot"),
        pytest.param(13, 13, 0, id="the time is up"),
        pytest.param(4, 10, 0, id="captures have stopped"),
        pytest.param(None, 10, 0, id="they never began"),
    ],
)
def test_the_comparison_waits_for_at_most_two_captures(captured: int | None, now: int, seconds: int) -> None:
    capture = A.state(captured) if captured else None
    assert wait_for_capture(capture, timedelta(minutes=1), minute(10), minute(now)) == seconds


def test_a_backup_is_compared_with_the_previous_one_even_without_writes_between_them() -> None:
    idle = A.base(5).model_copy(update={"revision": A.revision(4)})
    timeline = build_timeline(CLUSTER, [A.file("rollup", 0, 10)], [A.base(2), A.base(4), idle])
    assert find_base(timeline, idle.backup_id) == (A.id, A.base(4))
    assert find_base(timeline, A.base(2).backup_id) == (A.id, None)


ROLLUPS = [A.file("rollup", 0, 2), A.file("rollup", 2, 4)]


@pytest.mark.parametrize(
    ("files", "since"),
    [
        pytest.param([*ROLLUPS, A.file("segment", 3, 4)], None, id="a replaced segment"),
        pytest.param([*ROLLUPS, A.file("segment", 5, 5)], None, id="an idle capture"),
        pytest.param([*ROLLUPS, A.file("segment", 4, 5), A.file("segment", 5, 6)], 5, id="two captures"),
        pytest.param([A.file("segment", 4, 5), B.file("segment", 20, 21)], 21, id="an earlier timeline's end"),
    ],
)
def test_only_the_newest_timelines_writes_await_a_signature(files: list[LogFile], since: int | None) -> None:
    assert survey_log(Timeline(cluster_id=CLUSTER), files, minute(60)).unsigned_since == (since and minute(since))


@pytest.mark.parametrize(("until", "ended"), [(10, 20), (20, 10), (20, None)])
def test_a_head_stays_for_two_days_after_the_later_of_its_dates(until: int, ended: int | None) -> None:
    ended_at = minute(ended) if ended else None
    head = TimelineHead(timeline=A.id, revision=200, chain="0" * 64, until=minute(until), ended_at=ended_at)
    state, two_days = B.state(30, ended=(head,)), 2 * 24 * 60
    assert [old_heads(state, minute(two_days + at)) for at in (19, 20)] == [[], [head]]

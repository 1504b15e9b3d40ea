"""Retention of the log, judged by a model that knows only sets of revisions and the times of their captures."""

import random
from dataclasses import dataclass, field
from datetime import datetime, timedelta

import pytest

from builders.history import HISTORY_START, entry
from builders.listed_logs import ListedTimeline, minute, stored_log
from holdfast.common.log_keys import damage_key, log_key, parse_log_key, timeline_id
from holdfast.continuous.rules.ranges import build_timeline
from holdfast.continuous.rules.retention import leftovers, log_cutoff, next_trim, retain_log
from holdfast.models.continuous import LogBase, LogFile, LogFileKind
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast.models.timeline_record import LogTrim

KEEP = timedelta(hours=30)
HOUR = timedelta(hours=1)

type Point = tuple[str, int]


@dataclass
class History:
    """A cluster that writes three revisions an hour. `bases` maps each backup to the timeline that it belongs to."""

    now: datetime = HISTORY_START
    revision: int = 100
    timeline: str = timeline_id(HISTORY_START, "start", 100)
    files: list[LogFile] = field(default_factory=list)
    bases: dict[LogBase, str] = field(default_factory=dict)
    written_at: dict[Point, datetime] = field(default_factory=dict)

    def store(self, kind: LogFileKind, after: int, last: int) -> None:
        file = parse_log_key(log_key("prod", self.timeline, kind, after, last, self.now), 1)
        assert file is not None
        self.files.append(file)

    def live_an_hour(self, rng: random.Random) -> None:
        after, fate = self.revision, rng.random()
        if fate < 0.03:  # a gap, or a restore that reuses revisions
            after = max(1, after + rng.randint(-20, 20))
            self.timeline = timeline_id(self.now + timedelta(minutes=1), "gap", after)
        if rng.random() < 0.4:
            taken_at = self.now + timedelta(minutes=30)
            base = LogBase(backup_id=entry(taken_at).backup_id, revision=after + 2, taken_at=taken_at)
            self.bases[base] = self.timeline
        self.written_at |= {(self.timeline, after + number): self.now + number * HOUR / 4 for number in (1, 2, 3)}
        self.now, self.revision = self.now + HOUR, after + 3
        if fate < 0.98:  # otherwise the file is lost
            self.store("rollup", after, self.revision)
        if 0.5 < fate < 0.52:
            self.store("mismatch", max(after - 6, 0), self.revision)

    def recoverable(self) -> set[Point]:
        """A point needs a base of its timeline, and every revision from there on."""

        def revisions(kind: str) -> set[Point]:
            chosen = [file for file in self.files if file.kind == kind]
            return {(file.timeline, number) for file in chosen for number in range(file.after + 1, file.last + 1)}

        usable, points = revisions("rollup") - revisions("mismatch"), set()
        for base, timeline in self.bases.items():
            revision = base.revision
            while (timeline, revision) in usable and (timeline, revision) not in points:
                points.add((timeline, revision))
                revision += 1
        return points


@pytest.mark.parametrize("seed", range(8))
def test_every_point_in_the_window_stays_recoverable_and_the_rest_expires(seed: int) -> None:
    rng, history = random.Random(seed), History()
    for _ in range(200):
        history.live_an_hour(rng)
        if rng.random() < 0.5:
            continue
        before, cutoff = history.recoverable(), history.now - KEEP
        ranges = build_timeline("prod", history.files, list(history.bases)).ranges
        plan = retain_log(history.files, ranges, cutoff)
        # The other rules keep next to nothing, and a removal may stop at any file.
        history.bases = {base: line for base, line in history.bases.items() if base.backup_id in plan.bases}
        removed = plan.expired if rng.random() < 0.7 else plan.expired[: rng.randint(0, len(plan.expired))]
        oldest = min((file.until for file in history.files if file not in plan.expired), default=cutoff)
        history.files = [file for file in history.files if file not in removed]
        after = history.recoverable()
        assert {point for point in before if history.written_at[point] >= cutoff} <= after <= before
        assert len(plan.bases) <= KEEP / (6 * HOUR) + 2 * len(ranges)
        assert oldest >= cutoff - 24 * HOUR or any(file.kind == "mismatch" for file in history.files)


def test_a_base_that_failed_its_drill_replaces_no_older_one() -> None:
    history, rng = History(), random.Random(1)
    while len(history.bases) < 2:
        history.live_an_hour(rng)
    older, newer = history.bases
    ranges = build_timeline("prod", history.files, [older, newer]).ranges
    assert list(retain_log(history.files, ranges, history.now).bases) == [newer.backup_id]
    assert list(retain_log(history.files, ranges, history.now, {newer.backup_id}).bases) == [older.backup_id]


A, B = ListedTimeline(), ListedTimeline(20, "gap", 100)


@pytest.mark.parametrize(("now", "expected"), [(600, 240), (200, 140)])
def test_the_window_ends_at_the_newest_backup_but_never_in_the_future(now: int, expected: int) -> None:
    spec = ContinuousSpec(keep="1h")
    assert log_cutoff([entry(minute(300))], spec, minute(now), 1) == minute(expected)
    assert log_cutoff([], spec, minute(now), 1) is None


def test_the_file_that_ends_with_the_first_base_stays() -> None:
    files = [A.file("segment", at, at + 1) for at in range(10)]
    plan = retain_log(files, build_timeline("prod", files, [A.base(2), A.base(4)]).ranges, minute(6))
    assert (list(plan.bases), list(plan.expired)) == ([A.base(4).backup_id], files[:3])


@pytest.mark.parametrize(
    ("others", "stays"),
    [
        pytest.param([A.file("rollup", 0, 3), A.file("rollup", 5, 6)], True, id="one of its revisions is left"),
        pytest.param([A.file("rollup", 0, 2), A.file("rollup", 4, 6)], False, id="only its neighbours"),
        pytest.param([B.file("rollup", 20, 26)], False, id="the same revisions of another timeline"),
    ],
)
def test_a_marker_outlives_the_revisions_that_it_marks(others: list[LogFile], stays: bool) -> None:
    marker = A.file("mismatch", 2, 4)
    assert set(retain_log([marker, *others], (), minute(60)).expired) == {*others, *([] if stays else [marker])}


def test_only_damaged_files_and_their_marks_are_leftovers() -> None:
    _, damaged = keys = A.segments(0, 2)
    listing = stored_log([*keys, damage_key(damaged)], ()).listing
    assert [file.key for file in leftovers(listing)] == [damaged, damage_key(damaged)]


def trim(until: int, **revisions: int) -> LogTrim:
    lines = {"a": A, "b": B, "gone": ListedTimeline(-60)}
    return LogTrim(until=minute(until), revisions={lines[name].id: last for name, last in revisions.items()})


@pytest.mark.parametrize(
    ("previous", "cutoff", "expected"),
    [
        pytest.param(None, 0, None, id="nothing is old enough"),
        pytest.param(None, 5, trim(5, a=120), id="the first"),
        pytest.param(trim(4, a=110, b=7, gone=9), 5, trim(5, a=120, b=7), id="it moves on"),
        pytest.param(trim(8, a=150), 5, None, id="a longer window brings nothing back"),
        pytest.param(trim(900, a=150), 5, trim(5, a=150), id="a wrong clock wrote it"),
    ],
)
def test_the_note_on_trimmed_files_never_moves_back(
    previous: LogTrim | None, cutoff: int, expected: LogTrim | None
) -> None:
    expired = [A.file("segment", 1, 2), A.file("segment", 0, 1), A.file("mismatch", 0, 4)]
    assert next_trim(previous, [*expired, B.file("segment", 20, 21)], expired, minute(cutoff), minute(60)) == expected

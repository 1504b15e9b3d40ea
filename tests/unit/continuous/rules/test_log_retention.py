"""Retention of the log, judged by a model that knows only sets of revisions and the times of their captures."""

import random
from dataclasses import dataclass, field
from datetime import datetime, timedelta

import pytest

from builders.history import HISTORY_START, entry
from holdfast.common.log_keys import log_key, parse_log_key, timeline_id
from holdfast.continuous.rules.ranges import build_timeline
from holdfast.continuous.rules.retention import retain_log
from holdfast.models.continuous import LogBase, LogFile, LogFileKind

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

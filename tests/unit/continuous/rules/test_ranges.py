"""Which revisions a log's files hold, which files to read, and which backups they continue."""

from datetime import timedelta

import pytest

from builders.history import entry
from builders.listed_logs import CLUSTER, ListedTimeline, minute, periods
from holdfast.common.naming import MANIFEST, backup_key
from holdfast.continuous.rules.ranges import build_timeline, covering_files, without_damage, without_misdated
from holdfast.models.continuous import LogFile

A = ListedTimeline()


def segments(line: ListedTimeline, *minutes: int) -> list[LogFile]:
    return [line.file("segment", at, at + 1) for at in minutes]


def test_a_gap_has_the_reason_of_the_first_break_since_the_last_range() -> None:
    without_base, last = ListedTimeline(10, "upgrade", 300), ListedTimeline(20, "gap", 500)
    files = [*segments(A, 0, 1, 3, 4, 6, 7), *segments(without_base, 10), *segments(last, 20, 21, 23)]
    timeline = build_timeline(CLUSTER, files, [A.base(1), A.base(4), A.base(7), last.base(21)])
    assert periods(timeline) == "1-2, 2-4 missing, 4-5, 5-7 missing, 7-8, 8-21 upgrade, 21-22, 22- missing"


@pytest.mark.parametrize(
    ("marked", "expected"),
    [
        ([(4, 6)], "2-4, 4-6 mismatch, 6-10"),
        ([(0, 2)], "2-10"),
        ([(10, 12)], "2-10"),
        ([(2, 4), (6, 8)], "2-2, 2-4 mismatch, 4-6, 6-8 mismatch, 8-10"),
    ],
)
def test_a_marker_cuts_out_exactly_its_revisions(marked: list[tuple[int, int]], expected: str) -> None:
    files = [*segments(A, *range(10)), *(A.file("mismatch", *each) for each in marked)]
    assert periods(build_timeline(CLUSTER, files, [A.base(at) for at in (2, 4, 6, 8)])) == expected


def test_a_marker_counts_although_an_earlier_one_has_outlived_its_files() -> None:
    files = [*segments(A, *range(3, 10)), A.file("mismatch", 0, 2), A.file("mismatch", 6, 8)]
    assert periods(build_timeline(CLUSTER, files, [A.base(4), A.base(8)])) == "4-6, 6-8 mismatch, 8-10"


def test_a_marker_in_the_middle_of_a_rollup_leaves_the_points_up_to_its_base() -> None:
    files = [A.file("rollup", 0, 10), A.file("mismatch", 4, 6)]
    assert periods(build_timeline(CLUSTER, files, [A.base(2), A.base(4), A.base(6)])) == "2-4, 4-6 mismatch, 6-10"


def test_after_a_marker_an_earlier_backup_is_no_base_whatever_its_revision() -> None:
    other_history = A.base(7).model_copy(update={"taken_at": minute(5)})
    files = [A.file("rollup", 0, 10), A.file("mismatch", 0, 6)]
    assert build_timeline(CLUSTER, files, [other_history]).ranges == ()


def test_damage_that_a_proof_found_is_cut_out_up_to_that_backup() -> None:
    files = segments(A, 0, 1, 2, 3, 4, 5, 7, 8)
    timeline = build_timeline(CLUSTER, files, [A.base(at) for at in (1, 2, 4, 8)])
    assert periods(without_damage(timeline, files, [A.base(4).backup_id])) == "1-2, 2-4 damaged, 4-6, 6-8 missing, 8-9"


def test_a_merge_reads_the_longest_rollup_and_otherwise_the_latest_capture() -> None:
    short, long = A.file("rollup", 0, 1).model_copy(update={"until": minute(9)}), A.file("rollup", 0, 2)
    dead, latest = A.file("segment", 2, 4), A.file("segment", 2, 3).model_copy(update={"until": minute(5)})
    files = [A.file("segment", 0, 3), short, long, dead, latest]
    assert [file for file, _, _ in covering_files(files, A.revision(0), A.revision(3))] == [long, latest]


@pytest.mark.parametrize(("store_lag", "expected"), [(0, [0, 2]), (2000, [0, 2]), (-2000, [0, 1, 2])])
def test_a_backup_that_is_dated_ahead_of_the_others_is_no_base(store_lag: int, expected: list[int]) -> None:
    entries = [entry(minute(at)) for at in (0, 1000, 20)]
    uploads = {
        backup_key(CLUSTER, each.backup_id, MANIFEST): minute(10 * index) - timedelta(minutes=store_lag)
        for index, each in enumerate(entries)
    }
    assert without_misdated(entries, uploads) == [entries[index] for index in expected]


def test_the_first_backup_does_not_set_the_stores_clock() -> None:
    entries = [entry(minute(at)) for at in (1000, 10)]
    uploads = {backup_key(CLUSTER, each.backup_id, MANIFEST): minute(10 * index) for index, each in enumerate(entries)}
    assert without_misdated(entries, uploads) == entries[1:]

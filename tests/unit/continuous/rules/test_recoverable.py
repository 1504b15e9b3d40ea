"""Which periods a log can recover, and why it cannot recover the others. A period is written as "START-END REASON"."""

from dataclasses import replace
from typing import Any

import pytest

from builders import listings
from builders.listed_logs import CLUSTER, ListedTimeline, minute, periods, stored_log
from holdfast.catalogue.rules.assessment import assess_backups
from holdfast.common.log_keys import damage_key
from holdfast.continuous.rules.recoverable import (
    StoredLog,
    assessments_at_first_backup,
    find_recoverable,
    restored_timelines,
)
from holdfast.continuous.rules.unsigned_end import find_unsigned_end
from holdfast.models.continuous import LogGap
from holdfast.models.log_status import LogProof, LogSurvey
from holdfast.models.timeline_record import LogTrim

A = ListedTimeline()
AFTER_GAP, AFTER_RESTORE = ListedTimeline(20, "gap", 500), ListedTimeline(20, "restore", 10**9)
WHOLE = A.segments(0, 10)
HOLED = A.segments(0, 4) + A.segments(5, 10)


def log(keys: list[str], *bases: int, **fields: Any) -> StoredLog:
    """Return a log that has been recoverable since minute 2, and was last captured at minute 10."""
    usual = {"state": A.state(10), "records": [A.record(2)]}
    return stored_log(keys, [A.base(at) for at in bases], **usual | fields)


def continued(first: StoredLog, line: ListedTimeline, *bases: int, **fields: Any) -> StoredLog:
    """Add a timeline that has been captured up to minute 30."""
    keys = [*first.listing.stored_at, *line.segments(line.start, 30)]
    usual = {"state": line.state(30), "records": first.records}
    return stored_log(keys, [*first.bases, *map(line.base, bases)], **usual | fields)


def proof(at: int, result: str = "damaged", **fields: Any) -> LogProof:
    base = A.base(at).model_dump(exclude={"finished_at"})
    return LogProof.model_validate({"cluster_id": CLUSTER, "result": result} | base | fields)


def trim(until: int, removed: int) -> LogTrim:
    return LogTrim(until=minute(until), revisions={A.id: A.revision(removed)})


ONE_TIMELINE = {
    "intact": (log(WHOLE, 2, 6), "2-10"),
    "not recorded yet": (log(WHOLE, 2, records=()), "2-10"),
    "no backup yet": (log(WHOLE, records=()), ""),
    "paused": (log(WHOLE, 2, state=A.state(10, resumed_at=minute(50))), "2-10, 10- pause"),
    "a file is gone": (log(HOLED, 2, 7), "2-4, 4-7 missing, 7-10"),
    "and no backup has followed": (log(HOLED, 2), "2-4, 4- missing"),
    "a file is damaged": (log([*WHOLE, damage_key(WHOLE[4])], 2, 7), "2-4, 4-7 damaged, 7-10"),
    "of two holes, the last counts": (log([*WHOLE[:6], *WHOLE[7:], damage_key(WHOLE[3])], 2), "2-3, 3- missing"),
    "the last files are gone": (log(WHOLE[:8], 2), "2-8, 8- missing"),
    "the last file is damaged": (log([*WHOLE, damage_key(WHOLE[9])], 2), "2-9, 9- damaged"),
    "an idle capture is gone": (log(WHOLE, 2, state=A.state(10, until=minute(12))), "2-10, 10- missing"),
    "an idle capture is damaged": (log([*WHOLE, damage_key(A.idle_segment(10, 12))], 2), "2-10, 10- damaged"),
    "the first files are gone": (log(WHOLE[4:], 2, 6), "2-6 missing, 6-10"),
    "before they were recorded": (log(WHOLE[4:], 2, 6, records=()), "0-6 missing, 6-10"),
    "all files are gone": (log([], 2), "2- missing"),
    "the first base is gone": (log(WHOLE, 6), "2-6 no_base, 6-10"),
    "it was damaged before it was recorded": (
        log(WHOLE, 6, records=(), damaged_backups=[minute(2)]),
        "2-6 no_base, 6-10",
    ),
    "all bases are gone": (log(WHOLE), "2- no_base"),
    "only the record is left": (log([], 2, state=None), "2- missing"),
    "the capture that reached the base is gone": (log(WHOLE, records=[A.record(11)]), "10- missing"),
    "the base is damaged, and ended after the last capture": (
        log(WHOLE, records=[A.record(11)], damaged_backups=[minute(9)]),
        "10- no_base",
    ),
    "the log contradicts a backup": (log([*WHOLE, A.key("mismatch", 2, 6)], 2, 6), "2-2, 2-6 mismatch, 6-10"),
    "a proof found damage somewhere": (log(WHOLE, 2, 6, proofs=[proof(6)]), "2-2, 2-6 damaged, 6-10"),
    "the file that it blamed was stored again": (log(WHOLE, 2, 6, proofs=[proof(6, damaged_files=["key"])]), "2-10"),
    "a proof passed": (log(WHOLE, 2, 6, proofs=[proof(6, "proved")]), "2-10"),
    "retention has trimmed it": (log(WHOLE[4:], 5, trim=trim(7, 4)), "5-10"),
    "and its base is gone": (log(WHOLE[4:], 9, trim=trim(7, 4)), "7-9 no_base, 9-10"),
    "the clock was set back": (log(WHOLE, 2, 8, state=A.state(10, corrected_at=minute(6))), "2-6"),
    "to before its base": (log(WHOLE, 2, state=A.state(10, corrected_at=minute(1))), ""),
    "the record outlives the clock's correction": (
        log(WHOLE, 2, 8, state=None, records=[A.record(2).model_copy(update={"corrected_at": minute(6)})]),
        "2-6",
    ),
    "the log has overtaken a stray timeline": (
        log([*WHOLE, ListedTimeline(5, "gap").idle_segment(5, 5)], 2, state=None),
        "2-10",
    ),
    "a slow capture left a stray timeline": (log([*WHOLE, AFTER_GAP.idle_segment(20, 20)], 2), "2-10"),
}
ENDED = [A.record(2, end=(10, "gap"))]
BRIEF_RESTORE = ListedTimeline(12, "restore", 200)
TWO_TIMELINES = {
    "a gap": (continued(log(WHOLE, 2), AFTER_GAP, 22), "2-10, 10-22 gap, 22-30"),
    "a timeline without a backup, a head or a record": (
        continued(log(WHOLE, 2), AFTER_GAP, state=None),
        "2-10, 10- gap",
    ),
    "no backup since": (continued(log(WHOLE, 2), AFTER_GAP), "2-10, 10- gap"),
    "a restore": (continued(log(WHOLE, 2), AFTER_RESTORE, 22), "2-10, 10-22 restore, 22-30"),
    "that was a wipe": (
        continued(
            log(WHOLE, 2, records=[A.record(2, (10, "restore"))]), AFTER_RESTORE, 22, after_data_loss=[AFTER_RESTORE.id]
        ),
        "2-10, 10-22 data_loss, 22-30",
    ),
    "a restore outweighs a gap": (
        continued(log([*WHOLE, *BRIEF_RESTORE.segments(12, 14)], 2), AFTER_GAP, 22),
        "2-10, 10-22 restore, 22-30",
    ),
    "a wipe outweighs a restore": (
        continued(
            log([*WHOLE, *BRIEF_RESTORE.segments(12, 14)], 2), AFTER_RESTORE, 22, after_data_loss=[BRIEF_RESTORE.id]
        ),
        "2-10, 10-22 data_loss, 22-30",
    ),
    "damage in the second one leaves the first one whole": (
        continued(log([*WHOLE, damage_key(AFTER_GAP.key("segment", 24, 25))], 2), AFTER_GAP, 22),
        "2-10, 10-22 gap, 22-24, 24- damaged",
    ),
    "the recorded reason stays": (
        continued(log(WHOLE, 2, records=[A.record(2, (10, "upgrade"))]), AFTER_GAP, 22),
        "2-10, 10-22 upgrade, 22-30",
    ),
    "unless the timeline went on": (
        continued(log(WHOLE, 2, records=[A.record(2, (8, "upgrade"))]), AFTER_GAP, 22),
        "2-10, 10-22 gap, 22-30",
    ),
    "the first one's end is gone": (
        continued(log(WHOLE[:8], 2, records=ENDED), AFTER_GAP, 22),
        "2-8, 8-10 missing, 10-22 gap, 22-30",
    ),
    "the first one is gone": (continued(log([], 2, records=ENDED), AFTER_GAP, 22), "2-10 missing, 10-22 gap, 22-30"),
    "it has expired": (continued(log([], records=ENDED), AFTER_GAP, 22, trim=trim(15, 10)), "15-22 gap, 22-30"),
    "and so has the gap": (continued(log([], records=ENDED), AFTER_GAP, 22, trim=trim(25, 10)), "22-30"),
    "a restore expires with the timeline that it began": (
        continued(
            log([], records=[A.record(2, (10, "restore")), BRIEF_RESTORE.record(13, (14, "gap"))]),
            AFTER_GAP,
            22,
            trim=trim(15, 10),
        ),
        "15-22 gap, 22-30",
    ),
    "the second one lost its start unrecorded": (
        stored_log(
            AFTER_GAP.segments(26, 30),
            [AFTER_GAP.base(27)],
            state=AFTER_GAP.state(30, after=None),
            records=ENDED,
            trim=trim(25, 10),
        ),
        "25-27 missing, 27-30",
    ),
    "the first one had no backup": (continued(log(WHOLE, records=()), AFTER_GAP, 22), "22-30"),
    "the first one is gone, and had none": (
        continued(log([], records=[ENDED[0].model_copy(update={"since": None})]), AFTER_GAP, 22),
        "10-22 gap, 22-30",
    ),
    "only the second is left": (continued(log([], records=()), AFTER_GAP, 22, trim=trim(15, 10)), "15-22 gap, 22-30"),
}
UNSIGNED_ROLLUP = A.key("rollup", 0, 6)
SIGNATURES = {
    "the head vouches for the segments": (log(WHOLE, 2), "2-10"),
    "also after a roll-up": (log([*A.signed_rollup(0, 4), *WHOLE[4:]], 2), "2-10"),
    "a capture has not finished": (log(A.segments(0, 11), 2), "2-10"),
    "nor did it when the timeline ended": (
        continued(log([*A.signed_rollup(0, 10), *A.segments(10, 11)], 2, records=ENDED), AFTER_GAP, 22),
        "2-10, 10-22 gap, 22-30",
    ),
    "the head is lost": (log([*A.signed_rollup(0, 6), *WHOLE[6:]], 2, state=None), "2-6, 6- unsigned"),
    "nothing is signed": (log(WHOLE, 2, state=None), "2- unsigned"),
    "an idle capture needs no signature": (
        log([*A.signed_rollup(0, 10), A.idle_segment(10, 12)], 2, state=None),
        "2-12",
    ),
    "a roll-up vouches for earlier segments": (log([*WHOLE[:4], *A.signed_rollup(4, 10)], 2, state=None), "2-10"),
    "nothing vouches across a hole": (log(HOLED, 2, 7), "2-7 missing, 7-10"),
    "a signature is gone": (log([UNSIGNED_ROLLUP, *WHOLE[6:]], 2, 8), "2-8 unsigned, 8-10"),
    "and vouches for nothing": (log([*WHOLE[:4], A.key("rollup", 4, 10)], 2, state=None), "2- unsigned"),
    "but its segments are left": (log([UNSIGNED_ROLLUP, *WHOLE], 2), "2-10"),
    "only some of them": (log([UNSIGNED_ROLLUP, *WHOLE[3:]], 2, 4, 8), "2-8 unsigned, 8-10"),
    "the first base is unsigned": (log(WHOLE, 2, 6, unsigned_bases=[A.base(2).backup_id]), "2-6 no_base, 6-10"),
    "a later base is unsigned": (log(WHOLE, 2, 6, unsigned_bases=[A.base(6).backup_id]), "2-10"),
}


@pytest.mark.parametrize("case", ONE_TIMELINE | TWO_TIMELINES)
def test_every_period_is_recoverable_or_has_a_reason(case: str) -> None:
    stored, expected = (ONE_TIMELINE | TWO_TIMELINES)[case]
    assert periods(find_recoverable(stored).timeline) == expected


@pytest.mark.parametrize("case", SIGNATURES)
def test_only_what_a_signature_or_the_head_vouches_for_is_recoverable(case: str) -> None:
    stored, expected = SIGNATURES[case]
    assert periods(find_recoverable(replace(stored, needs_signature=True)).timeline) == expected


def test_a_paused_log_ends_with_a_gap() -> None:
    assert periods(find_recoverable(log(WHOLE, 2), paused=True).timeline) == "2-10, 10- pause"


def test_the_records_follow_the_log_and_outlive_its_files_until_they_expire() -> None:
    first, second = find_recoverable(continued(log(WHOLE, 2, records=()), AFTER_GAP, 22)).records
    assert (first, second) == (ENDED[0], AFTER_GAP.record(22).model_copy(update={"parent": A.id}))
    lost = continued(log([], records=ENDED), AFTER_GAP, 22)
    assert find_recoverable(lost).records == (first, second)
    assert find_recoverable(replace(lost, trim=trim(10, 10))).records == (second,)


def test_a_timeline_that_began_while_the_clock_was_ahead_precedes_the_corrected_one() -> None:
    ahead, corrected = ListedTimeline(900, "gap", 300), ListedTimeline(20, "clock", 400)
    record = ahead.record(900).model_copy(update={"corrected_at": minute(20)})
    stored = continued(log([*WHOLE, *ahead.segments(900, 902)], 2), corrected, 22, records=[A.record(2), record])
    assert [each.timeline for each in find_recoverable(stored).records] == [A.id, ahead.id, corrected.id]


def test_a_record_takes_over_what_retention_has_trimmed() -> None:
    (record,) = find_recoverable(log(WHOLE[4:], 5, trim=trim(7, 4))).records
    assert (record.after, record.since, record.trimmed_until) == (A.revision(4), minute(2), minute(7))
    assert find_recoverable(log(WHOLE[4:], 5, records=[record], trim=trim(6, 3))).records == (record,)


@pytest.mark.parametrize(
    ("known", "is_same"),
    [
        ((4, None, "missing"), True),
        ((3, 8, "damaged"), True),
        ((5, 8, "missing"), False),
        ((4, 6, "missing"), False),
        ((4, 7, "gap"), False),
    ],
)
def test_a_loss_was_noticed_when_a_survey_first_had_all_of_it(
    known: tuple[int, int | None, Any], is_same: bool
) -> None:
    start, end, reason = known
    gap = LogGap(start=minute(start), end=minute(end) if end else None, reason=reason)
    proofs = [proof(at, "proved", survey=LogSurvey(at=minute(at), gaps=(gap,))) for at in (9, 8)]
    (found,) = find_recoverable(log(HOLED, 2, 7, proofs=proofs)).timeline.gaps
    assert found.noticed_at == (minute(8) if is_same else None)


@pytest.mark.parametrize(("records", "expected"), [([], 45), ([AFTER_RESTORE.record(22)], 22)])
def test_only_a_backup_soon_after_a_restore_shows_whether_it_was_a_wipe(records: list[Any], expected: int) -> None:
    stored = continued(log([*WHOLE, *BRIEF_RESTORE.segments(12, 14)], 2), AFTER_RESTORE, records=records)
    assert restored_timelines(stored) == {BRIEF_RESTORE.id: minute(20 - 1 / 60), AFTER_RESTORE.id: minute(expected)}


def test_a_wipe_stays_a_wipe_after_its_backups_were_accepted_or_undone() -> None:
    wiped = listings.state(5, identity="bbbbbbbb") | listings.ACCEPTED | listings.UNDONE
    ranked = assess_backups(listings.history(listings.state(), listings.state() | listings.UNDONE, wiped, wiped))
    first, *older = assessments_at_first_backup(ranked, listings.day(2))
    assert (first.backup_id, first.has("data_loss")) == (listings.id_of(2), True)
    assert [each.doubts for each in older] == [(), ()]


@pytest.mark.parametrize(
    ("stored", "signed_until"),
    [
        pytest.param(log([*A.signed_rollup(0, 6), *WHOLE[6:]], 2, state=None), 6, id="after a roll-up"),
        pytest.param(log([*A.signed_rollup(0, 6), *WHOLE[6:]], 2, 4, 8, state=None), 8, id="after a backup"),
        pytest.param(
            continued(log(A.signed_rollup(0, 10), 2), ListedTimeline(20, "restore", 1), 22, state=None),
            22,
            id="after a restore",
        ),
        pytest.param(log(A.signed_rollup(0, 10), 2, state=None), None, id="all is signed"),
        pytest.param(log(A.segments(0, 11), 2), None, id="a capture has not finished"),
    ],
)
def test_the_unsigned_end_is_what_follows_the_last_signed_point(stored: StoredLog, signed_until: int | None) -> None:
    end = find_unsigned_end(replace(stored, needs_signature=True))
    assert (end and end.signed_at) == (signed_until and minute(signed_until))
    assert find_unsigned_end(stored) is None

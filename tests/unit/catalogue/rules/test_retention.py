"""Retention for any history and any rule. It never removes the newest verified backups or held backups."""

import random
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from builders import listings
from builders.history import HISTORY_START, KINDS, entry, every, histories, ids, specs
from builders.listings import (
    ACCEPTED,
    DAMAGED,
    EMERGENCY,
    GOOD,
    SEALED,
    UNDONE,
    Fields,
    day,
    id_of,
    on_day,
    positions,
    state,
)
from builders.messages import mentions
from holdfast.adapters.storage.base import LockState
from holdfast.catalogue.rules.retention import decide, describe_retention, successors, why_kept
from holdfast.catalogue.rules.suspicion import suspicions
from holdfast.models.backup import BackupEntry
from holdfast.models.retention import RetentionRule, RetentionSpec, Verdict

NOW = datetime(2027, 1, 1, tzinfo=UTC)
DAY = timedelta(days=1)


def verdicts_for(
    entries: list[BackupEntry], spec: RetentionSpec, now: datetime = NOW, current: str = ""
) -> list[Verdict]:
    return list(decide(entries, spec, now=now, current=current))


def removed(verdicts: list[Verdict]) -> set[str]:
    return {verdict.backup_id for verdict in verdicts if not verdict.keep}


def remaining(entries: list[BackupEntry], spec: RetentionSpec) -> list[BackupEntry]:
    gone = removed(verdicts_for(entries, spec))
    return [each for each in entries if each.backup_id not in gone]


@given(history=histories, spec=specs)
def test_the_newest_verified_backups_of_each_kind_are_kept(history: list[BackupEntry], spec: RetentionSpec) -> None:
    for kind in KINDS:
        verified = sorted(ids(each for each in history if each.state == "verified" and each.kind == kind))
        assert not removed(verdicts_for(history, spec)) & set(verified[-spec.keep_at_least :])


@given(history=histories, spec=specs)
def test_held_backups_are_kept(history: list[BackupEntry], spec: RetentionSpec) -> None:
    assert not removed(verdicts_for(history, spec)) & set(ids(each for each in history if each.held))


@given(history=histories, spec=specs)
def test_hold_does_not_displace_another_backup(history: list[BackupEntry], spec: RetentionSpec) -> None:
    without_holds = [each.model_copy(update={"held": False}) for each in history]
    assert removed(verdicts_for(history, spec)) <= removed(verdicts_for(without_holds, spec))


@given(history=histories, spec=specs)
def test_unverified_backups_do_not_displace_verified_ones(history: list[BackupEntry], spec: RetentionSpec) -> None:
    only_verified = [each for each in history if each.state == "verified"]
    assert removed(verdicts_for(history, spec)) & set(ids(only_verified)) == removed(verdicts_for(only_verified, spec))


@given(history=histories, spec=specs)
def test_nothing_is_removed_without_a_verified_backup(history: list[BackupEntry], spec: RetentionSpec) -> None:
    assert removed(verdicts_for([each for each in history if each.state != "verified"], spec)) == set()


@given(history=histories, spec=specs, seed=st.randoms(use_true_random=False))
def test_order_does_not_matter(history: list[BackupEntry], spec: RetentionSpec, seed: random.Random) -> None:
    shuffled = list(history)
    seed.shuffle(shuffled)
    assert verdicts_for(shuffled, spec) == verdicts_for(history, spec)


@given(history=histories, spec=specs)
def test_applying_twice_changes_nothing_more(history: list[BackupEntry], spec: RetentionSpec) -> None:
    assert removed(verdicts_for(remaining(history, spec), spec)) == set()


@given(history=histories, spec=specs, years=st.integers(-1, 1))
def test_a_clock_that_is_a_year_off_changes_nothing(
    history: list[BackupEntry], spec: RetentionSpec, years: int
) -> None:
    assert verdicts_for(history, spec, NOW + years * 365 * DAY) == verdicts_for(history, spec)


@given(history=histories, spec=specs, later=histories)
def test_manual_backups_do_not_displace_scheduled_ones(
    history: list[BackupEntry], spec: RetentionSpec, later: list[BackupEntry]
) -> None:
    """Retention is applied once, and again after arbitrary manual backups much later."""
    kept = remaining(history, spec)
    scheduled = {each.backup_id for each in kept if each.kind == "recurring" and each.state == "verified"}
    manual = [
        entry(each.taken_at + 900 * DAY, each.state, "manual", held=each.held)
        for each in later
        if each.kind == "manual"
    ]
    assert not removed(verdicts_for([*kept, *manual], spec)) & scheduled


@given(history=histories, days=st.integers(1, 30), floor=st.integers(2, 4))
def test_backup_dated_years_ahead_takes_one_floor_slot_and_expires_nothing(
    history: list[BackupEntry], days: int, floor: int
) -> None:
    verified = [each for each in history if each.state == "verified"]
    from_the_future = entry(HISTORY_START + 3000 * DAY)
    gone = removed(verdicts_for([*verified, from_the_future], RetentionSpec(keep_days=days, keep_at_least=floor)))
    assert gone <= removed(verdicts_for(verified, RetentionSpec(keep_days=days, keep_at_least=floor - 1)))


@given(history=histories, spec=specs, data=st.data())
def test_backup_of_the_current_run_is_kept(
    history: list[BackupEntry], spec: RetentionSpec, data: st.DataObject
) -> None:
    for current in [data.draw(st.sampled_from(ids(history)))] if history else []:
        assert current not in removed(verdicts_for(history, spec, current=current))


@given(history=histories, spec=specs)
def test_every_entry_has_one_verdict_with_a_reason(history: list[BackupEntry], spec: RetentionSpec) -> None:
    verdicts = verdicts_for(history, spec)
    assert [verdict.backup_id for verdict in verdicts] == sorted(ids(history), reverse=True)
    assert all(verdict.reason for verdict in verdicts)


@given(history=histories, spec=specs)
def test_lock_keeps_a_backup_until_it_expires(history: list[BackupEntry], spec: RetentionSpec) -> None:
    expired = removed(verdicts_for(history, spec))
    locks = {backup: LockState(mode="governance", until=NOW + DAY) for backup in expired}
    kept = decide(history, spec, now=NOW, locks=locks)
    assert removed(list(kept)) == set()
    assert {each.reason for each in kept if each.backup_id in expired} <= {"locked until 2027-01-02T00:00:00Z"}
    assert removed(list(decide(history, spec, now=NOW + DAY, locks=locks))) == expired


def test_legal_hold_keeps_a_backup_indefinitely() -> None:
    history = every(DAY, 10)
    locks = {history[0].backup_id: LockState(held=True)}
    verdicts = decide(history, RetentionSpec(keep_last=5), now=NOW, locks=locks)
    assert (verdicts[-1].keep, verdicts[-1].reason) == (True, "under a legal hold")
    assert removed(list(verdicts)) == set(ids(history[1:5]))


def test_combined_rules_each_keep_their_backups_and_appear_in_the_reason() -> None:
    hourly = every(timedelta(hours=1), 24 * 100)
    spec = RetentionSpec(keep_last=2, keep_hourly=3, keep_daily=3, keep_weekly=2, keep_monthly=3, keep_at_least=1)
    kept = [verdict for verdict in verdicts_for(hourly, spec) if verdict.keep]
    assert [(verdict.backup_id[:11], verdict.kept_by) for verdict in kept] == [
        ("20260410T23", ("last", "hourly", "daily", "weekly", "monthly")),
        ("20260410T22", ("last", "hourly")),
        ("20260410T21", ("hourly",)),
        ("20260409T23", ("daily",)),
        ("20260408T23", ("daily",)),
        ("20260405T23", ("weekly",)),
        ("20260331T23", ("monthly",)),
        ("20260228T23", ("monthly",)),
    ]
    assert mentions(kept[1].reason, "recurring:", "newest 2", "hour")


def test_weeks_follow_iso_8601_across_the_new_year() -> None:
    days = every(DAY, 14, start=datetime(2026, 12, 24, tzinfo=UTC))
    kept = verdicts_for(days, RetentionSpec(keep_weekly=10, keep_at_least=1))
    assert [each.backup_id[:8] for each in kept if each.keep] == ["20270106", "20270103", "20261227"]


def test_ages_count_from_the_newest_backup_and_not_from_now() -> None:
    days = every(DAY, 40)
    kept = remaining(days, RetentionSpec(keep_days=7))
    assert ids(kept) == ids(days[-8:])


def test_hours_without_a_backup_do_not_count() -> None:
    sparse = every(30 * DAY, 10)
    kept = remaining(sparse, RetentionSpec(keep_hourly=6, keep_at_least=1))
    assert ids(kept) == ids(sparse[-6:])


def test_resumed_schedule_expires_old_backups_only_after_enough_new_ones() -> None:
    old = every(DAY, 10)
    new = every(DAY, 3, start=HISTORY_START + 400 * DAY)
    spec = RetentionSpec(keep_days=14, keep_at_least=3)
    assert removed(verdicts_for([*old, *new[:2]], spec)) == set()
    assert removed(verdicts_for([*old, *new], spec)) == set(ids(old))


def test_manual_backups_are_counted_separately() -> None:
    scheduled, manual = every(DAY, 10), every(DAY, 10, start=HISTORY_START + timedelta(hours=1), kind="manual")
    both = [*scheduled, *manual]
    separate = RetentionSpec(keep_last=6, manual=RetentionRule(keep_last=4))
    assert removed(verdicts_for(both, separate)) == set(ids(scheduled[:4])) | set(ids(manual[:6]))
    assert removed(verdicts_for(both, RetentionSpec(keep_last=6))) == set(ids(scheduled[:4])) | set(ids(manual[:4]))


def test_incomplete_backup_is_removed_once_a_verified_one_is_newer() -> None:
    dead, running = entry(HISTORY_START, "unsealed"), entry(HISTORY_START + 3 * DAY, "unsealed")
    verified = entry(HISTORY_START + 2 * DAY)
    assert removed(verdicts_for([dead, verified, running], RetentionSpec())) == {dead.backup_id}


def test_unverified_and_damaged_backups_are_kept_for_a_while() -> None:
    spec = RetentionSpec(unverified_days=7)
    sealed, damaged = entry(HISTORY_START, "sealed"), entry(HISTORY_START + DAY, "damaged")
    week = [
        sealed,
        damaged,
        entry(HISTORY_START + 7 * DAY),
        entry(HISTORY_START + 2 * DAY),
        entry(HISTORY_START + 3 * DAY),
    ]
    assert removed(verdicts_for(week, spec)) == set()
    assert removed(verdicts_for([*week, entry(HISTORY_START + 8 * DAY)], spec)) == {sealed.backup_id}
    newer = entry(HISTORY_START + 30 * DAY, "damaged")
    assert newer.backup_id not in removed(verdicts_for([*week, newer], spec))


def test_a_suspicious_backup_pauses_retention_until_accepted() -> None:
    normal = every(DAY, 40)
    emptied = entry(HISTORY_START + 41 * DAY, live_keys=3)
    leftover = entry(HISTORY_START + timedelta(hours=1), "unsealed")
    history = [*normal, emptied, leftover]
    paused = decide(history, RetentionSpec(), now=NOW, findings=suspicions(history))
    assert removed(list(paused)) == {leftover.backup_id}
    assert mentions(paused[-1].reason, "paused", emptied.backup_id, "3", "usual 1000")
    with_accepted = [*normal, emptied.model_copy(update={"accepted": True}), leftover]
    accepted = decide(with_accepted, RetentionSpec(), now=NOW, findings=suspicions(with_accepted))
    assert len(removed(list(accepted))) == 12


def test_newest_accepted_backup_is_kept() -> None:
    """Yearly backups of the larger cluster are kept, so without it the smaller ones would be suspicious again."""
    before = every(DAY, 400)
    first = entry(HISTORY_START + 400 * DAY, live_keys=90).model_copy(update={"accepted": True})
    second = entry(HISTORY_START + 401 * DAY, live_keys=90).model_copy(update={"accepted": True})
    after = [entry(HISTORY_START + days * DAY, live_keys=90) for days in range(402, 440)]
    spec = RetentionSpec(keep_last=5, keep_yearly=5)
    history = [*before, first, second, *after]
    verdicts = decide(history, spec, now=NOW, findings=suspicions(history))
    gone = removed(list(verdicts))
    assert first.backup_id in gone
    assert second.backup_id not in gone
    remaining = [each for each in history if each.backup_id not in gone]
    assert any(each.live_keys > 900 for each in remaining)
    assert suspicions(remaining) == ()
    assert suspicions([each for each in remaining if each != second]) != ()


def test_ten_thousand_backups_are_thinned_out_by_all_rules_together() -> None:
    many = every(timedelta(hours=1), 10_000)
    spec = RetentionSpec(keep_last=30, keep_days=90, keep_hourly=48, keep_daily=60, keep_weekly=52, keep_monthly=24)
    verdicts = verdicts_for(many, spec)
    assert 2000 < sum(verdict.keep for verdict in verdicts) < 2500


def test_a_gap_and_a_failed_drill_do_not_cancel_each_others_protection() -> None:
    spec = RetentionSpec(keep_last=1, keep_at_least=1)

    def removed_of(older: dict[str, object], newer: dict[str, object]) -> set[str]:
        history = [entry(HISTORY_START).model_copy(update=older), entry(HISTORY_START + DAY).model_copy(update=newer)]
        return removed(verdicts_for(history, spec))

    gap: dict[str, object] = {"incomplete": True}
    failed: dict[str, object] = {"failed_drill": "a drill"}
    assert len(removed_of(gap, gap)) == 1
    assert (removed_of(gap, gap | failed), removed_of(failed, gap)) == (set(), set())


def test_one_day_is_singular() -> None:
    spec = RetentionSpec(keep_days=1, unverified_days=1)
    assert "1 days" not in f"{describe_retention(spec)} {why_kept(spec, ('days',), 'recurring')}"


ONLY_THE_LAST = RetentionSpec(keep_last=1, keep_at_least=1)


def survivors(*changes: Fields, now: datetime = NOW, **facts: Any) -> list[int]:
    """Return the positions of the daily backups that stay if the rule keeps only the newest."""
    entries = listings.history(*changes)
    return positions(
        entries, {each.backup_id for each in decide(entries, ONLY_THE_LAST, now=now, **facts) if each.keep}
    )


@pytest.mark.parametrize("need", ["log_bases", "in_use"])
def test_a_backup_stays_while_a_log_or_a_restore_needs_it(need: str) -> None:
    needs: dict[str, Any] = {need: {id_of(0): "needed", id_of(1): "needed", id_of(3): "needed"}}
    verdicts = decide(listings.history(GOOD, {"held": True}, GOOD, GOOD), ONLY_THE_LAST, now=NOW, **needs)
    expected = [(True, False), (False, False), (True, False), (True, True)]
    assert [(each.keep, each.reason == "needed") for each in verdicts] == expected


@pytest.mark.parametrize(
    ("days", "is_clock_wrong", "stays"), [(6.9, False, True), (7, False, False), (400, True, True)]
)
def test_an_import_stays_for_a_week_by_a_clock_that_is_right(days: float, is_clock_wrong: bool, stays: bool) -> None:
    current = {"current": id_of(2), "future_dated": [id_of(2)] * is_clock_wrong}
    assert (0 in survivors({"imported_at": day(9)}, GOOD, GOOD, now=day(9 + days), **current)) == stays


@pytest.mark.parametrize(("days", "expected"), [(30, [0, 1]), (30.1, [1])])
def test_an_emergency_backup_stays_for_thirty_days(days: float, expected: list[int]) -> None:
    assert survivors(EMERGENCY, on_day(days)) == expected


@pytest.mark.parametrize(("found_on", "expected"), [(13, [0, 1]), (12.9, [1])])
def test_an_old_backup_stays_for_a_week_after_its_damage_was_found(found_on: float, expected: list[int]) -> None:
    assert survivors(DAMAGED, on_day(20), damage_times={id_of(0): day(found_on)}) == expected


@pytest.mark.parametrize(("fields", "expected"), [(DAMAGED, [0]), (SEALED, [0, 1])])
def test_a_future_date_does_not_keep_a_damaged_backup(fields: Fields, expected: list[int]) -> None:
    assert survivors(GOOD, fields, future_dated=[id_of(1)]) == expected


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        pytest.param((ACCEPTED | {"fell_from": 5000}, ACCEPTED, ACCEPTED, GOOD), [0, 2, 3], id="an accepted fall"),
        pytest.param((GOOD, GOOD, UNDONE, UNDONE, UNDONE), [1, 4], id="a restore"),
        pytest.param((GOOD, UNDONE, GOOD, UNDONE), [0, 2, 3], id="two restores"),
        pytest.param((state(revision=9), state(revision=5), GOOD, GOOD), [0, 1, 3], id="a rewind"),
        pytest.param((state(), state(100), state(100), state(), state()), [0, 1, 4], id="a fall that has healed"),
    ],
)
def test_the_backups_that_explain_a_change_outlast_the_rule(changes: tuple[Fields, ...], expected: list[int]) -> None:
    assert survivors(*changes) == expected


def test_a_successor_is_a_kept_backup_whose_predecessor_expires() -> None:
    entries = listings.history(GOOD, GOOD, GOOD, GOOD, GOOD)
    assert positions(entries, successors(entries, RetentionSpec(keep_last=2, keep_at_least=1))) == [3]


@pytest.mark.parametrize(("rule", "at_least"), [(2, 1), (1, 2)])
def test_an_unknown_backup_expires_only_behind_enough_known_ones(rule: int, at_least: int) -> None:
    entries, spec = listings.history(GOOD, GOOD, GOOD, GOOD), RetentionSpec(keep_last=rule, keep_at_least=at_least)
    verdicts = decide(entries, spec, now=NOW, unknown=[id_of(0), id_of(2)])
    assert positions(entries, removed(list(verdicts))) == [0]

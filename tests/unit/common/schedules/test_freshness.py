"""Whether a backup is late, even with wrong clocks, and which changes are notified."""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from builders.specs import cluster_spec
from holdfast.common.schedules.freshness import (
    GRACE,
    MAX_MISSED,
    ObservedBackup,
    changes,
    codes,
    freshness,
    unknown_freshness,
)
from holdfast.errors import PermanentError, TransientError
from holdfast.models.freshness import Freshness, FreshnessReport
from holdfast.models.plan import Finding

# A Saturday.
NOW = datetime(2026, 11, 21, 12, 0, tzinfo=UTC)
DAILY = {"cron": "0 3 * * *", "flexible_minutes": 0}
MINUTE, HOUR, DAY, YEAR = timedelta(minutes=1), timedelta(hours=1), timedelta(days=1), timedelta(days=365)
SUSPICION = Finding(level="refuse", code="backup_keys_fell", text="few")


def observed(taken_at: datetime, stored_at: datetime | None = None) -> ObservedBackup:
    return ObservedBackup("20261121T030000Z-r-1a2b3c", taken_at, stored_at or taken_at + 2 * MINUTE)


def evaluate(
    schedule: dict[str, Any] | None,
    *backups: ObservedBackup,
    now: datetime = NOW,
    suspicious: tuple[Finding, ...] = (),
) -> Freshness:
    return freshness(cluster_spec(schedule=schedule), backups, (), suspicious, now)


def at(hour: int, minute: int = 0, *, day: int = 21) -> datetime:
    return datetime(2026, 11, day, hour, minute, tzinfo=UTC)


def test_backup_from_the_last_firing_is_fresh() -> None:
    result = evaluate(DAILY, observed(at(3)))
    assert (result.state, result.missed, result.findings) == ("fresh", 0, ())
    assert (result.backup_id, result.at) == ("20261121T030000Z-r-1a2b3c", at(3))
    assert (result.age_s, result.expected_s) == (9 * 3600, 25 * 3600)


def test_firing_is_missed_after_an_hour() -> None:
    assert evaluate(DAILY, observed(at(3, day=20)), now=at(3, 59)).state == "fresh"
    late = evaluate(DAILY, observed(at(3, day=20)), now=at(4))
    assert (late.state, late.missed, codes(late)) == ("stale", 1, ("backup_stale",))


def test_a_flexible_window_gives_more_time() -> None:
    schedule = DAILY | {"flexible_minutes": 120}
    assert evaluate(schedule, observed(at(3, day=20)), now=at(5, 59)).state == "fresh"
    assert evaluate(schedule, observed(at(3, day=20)), now=at(6)).state == "stale"


def test_every_missed_firing_is_counted() -> None:
    result = evaluate(DAILY, observed(at(3, day=11)))
    assert result.missed == 10
    assert "10 backups were due since" in result.findings[0].text


def test_count_of_missed_firings_is_capped() -> None:
    result = evaluate({"cron": "*/5 * * * *"}, observed(NOW - YEAR))
    assert result.missed == MAX_MISSED
    assert "1000 or more backups" in result.findings[0].text


def test_frequent_schedule_tolerates_one_failure() -> None:
    assert evaluate({"cron": "*/15 * * * *"}, observed(NOW - 40 * MINUTE)).state == "fresh"
    assert evaluate({"cron": "*/15 * * * *"}, observed(NOW - 80 * MINUTE)).state == "stale"


def test_weekday_schedule_is_not_late_on_sunday() -> None:
    friday, sunday = at(3, day=20), at(23, day=22)
    assert evaluate(DAILY | {"cron": "0 3 * * MON-FRI"}, observed(friday), now=sunday).state == "fresh"
    assert evaluate(DAILY | {"cron": "0 3 * * MON-FRI"}, observed(friday), now=at(4, day=23)).state == "stale"


def test_manual_backup_counts_until_the_next_firing() -> None:
    assert evaluate(DAILY, observed(at(9))).state == "fresh"
    assert evaluate(DAILY, observed(at(2)), now=at(5)).state == "stale"


def test_a_rate_counts_from_the_last_backup() -> None:
    rate = {"rate": "6 hours", "flexible_minutes": 0}
    assert evaluate(rate, observed(NOW - 6 * HOUR - 59 * MINUTE)).state == "fresh"
    late = evaluate(rate, observed(NOW - 13 * HOUR))
    assert (late.state, late.missed, late.expected_s) == ("stale", 2, 7 * 3600)


def test_paused_cluster_is_never_late() -> None:
    result = evaluate(DAILY | {"paused": True}, observed(NOW - YEAR))
    assert (result.state, result.missed, result.expected_s, result.findings) == ("paused", 0, None, ())
    assert evaluate(DAILY | {"paused": True}).findings == ()


def test_a_cluster_without_a_schedule_has_no_expectation() -> None:
    result = evaluate(None, observed(NOW - YEAR))
    assert (result.state, result.missed, result.expected_s, result.findings) == ("unscheduled", 0, None, ())
    assert evaluate(None).findings == ()


def test_schedule_without_a_verified_backup_is_reported_immediately() -> None:
    result = evaluate(DAILY)
    assert (result.state, result.backup_id, result.age_s, codes(result)) == ("never", None, None, ("never_backed_up",))


def test_suspicious_backup_is_reported_but_not_late() -> None:
    result = evaluate(DAILY, observed(at(3)), suspicious=(SUSPICION,))
    assert (result.state, result.suspicious, result.findings) == ("fresh", True, (SUSPICION,))


def test_backup_dated_next_year_is_not_fresh() -> None:
    """The run's clock was a year ahead, so the store's timestamp is used."""
    ahead = observed(NOW + YEAR, stored_at=at(3, day=15))
    result = evaluate(DAILY, ahead, observed(at(3, day=14)))
    assert (result.state, result.at, codes(result)) == ("stale", at(3, day=15), ("backup_stale", "clock_suspect"))
    assert result.age_s == int((NOW - at(3, day=15)).total_seconds())


def test_recent_backup_counts_despite_one_dated_next_year() -> None:
    result = evaluate(DAILY, observed(NOW + YEAR, stored_at=at(3, day=15)), observed(at(3)))
    assert (result.state, result.at, codes(result)) == ("fresh", at(3), ("clock_suspect",))


def test_a_clock_that_is_a_year_behind_finds_nothing_fresh() -> None:
    result = evaluate(DAILY, observed(at(3)), now=NOW - YEAR)
    assert (result.state, result.age_s, codes(result)) == ("unknown", 0, ("clock_suspect",))
    assert result.findings[0].level == "refuse"


def test_a_clock_that_is_a_year_ahead_finds_nothing_fresh() -> None:
    assert evaluate(DAILY, observed(at(3)), now=NOW + YEAR).state == "stale"


def test_copying_a_bucket_does_not_make_its_backups_fresh() -> None:
    result = evaluate(DAILY, observed(at(3, day=1), stored_at=at(11)))
    assert (result.state, result.at, codes(result)) == ("stale", at(3, day=1), ("backup_stale",))


def test_small_clock_skew_is_ignored() -> None:
    assert evaluate(DAILY, observed(NOW + 10 * MINUTE, stored_at=NOW + 5 * MINUTE)).findings == ()


@given(
    age=st.timedeltas(timedelta(0), timedelta(days=3000)),
    cron=st.sampled_from(["0 3 * * *", "*/30 * * * *", "0 3 * * SUN", "0 3 1 * *"]),
    later=st.timedeltas(timedelta(0), timedelta(days=40)),
)
def test_late_cluster_stays_late_until_the_next_backup(age: timedelta, cron: str, later: timedelta) -> None:
    backup = observed(NOW - age)
    before, after = evaluate({"cron": cron}, backup), evaluate({"cron": cron}, backup, now=NOW + later)
    assert before.missed <= after.missed
    assert (before.state, after.state) != ("stale", "fresh")
    longest = timedelta(days=32) + GRACE
    assert age <= longest or before.state == "stale"


def report(*clusters: Freshness) -> FreshnessReport:
    return FreshnessReport(checked_at=NOW, clusters=clusters)


STALE = evaluate(DAILY, observed(at(3, day=11)))
FRESH = evaluate(DAILY, observed(at(3)))


def test_finding_is_notified_only_once() -> None:
    first = changes(report(STALE), {})
    assert first is not None
    assert (first.worse, first.cleared) == ((STALE,), ())
    older = evaluate(DAILY, observed(at(3, day=11)), now=NOW + 5 * DAY)
    assert changes(report(older), {"prod-1": ("backup_stale",)}) is None


def test_new_finding_for_the_same_cluster_is_notified() -> None:
    both = evaluate(DAILY, observed(at(3, day=11)), suspicious=(SUSPICION,))
    result = changes(report(both), {"prod-1": ("backup_stale",)})
    assert result is not None
    assert result.worse == (both,)


def test_recovered_and_removed_clusters_are_notified_as_cleared() -> None:
    result = changes(report(FRESH), {"prod-1": ("backup_stale",), "gone": ("backup_stale",)})
    assert result is not None
    assert (result.worse, result.cleared) == ((), ("gone", "prod-1"))


def test_fresh_cluster_is_not_notified() -> None:
    assert changes(report(FRESH), {}) is None


def test_finding_is_notified_again_if_the_record_is_lost() -> None:
    assert changes(report(STALE), {}) == changes(report(STALE), {})
    assert changes(report(STALE), {}) is not None


@pytest.mark.parametrize("notified", [{}, {"prod-1": ("backup_stale",)}])
def test_transient_store_error_is_not_a_change(notified: dict[str, tuple[str, ...]]) -> None:
    assert changes(report(unknown_freshness("prod-1", TransientError("storage_unavailable", "503"))), notified) is None


def test_permanent_store_error_is_notified() -> None:
    refused = unknown_freshness("prod-1", PermanentError("storage_access_denied", "s3://b/prod-1: no", hint="ask"))
    result = changes(report(refused), {"prod-1": ("backup_stale",)})
    assert result is not None
    assert (result.worse, result.cleared) == ((refused,), ())
    assert refused.state == "unknown"


def test_version_watch_does_not_count_as_a_backup_schedule() -> None:
    nodes = {"kind": "ssm", "nodes": [{"name": "n1", "instance": "i-0123456789abcdef0"}]}
    spec = cluster_spec(driver="openshift", transport=nodes, schedule=None)
    assert spec.effective_version_watch is not None
    assert freshness(spec, (observed(at(3, day=1)),), (), (), NOW).state == "unscheduled"

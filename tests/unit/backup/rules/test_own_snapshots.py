"""Choosing which of a cluster's own snapshots to adopt."""

from datetime import UTC, datetime, timedelta

import pytest

from holdfast.backup.rules.own_snapshots import choose_own_snapshot
from holdfast.errors import RefusedError
from holdfast.models.node import OwnSnapshot

NOW = datetime(2026, 12, 24, 12, 0, 30, tzinfo=UTC)


def snapshot(name: str, age_s: int) -> OwnSnapshot:
    return OwnSnapshot(name=name, node="s1", path=f"/d/{name}", size=1, taken_at=NOW - timedelta(seconds=age_s))


def test_possibly_incomplete_snapshot_is_skipped_for_an_older_one() -> None:
    found = [snapshot("young", 20), snapshot("old", 90)]
    assert choose_own_snapshot("prod-1", found, None, NOW).name == "old"


@pytest.mark.parametrize("name", [None, "young"])
def test_refusal_of_a_possibly_incomplete_snapshot_says_when_to_retry(name: str | None) -> None:
    with pytest.raises(RefusedError) as refused:
        choose_own_snapshot("prod-1", [snapshot("young", 20)], name, NOW)
    assert refused.value.code == "own_snapshot_young"
    assert "12:01:10 UTC" in refused.value.hint

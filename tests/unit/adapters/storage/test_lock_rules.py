"""A lock can only be extended or made stricter."""

import pytest

from builders.listings import day
from holdfast.adapters.storage.base import LockState
from holdfast.adapters.storage.lock_rules import blocks_removal, needs_lock
from holdfast.errors import RefusedError
from holdfast.models.cluster import LockMode

LOCKED = LockState(mode="compliance", until=day(2))


@pytest.mark.parametrize(("mode", "until"), [("compliance", 1), ("governance", 3)])
def test_an_earlier_date_or_a_weaker_mode_is_refused(mode: LockMode, until: int) -> None:
    with pytest.raises(RefusedError, match="lock_would_be_shorter"):
        needs_lock(LOCKED, mode, day(until), "the snapshot")


def test_a_lock_blocks_removal_until_its_date() -> None:
    assert [blocks_removal(LOCKED, day(number)) for number in (1.9, 2)] == [True, False]

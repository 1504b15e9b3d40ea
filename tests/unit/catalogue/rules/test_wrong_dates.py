"""The backups that a wrong clock has put out of order."""

from datetime import timedelta

import pytest

from builders.listings import GOOD, IMPORTED, UNDONE, Fields, day, history, id_of, positions, state
from holdfast.catalogue.rules.wrong_dates import overtaken_backups, with_upload_times


@pytest.mark.parametrize(
    ("changes", "uploads", "corrected"),
    [
        pytest.param((GOOD, GOOD, GOOD), (0, 1, 2), {}, id="the clock is right"),
        pytest.param((GOOD, GOOD, GOOD), (0, 1, 0.25), {2: 0.25}, id="dated after a later backup"),
        pytest.param((GOOD, GOOD, GOOD), (0, 1, 1.25), {}, id="dated ahead, but still in order"),
        pytest.param((GOOD, GOOD, GOOD), (0, 1.75, 1.5), {}, id="within the skew"),
        pytest.param((GOOD, GOOD, GOOD), (0, 9, 0.25), {2: 0.25}, id="the later one was catalogued again"),
        pytest.param((GOOD, GOOD, IMPORTED), (0, 1, 0.25), {}, id="an import has the date that the user gave"),
    ],
)
def test_a_backup_gets_its_upload_time_only_if_its_date_changes_the_order(
    changes: tuple[Fields, ...], uploads: tuple[float, ...], corrected: dict[int, float]
) -> None:
    times = {id_of(index): day(upload) for index, upload in enumerate(uploads)}
    entries = with_upload_times(history(*changes), times, timedelta(hours=12))
    found = {index: entry.uploaded_at for index, entry in enumerate(entries) if entry.uploaded_at}
    assert found == {index: day(upload) for index, upload in corrected.items()}


@pytest.mark.parametrize(
    ("future", "is_overtaken"),
    [
        (state(revision=19), True),
        (state(revision=20), False),
        (state(revision=0), False),
        (state(revision=19, identity="bbbbbbbb"), False),
        (state(revision=19) | IMPORTED, False),
        (state(revision=19) | UNDONE, False),
    ],
)
def test_a_future_date_is_wrong_if_the_cluster_is_already_beyond_that_backup(
    future: Fields, is_overtaken: bool
) -> None:
    entries = history(state(revision=10), state(revision=20), future)
    assert positions(entries, overtaken_backups(entries, day(1))) == [2] * is_overtaken

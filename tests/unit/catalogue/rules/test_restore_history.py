"""The history of restores, which keeps serials and revisions from going back."""

from builders.listings import day
from holdfast.catalogue.rules.restore_history import (
    PastRestore,
    dropped_key,
    history_key,
    last_serial,
    next_serial,
    parse_dropped,
    parse_history,
)

FIRST, SECOND = PastRestore(5, 9000, "first"), PastRestore(40, 8000, "second")


def test_the_history_is_read_from_its_keys_in_the_order_of_the_serials() -> None:
    keys = [history_key("prod-1", SECOND), "prod-1/restores/notes.txt", history_key("prod-1", FIRST)]
    assert parse_history("prod-1", keys) == (FIRST, SECOND)
    assert (last_serial([FIRST, SECOND]), last_serial([])) == (40, 0)


def test_the_next_serial_is_higher_despite_a_wrong_clock_or_a_lost_history() -> None:
    seconds = int(day(0).timestamp())
    assert next_serial([], day(0)) == seconds
    assert next_serial([FIRST, PastRestore(seconds, 1, "last")], day(-365)) == seconds + 1


def test_only_a_recent_restore_that_was_not_rolled_back_has_dropped_anything() -> None:
    stored_at = {history_key("prod-1", FIRST): day(0), history_key("prod-1", SECOND): day(1)}
    stored_at |= {dropped_key("prod-1", run, f"of-{run}"): day(1) for run in ("first", "second", "rolled-back")}
    assert parse_dropped("prod-1", stored_at, day(1)) == {"of-second": "second"}

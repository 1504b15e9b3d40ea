"""Which deletions in a bucket with versioning are an attack."""

from datetime import UTC, datetime, timedelta

from holdfast.catalogue.rules.deletions import Lifetime, first_harmful_deletion, start_of_sweep

START = datetime(2027, 1, 1, tzinfo=UTC)


def backup(cluster: str, day: float, deleted: float | None = None) -> Lifetime:
    deleted_at = None if deleted is None else START + timedelta(days=deleted)
    return Lifetime(cluster, f"day-{day}", START + timedelta(days=day), deleted_at)


def test_an_expiry_rule_does_no_harm_even_to_a_cluster_that_is_no_longer_backed_up() -> None:
    backups = [backup("a", 0, 31), backup("removed", 0.5, 31), backup("a", 1), backup("a", 30)]
    assert first_harmful_deletion(backups) is None


def test_a_clean_up_that_leaves_a_newer_backup_does_no_harm() -> None:
    assert first_harmful_deletion([backup("a", 0), backup("a", 10, 21), backup("a", 20)]) is None


def test_a_sweep_begins_with_its_first_deletion_whatever_has_expired_before_or_was_added_since() -> None:
    backups = [backup("a", 0, 31), backup("a", 20, 32.001), backup("a", 31, 32.002), backup("a", 33)]
    assert first_harmful_deletion(backups) == backups[1]


def test_the_loss_of_one_cluster_among_others_is_harmful() -> None:
    backups = [backup("a", 0), backup("a", 30), backup("b", 20, 31)]
    assert first_harmful_deletion(backups) == backups[2]


def test_a_sweep_reaches_back_until_a_pause_of_over_an_hour() -> None:
    deletions = [START + timedelta(minutes=minutes) for minutes in (-171, -110, -50, 5)]
    assert start_of_sweep(START, deletions) == deletions[1]
    assert start_of_sweep(START, deletions[:1]) == START

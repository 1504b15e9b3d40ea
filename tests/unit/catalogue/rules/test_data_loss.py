"""When a cluster counts as having lost its data, and when it does not."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest

from builders.history import HISTORY_START, entry
from builders.messages import mentions
from holdfast.catalogue.rules.assessment import assess_backups
from holdfast.catalogue.rules.data_loss import (
    Sample,
    backups_to_sample,
    diagnose,
    loss_finding,
    reaches_beyond,
    with_last_point,
)
from holdfast.models.backup import BackupEntry
from holdfast.models.continuous import LogBase, LogRange, Timeline
from holdfast.models.data_loss import LostData

type Backup = tuple[BackupEntry, Sample]


def hour(number: float) -> datetime:
    return HISTORY_START + timedelta(hours=number)


def backup(at: int, revision: int, keys: int, uid: str = "", *, secrets: int = 5, **fields: Any) -> Backup:
    fields["resources"] = "ff0000" if secrets else "fe0000"
    listed = entry(hour(at), live_keys=keys).model_copy(update=fields)
    return listed, Sample(listed.taken_at, revision, keys, secrets, uid, listed.backup_id)


def live(revision: int, keys: int | None, uid: str = "", secrets: int | None = None) -> Sample:
    return Sample(hour(99), revision, keys, secrets, uid)


def diagnosis(*backups: Backup, now: Sample | None = None) -> LostData | None:
    ranked = assess_backups([listed for listed, _ in backups])
    needed = {each.backup_id for each in backups_to_sample(ranked, now)}
    return diagnose(ranked, {sample.backup_id: sample for _, sample in backups if sample.backup_id in needed}, now)


GOOD = backup(1, 9000, 1000, "old")
EMPTY = backup(2, 300, 250, "new")
LOST: dict[str, tuple[list[Backup], Sample | None]] = {
    "wiped": ([GOOD, EMPTY], None),
    "wiped, and the revision has overtaken the old one": ([GOOD, backup(2, 20_000, 250, "new")], None),
    "a small cluster is wiped": ([backup(1, 2000, 400, "old"), backup(2, 300, 290, "new", secrets=0)], None),
    "the good backup predates UIDs": ([backup(1, 9000, 1000), EMPTY], None),
    "no UID, and the revision catches up": ([GOOD, backup(2, 3, 2), backup(3, 20_000, 250)], None),
    "not backed up since": ([GOOD], live(20_000, 250, "new")),
    "a small cluster, not backed up since": ([backup(1, 2000, 400, "old")], live(300, 290, "new", secrets=0)),
    "reinstalled and refilled": ([GOOD], live(3000, 950, "new", secrets=5)),
    "the revision has caught up, but the keys have not": ([GOOD, EMPTY], live(20_000, 250)),
    "refilled since the wipe was backed up": ([GOOD, EMPTY], live(20_000, 990, "new", secrets=5)),
    "only the revision is known": ([GOOD], live(300, None)),
    "only the revision is known, and it has grown": ([GOOD, EMPTY], live(5000, None)),
    "wiped again after a restore": ([GOOD, backup(2, 300, 250, "new", undone=True)], live(1, 0)),
    "still empty, with a stopped etcd": ([GOOD, EMPTY], replace(live(400, 250, "new"), has_leader=False)),
}
NOT_LOST: dict[str, tuple[list[Backup], Sample | None]] = {
    "no backup": ([], live(1, 0)),
    "only damaged backups": ([backup(1, 9000, 1000, "old", state="damaged")], live(1, 0)),
    "healthy": ([GOOD], live(9500, 1010, "old")),
    "a mass deletion": ([GOOD, backup(2, 9900, 100, "old", secrets=0)], live(9950, 100, "old", secrets=0)),
    "a mass deletion without UIDs": ([backup(1, 9000, 1000), backup(2, 9001, 0)], live(9001, 0)),
    "a defragmentation": ([GOOD, backup(2, 9100, 1000, "old", raw_size=1000)], None),
    "a manual restore of a smaller backup": ([GOOD, backup(2, 800, 300, "old")], live(810, 300, "old")),
    "the same without UIDs": ([backup(0, 800, 300), backup(1, 9000, 1000), backup(2, 820, 290)], live(830, 295)),
    "the same, and only the revision is known": ([backup(0, 400, 300), GOOD], live(410, None)),
    "a manual restore after a wipe": ([GOOD, EMPTY], live(9000, 1000, "old")),
    "the same, with unknown contents": ([GOOD, EMPTY], live(9000, None)),
    "the same, backed up": ([GOOD, EMPTY, backup(3, 9050, 1000, "old")], None),
    "restored by Holdfast": ([GOOD, backup(2, 300, 250, "new", undone=True)], None),
    "accepted": ([GOOD, backup(2, 300, 250, "new", accepted=True)], live(400, 250, "new")),
    "refilled, and the good backup predates UIDs": ([backup(1, 9000, 1000)], live(3000, 950, "new", secrets=5)),
    "a manual restore from before a reinstallation": (
        [GOOD, backup(2, 3000, 950, "new", accepted=True)],
        live(9000, 1000, "old"),
    ),
    "an empty member without a quorum": ([GOOD], replace(live(1, 0), has_leader=False)),
}


@pytest.mark.parametrize("case", LOST)
def test_a_cluster_with_a_new_identity_and_few_keys_has_lost_its_data(case: str) -> None:
    backups, now = LOST[case]
    loss = diagnosis(*backups, now=now)
    assert loss
    assert (loss.last_good, loss.command) == (backups[0][0].backup_id, "holdfast restore run prod --wait")


@pytest.mark.parametrize("case", NOT_LOST)
def test_other_troubles_are_not_called_a_loss_of_data(case: str) -> None:
    backups, now = NOT_LOST[case]
    assert diagnosis(*backups, now=now) is None


def test_the_loss_is_dated_by_the_last_backup_of_the_old_cluster_and_the_first_of_the_new() -> None:
    later = [backup(at, 300 * at, 250, "new") for at in range(3, 40)]
    loss = diagnosis(GOOD, backup(2, 9900, 100, "old"), *later)
    assert loss
    assert (loss.after, loss.before, loss.last_good) == (hour(2), hour(3), GOOD[0].backup_id)
    finding = loss_finding(loss)
    assert mentions(finding.text, "02:00:00Z", "03:00:00Z", "900", "9000", "250", "1000")
    assert finding.hint.endswith(f"holdfast retention accept prod {later[-1][0].backup_id} --confirm prod")


def test_a_healthy_cluster_needs_no_backup_read_and_a_wiped_one_only_a_few() -> None:
    assert backups_to_sample(assess_backups([GOOD[0]])) == []
    emptied = [backup(at, 300, 250)[0] for at in range(2, 500)]
    assert len(backups_to_sample(assess_backups([GOOD[0], *emptied]))) < 10


@pytest.mark.parametrize(("last_revision", "has_point"), [(9400, True), (9000, False)])
def test_the_last_point_is_recommended_only_if_the_log_is_ahead_of_the_good_backup(
    last_revision: int, has_point: bool
) -> None:
    base = LogBase(backup_id=GOOD[0].backup_id, revision=9000, taken_at=hour(1))
    logged = LogRange(
        timeline="20260101T000000Z-start-abcdef",
        first_revision=9000,
        last_revision=last_revision,
        start=hour(1),
        end=hour(1.9),
        bases=(base,),
    )
    loss = diagnosis(GOOD, EMPTY)
    assert loss
    loss = with_last_point(loss, Timeline(cluster_id="prod", ranges=(logged,)))
    assert (loss.has_point, loss.after) == (has_point, hour(1.9) if has_point else hour(1))


def log_until(end: float, last_revision: int, start: float = 0.5) -> LogRange:
    """Return a range whose base is older than the good backup."""
    base = LogBase(backup_id=entry(hour(start)).backup_id, revision=8000, taken_at=hour(start))
    return LogRange(
        timeline="20260101T000000Z-start-abcdef",
        first_revision=8000,
        last_revision=last_revision,
        start=hour(start),
        end=hour(end),
        bases=(base,),
    )


@pytest.mark.parametrize(
    ("logged", "expected"),
    [
        pytest.param(log_until(1.5, 9400), True, id="later writes"),
        pytest.param(log_until(1.5, 9000), False, id="no writes"),
        pytest.param(log_until(1.5, 8900), False, id="the snapshot is later than its id"),
        pytest.param(log_until(1, 9400), False, id="it ends at the backup"),
        pytest.param(log_until(1.5, 8900, start=1.2), True, id="the cluster went back after the backup"),
    ],
)
def test_a_log_reaches_beyond_a_backup_only_with_a_later_state(logged: LogRange, expected: bool) -> None:
    assert reaches_beyond(logged, GOOD[0].backup_id, 9000) == expected


@pytest.mark.parametrize(
    ("logged", "emptied_revision", "has_point", "after"),
    [
        pytest.param(log_until(1.5, 9400), 300, True, 1.5, id="it ends with the wipe"),
        pytest.param(log_until(1.5, 9400), 9400, True, 1, id="it may run on across the loss"),
        pytest.param(log_until(3, 9400), 300, False, 1, id="it ends after the loss"),
        pytest.param(log_until(1.9, 9400, start=1.5), 300, False, 1, id="it starts after the good backup"),
    ],
)
def test_the_log_narrows_the_time_of_a_loss_only_if_it_ends_with_it(
    logged: LogRange, emptied_revision: int, has_point: bool, after: float
) -> None:
    loss = diagnosis(GOOD, EMPTY)
    assert loss
    loss = with_last_point(loss, Timeline(cluster_id="prod", ranges=(logged,)), emptied_revision=emptied_revision)
    assert (loss.has_point, loss.after) == (has_point, hour(after))


def test_a_wipe_after_a_recent_fall_goes_back_only_to_the_fall() -> None:
    fallen = backup(2, 9500, 100, "old", lasting_keys=100)
    loss = diagnosis(GOOD, fallen, now=live(5, 3, "new"))
    assert loss
    assert loss.last_good == fallen[0].backup_id


@pytest.mark.parametrize(("keys", "is_lost"), [(750, False), (749, True), (1333, False), (1334, True)])
def test_an_earlier_identity_is_a_manual_restore_only_with_about_its_keys(keys: int, is_lost: bool) -> None:
    reinstalled = backup(2, 90_000, 5000, "new", accepted=True)
    assert bool(diagnosis(GOOD, reinstalled, now=live(9100, keys, "old"))) == is_lost

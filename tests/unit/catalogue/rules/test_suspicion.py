"""When a verified backup suggests data loss, and for how long that is reported."""

from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from builders.listings import (
    ACCEPTED,
    DAMAGED,
    FOREIGN,
    GOOD,
    IMPORTED,
    INCOMPLETE,
    SEALED,
    SMALL,
    UNDONE,
    Fields,
    day,
    history,
    id_of,
    positions,
    state,
)
from builders.real_etcd import DATA
from holdfast.backup.inspect import inspect_file
from holdfast.catalogue.rules.suspicion import (
    BASELINE_SIZE,
    SHORT_LIVED,
    backups_to_compare,
    baseline_start,
    count_lasting_keys,
    data_losses,
    entries_dated,
    entries_until,
    resources_digest,
    suspicions,
    vanished_findings,
    vanished_resources,
)
from holdfast.common.naming import backup_id
from holdfast.models.backup import BackupEntry, State
from holdfast.models.database import ESSENTIAL, DatabaseHead, DatabaseSummary, ResourceCount

START = datetime(2026, 1, 1, tzinfo=UTC)
NAMES = (*ESSENTIAL, "pods", "deployments")
ALL = resources_digest(NAMES)


def entry(
    day: int,
    keys: int = 1000,
    size: int = 10_000_000,
    *,
    resources: str = ALL,
    state: State = "verified",
    accepted: bool = False,
) -> BackupEntry:
    taken_at = START + timedelta(days=day)
    return BackupEntry(
        cluster_id="prod",
        backup_id=backup_id(taken_at, "recurring", str(day)),
        kind="recurring",
        taken_at=taken_at,
        size=size // 5,
        state=state,
        raw_size=size,
        live_keys=keys,
        resources=resources,
        accepted=accepted,
    )


def week(*, days: int = 7) -> list[BackupEntry]:
    return [entry(day, 1000 + day, 10_000_000 + day) for day in range(days)]


def summary(**counts: int) -> DatabaseSummary:
    return DatabaseSummary(
        sha256="0" * 64,
        size=1,
        head=DatabaseHead(page_size=4096, high_water_pages=1, txid=1, revision=1, compact_revision=-1),
        records=1,
        live_keys=1,
        prefixes=("/registry",),
        resources={name: ResourceCount(count=count, bytes=count) for name, count in counts.items()},
        other_keys=0,
        leases=0,
        encryption_keys=(),
        hash_kv=None,
    )


def codes(*entries: BackupEntry) -> list[tuple[str, str]]:
    return [(finding.level, finding.code) for finding in suspicions(entries)]


def test_stable_cluster_has_no_findings() -> None:
    assert codes(*week(), entry(7, 970, 9_900_000)) == []


def test_losing_more_than_half_of_the_keys_pauses_retention() -> None:
    assert codes(*week(), entry(7, 500)) == [("refuse", "backup_keys_fell")]
    assert codes(*week(), entry(7, 503)) == []


def test_a_database_without_a_key_pauses_retention() -> None:
    (finding,) = suspicions([*week(), entry(7, 0)])
    assert (finding.level, finding.code) == ("refuse", "backup_empty")
    assert entry(7).backup_id in finding.text
    assert finding.hint.endswith(f"holdfast retention accept prod {entry(7).backup_id} --confirm prod")


def test_a_database_that_shrank_to_less_than_half_pauses_retention() -> None:
    assert codes(*week(), entry(7, 800, size=4_900_000)) == [("refuse", "backup_size_fell")]
    assert codes(*week(), entry(7, 800, size=5_100_000)) == []


def test_drops_in_keys_and_size_are_both_reported() -> None:
    assert [code for _, code in codes(*week(), entry(7, 10, 100_000))] == ["backup_keys_fell", "backup_size_fell"]


def test_a_defragmentation_raises_no_alarm() -> None:
    small = [entry(7 + day, size=1_000_000) for day in range(5)]
    reported = [codes(*week(), *small[: count + 1]) for count in range(5)]
    assert reported == [[]] * 5


def test_lost_keys_are_reported_regardless_of_later_backups() -> None:
    lost = [entry(7 + day, 100, 1_000_000) for day in range(50)]
    assert ("refuse", "backup_keys_fell") in codes(*week(), *lost)


def test_size_drop_with_some_lost_keys_stays_reported() -> None:
    lost = [entry(7 + day, 800, 1_000_000) for day in range(50)]
    assert codes(*week(), *lost) == [("refuse", "backup_size_fell")]


def test_finding_clears_when_the_keys_are_back() -> None:
    assert codes(*week(), *[entry(7 + day, 100) for day in range(9)], entry(20)) == []


def test_an_accepted_backup_is_the_new_normal() -> None:
    accepted = entry(7, 100, 1_000_000, accepted=True)
    assert codes(*week(), accepted) == []
    assert codes(*week(), accepted, entry(8, 95, 1_000_000)) == []
    assert codes(*week(), accepted, entry(8, 40, 1_000_000)) == [("refuse", "backup_keys_fell")]


def test_gradual_shrinking_has_no_findings() -> None:
    assert codes(*[entry(day, 100_000 * 95**day // 100**day) for day in range(60)]) == []


def test_a_fall_from_the_previous_backup_counts_although_the_size_is_usual() -> None:
    assert codes(*week(), entry(7, 100_000, 900_000_000), entry(8)) == [("refuse", "backup_keys_fell")]


def test_only_verified_backups_are_compared() -> None:
    states: tuple[State, ...] = ("unsealed", "sealed", "damaged")
    others = [entry(7 + day, 0, 0, state=state) for day, state in enumerate(states)]
    assert codes(*week(), *others) == []
    assert codes(*week(), entry(7, 100), *others) == [("refuse", "backup_keys_fell")]


def test_first_backup_has_no_findings() -> None:
    assert codes() == []
    assert codes(entry(0, 0)) == []


def test_backups_without_statistics_are_not_compared() -> None:
    old = [entry(day, 0, 0, resources="") for day in range(5)]
    assert codes(*old, entry(5)) == []
    assert codes(*week(), entry(7, 100), entry(8, 0, 0, resources="")) == [("refuse", "backup_keys_fell")]


def test_loss_of_all_secrets_is_detected_from_the_listing_and_stays_reported() -> None:
    without = resources_digest(set(NAMES) - {"secrets"})
    lost = [entry(7 + day, resources=without) for day in range(30)]
    (finding,) = suspicions([*week(), *lost])
    assert (finding.level, finding.code) == ("refuse", "resources_vanished")
    assert "all secrets are gone" in finding.text


def test_each_vanished_essential_resource_is_named() -> None:
    for name in ESSENTIAL:
        (finding,) = suspicions([*week(), entry(7, resources=resources_digest(set(NAMES) - {name}))])
        assert f"all {name} are gone" in finding.text


def test_unknown_digest_is_ignored() -> None:
    assert codes(*week(), entry(7, resources="")) == []
    assert codes(*[entry(day, resources="") for day in range(3)], entry(7, resources="00abcd")) == []


def test_short_lived_resources_do_not_change_the_digest() -> None:
    assert resources_digest([*NAMES, *SHORT_LIVED]) == ALL
    assert resources_digest(reversed(NAMES)) == ALL
    assert resources_digest([*NAMES, "pods.example.com/x"]) != ALL
    assert resources_digest(["pods"])[:2] == "00"


def test_reports_are_compared_while_the_baseline_has_other_resources() -> None:
    other = resources_digest(set(NAMES) - {"deployments"})
    history = [*week(), *[entry(7 + day, resources=other) for day in range(BASELINE_SIZE + 1)]]
    assert backups_to_compare(history[:7]) is None
    assert backups_to_compare(history[:8]) == (history[6], history[7])
    assert backups_to_compare(history[:9]) == (history[6], history[8])
    assert backups_to_compare(history) is None


def test_reports_are_not_compared_for_an_accepted_backup() -> None:
    assert backups_to_compare([*week(), entry(7, resources="ff0000", accepted=True)]) is None
    assert backups_to_compare([]) is None


def test_resource_that_lost_all_its_keys_has_vanished() -> None:
    before = summary(secrets=3, pods=2, events=9, leases=4, widgets=0)
    assert vanished_resources(before, summary(pods=1, widgets=0)) == ("secrets",)
    assert vanished_resources(before, before) == ()
    assert vanished_resources(summary(pods=1), before) == ()


def test_vanished_secrets_pause_retention_and_other_resources_only_warn() -> None:
    found = vanished_findings(entry(6), entry(7), ["deployments", "secrets"])
    assert [(each.level, each.code) for each in found] == [
        ("refuse", "resources_vanished"),
        ("warn", "resources_vanished"),
    ]
    assert "deployments" not in found[0].text
    assert vanished_findings(entry(6), entry(7), []) == ()


statistics = st.tuples(st.integers(0, 2000), st.integers(1, 10**9), st.booleans())
histories = st.lists(statistics, max_size=25).map(
    lambda days: [entry(day, keys, size, accepted=accepted) for day, (keys, size, accepted) in enumerate(days)]
)


@given(history=histories, seed=st.randoms(use_true_random=False))
def test_order_does_not_matter(history: list[BackupEntry], seed: object) -> None:
    shuffled = list(history)
    seed.shuffle(shuffled)  # type: ignore[attr-defined]
    assert suspicions(shuffled) == suspicions(history)


@given(history=histories)
def test_accepting_the_newest_ends_every_suspicion(history: list[BackupEntry]) -> None:
    accepted = [*history[:-1], *(each.model_copy(update={"accepted": True}) for each in history[-1:])]
    assert suspicions(accepted) == ()


@given(history=histories)
def test_repeating_a_backup_with_lost_keys_repeats_its_findings(history: list[BackupEntry]) -> None:
    lost = [("refuse", "backup_keys_fell"), ("refuse", "backup_empty")]
    if any(each in lost for each in codes(*history)):
        repeated = entry(len(history), history[-1].live_keys, history[-1].raw_size)
        assert codes(*history, repeated) == codes(*history)


@pytest.mark.parametrize("name", ["a", "b"])
def test_a_real_cluster_has_every_essential_resource(name: str) -> None:
    found = inspect_file(DATA / f"kubeadm-{name}.db.zst")
    present = {resource for resource, counted in found.resources.items() if counted.count}
    assert set(ESSENTIAL) <= present
    assert resources_digest(present)[:2] == "ff"
    assert vanished_resources(found, found) == ()


OTHER = "bbbbbbbb"
NO_SECRETS: Fields = {"resources": "fe0000"}
RESTORED: Fields = IMPORTED | {"restored": True}


def losses(*changes: Fields) -> list[int]:
    entries = history(*changes)
    return positions(entries, data_losses(entries))


@pytest.mark.parametrize(
    ("before", "after", "kind"),
    [
        pytest.param(state(), state(identity=OTHER), "wipe", id="a new identity"),
        pytest.param(state(revision=9), state(0, revision=3), "fall", id="the same identity"),
        pytest.param(state(), state(0, identity=""), "wipe", id="nothing is left"),
        pytest.param(GOOD, state(0, identity="") | {"live_keys": 20}, "wipe", id="only Events are left"),
        pytest.param(state(), state(100, identity=""), "wipe", id="kube-system is gone"),
        pytest.param(state(), state(100, identity="") | INCOMPLETE, "fall", id="kube-system was not listed"),
        pytest.param(state(), state(identity="") | NO_SECRETS, "fall", id="only the Secrets are gone"),
        pytest.param({"revision": 9}, state(100, revision=1), "wipe", id="the revision fell"),
        pytest.param({"revision": 9}, state(100, revision=9), "fall", id="the revision stayed"),
        pytest.param({"revision": 9}, state(100), "fall", id="the revision is unknown"),
        pytest.param(GOOD, SMALL | NO_SECRETS, "wipe", id="most keys and every Secret"),
        pytest.param(GOOD, SMALL | {"identity": OTHER}, "fall", id="only the new identity is known"),
        pytest.param(GOOD, SMALL | {"lasting_keys": 100}, "fall", id="only the lasting keys are known"),
        pytest.param(GOOD, SMALL, "unknown", id="an early release"),
    ],
)
def test_a_wipe_needs_evidence(before: Fields, after: Fields, kind: str) -> None:
    loss = data_losses(history(before, after))[id_of(1)]
    assert (loss.is_wipe, loss.is_fall) == (kind == "wipe", kind == "fall")
    assert ("--confirm" in loss.findings[0].hint) == loss.is_wipe


@pytest.mark.parametrize(
    ("second", "third", "last_good", "first"),
    [
        pytest.param(state(100), state(90), 0, 1, id="a fall lasts"),
        pytest.param(state(100), state(10), 1, 2, id="a second fall"),
        pytest.param(state(100), state(5, identity=OTHER), 1, 2, id="a wipe after a fall"),
        pytest.param(state(100, identity=OTHER), state(5, identity=OTHER), 0, 1, id="a wiped cluster shrinks"),
        pytest.param(state(5, identity=OTHER), state(100), 0, 2, id="a manual restore brings back too little"),
    ],
)
def test_a_loss_names_the_backups_on_both_sides_of_its_start(
    second: Fields, third: Fields, last_good: int, first: int
) -> None:
    loss = data_losses(history(state(), second, third))[id_of(2)]
    assert (loss.last_good, loss.noticed_at) == (id_of(last_good), day(first))


@pytest.mark.parametrize(
    ("before", "after", "is_suspicious"),
    [
        pytest.param(state(), state(100), False, id="the same"),
        pytest.param(state(), state(75), False, id="three quarters are left"),
        pytest.param(state(), state(74), True, id="fewer are left"),
        pytest.param(state(1450), state(100), False, id="half as many again are gone"),
        pytest.param(state(1451), state(100), True, id="more are gone"),
        pytest.param(state(), state(100) | NO_SECRETS, True, id="the Secrets are gone too"),
        pytest.param(state(), state(100, identity=OTHER), True, id="a wipe"),
    ],
)
@pytest.mark.parametrize("start", [(state(), state(100) | ACCEPTED), (state(100) | ACCEPTED | {"fell_from": 1000},)])
def test_a_fall_like_an_accepted_one_raises_no_alarm(
    start: tuple[Fields, ...], before: Fields, after: Fields, is_suspicious: bool
) -> None:
    assert bool(losses(*start, before, after)) == is_suspicious


def test_a_fall_may_repeat_any_of_several_accepted_ones() -> None:
    accepted = (state(keys) | ACCEPTED | {"fell_from": 1000} for keys in (100, 400))
    assert losses(*accepted, state(), state(100)) == []


def test_an_accepted_wipe_excuses_no_fall() -> None:
    wiped, grown = state(100, identity=OTHER), state(identity=OTHER)
    assert losses(state(), wiped | ACCEPTED, grown, wiped) == [3]


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        pytest.param((state(), state(9000) | IMPORTED, state()), [], id="an import is no baseline"),
        pytest.param((state(), state(9000) | RESTORED, state()), [2], id="until it is restored"),
        pytest.param((state(), state(identity=OTHER) | IMPORTED), [1], id="another cluster's import"),
        pytest.param((state(), state(identity=OTHER) | RESTORED, state(identity=OTHER)), [], id="that was restored"),
        pytest.param((state(), state(100) | RESTORED, state(100)), [1, 2], id="its restore explains no loss"),
        pytest.param((state(100), state() | UNDONE, state(100) | IMPORTED), [], id="an import after a restore"),
        pytest.param((state() | UNDONE, state(100) | IMPORTED), [1], id="an import after only undone backups"),
        pytest.param((state(100), state() | UNDONE, state(100)), [], id="a backup after a restore"),
        pytest.param((state(100), state() | UNDONE, state(100) | UNDONE), [2], id="a loss that the restore undid"),
        pytest.param((state() | UNDONE, state(100)), [1], id="only undone backups are left"),
        pytest.param((GOOD, SMALL | {"raw_size": 0}), [], id="no size"),
    ],
)
def test_only_the_clusters_own_line_is_a_baseline(changes: tuple[Fields, ...], expected: list[int]) -> None:
    assert losses(*changes) == expected


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        pytest.param((GOOD, {"live_keys": 500}), [], id="exactly half"),
        pytest.param((state(500) | {"live_keys": 9000}, state(500)), [], id="Events expire"),
        pytest.param((state(), state(400) | {"live_keys": 1000}), [1], id="Events hide nothing"),
        pytest.param((state(), state(), state(5000), state(2000)), [3], id="against the previous backup"),
        pytest.param((GOOD, state(400) | {"live_keys": 1000}), [], id="an early release counted Events"),
        pytest.param((state(400) | {"live_keys": 1000}, GOOD), [], id="and so does its later backup"),
        pytest.param((state(), state(600) | {"raw_size": 1000}), [], id="a smaller file with enough lasting keys"),
        pytest.param((GOOD, {"live_keys": 600, "raw_size": 499_999}), [1], id="a smaller file, and fewer keys"),
        pytest.param((GOOD, {"live_keys": 600, "raw_size": 500_000}), [], id="a file of half the size"),
        pytest.param((GOOD, {"live_keys": 900, "raw_size": 1000}), [], id="a defragmentation"),
    ],
)
def test_like_is_compared_with_like(changes: tuple[Fields, ...], expected: list[int]) -> None:
    assert losses(*changes) == expected


@pytest.mark.parametrize(
    ("first", "expected"),
    [
        (state(499) | NO_SECRETS, []),
        (state(500) | NO_SECRETS, [1]),
        (state(499), [1]),
        (state(499) | NO_SECRETS | INCOMPLETE, [1]),
    ],
)
def test_a_new_identity_is_no_loss_only_if_the_cluster_was_empty_before(first: Fields, expected: list[int]) -> None:
    assert losses(first, state(identity=OTHER)) == expected


@pytest.mark.parametrize("newest", [DAMAGED, IMPORTED, FOREIGN])
def test_only_the_clusters_own_sound_backup_ends_the_alarm(newest: Fields) -> None:
    assert [finding.code for finding in suspicions(history(GOOD, SMALL, newest))] == ["backup_keys_fell"]


def test_a_misdated_backup_takes_its_place_by_its_upload() -> None:
    entries = history(GOOD, state(100), state() | {"uploaded_at": day(0.5)})
    assert [finding.code for finding in suspicions(entries)] == ["backup_keys_fell"]
    assert entries_until(entries, id_of(2)) == [entries[0], entries[2]]


def test_a_period_keeps_a_misdated_acceptance() -> None:
    misdated = {"uploaded_at": day(0)}
    entries = history(GOOD, ACCEPTED, misdated, ACCEPTED | misdated)
    assert entries_dated(entries, lambda entry: entry.taken_at == day(0)) == [entries[0], entries[3]]


@pytest.mark.parametrize("flaw", [UNDONE, IMPORTED, DAMAGED, {"uploaded_at": day(0)}, {"accepted": False}])
def test_the_baseline_starts_at_the_last_acceptance_in_the_clusters_own_line(flaw: Fields) -> None:
    assert baseline_start(history(ACCEPTED, ACCEPTED, ACCEPTED | flaw)) == id_of(1)


def test_keys_that_expire_by_themselves_are_not_lasting() -> None:
    database = summary(events=700, leases=5, secrets=30).model_copy(update={"live_keys": 735})
    assert count_lasting_keys(database) == 30


@pytest.mark.parametrize(
    "latest",
    [
        pytest.param([entry(7, size=2_000_000), entry(8, 800, 2_000_000)], id="a defragmentation, then a clean-up"),
        pytest.param([entry(7, 800), entry(8, 800, 2_000_000)], id="a clean-up, then a defragmentation"),
    ],
)
def test_two_harmless_changes_do_not_add_up_to_a_loss(latest: list[BackupEntry]) -> None:
    assert not data_losses([*week(), *latest])


def test_a_backup_that_was_not_verified_is_not_taken_for_an_empty_one() -> None:
    assert not data_losses(history(GOOD, SEALED, GOOD))

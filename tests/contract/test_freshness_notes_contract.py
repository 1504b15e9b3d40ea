"""Contract for remembering reported freshness findings: in memory, and in DynamoDB (on moto)."""

from datetime import UTC, datetime

from builders.specs import cluster_spec
from builders.states import State
from holdfast.models.freshness import Announcements, KnownFault


def test_nothing_is_remembered_at_first(state: State) -> None:
    assert state.notes.reported_codes() == {}


def test_codes_are_stored_per_cluster_and_the_last_write_wins(state: State) -> None:
    state.notes.remember("prod-1", ("backup_stale",))
    state.notes.remember("prod-2", ("backup_keys_fell", "backup_size_fell"))
    state.notes.remember("prod-1", ("clock_suspect",))
    assert state.notes.reported_codes() == {
        "prod-1": ("clock_suspect",),
        "prod-2": ("backup_keys_fell", "backup_size_fell"),
    }


def test_storing_no_codes_removes_the_note_idempotently(state: State) -> None:
    state.notes.remember("prod-1", ("backup_stale",))
    for _ in range(2):
        state.notes.remember("prod-1", ())
    assert state.notes.reported_codes() == {}


def test_notes_are_not_listed_as_clusters(state: State) -> None:
    state.clusters.put(cluster_spec(), replace=False)
    state.notes.remember("prod-9", ("backup_stale",))
    assert [spec.id for spec in state.clusters.list()] == ["prod-1"]


def test_a_thousand_clusters_are_remembered(state: State) -> None:
    expected = {f"c-{number}": ("backup_stale",) for number in range(1000)}
    for cluster_id, codes in expected.items():
        state.notes.remember(cluster_id, codes)
    assert state.notes.reported_codes() == expected


def test_announcements_outlast_the_codes(state: State) -> None:
    now = datetime(2026, 10, 1, tzinfo=UTC)
    known = Announcements(at=now, faults={"backup_stale": KnownFault(ended_at=now)})
    state.notes.remember("prod-1", (), known)
    state.notes.remember("prod-2", ("backup_stale",))
    assert (state.notes.reported_codes(), state.notes.announcements()) == (
        {"prod-2": ("backup_stale",)},
        {"prod-1": known},
    )
    state.notes.remember("prod-1", ())
    assert state.notes.announcements() == {}

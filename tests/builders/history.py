"""Backup listings of a cluster, for testing decisions that span many backups."""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime, timedelta

from hypothesis import strategies as st

from holdfast.common.naming import backup_id
from holdfast.models.backup import BackupEntry, Kind, State
from holdfast.models.retention import RetentionRule, RetentionSpec

HISTORY_START = datetime(2026, 1, 1, tzinfo=UTC)
STATES: tuple[State, ...] = ("unsealed", "sealed", "verified", "damaged")
KINDS: tuple[Kind, ...] = ("recurring", "manual")


def entry(
    taken_at: datetime,
    state: State = "verified",
    kind: Kind = "recurring",
    *,
    held: bool = False,
    accepted: bool = False,
    live_keys: int = 1000,
    size: int = 1,
    cluster: str = "prod",
) -> BackupEntry:
    return BackupEntry(
        cluster_id=cluster,
        backup_id=backup_id(taken_at, kind, "seed"),
        kind=kind,
        taken_at=taken_at,
        size=size,
        state=state,
        raw_size=10_000_000,
        live_keys=live_keys,
        resources="ff0000",
        held=held,
        accepted=accepted,
    )


def every(
    step: timedelta, times: int, *, start: datetime = HISTORY_START, kind: Kind = "recurring", cluster: str = "prod"
) -> list[BackupEntry]:
    """Return verified backups at regular intervals, oldest first."""
    return [entry(start + step * number, kind=kind, cluster=cluster) for number in range(times)]


def ids(entries: Iterable[BackupEntry]) -> list[str]:
    return [each.backup_id for each in entries]


def _entry_at(drawn: tuple[int, State, Kind, bool]) -> BackupEntry:
    minutes, state, kind, held = drawn
    return entry(HISTORY_START + timedelta(minutes=minutes), state, kind, held=held)


def _unique_by_id(entries: Sequence[BackupEntry]) -> list[BackupEntry]:
    return list({each.backup_id: each for each in entries}.values())


# Offsets in minutes, up to over two years. The narrow range makes several backups fall into the same hour.
moments = st.one_of(st.integers(0, 300), st.integers(0, 60 * 24 * 40), st.integers(0, 60 * 24 * 800))
histories = st.lists(
    st.tuples(moments, st.sampled_from(STATES), st.sampled_from(KINDS), st.booleans()).map(_entry_at), max_size=24
).map(_unique_by_id)
_NUMBERS = {name: st.integers(0, 6) for name in RetentionRule.model_fields}
rules = st.fixed_dictionaries(_NUMBERS).filter(lambda numbers: any(numbers.values()))
specs = st.tuples(
    rules, st.one_of(st.none(), rules), st.integers(min_value=1, max_value=5), st.integers(min_value=0, max_value=20)
).map(
    lambda drawn: RetentionSpec(
        **drawn[0],
        manual=RetentionRule(**drawn[1]) if drawn[1] else None,
        keep_at_least=drawn[2],
        unverified_days=drawn[3],
    )
)

"""Contract for leases, which allow one run per cluster at a time: in memory, and DynamoDB (on moto)."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from threading import Barrier

import pytest

from builders.runs import NOON
from builders.states import State
from holdfast.adapters.state.base import Leases
from holdfast.adapters.state.failures import LeaseHeldError
from holdfast.errors import RefusedError

SOON = NOON + timedelta(minutes=15)
RACES = 15


def holder(leases: Leases, cluster: str) -> str:
    """Return the lease's owner, as named in the error that another caller gets."""
    with pytest.raises(RefusedError) as caught:
        leases.acquire(cluster, "somebody else", now=NOON, expires_at=SOON)
    (named,) = [owner for owner in ("run-a", "run-b") if owner in caught.value.message]
    return named


def test_held_lease_is_refused_with_its_owner_and_expiry(state: State) -> None:
    state.leases.acquire("prod-1", "run-a", now=NOON, expires_at=SOON)

    with pytest.raises(RefusedError) as caught:
        state.leases.acquire("prod-1", "run-b", now=NOON + timedelta(minutes=14), expires_at=SOON)

    assert caught.value.code == "lease_held"
    assert isinstance(caught.value, LeaseHeldError)
    assert caught.value.owner == "run-a"
    assert "run-a" in caught.value.message
    assert "2026-11-20T12:15:00Z" in caught.value.message


def test_owner_can_extend_its_lease_by_acquiring_it_again(state: State) -> None:
    state.leases.acquire("prod-1", "run-a", now=NOON, expires_at=SOON)
    state.leases.acquire("prod-1", "run-a", now=NOON, expires_at=SOON + timedelta(minutes=5))

    with pytest.raises(RefusedError, match="12:20:00"):
        state.leases.acquire("prod-1", "run-b", now=SOON, expires_at=SOON)


def test_an_expired_lease_is_taken_over(state: State) -> None:
    state.leases.acquire("prod-1", "run-a", now=NOON, expires_at=SOON)
    state.leases.acquire("prod-1", "run-b", now=SOON, expires_at=SOON + timedelta(minutes=15))

    with pytest.raises(RefusedError, match="run-b"):
        state.leases.acquire("prod-1", "run-a", now=SOON, expires_at=SOON)


def test_a_released_lease_is_free_and_only_its_owner_releases_it(state: State) -> None:
    state.leases.acquire("prod-1", "run-a", now=NOON, expires_at=SOON)
    state.leases.release("prod-1", "run-b")
    with pytest.raises(RefusedError, match="run-a"):
        state.leases.acquire("prod-1", "run-b", now=NOON, expires_at=SOON)

    state.leases.release("prod-1", "run-a")
    state.leases.acquire("prod-1", "run-b", now=NOON, expires_at=SOON)


def test_releasing_a_free_lease_is_not_an_error(state: State) -> None:
    state.leases.release("prod-1", "run-a")
    state.leases.acquire("prod-1", "run-b", now=NOON, expires_at=SOON)

    assert holder(state.leases, "prod-1") == "run-b"


def test_leases_of_different_clusters_are_independent(state: State) -> None:
    state.leases.acquire("prod-1", "run-a", now=NOON, expires_at=SOON)
    state.leases.acquire("prod-2", "run-b", now=NOON, expires_at=SOON)

    assert (holder(state.leases, "prod-1"), holder(state.leases, "prod-2")) == ("run-a", "run-b")


def winners_of_a_race(leases: Leases, cluster: str) -> list[str]:
    """Let four runs request the lease at once, and return those that got it."""
    owners = "abcd"
    barrier = Barrier(len(owners))

    def compete(owner: str) -> str | None:
        barrier.wait()
        try:
            leases.acquire(cluster, owner, now=NOON, expires_at=SOON)
        except RefusedError:
            return None
        return owner

    with ThreadPoolExecutor(len(owners)) as pool:
        return [owner for owner in pool.map(compete, owners) if owner]


def test_only_one_concurrent_caller_gets_the_lease(state: State) -> None:
    for round_number in range(RACES):
        assert len(winners_of_a_race(state.leases, f"c-{round_number}")) == 1


def test_only_one_concurrent_caller_takes_over_an_expired_lease(state: State) -> None:
    for round_number in range(RACES):
        cluster = f"c-{round_number}"
        state.leases.acquire(cluster, "dead", now=NOON - timedelta(hours=1), expires_at=NOON)

        assert len(winners_of_a_race(state.leases, cluster)) == 1


def test_renewal_extends_a_lease_even_after_it_expired(state: State) -> None:
    state.leases.acquire("prod-1", "run-a", now=NOON, expires_at=NOON + timedelta(minutes=1))
    state.leases.renew("prod-1", "run-a", expires_at=SOON)

    assert holder(state.leases, "prod-1") == "run-a"


def test_a_lease_of_another_run_is_not_renewed(state: State) -> None:
    state.leases.acquire("prod-1", "run-b", now=NOON, expires_at=SOON)

    with pytest.raises(RefusedError) as caught:
        state.leases.renew("prod-1", "run-a", expires_at=SOON)

    assert caught.value.code == "lease_lost"
    assert holder(state.leases, "prod-1") == "run-b"


def test_released_lease_cannot_be_renewed(state: State) -> None:
    state.leases.acquire("prod-1", "run-a", now=NOON, expires_at=SOON)
    state.leases.release("prod-1", "run-a")

    with pytest.raises(RefusedError, match="lease_lost"):
        state.leases.renew("prod-1", "run-a", expires_at=SOON)

    state.leases.acquire("prod-1", "run-b", now=NOON, expires_at=SOON)

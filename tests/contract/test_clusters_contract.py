"""Contract for cluster registries: in memory, and DynamoDB (on moto)."""

import pytest

from builders.specs import cluster_spec
from builders.states import State
from holdfast.errors import PermanentError, RefusedError


def test_spec_is_returned_as_stored(state: State) -> None:
    spec = cluster_spec(description="the one in Frankfurt", retention={"keep_last": 7})

    assert state.clusters.put(spec, replace=False) is True
    assert state.clusters.get("prod-1") == spec


def test_a_second_cluster_with_the_same_id_is_refused(state: State) -> None:
    first = cluster_spec(description="first")
    state.clusters.put(first, replace=False)

    with pytest.raises(RefusedError) as caught:
        state.clusters.put(cluster_spec(description="second"), replace=False)

    assert caught.value.code == "cluster_exists"
    assert state.clusters.get("prod-1") == first


def test_spec_is_replaced_when_requested(state: State) -> None:
    state.clusters.put(cluster_spec(description="first"), replace=True)

    assert state.clusters.put(cluster_spec(description="second"), replace=True) is False
    assert state.clusters.get("prod-1").description == "second"


def test_unknown_cluster_is_named_in_the_error(state: State) -> None:
    with pytest.raises(PermanentError, match="prod-9") as caught:
        state.clusters.get("prod-9")

    assert caught.value.code == "cluster_unknown"


def test_specs_are_listed_by_id_and_a_removed_one_is_gone(state: State) -> None:
    for cluster_id in ("prod-2", "alpha", "prod-1"):
        state.clusters.put(cluster_spec(cluster_id), replace=False)

    assert state.clusters.remove("prod-1") is True
    assert state.clusters.remove("prod-1") is False
    assert [spec.id for spec in state.clusters.list()] == ["alpha", "prod-2"]


def test_readable_returns_all_specs_if_none_is_broken(state: State) -> None:
    assert state.clusters.readable() == ((), {})
    for cluster_id in ("prod-2", "alpha"):
        state.clusters.put(cluster_spec(cluster_id), replace=False)
    specs, unreadable = state.clusters.readable()
    assert ([spec.id for spec in specs], unreadable) == (["alpha", "prod-2"], {})


def test_machines_are_recorded_only_for_as_long_as_their_cluster_exists(state: State) -> None:
    state.clusters.put(cluster_spec(), replace=False, instances={"n1": "i-00000001"})
    assert state.clusters.instances() == {"prod-1": {"n1": "i-00000001"}}
    state.clusters.put_instances("prod-1", {"n2": "i-00000002"})
    assert (state.clusters.instances(), state.clusters.list()) == ({"prod-1": {"n2": "i-00000002"}}, [cluster_spec()])
    state.clusters.remove("prod-1")
    state.clusters.put_instances("prod-1", {"n2": "i-00000002"})
    assert (state.clusters.instances(), state.clusters.list()) == ({}, [])

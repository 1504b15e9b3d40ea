"""Which changes to a cluster file a run in progress tolerates."""

from typing import Any

import pytest

from builders.fake_nodes import nodes_spec
from builders.specs import cluster_spec
from holdfast.models.cluster import ClusterSpec
from holdfast.runs.rules.cluster_target import same_target


def with_transport(spec: ClusterSpec, **changes: Any) -> ClusterSpec:
    transport = spec.transport.model_dump(mode="json") | changes
    return ClusterSpec.model_validate(spec.model_dump(mode="json") | {"transport": transport})


NODES = [{"name": node.name, "host": node.host} for node in nodes_spec().transport.nodes]  # type: ignore[union-attr]
RENAMED = [{"name": "a1", "host": NODES[0]["host"]}, *NODES[1:]]
SWAPPED = [{"name": "n1", "host": NODES[1]["host"]}, {"name": "n2", "host": NODES[0]["host"]}, NODES[2]]


@pytest.mark.parametrize(
    "changed",
    [
        nodes_spec(description="another", schedule=None, retention={"keep_last": 5}),
        nodes_spec(storage={"attempts": 3}),
        with_transport(nodes_spec(), credentials="holdfast/prod-1/new-key", user="root"),
        with_transport(nodes_spec(), nodes=NODES[::-1]),
        with_transport(nodes_spec(), nodes=[NODES[0] | {"host": "10.78.0.99"}, *NODES[1:]]),
    ],
)
def test_connection_and_policy_changes_keep_the_same_target(changed: ClusterSpec) -> None:
    assert same_target(nodes_spec(), changed)


@pytest.mark.parametrize(
    "changed",
    [
        cluster_spec(),
        nodes_spec(count=2),
        nodes_spec(driver="rke2"),
        nodes_spec(storage={"folder": "team"}),
        with_transport(nodes_spec(), nodes=RENAMED),
        with_transport(nodes_spec(), nodes=SWAPPED),
        with_transport(nodes_spec(), nodes=[each | {"host": f"other-{each['name']}"} for each in NODES]),
    ],
)
def test_other_nodes_driver_or_storage_are_a_different_target(changed: ClusterSpec) -> None:
    assert not same_target(nodes_spec(), changed)

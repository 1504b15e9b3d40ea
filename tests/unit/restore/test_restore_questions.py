"""How often a restore queries each node, and that the gate's shorter query misses nothing."""

import pytest

from builders.fake_node_backups import CLUSTER
from builders.gated_cluster import ALL_NODES, GatedCluster, gated_cluster
from builders.messages import mentions
from holdfast.common.naming import run_key
from holdfast.models.command import Command

PLANNING = ["survey", "etcd", "facts"]


@pytest.fixture
def cluster() -> GatedCluster:
    return gated_cluster()


def questions(cluster: GatedCluster) -> list[str]:
    """Return the restore's queries of n1, in order."""
    started = cluster.services.transport.started  # type: ignore[union-attr]
    return [
        key.split(".")[-2] for node, key in started if node == "n1" and key.startswith("run-") and ".started." in key
    ]


def test_after_an_immediate_approval_no_node_is_surveyed_again(cluster: GatedCluster) -> None:
    cluster.execute()
    assert (questions(cluster), "swap" in cluster.nodes.ran) == ([*PLANNING, "recheck"], True)


@pytest.mark.parametrize("minutes", [2, -2], ids=["late", "clock went back"])
def test_any_other_approval_is_followed_by_a_survey(cluster: GatedCluster, minutes: int) -> None:
    cluster.execute(lambda: cluster.wait(minutes=minutes))
    assert questions(cluster) == [*PLANNING, "survey", "etcd"]


def test_a_node_whose_files_have_changed_is_surveyed_again(cluster: GatedCluster) -> None:
    cluster.execute(lambda: cluster.nodes.replacements.update({"--snapshot-count=10000": "--snapshot-count=5000"}))
    assert questions(cluster) == [*PLANNING, "recheck", "survey", "etcd"]


def test_surveys_that_were_altered_in_the_bucket_are_not_used(cluster: GatedCluster) -> None:
    def alter() -> None:
        key = run_key(CLUSTER, "run-1", "surveys.json")
        cluster.services.writer.put(key, cluster.services.reader.read(key).replace(b"2379", b"2479"))

    cluster.execute(alter)
    assert (questions(cluster), "swap" in cluster.nodes.ran) == ([*PLANNING, "survey", "etcd"], True)


@pytest.mark.parametrize(
    ("state", "words"),
    [
        ({"cluster_id": 0xC2}, ("c2", "c1")),
        ({"revision": 20_000}, ("gone back", "50000", "20000")),
        ({"revision": 10**15}, ("revision bump",)),
        ({"members": 4}, ("other members",)),
        ({"unreachable": ALL_NODES}, ("no report", "n1")),
    ],
)
def test_a_change_just_before_an_immediate_approval_still_needs_a_new_plan(
    cluster: GatedCluster, state: dict[str, object], words: tuple[str, ...]
) -> None:
    error = cluster.execute(lambda: vars(cluster.nodes).update(state)).error
    assert error
    assert (error.code, mentions(error.message, *words)) == ("plan_outdated", True)
    assert "recheck" in questions(cluster)
    assert "stop_pods" not in cluster.nodes.ran


def test_only_an_api_server_without_its_etcd_gets_the_short_probe(cluster: GatedCluster) -> None:
    is_short: dict[str, bool] = {}
    program = cluster.nodes.program

    def note(node: str, command: Command) -> object:
        if "has_no_leader" in command.values:
            is_short[node] = bool(command.values["has_no_leader"])
        return program(node, command)

    cluster.nodes.etcd_down = frozenset({"n3"})
    cluster.services.transport.program = note  # type: ignore[union-attr]
    cluster.execute()
    assert is_short == {"n1": False, "n2": False, "n3": True}

"""A member that is replaced in place keeps its Node's labels and taints, and is stopped without needless waits."""

import json
from functools import cache
from typing import Any

import pytest

from builders.fake_node_restores import restorable_cluster, run_started_state
from holdfast.models.restore import RestorePlan
from holdfast.restore.plan.rules.hosts.node_objects import KnownNodes, with_nodes

ROLE = "node-role.kubernetes.io/control-plane"
TAINT = {"key": ROLE, "effect": "NoSchedule"}
NODE = {"metadata": {"labels": {ROLE: "", "rack": "7"}}, "spec": {"taints": [TAINT], "podCIDR": "192.0.2.0/24"}}


@cache
def replacement(api: str = "down") -> RestorePlan:
    services, nodes, _ = restorable_cluster()
    nodes.etcd_down, nodes.health = frozenset({"n3"}), {"n3": {"data": "damaged", "api": api}}
    return run_started_state(services, replace="n3")


def written_node(known: KnownNodes) -> Any:
    step = with_nodes(replacement(), known)[0].steps_of("RestartCluster")[0]
    verb, name, body = step.commands[0].values["nodes"].split(" ", 2)
    assert (verb, name, step.commands[0].node != "n3") == ("ensure", "n3", True)
    return json.loads(body)


@pytest.mark.parametrize("now", [{}, {"n3": {"metadata": {}}}], ids=["deleted", "registered as a worker"])
def test_a_node_gets_its_former_labels_and_taints_but_not_its_pod_range(now: dict[str, Any]) -> None:
    node = written_node(KnownNodes(now, earlier={"n3": NODE}))
    assert (node["metadata"]["labels"], node["spec"]) == ({ROLE: "", "rack": "7"}, {"taints": [TAINT]})


def test_a_node_that_no_backup_has_gets_the_role_of_its_peers() -> None:
    node = written_node(KnownNodes({"n1": NODE}))
    assert (node["metadata"]["labels"], node["spec"]) == ({ROLE: ""}, {"taints": [TAINT]})


def test_a_node_that_has_its_role_is_left_alone() -> None:
    assert with_nodes(replacement(), KnownNodes({"n3": NODE}))[0] == replacement()


@pytest.mark.parametrize(("api", "patience_s"), [("down", "0"), ("up", None)])
def test_only_a_node_that_serves_clients_is_given_time_to_stop(api: str, patience_s: str | None) -> None:
    for name in ("stop-api", "stop-etcd"):
        assert replacement(api).step(name).commands[0].values.get("patience_s") == patience_s

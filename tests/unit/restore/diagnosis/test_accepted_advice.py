"""The planner also checks the advice for tagged machines, and the move that a verdict offers beside a repair."""

from builders.fake_node_restores import restorable_cluster
from builders.fake_nodes import nodes_spec
from builders.services import MemoryServices
from holdfast.models.health import Diagnosis
from holdfast.restore.diagnosis.members import inspect_registered
from unit.runs.test_tagged_machines import TAGGED, Account

ALL = frozenset(("n1", "n2", "n3"))


def verdict_of(services: MemoryServices) -> Diagnosis:
    verdict = inspect_registered(services, "prod-1", wait=lambda _: None).verdict
    assert verdict
    return verdict


def test_a_tagged_cluster_is_not_advised_a_restore_that_would_be_refused() -> None:
    account = Account()
    account.clusters.put(nodes_spec(transport=TAGGED), replace=False)
    account.backed_up()
    nodes = account._simulated
    nodes.etcd_down, nodes.health = ALL, {each: {"data": "damaged"} for each in ALL}
    assert verdict_of(account).commands[0].line.startswith("holdfast restore run")

    nodes.facts = {"etcd_tool": ""}

    assert "(tool_missing)" in verdict_of(account).advice


def test_a_move_that_would_be_refused_comes_after_what_blocks_it() -> None:
    services, nodes, _ = restorable_cluster()
    log = "listen tcp 192.0.2.9:2380: bind: cannot assign requested address"
    nodes.etcd_down, nodes.health = ALL, {each: {"etcd_log": log} for each in ALL}
    nodes.replacements = {"machine=": "addresses=192.0.2.9\nmachine="}
    nodes.facts = {"etcd_tool": ""}

    verdict = verdict_of(services)

    blocker, later = verdict.advice.split("Once that is fixed")
    assert (verdict.cause, verdict.move, "restore run" in blocker) == ("address_changed", None, False)
    assert ("(tool_missing)" in blocker, "--new-hosts" in later) == (True, True)

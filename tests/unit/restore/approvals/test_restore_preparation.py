"""The preparation, through whole runs: when it starts, how it ends, and that the run never depends on it."""

from collections.abc import Set as AbstractSet
from dataclasses import replace

import pytest

from builders.fake_node_backups import CLUSTER
from builders.fake_node_restores import run_started_state
from builders.gated_cluster import ALL_NODES, GatedCluster, gated_cluster
from builders.restore_machine import ChangeMachine, Stopped
from doubles.memory_transports import MemoryTransport
from holdfast.adapters.transports.base import Running
from holdfast.errors import PermanentError
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore import ChangeRequest, ChangeRun
from holdfast.restore.approvals.approval import decline
from holdfast.restore.approvals.impact import estimate_impact
from holdfast.restore.approvals.rules.preparation import is_urgent
from holdfast.restore.execution.preparation import MAX_SENDING, start_preparation
from holdfast.restore.records.run_state import run_of
from holdfast.runs.services import Services


class Nodes(MemoryTransport):
    """The preparation never ends. It raises `error`, or is sent only after `unsent_polls` polls of any node."""

    error: PermanentError | None = None
    unsent_polls = 0

    def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:
        if ".prepare." not in key:
            return super().run(node, key, command, handle)
        if self.error:
            raise self.error
        self.unsent_polls -= 1
        if self.unsent_polls < 0:
            super().run(node, key, replace(command, script=""), handle)
        return Running(handle="a command", is_sent=self.unsent_polls < 0)

    @property
    def prepared(self) -> set[str]:
        return {node for node, key in self._steps if ".prepare." in key}


@pytest.fixture
def cluster() -> GatedCluster:
    cluster = gated_cluster()
    cluster.nodes.etcd_down = ALL_NODES
    return cluster


@pytest.fixture
def nodes(cluster: GatedCluster) -> Nodes:
    cluster.services.transport = nodes = Nodes(sorted(ALL_NODES), cluster.nodes.program)
    return nodes


@pytest.mark.parametrize("unsent_polls", [0, 7], ids=["ssh", "ssm"])
def test_a_cluster_that_is_down_prepares_before_the_approval(
    cluster: GatedCluster, nodes: Nodes, unsent_polls: int
) -> None:
    waiting: list[tuple[AbstractSet[str], list[str]]] = []
    nodes.unsent_polls = unsent_polls
    outcome = cluster.execute(lambda: waiting.append((nodes.prepared, [*cluster.nodes.ran])), allow=[])
    assert waiting == [(ALL_NODES, [])]
    assert [*dict.fromkeys(cluster.nodes.ran)] == ["fetch", "rebuild", "stop_pods", "swap"]
    plan = cluster.plan_of(outcome)
    assert "before the approval" in dict(estimate_impact(plan))["meanwhile"]
    assert is_urgent(plan, plan.step("rebuild"))
    assert all(each.values["patience_s"] == "0" for each in plan.step("stop-etcd").commands)


def test_a_running_cluster_is_left_alone_until_the_approval(cluster: GatedCluster, nodes: Nodes) -> None:
    cluster.nodes.etcd_down = frozenset({"n3"})
    plan = run_started_state(cluster.services, backup=cluster.backup, allow=["cluster_healthy"])
    assert not nodes.prepared
    assert "preparation" not in plan.model_dump(), "the digests of earlier releases' plans would change"
    assert [is_urgent(plan, plan.step(name)) for name in ("rebuild", "count-keys", "tidy")] == [False, True, False]
    assert [each.node for each in plan.step("stop-etcd").commands if "patience_s" in each.values] == ["n3"]


@pytest.mark.parametrize("end", ["declined", "stopped"])
def test_a_run_that_ends_unapproved_cancels_its_preparation(cluster: GatedCluster, nodes: Nodes, end: str) -> None:
    def answer(services: Services, run: ChangeRun) -> None:
        assert nodes.prepared
        if end == "stopped":
            raise Stopped
        decline(services, CLUSTER, run.run_id, declined_by="a test")

    machine = ChangeMachine(cluster.services, on_wait=lambda seconds: cluster.wait(seconds=seconds), approve=answer)
    outcome = machine.execute("run-1", ChangeRequest(cluster=CLUSTER, backup=cluster.backup))
    assert not nodes.prepared
    late_run = run_of(cluster.services.runs.get(CLUSTER, outcome.run_id))
    start_preparation(cluster.services, late_run, cluster.plan_of(outcome))
    assert not nodes.prepared, "a function that outlived its execution left files behind"


@pytest.mark.parametrize("fault", ["fails", "is never sent"])
def test_the_run_continues_if_the_preparation_cannot_start(cluster: GatedCluster, nodes: Nodes, fault: str) -> None:
    if fault == "fails":
        nodes.error = PermanentError("node_work_dir", "the disk is full")
    nodes.unsent_polls, asked_at = 1000, []
    outcome = cluster.execute(lambda: asked_at.append(cluster.services.clock()), allow=[])
    assert "swap" in cluster.nodes.ran
    delay = asked_at[0] - cluster.plan_of(outcome).made_at
    assert delay.seconds == (0 if fault == "fails" else MAX_SENDING.seconds)

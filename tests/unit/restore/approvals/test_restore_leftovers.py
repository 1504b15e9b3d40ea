"""A run that ends unapproved promises to remove its prepared files, so it must say where it could not."""

from builders.fake_node_backups import CLUSTER
from builders.gated_cluster import ALL_NODES, gated_cluster
from builders.restore_machine import ChangeMachine
from doubles.memory_transports import MemoryTransport
from holdfast.adapters.transports.base import Running
from holdfast.errors import TransientError
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore import ChangeRequest, ChangeRun
from holdfast.restore.approvals.approval import decline
from holdfast.restore.approvals.impact import estimate_impact
from holdfast.runs.services import Services


class Nodes(MemoryTransport):
    gone = ""
    prepared: tuple[str, ...] = ()

    def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:
        if ".prepare." not in key:
            return super().run(node, key, command, handle)
        self.prepared += (node,)
        return Running()

    def cancel(self, node: str, key: str) -> None:
        if node == self.gone:
            raise TransientError("node_unreachable", f"{node} is unreachable")
        super().cancel(node, key)


def test_the_outcome_names_prepared_files_that_could_not_be_removed() -> None:
    cluster = gated_cluster()
    cluster.nodes.etcd_down = ALL_NODES
    cluster.services.transport = nodes = Nodes(sorted(ALL_NODES), cluster.nodes.program)

    def answer(services: Services, run: ChangeRun) -> None:
        nodes.gone = "n2"
        decline(services, CLUSTER, run.run_id, declined_by="a test")

    machine = ChangeMachine(cluster.services, on_wait=lambda seconds: cluster.wait(seconds=seconds), approve=answer)
    (warning,) = machine.execute("run-1", ChangeRequest(cluster=CLUSTER, backup=cluster.backup)).warnings
    assert "on n2" in warning
    assert "*.holdfast-run-1.prepared" in warning


def test_a_resumed_run_prepares_nothing_and_its_plan_says_so() -> None:
    """The cluster may be running again by then, and its free space was not checked again."""
    cluster = gated_cluster()
    cluster.nodes.etcd_down = ALL_NODES
    cluster.services.transport = nodes = Nodes(sorted(ALL_NODES), cluster.nodes.program)

    def answer(services: Services, run: ChangeRun) -> None:
        decline(services, CLUSTER, run.run_id, declined_by="a test")

    machine = ChangeMachine(cluster.services, on_wait=lambda seconds: cluster.wait(seconds=seconds), approve=answer)
    declined = machine.execute("run-1", ChangeRequest(cluster=CLUSTER, backup=cluster.backup))
    machine.execute("run-1-2", ChangeRequest(cluster=CLUSTER, resume="run-1"))
    assert sorted(nodes.prepared) == sorted(ALL_NODES)
    assert "a resumed run prepares none" in dict(estimate_impact(cluster.plan_of(declined)))["meanwhile"]


def test_a_full_disk_may_be_due_to_a_waiting_run() -> None:
    cluster = gated_cluster()
    cluster.nodes.facts |= {"data_free": 1000}
    error = cluster.execute().error
    assert error
    assert (error.code, "waiting for approval, abort it" in error.hint) == ("restore_disk_short", True)

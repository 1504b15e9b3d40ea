"""Backups through in-memory nodes with concurrent changes: edited cluster files, other runs and hanging nodes."""

from collections.abc import Callable
from datetime import timedelta

import pytest

from builders.etcd_facts import endpoint
from builders.fake_node_backups import (
    CLUSTER,
    RUN,
    attach_transport,
    leftovers,
    manifest_of,
    run,
    run_failing_at_seal,
    three_node_cluster,
    with_advancing_clock,
)
from builders.fake_nodes import FakeNodes, failure, nodes_spec
from builders.machine import BackupMachine
from builders.services import START, MemoryServices, services_with
from doubles.memory_transports import MemoryTransport
from holdfast.errors import PermanentError, TransientError
from holdfast.models.command import Command
from holdfast.models.run import Outcome


def forget_spec(services: MemoryServices) -> None:
    """Rewrite the running run's record without a spec, as an older release stored it."""
    record = services.runs.get(CLUSTER, RUN)
    assert services.runs.reopen(record.model_copy(update={"spec": ""}), was=record)


@pytest.mark.parametrize("kept", [True, False])
@pytest.mark.parametrize("phase", ["Snapshot", "Secrets"])
def test_transport_change_fails_only_a_run_without_a_stored_spec(phase: str, kept: bool) -> None:
    services, nodes = three_node_cluster()
    attach_transport(nodes, polls=2)
    direct = {"kind": "etcd", "endpoints": [endpoint(1)], "credentials": "holdfast/prod-1/etcd"}
    calls = 0

    def change(name: str) -> None:
        nonlocal calls
        calls += name == phase
        if name == phase and calls == 2:
            services.clusters.put(nodes_spec(transport=direct), replace=True)
            if not kept:
                forget_spec(services)

    outcome = run(services, on_phase=change)
    assert (outcome.error.code if outcome.error else "") == ("" if kept else "cluster_changed")
    assert leftovers(services) == []


def test_cluster_removed_during_a_run_still_gets_that_backup() -> None:
    services, nodes = three_node_cluster()
    attach_transport(nodes, polls=2)

    def remove(name: str) -> None:
        if name == "Secrets":
            services.clusters.remove(CLUSTER)

    outcome = run(services, on_phase=remove)
    assert outcome.error
    # Without the cluster there is no retention rule to apply.
    assert (outcome.phase, outcome.error.code) == ("Retain", "cluster_unknown")
    assert any("is verified" in warning for warning in outcome.warnings)
    assert leftovers(services) == []


def test_snapshot_without_any_bundle_is_kept_with_a_warning() -> None:
    services, nodes = three_node_cluster()
    nodes.bundle_results = {name: [failure("node_tool_missing")] for name in ("n1", "n2", "n3")}
    outcome = run(services)
    assert outcome.status == "succeeded"
    assert len([warning for warning in outcome.warnings if "no secrets bundle for" in warning]) == 3
    assert any("lost control plane" in warning for warning in outcome.warnings)


def test_cleanup_failure_on_one_node_does_not_skip_the_others() -> None:
    services, nodes = three_node_cluster()
    transport = attach_transport(nodes)
    transport.fail("cancel", PermanentError("ssh_host_key_changed", "n1 shows another key"))
    outcome = run_failing_at_seal(services)
    assert {node for node, _ in transport.cancelled} == {"n2", "n3"}
    assert [warning for warning in outcome.warnings if "ssh_host_key_changed" in warning]
    assert leftovers(services) == []


def test_slow_node_cleanup_does_not_prevent_the_notification() -> None:
    services = services_with(nodes_spec(count=9))
    nodes = FakeNodes(services, count=9, members=9)
    transport = attach_transport(nodes)
    slow = _Slow(transport, services)
    nodes.snapshot_results = [failure("node_tool_missing")]

    def on_phase(name: str) -> None:
        if name == "Snapshot":
            services.transport = slow  # type: ignore[assignment]

    before = services.clock.now
    outcome = run(services, on_phase=on_phase)
    assert outcome.status == "failed"
    assert services.notifier.outcomes == [outcome]
    assert slow.cancels < 9
    assert [warning for warning in outcome.warnings if "n9" in warning]
    assert services.clock.now - before < timedelta(minutes=5)


class _Slow:
    """A transport on which each `cancel` takes 25 seconds."""

    def __init__(self, transport: MemoryTransport, services: MemoryServices) -> None:
        self._transport, self._services, self.cancels = transport, services, 0

    def __getattr__(self, name: str) -> object:
        return getattr(self._transport, name)

    def cancel(self, node: str, key: str) -> None:
        self.cancels += 1
        self._services.clock.advance(timedelta(seconds=25))
        self._transport.cancel(node, key)


class _SlowPolls(_Slow):
    def run(self, node: str, key: str, command: Command, handle: str = "") -> object:
        if node in ("n4", "n5", "n6", "n7"):
            self._services.clock.advance(timedelta(seconds=25))
            raise TransientError("node_unreachable", f"{node}: timed out")
        return self._transport.run(node, key, command, handle)


def test_polling_unreachable_nodes_stays_within_the_function_timeout() -> None:
    services = services_with(nodes_spec(count=7))
    nodes = FakeNodes(services, count=7, members=7)
    services.transport = _SlowPolls(attach_transport(nodes), services)  # type: ignore[assignment]
    entered_at = services.clock.now
    longest = timedelta(0)

    def on_phase(_: str) -> None:
        nonlocal entered_at
        entered_at = services.clock.now

    def on_wait(_: int) -> None:
        nonlocal longest
        longest = max(longest, services.clock.now - entered_at)

    outcome = run(services, on_phase=on_phase, on_wait=on_wait)
    manifest = manifest_of(services, outcome)
    assert longest < timedelta(seconds=90)
    assert len([warning for warning in manifest.warnings if "node_unreachable" in warning]) == 4


def test_two_clusters_that_share_a_node_do_not_interfere() -> None:
    services, nodes = three_node_cluster()
    transport = attach_transport(nodes, polls=1)
    services.clusters.put(nodes_spec("prod-10"), replace=True)
    other = with_advancing_clock(BackupMachine(services))
    first = run(services, on_phase=_once("Secrets", lambda: _assert_ok(other.execute("prod-10", START))))
    manifest_of(services, first)
    assert {key.split("/")[0] for key in services.secrets.objects} == {"prod-1", "prod-10"}
    assert len(set(transport.started)) == len(transport.started)


def _assert_ok(outcome: Outcome) -> None:
    assert outcome.status == "succeeded", outcome.error


def _once(phase: str, work: Callable[[], None]) -> Callable[[str], None]:
    pending = True

    def on_phase(name: str) -> None:
        nonlocal pending
        if name == phase and pending:
            pending = False
            work()

    return on_phase


def test_run_that_is_refused_the_lease_leaves_the_steps_of_the_holder_alone() -> None:
    services, nodes = three_node_cluster()
    transport = attach_transport(nodes, polls=2)
    refused: list[Outcome] = []

    def second() -> None:
        other = with_advancing_clock(BackupMachine(services))
        refused.append(other.execute(CLUSTER, START + timedelta(minutes=1)))

    first = run(services, on_phase=_once("Secrets", second))
    manifest_of(services, first)
    assert refused[0].error
    assert refused[0].error.code == "lease_held"
    assert transport.cancelled == []

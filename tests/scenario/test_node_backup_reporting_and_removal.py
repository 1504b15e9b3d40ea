"""Backups through in-memory nodes: what is removed with a backup, and what the operator sees."""

import json
from datetime import timedelta

from builders.command_line import holdfast
from builders.fake_node_backups import (
    CLUSTER,
    RUN,
    attach_transport,
    manifest_of,
    run,
    run_failing_at_seal,
    three_node_cluster,
    with_advancing_clock,
)
from builders.fake_nodes import FakeNodes, nodes_spec
from builders.machine import BackupMachine
from builders.services import START, services_with
from doubles.memory_transports import MemoryTransport
from holdfast.errors import TransientError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.command import Command, CommandResult
from holdfast_emulator.pki import issue_ca


def spec_keeping(number: int) -> ClusterSpec:
    return nodes_spec(retention={"keep_last": number, "keep_at_least": 1})


def test_secrets_are_removed_with_their_backup_and_other_clusters_are_untouched() -> None:
    services, _ = three_node_cluster()
    services.clusters.put(spec_keeping(1), replace=True)
    services.clusters.put(nodes_spec("prod-10"), replace=True)
    other = with_advancing_clock(BackupMachine(services)).execute("prod-10", START)
    first = with_advancing_clock(BackupMachine(services)).execute(CLUSTER, START)
    second = with_advancing_clock(BackupMachine(services)).execute(CLUSTER, START + timedelta(hours=1))
    owners = {tuple(key.split("/")[:2]) for key in services.secrets.objects}
    assert owners == {("prod-10", other.backup_id), (CLUSTER, second.backup_id)}
    assert first.backup_id != second.backup_id


def test_orphaned_secrets_are_removed_by_the_next_run() -> None:
    """The orphan arrived after cleanup. A bundle older than every backup is kept, as its snapshot may be elsewhere."""
    services, _ = three_node_cluster()
    with_advancing_clock(BackupMachine(services)).execute(CLUSTER, START)
    orphan = f"{CLUSTER}/20261120T160000Z-r-1a2b3c/n1/bundle.tar"
    older = f"{CLUSTER}/20200101T000000Z-r-1a2b3c/n1/bundle.tar"
    neighbour = "prod-10/20200101T000000Z-r-1a2b3c/n1/bundle.tar"
    foreign = f"{CLUSTER}/notes/of/an-operator.txt"
    for key in (orphan, older, neighbour, foreign):
        services.secrets.put(key, b"x")
    with_advancing_clock(BackupMachine(services)).execute(CLUSTER, START + timedelta(hours=1))
    assert orphan not in services.secrets.objects
    assert {older, neighbour, foreign} <= set(services.secrets.objects)


def test_unreachable_node_is_reported_once_by_name() -> None:
    services, nodes = three_node_cluster()
    services.transport = _UnreachableNode(attach_transport(nodes), "n3")  # type: ignore[assignment]
    manifest = manifest_of(services, run(services))
    assert len([warning for warning in manifest.warnings if "n3" in warning]) == 1
    assert "node_unreachable" in manifest.warnings[0]


class _UnreachableNode:
    def __init__(self, transport: MemoryTransport, node: str) -> None:
        self._transport, self._node = transport, node

    def __getattr__(self, name: str) -> object:
        return getattr(self._transport, name)

    def run(self, node: str, key: str, command: Command, handle: str = "") -> object:
        if node == self._node:
            raise TransientError("node_unreachable", f"{node}: no route to host")
        return self._transport.run(node, key, command, handle)


def test_members_on_unlisted_nodes_are_reported_once() -> None:
    services = services_with(nodes_spec(count=2))
    nodes = FakeNodes(services, count=2, members=3)
    attach_transport(nodes)
    run(services)
    plan = json.loads(services.bucket.objects[f"{CLUSTER}/runs/{RUN}/plan.json"].body)
    (finding,) = (each for each in plan["findings"] if each["code"] not in ("etcd_version_flawed", "restore_unchecked"))
    assert finding["code"] == "nodes_missing"
    assert "n3" in finding["text"]


def test_failed_run_notifies_once() -> None:
    services, _ = three_node_cluster()
    outcome = run_failing_at_seal(services)
    assert services.notifier.outcomes == [outcome]


def test_cluster_check_exits_with_3_if_a_backup_would_be_refused() -> None:
    services, nodes = three_node_cluster()
    attach_transport(nodes, polls=0)
    assert holdfast("cluster", "check", CLUSTER, services=services).code == 0
    nodes.replacements = {"curl=": "no-curl="}
    attach_transport(nodes, polls=0)
    result = holdfast("cluster", "check", CLUSTER, services=services)
    assert result.code == 3
    assert "node_tool_missing" in result.stdout


def test_huge_certificate_list_is_truncated() -> None:
    services, nodes = three_node_cluster()
    certificate = issue_ca().certificate
    nodes.certificates = f"# /etc/kubernetes/{'a' * 9_000}\n{certificate}".encode() * 300
    manifest = manifest_of(services, run(services))
    for bundle in manifest.bundles:
        assert 0 < len(bundle.certificates) <= 64
        assert max(len(each.path) for each in bundle.certificates) <= 400


def test_member_whose_status_times_out_over_exec_gets_no_further_commands() -> None:
    scripts: list[str] = []

    def time_out(_node: str, command: Command) -> CommandResult:
        scripts.append(command.script)
        return CommandResult(1, "", "Failed to get the status (context deadline exceeded)")

    services, nodes = three_node_cluster()
    surveyed = nodes.transport(polls=0)
    surveyed.capabilities |= {"exec"}
    surveyed.program = lambda node, command: (nodes.program if "tool_names" in command.values else time_out)(
        node, command
    )
    services.transport = surveyed
    outcome = run(services)
    assert outcome.error
    assert outcome.error.code == "etcd_timeout"
    assert {script.split()[-4:-1] == ["endpoint", "status", "-w"] for script in scripts} == {True}

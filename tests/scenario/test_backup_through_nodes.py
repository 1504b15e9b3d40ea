"""Complete backups through real nodes and a real sshd, including node faults."""

import base64
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import product
from pathlib import Path

import pytest

from builders.captures import assert_captures_writes
from builders.comparison import run_comparison
from builders.kubeadm_node import KubeadmNode
from builders.node_services import CLUSTER, NodeServices, Scene, scene
from builders.pod_services import services_by_pod
from builders.run_command import over_ssm
from builders.specs import cluster_spec
from builders.waiting import wait_for
from holdfast.adapters.etcd.base import MAX_BACKLOG_BYTES
from holdfast.catalogue.catalog import load_manifest
from holdfast.continuous.capture import capture_once
from holdfast.fleet.registry.rules.demand import cluster_demand
from holdfast.models.backup import Manifest
from holdfast.models.plan import BackupPlan
from holdfast.models.run import Outcome


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    with scene(tmp_path_factory.mktemp("nodes"), encryption=True) as made:
        yield made


SECRET_FILES = ("secrets", "private.pem", "sealed")


def manifest_of(services: NodeServices, outcome: Outcome) -> Manifest:
    assert outcome.status == "succeeded", outcome.error
    assert outcome.backup_id
    return load_manifest(services.reader, CLUSTER, outcome.backup_id)[0]


@contextmanager
def short_retries(made: Scene) -> Iterator[Callable[[str], None]]:
    """Shorten the node scripts' retry pauses from the Snapshot phase on, without changing their timeouts."""

    def on_phase(phase: str) -> None:
        if phase == "Snapshot":
            for node in made.cluster.nodes:
                text = '#!/bin/sh\ncase $1 in ? | ??) set -- 0.05 ;; esac\nexec /usr/bin/sleep "$@"\n'
                node.write("/usr/local/bin/sleep", text, mode=0o755)

    yield on_phase
    for node in made.cluster.nodes:
        node.path("/usr/local/bin/sleep").unlink(missing_ok=True)


def chosen_node(services: NodeServices) -> str:
    (plan,) = (key for key in services.stored_keys() if key.endswith("plan.json"))
    return BackupPlan.model_validate_json(services.reader.read(plan)).member.node


def leftovers_on(made: Scene) -> list[str]:
    """Return the large files, secrets and processes that Holdfast left on any node."""
    found = []
    for node in made.cluster.nodes:
        paths = (*node.path("/var/lib/holdfast").rglob("*"), *node.path("/var/lib/etcd").glob("holdfast*"))
        files = (path for path in paths if path.is_file())
        found += [f"{node.name}: {path}" for path in files if path.stat().st_size > 65_536 or path.name in SECRET_FILES]
        found += [f"{node.name}: {line}" for line in node.command_lines() if "holdfast-step" in line]
    return found


@pytest.mark.exhaustive
def test_a_container_without_a_shell_reports_the_hash_of_the_backup(three: Scene) -> None:
    with services_by_pod(three.url, three.cluster.nodes[:1], "kubeadm", via="exec") as services:
        comparison = run_comparison(services, three.backup(services)).comparison
    assert comparison
    assert [each.hash_kv for each in comparison.members] == [comparison.snapshot], comparison


@pytest.fixture(scope="module")
def complete(three: Scene) -> tuple[NodeServices, Outcome]:
    """A backup of three healthy nodes. The clock of n2 is ten minutes fast."""
    services = three.services()
    fast = '#!/bin/sh\n[ "$*" = +%s ] && exec /usr/bin/date -d "10 minutes" +%s\nexec /usr/bin/date "$@"\n'
    date = three.cluster.node("n2").write("/usr/local/bin/date", fast, mode=0o755)
    try:
        return services, three.backup(services)
    finally:
        date.unlink()


def test_every_node_reports_the_hash_of_the_backup(complete: tuple[NodeServices, Outcome]) -> None:
    comparison = run_comparison(*complete).comparison
    assert comparison
    assert (comparison.result, len(comparison.members)) == ("equal", 3), comparison


def test_manifest_contains_no_secrets(complete: tuple[NodeServices, Outcome]) -> None:
    text = manifest_of(*complete).model_dump_json()
    assert "PRIVATE KEY" not in text
    assert "X-Amz-Signature" not in text


def test_clock_skew_is_reported_in_seconds(complete: tuple[NodeServices, Outcome]) -> None:
    (warning,) = (each for each in manifest_of(*complete).warnings if "clock" in each)
    assert "n2" in warning
    # The warning gives a lower bound: the duration of the poll, long on a busy machine, is subtracted.
    assert any(f"{seconds}" in warning for seconds in range(570, 602))


@pytest.fixture(scope="module")
def degraded(three: Scene) -> Manifest:
    """The manifest of a backup for which n3 was down and the other nodes had no zstd."""
    services = three.services()
    try:
        three.cluster.node("n3").stop()
        for name in ("n1", "n2"):
            three.cluster.node(name).hide("zstd")
        return manifest_of(services, three.backup(services))
    finally:
        for node in three.cluster.nodes:
            node.reboot()
        three.cluster.wait_until_healthy()


@pytest.mark.exhaustive
def test_backup_succeeds_with_a_warning_when_a_node_is_down(degraded: Manifest) -> None:
    assert [bundle.node for bundle in degraded.bundles] == ["n1", "n2"]
    assert any("n3" in warning for warning in degraded.warnings)


@pytest.mark.exhaustive
def test_snapshot_falls_back_to_gzip_without_zstd(degraded: Manifest) -> None:
    assert degraded.snapshot.compression == "gzip"
    assert degraded.snapshot.key.endswith("snapshot.db.gz")
    assert {bundle.compression for bundle in degraded.bundles} == {"gzip"}


@pytest.fixture(scope="module")
def one(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    """A single node, for faults of the node that takes the snapshot."""
    with scene(tmp_path_factory.mktemp("node"), 1) as made:
        yield made


def test_events_are_captured_over_ssh_without_a_stored_certificate(one: Scene) -> None:
    assert not assert_captures_writes(one.services(), one.cluster.writer()).by_script


@pytest.mark.exhaustive
def test_captures_share_one_pod_and_run_a_script_if_they_may_not_forward_a_port(one: Scene) -> None:
    with services_by_pod(one.url, one.cluster.nodes, "kubeadm") as services:
        services.server.permissions = {*product(("get", "list", "create", "delete"), ("nodes", "pods", "pods/exec"))}
        assert assert_captures_writes(services, one.cluster.writer()).by_script
        assert sum('"privileged"' in body for body in services.server.bodies) == 1


@pytest.mark.exhaustive
def test_the_script_reads_no_backlog_that_is_too_large(tmp_path: Path) -> None:
    with scene(tmp_path, 1) as made:
        services, writer = made.services(), made.cluster.writer()
        assert assert_captures_writes(services, writer, by_script=True).by_script
        for _ in range(8 + (MAX_BACKLOG_BYTES >> 20)):
            writer.put(b"/large", bytes(1 << 20))
        assert "-backlog-" in capture_once(services, CLUSTER, start_backup=False).timeline


def test_events_are_captured_over_systems_manager_and_leave_no_copy_behind(one: Scene, tmp_path: Path) -> None:
    services, (node,) = one.services(), one.cluster.nodes
    with over_ssm(tmp_path, node) as ssm:
        services.transport = ssm.transport()
        assert assert_captures_writes(services, one.cluster.writer()).by_script
        ssm.server.calls.clear()
        capture_once(services, CLUSTER, start_backup=False)
    transport = {"kind": "ssm", "nodes": [{"name": node.name, "instance": ssm.instance}]}
    monthly = cluster_demand(cluster_spec(transport=transport, continuous="1m")).continuous.commands
    assert ssm.server.calls.count("SendCommand") * 30 * 24 * 60 == monthly
    assert {services.reader.read(key) for key in services.stored_keys() if key.endswith(".upload")} == {b""}
    files = [path.read_bytes() for path in node.path("/var/lib/holdfast").rglob("*") if path.is_file()]
    assert not any(base64.b64encode(b"/captured/a") in each for each in files)


@pytest.mark.exhaustive
def test_store_that_is_unreachable_from_the_nodes_is_reported(one: Scene) -> None:
    services = one.services(node_url="http://127.0.0.1:9")
    with short_retries(one) as on_phase:
        outcome = one.backup(services, on_phase=on_phase)
    assert outcome.status == "failed"
    assert outcome.error
    assert outcome.error.code == "upload_unreachable"
    assert "node" in outcome.error.hint
    assert services.leases.holder(CLUSTER) is None
    assert services.unfinished_uploads() == []
    assert leftovers_on(one) == []


@pytest.mark.exhaustive
def test_snapshot_restarts_after_the_node_reboots(one: Scene) -> None:
    services = one.services()
    rebooted: list[str] = []

    def reboot(machine: object) -> None:
        state = machine.state  # type: ignore[attr-defined]
        if not rebooted and state.pending and state.pending.stage == "snapshot":
            node = one.cluster.node(state.pending.steps[0].node)
            rebooted.append(node.name)
            # Wait for the pid file, or the step gets a minute of grace (tests/unit/adapters/transports/test_steps.py).
            pid_file = node.path("/var/lib/holdfast/steps") / state.pending.steps[0].key / "process"
            wait_for(pid_file.exists, "the step's process")
            node.reboot()
            one.cluster.wait_until_healthy()

    manifest = manifest_of(services, one.backup(services, on_wait=reboot))
    assert rebooted == [manifest.source.node]
    assert leftovers_on(one) == []


@pytest.mark.exhaustive
def test_snapshot_command_that_silently_writes_nothing_fails_the_run(one: Scene) -> None:
    services = one.services()
    for node in one.cluster.nodes:
        node.break_crictl("silent")
    try:
        outcome = one.backup(services)
    finally:
        for node in one.cluster.nodes:
            node.break_crictl("")
    assert outcome.status in ("failed", "refused")
    assert [key for key in services.stored_keys() if key.endswith((".zst", ".gz", "manifest.json"))] == []
    assert services.stored_keys(1) == []


@pytest.mark.exhaustive
def test_run_fails_if_the_chosen_member_stops_after_planning(one: Scene) -> None:
    services = one.services()
    stopped: list[KubeadmNode] = []
    with short_retries(one) as shorten_retries:

        def stop(phase: str) -> None:
            shorten_retries(phase)
            if phase == "Snapshot" and not stopped:
                stopped.append(one.cluster.node(chosen_node(services)))
                stopped[0].stop_etcd()

        outcome = one.backup(services, on_phase=stop)
    stopped[0].start_etcd()
    one.cluster.wait_until_healthy()
    assert outcome.error
    assert outcome.error.code == "node_etcd_not_running"
    assert stopped[0].name in outcome.error.message
    assert leftovers_on(one) == []
    assert services.unfinished_uploads() == []

"""A three-member restore on real nodes (builders/restore_scene.py), with a fault injected at each step in turn.

unit/restore/test_restore_kubeadm_faults.py covers every fault at every step in memory.

Before the point of no return, a run rolls back automatically or with the suggested abort. After it, the run is resumed
and fails again at the next step, until the cluster matches the backup. After every fault the lease is free, the error
names the step and the next command, no data directory is lost, and no secret is left on a node.
"""

import re
import shutil
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest

from builders.kubeadm_node import DATA, KubeadmNode
from builders.machine import BackupMachine
from builders.member_contents import member_contents
from builders.node_services import CLUSTER
from builders.restore_checks import Baseline, assert_failed_safely, assert_unchanged, hashes, manifests, secrets_on
from builders.restore_faults import START_LOG, Fault, FaultKind, KillAtEveryStep, round_robin
from builders.restore_scene import ADDED_PREFIX, BACKED_UP_PREFIX, RestoreScene, data_inodes, restore_scene
from builders.waiting import wait_for
from holdfast.backup.verification import load_report
from holdfast.catalogue.assessment import find_latest
from holdfast.fleet.status.status import fleet_status
from holdfast.models.data_loss import LostData
from holdfast.models.run import Outcome
from holdfast.restore.diagnosis.members import inspect_members
from holdfast_emulator.machines.kubeadm_files import MANIFESTS

# The steps that can be rolled back, in order. The next step is the point of no return.
REVERSIBLE_STEPS = ("fetch", "rebuild", "stop-api", "stop-etcd")
IRREVERSIBLE_STEPS = (
    "swap",
    "start-etcd",
    "etcd-ready",
    "count-keys",
    "start-api",
    "start-controllers",
    "restart-kubelet",
)
FINAL_STEPS = ("tidy", "node-ready", "write-watch")
# Steps that run on only one node.
ON_N1 = ("count-keys", "write-watch")
# A test with ten faults takes a minute, and much longer on a busy machine.
TIMEOUT_S = 900
ADVICE = re.compile(r"holdfast restore (resume|abort) (restore-\d+)")


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RestoreScene]:
    with restore_scene(tmp_path_factory.mktemp("restore")) as made:
        made.plan()
        yield made


@pytest.fixture(autouse=True)
def between(scene: RestoreScene) -> Iterator[None]:
    scene.repair()
    scene.change()
    yield
    scene.delete_kept_data()


def assert_rolled_back(scene: RestoreScene, before: Baseline) -> None:
    scene.cluster.wait_until_healthy()
    assert_unchanged(scene, before)
    wait_for(lambda: everything_runs(scene), "every container on every node")
    assert_no_leftovers(scene)


def assert_restored(scene: RestoreScene, before: Baseline) -> None:
    assert scene.counts(ADDED_PREFIX) == {0}
    assert scene.counts(BACKED_UP_PREFIX) == {3}
    expected = scene.plan().expected_hash
    assert expected
    assert hashes(scene, expected.revision) == {expected.hash}
    assert scene.cluster.client().facts().cluster_id != before.facts.cluster_id
    assert manifests(scene) == before.manifests
    assert everything_runs(scene)
    assert_no_leftovers(scene)


def everything_runs(scene: RestoreScene) -> bool:
    names = {"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"}
    return all(node.runs(name) for node in scene.cluster.nodes for name in names)


def containers_of(scene: RestoreScene) -> list[str]:
    """Return the process and container ids of every etcd and API server."""
    files = [
        node.path(f"/run/containers/{name}") for node in scene.cluster.nodes for name in ("etcd", "kube-apiserver")
    ]
    return [file.read_text() if file.exists() else "" for file in files]


def assert_no_leftovers(scene: RestoreScene) -> None:
    """Assert that no database copy, moved manifest or running step is left on any node."""
    for node in scene.cluster.nodes:
        copies = [each for name in ("snapshot.db*", "new*", "files*") for each in kept_files(node, name)]
        assert copies == []
        assert list(node.path("/etc/kubernetes").glob("holdfast-*")) == []
        assert [line for line in node.command_lines() if line.endswith("sh ./script")] == []


def kept_files(node: KubeadmNode, name: str) -> list[Path]:
    return [*node.path(DATA).parent.glob(f"etcd.holdfast-*/{name}")]


def suggested_command(outcome: Outcome) -> tuple[str, str] | None:
    """Return the action and run id of the first command that the hint suggests."""
    assert outcome.error is not None
    found = ADVICE.search(outcome.error.hint)
    return (found[1], found[2]) if found else None


def fault(scene: RestoreScene, way: FaultKind, step: str) -> Fault:
    return Fault(way, step, unreachable_node="n1" if step in ON_N1 else "n2", disconnect=scene.disconnect)


@pytest.mark.parametrize(
    ("step", "way"),
    [
        # The first step changes nothing, and the last has the most to roll back.
        pytest.param(step, way, marks=() if step in ("fetch", "stop-etcd") else pytest.mark.exhaustive)
        for step, way in round_robin(REVERSIBLE_STEPS, ("fails", "hangs", "unreachable"))
    ],
)
def test_fault_before_the_point_of_no_return_leaves_the_cluster_unchanged(
    way: FaultKind, step: str, scene: RestoreScene
) -> None:
    before, containers = Baseline.of(scene), containers_of(scene)
    injected = fault(scene, way, step)
    outcome = scene.restore_as_planned(injected)
    assert injected.hits
    assert (containers_of(scene) == containers) or step.startswith("stop-"), "a failed download restarted a container"
    assert_failed_safely(scene, before, outcome, step, data_inodes)
    if suggestion := suggested_command(outcome):
        action, run = suggestion
        assert (action, way) == ("abort", "unreachable")
        rolled_back = scene.resume_or_abort(run, 2, action)
        assert rolled_back.error
        assert rolled_back.error.code == "run_aborted"
    assert_rolled_back(scene, before)


@pytest.mark.exhaustive
@pytest.mark.parametrize("step", ["stop-etcd", "rebuild"])
def test_abort_rolls_back_a_stopped_run_even_if_its_cluster_was_removed(step: str, scene: RestoreScene) -> None:
    before, registered = Baseline.of(scene), scene.services.clusters.get(CLUSTER)
    outcome = scene.restore_as_planned(fault(scene, "stopped", step))
    assert_failed_safely(scene, before, outcome, step, data_inodes)
    assert outcome.error
    assert f"holdfast restore abort {outcome.run_id}" in outcome.error.hint
    scene.services.clusters.remove(CLUSTER)
    try:
        scene.resume_or_abort(outcome.run_id, 2, "abort")
    finally:
        scene.services.clusters.put(registered, replace=True)
    assert_rolled_back(scene, before)


@pytest.mark.exhaustive
@pytest.mark.timeout(TIMEOUT_S)
def test_run_can_be_resumed_after_a_fault_at_any_step(scene: RestoreScene) -> None:
    """A stopped run can be resumed from any step. Other faults in the early steps roll back instead."""
    ways: tuple[FaultKind, ...] = ("unreachable", "stopped", "fails", "hangs")
    faults: list[tuple[str, FaultKind]] = [
        ("stop-api", "stopped"),
        *round_robin((*IRREVERSIBLE_STEPS, *FINAL_STEPS), ways),
    ]
    before = Baseline.of(scene)
    injected = fault(scene, "stopped", "stop-api")
    outcome = scene.restore_as_planned(injected)
    run = outcome.run_id
    for number, ((step, way), (following, next_way)) in enumerate(
        zip(faults, [*faults[1:], ("none", "fails")], strict=True), start=2
    ):
        assert injected.hits, f"{way} at {step} was not injected: {outcome.error}"
        assert_failed_safely(scene, before, outcome, step, data_inodes)
        assert suggested_command(outcome) == ("resume", run)
        injected = fault(scene, next_way, following)
        outcome = scene.resume_or_abort(run, number, "resume", injected)
    assert outcome.status == "succeeded", outcome.error
    assert_restored(scene, before)


@pytest.mark.exhaustive
@pytest.mark.timeout(TIMEOUT_S)
def test_function_killed_after_each_command_does_not_repeat_it(scene: RestoreScene) -> None:
    before = Baseline.of(scene)
    deaths = KillAtEveryStep()
    outcome = scene.restore_as_planned(deaths)
    assert outcome.status == "succeeded", outcome.error
    assert deaths.steps == [*REVERSIBLE_STEPS, *IRREVERSIBLE_STEPS, *FINAL_STEPS]
    for node in scene.cluster.nodes:
        started_steps = node.path(START_LOG).read_text().split()
        assert started_steps == [step for step in deaths.steps if node.name == "n1" or step not in ON_N1]
    assert_restored(scene, before)
    for node, member in zip(scene.cluster.nodes, before.members, strict=True):
        assert member in data_inodes(node)
        assert secrets_on(node) == []
    assert scene.services.leases.holder(CLUSTER) is None


def wipe(scene: RestoreScene) -> None:
    """Delete etcd's data. With the flags that kubeadm writes, n1 starts as a new cluster, and the others crash."""
    peers: list[str] = []
    for node in scene.cluster.nodes:
        state = "existing" if peers else "new"
        peers.append(f"{node.name}={node.member.peer_url}")
        manifest = node.path(f"{MANIFESTS}/etcd.yaml")
        flags = rf"\1--initial-cluster={','.join(peers)}\n\1--initial-cluster-state={state}"
        manifest.write_text(re.sub(r"( +- )--initial-cluster=.*", flags, manifest.read_text()))
        node.stop_etcd()
        shutil.rmtree(node.path(DATA) / "member")
    for node in scene.cluster.nodes:
        node.start_etcd()


@pytest.mark.exhaustive
@pytest.mark.timeout(TIMEOUT_S)
def test_wiped_cluster_is_diagnosed_and_restored_from_latest_without_an_override(scene: RestoreScene) -> None:
    services = scene.services
    services.store = services.s3_store  # where nodes can upload; this is the scene's last test
    services.clock_offset = timedelta()  # earlier tests skipped their waits, but the store's clock did not

    def diagnosis() -> LostData | None:
        spec = services.clusters.get(CLUSTER)
        return inspect_members(services, spec, scene.next_run_name(), wait=lambda _: scene.wait(1)).lost_data

    backed_up = load_report(services.reader, CLUSTER, scene.backup).database
    (contents,) = member_contents(scene)
    assert (contents.secrets, contents.cluster_uid) == (backed_up.resources["secrets"].count, backed_up.cluster_uid)
    assert scene.counts("/") == {contents.keys - 1}  # without compact_rev_key
    wipe(scene)
    wait_for(lambda: scene.cluster.node("n1").runs("etcd") and diagnosis() is not None, "the diagnosis", 120)
    empty = BackupMachine(services, on_wait=scene.wait).execute(CLUSTER, services.clock())
    assert empty.lost_data, empty
    assert fleet_status(services).clusters[0].lost_data == empty.lost_data
    latest = find_latest(services.reader, CLUSTER, services.clock()).chosen
    assert latest
    assert latest.backup_id == empty.lost_data.last_good
    assert latest.backup_id == scene.backup or latest.entry.emergency  # an earlier test's, which is verified by now

    outcome = scene.machine().execute(scene.next_run_name(), scene.request(allow=()))
    assert outcome.status == "succeeded", outcome.error
    assert scene.counts(BACKED_UP_PREFIX) == {3}
    assert len(scene.cluster.client().facts().members) == 3
    assert fleet_status(services).clusters[0].lost_data is None
    assert diagnosis() is None

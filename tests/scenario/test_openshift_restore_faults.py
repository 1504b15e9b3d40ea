"""OpenShift restores with a fault injected at one step after another, for the newest and oldest vendor procedure.

The hosts are doubles with a real etcd (builders/openshift_scene.py). One step of each kind of script fails here;
unit/restore/test_restore_openshift_faults.py covers every fault at every step in memory. Steps that both procedures
share fail in the newer one.

Before the point of no return, a run rolls back automatically or with the suggested abort. After it, one run is resumed
repeatedly until the cluster matches the backup. After every fault the lease is free, the error names the step and the
next command, no data directory is lost, and no secret is left on a host.
"""

from collections.abc import Iterator
from dataclasses import replace
from itertools import zip_longest

import pytest

from builders.node_services import CLUSTER
from builders.openshift_node import RELEASES, OpenShiftNode
from builders.openshift_scene import ADDED_PREFIX, BACKED_UP_PREFIX, OpenShiftScene, data_inodes, openshift_scene
from builders.restore_checks import Baseline, assert_failed_safely, assert_unchanged
from builders.restore_faults import Fault, FaultKind, round_robin
from builders.waiting import wait_for
from doubles.openshift.pods import COMPONENTS, DATA
from doubles.openshift.seed import OPERATOR_RESOURCES, require_kind
from holdfast.catalogue.catalog import load_manifest
from holdfast.models.command import Command
from holdfast.models.restore import RestoreStep
from holdfast.models.run import Outcome

pytestmark = pytest.mark.exhaustive
TIMEOUT_S = 1200
NO_FAULT = Fault("fails", "none")
FAULT_KINDS: tuple[FaultKind, ...] = ("fails", "hangs", "unreachable", "stopped")
# The steps that fail in each generation: those before the vendor's script, and those from that script on.
REVERSIBLE_STEPS = {
    "4.18": ("fetch-bundle", "save-old", "disable-etcd"),
    "4.4": ("stop-etcd", "put-data-aside"),
}
IRREVERSIBLE_STEPS = {
    "4.18": ("cluster-restore", "api-back", "csrs-client", "guard-off", "wait-stable", "members-settled"),
    "4.4": ("restart-kubelets", "redeploy-etcd"),
}


@pytest.fixture(scope="module", params=["4.18", pytest.param("4.4", marks=pytest.mark.exhaustive)])
def generation(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture(scope="module")
def scene(generation: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[OpenShiftScene]:
    with openshift_scene(tmp_path_factory.mktemp("openshift"), RELEASES[generation]) as made:
        made.change()
        made.plan()
        yield made


@pytest.fixture(autouse=True)
def between(scene: OpenShiftScene) -> Iterator[None]:
    scene.repair()
    scene.change()
    yield
    scene.delete_kept_data()


def assert_rolled_back(scene: OpenShiftScene, before: Baseline) -> None:
    scene.settle()
    assert_unchanged(scene, before)
    for node in scene.cluster.nodes:
        assert [path for each in node.path("/etc/kubernetes").glob("holdfast-*") for path in each.iterdir()] == []
    assert_no_leftovers(scene)


def assert_restored(scene: OpenShiftScene, before: Baseline) -> None:
    scene.settle()
    assert scene.counts(ADDED_PREFIX) == {0}
    assert scene.counts(BACKED_UP_PREFIX) == {3}
    assert scene.cluster.client().facts().cluster_id != before.facts.cluster_id
    wait_for(lambda: everything_runs(scene), "every container on every host")
    assert guard_overrides(scene) == {}
    assert_no_leftovers(scene)
    # A file left aside would look like an unfinished run and block the next restore.
    aside = [path for node in scene.cluster.nodes for path in node.path("/etc/kubernetes").glob("holdfast-*/*")]
    assert aside == []


def everything_runs(scene: OpenShiftScene) -> bool:
    return all(node.runs(name) for node in scene.cluster.nodes for name in COMPONENTS)


def guard_overrides(scene: OpenShiftScene) -> dict[str, bool]:
    assert scene.operators
    spec = scene.operators.api.ready_client().get(require_kind(OPERATOR_RESOURCES["etcd"]), "", "cluster")["spec"]
    return dict(spec.get("unsupportedConfigOverrides") or {})


def assert_no_leftovers(scene: OpenShiftScene) -> None:
    """Assert that no copy of the backup and no running step is left on any host."""
    for node in scene.cluster.nodes:
        assert list(node.path("/home/core").glob("holdfast-*")) == []
        assert [line for line in node.command_lines() if line.endswith("sh ./script")] == []


def fault(scene: OpenShiftScene, way: FaultKind, step: str) -> Fault:
    nodes = [each.node for each in planned_step(scene, step).commands]
    return Fault(
        way, step, unreachable_node=nodes[-1], late_node=nodes[0], early_node=nodes[-1], disconnect=scene.disconnect
    )


def planned_step(scene: OpenShiftScene, step: str) -> RestoreStep:
    return next(each for each in scene.plan().steps if each.name == step)


class ShortLimit(Fault):
    """Give the step's script 15 seconds in this execution."""

    def _with_fault(self, node: str, command: Command) -> Command:
        del node
        return replace(command, values={**command.values, "limit_s": "15"})


def recovery_host(scene: OpenShiftScene) -> OpenShiftNode:
    (step,) = [each for each in scene.plan().steps if each.name == "cluster-restore"]
    return scene.host(step.commands[0].node)


def container_ids(node: OpenShiftNode, name: str) -> list[str]:
    return node.run("crictl", "ps", "--name", f"^{name}$", "-q").split()


def restore_whose_script_hangs(scene: OpenShiftScene) -> Outcome:
    """Run a restore that times out: cluster-restore.sh waits for its containers to stop, however long that takes."""
    host = recovery_host(scene)
    host.hold("etcd-metrics")
    outcome = scene.restore_as_planned(ShortLimit("hangs", "cluster-restore"))
    host.hold("etcd-metrics", on=False)
    assert outcome.error
    assert outcome.error.code == "openshift_script_hangs"
    assert "etcd" in outcome.error.message
    assert f"holdfast restore resume {outcome.run_id}" in outcome.error.hint
    return outcome


def test_one_host_of_three_makes_the_backup(scene: OpenShiftScene) -> None:
    manifest, _ = load_manifest(scene.services.reader, CLUSTER, scene.backup)
    assert [bundle.node for bundle in manifest.bundles] == [manifest.source.node]


@pytest.mark.parametrize("generation", ["4.18"], indirect=True)
def test_stray_file_in_the_data_directory_is_detected_before_anything_stops(scene: OpenShiftScene) -> None:
    """The vendor's script checks this only after etcd is down."""
    host = recovery_host(scene)
    before = container_ids(host, "etcd")
    stray = host.write(f"{DATA}/snapshot-of-last-year.db", "x")
    refused = scene.machine().execute(scene.next_run_name(), scene.request())
    assert refused.error
    assert refused.error.code == "openshift_data_stray"
    assert "snapshot-of-last-year.db" in refused.error.message
    late = scene.restore_as_planned(NO_FAULT)
    stray.unlink()
    assert late.error
    assert "check-hosts" in late.error.message
    assert "snapshot-of-last-year.db" in late.error.message
    assert [container_ids(node, "etcd") for node in scene.cluster.nodes if node is host] == [before]
    scene.settle()
    assert scene.counts(ADDED_PREFIX) == {3}


@pytest.mark.timeout(TIMEOUT_S)
def test_fault_before_the_vendor_script_leaves_the_cluster_unchanged(scene: OpenShiftScene, generation: str) -> None:
    for step, way in round_robin(REVERSIBLE_STEPS[generation], FAULT_KINDS):
        before = Baseline.of(scene)
        injected = fault(scene, way, step)
        outcome = scene.restore_as_planned(injected)
        assert injected.hits
        assert_failed_safely(scene, before, outcome, step, data_inodes)
        assert outcome.error
        if f"holdfast restore abort {outcome.run_id}" in outcome.error.hint:
            rolled_back = scene.resume_or_abort(outcome.run_id, 2, "abort")
            assert rolled_back.error
            assert rolled_back.error.code == "run_aborted"
        assert_rolled_back(scene, before)
        scene.delete_kept_data()


@pytest.mark.timeout(TIMEOUT_S)
def test_run_completes_when_resumed_after_each_fault(scene: OpenShiftScene, generation: str) -> None:
    before = Baseline.of(scene)
    faults = [(way, step) for step, way in round_robin(IRREVERSIBLE_STEPS[generation], FAULT_KINDS)]
    injected = fault(scene, *faults[0])
    if generation == "4.18":
        outcome = scene.resume_or_abort(restore_whose_script_hangs(scene).run_id, 2, "resume", injected)
    else:
        outcome = scene.restore_as_planned(injected)
    run = outcome.run_id
    for number, ((way, step), following) in enumerate(zip_longest(faults, faults[1:]), start=3):
        assert injected.hits, f"{way} at {step} was not injected: {outcome.error}"
        assert_failed_safely(scene, before, outcome, step, data_inodes)
        assert outcome.error
        assert f"holdfast restore resume {run}" in outcome.error.hint
        injected = fault(scene, *following) if following else NO_FAULT
        outcome = scene.resume_or_abort(run, number, "resume", injected)
    assert outcome.status == "succeeded", outcome.error
    assert_restored(scene, before)

"""Replacing an OpenShift etcd member, with a fault injected at one step after another.

The hosts are test machines with real members and an operator double (builders/openshift_replace_scene.py).
unit/restore/test_restore_openshift_faults.py covers every fault at every step in memory.

Before the member is removed, a run rolls back automatically or on abort. Afterwards it can be resumed. After every
fault the lease is free, the error names the step and the next command, and a surviving member still has its data.
"""

import re
from collections.abc import Iterator

import pytest

from builders.node_services import CLUSTER
from builders.openshift_replace_scene import ReplaceScene, StepFault, kept_files, replace_scene
from builders.restore_faults import FaultKind, round_robin
from builders.waiting import wait_for
from doubles.openshift.layout import MANIFESTS
from doubles.openshift.pods import DATA
from doubles.openshift.seed import DEAD_WORKER, require_kind
from holdfast.models.run import Outcome

# Each kind of fault, and whether it occurs after the step has done its work.
FAULT_KINDS: tuple[tuple[FaultKind, bool], ...] = (
    ("fails", False),
    ("fails", True),
    ("hangs", False),
    ("stopped", False),
)
ADVICE = re.compile(r"holdfast restore (resume|abort) (restore-\d+)")
WRITTEN = "/kubernetes.io/configmaps/kept/"
# Each fault takes a few seconds, and much longer on a busy machine.
TIMEOUT_S = 1800
pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(TIMEOUT_S)]


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ReplaceScene]:
    with replace_scene(tmp_path_factory.mktemp("openshift")) as made:
        made.hosts.writer().put_many([(f"{WRITTEN}{number}".encode(), b"{}") for number in range(3)])
        yield made


def assert_failed_safely(scene: ReplaceScene, outcome: Outcome, step: str, helper: str) -> None:
    assert outcome.status == "failed"
    assert outcome.error is not None
    assert scene.services.notifier.outcomes[-1] == outcome
    assert step in outcome.error.message, outcome.error
    assert scene.services.leases.holder(CLUSTER) is None
    assert written_key_count(scene, helper) == 3


def written_key_count(scene: ReplaceScene, host: str) -> int:
    """Return the member's own count of the test keys, waiting for it if it is restarting."""
    found: list[int] = []

    def told() -> bool:
        client = scene.hosts.client(host)
        found.append(client.key_count(scene.hosts.node(host).host.client_url, WRITTEN))
        return True

    wait_for(lambda: scene.try_check(told), f"the member on {host}", 60)
    return found[-1]


def helper_of(scene: ReplaceScene) -> str:
    assert scene.cached_plan
    return scene.cached_plan.step("still-lost").commands[0].node


def fail_and_roll_back(scene: ReplaceScene, steps: tuple[str, ...]) -> None:
    """Inject a fault at each of these steps, and assert that the cluster is unchanged."""
    before, members = scene.nodes(), scene.member_names()
    for step, (way, late) in round_robin(steps, FAULT_KINDS):
        fault = StepFault(way, step, disconnect=scene.disconnect, after_work=late)
        outcome = scene.replace(fault)
        assert fault.hits, f"{way} at {step} was not injected: {outcome.error}"
        assert_failed_safely(scene, outcome, step, helper_of(scene))
        if way == "stopped":
            assert outcome.error
            assert f"holdfast restore abort {outcome.run_id}" in outcome.error.hint
            scene.resume_or_abort(outcome.run_id, 2, "abort")
        assert (scene.nodes(), scene.member_names()) == (before, members)
        assert scene.guard_is_on()
        assert [path for node in scene.hosts.nodes for path in kept_files(node)] == []


def fail_and_resume(scene: ReplaceScene, steps: tuple[str, ...]) -> Outcome:
    """Inject a fault at each of these steps of one run, resume after each, and return the final outcome."""
    faults = [
        StepFault(way, step, disconnect=scene.disconnect, after_work=late)
        for step, (way, late) in round_robin(steps, FAULT_KINDS)
    ]
    outcome = scene.replace(faults[0])
    for number, (fault, following) in enumerate(zip(faults, [*faults[1:], None], strict=True), start=2):
        told = f"{fault.kind}{' late' if fault.after_work else ''} at {fault.step}"
        assert fault.hits, f"{told} was not injected: {outcome.error}"
        assert_failed_safely(scene, outcome, fault.step, helper_of(scene))
        assert outcome.error
        assert ADVICE.findall(outcome.error.hint)[0] == ("resume", outcome.run_id)
        outcome = scene.resume_or_abort(outcome.run_id, number, "resume", following)
    return outcome


def assert_replaced(scene: ReplaceScene, names: set[str]) -> None:
    assert scene.nodes() == {*names, DEAD_WORKER}
    assert scene.member_names() == names
    assert scene.guard_is_on()
    scene.hosts.wait_until_healthy()
    assert {written_key_count(scene, name) for name in names} == {3}


def test_a_crashing_member_is_replaced_on_its_own_node(scene: ReplaceScene) -> None:
    node = scene.hosts.node("master-2")
    scene.break_etcd("master-2")
    data = (node.path(DATA) / "member").stat().st_ino
    fail_and_roll_back(scene, ("put-data-aside",))
    assert (node.path(DATA) / "member").stat().st_ino == data
    assert node.path(f"{MANIFESTS}/etcd-pod.yaml").exists()
    outcome = fail_and_resume(scene, ("remove-member", "rejoin"))
    assert outcome.status == "succeeded", outcome.error
    assert_replaced(scene, {"master-0", "master-1", "master-2"})
    assert data in {path.stat().st_ino for path in node.path("/var/lib/holdfast-old").glob("*/etcd/member")}


def test_lost_machine_is_recreated_from_its_manifest(scene: ReplaceScene) -> None:
    scene.delete_kept_data()
    scene.lose_host("master-2")
    fail_and_roll_back(scene, ("save-machine",))
    outcome = fail_and_resume(scene, ("delete-secrets", "create-machine"))
    assert outcome.status == "succeeded", outcome.error
    assert_replaced(scene, {"master-0", "master-1", "master-3"})
    assert scene.machines() == {"test-x7k2p-master-0", "test-x7k2p-master-1", "test-x7k2p-master-3"}
    made = scene.api.get(require_kind("machine"), "openshift-machine-api", "test-x7k2p-master-3")
    assert made["status"]["nodeRef"]["name"] == "master-3"

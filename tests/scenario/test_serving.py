"""Applications keep serving while a real kubeadm is restored through the embedded stack. Their requests judge."""

import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest
from bench.restore_lab import CLUSTER
from bench.restore_operator import Operator, operator_of

from builders.embedded import PROJECT
from builders.product import session_of
from builders.serving_cluster import ServingCluster
from builders.waiting import wait_for
from holdfast.continuous.timeline import read_timeline
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from lab.cluster import Site
from lab.pod_network import why_no_pod_network

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.timeout(1500),
    pytest.mark.skipif(bool(why_no_pod_network()), reason=why_no_pod_network()),
]
AS_IN_THE_BACKUP = {"web": "web", "db": "db", "cart": "cart"}


@dataclass
class Scene:
    cluster: ServingCluster
    operator: Operator
    services: AwsServices

    def back_up(self) -> str:
        self.operator.wait_until_idle()
        self.operator.holdfast(f"backup run {CLUSTER} --wait")
        return str(self.services.runs.list(CLUSTER, 1)[0].backup_id)

    def change(self) -> None:
        self.cluster.replace_worker()
        self.cluster.roll_out()
        self.cluster.kubectl("delete namespace shop --request-timeout=0")

    def wait_for_capture(self) -> None:
        revision = self.cluster.lab.etcdctl("get", "none")["header"]["revision"]

        def is_captured() -> bool:
            time.sleep(2)
            return any(each.last_revision >= revision for each in read_timeline(self.services.reader, CLUSTER).ranges)

        wait_for(is_captured, "the continuous log", 400)

    def lose_control_plane(self, **settings: object) -> None:
        self.cluster.replace_control_plane("m2")
        self.operator.register(self.cluster.lab, "ssh", **settings)

    def restore(self, options: str) -> tuple[str, ...]:
        """Return the outcome's warnings."""
        outcome = self.services.runs.get(CLUSTER, self.operator.restore(options)).outcome
        assert outcome
        return outcome.warnings


@pytest.fixture
def scene(tmp_path: Path) -> Iterator[Scene]:
    with operator_of(PROJECT, tmp_path / "stack") as operator, ExitStack() as stack:
        info = operator.info
        cluster = ServingCluster(Site(stack, tmp_path, (info.port,)), tmp_path)
        cluster.kubectl("create namespace shop")
        cluster.deploy("cart", namespace="shop")
        cluster.settle()
        operator.store_ssh_key()
        operator.register(cluster.lab, "ssh")
        yield Scene(
            cluster, operator, AwsServices(Settings.from_outputs(info.outputs), session_of(info), info.endpoint)
        )


def test_no_request_fails_after_a_replacement_a_rollout_and_a_deletion(scene: Scene) -> None:
    backup = scene.back_up()
    scene.change()

    with scene.cluster.watch("web", "db") as failed:
        scene.restore(f"{backup} --allow cluster_healthy")
        scene.cluster.settle()

    assert (failed, scene.cluster.answers()) == ({"web": 0, "db": 0}, AS_IN_THE_BACKUP)


def test_no_request_fails_if_only_the_continuous_log_has_the_newer_state(scene: Scene) -> None:
    scene.operator.register(scene.cluster.lab, "ssh", continuous={"every": "10s"})
    scene.wait_for_capture()
    backup = scene.back_up()
    scene.change()
    scene.wait_for_capture()

    with scene.cluster.watch("web", "db") as failed:
        scene.lose_control_plane(continuous=True)
        scene.restore(f"{backup} --new-hosts")
        scene.cluster.settle()

    assert (failed, scene.cluster.answers()) == ({"web": 0, "db": 0}, AS_IN_THE_BACKUP)


def test_without_a_newer_state_the_commands_of_the_outcome_bring_the_services_back(scene: Scene) -> None:
    cluster = scene.cluster
    scene.back_up()
    cluster.replace_worker()
    scene.lose_control_plane()

    keep_off, unregistered, unlabelled, silent, *others = warnings = scene.restore("--new-hosts")

    assert keep_off.startswith("never start the old n1"), warnings
    assert any(each.startswith("not confirmed: default/deployment/web") for each in others), warnings
    assert cluster.worker.name in unregistered, warnings
    cluster.worker.run(*unregistered.rpartition(": ")[2].split())
    wait_for(lambda: cluster.worker.name in cluster.kubectl("get nodes"), "the Node", 120)
    for advice in (unlabelled, silent):
        cluster.kubectl(advice.rpartition(": kubectl ")[2])
    cluster.settle()
    assert cluster.answers() == AS_IN_THE_BACKUP

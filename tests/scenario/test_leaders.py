"""Real Patroni and PostgreSQL judge a restore of a real kubeadm after a switchover, with a replica that is behind."""

import re
import time
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest

from builders.moving_cluster import InProcess, moving_cluster
from builders.node_services import CLUSTER
from builders.patroni import PatroniCluster, why_no_patroni
from builders.restore_machine import ChangeMachine, approve_plan
from holdfast.models.restore import ChangeRequest, ChangeRun
from holdfast.restore.approvals.impact import estimate_impact
from holdfast.restore.records.run_state import load_plan
from holdfast.runs.services import Services
from lab.cluster import KubernetesCluster
from lab.pod_network import why_no_pod_network

_WHY_NOT = why_no_pod_network() or why_no_patroni()
pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(1500), pytest.mark.skipif(bool(_WHY_NOT), reason=_WHY_NOT)]
# Longer than the lock's time to live, after which a failover would have begun.
_AFTERMATH_S = 40


@dataclass
class Scene:
    database: PatroniCluster
    holdfast: InProcess
    backup: str


@pytest.fixture
def scene(tmp_path: Path) -> Iterator[Scene]:
    """pg-0 leads in the backup. Since then, pg-1 has taken over, and pg-0 gets none of its commits."""
    with moving_cluster(tmp_path) as (cluster, holdfast):
        database = PatroniCluster(cluster.site, tmp_path)
        holdfast.register(*database.lab.nodes)
        assert database.primary() == "pg-0"
        backup = holdfast.back_up()
        database.switch_over()
        database.stop_replication()
        yield Scene(database, holdfast, backup)


def test_a_restore_causes_no_failover_and_loses_no_commit(scene: Scene) -> None:
    database = scene.database
    timeline = database.timeline()

    with database.writing():
        outcome = scene.holdfast.succeed(backup=scene.backup, allow=["cluster_healthy"])
        time.sleep(_AFTERMATH_S)

    assert (database.wait_for_primary(), database.timeline(), database.lost_commits()) == ("pg-1", timeline, 0)
    assert database.kubectl("get pods -l role=replica -o name").split() == ["pod/pg-0"]
    assert not [each for each in outcome.warnings if "pg" in each]


def test_following_the_plan_of_an_exact_restore_loses_no_commit(scene: Scene) -> None:
    """test_lost_machine.py has the default, in which the operator does nothing."""
    database, holdfast = scene.database, scene.holdfast
    workers, stopped = {each.name: each for each in database.workers}, []

    def follow_the_plan(services: Services, run: ChangeRun) -> None:
        danger = dict(estimate_impact(load_plan(services, run)))["danger"]
        steps = re.search(r"Unless that is (\S+), stop kubelet on (\S+) .*: (crictl .*)", danger)
        assert steps, danger
        assert steps[1] == "pg-0" != database.primary()
        stopped.append(workers[steps[2]])
        stopped[0].run("sh", "-c", f"systemctl stop kubelet && {steps[3]}")
        approve_plan(services, run)

    with database.writing():
        database.site.lose(*database.lab.nodes)
        database.lab = KubernetesCluster((database.network.machine("m2"),), database.site.api_port, database.site)
        holdfast.register(*database.lab.nodes)
        machine = ChangeMachine(holdfast.services, on_wait=lambda _: time.sleep(1), approve=follow_the_plan)
        request = ChangeRequest.model_validate({"cluster": CLUSTER, "mode": "new-hosts", "exact": True})
        outcome = machine.execute(f"restore-{datetime.now(UTC):%H%M%S}", request)
        assert outcome.status == "succeeded", outcome.error
        assert any("Then start kubelet again" in each for each in outcome.warnings), outcome.warnings
        assert database.wait_for_primary() == "pg-1"
        database.resume_replication()
        stopped[0].run("systemctl", "start", "kubelet")
        database.wait_for_replica()

    assert (database.primary(), database.lost_commits()) == ("pg-1", 0)

"""Every member's database is damaged, and `holdfast restore run ID` brings back the last write from their logs."""

import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from builders.k3s_restore_scene import server_scene
from builders.messages import mentions
from builders.node import why_no_nodes
from builders.node_services import CLUSTER
from builders.openshift_scene import openshift_scene
from builders.restore_machine import ChangeMachine, approve_plan
from builders.restore_scene import RestoreScene, restore_scene
from builders.rke1_restore_scene import rke_scene
from builders.waiting import wait_for
from holdfast.engine.catalogue.catalog import load_manifest
from holdfast.engine.restore.impact import estimate_impact
from holdfast.engine.restore.run_state import load_plan, run_of
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError
from holdfast.models.restore import ChangeRequest, ChangeRun

pytestmark = [pytest.mark.timeout(900), pytest.mark.skipif(why_no_nodes() != "", reason=why_no_nodes())]
LAST = "/registry/configmaps/last/"
CUT = """pkill -STOP -x 'etcd|k3s-server' || :
for file in $(find /var/lib/etcd /var/lib/rancher -path '*/member/snap/db' 2>/dev/null); do
	dd if=/dev/zero of="$file" bs=4096 count=64 conv=notrunc status=none
done
pkill -KILL -x 'etcd|k3s-server' || :
"""


def is_down(scene: RestoreScene) -> bool:
    try:
        scene.cluster.client().facts()
    except HoldfastError:
        return True
    return False


@pytest.mark.parametrize(
    "make_scene",
    [
        pytest.param(restore_scene, id="kubeadm"),
        pytest.param(server_scene, id="k3s", marks=pytest.mark.exhaustive),
        pytest.param(rke_scene, id="rke1", marks=pytest.mark.exhaustive),
        pytest.param(openshift_scene, id="openshift", marks=pytest.mark.exhaustive),
    ],
)
def test_no_acknowledged_write_is_lost_even_if_the_approval_comes_late(
    tmp_path: Path, make_scene: Callable[[Path], AbstractContextManager[Any]]
) -> None:
    with make_scene(tmp_path) as scene:
        scene.cluster.writer().put_many([(b"/registry/configmaps/before/backup", b"x")])
        time.sleep(0.5)  # until every member has applied it
        backup = scene.back_up()
        for number in range(5):
            scene.cluster.writer().put_many([(f"{LAST}{number}".encode(), b"x")])
        for node in scene.cluster.nodes:
            node.run("sh", text=CUT)
        wait_for(lambda: is_down(scene), "etcd to stop")

        def approve_late(services: Services, change: ChangeRun) -> None:
            scene.services.clock_offset += timedelta(minutes=20)
            approve_plan(services, change)

        machine = ChangeMachine(scene.services, on_wait=scene.wait, approve=approve_late)
        outcome = machine.execute(scene.next_run_name(), ChangeRequest(cluster=CLUSTER))

        assert outcome.status == "succeeded", str(outcome.error)
        plan = load_plan(scene.services, run_of(scene.services.runs.get(CLUSTER, outcome.run_id)))
        summary = dict(estimate_impact(plan))
        assert mentions(summary["source"], "write-ahead log of", "entries", f"backup {backup}"), summary
        assert mentions(summary["lost"], "no acknowledged write")
        assert load_manifest(scene.services.reader, CLUSTER, plan.backup_id or "")[0].salvage
        wait_for(lambda: not is_down(scene) and scene.counts(LAST) == {5}, "the last writes")

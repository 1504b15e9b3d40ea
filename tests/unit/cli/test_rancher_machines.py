"""Rancher restores of clusters with dead machines, unfinished snapshots, and files that Rancher does not list."""

from collections.abc import Iterator
from datetime import timedelta
from itertools import repeat
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import CliResult
from builders.messages import mentions
from builders.rancher_runs import NEW, OLD, PLACE, RancherCluster, rancher_cluster
from builders.restore_machine import ChangeMachine, approve_plan
from doubles.rancher.clusters import ALL_ROLES, CONTROL_PLANES, MACHINES, PROVISIONED, SNAPSHOTS, add_machine
from doubles.rancher.planner import RESTORES, add_snapshot
from holdfast.api.chat.rules.chat_command import parse_command
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import Outcome

FILE = "20261101T020000Z-r-1a2b3c.db"


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[RancherCluster]:
    with rancher_cluster(tmp_path) as made:
        monkeypatch.setattr("holdfast.cli.clusters.rancher._now", made.scene.services.clock)
        yield made


def directly(cluster: RancherCluster, *arguments: str, name: str = "prod-1") -> CliResult:
    scene = cluster.scene
    minutes = repeat(lambda: scene.services.clock.advance(timedelta(minutes=1)))
    return scene.run(*scene.directly("restore", name, *arguments, "--confirm", name), while_waiting=minutes)


def as_run(cluster: RancherCluster, name: str = "run-1", **request: Any) -> Outcome:
    services = cluster.scene.services
    machine = ChangeMachine(
        services, on_wait=lambda seconds: services.clock.advance(timedelta(seconds=20 * seconds)), approve=approve_plan
    )
    return machine.execute(name, ChangeRequest(**({"cluster": "prod-1", "rancher": {}} | request)))


def said(result: CliResult) -> str:
    return " ".join((result.stdout + result.stderr).split())


@pytest.mark.parametrize("deleting", [False, True])
def test_dead_worker_is_named_before_anything_stops(cluster: RancherCluster, deleting: bool) -> None:
    add_machine(cluster.scene.rancher, PLACE, "worker-2", ready=False, deleting=deleting)
    error, outcome = directly(cluster, "-o", "json").error, as_run(cluster)
    assert outcome.error
    assert error["code"] == outcome.error.code == "node_needs_repair"
    assert mentions(error["message"], "worker-2", "wait forever")
    assert cluster.requested is None

    del cluster.scene.rancher.objects[MACHINES][f"{PLACE}-worker-2"]
    assert as_run(cluster, "run-2").status == "succeeded"


def test_overriding_the_refusal_leaves_rancher_waiting_for_the_dead_worker(cluster: RancherCluster) -> None:
    add_machine(cluster.scene.rancher, PLACE, "worker-2", ready=False)
    outcome = as_run(cluster, allow=["node_needs_repair"])
    assert outcome.error
    assert mentions(f"{outcome.error.message} {outcome.error.hint}", "Shutdown", "delete that machine")


def test_machines_that_the_shutdown_skips_do_not_block_the_restore(cluster: RancherCluster) -> None:
    add_machine(cluster.scene.rancher, PLACE, "windows-1", ready=False, system="windows")
    add_machine(cluster.scene.rancher, PLACE, "s2", roles=ALL_ROLES, ready=False, deleting=True)
    result = directly(cluster)
    assert result.code == 0
    assert "warning: not ready in Rancher: windows-1." in said(result)


def test_while_the_api_is_down_all_machines_are_listed_as_unchecked(cluster: RancherCluster) -> None:
    add_machine(cluster.scene.rancher, PLACE, "s1", roles=ALL_ROLES, ready=False)
    add_machine(cluster.scene.rancher, PLACE, "worker-1", ready=False)
    result = directly(cluster, "--dry-run")
    assert result.code == 0
    assert "cannot tell now which are alive: s1, worker-1." in said(result)


def test_machines_that_the_token_cannot_see_are_reported_as_unchecked(cluster: RancherCluster) -> None:
    del cluster.scene.rancher.objects[MACHINES]
    findings = directly(cluster, "--dry-run", "-o", "json").value["findings"]
    assert [each["code"] for each in findings] == ["rancher_machines_unchecked"]


def test_cluster_without_an_etcd_machine_is_refused(cluster: RancherCluster) -> None:
    add_snapshot(cluster.scene.rancher, PLACE, "in-the-bucket", s3={"bucket": "b"})
    add_machine(cluster.scene.rancher, PLACE, "s1", roles=("control-plane", "worker"))
    error = directly(cluster, "-o", "json").error
    assert (error["code"], error["message"].endswith("the role etcd")) == ("rancher_machines_unfit", True)


def test_snapshot_on_a_deleted_machine_is_passed_over(cluster: RancherCluster) -> None:
    add_snapshot(cluster.scene.rancher, PLACE, "newest", node="s9", created_at="2026-11-03T00:00:00Z")
    assert "s9, which has left the cluster" in directly(cluster, "newest", "-o", "json").error["message"]
    assert directly(cluster, "--dry-run", "-o", "json").value["work"]["snapshot"] == NEW


@pytest.mark.parametrize("scope", ["none", "kubernetesVersion", "all"])
def test_preview_names_the_release_of_the_snapshot_only_if_it_differs(cluster: RancherCluster, scope: str) -> None:
    differs = "the snapshot is from Kubernetes v1.32.9+rke2r1, and the cluster runs v1.33.4+rke2r1"
    assert differs in said(directly(cluster, OLD, "--config", scope, "--dry-run"))
    assert "the snapshot is from" not in said(directly(cluster, NEW, "--config", scope, "--dry-run"))
    assert any(differs in each for each in as_run(cluster, rancher={"snapshot": OLD, "config": scope}).warnings)


def test_replace_cancels_the_snapshot_that_would_hold_up_the_restore(cluster: RancherCluster) -> None:
    rancher, save = cluster.scene.rancher, {"etcdSnapshotCreate": {"generation": 1}}
    rancher.objects[PROVISIONED][PLACE]["spec"]["rkeConfig"] |= save
    rancher.objects[CONTROL_PLANES][PLACE]["status"] = save | {"etcdSnapshotCreatePhase": "Started"}
    cluster.planner.stuck_phase = "Started"
    assert directly(cluster, "-o", "json").error["code"] == "rancher_at_work"
    cluster.planner.skipped_phases = ("Started",)
    assert directly(cluster, "--replace").code == 0


@pytest.mark.parametrize("is_run", [False, True])
def test_restore_that_never_starts_is_withdrawn(cluster: RancherCluster, is_run: bool) -> None:
    cluster.planner.starts_restores = False
    if is_run:
        error = as_run(cluster).error
        assert error
        assert mentions(f"{error.message} {error.hint}", "withdrawn", "start a new one")
    else:
        result = directly(cluster)
        assert (result.code, "withdrawn" in result.stdout) == (1, True)

    cluster.planner.starts_restores = True
    assert "is not running a restore" in cluster.scene.run("rancher", "watch", "prod-1").stdout
    assert cluster.planner.visited_phases == []
    assert directly(cluster).code == 0
    assert cluster.requested["generation"] == 2


def test_restore_of_an_imported_cluster_that_never_starts_is_withdrawn(cluster: RancherCluster) -> None:
    cluster.scene.add("c-abcde", "edge")
    cluster.scene.rancher.objects[RESTORES] = {}
    add_snapshot(cluster.scene.rancher, "c-abcde/c-abcde", "nightly")
    cluster.planner.starts_restores = False
    assert "withdrawn" in directly(cluster, name="edge").stdout
    assert cluster.scene.rancher.objects[RESTORES] == {}


def test_request_that_cannot_be_withdrawn_is_the_first_thing_reported(cluster: RancherCluster) -> None:
    rancher = cluster.scene.rancher
    rancher.on_request = lambda _request: setattr(rancher, "down", cluster.requested is not None)
    error = as_run(cluster).error
    assert error
    assert error.message.startswith("the request is still in Rancher")
    assert "kubectl -n fleet-default patch clusters.provisioning.cattle.io prod-1" in error.hint


@pytest.mark.parametrize("folder", ["db/snapshots", "/var/lib/rancher/rke2/server/db/snapshots"])
def test_copied_backup_is_restored_by_its_path_while_the_api_is_down(cluster: RancherCluster, folder: str) -> None:
    cluster.scene.rancher.objects[SNAPSHOTS] = {}
    cluster.disconnect()

    def reconnect_at_the_end(request: str) -> None:
        cluster.planner.on_request(request)
        if "Finished" in cluster.planner.visited_phases:
            cluster.scene.rancher.disconnected.clear()

    cluster.scene.rancher.on_request = reconnect_at_the_end
    outcome = as_run(cluster, rancher={"snapshot": f"{folder}/{FILE}"})
    assert outcome.status == "succeeded", outcome.error
    assert cluster.requested == {"generation": 1, "name": FILE, "restoreRKEConfig": "none"}


def test_unlisted_file_needs_its_path_one_etcd_machine_and_no_configuration(cluster: RancherCluster) -> None:
    def refusal(*arguments: str) -> str:
        return str(directly(cluster, *arguments, "-o", "json").error["code"])

    assert refusal(FILE) == refusal("db/snapshots/../token") == "rancher_snapshot_unknown"
    assert refusal(f"/root/old/db/snapshots/{FILE}") == refusal(f"db/snapshots/{FILE}.gz") == "rancher_snapshot_unfit"
    assert refusal(f"db/snapshots/{FILE}", "--config", "all") == "rancher_snapshot_unfit"
    assert "2026-11-01 02:00" in said(directly(cluster, f"db/snapshots/{FILE}", "--dry-run"))
    add_machine(cluster.scene.rancher, PLACE, "s2", roles=ALL_ROLES)
    assert refusal(f"db/snapshots/{FILE}") == "rancher_machines_unfit"
    assert cluster.requested is None


def test_chat_keeps_the_case_of_a_file_name() -> None:
    assert parse_command(f"rancher restore PROD-1 db/snapshots/{FILE}").args == ("prod-1", f"db/snapshots/{FILE}")

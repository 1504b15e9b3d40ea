"""Restores that Rancher carries out, as runs. test_restore_routes.py has what they share with all other restores."""

from collections.abc import Callable, Iterator
from datetime import timedelta
from itertools import repeat
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import CliResult
from builders.gated_cluster import ALL_NODES
from builders.http_api import HttpApi
from builders.machine import BackupMachine
from builders.messages import mentions
from builders.rancher_runs import NEW, OLD, PLACE, RancherCluster, rancher_cluster, with_memory_nodes
from builders.rancher_scene import RancherScene, rancher_scene
from builders.restore_machine import ChangeMachine, Stopped, approve_plan
from builders.stepped_runs import SteppedRuns, stepped_runs
from doubles.rancher.clusters import MANAGED, PROVISIONED, SNAPSHOTS
from doubles.rancher.planner import RESTORES, Planner, add_snapshot
from doubles.rancher.rke1 import Provisioner, add_backup, rke_settings
from doubles.rancher.state import TOKEN
from holdfast.adapters.notify.message import body
from holdfast.api.chat.rules.chat_command import parse_command
from holdfast.catalogue.catalog import list_backups
from holdfast.errors import InvalidInputError
from holdfast.models.restore import ChangeRequest, ChangeRun
from holdfast.models.run import Outcome
from holdfast.restore.approvals.approval import approve
from holdfast.restore.records.run_state import change_status
from holdfast.runs.services import Services

RESTORE = ("rancher", "restore", "prod-1")


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[RancherCluster]:
    with rancher_cluster(tmp_path) as made:
        yield made


@pytest.fixture
def runs(cluster: RancherCluster) -> Iterator[SteppedRuns]:
    with stepped_runs(cluster.scene.services) as made:
        yield made


def execute(
    scene: RancherScene,
    before_approval: Callable[[], object] = lambda: None,
    *,
    name: str = "run-1",
    on_wait: Callable[[], object] = lambda: None,
    pace: int = 1,
    **request: Any,
) -> Outcome:
    """Run a request to its end. Every wait takes `pace` times as long as it should."""

    def approved(services: Services, run: ChangeRun) -> None:
        before_approval()
        approve_plan(services, run)

    def wait(seconds: int) -> None:
        scene.services.clock.advance(timedelta(seconds=seconds * pace))
        on_wait()

    fields: dict[str, Any] = {"cluster": "prod-1"} | ({} if "resume" in request else {"rancher": {}}) | request
    return ChangeMachine(scene.services, on_wait=wait, approve=approved).execute(name, ChangeRequest(**fields))


def code(outcome: Outcome) -> str:
    return outcome.error.code if outcome.error else ""


def command(cluster: RancherCluster, runs: SteppedRuns, *arguments: str, typed: str | None = None) -> CliResult:
    on_prompt = None if typed is None else lambda _: typed
    return cluster.scene.run(*RESTORE, *arguments, on_prompt=on_prompt, while_waiting=repeat(runs.step, 100))


def test_the_command_shows_the_plan_and_follows_the_run_to_its_end(cluster: RancherCluster, runs: SteppedRuns) -> None:
    result = command(cluster, runs, "s1-1", "--config", "kubernetesversion", typed="prod-1")
    assert result.code == 0, result.stderr
    assert cluster.requested == {"name": OLD, "generation": 1, "restoreRKEConfig": "kubernetesVersion"}
    (emergency,) = cluster.gated.emergency_backups
    for fact in (OLD, emergency, "v1.33.4+rke2r1 before, v1.32.9+rke2r1 after", "succeeded"):
        assert mentions(result.stdout, fact)
    assert "PostRestorePodCleanup" in result.stderr
    services = cluster.scene.services
    outcome = services.notifier.outcomes[-1]
    assert ("Rancher finished it" in body(outcome), OLD in body(outcome)) == (True, True)
    assert outcome.followed_by in services.executions.payloads
    stored = b"".join(services.bucket.read(each.key) for each in services.bucket.list("prod-1/runs/"))
    assert TOKEN not in result.stdout + result.stderr + stored.decode("latin-1")


def test_the_command_keeps_its_json_fields_and_exit_codes(cluster: RancherCluster, runs: SteppedRuns) -> None:
    unknown = command(cluster, runs, "nothing", "--confirm", "prod-1", "-o", "json")
    assert (unknown.code, unknown.error["code"]) == (2, "rancher_snapshot_unknown")
    value = command(cluster, runs, "--config", "all", "--cluster-id", "prod-1", "-o", "json").value
    assert (value["cluster"]["id"], value["run"]["status"]) == ("c-m-1", "succeeded")
    assert value["work"] == {"kind": "restore", "snapshot": NEW, "config": "all", "number": 1, "operation": ""}
    assert value["progress"] == {"phase": "Finished", "state": "succeeded", "words": ""}


def test_without_the_right_confirmation_no_run_is_left_waiting(cluster: RancherCluster, runs: SteppedRuns) -> None:
    assert command(cluster, runs, "-o", "json").error["code"] == "approval_unattended"
    assert command(cluster, runs, "--confirm", "prod-2", "-o", "json").error["code"] == "approval_mismatch"
    assert cluster.scene.services.restore_executions.payloads == {}
    assert command(cluster, runs, typed="prod-2").code == 3
    runs.step()
    assert (code(cluster.scene.services.notifier.outcomes[-1]), cluster.requested) == ("approval_declined", None)


def test_with_four_eyes_the_command_waits_for_the_second_person(cluster: RancherCluster, runs: SteppedRuns) -> None:
    services = cluster.scene.services
    services.four_eyes = True

    def second_person() -> None:
        (run,) = services.restore_executions.payloads
        plan = change_status(services, "prod-1", run).plan
        assert plan
        assert cluster.requested is None
        ben = "arn:aws:iam::123456789012:user/ben"
        approve(services, "prod-1", run, approved_by=ben, confirmation="prod-1", digest=plan.digest)

    waits = [*[runs.step] * 20, second_person, *[runs.step] * 20]
    result = cluster.scene.run(*RESTORE, "--confirm", "prod-1", while_waiting=waits)
    assert (result.code, cluster.requested["name"]) == (0, NEW)
    assert "holdfast restore approve" in result.stderr


def test_the_catalogue_records_which_backups_the_restore_undid(cluster: RancherCluster) -> None:
    """Otherwise the next backup's lower revision would be reported as a restore that Holdfast has no record of."""
    reader = cluster.scene.services.reader
    (before,) = list_backups(reader, "prod-1")
    cluster.gated.wait(hours=1)
    add_snapshot(cluster.scene.rancher, PLACE, "newer", created_at="2026-11-20T16:00:00Z")
    assert execute(cluster.scene).status == "succeeded"
    undone = {each.backup_id: each.undone for each in list_backups(reader, "prod-1")}
    assert undone == {before.backup_id: False, cluster.gated.emergency_backups[0]: True}


def test_a_late_resume_undoes_no_later_backup_and_its_marker_can_be_rebuilt(cluster: RancherCluster) -> None:
    def stop_once_requested() -> None:
        if cluster.requested:
            raise Stopped

    services = cluster.scene.services
    execute(cluster.scene, on_wait=stop_once_requested)
    cluster.gated.wait(hours=1)
    later = BackupMachine(services).execute("prod-1", services.clock()).backup_id
    cluster.gated.wait(hours=1)
    assert execute(cluster.scene, name="run-1-2", resume="run-1").status == "succeeded"
    entries = list_backups(services.reader, "prod-1")
    assert [each.backup_id for each in entries if not each.undone] == [later]
    services.bucket.remove([key for key in services.bucket.objects if "/catalog/" in key])
    cluster.scene.run("backup", "index", "prod-1", "--no-objects")
    assert list_backups(services.reader, "prod-1") == entries


@pytest.mark.parametrize(
    ("was_down", "minutes", "refusal"), [(False, 5, ""), (False, 60, "plan_outdated"), (True, 5, "plan_outdated")]
)
def test_a_resume_sends_a_lost_request_only_while_its_approval_fits(
    cluster: RancherCluster, was_down: bool, minutes: int, refusal: str
) -> None:
    rancher, bucket = cluster.scene.rancher, cluster.scene.services.bucket
    walk = rancher.on_request

    def fail_from_the_request_on(_request: str) -> None:
        rancher.down = any("request-restore" in key for key in bucket.objects)

    rancher.on_request, cluster.gated.nodes.etcd_down = fail_from_the_request_on, ALL_NODES if was_down else frozenset()
    assert code(execute(cluster.scene, allow=["no_emergency_snapshot"])) == "rancher_unavailable"
    rancher.on_request, rancher.down, cluster.gated.nodes.etcd_down = walk, False, frozenset()
    cluster.gated.wait(minutes=minutes, writes=50)
    resumed = execute(cluster.scene, name="run-1-2", resume="run-1")
    assert (code(resumed), cluster.requested is None) == (refusal, bool(refusal))


def test_a_run_without_a_plan_does_not_suggest_another_kind_of_restore(cluster: RancherCluster) -> None:
    execute(cluster.scene, rancher={"snapshot": "nothing"})
    error = cluster.scene.run("restore", "resume", "run-1", "--cluster", "prod-1", "-o", "json").error
    assert (error["code"], "restore run" in error["hint"]) == ("nothing_to_resume", False)


def test_a_declined_run_is_not_resumed_as_approved(cluster: RancherCluster, runs: SteppedRuns) -> None:
    command(cluster, runs, typed="prod-2")
    runs.step()
    resumed = cluster.scene.run("restore", "resume", "latest", "--cluster", "prod-1")
    for _ in range(10):
        runs.step()
    assert ("holdfast restore approve" in resumed.stdout, cluster.requested) == (True, None)


def test_a_late_approval_backs_up_again_and_restores_the_snapshot_that_was_shown(cluster: RancherCluster) -> None:
    def later() -> None:
        cluster.gated.wait(hours=1, writes=50)
        add_snapshot(cluster.scene.rancher, PLACE, "newer", created_at="2026-11-20T16:00:00Z")

    assert execute(cluster.scene, later).status == "succeeded"
    assert (len(cluster.gated.emergency_backups), cluster.requested["name"]) == (2, NEW)


@pytest.mark.parametrize("refusal", ["rancher_asked_meanwhile", "rancher_snapshot_unknown", "plan_outdated"])
def test_a_change_since_the_plan_stops_the_run_before_the_request(cluster: RancherCluster, refusal: str) -> None:
    objects = cluster.scene.rancher.objects
    theirs = {"etcdSnapshotRestore": {"name": "theirs", "generation": 1}}
    changes: dict[str, Callable[[], object]] = {
        "rancher_asked_meanwhile": lambda: objects[PROVISIONED][PLACE]["spec"]["rkeConfig"].update(theirs),
        "rancher_snapshot_unknown": objects[SNAPSHOTS].clear,
        "plan_outdated": lambda: setattr(cluster.gated.nodes, "cluster_id", 0xC2),
    }
    outcome = execute(cluster.scene, changes[refusal])
    assert outcome.error
    assert (outcome.error.code, "Nothing was changed." in outcome.error.hint) == (refusal, True)
    assert not [each for each in cluster.scene.rancher.requests if each.startswith("PUT")]


def test_a_cluster_that_is_down_needs_no_backup_and_must_respond_afterwards(cluster: RancherCluster) -> None:
    cluster.disconnect()
    silent = execute(cluster.scene, pace=60)
    assert silent.error
    assert mentions(f"{silent.error.message} {silent.error.hint}", "still unreachable", "restore resume run-1")
    cluster.scene.rancher.disconnected.clear()
    assert execute(cluster.scene, name="run-1-2", resume="run-1").status == "succeeded"
    assert (cluster.gated.emergency_backups, cluster.requested["generation"]) == ([], 1)


def test_a_cluster_that_responds_but_cannot_be_backed_up_needs_an_override(cluster: RancherCluster) -> None:
    cluster.gated.nodes.unreachable = ALL_NODES
    assert (code(execute(cluster.scene)), cluster.requested) == ("no_emergency_snapshot", None)
    assert execute(cluster.scene, name="run-2", allow=["no_emergency_snapshot"]).status == "succeeded"


def test_a_stuck_restore_fails_the_run_and_can_be_replaced(cluster: RancherCluster) -> None:
    cluster.planner.stuck_phase = "Shutdown"
    stuck = execute(cluster.scene, pace=60)
    assert stuck.error
    assert mentions(stuck.error.message, "Shutdown", "20 minutes", "waiting for shutdown on node [s1]")
    assert "old data" not in stuck.error.hint
    assert code(execute(cluster.scene, name="run-2")) == "rancher_at_work"

    def unstick() -> None:
        cluster.planner.stuck_phase = ""

    assert execute(cluster.scene, unstick, name="run-3", rancher={"replace": True}).status == "succeeded"
    assert code(execute(cluster.scene, name="run-1-2", resume="run-1")) == "nothing_to_resume"
    assert cluster.requested["generation"] == 2


def test_a_run_holds_the_lease_and_outlasts_an_outage_of_rancher(cluster: RancherCluster) -> None:
    holders: list[str | None] = []

    def flap() -> None:
        if cluster.requested:
            holders.append(cluster.scene.services.leases.holder("prod-1"))
            cluster.scene.rancher.down = len(holders) in (2, 3)

    assert execute(cluster.scene, on_wait=flap).status == "succeeded"
    assert set(holders) == {"run-1"}


def test_a_lost_response_starts_no_second_restore_of_an_imported_cluster(tmp_path: Path) -> None:
    with rancher_scene(tmp_path) as scene:
        scene.add("c-9", "edge", provider="k3s", version="v1.33.4+k3s1")
        scene.rancher.objects |= {RESTORES: {}}
        add_snapshot(scene.rancher, "c-9/c-9", "nightly")
        planner = Planner(scene.rancher)
        with_memory_nodes(scene, "edge")
        scene.rancher.lost_responses = 1
        assert execute(scene).status == "succeeded"
        assert len([each for each in scene.rancher.requests if each.startswith("POST")]) == 1
        planner.error = "could not find server token"
        failed = execute(scene, name="run-2")
    assert failed.error
    assert (failed.error.code, planner.error in failed.error.message) == ("rancher_restore_failed", True)
    assert failed.error.hint.endswith("holdfast rancher restore prod-1 c-9-nightly")


def test_a_lost_response_starts_no_second_restore_of_rke1(tmp_path: Path) -> None:
    with rancher_scene(tmp_path) as scene:
        scene.add("c-a", "prod-1", provider="rke", version="v1.30.14", driver="rancherKubernetesEngine", nodeVersion=4)
        scene.rancher.objects[MANAGED]["c-a"]["spec"]["rancherKubernetesEngineConfig"] = rke_settings()
        Provisioner(scene.rancher)
        add_backup(scene.rancher, "c-a", "c-a-rl-1", created_at="2026-11-01T00:00:00Z")
        with_memory_nodes(scene)
        walk, rancher = scene.rancher.on_request, scene.rancher

        def unreachable_after_the_request(request: str) -> None:
            rancher.down = rancher.requests[-2].startswith("POST")
            walk(request)

        rancher.lost_responses, rancher.on_request = 1, unreachable_after_the_request
        assert execute(scene).status == "succeeded"
        assert len([each for each in rancher.requests if each.startswith("POST")]) == 1


def test_the_api_previews_a_restore_without_a_run(cluster: RancherCluster) -> None:
    api = HttpApi(cluster.scene.services)
    preview = api.post("/clusters/prod-1/restore-plans", {"rancher": {"snapshot": OLD}}).value
    assert (preview["refused"], preview["plan"]["rancher"]["request"]["snapshot"]) == (False, OLD)
    assert api.post("/clusters/prod-1/restores", {"rancher": {}, "backup": "latest"}).value["code"] == "input_invalid"
    assert (cluster.requested, cluster.gated.emergency_backups) == (None, [])


def test_the_chat_command_takes_the_options_of_the_command_line() -> None:
    parsed = parse_command("Rancher restore Prod-1 snap-20261101T0000 \u2014config KubernetesVersion --replace")
    expected = "holdfast rancher restore prod-1 snap-20261101t0000 --config kubernetesVersion --replace"
    assert parsed.command_line == expected
    with pytest.raises(InvalidInputError, match="unknown option --mode"):
        parse_command("rancher restore prod-1 --mode full")


@pytest.mark.parametrize("config", ["none", "kubernetesVersion"])
def test_a_downgrade_says_who_takes_care_of_kubelets(cluster: RancherCluster, runs: SteppedRuns, config: str) -> None:
    result = command(cluster, runs, "s1-1", "--config", config, typed="prod-1")
    assert result.code == 0, result.stderr
    assert mentions(result.stdout, "Rancher downgrades them") == (config != "none")

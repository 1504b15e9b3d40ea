"""`holdfast rancher`: restores and snapshots with a simulated planner that can progress, hang, skip and fail.

The restores here use --rancher URL. tests/unit/restore/rancher/test_rancher_runs.py has those that are runs.
"""

import json
import shlex
import zlib
from base64 import b64encode
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from itertools import repeat
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import CliResult, holdfast
from builders.messages import mentions
from builders.rancher_scene import SETTINGS, RancherScene, rancher_scene
from builders.specs import cluster_spec
from doubles.rancher.clusters import PROVISIONED
from doubles.rancher.planner import RESTORES, SAVES, Planner, add_snapshot
from doubles.rancher.state import TOKEN
from holdfast.adapters.rancher.models import ManagedCluster, RancherSnapshot
from holdfast.cli.clusters.rancher_sign_in import TOKEN_VARIABLE
from holdfast.errors import RefusedError
from holdfast.restore.inspection.observe import transport_of
from holdfast.restore.rancher.rancher_work import require_restorable

PLACE = "fleet-default/prod-1"
OLD, NEW = "etcd-snapshot-s1-1766000000", "etcd-snapshot-s1-1766500000"
WALK = [
    *("Started", "Shutdown", "Restore", "PostRestorePodCleanup", "InitialRestartCluster"),
    *("PostRestoreNodeCleanup", "RestartCluster", "Finished"),
]


def packed(version: str) -> str:
    """Encode the configuration as Rancher stores it with a snapshot."""
    press = zlib.compressobj(wbits=31)
    spec = press.compress(json.dumps({"kubernetesVersion": version}).encode()) + press.flush()
    return b64encode(json.dumps({"provisioning-cluster-spec": b64encode(spec).decode()}).encode()).decode()


@pytest.fixture
def scene(tmp_path: Path) -> Iterator[RancherScene]:
    """A cluster provisioned by Rancher and registered as prod-1, with two snapshots."""
    with rancher_scene(tmp_path) as made:
        made.add("c-m-1", "prod-1", settings=SETTINGS)
        assert made.discover("--yes").code == 0
        made.rancher.objects["rke.cattle.io.etcdsnapshots"] = {}
        add_snapshot(made.rancher, PLACE, OLD, created_at="2025-12-17T19:33:20Z", metadata=packed("v1.32.9+rke2r1"))
        add_snapshot(made.rancher, PLACE, NEW, created_at="2025-12-23T14:26:40Z", metadata=packed("v1.33.4+rke2r1"))
        yield made


@pytest.fixture
def planner(scene: RancherScene) -> Planner:
    made = Planner(scene.rancher)
    made.add_control_plane(PLACE)
    return made


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> "Clock":
    made = Clock()
    monkeypatch.setattr("holdfast.cli.clusters.rancher._now", made)
    return made


class Clock:
    """A minute passes whenever the command line waits."""

    def __init__(self) -> None:
        self.now = datetime(2025, 12, 24, 3, 0, tzinfo=UTC)

    def __call__(self) -> datetime:
        return self.now

    def pass_by(self) -> None:
        self.now += timedelta(minutes=1)


def rancher(
    scene: RancherScene, clock: Clock, *arguments: str, person: Callable[[str], str] | None = None
) -> CliResult:
    return scene.run(*scene.directly(*arguments), on_prompt=person, while_waiting=repeat(clock.pass_by))


def prompts(scene: RancherScene, section: str = "etcdSnapshotRestore") -> Any:
    return scene.rancher.objects[PROVISIONED][PLACE]["spec"]["rkeConfig"].get(section)


def test_snapshots_are_listed_with_their_problems(scene: RancherScene, clock: Clock) -> None:
    add_snapshot(
        scene.rancher, PLACE, "broken", created_at="2025-12-22T00:00:00Z", status="failed", message="no room", size=0
    )
    add_snapshot(scene.rancher, "fleet-default/other", "of-another")
    add_snapshot(scene.rancher, PLACE, "odd", created_at="yesterday", metadata="!", s3={"bucket": "b", "folder": "/f/"})

    result = rancher(scene, clock, "snapshots", "prod-1")

    lines = [line.split() for line in result.stdout.splitlines()]
    assert [line[0] for line in lines] == ["SNAPSHOT", *(f"prod-1-{each}" for each in (NEW, "broken", OLD, "odd"))]
    assert "12 h 33 min" in result.stdout
    assert "v1.32.9+rke2r1" in result.stdout
    assert "no room" in result.stdout
    assert "s3://b/f" in result.stdout
    assert set(rancher(scene, clock, "snapshots", "prod-1", "-o", "json").value) == {"cluster", "snapshots"}


def test_restore_is_shown_confirmed_and_followed_to_the_end(
    scene: RancherScene, planner: Planner, clock: Clock
) -> None:
    questions: list[str] = []

    def person(question: str) -> str:
        questions.append(question)
        assert prompts(scene) is None
        return "prod-1"

    result = rancher(scene, clock, "restore", "prod-1", person=person)

    assert result.code == 0, result.stderr
    assert questions == ["Type the cluster id to restore it"]
    assert "the database only" in result.stderr
    assert prompts(scene) == {"name": f"prod-1-{NEW}", "generation": 1, "restoreRKEConfig": "none"}
    assert prompts(scene, "etcd") == SETTINGS["etcd"]
    stored = scene.rancher.objects[PROVISIONED][PLACE]
    assert (set(stored), set(stored["metadata"])) == (
        {"metadata", "spec", "status"},
        {"name", "namespace", "resourceVersion"},
    )
    shown = [line.split()[2].rstrip(":") for line in result.stderr.splitlines() if line.startswith("2025-12-24 03:")]
    assert [each for each in shown if each != "not"] == WALK
    assert mentions(result.stdout.splitlines()[0], "restore", f"prod-1-{NEW}", "prod-1", "succeeded")
    assert TOKEN not in result.stdout + result.stderr


def test_an_older_release_with_fewer_phases_is_followed_as_well(
    scene: RancherScene, planner: Planner, clock: Clock
) -> None:
    planner.skipped_phases = ("PostRestorePodCleanup", "InitialRestartCluster", "PostRestoreNodeCleanup")
    result = rancher(scene, clock, "restore", "prod-1", OLD, "--config", "all", "--cluster-id", "prod-1", "-o", "json")
    assert (result.code, result.value["progress"]["state"]) == (0, "succeeded")
    assert set(result.value) == {"cluster", "work", "progress"}
    assert prompts(scene)["restoreRKEConfig"] == "all"


@pytest.mark.usefixtures("planner")
@pytest.mark.parametrize("verb", ["save", "restore"])
def test_a_dry_run_asks_nothing_and_leaves_rancher_unchanged(scene: RancherScene, clock: Clock, verb: str) -> None:
    before = json.dumps(scene.rancher.objects)
    result = rancher(scene, clock, verb, "prod-1", "--dry-run", person=pytest.fail)
    assert result.code == 0, result.stderr
    assert mentions(result.stdout, "would start", "prod-1")
    assert json.dumps(scene.rancher.objects) == before


def test_wrong_confirmation_starts_nothing(scene: RancherScene, planner: Planner, clock: Clock) -> None:
    wrong = rancher(scene, clock, "restore", "prod-1", person=lambda _: "prod-2")
    nobody = rancher(scene, clock, "restore", "prod-1", "-o", "json")
    assert (wrong.code, nobody.error["code"]) == (3, "approval_unattended")
    assert "approval_mismatch" in wrong.stderr
    assert prompts(scene) is None


def test_stuck_phase_is_reported_with_ranchers_message_and_can_be_watched_again(
    scene: RancherScene, planner: Planner, clock: Clock
) -> None:
    """Rancher never marks a restore as failed."""
    planner.stuck_phase = "Shutdown"
    result = rancher(scene, clock, "restore", "prod-1", "--cluster-id", "prod-1", "-o", "json")
    assert result.error["code"] == "rancher_phase_stuck"
    for fact in ("Shutdown", "20 minutes", "waiting for shutdown on node [s1]"):
        assert fact in result.error["message"]

    again = rancher(scene, clock, "restore", "prod-1", OLD, "--cluster-id", "prod-1", "-o", "json")
    assert again.error["code"] == "rancher_at_work"
    planner.stuck_phase = ""
    followed = rancher(scene, clock, "watch", "prod-1", "-o", "json")
    assert followed.value["progress"]["state"] == "succeeded"
    assert followed.value["work"]["snapshot"] == f"prod-1-{NEW}"
    assert "not running a restore or snapshot of prod-1" in rancher(scene, clock, "watch", "prod-1").stdout


def test_a_stuck_restore_can_be_replaced_by_another(scene: RancherScene, planner: Planner, clock: Clock) -> None:
    planner.stuck_phase = "Restore"
    rancher(scene, clock, "restore", "prod-1", "--cluster-id", "prod-1")
    planner.stuck_phase = ""
    result = rancher(scene, clock, "restore", "prod-1", OLD, "--replace", "--cluster-id", "prod-1")
    assert result.code == 0, result.stderr
    assert (prompts(scene)["generation"], prompts(scene)["name"]) == (2, f"prod-1-{OLD}")


def test_concurrent_request_is_not_overwritten(scene: RancherScene, planner: Planner, clock: Clock) -> None:
    theirs = {"name": "theirs", "generation": 1, "restoreRKEConfig": "none"}

    def person(_: str) -> str:
        scene.rancher.objects[PROVISIONED][PLACE]["spec"]["rkeConfig"]["etcdSnapshotRestore"] = theirs
        return "prod-1"

    result = rancher(scene, clock, "restore", "prod-1", person=person)
    assert result.code == 3
    assert "rancher_asked_meanwhile" in result.stderr
    assert prompts(scene) == theirs


def test_change_during_a_watch_is_reported(scene: RancherScene, planner: Planner, clock: Clock) -> None:
    def change() -> None:
        scene.rancher.objects[PROVISIONED][PLACE]["spec"]["rkeConfig"]["etcdSnapshotRestore"]["generation"] = 7

    result = scene.run(
        *scene.directly("restore", "prod-1", "--cluster-id", "prod-1", "-o", "json"), while_waiting=[change]
    )
    assert result.error["code"] == "rancher_work_replaced"


def test_write_conflict_with_rancher_is_retried(scene: RancherScene, planner: Planner, clock: Clock) -> None:
    others = iter(range(3))
    walk = scene.rancher.on_request

    def on_request(request: str) -> None:
        walk(request)
        if request.startswith("PUT") and next(others, None) is not None:
            scene.rancher.put(PROVISIONED, PLACE, scene.rancher.objects[PROVISIONED][PLACE])

    scene.rancher.on_request = on_request
    assert rancher(scene, clock, "restore", "prod-1", "--cluster-id", "prod-1").code == 0
    assert prompts(scene)["generation"] == 1
    assert len([each for each in scene.rancher.requests if each.startswith("PUT")]) == 4


def test_lost_response_starts_no_second_restore(scene: RancherScene, planner: Planner, clock: Clock) -> None:
    scene.rancher.lost_responses = 1
    assert rancher(scene, clock, "restore", "prod-1", "--cluster-id", "prod-1").code == 0
    assert prompts(scene)["generation"] == 1

    walk = scene.rancher.on_request

    def on_request(request: str) -> None:
        walk(request)
        scene.rancher.down = scene.rancher.requests[-2].startswith("PUT")

    scene.rancher.lost_responses, scene.rancher.on_request = 1, on_request
    error = rancher(scene, clock, "restore", "prod-1", "--cluster-id", "prod-1", "-o", "json").error
    assert (error["code"], "may have started" in error["message"]) == ("rancher_unavailable", True)
    assert "holdfast rancher watch" in error["hint"]


def test_temporary_rancher_outage_is_tolerated(scene: RancherScene, planner: Planner, clock: Clock) -> None:
    def away() -> None:
        scene.rancher.down = True

    def back() -> None:
        scene.rancher.down = False

    waits = [clock.pass_by, away, clock.pass_by, clock.pass_by, back, *[clock.pass_by] * 20]
    result = scene.run(*scene.directly("restore", "prod-1", "--cluster-id", "prod-1"), while_waiting=waits)
    assert result.code == 0, result.stderr
    assert "unreachable; the operation continues" in result.stderr


def test_ctrl_c_stops_watching_but_not_the_restore(scene: RancherScene, planner: Planner, clock: Clock) -> None:
    def interrupt() -> None:
        raise KeyboardInterrupt

    result = scene.run(*scene.directly("restore", "prod-1", "--cluster-id", "prod-1"), while_waiting=[interrupt])
    assert result.code == 130
    assert "holdfast rancher watch prod-1" in result.stderr
    assert rancher(scene, clock, "watch", "prod-1").stdout.startswith("the restore from")


def test_rancher_snapshot_is_followed_and_then_listed(scene: RancherScene, planner: Planner, clock: Clock) -> None:
    result = rancher(scene, clock, "save", "prod-1")
    assert result.stdout.startswith("the snapshot of prod-1 succeeded")
    assert prompts(scene, "etcdSnapshotCreate") == {"generation": 1}
    assert "on-demand-s1-1" in rancher(scene, clock, "snapshots", "prod-1").stdout

    planner.error = "no space left on device"
    failed = rancher(scene, clock, "save", "prod-1")
    assert (failed.code, "no space left on device" in failed.stdout) == (1, True)


def test_silently_skipped_snapshot_is_detected(scene: RancherScene, planner: Planner, clock: Clock) -> None:
    planner.bootstrapped = False
    result = rancher(scene, clock, "save", "prod-1", "-o", "json")
    assert result.error["code"] == "rancher_phase_stuck"
    assert "not started after 10 minutes" in result.error["message"]


def test_imported_cluster_can_be_restored_with_rancher_2_15_or_later(
    scene: RancherScene, planner: Planner, clock: Clock
) -> None:
    scene.add("c-9", "edge", provider="k3s", version="v1.33.4+k3s1")
    scene.discover("--yes")
    add_snapshot(scene.rancher, "c-9/c-9", NEW)
    arguments = ("restore", "edge", "--cluster-id", "edge", "-o", "json")
    assert rancher(scene, clock, *arguments).error["code"] == "rancher_too_old"

    scene.rancher.objects |= {RESTORES: {}, SAVES: {}}
    result = rancher(scene, clock, *arguments)
    assert result.value["progress"]["state"] == "succeeded", result.stderr
    (made,) = scene.rancher.objects[RESTORES].values()
    assert made["spec"]["args"] == {"name": f"c-9-{NEW}"}
    assert made["spec"]["clusterRef"]["name"] == "c-9"
    assert rancher(scene, clock, *arguments, "--config", "all").error["code"] == "rancher_snapshot_unfit"
    scene.rancher.lost_responses = 1
    assert "may have started" in rancher(scene, clock, *arguments).error["message"]
    assert rancher(scene, clock, "watch", "edge", "-o", "json").value["work"]["kind"] == "restore"
    planner.error = "could not find server token for c-9/s1"
    failed = rancher(scene, clock, "save", "edge")
    assert (failed.code, "could not find server token" in failed.stdout) == (1, True)


def test_an_imported_cluster_that_rancher_does_not_operate_on_is_refused_with_the_cause(
    scene: RancherScene, planner: Planner, clock: Clock
) -> None:
    scene.add("c-9", "edge", provider="k3s", version="v1.33.4+k3s1")
    scene.discover("--yes")
    scene.rancher.objects |= {RESTORES: {}, SAVES: {}}
    managed = scene.rancher.objects["management.cattle.io.clusters"]["c-9"]["metadata"]

    def refused() -> str:
        error = rancher(scene, clock, "save", "edge", "-o", "json").error
        assert error["code"] == "rancher_operations_off"
        return f"{error['message']} {error['hint']}"

    scene.rancher.set_feature(False)
    assert "imported-day-2-ops" in refused()
    scene.rancher.set_feature(None)
    managed["annotations"] = {"rancher.io/operations-enabled": "false"}
    assert "kubectl annotate clusters.management.cattle.io c-9" in refused()
    assert not scene.rancher.objects[SAVES]
    managed["annotations"] = {}
    begun = {"metadata": {}, "spec": {"clusterRef": {"name": "c-9"}, "args": {"name": "a"}}}
    scene.rancher.put(RESTORES, "c-9/asked-in-the-dashboard", begun)
    scene.rancher.set_feature(False)
    stuck = rancher(scene, clock, "watch", "edge", "-o", "json").error
    assert (stuck["code"], "imported-day-2-ops" in stuck["message"]) == ("rancher_phase_stuck", True)


def test_a_snapshot_of_unknown_size_can_be_restored_with_a_warning(
    scene: RancherScene, planner: Planner, clock: Clock
) -> None:
    add_snapshot(scene.rancher, PLACE, "unsized", created_at="2025-12-23T20:00:00Z", size=0)
    listed = rancher(scene, clock, "snapshots", "prod-1", "-o", "json").value["snapshots"]
    assert (listed[0]["file"], listed[0]["why_not"], bool(listed[0]["warning"])) == ("unsized", "", True)
    assert not listed[1]["warning"]
    result = rancher(scene, clock, "restore", "prod-1", "--cluster-id", "prod-1")
    assert result.code == 0, result.stderr
    assert "warning: Rancher does not know its size" in result.stderr
    assert prompts(scene)["name"] == "prod-1-unsized"


def test_old_rancher_is_refused_with_its_version(scene: RancherScene, clock: Clock) -> None:
    del scene.rancher.objects[PROVISIONED]
    scene.rancher.put("management.cattle.io.settings", "server-version", {"value": "v2.5.17", "default": "dev"})
    for result in (scene.discover("--yes", "-o", "json"), rancher(scene, clock, "snapshots", "prod-1", "-o", "json")):
        assert (result.error["code"], "2.5.17" in result.error["message"]) == ("rancher_outdated", True)


def test_restore_with_a_rancher_url_needs_no_aws(
    scene: RancherScene, planner: Planner, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(TOKEN_VARIABLE, TOKEN)
    where = ("--rancher", scene.rancher.url, "--ca", str(scene.ca))
    result = holdfast(
        "rancher", "restore", "prod-1", "--cluster-id", "prod-1", *where, while_waiting=repeat(clock.pass_by)
    )
    assert result.code == 0, result.stderr
    assert "nothing is recorded" in result.stderr
    assert f"holdfast rancher save prod-1 {shlex.join(where)}" in " ".join(result.stdout.split())


def test_hint_after_ctrl_c_keeps_the_rancher_url(
    scene: RancherScene, planner: Planner, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupt() -> None:
        raise KeyboardInterrupt

    monkeypatch.setenv(TOKEN_VARIABLE, TOKEN)
    where = ("--rancher", scene.rancher.url, "--ca", str(scene.ca))
    result = holdfast("rancher", "restore", "prod-1", "--cluster-id", "prod-1", *where, while_waiting=[interrupt])
    assert f"holdfast rancher watch prod-1 {shlex.join(where)}" in result.stderr


@pytest.mark.parametrize(("snapshot_version", "cluster_version"), [("v1.24.9+rke2r1", ""), ("", "v1.33.4+rke2r1")])
def test_unknown_kubernetes_version_does_not_block_a_restore(snapshot_version: str, cluster_version: str) -> None:
    def check(older: str, newer: str) -> None:
        cluster = ManagedCluster.model_construct(version=newer, asked_by="object")  # type: ignore[call-arg]
        require_restorable(cluster, RancherSnapshot.model_construct(kubernetes=older), "none")  # type: ignore[call-arg]

    check(snapshot_version, cluster_version)
    with pytest.raises(RefusedError, match="rancher_snapshot_unfit"):
        check("v1.24.9+rke2r1", "v1.33.4+rke2r1")


def test_local_and_hosted_clusters_are_refused(scene: RancherScene, clock: Clock) -> None:
    scene.add("local", "local")
    scene.add("c-8", "old-one", provider="rke", version="v1.30.14")
    where = ("--rancher", scene.rancher.url, "--ca", str(scene.ca), "-o", "json")
    for name, why in {"local": "would stop itself", "old-one": "did not provision"}.items():
        for what in ("restore", "save"):
            error = rancher(scene, clock, what, name, *where).error
            assert (error["code"], why in error["message"]) == ("rancher_cannot", True)
    assert not [each for each in scene.rancher.requests if each.startswith("PUT")]


def test_copy_that_every_server_can_reach_is_preferred(scene: RancherScene, planner: Planner, clock: Clock) -> None:
    add_snapshot(scene.rancher, PLACE, NEW, created_at="2025-12-23T14:26:40Z", suffix="s3", s3={"bucket": "b"})
    assert rancher(scene, clock, "restore", "prod-1", "--cluster-id", "prod-1").code == 0
    assert prompts(scene)["name"] == f"prod-1-{NEW}-s3"


def test_holdfast_restore_suggests_restoring_through_rancher(scene: RancherScene) -> None:
    with pytest.raises(RefusedError) as refused:
        transport_of(scene.services.clusters.get("prod-1"))
    assert refused.value.code == "restore_needs_nodes"
    assert "holdfast rancher restore prod-1" in refused.value.hint


def test_cluster_not_registered_through_rancher_needs_its_url(
    scene: RancherScene, planner: Planner, clock: Clock
) -> None:
    scene.services.clusters.put(cluster_spec("by-ssh"), replace=True)
    assert rancher(scene, clock, "snapshots", "by-ssh", "-o", "json").error["code"] == "rancher_unknown"
    where = ("--rancher", scene.rancher.url, "--ca", str(scene.ca))
    for name in ("c-m-1", "prod-1"):
        assert NEW in rancher(scene, clock, "snapshots", name, *where).stdout
    unknown = rancher(scene, clock, "snapshots", "by-ssh", *where, "-o", "json").error
    assert (unknown["code"], "prod-1 (c-m-1)" in unknown["hint"]) == ("rancher_cluster_unknown", True)


@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        (("etcd-snapshot",), "rancher_snapshot_unknown"),
        (("nothing",), "rancher_snapshot_unknown"),
        (("broken",), "rancher_snapshot_unfit"),
        (("bare", "--config", "kubernetesversion"), "rancher_snapshot_unfit"),
        (("ancient",), "rancher_snapshot_unfit"),
    ],
)
def test_restore_that_would_hang_is_refused_before_the_prompt(
    scene: RancherScene, planner: Planner, clock: Clock, arguments: tuple[str, ...], code: str
) -> None:
    add_snapshot(scene.rancher, PLACE, "broken", status="failed", message="no room")
    add_snapshot(scene.rancher, PLACE, "bare")
    add_snapshot(scene.rancher, PLACE, "ancient", metadata=packed("v1.24.9+rke2r1"))
    result = rancher(scene, clock, "restore", "prod-1", *arguments, "-o", "json")
    assert result.error["code"] == code
    assert prompts(scene) is None

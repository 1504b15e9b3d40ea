"""Two data folders and one real Garage: only one of them writes, also if the other runs an earlier release."""

import re
import shutil
from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from builders.release import last_release
from builders.s3_server import new_bucket
from builders.s3_servers import garage_site, why_no_server
from builders.shifted_clock import ShiftedClock
from builders.sites import Site
from builders.store_users import WITH_KEY, StoreScene, store_scene
from builders.terminal_user import commands_in

pytestmark = pytest.mark.skipif(bool(why_no_server("garage")), reason=why_no_server("garage"))
# The newest release that knows no owners.
_WITHOUT_OWNERS = "b65509c1"


@pytest.fixture(scope="module")
def garage(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with garage_site(tmp_path_factory.mktemp("garage") / "store") as site:
        yield site


@pytest.fixture
def scene(garage: Site, tmp_path: Path) -> Iterator[StoreScene]:
    with store_scene(garage, tmp_path) as started:
        yield started


def _with_a_log(scene: StoreScene) -> int:
    """Return the revision of a write that only the log has."""
    scene.register("old")
    scene.capture("old")
    scene.back_up("old")
    scene.write("later")
    return scene.capture("old")


def test_a_rehearsal_only_reads(scene: StoreScene) -> None:
    revision = _with_a_log(scene)
    before = scene.objects()

    recovered = scene.recover("new").stdout
    scene.must("new", "cluster init prod-1 --update -F config --ssh n1")
    for line in ("backup list prod-1", "backup verify prod-1 latest", "backup download prod-1 latest files"):
        scene.must("new", line)
    plan = scene.must("new", "restore plan prod-1 --at latest --allow cluster_healthy -o json").stdout
    scene.run("new", "scheduler --once")
    scene.must("new", "cluster apply -f prod-1.yaml")

    assert scene.objects() == before
    assert f'"revision": {revision}' in plan
    assert commands_in(recovered)[-3:] == [
        "holdfast cluster init prod-1 --update --ssh NEW",
        "holdfast cluster apply --replace -f prod-1.yaml",
        "holdfast restore run prod-1 --new-hosts --wait",
    ]
    assert str(Path("old").absolute()) in scene.findings("new")["store_owned"]
    assert "store_owned" not in scene.findings("old")
    scene.back_up("old")


def test_the_takeover_of_0_9_gets_a_scheduled_backup(scene: StoreScene, tmp_path: Path) -> None:
    clock = ShiftedClock(tmp_path / "clock")
    scene.register("old")
    first = scene.back_up("old")
    scene.recover("unasked")
    scene.replace_folder("new")  # recover, cluster init --update, cluster apply

    clock.move(timedelta(hours=7))  # which Garage tolerates
    with clock.in_this_process():
        scene.run("unasked", "scheduler --once")
        assert "store_owned" not in scene.findings("old")
        scene.must("new", "scheduler --once")
        newest, older = scene.must("new", "backup list prod-1 -o json").value["backups"]

    assert (newest["kind"], newest["state"], older["backup_id"]) == ("recurring", "verified", first)
    assert "this folder was replaced" in scene.findings("old")["store_owned"]


@pytest.mark.parametrize("source", ["latest", "--at latest"])
def test_only_an_approved_plan_takes_the_store_over(scene: StoreScene, source: str) -> None:
    _with_a_log(scene)
    first = scene.must("old", "backup list prod-1 -o json").value["backups"][0]["backup_id"]
    scene.replace_folder("new")
    before, restore = scene.objects(), f"restore run prod-1 {source} --allow cluster_healthy --exact --wait"

    assert scene.run("new", f"restore run prod-1 {source} --wait").code == 3
    declined = scene.run("new", restore, "no")
    assert (declined.code, "nothing was changed" in declined.stderr) == (3, True), declined.stderr
    assert scene.objects() == before
    assert "store_owned" not in scene.findings("old")

    scene.must("new", restore, "prod-1")
    assert "store_owned" not in scene.findings("new")
    assert scene.run("old", f"{restore} -o json").error["code"] == "store_owned"
    assert scene.run("old", "restore plan prod-1 latest").stderr.startswith("error[store_owned]")
    assert scene.run("old", f"restore plan prod-1 {first}").stdout.startswith("refused: store_owned")
    assert scene.run("old", "member status prod-1").stderr.startswith("warning: this folder was replaced")
    scene.recover("third")
    scene.must("third", "backup verify prod-1 latest")


def test_status_fails_if_the_store_has_gone_back_to_an_older_state(scene: StoreScene) -> None:
    scene.register("old", continuous=False)
    scene.back_up("old")
    before = scene.objects()
    scene.back_up("old")
    for key in scene.objects().keys() - before.keys():
        scene.site.client().delete_object(Bucket=scene.bucket, Key=key)

    assert "the store no longer has it" in scene.run("old", "status").stdout
    scene.back_up("old")
    assert "backup_object_gone" not in scene.findings("old")


def test_the_printed_commands_take_the_cluster_back(scene: StoreScene) -> None:
    scene.register("old", continuous=False)
    scene.back_up("old")
    scene.replace_folder("new")
    theirs = scene.back_up("new")

    status = scene.run("old", "status")
    assert (status.code, scene.run("old", "backup run prod-1").code) == (1, 3)
    for line in commands_in(status.stdout.partition("take the cluster back")[2])[:2]:
        scene.must("old", line.removeprefix("holdfast "), "yes")

    scene.must("old", f"backup verify prod-1 {theirs}")
    assert scene.run("new", "backup run prod-1 -o json").error["code"] == "store_owned"


def test_a_copy_of_the_folder_is_another_writer(scene: StoreScene) -> None:
    scene.register("old", continuous=False)
    scene.back_up("old")
    shutil.copytree("old", "copy")
    Path("old").rename("moved")

    assert ("store_owned" in scene.findings("copy"), "store_owned" in scene.findings("moved")) == (True, False)
    scene.back_up("copy")
    assert scene.run("moved", "backup run prod-1").code == 3


def test_every_command_offers_an_unsigned_end(scene: StoreScene) -> None:
    revision = _with_a_log(scene)
    scene.remove("prod-1/recovery/heads/")
    screens = [scene.recover("new", WITH_KEY).stdout]
    scene.must("new", "cluster init prod-1 --update -F config --ssh n1")
    (node,) = scene.cluster.nodes
    node.stop_etcd()
    node.run("rm", "-r", "/var/lib/etcd/member")

    lines = ("member status prod-1", "timeline prod-1", "restore plan prod-1")
    screens += [result.stdout + result.stderr for result in (scene.run("new", line) for line in lines)]

    for screen in screens:
        assert re.search(r"unsigned end that is \d+ s newer", " ".join(screen.split())), screen
        assert "no newer state is known" not in screen
    (offered,) = (line for line in commands_in(screens[-1]) if "log_unsigned" in line)
    plan = scene.must("new", offered.replace("holdfast restore run", "restore plan").replace("--wait", "-o json"))
    assert f'"revision": {revision}' in plan.stdout


def test_answering_no_cancels_the_plan(scene: StoreScene) -> None:
    scene.register("data", continuous=False)
    scene.back_up("data")
    restore = "restore run prod-1 latest --allow cluster_healthy --wait"

    declined = scene.run("data", restore, "No")
    assert (declined.code, "nothing was changed" in declined.stderr) == (3, True)
    assert scene.run("data", "status -o json").value["clusters"][0]["runs"] == []

    mistyped = scene.run("data", restore, "prod1")
    assert (mistyped.code, "holdfast restore approve" in mistyped.stderr) == (3, True)


def test_the_users_own_file_registers_a_store_that_has_none(scene: StoreScene) -> None:
    scene.register("old", continuous=False)
    backup = scene.back_up("old")
    Path("old.pem").write_text(scene.must("old", "backup signing-key").stdout)
    scene.remove("prod-1/recovery/")

    scene.recover("new", "--save-files . --trust-key old.pem")

    scene.must("new", f"backup verify prod-1 {backup}")


def test_a_store_that_has_moved_is_used_where_it_was_read(scene: StoreScene) -> None:
    scene.register("old", continuous=False)
    backup = scene.back_up("old")
    client, mirror = scene.site.client(), replace(scene, bucket=new_bucket(scene.site.client()))
    for key in scene.objects():
        client.copy_object(Bucket=mirror.bucket, Key=f"team/{key}", CopySource=f"{scene.bucket}/{key}")
    scene.remove("")

    recovered = mirror.must("new", f"recover --from {mirror.bucket}/team --from-endpoint {scene.site.url} --yes")

    assert "storage_moved" in recovered.stdout
    mirror.must("new", f"backup download prod-1 {backup} files")


@pytest.mark.exhaustive
def test_the_backups_of_a_replaced_folder_that_knows_no_owners_do_not_count(scene: StoreScene, tmp_path: Path) -> None:
    release = last_release(tmp_path / "release", _WITHOUT_OWNERS)
    scene.site.client().create_bucket(Bucket=f"{scene.bucket}-secrets")
    old_folder = ("--data", str(tmp_path / "old"))
    release.holdfast("cluster", "init", "prod-1", "-F", str(tmp_path / "config"), "--ssh", "n1", *old_folder)
    shutil.move(release.folder / "prod-1.yaml", tmp_path)
    storage = scene.site.storage(
        bucket=scene.bucket,
        secrets_bucket=f"{scene.bucket}-secrets",
        credentials="holdfast-store/lab",
        secrets_credentials="holdfast-store-secrets/lab",
    )
    scene.edit("old", storage=storage, continuous=False)
    scene.back_up("old")
    scene.replace_folder("new")
    ours = scene.back_up("new")

    with pytest.raises(AssertionError, match="NotImplemented"):  # it is verified, but that release cannot delete here
        release.holdfast("backup", "run", "prod-1", "--wait", *old_folder)

    foreign, own, _ = scene.must("new", "backup list prod-1 -o json").value["backups"]
    assert ([doubt["code"] for doubt in foreign["doubts"]], own["backup_id"]) == (["foreign"], ours)
    assert foreign["backup_id"] in scene.findings("new")["store_foreign_writer"]
    plan = scene.must("new", "restore plan prod-1 latest --allow cluster_healthy -o json").value["plan"]
    assert plan["backup_id"] == ours

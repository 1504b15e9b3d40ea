"""A data folder of the last release, whose cluster has a store in a real MinIO, updates without loss."""

import signal
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import quote

import pytest

from builders.folder_user import FolderUser
from builders.minio import minio_site, why_no_minio
from builders.release import last_release
from builders.s3_server import new_bucket
from builders.store_users import StoreScene, store_scene
from builders.waiting import wait_for

pytestmark = [pytest.mark.timeout(900), pytest.mark.skipif(bool(why_no_minio()), reason=why_no_minio())]


@pytest.fixture
def scene(tmp_path: Path) -> Iterator[StoreScene]:
    with minio_site(tmp_path / "store") as site, store_scene(site, tmp_path) as started:
        yield started


def test_a_folder_with_a_store_updates_with_its_log_and_a_waiting_restore(scene: StoreScene, tmp_path: Path) -> None:
    source = last_release(tmp_path / "release").folder / "layers/holdfast/src"
    old = FolderUser(tmp_path / "user", scene.cluster.nodes, tmp_path / "data", source)
    _register_with_two_buckets(scene, old)
    with old.start("scheduler") as scheduler:
        try:
            # The log starts before its first backup has finished. Stopping the scheduler would abort that run.
            wait_for(lambda: _run_statuses(old) == ["succeeded"], "the log's first backup", 120)
            point = scene.write("kept")
            last = scene.write("undone")
            wait_for(lambda: _log_end(old) >= last, "the capture", 120)
        finally:
            scheduler.send_signal(signal.SIGINT)
    backups = old.verified_backups()
    run = old.json(f"restore run prod-1 --revision {point} --allow cluster_healthy --exact")["started"]["run_id"]
    (log_before,) = old.json("timeline prod-1 --limit 0")["ranges"]
    # An entry's name changes with its state, and each capture replaces the log's head.
    objects = {key for key in scene.objects() if "/catalog/" not in key and "/recovery/heads/" not in key}

    new = FolderUser(old.folder, scene.cluster.nodes, old.data)
    assert "recovery_key_missing" in new.shell("! holdfast status")
    new.shell("holdfast copy --recovery-key ~/holdfast-recovery-key.txt")
    assert new.json("status")["scheduler"]["last_run_at"] == old.json("status")["scheduler"]["last_run_at"]
    assert new.json("timeline prod-1 --limit 0")["ranges"] == [log_before]
    made_since = scene.write("made-since")
    captured = scene.capture("data")
    assert captured >= made_since  # the kubelet writes too, when it renews its lease
    (log,) = new.json("timeline prod-1 --limit 0")["ranges"]
    assert (log["first_revision"], log["last_revision"]) == (log_before["first_revision"], captured)
    new.shell(f"holdfast restore approve {run} --confirm prod-1")

    assert new.json(f"restore status {run}")["status"]["record"]["status"] == "succeeded"
    (member,) = scene.cluster.endpoints
    keys = (f"/registry/configmaps/default/{name}" for name in ("kept", "undone", "made-since"))
    assert [scene.cluster.client().key_count(member, key) for key in keys] == [1, 0, 0]
    assert new.json("cluster apply -f prod-1.yaml")["applied"]["change"] == "unchanged"
    assert set(backups) < set(new.verified_backups())
    assert objects <= scene.objects().keys()
    assert any(key.startswith("prod-1/recovery/owner/") for key in scene.objects())
    for backup in new.verified_backups():
        new.shell(f"holdfast backup verify prod-1 {backup}")


def _register_with_two_buckets(scene: StoreScene, user: FolderUser) -> None:
    """Register the cluster and its continuous log with a bucket for secrets, which releases before 0.10 need."""
    secrets_bucket = new_bucket(scene.site.client())
    secrets = {"credentials": "holdfast-store/lab", "secrets_credentials": "holdfast-store-secrets/lab"}
    user.shell('mkdir .aws && echo "[profile $AWS_PROFILE]" >.aws/config')  # it has no keys, but has to exist
    user.shell("holdfast cluster init prod-1 -F config --ssh n1")
    for name in secrets.values():
        file = user.data / "credentials" / quote(name, safe="")
        file.touch(mode=0o600)
        file.write_text(scene.site.keys)
    storage = scene.site.storage(bucket=scene.bucket, secrets_bucket=secrets_bucket, **secrets)
    later = datetime.now(UTC) + timedelta(hours=12)  # no scheduled backup may start during the test
    schedule = {"cron": f"0 {later.hour} * * *"}
    user.edit_cluster(storage=storage, schedule=schedule, continuous={"every": "10s"}, drill=False)


def _run_statuses(user: FolderUser) -> list[str]:
    return [run["status"] for run in user.json("run list prod-1")["runs"]]


def _log_end(user: FolderUser) -> int:
    ranges = user.json("timeline prod-1 --limit 0")["ranges"]
    return int(ranges[-1]["last_revision"]) if ranges else 0

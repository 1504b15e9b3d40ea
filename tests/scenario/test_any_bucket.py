"""One bucket and one pair of keys are enough, with the default settings, on four real S3 servers."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from builders.minio import minio_site, why_no_minio
from builders.s3_server import new_bucket
from builders.s3_servers import SITES, garage_site, why_no_server
from builders.sites import Site
from builders.store_users import StoreScene, store_scene
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.errors import HoldfastError

_KEEP_ONE = {"keep_last": 1, "keep_at_least": 1}
_RARE = [pytest.param(name, marks=pytest.mark.exhaustive) for name in ("minio", "seaweedfs", "rclone")]


@pytest.fixture(scope="module", params=["garage", *_RARE])
def site(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    name = request.param
    if reason := why_no_minio() if name == "minio" else why_no_server(name):
        pytest.skip(reason)
    with {**SITES, "minio": minio_site}[name](tmp_path_factory.mktemp(name) / "store") as started:
        yield started


@pytest.fixture
def scene(site: Site, tmp_path: Path) -> Iterator[StoreScene]:
    with store_scene(site, tmp_path) as started:
        yield started


def _snapshots(scene: StoreScene) -> list[str]:
    return [key.split("/")[1] for key in scene.objects() if key.endswith("snapshot.db.zst")]


def test_retention_frees_the_space_and_a_hold_leaves_the_backup_intact(scene: StoreScene) -> None:
    scene.register("data", continuous=False, retention=_KEEP_ONE)
    scene.must("data", "cluster check prod-1")
    assert not scene.objects()
    held = scene.back_up("data")
    scene.must("data", f"backup hold prod-1 {held}")
    removed, newest = scene.back_up("data"), scene.back_up("data")

    assert sorted(_snapshots(scene)) == sorted((held, newest))
    assert not [key for key in scene.objects() if f"/{removed}/" in key]
    assert f"_secrets/prod-1/{newest}/n1/bundle.tar" in scene.objects()
    scene.must("data", f"backup verify prod-1 {held}")


def test_the_advised_restore_after_a_recovery_reaches_the_last_capture(scene: StoreScene) -> None:
    scene.register("old")
    scene.capture("old")
    scene.back_up("old")
    scene.write("later")
    scene.capture("old")
    scene.replace_folder("new")
    (node,) = scene.cluster.nodes
    node.stop_etcd()
    node.run("rm", "-r", "/var/lib/etcd/member")

    restored = scene.must("new", "restore run prod-1 --wait", "prod-1")

    assert "has taken prod-1 over from the data folder" in restored.stderr
    backup = scene.back_up("new")
    assert "later" in scene.must("new", f"object list prod-1 {backup} -n default").stdout


def test_an_existing_object_is_never_overwritten(site: Site) -> None:
    client = site.client(checksums="sha256")
    bucket = S3Bucket(client, new_bucket(client), plain_policy=True)
    bucket.put_if_absent("manifest", b"first")
    with pytest.raises(HoldfastError, match="object_exists"):
        bucket.put_if_absent("manifest", b"second")
    assert bucket.read("manifest") == b"first"


def _allow_only(scene: StoreScene, *actions: str) -> None:
    """Replace the stored keys with temporary ones, to which MinIO applies this policy."""
    resources = [f"arn:aws:s3:::{scene.bucket}", f"arn:aws:s3:::{scene.bucket}/*"]
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": actions, "Resource": resources}]}
    sts = scene.site.session.client("sts", endpoint_url=scene.site.url, verify=str(scene.site.ca_file))
    role = {"RoleArn": "arn:aws:iam::000000000000:role/any", "RoleSessionName": "test"}
    keys = sts.assume_role(**role, Policy=json.dumps(policy))["Credentials"]
    names = {"access_key": "AccessKeyId", "secret_key": "SecretAccessKey", "session_token": "SessionToken"}
    secret = Path(f"data/credentials/holdfast-store%2F{scene.bucket}")
    secret.write_text(json.dumps({ours: keys[theirs] for ours, theirs in names.items()}))


@pytest.mark.skipif(bool(why_no_minio()), reason=why_no_minio())
def test_the_plain_policy_is_enough_and_the_check_names_what_another_lacks(tmp_path: Path) -> None:
    plain = ("s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject")
    with minio_site(tmp_path / "minio") as minio, store_scene(minio, tmp_path) as scene:
        scene.register("data", continuous=False, retention=_KEEP_ONE)
        _allow_only(scene, *plain)
        assert "store_uploads_unlisted" in scene.must("data", "cluster check prod-1").stdout
        scene.back_up("data")
        newest = scene.back_up("data")
        assert _snapshots(scene) == [newest]

        _allow_only(scene, *plain[:-1])
        check = scene.run("data", "cluster check prod-1")
        assert (check.code, scene.run("data", "backup run prod-1").code) == (3, 1)
        assert "access denied for DeleteObject" in check.stdout

        assert "stored the access keys from AWS_ACCESS_KEY_ID" in scene.edit("data").stderr
        scene.back_up("data")


@pytest.mark.skipif(bool(why_no_server("garage")), reason=why_no_server("garage"))
def test_apply_names_garages_own_region_and_keeps_no_keys_until_the_store_works(tmp_path: Path) -> None:
    with garage_site(tmp_path / "garage", region="garage") as garage, store_scene(garage, tmp_path) as scene:
        with pytest.raises(AssertionError, match="set `region: garage`"):
            scene.register("data")
        assert not list(Path("data/credentials").glob("holdfast-store*"))
        scene.edit("data", storage={"endpoint": garage.url, "region": "garage", "bucket": scene.bucket})
        scene.back_up("data")

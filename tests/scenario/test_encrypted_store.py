"""A cluster's keys reach its own store only encrypted. A real MinIO and the real age judge."""

import hashlib
import os
import re
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from builders.embedded import PROJECT
from builders.minio import minio_site, why_no_minio
from builders.sites import Site
from builders.store_users import StoreScene, store_scene
from holdfast.catalogue.catalog import load_manifest
from holdfast.errors import DamagedError, PermanentError

AGE, AWS = PROJECT / ".tools/age/age", PROJECT / ".tools/awscli/bin/aws"
KEY = Path("holdfast-recovery-key.txt")
pytestmark = [
    pytest.mark.skipif(bool(why_no_minio()), reason=why_no_minio()),
    pytest.mark.skipif(not AGE.exists(), reason="run `.ci/age.sh .tools/age`"),
]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with minio_site(tmp_path_factory.mktemp("minio") / "store") as started:
        yield started


@pytest.fixture
def scene(site: Site, tmp_path: Path) -> Iterator[StoreScene]:
    with store_scene(site, tmp_path) as started:
        started.register("old", continuous=False)
        yield started


def stored(scene: StoreScene, key: str) -> bytes:
    return bytes(scene.site.client().get_object(Bucket=scene.bucket, Key=key)["Body"].read())


def stored_bundle(scene: StoreScene, backup: str) -> bytes:
    return stored(scene, f"_secrets/prod-1/{backup}/n1/bundle.tar")


def age_opens(body: bytes, key: Path) -> bool:
    return subprocess.run([AGE, "-d", "-i", key], input=body, capture_output=True, check=False).returncode == 0


def assert_readable(scene: StoreScene, folder: str, backup: str) -> None:
    (bundle,) = scene.as_scheduler(folder, lambda services: load_manifest(services.reader, "prod-1", backup))[0].bundles
    body = scene.as_scheduler(folder, lambda services: services.secrets_reader.read(bundle.key))
    assert hashlib.sha256(body).hexdigest() == bundle.object_sha256


def test_the_folder_restores_lost_keys_without_the_recovery_key(scene: StoreScene) -> None:
    backup = scene.back_up("old")
    secrets = [key for key in scene.objects() if key.startswith("_secrets/")]
    assert secrets
    assert all(age_opens(stored(scene, key), KEY) for key in secrets)
    assert not any(b"AGE-SECRET-KEY" in stored(scene, key) for key in scene.objects())
    KEY.unlink()
    scene.must("old", "cluster check prod-1")
    scene.must("old", f"backup verify prod-1 {backup}")
    (node,) = scene.cluster.nodes
    ca_key = node.path("/etc/kubernetes/pki/ca.key").read_bytes()
    node.stop_etcd()
    node.run("rm", "-r", "/var/lib/etcd/member", "/etc/kubernetes/pki/ca.key")

    scene.must("old", f"restore run prod-1 {backup} --mode full --wait", "prod-1")

    assert node.path("/etc/kubernetes/pki/ca.key").read_bytes() == ca_key


@pytest.mark.skipif(not AWS.exists(), reason="run `make programs`")
def test_a_registered_cluster_begins_with_the_printed_command_and_older_bundles_stay_readable(
    scene: StoreScene,
) -> None:
    for path in (KEY, Path("old/recovery-keys.json")):  # as a release before the encryption leaves the folder
        path.unlink()
    older = scene.back_up("old")
    assert (scene.run("old", "status").code, age_opens(stored_bundle(scene, older), KEY)) == (1, False)

    scene.must("old", scene.findings("old")["recovery_key_missing"].partition("holdfast ")[2])

    newer = scene.back_up("old")
    assert age_opens(stored_bundle(scene, newer), KEY)
    assert scene.run("old", "status").code == 0
    runbook = stored(scene, f"prod-1/{newer}/runbook.md").decode()
    blocks = re.findall(r"^```sh\n(.*?)^```$", runbook, re.DOTALL | re.MULTILINE)
    script = "".join(block for block in blocks if "decrypt" in block or block.startswith("SECRETS="))
    variables = {"PATH": f"{AGE.parent}:{AWS.parent}:{os.defpath}", "RECOVERY_KEY": str(KEY.absolute())}
    subprocess.run(["sh", "-eu"], input=script.encode(), env=os.environ | variables, check=True)
    assert b"PRIVATE KEY" in Path("bundle-n1.tar").read_bytes()
    (definition,) = re.findall(r"^decrypt.*", runbook, re.MULTILINE)
    plain = stored_bundle(scene, older)
    assert subprocess.check_output(["sh", "-c", f"{definition}; decrypt"], input=plain) == plain
    for backup in (older, newer):
        assert_readable(scene, "old", backup)


def test_a_recovery_asks_for_the_key_and_brings_back_the_snapshots_without_it(scene: StoreScene) -> None:
    backup = scene.back_up("old")
    saved = KEY.rename("saved.txt")
    shutil.rmtree("old")

    assert "--recovery-key" in scene.recover("keyless").stdout
    scene.must("keyless", f"backup verify prod-1 {backup}")
    with pytest.raises(PermanentError, match="recovery_key_missing") as raised:
        assert_readable(scene, "keyless", backup)
    assert not isinstance(raised.value, DamagedError)
    source = f"--from {scene.bucket} --from-endpoint {scene.site.url}"
    assert "recovery_key_invalid" in scene.run("new", f"recover {source} --recovery-key {KEY} --yes").stderr
    scene.must("keyless", raised.value.hint.partition("holdfast ")[2].replace("KEY-FILE", str(saved)))
    assert_readable(scene, "keyless", backup)

    KEY.unlink()
    assert "--recovery-key" not in scene.recover("new", f"--recovery-key {saved}").stdout
    assert_readable(scene, "new", backup)
    scene.must("new", "cluster init prod-1 --update -F config --ssh n1")
    scene.must("new", "cluster apply -f prod-1.yaml")
    assert not KEY.exists()
    assert age_opens(stored_bundle(scene, scene.back_up("new")), saved)
    secret = saved.read_bytes().splitlines()[-1]
    assert not any(secret in path.read_bytes() for path in Path("new").rglob("*") if path.is_file())


def test_one_key_opens_the_copy_and_the_store_and_a_new_one_replaces_it(scene: StoreScene) -> None:
    first = scene.back_up("old")
    scene.must("old", "copy ./disk")
    assert [path.name for path in Path().glob("holdfast-recovery-key*")] == [KEY.name]
    scene.must("from-copy", f"recover --from ./disk --recovery-key {KEY}")
    assert_readable(scene, "from-copy", first)

    scene.must("old", "copy --recovery-key second.txt")
    second = scene.back_up("old")
    scene.recover("with-second", "--recovery-key second.txt")
    for backup in (first, second):
        assert_readable(scene, "with-second", backup)
    scene.recover("with-first", f"--recovery-key {KEY}")
    with pytest.raises(PermanentError, match="recovery_key_missing"):
        assert_readable(scene, "with-first", second)


def test_status_fails_once_the_key_has_lain_at_its_default_path_for_a_day(scene: StoreScene) -> None:
    scene.back_up("old")
    assert scene.run("old", "status").code == 0
    os.utime(KEY, (time.time() - 25 * 3600,) * 2)
    assert (scene.run("old", "status").code, "recovery_key_not_moved" in scene.findings("old")) == (1, True)
    KEY.rename("saved.txt")
    assert scene.run("old", "status").code == 0

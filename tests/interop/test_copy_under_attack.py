"""The encrypted copy in a real MinIO with Object Lock. The manual's recipe sets the bucket up."""

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Sequence
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from builders import shifted_clock
from builders.command_line import CliResult, holdfast
from builders.embedded import PROJECT
from builders.folder_copies import CopiedFolder, contents
from builders.minio import CLIENT, minio_site, minio_user, why_no_minio
from builders.s3_server import new_bucket
from builders.sites import REGION, Site
from builders.stolen_account import printed_command
from builders.store_users import WITH_KEY, store_scene

pytestmark = pytest.mark.skipif(bool(why_no_minio()), reason=why_no_minio())
_AWS = PROJECT / ".tools/awscli/bin/aws"
_WHY_NO_RECIPE = "" if CLIENT.exists() and _AWS.exists() else "run `make test-all` once"
_PERMISSIONS = ["s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject"]


def _follow_recipe(site: Site, home: Path) -> None:
    """Create the bucket as the manual says, as the administrator."""
    section = (PROJECT / "docs/how-to/without-aws.md").read_text().partition("### Survive ransomware")[2]
    script = re.findall(r"\n\n(    export .*?)\n\n", section, re.DOTALL)[0]
    script = script.replace("https://s3.example", site.url)
    keys, tools = json.loads(site.keys), (_AWS.parent, Path(sys.executable).parent)
    variables = {
        "PATH": ":".join((*map(str, tools), os.defpath)),
        "HOME": str(home),
        "AWS_ACCESS_KEY_ID": keys["access_key"],
        "AWS_SECRET_ACCESS_KEY": keys["secret_key"],
        "AWS_DEFAULT_REGION": REGION,
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_CA_BUNDLE": str(site.ca_file),
    }
    result = subprocess.run(
        ["/bin/sh", "-ec", script], cwd=home, env=variables, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr


def _use_keys(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    keys = json.loads(site.keys)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", keys["access_key"])
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", keys["secret_key"])


def _wreck(client: Any, bucket: str, keys: Sequence[str]) -> None:
    for key in keys[::2]:
        client.delete_object(Bucket=bucket, Key=key)
    for key in keys[1::2]:
        client.put_object(Bucket=bucket, Key=key, Body=b"pay up", ContentMD5="Dvy1NJSocUHKUV0B1xqclA==")


@pytest.mark.exhaustive
@pytest.mark.timeout(900)
@pytest.mark.skipif(bool(_WHY_NO_RECIPE), reason=_WHY_NO_RECIPE)
def test_after_a_month_the_folders_keys_wreck_the_bucket_and_the_recipe_ends_in_a_restore(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shifted_clock, "_ON_REAL_TIME", (*shifted_clock._ON_REAL_TIME, "botocore"))
    clock = shifted_clock.ShiftedClock(tmp_path / "clock")
    clock.move(-timedelta(days=30))
    with minio_site(tmp_path / "minio") as admin, store_scene(admin, tmp_path) as scene:
        _follow_recipe(admin, tmp_path)
        user = minio_user(admin, tmp_path, _PERMISSIONS)
        _use_keys(user, monkeypatch)
        scene.must("old", "cluster init prod-1 -F config --ssh n1")
        with clock.in_this_process():
            scene.edit("old", continuous=False, drill=False, retention={"keep_last": 5})
            scene.back_up("old")
            scene.must("old", f"copy s3://backups --to-endpoint {admin.url} --recovery-key holdfast-recovery-key.txt")
            for number in range(60):
                clock.move(timedelta(hours=12))
                revision = scene.write(f"round-{number}")
                scene.must("old", "scheduler --once")
                assert scene.must("old", "status -o json").value["copy"]["findings"] == []
        client = user.client()
        pages = client.get_paginator("list_objects_v2").paginate(Bucket="backups")
        stored = [item["Key"] for page in pages for item in page["Contents"]]
        assert sum("/snapshot.db" in key for key in stored) == len(list(Path("old").rglob("snapshot.db*"))) < 10

        version = client.head_object(Bucket="backups", Key=stored[0])["VersionId"]
        with pytest.raises(ClientError):
            client.delete_object(Bucket="backups", Key=stored[0], VersionId=version)
        _wreck(client, "backups", stored)
        shutil.rmtree("old")
        source = f"--from s3://backups --from-endpoint {admin.url} --recovery-key holdfast-recovery-key.txt"
        _use_keys(admin, monkeypatch)
        recovered = holdfast(*printed_command(scene.run("new", f"recover {source}")))
        assert recovered.code == 0, recovered.stdout + recovered.stderr
        admin_secret = json.loads(admin.keys)["secret_key"].encode()
        assert not any(admin_secret in content for content, _ in contents(Path("new")).values())
        plan = scene.must("new", "restore plan prod-1 latest --allow cluster_healthy -o json").value["plan"]
        assert plan["revision"] >= revision
        scene.must("new", "restore run prod-1 latest --allow cluster_healthy --exact --wait", "prod-1")

        assert scene.must("new", "copy -o json").value["copy"]["findings"] == []
        scene.must("third", f"recover {source}")
        scene.must("third", "backup verify prod-1 latest")


@pytest.mark.exhaustive
def test_a_wrecked_store_is_copied_as_it_was_into_a_new_folder_which_restores_the_cluster(tmp_path: Path) -> None:
    with minio_site(tmp_path / "minio") as site, store_scene(site, tmp_path) as scene:
        client = site.client()
        client.put_bucket_versioning(Bucket=scene.bucket, VersioningConfiguration={"Status": "Enabled"})
        scene.register("old", continuous=False)
        revision = scene.write("kept")
        backup = scene.back_up("old")
        _wreck(client, scene.bucket, [*scene.objects()])
        Path("prod-1.yaml").unlink()
        wrecked = scene.objects()
        line = f"recover --from {scene.bucket} --from-endpoint {site.url} --yes {WITH_KEY}"
        assert "Recover into a new data folder" in scene.run("old", f"{line} --as-of 1m").stderr

        recovered = holdfast(*printed_command(scene.run("new", line)))

        assert recovered.code == 0, recovered.stdout + recovered.stderr
        assert "bundle_missing" not in recovered.stdout
        scene.must("new", f"backup verify prod-1 {backup}")
        scene.must("new", "cluster init prod-1 --update -F config --ssh n1")
        scene.must("new", "cluster apply -f prod-1.yaml")
        plan = scene.must("new", "restore plan prod-1 latest --allow cluster_healthy -o json").value["plan"]
        assert plan["revision"] >= revision
        scene.must("new", "restore run prod-1 latest --allow cluster_healthy --exact --wait", "prod-1")
        assert scene.objects() == wrecked


def test_the_machines_ca_and_a_login_are_enough_and_old_versions_are_mentioned_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with minio_site(tmp_path / "minio") as site:
        keys, client = json.loads(site.keys), site.client()
        for name in ("AWS_CA_BUNDLE", "REQUESTS_CA_BUNDLE", "AWS_PROFILE", "AWS_SESSION_TOKEN"):
            monkeypatch.delenv(name, raising=False)
        monkeypatch.setenv("SSL_CERT_FILE", str(site.ca_file))
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", keys["access_key"])
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", keys["secret_key"])
        bucket, expiring = (new_bucket(client, versioned=True) for _ in range(2))
        rule = {"Status": "Enabled", "Filter": {"Prefix": ""}, "NoncurrentVersionExpiration": {"NoncurrentDays": 30}}
        client.put_bucket_lifecycle_configuration(Bucket=expiring, LifecycleConfiguration={"Rules": [rule]})
        folder = CopiedFolder(tmp_path, place=f"s3://{expiring} --to-endpoint {site.url}")
        folder.create(1)
        places = (bucket, bucket, expiring)
        set_ups = [folder.succeed(f"copy s3://{name} --to-endpoint {site.url}") for name in places]
        assert ["old versions" in result.stderr for result in set_ups] == [True, False, False]

        sts = site.session.client("sts", endpoint_url=site.url, verify=str(site.ca_file))
        login = sts.assume_role(RoleArn="arn:aws:iam::123456789012:role/any", RoleSessionName="test")["Credentials"]
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", login["AccessKeyId"])
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", login["SecretAccessKey"])
        monkeypatch.setenv("AWS_SESSION_TOKEN", login["SessionToken"])
        assert contents(folder.recovered().root).items() >= contents(folder.root).items()


def test_lost_files_come_from_their_versions_and_a_rollback_is_noticed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with minio_site(tmp_path / "minio") as site:
        _use_keys(site, monkeypatch)
        monkeypatch.setenv("AWS_CA_BUNDLE", str(site.ca_file))
        client = site.client()
        bucket = new_bucket(client, versioned=True)
        folder = CopiedFolder(tmp_path, place=f"s3://{bucket}/holdfast --to-endpoint {site.url}")

        def stored() -> dict[str, bytes]:
            keys = [entry["Key"] for entry in client.list_objects_v2(Bucket=bucket)["Contents"]]
            return {key: client.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys}

        def recover(name: str) -> CliResult:
            line = f"recover --from s3://{bucket}/holdfast --from-endpoint {site.url} --recovery-key {folder.key}"
            return folder.other(name).run(line)

        folder.create(1)
        mirror = stored()
        newest = folder.add_backup()
        folder.succeed("copy --now")
        _wreck(client, bucket, [key for key in mirror if "/files/" in key])
        result = recover("first")
        assert (result.code, "came from earlier versions" in result.stderr) == (0, True), result.stdout
        assert contents(folder.other("first").root).items() >= contents(folder.root).items()

        for key in stored().keys() - mirror.keys():
            client.delete_object(Bucket=bucket, Key=key)
        for key, body in mirror.items():
            client.put_object(Bucket=bucket, Key=key, Body=body)
        result = holdfast(*printed_command(recover("second")))
        assert (result.code, folder.other("second").latest()) == (0, newest), result.stdout


@pytest.mark.exhaustive
@pytest.mark.parametrize("first", [0, 1], ids=["deleted", "overwritten"])
def test_the_last_capture_comes_back_if_only_the_log_was_hit(tmp_path: Path, first: int) -> None:
    with minio_site(tmp_path / "minio") as site, store_scene(site, tmp_path) as scene:
        site.client().put_bucket_versioning(Bucket=scene.bucket, VersioningConfiguration={"Status": "Enabled"})
        scene.register("old")
        scene.capture("old")
        scene.back_up("old")
        scene.write("last")
        scene.capture("old")
        line = f"recover --from {scene.bucket} --from-endpoint {site.url} --yes {WITH_KEY}"
        scene.must("rehearsal", line)
        newest = max(key for key in scene.objects() if key.endswith(".segment"))
        captured = site.client().get_object(Bucket=scene.bucket, Key=newest)["Body"].read()
        _wreck(site.client(), scene.bucket, ["absent", newest][1 - first :])

        recovered = holdfast(*printed_command(scene.run("new", line)))
        assert recovered.code == 0, recovered.stdout + recovered.stderr

        assert "holdfast restore run prod-1 --new-hosts --allow log_unsigned" in recovered.stdout
        assert Path("new/snapshots", newest).read_bytes() == captured


@pytest.mark.exhaustive
def test_a_second_command_adds_the_captures_that_followed_an_overwrite(tmp_path: Path) -> None:
    with minio_site(tmp_path / "minio") as site, store_scene(site, tmp_path) as scene:
        site.client().put_bucket_versioning(Bucket=scene.bucket, VersioningConfiguration={"Status": "Enabled"})
        scene.register("old")
        scene.capture("old")
        first = scene.back_up("old")
        scene.back_up("old")
        scene.capture("old")
        _wreck(site.client(), scene.bucket, ["absent", f"prod-1/{first}/snapshot.db.zst"])
        scene.write("last")
        scene.capture("old")
        newest = Path("new/snapshots", max(key for key in scene.objects() if key.endswith(".segment")))
        line = f"recover --from {scene.bucket} --from-endpoint {site.url} --yes {WITH_KEY}"

        earlier = holdfast(*printed_command(scene.run("new", line)))
        assert (earlier.code, newest.exists()) == (0, False)
        assert (holdfast(*printed_command(earlier)).code, newest.exists()) == (0, True)

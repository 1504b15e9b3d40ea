"""The life cycle of a backup on each store (take, list, show, verify, download, restore), and edge cases."""

import hashlib
import json
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from builders.sites import Site
from builders.stored_backups import StackResources, StoredCluster, register_cluster
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast_emulator.etcd_cluster import LocalEtcd, restore_throwaway


def keys_at(revision: int, etcd: LocalEtcd) -> list[Any]:
    """Read at a fixed revision, because the API servers' leases expire 15 seconds after etcd starts."""
    return list(json.loads(etcd.etcdctl("get", "", "--prefix", f"--rev={revision}", "-w", "json"))["kvs"])


def test_backup_is_taken_listed_verified_downloaded_and_restored(
    real: StackResources, site: Site, tmp_path: Path
) -> None:
    keep = register_cluster(real, site)
    outcome = keep.backup()
    assert outcome.status == "succeeded", outcome.error
    (entry,) = keep.list_backups()
    assert (entry["backup_id"], entry["state"]) == (outcome.backup_id, "verified")
    assert entry["live_keys"] > 300

    shown = keep.holdfast("backup", "show", keep.cluster, "latest").value
    kind = "sha256:" if keep.site.checksums == "sha256" else "etag:"
    assert shown["manifest"]["snapshot"]["checksum"].startswith(kind)
    assert shown["manifest"]["snapshot"]["version_id"]
    assert shown["verification"]["database"]["live_keys"] == entry["live_keys"]
    assert shown["signature"] == "valid"

    assert keep.holdfast("backup", "verify", keep.cluster, "latest").code == 0
    fetched = keep.holdfast("backup", "download", keep.cluster, "latest", str(tmp_path / "d"))
    assert fetched.code == 0, fetched.stderr
    database = Path(fetched.value["path"]).read_bytes()
    assert hashlib.sha256(database[:-32]).digest() == database[-32:]
    assert json.loads((tmp_path / "d" / "manifest.json").read_bytes()) == shown["manifest"]
    with restore_throwaway(Path(fetched.value["path"]), tmp_path / "etcd") as restored:
        revision = shown["verification"]["database"]["head"]["revision"]
        assert keys_at(revision, restored) == keys_at(revision, real.etcd)


def test_tampered_manifest_is_refused_wherever_it_is_read(keep: StoredCluster, tmp_path: Path) -> None:
    backup = str(keep.backup().backup_id)
    key = keep.manifest_key(backup)
    manifest = json.loads(keep.services.reader.read(key)) | {"holdfast_version": "9.9.9"}
    keep.services.writer.put(key, json.dumps(manifest).encode())
    for arguments in (("verify",), ("download",)):
        folder = (str(tmp_path / "d"),) if arguments == ("download",) else ()
        result = keep.holdfast("backup", *arguments, keep.cluster, backup, *folder)
        assert (result.code, result.error["code"]) == (3, "manifest_signature_invalid")


@pytest.mark.exhaustive
def test_checksums_can_be_turned_off_on_a_store_that_supports_them(
    controlled: StackResources, localstack: Site
) -> None:
    keep = register_cluster(controlled, localstack, storage={"checksums": "none", "conditional_puts": False})
    assert keep.backup().status == "succeeded"
    manifest = keep.holdfast("backup", "show", keep.cluster, "latest").value["manifest"]
    assert manifest["snapshot"]["checksum"].startswith("etag:")


@pytest.mark.exhaustive
def test_retention_removes_every_version_of_expired_backups_and_nothing_else(
    controlled: StackResources, site: Site
) -> None:
    keep = register_cluster(controlled, site, retention={"keep_last": 2, "keep_at_least": 1})
    rules = {"Rules": [{"ID": "theirs", "Filter": {"Prefix": "logs/"}, "Status": "Enabled", "Expiration": {"Days": 9}}]}
    keep.client.put_bucket_lifecycle_configuration(Bucket=keep.snapshots, LifecycleConfiguration=rules)
    foreign = [f"{keep.cluster}-2/20200101T000000Z-r-000000/manifest.json", f"{keep.cluster}/notes.txt", "elsewhere"]
    for key in foreign:
        S3Bucket(keep.client, keep.snapshots, checksums=site.checksums).put(key, b"not ours")

    now = datetime.now(UTC)
    outcomes = [keep.backup(now - timedelta(days=days)) for days in (4, 3, 2, 1)]
    assert [outcome.status for outcome in outcomes] == ["succeeded"] * 4
    ids = [str(outcome.backup_id) for outcome in outcomes]
    assert [entry["backup_id"] for entry in keep.list_backups()] == [ids[3], ids[2]]
    remaining = keep.versions("")
    for removed_id in ids[:2]:
        assert [key for key in remaining if removed_id in key and "/runs/" not in key] == []
    assert set(foreign) <= set(keep.stored_keys())
    kept_rules = keep.client.get_bucket_lifecycle_configuration(Bucket=keep.snapshots)["Rules"]
    assert [rule["ID"] for rule in kept_rules] == ["theirs"]


@pytest.mark.exhaustive
def test_unfinished_upload_of_a_dead_run_is_aborted_by_the_next_run(keep: StoredCluster) -> None:
    abandoned = f"{keep.cluster}/20261120T154300Z-r-1a2b3c/snapshot.db.zst"
    upload = keep.services.writer.start_upload(abandoned)
    upload.part(1, b"x" * 5_000_000)
    other = keep.client.create_multipart_upload(Bucket=keep.snapshots, Key="somebody/else")["UploadId"]
    assert sorted(keep.unfinished_uploads()) == sorted([abandoned, "somebody/else"])
    assert keep.backup().status == "succeeded"
    assert keep.unfinished_uploads() == ["somebody/else"]
    keep.client.abort_multipart_upload(Bucket=keep.snapshots, Key="somebody/else", UploadId=other)


@pytest.mark.exhaustive
def test_second_run_with_the_same_timestamp_overwrites_nothing(keep: StoredCluster) -> None:
    moment = datetime.now(UTC) - timedelta(hours=1)
    first, second = keep.backup(moment), keep.backup(moment)
    assert first.status == "succeeded"
    assert second.error
    assert second.error.code == "backup_exists"
    assert [entry["state"] for entry in keep.list_backups()] == ["verified"]
    assert keep.holdfast("backup", "verify", keep.cluster, "latest").code == 0

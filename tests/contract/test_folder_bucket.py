"""What a data folder promises beyond the storage contracts: its layout, privacy, and faults of disks and processes."""

import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path

import pytest

from builders.capabilities import small_disk
from builders.presigned_urls import KEY, in_folder, relayed, upload_parts
from holdfast.adapters.storage.base import LockState
from holdfast.adapters.storage.folder import FolderBucket
from holdfast.adapters.storage.folder_grants import FolderGrants
from holdfast.adapters.storage.folder_probing import FolderProbe
from holdfast.errors import HoldfastError, PermanentError, RefusedError
from holdfast.models.storage import StorageSpec
from holdfast.runtime.workstation.data_files import DataFiles

KILLED_WRITER = """
import os, sys, pathlib
from holdfast.adapters.storage.folder import FolderBucket
def chunks():
    yield bytes(1 << 20)
    os.kill(os.getpid(), 9)
FolderBucket(pathlib.Path(sys.argv[1]), "snapshots").put_chunks("a/object", chunks())
"""


def test_the_embedded_stack_and_the_bucket_read_each_others_files(tmp_path: Path) -> None:
    files, bucket = DataFiles(tmp_path), FolderBucket(tmp_path, "secrets")
    os.close(files.claim())
    files.write("secrets/a/old", b"old")
    files.write("locks/secrets/a/old", b'{"mode": "COMPLIANCE", "until": "2099-01-01T00:00:00+00:00", "hold": null}')
    assert (bucket.read("a/old"), bucket.head("a/old").checksum) == (b"old", "")
    assert bucket.lock_state("a/old") == LockState("compliance", datetime(2099, 1, 1, tzinfo=UTC))
    bucket.put("a/new", b"new")
    bucket.hold("a/new")
    bucket.start_upload("a/unfinished").part(1, b"x")
    os.close(files.claim())
    assert list(files.names("secrets")) == ["a/new", "a/old"]
    assert files.read("locks/secrets/a/new") == b'{"mode": null, "until": null, "hold": "ON"}'


def test_nothing_is_accessible_to_other_users_whatever_the_umask(tmp_path: Path) -> None:
    previous = os.umask(0)
    try:
        store = in_folder(tmp_path)
        store.grants.complete_upload(KEY, *upload_parts(store))
        upload_parts(store)
        FolderBucket(tmp_path, "snapshots").hold(KEY)
    finally:
        os.umask(previous)
    assert {path.stat().st_mode & 0o777 for path in tmp_path.rglob("*")} == {0o600, 0o700}


def test_a_killed_writer_leaves_the_old_object_and_its_space_is_freed(tmp_path: Path) -> None:
    bucket = FolderBucket(tmp_path, "snapshots")
    bucket.put("a/object", b"old")
    assert subprocess.run([sys.executable, "-c", KILLED_WRITER, tmp_path], check=False).returncode == -9
    assert bucket.read("a/object") == b"old"
    assert list(tmp_path.glob(".holdfast-staging/*"))
    bucket.put("b/other", b"")
    assert not list(tmp_path.glob(".holdfast-staging/*"))


def test_another_process_accepts_the_urls_and_completes_the_upload(tmp_path: Path) -> None:
    upload_id, parts = upload_parts(in_folder(tmp_path))
    grants = FolderGrants(tmp_path, "snapshots")
    assert grants.sent_parts(KEY, upload_id) == parts
    grants.complete_upload(KEY, upload_id, parts)
    assert relayed(tmp_path, grants.read_url(KEY, expires_s=60), None)[0] == 200
    (other := tmp_path / "other").mkdir()
    assert relayed(other, grants.read_url(KEY, expires_s=60), None)[0] == 403


def test_of_concurrent_writers_one_creates_the_object_while_others_empty_its_folder(tmp_path: Path) -> None:
    def create(number: int) -> bool:
        bucket = FolderBucket(tmp_path, "snapshots")
        bucket.put(f"a/b/{number}", b"")
        assert bucket.remove([f"a/b/{number}"]) == 1
        try:
            bucket.put_if_absent("c/manifest.json", b"%d" % number)
        except RefusedError:
            return False
        return True

    with ThreadPoolExecutor(8) as pool:
        assert sum(pool.map(create, range(40))) == 1


def test_a_full_disk_keeps_the_old_object_and_still_allows_removal(tmp_path: Path) -> None:
    with small_disk(tmp_path / "disk", "1m") as root:
        bucket = FolderBucket(root, "snapshots")
        bucket.put("a/object", b"old")
        subprocess.run(["dd", "if=/dev/zero", f"of={root}/filler"], capture_output=True, check=False)
        with pytest.raises(PermanentError, match="storage_full"):
            bucket.put("a/object", b"new")
        facts = FolderProbe(root).inspect("a", StorageSpec(), "snapshots", "check")
        assert facts.error
        assert facts.error.code == "storage_full"
        assert bucket.read("a/object") == b"old"
        assert bucket.remove(["a/object"]) == 1


def test_listing_reads_no_other_clusters_folder(tmp_path: Path) -> None:
    bucket = FolderBucket(tmp_path, "snapshots")
    for key in ("a/x-1", "a/x/1", "a/x0", "b/1"):
        bucket.put(key, b"")
    (tmp_path / "snapshots/b/loop").symlink_to("loop")
    assert [each.key for each in bucket.list("a/")] == ["a/x-1", "a/x/1", "a/x0"]
    with pytest.raises(PermanentError, match="storage_failed"):
        list(bucket.list("b/"))


def test_a_vanished_folder_is_not_an_empty_one_and_is_not_recreated(tmp_path: Path) -> None:
    (root := tmp_path / "data").mkdir()
    bucket = FolderBucket(root, "snapshots")
    bucket.put("a/b", b"")
    shutil.rmtree(root)
    for call in (lambda: list(bucket.list("a/")), lambda: bucket.read("a/b"), lambda: bucket.put("a/b", b"")):
        with pytest.raises(PermanentError, match="bucket_not_found"):
            call()
    assert not root.exists()


def test_a_key_cannot_leave_its_bucket(tmp_path: Path) -> None:
    FolderBucket(tmp_path, "secrets").put("a/b", b"secret")
    bucket = FolderBucket(tmp_path, "snapshots")
    bucket.put("a/b", b"")
    assert list(bucket.list("../secrets/")) == []
    with pytest.raises(HoldfastError):
        bucket.read("../secrets/a/b")


def test_the_probe_leaves_nothing(tmp_path: Path) -> None:
    facts = FolderProbe(tmp_path).inspect("a", StorageSpec(), "secrets", "check")
    assert (facts.error, facts.tried, facts.same_bytes) == (None, True, True)
    assert list(FolderBucket(tmp_path, "secrets").list("")) == []

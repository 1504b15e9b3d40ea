"""The snapshot and archive for the vendor's script: downloaded from a real S3 server, verified and kept apart."""

import gzip
import hashlib
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from builders.node_snapshot import presigned
from builders.openshift_restore_host import BUNDLE, COMPONENTS, SNAPSHOT, OpenShiftNode, archive, snapshot


@pytest.fixture(params=["dash", "busybox"])
def host(request: pytest.FixtureRequest, tmp_path: Path) -> OpenShiftNode:
    return OpenShiftNode(tmp_path / "host", request.param)


@dataclass
class ObjectStore:
    client: Any
    bucket: str

    def put(self, body: bytes) -> str:
        self.client.put_object(Bucket=self.bucket, Key="object", Body=body)
        return presigned(self.client, "get_object", Bucket=self.bucket, Key="object")


@pytest.fixture
def store(client: Any, bucket: str) -> ObjectStore:
    return ObjectStore(client, bucket)


def compressed_snapshot(compression: str) -> bytes:
    if compression == "gzip":
        return gzip.compress(snapshot())
    return subprocess.run(["zstd", "-q", "-c"], input=snapshot(), capture_output=True, check=True, timeout=60).stdout


def snapshot_values(compression: str = "zstd") -> dict[str, str]:
    return {"sha256": hashlib.sha256(snapshot()[:-32]).hexdigest(), "compression": compression}


def archive_values(body: bytes) -> dict[str, str]:
    return {"bundle_sha256": hashlib.sha256(body).hexdigest()}


def staged_files(host: OpenShiftNode) -> list[str]:
    return sorted(path.name for path in host.folder.glob("stage*/*"))


@pytest.mark.parametrize("compression", ["zstd", "gzip"])
def test_only_the_pair_is_staged_under_the_vendor_file_names(
    host: OpenShiftNode, store: ObjectStore, compression: str
) -> None:
    url = {"snapshot_url": store.put(compressed_snapshot(compression))}
    assert host.run_ok("fetch", url, **snapshot_values(compression)) == {"bytes": len(snapshot())}
    body = archive()
    assert host.run_ok("fetch_bundle", {"bundle_url": store.put(body)}, **archive_values(body)) == {"files": 8}
    assert staged_files(host) == [SNAPSHOT, BUNDLE]
    assert ((host.stage / SNAPSHOT).read_bytes(), (host.stage / BUNDLE).read_bytes()) == (snapshot(), body)
    assert {path.stat().st_mode & 0o777 for path in (host.stage, *host.stage.iterdir())} == {0o700, 0o600}


def test_intact_local_files_are_not_downloaded_again(host: OpenShiftNode) -> None:
    pair, body = host.stage_backup(), archive()
    (host.stage / BUNDLE).write_bytes(body)
    unreachable = "http://127.0.0.1:1/object"
    assert host.run_ok("fetch", {"snapshot_url": unreachable}, **pair) == {"bytes": len(snapshot())}
    assert host.run_ok("fetch_bundle", {"bundle_url": unreachable}, **archive_values(body)) == {"files": 8}


def test_wrong_snapshot_is_discarded(host: OpenShiftNode, store: ObjectStore) -> None:
    truncated = subprocess.run(["zstd", "-q", "-c"], input=snapshot()[:-40], capture_output=True, check=True).stdout
    assert (
        host.run("fetch", {"snapshot_url": store.put(truncated)}, **snapshot_values()).code
        == "restore_snapshot_differs"
    )
    assert staged_files(host) == []


def test_wrong_archive_is_discarded(host: OpenShiftNode, store: ObjectStore) -> None:
    host.stage_backup()
    (host.stage / BUNDLE).unlink()
    url = {"bundle_url": store.put(archive())}
    assert host.run("fetch_bundle", url, **archive_values(b"another")).code == "restore_bundle_differs"
    assert staged_files(host) == [SNAPSHOT]


@pytest.mark.parametrize("lost", COMPONENTS)
def test_missing_archive_component_is_detected_before_anything_stops(
    host: OpenShiftNode, store: ObjectStore, lost: str
) -> None:
    host.stage_backup()
    body = archive(without=lost)
    url = {"bundle_url": store.put(body)}
    result = host.run("fetch_bundle", url, **archive_values(body))
    assert (result.code, lost in result.report["message"]) == ("restore_bundle_differs", True)


def test_invalid_archive_is_rejected_despite_a_matching_hash(host: OpenShiftNode, store: ObjectStore) -> None:
    host.stage_backup()
    body = b"no archive"
    result = host.run("fetch_bundle", {"bundle_url": store.put(body)}, **archive_values(body))
    assert result.code == "restore_bundle_differs"


@pytest.mark.parametrize("name", ["snapshot_2027-01-01_000000.db", "static_kuberesources_old.tar.gz", ".hidden"])
def test_a_directory_with_more_than_the_pair_is_refused(host: OpenShiftNode, store: ObjectStore, name: str) -> None:
    host.stage_backup()
    (host.stage / name).write_text("")
    body = archive()
    result = host.run("fetch_bundle", {"bundle_url": store.put(body)}, **archive_values(body))
    assert (result.code, name in result.report["message"]) == ("openshift_pair_ambiguous", True)


def test_failed_download_has_a_download_code_and_hides_the_url(host: OpenShiftNode, store: ObjectStore) -> None:
    url = store.put(compressed_snapshot("zstd"))
    store.client.delete_object(Bucket=store.bucket, Key="object")
    result = host.run("fetch", {"snapshot_url": url}, **snapshot_values())
    assert result.code == "download_gone"
    assert "Signature" not in f"{result.report}{result.stderr}"


def test_low_disk_space_is_reported_before_the_download(host: OpenShiftNode) -> None:
    host.stubs = {"df": 'echo header; echo "disk 100 99 1 99% /"'}
    unreachable = {"snapshot_url": "http://127.0.0.1:1/object"}
    assert host.run("fetch", unreachable, raw_size="4096", **snapshot_values()).code == "restore_disk_full"

"""Uploads from a node to a store that, unlike moto, validates Content-MD5 and URL signatures."""

import hashlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from builders.fault_proxy import HttpFault, fault_proxy
from builders.node_snapshot import (
    PendingUpload,
    SnapshotNode,
    blocking_crictl,
    count_list_requests,
    wait_for_list_refresh,
)
from builders.real_etcd import RealEtcd, running_etcd
from builders.s3_server import client_of, new_bucket
from builders.waiting import wait_for

pytestmark = pytest.mark.exhaustive


@pytest.fixture
def etcd(tmp_path: Path) -> Iterator[RealEtcd]:
    with running_etcd(tmp_path / "etcd") as etcd:
        etcd.put("/registry/configmaps/default/c", b"x" * 100_000)
        yield etcd


@pytest.fixture
def node(tmp_path: Path, etcd: RealEtcd) -> SnapshotNode:
    return SnapshotNode(tmp_path, etcd, "dash")


@pytest.fixture
def client(s3_url: str) -> Any:
    return client_of(s3_url)


def test_part_corrupted_in_transit_is_detected_and_sent_again(node: SnapshotNode, client: Any, s3_url: str) -> None:
    flips = HttpFault("PUT", "partNumber=1", "flip", times=2)
    with fault_proxy(s3_url, [flips]) as proxy:
        upload = PendingUpload(client_of(proxy.url), new_bucket(client))
        result = node.program(upload).run()
        assert result.exit_code == 0, result
        assert hashlib.sha256(upload.complete()).hexdigest() == result.report["object_sha256"]
    assert flips.hits == 2


def test_persistent_corruption_in_transit_is_reported(node: SnapshotNode, client: Any, s3_url: str) -> None:
    with fault_proxy(s3_url, [HttpFault("PUT", "partNumber=1", "flip", times=99)]) as proxy:
        upload = PendingUpload(client_of(proxy.url), new_bucket(client))
        assert node.program(upload).run().code == "upload_part_rejected"
        assert upload.parts() == []


def test_altered_url_is_denied(node: SnapshotNode, client: Any) -> None:
    upload = PendingUpload(client, new_bucket(client))
    upload.lines = [line.replace("Expires=900", "Expires=1800") for line in upload.lines]
    assert node.program(upload).run().code == "upload_denied"


def test_aborted_upload_is_reported_as_gone(tmp_path: Path, etcd: RealEtcd, client: Any) -> None:
    upload = PendingUpload(client, new_bucket(client))
    program = SnapshotNode(tmp_path, etcd, "dash").program(upload)
    client.abort_multipart_upload(Bucket=upload.bucket, Key="c/b/snapshot.db.zst", UploadId=upload.upload_id)
    assert program.run().code == "upload_gone"


@pytest.mark.usefixtures("lenient_signer")
def test_expired_url_is_reported(node: SnapshotNode, client: Any) -> None:
    upload = PendingUpload(client, new_bucket(client))
    upload.lines = expired_urls(client, upload)
    assert node.program(upload).run().code == "upload_url_expired"


def expired_urls(client: Any, upload: PendingUpload) -> list[str]:
    """Return a correctly signed URL that expired 60 s ago."""
    parameters = {"Bucket": upload.bucket, "Key": "c/b/snapshot.db.zst", "UploadId": upload.upload_id, "PartNumber": 1}
    return [client.generate_presigned_url("upload_part", Params=parameters, ExpiresIn=-60)]


@pytest.mark.usefixtures("lenient_signer")
def test_urls_that_expire_during_the_snapshot_are_replaced_from_the_current_list(
    node: SnapshotNode, client: Any, s3_url: str, tmp_path: Path
) -> None:
    resume_file = tmp_path / "go"
    with fault_proxy(s3_url) as proxy:
        upload = PendingUpload(client_of(proxy.url), new_bucket(client))
        fresh = [*upload.lines, upload.renewal()]
        upload.lines = [*expired_urls(upload.client, upload) * upload.count, upload.renewal()]
        with node.program(upload, stubs=blocking_crictl(resume_file)).start() as process:
            wait_for(lambda: count_list_requests(proxy) >= 1, "the first request for the URL list")
            upload.lines = fresh
            upload.plan_url()
            wait_for_list_refresh(proxy)
            resume_file.touch()
            stdout, stderr = process.communicate(timeout=60)
        assert process.returncode == 0, stdout + stderr
        assert upload.complete()

"""Cases that need a validating store: checksum mismatches, replaced parts and conditional writes."""

import io
from typing import Any

import pytest

from builders.fault_proxy import HttpFault, fault_proxy
from builders.s3_server import client_of, new_bucket, unfinished_uploads
from builders.transfers import KEY, VALID_SNAPSHOT, transfer
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.backup.readback import read_back
from holdfast.backup.stored_head import check_stored
from holdfast.errors import DamagedError, PermanentError, RefusedError, TransientError

pytestmark = pytest.mark.exhaustive


@pytest.fixture
def bucket(direct: Any) -> str:
    return new_bucket(direct, versioned=True)


def test_snapshot_is_stored_with_the_local_checksum_and_reads_back(direct: Any, bucket: str) -> None:
    store = S3Bucket(direct, bucket)
    sent = transfer(store)
    assert sent.checksum.startswith("sha256:")
    assert sent.checksum.endswith("-3")
    assert sent.version_id == store.head(KEY).version_id
    check_stored(store, sent)
    out = io.BytesIO()
    read_back(store, sent, out)
    assert out.getvalue() == VALID_SNAPSHOT


def test_store_rejects_a_bit_flip_in_transit_and_nothing_is_left(s3_url: str, direct: Any, bucket: str) -> None:
    flip = HttpFault("PUT", "partNumber=2", "flip")
    with fault_proxy(s3_url, [flip]) as proxy, pytest.raises(TransientError) as error:
        transfer(S3Bucket(client_of(proxy.url), bucket))
    assert flip.hits == 1
    assert error.value.code == "storage_bytes_changed"
    assert list(S3Bucket(direct, bucket).list("")) == []
    assert unfinished_uploads(direct, bucket) == []


def test_manifest_corrupted_in_transit_is_not_stored(s3_url: str, direct: Any, bucket: str) -> None:
    with fault_proxy(s3_url, [HttpFault("PUT", "manifest", "flip")]) as proxy, pytest.raises(TransientError) as error:
        S3Bucket(client_of(proxy.url), bucket).put_if_absent("manifest.json", b"{}")
    assert error.value.code == "storage_bytes_changed"
    assert list(S3Bucket(direct, bucket).list("")) == []


def test_replaced_part_is_detected_when_the_upload_completes(direct: Any, bucket: str) -> None:
    upload = S3Bucket(direct, bucket).start_upload(KEY)
    upload.part(1, b"ours")
    (other,) = direct.list_multipart_uploads(Bucket=bucket)["Uploads"]
    direct.upload_part(
        Bucket=bucket,
        Key=KEY,
        UploadId=other["UploadId"],
        PartNumber=1,
        Body=b"theirs",
        ChecksumAlgorithm="SHA256",
    )
    with pytest.raises(PermanentError) as error:
        upload.complete()
    assert "InvalidPart" in error.value.message
    assert list(S3Bucket(direct, bucket).list("")) == []


def test_a_second_manifest_is_refused_by_the_store_itself(s3_url: str, direct: Any, bucket: str) -> None:
    store = S3Bucket(direct, bucket)
    version = store.put_if_absent("manifest.json", b"one")
    assert store.put_if_absent("manifest.json", b"one") == version
    with pytest.raises(RefusedError) as error:
        store.put_if_absent("manifest.json", b"two")
    assert error.value.code == "object_exists"
    assert len(direct.list_object_versions(Bucket=bucket)["Versions"]) == 1


def test_replaced_object_fails_the_checksum_check(direct: Any, bucket: str) -> None:
    store = S3Bucket(direct, bucket)
    sent = transfer(store)
    store.put(KEY, b"\0" * sent.size)
    with pytest.raises(DamagedError) as error:
        check_stored(store, sent)
    assert error.value.code == "object_checksum_mismatch"


def test_remove_deletes_every_version(direct: Any, bucket: str) -> None:
    store = S3Bucket(direct, bucket)
    store.put("a", b"1")
    store.put("a", b"2")
    direct.delete_object(Bucket=bucket, Key="a")
    assert store.remove(["a"]) == 1
    remaining = direct.list_object_versions(Bucket=bucket)
    assert not remaining.get("Versions")
    assert not remaining.get("DeleteMarkers")

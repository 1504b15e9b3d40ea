"""Server-side encryption on stores that support it fully, partly or not at all, and policies that require it."""

import json
from typing import Any

import pytest

from builders.ceph import ceph_release
from builders.sites import Site
from builders.stored_backups import StackResources, StoredCluster, register_cluster
from holdfast.adapters.storage.s3 import S3Bucket

KEYS = {"key": "testkey-1", "secrets_key": "testkey-2"}


@pytest.fixture(params=["ceph", "localstack"])
def encrypting(controlled: StackResources, request: pytest.FixtureRequest) -> StoredCluster:
    """A cluster with KMS encryption. MinIO is left out: without a key server it has one key, and we need two."""
    site: Site = request.getfixturevalue(request.param)
    keys = KEYS if site.name == "ceph" else localstack_keys(controlled)
    return register_cluster(controlled, site, storage={"encryption": {"kind": "kms", **keys}})


def localstack_keys(controlled: StackResources) -> dict[str, str]:
    kms = controlled.client("kms")
    return {name: kms.create_key()["KeyMetadata"]["Arn"] for name in KEYS}


def require_encryption(client: Any, bucket: str) -> None:
    """Set a bucket policy that denies uploads without an encryption header."""
    statement = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": ["s3:PutObject"],
        "Resource": [f"arn:aws:s3:::{bucket}/*"],
        "Condition": {"Null": {"s3:x-amz-server-side-encryption": "true"}},
    }
    client.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))


def test_every_backup_object_is_encrypted_with_the_configured_key(encrypting: StoredCluster) -> None:
    outcome = encrypting.backup()
    assert outcome.status == "succeeded", outcome.error
    spec = encrypting.spec.storage
    assert spec
    heads = [encrypting.client.head_object(Bucket=encrypting.snapshots, Key=key) for key in encrypting.stored_keys()]
    assert len(heads) > 5
    assert {(head["ServerSideEncryption"], head["SSEKMSKeyId"]) for head in heads} == {("aws:kms", spec.encryption.key)}
    assert encrypting.holdfast("backup", "verify", encrypting.cluster, "latest").code == 0


def test_unknown_key_fails_the_first_put_and_is_named(controlled: StackResources, ceph: Site) -> None:
    keep = register_cluster(
        controlled, ceph, storage={"encryption": {"kind": "kms", "key": "nobody-s", "secrets_key": "other"}}
    )
    error = keep.backup().error
    assert error
    assert error.code == "storage_key_unusable"
    assert "nobody-s" in error.message


def test_encryption_that_the_store_ignores_fails_the_run_and_seals_nothing(
    controlled: StackResources, ceph: Site
) -> None:
    """Ceph RADOS Gateway 16 has no SSE-S3, but accepts the upload anyway. Later releases reject it without a vault."""
    code = "storage_encryption_ignored" if ceph_release() <= 16 else "storage_failed"
    keep = register_cluster(controlled, ceph, storage={"encryption": {"kind": "s3"}})
    error = keep.backup().error
    assert error
    assert error.code == code
    assert keep.list_backups() == []
    with pytest.raises(Exception, match=code):
        keep.services.grants.begin_upload(f"{keep.cluster}/x", content_type="application/zstd")
    assert keep.unfinished_uploads() == []


def test_policy_that_requires_encryption_headers_blocks_multipart_uploads_on_ceph(
    controlled: StackResources, ceph: Site
) -> None:
    """Ceph 16 sees the header in a single put but not when a multipart upload starts, so no client can comply."""
    keep = register_cluster(controlled, ceph, storage={"encryption": {"kind": "kms", **KEYS}})
    require_encryption(keep.client, keep.snapshots)
    plain = S3Bucket(keep.client, keep.snapshots, checksums="none")
    with pytest.raises(Exception, match="storage_access_denied"):
        plain.put("c/plain", b"x")
    keep.services.writer.put(f"{keep.cluster}/one-piece", b"x")
    error = keep.backup().error
    assert error
    assert error.code == "storage_access_denied"
    assert keep.list_backups() == []

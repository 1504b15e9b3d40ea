"""How store errors are reported: permissions, keys, names and quotas. Ceph enforces what LocalStack ignores."""

import json
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest

from builders.ceph import CephGateway, CephUser
from builders.s3_server import new_bucket, unfinished_uploads
from builders.sites import Site
from builders.stored_backups import StackResources, register_cluster
from builders.transfers import before_part, transfer
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.errors import HoldfastError
from holdfast.models.run import Outcome

KEY = "c-1/20261120T154300Z-r-1a2b3c/manifest.json"


@pytest.fixture
def user(gateway: CephGateway, request: pytest.FixtureRequest) -> CephUser:
    """A user for this test only, so that changes to it affect no other test."""
    return gateway.new_user(f"u-{abs(hash(request.node.nodeid))}")


def code_of(call: Callable[[], object]) -> str:
    with pytest.raises(HoldfastError) as error:
        call()
    return error.value.code


def every_operation(bucket: S3Bucket) -> Iterator[Callable[[], object]]:
    yield lambda: bucket.put(KEY, b"{}")
    yield lambda: bucket.put_if_absent(KEY, b"{}")
    yield lambda: bucket.read(KEY)
    yield lambda: bucket.head(KEY)
    yield lambda: list(bucket.list("c-1/"))
    yield lambda: list(bucket.folders("c-1/"))
    yield lambda: bucket.start_upload(KEY)
    yield lambda: bucket.abort_uploads("c-1/")
    yield lambda: bucket.remove([KEY])


def codes_of(site: Site, bucket: str) -> set[str]:
    """Return the error codes that the adapter's operations raise for this bucket."""
    store = S3Bucket(site.client(attempts=1), bucket, checksums=site.checksums)
    return {code_of(call) for call in every_operation(store)}


def allow(client: Any, bucket: str, user: str, *actions: str) -> None:
    """Set a bucket policy that allows another user only these actions."""
    resources = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]
    statement = {"Effect": "Allow", "Principal": {"AWS": [f"arn:aws:iam:::user/{user}"]}, "Action": list(actions)}
    policy = {"Version": "2012-10-17", "Statement": [{**statement, "Resource": resources}]}
    client.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))


def test_every_operation_rejects_an_unknown_authority(ceph: Site) -> None:
    assert codes_of(replace(ceph, ca_file=None), "test-any") == {"storage_tls"}


def test_invalid_keys_are_reported_by_every_operation_except_head(ceph: Site, user: CephUser) -> None:
    """A HEAD response has no body, so it cannot give the reason."""
    bucket = new_bucket(ceph.as_user(user).client())
    for wrong in (replace(user, secret_key="wrong"), replace(user, access_key="unknown")):
        assert codes_of(ceph.as_user(wrong), bucket) == {"storage_credentials", "storage_access_denied"}
        store = S3Bucket(ceph.as_user(wrong).client(attempts=1), bucket, checksums="none")
        assert code_of(lambda store=store: store.head(KEY)) == "storage_access_denied"  # type: ignore[misc]
        assert code_of(lambda store=store: list(store.list("c-1/"))) == "storage_credentials"  # type: ignore[misc]


def test_missing_bucket_is_reported_by_every_operation(site: Site) -> None:
    assert codes_of(site, "test-never-made") == {"bucket_not_found"}


def test_a_denied_listing_is_not_treated_as_empty(controlled: StackResources, ceph: Site, user: CephUser) -> None:
    owned = register_cluster(controlled, ceph)
    assert owned.backup().status == "succeeded"
    seen = owned.as_seen_by(ceph.as_user(user))
    for denied in ((), ("s3:GetObject", "s3:PutObject")):
        allow(owned.client, owned.snapshots, user.name, "s3:GetBucketLocation", *denied)
        for arguments in (("backup", "list"), ("backup", "verify"), ("backup", "show")):
            backup = () if arguments[1] == "list" else ("latest",)
            result = seen.holdfast(*arguments, owned.cluster, *backup)
            assert (result.code, result.error["code"]) == (1, "storage_access_denied")
    allow(owned.client, owned.snapshots, user.name, "s3:ListBucket")
    assert [entry["state"] for entry in seen.list_backups()] == ["verified"]


def test_missing_object_is_reported_as_denied_without_list_permission(ceph: Site, user: CephUser) -> None:
    client = ceph.client()
    bucket = new_bucket(client)
    allow(client, bucket, user.name, "s3:GetObject")
    store = S3Bucket(ceph.as_user(user).client(), bucket, checksums="none")
    assert code_of(lambda: store.read("c-1/none")) == "storage_access_denied"
    allow(client, bucket, user.name, "s3:GetObject", "s3:ListBucket")
    assert code_of(lambda: store.read("c-1/none")) == "object_not_found"


def test_writer_without_delete_permission_cannot_remove_objects(ceph: Site, user: CephUser) -> None:
    client = ceph.client()
    bucket = new_bucket(client, versioned=True)
    actions = ("s3:PutObject", "s3:GetObject", "s3:ListBucket", "s3:ListBucketVersions")
    allow(client, bucket, user.name, *actions)
    store = S3Bucket(ceph.as_user(user).client(), bucket, checksums="none")
    store.put(KEY, b"{}")
    assert code_of(lambda: store.remove([KEY])) == "storage_access_denied"
    assert store.read(KEY) == b"{}"


def test_a_full_store_fails_the_backup_with_its_reason_and_leaves_nothing(
    real: StackResources, ceph: Site, gateway: CephGateway, user: CephUser
) -> None:
    keep = register_cluster(real, ceph.as_user(user))
    quota = ("--quota-scope=user", f"--uid={user.name}")
    gateway.admin("quota", "set", *quota, "--max-size=40960")
    gateway.admin("quota", "enable", *quota)
    outcome = keep.backup()
    assert (outcome.status, code_in(outcome)) == ("failed", "storage_full")
    assert keep.list_backups() == []
    assert keep.unfinished_uploads() == []
    gateway.admin("quota", "disable", *quota)
    assert keep.backup().status == "succeeded"


def test_keys_revoked_mid_upload_seal_nothing_and_new_keys_can_clean_up(
    ceph: Site, gateway: CephGateway, user: CephUser
) -> None:
    user_site = ceph.as_user(user)
    bucket = new_bucket(user_site.client())
    store = S3Bucket(user_site.client(attempts=1), bucket, checksums="none")
    revoke = ("key", "rm", f"--uid={user.name}", "--key-type=s3", f"--access-key={user.access_key}")
    refused = code_of(lambda: transfer(before_part(2, store, lambda: gateway.admin(*revoke))))
    # The gateway returns AccessDenied if the key is still cached but no longer belongs to the user.
    assert refused in {"storage_credentials", "storage_access_denied"}
    renewed = CephUser(user.name, "renewed" + user.access_key[:12], user.secret_key)
    keys = (f"--access-key={renewed.access_key}", f"--secret-key={renewed.secret_key}")
    gateway.admin("key", "create", f"--uid={user.name}", "--key-type=s3", *keys)
    client = ceph.as_user(renewed).client()
    after = S3Bucket(client, bucket, checksums="none")
    assert list(after.list("")) == []
    assert len(unfinished_uploads(client, bucket)) == 1
    assert after.abort_uploads("c/") == 1
    transfer(after)
    assert unfinished_uploads(client, bucket) == []


def test_suspended_user_is_reported_as_a_credentials_error(ceph: Site, gateway: CephGateway, user: CephUser) -> None:
    bucket = new_bucket(ceph.as_user(user).client())
    gateway.admin("user", "suspend", f"--uid={user.name}")
    store = S3Bucket(ceph.as_user(user).client(attempts=1), bucket, checksums="none")
    assert code_of(lambda: list(store.list("c-1/"))) == "storage_credentials"


def code_in(outcome: Outcome) -> str:
    assert outcome.error
    return outcome.error.code

"""Check an S3 store: read the bucket's configuration, and have the real adapters do what a backup and retention do."""

from collections.abc import Callable
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError

from holdfast.adapters.aws import clock_skew_s
from holdfast.adapters.storage.base import SentPart
from holdfast.adapters.storage.checksums import md5_digest
from holdfast.adapters.storage.failures import error_code, redirect_region, status_of, storage_errors
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.s3_client import disable_redirects
from holdfast.adapters.storage.s3_stores import S3Stores
from holdfast.adapters.storage.s3_upload import S3Upload
from holdfast.errors import HoldfastError, none_on
from holdfast.models.run import ErrorInfo
from holdfast.models.storage import BucketKind, StorageSpec
from holdfast.models.store import StoreFacts

PROBE_BODY = b"holdfast cluster check wrote this, and removes it\n"
# Codes that AWS, Ceph and moto return for a missing bucket configuration.
_NOT_CONFIGURED = frozenset(
    {
        "NoSuchBucketPolicy",
        "NoSuchObjectLockConfiguration",
        "NoSuchPublicAccessBlockConfiguration",
        "ObjectLockConfigurationNotFoundError",
        "ServerSideEncryptionConfigurationNotFoundError",
    }
)


class S3Probe:
    """The StoreProbe for S3. `default_buckets` are the stack's own buckets; `kms` creates a KMS client.

    Nothing is written to those buckets. Their policies let nobody remove a probe, and the caller's access would prove
    nothing about that of the functions.
    """

    def __init__(
        self, stores: S3Stores, default_buckets: dict[BucketKind, str], kms: Callable[[StorageSpec, BucketKind], Any]
    ) -> None:
        self._stores, self._default_buckets, self._kms = stores, default_buckets, kms

    def inspect(self, cluster_id: str, spec: StorageSpec, bucket_kind: BucketKind, check_id: str) -> StoreFacts:
        bucket = spec.bucket_of(bucket_kind) or self._default_buckets[bucket_kind]
        probe_key = f"{spec.folder_of(bucket_kind)}/{cluster_id}/check/{check_id}".lstrip("/")
        check = _BucketCheck(self._stores, bucket, spec, bucket_kind, probe_key)
        is_stacks_own = spec.endpoint is None and bucket in self._default_buckets.values()
        facts = StoreFacts(bucket_kind=bucket_kind, bucket=bucket).model_copy(
            update=check.run(may_write=not is_stacks_own)
        )
        return facts.model_copy(update=self._key_facts(spec, bucket_kind, facts))

    def _key_facts(self, spec: StorageSpec, bucket_kind: BucketKind, facts: StoreFacts) -> dict[str, Any]:
        """Return the state of the KMS key. Keys of non-AWS stores are not checked."""
        key = spec.encryption.key if bucket_kind == "snapshots" else spec.encryption.secrets_key
        key = key or facts.key
        if not key or spec.endpoint is not None:
            return {}
        try:
            state = str(self._kms(spec, bucket_kind).describe_key(KeyId=key)["KeyMetadata"]["KeyState"])
        except ClientError as error:
            if error_code(error) == "NotFoundException":
                return {"key": key, "key_state": "missing"}
            return {"key": key, "denied": (*facts.denied, "kms:DescribeKey")}
        except BotoCoreError, HoldfastError:
            return {"key": key, "denied": (*facts.denied, "kms:DescribeKey")}
        return {"key": key, "key_state": state}


class _BucketCheck:
    """One check of one bucket. `run` orders the requests so that each can use earlier results."""

    def __init__(
        self, stores: S3Stores, bucket: str, spec: StorageSpec, bucket_kind: BucketKind, probe_key: str
    ) -> None:
        self._client = stores.client(spec, bucket_kind)
        self._store = stores.open(spec, bucket_kind, bucket)
        self._bucket = bucket
        self._probe_key = probe_key
        # Unlike the store's own adapter, this one relies on conditional puts, and so shows whether they work.
        self._unguarded = S3Bucket(
            self._client, bucket, checksums=spec.checksums, encryption=spec.encryption.headers(bucket_kind)
        )
        self._facts: dict[str, Any] = {"region": self._client.meta.region_name or ""}
        self._denied: list[str] = []
        self._written: list[str] = []

    def run(self, *, may_write: bool) -> dict[str, Any]:
        self._check_bucket()
        if "error" not in self._facts:
            self._read_configuration()
            self._facts["listing"] = _try(lambda: next(self._store.bucket.list(self._probe_key), None))
            # Skip the write tests if the bucket has a default retention: it would lock the probe just like a backup.
            if may_write and not self._facts.get("default_lock"):
                self._test_writes()
        return {**self._facts, "denied": tuple(self._denied)}

    def _check_bucket(self) -> None:
        try:
            with storage_errors(f"s3://{self._bucket}"):
                try:
                    response = self._client.head_bucket(Bucket=self._bucket)
                except ClientError as error:
                    self._facts["bucket_region"] = redirect_region(error)
                    self._facts["clock_off_s"] = clock_skew_s(error.response)
                    # A HEAD response has no body: 404 means a missing bucket, and 400 or 301 means another region.
                    if status_of(error) == 404:
                        error.response["Error"]["Code"] = "NoSuchBucket"
                    elif status_of(error) in (301, 307, 400) and redirect_region(error):
                        error.response["Error"]["Code"] = "PermanentRedirect"
                    elif status_of(error) == 400:
                        self._raise_reason()
                    elif status_of(error) == 403:
                        # HEAD needs s3:ListBucket; the other permissions can still be tested.
                        self._denied.append("s3:ListBucket")
                        return
                    raise
        except HoldfastError as error:
            self._facts["error"] = ErrorInfo.of(error)
            return
        self._facts["clock_off_s"] = clock_skew_s(response)
        headers = response.get("ResponseMetadata", {}).get("HTTPHeaders", {})
        self._facts["bucket_region"] = headers.get("x-amz-bucket-region", "")

    def _raise_reason(self) -> None:
        """Repeat the request as a listing, whose error has a body. Garage names its region only there."""
        disable_redirects(self._client, "ListObjectsV2")
        self._client.list_objects_v2(Bucket=self._bucket, MaxKeys=1)

    def _read_configuration(self) -> None:
        facts = self._facts
        versioning = self._get_configuration("get_bucket_versioning", "s3:GetBucketVersioning")
        if versioning is not None:
            facts["versioning"] = "on" if versioning.get("Status") == "Enabled" else "off"
        locking = self._get_configuration("get_object_lock_configuration", "s3:GetBucketObjectLockConfiguration")
        if locking is not None:
            configuration = locking.get("ObjectLockConfiguration", {})
            facts["object_lock"] = "on" if configuration.get("ObjectLockEnabled") == "Enabled" else "off"
            default = configuration.get("Rule", {}).get("DefaultRetention", {})
            if default:
                span = f"{default['Days']} days" if "Days" in default else f"{default.get('Years')} years"
                facts["default_lock"] = f"{default.get('Mode', '').lower()} for {span}"
        encryption = self._get_configuration("get_bucket_encryption", "s3:GetEncryptionConfiguration")
        if encryption is not None:
            rules = encryption.get("ServerSideEncryptionConfiguration", {}).get("Rules", [{}])
            default = rules[0].get("ApplyServerSideEncryptionByDefault", {})
            facts["encryption"] = default.get("SSEAlgorithm", "")
            facts["key"] = default.get("KMSMasterKeyID", "")
        blocked = self._get_configuration("get_public_access_block", "s3:GetBucketPublicAccessBlock")
        if blocked is not None:
            block = blocked.get("PublicAccessBlockConfiguration", {})
            facts["public_blocked"] = "on" if len(block) == 4 and all(block.values()) else "off"
        status = self._get_configuration("get_bucket_policy_status", "s3:GetBucketPolicyStatus")
        facts["public"] = bool((status or {}).get("PolicyStatus", {}).get("IsPublic"))

    def _get_configuration(self, operation: str, permission: str) -> dict[str, Any] | None:
        """Return a bucket configuration: {} if unset, None if it cannot be read."""
        try:
            response: dict[str, Any] = getattr(self._client, operation)(Bucket=self._bucket)
        except ClientError as error:
            if error_code(error) in _NOT_CONFIGURED:
                return {}
            if status_of(error) == 403:
                self._denied.append(permission)
            return None
        except BotoCoreError:
            return None
        return response

    def _test_writes(self) -> None:
        facts = self._facts
        facts["tried"] = True
        try:
            facts["writing"] = _try(self._write)
            facts["uploading"] = _try(self._upload) or _try(self._upload_as_node)
            if facts["writing"] is None:
                facts["reading"] = _try(self._read)
                facts["conditions"] = self._test_conditional_put()
        finally:
            facts["removing"] = _try(self._remove)
            facts["left"] = tuple(self._written)
        facts["cleans_uploads"] = self._store.bucket.may_abort_uploads
        if not self._store.bucket.lists_versions:  # it has neither, and nothing can turn them on
            facts["versioning"], facts["object_lock"] = "unknown", "off"

    def _write(self) -> None:
        self._store.bucket.put_if_absent(self._probe_key, PROBE_BODY)
        self._written.append(self._probe_key)

    def _upload(self) -> None:
        key = f"{self._probe_key}.upload"
        upload = self._store.bucket.start_upload(key)
        upload.part(1, PROBE_BODY)
        self._written.append(key)
        checksum = upload.complete().checksum
        self._facts["checksums"] = "on" if checksum.startswith("sha256:") else "off"

    def _upload_as_node(self) -> None:
        key, grants = f"{self._probe_key}.node", self._store.grants
        upload_id = grants.begin_upload(key, content_type="application/zstd")
        S3Upload(self._client, self._bucket, key, upload_id, "none").part(1, PROBE_BODY)
        self._written.append(key)
        parts = none_on("storage_access_denied", lambda: grants.sent_parts(key, upload_id))
        grants.complete_upload(key, upload_id, parts or [SentPart(1, len(PROBE_BODY), md5_digest(PROBE_BODY).hex())])

    def _read(self) -> None:
        bucket, key = self._store.bucket, self._probe_key
        whole, part = bucket.read(key), bucket.read(key, start=1, end=9)
        self._facts["same_bytes"] = whole == PROBE_BODY and part == PROBE_BODY[1:9]
        self._store.locks.lock_state(key)  # as retention does

    def _test_conditional_put(self) -> str:
        error = _try(lambda: self._unguarded.put_if_absent(self._probe_key, PROBE_BODY[::-1]))
        if error is None:
            return "ignored"
        if error.code != "object_exists":
            return "unknown"
        return "honoured" if self._unguarded.uses_conditional_puts else "refused"

    def _remove(self) -> None:
        try:
            self._store.bucket.remove(self._written)
            self._written.clear()
        finally:
            self._store.bucket.abort_uploads(self._probe_key)


def _try(call: Callable[[], object]) -> ErrorInfo | None:
    try:
        call()
    except HoldfastError as error:
        return ErrorInfo.of(error)
    return None

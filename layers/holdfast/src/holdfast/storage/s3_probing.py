"""Check an S3 store by reading its bucket configuration and writing a probe object."""

from collections.abc import Callable
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError

from holdfast.aws import clock_skew_s
from holdfast.errors import HoldfastError
from holdfast.models.run import ErrorInfo
from holdfast.models.storage import Side, StorageSpec
from holdfast.models.store import StoreFacts
from holdfast.storage.checksums import put_checksum_args
from holdfast.storage.failures import error_code, redirect_region, status_of, storage_errors
from holdfast.storage.s3_client import encryption_parameters
from holdfast.storage.s3_stores import S3Stores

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
    """The StoreProbe for S3. `default_buckets` are the stack's own buckets; `kms` creates a KMS client."""

    def __init__(
        self, stores: S3Stores, default_buckets: dict[Side, str], kms: Callable[[StorageSpec, Side], Any]
    ) -> None:
        self._stores, self._default_buckets, self._kms = stores, default_buckets, kms

    def look(self, cluster_id: str, spec: StorageSpec, side: Side, check_id: str) -> StoreFacts:
        bucket = spec.bucket_of(side) or self._default_buckets[side]
        folder = f"{spec.folder}/" if spec.folder else ""
        check = _BucketCheck(
            self._stores.client(spec, side), bucket, spec, side, f"{folder}{cluster_id}/check/{check_id}"
        )
        facts = StoreFacts(side=side, bucket=bucket).model_copy(update=check.run())
        return facts.model_copy(update=self._key_facts(spec, side, facts))

    def _key_facts(self, spec: StorageSpec, side: Side, facts: StoreFacts) -> dict[str, Any]:
        """Return the state of the KMS key. Keys of non-AWS stores are not checked."""
        key = spec.encryption.key if side == "snapshots" else spec.encryption.secrets_key
        key = key or facts.key
        if not key or spec.endpoint is not None:
            return {}
        try:
            state = str(self._kms(spec, side).describe_key(KeyId=key)["KeyMetadata"]["KeyState"])
        except ClientError as error:
            if error_code(error) == "NotFoundException":
                return {"key": key, "key_state": "missing"}
            return {"key": key, "denied": (*facts.denied, "kms:DescribeKey")}
        except (BotoCoreError, HoldfastError):
            return {"key": key, "denied": (*facts.denied, "kms:DescribeKey")}
        return {"key": key, "key_state": state}


class _BucketCheck:
    """One check of one bucket. `run` orders the requests so that each can use earlier results."""

    def __init__(self, client: Any, bucket: str, spec: StorageSpec, side: Side, probe_key: str) -> None:
        self._client, self._bucket, self._probe_key = client, bucket, probe_key
        self._sha256 = spec.checksums == "sha256"
        self._encryption = encryption_parameters(spec.encryption.headers(side))
        self._facts: dict[str, Any] = {"region": client.meta.region_name or ""}
        self._denied: list[str] = []
        self._leftovers: list[str] = []

    def run(self) -> dict[str, Any]:
        self._check_bucket()
        if "error" not in self._facts:
            self._read_configuration()
            self._facts["listing"] = self._try(
                lambda: self._client.list_objects_v2(Bucket=self._bucket, Prefix=self._probe_key, MaxKeys=1)
            )
            # Skip the write tests if the bucket has a default retention: it would lock the probe just like a backup.
            if not self._facts.get("default_lock"):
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

    def _try(self, call: Callable[[], Any]) -> ErrorInfo | None:
        try:
            with storage_errors(f"s3://{self._bucket}/{self._probe_key}"):
                call()
        except HoldfastError as error:
            return ErrorInfo.of(error)
        return None

    def _test_writes(self) -> None:
        facts = self._facts
        try:
            facts["tried"] = True
            facts["writing"] = self._try(lambda: self._put(PROBE_BODY))
            facts["uploading"] = self._try(self._test_multipart_upload)
            if facts["writing"] is None:
                facts["reading"] = self._try(self._test_read)
                facts["conditions"] = self._test_conditional_put()
        finally:
            self._remove_probe()
            facts["left"] = tuple(self._leftovers)

    def _put(self, body: bytes, **conditions: str) -> None:
        """Write the probe with the same checksum headers that S3Bucket sends.

        By default botocore would send a trailing checksum, which would test a different feature of the store.
        """
        checksum_args = put_checksum_args(body, sha256=self._sha256)
        self._client.put_object(
            Bucket=self._bucket, Key=self._probe_key, Body=body, **checksum_args, **self._encryption, **conditions
        )

    def _test_multipart_upload(self) -> None:
        """Start and abort an upload with SHA-256, to learn whether the store supports it."""
        target = {"Bucket": self._bucket, "Key": f"{self._probe_key}.upload"}
        try:
            response = self._client.create_multipart_upload(**target, ChecksumAlgorithm="SHA256", **self._encryption)
        except ClientError:
            if self._sha256:
                raise
            # The storage settings do not require SHA-256, and the store may have rejected only that header.
            response = self._client.create_multipart_upload(**target, **self._encryption)
        self._facts["checksums"] = "on" if response.get("ChecksumAlgorithm") == "SHA256" else "off"
        try:
            self._client.abort_multipart_upload(**target, UploadId=response["UploadId"])
        except (ClientError, BotoCoreError):
            self._leftovers.append(target["Key"])
            raise

    def _test_read(self) -> None:
        body = self._client.get_object(Bucket=self._bucket, Key=self._probe_key)["Body"].read()
        self._facts["same_bytes"] = body == PROBE_BODY

    def _test_conditional_put(self) -> str:
        """Test conditional writes by overwriting the probe with If-None-Match."""
        try:
            self._put(PROBE_BODY[::-1], IfNoneMatch="*")
        except ClientError as error:
            if status_of(error) == 412:
                return "honoured"
            return "unknown" if status_of(error) in (403, 503) else "refused"
        except BotoCoreError:
            return "unknown"
        return "ignored"

    def _remove_probe(self) -> None:
        """Delete every version of the probe, or fall back to a plain delete if versions cannot be listed."""
        target = {"Bucket": self._bucket, "Key": self._probe_key}
        try:
            pages = self._client.get_paginator("list_object_versions").paginate(
                Bucket=self._bucket, Prefix=self._probe_key
            )
            versions = [
                version for page in pages for part in ("Versions", "DeleteMarkers") for version in page.get(part, ())
            ]
            for version in versions:
                if version["Key"] == self._probe_key:
                    self._client.delete_object(**target, VersionId=version["VersionId"])
        except (ClientError, BotoCoreError):
            deleted = self._try(lambda: self._client.delete_object(**target)) is None
            # In a versioned bucket, a plain delete only hides the versions.
            if self._facts["writing"] is None and not (deleted and self._facts.get("versioning") == "off"):
                self._leftovers.append(self._probe_key)

"""The object store for S3 and S3-compatible services."""

import random
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import groupby
from typing import TYPE_CHECKING, Any

from botocore.exceptions import BotoCoreError, ClientError

from holdfast.adapters.storage.base import ObjectInfo, Upload
from holdfast.adapters.storage.checksums import md5_digest, put_checksum_args
from holdfast.adapters.storage.failures import bucket_not_found, error_code, status_of, storage_errors, unavailable
from holdfast.adapters.storage.s3_client import Checksums, encryption_parameters, require_encryption
from holdfast.adapters.storage.s3_features import is_aws, is_denied, lacks_feature
from holdfast.adapters.storage.s3_removal import S3Remover
from holdfast.adapters.storage.s3_unfinished import unfinished_uploads
from holdfast.adapters.storage.s3_upload import S3Upload, version_of
from holdfast.errors import PermanentError, RefusedError

if TYPE_CHECKING:
    from holdfast.adapters.storage.s3_versions import S3History

# botocore's retries do not cover reading the response body.
_BODY_ATTEMPTS = 3
_CONFLICT_ATTEMPTS = 5


class S3Bucket:
    """Reads, writes and removes objects in one bucket, as far as IAM allows.

    If a store other than AWS S3 lacks SHA-256 checksums, MD5 takes their place. Without conditional puts,
    `put_if_absent` checks before it writes, so two concurrent writers of one key could both succeed. That is
    acceptable, because each run writes its own keys. `encryption` holds the headers for every put
    (`EncryptionSpec.headers`).

    `plain_policy` is for access keys that may be allowed to list, get, put and delete, and nothing else. Their store
    may also ignore `If-None-Match`, as Garage and Ceph RADOS Gateway 16 do. `predicts_etag` is that of S3Upload.
    """

    def __init__(
        self,
        client: Any,
        bucket: str,
        *,
        checksums: Checksums = "sha256",
        conditional_puts: bool = True,
        encryption: Mapping[str, str] | None = None,
        plain_policy: bool = False,
        predicts_etag: bool = True,
    ) -> None:
        self._client = client
        self._bucket = bucket
        self._checksums = checksums
        self._upload_checksums = checksums
        self._conditional_puts = conditional_puts
        self._encryption = encryption_parameters(encryption or {})
        self._plain_policy = plain_policy
        self._predicts_etag = predicts_etag
        self._remover = S3Remover(client, bucket, plain_policy=plain_policy)
        self.may_abort_uploads = True

    @property
    def uses_conditional_puts(self) -> bool:
        """False once the store has rejected a conditional put."""
        return self._conditional_puts

    @property
    def lists_versions(self) -> bool:
        """False once the store has rejected a listing of versions as not implemented."""
        return self._remover.lists_versions

    def _with_checksums[T](self, request: Callable[[Checksums], T]) -> T:
        """Send a request with SHA-256, and again without it if the store rejects that."""
        if self._checksums == "none":
            return request("none")
        try:
            return request("sha256")
        except ClientError as error:
            if not lacks_feature(self._client, error):
                raise
        response = request("none")
        self._checksums = self._upload_checksums = "none"
        return response

    def _fetch(self, operation: Callable[..., Any], key: str) -> Any:
        """Request an object or its metadata, with its checksum."""

        def request(checksums: Checksums) -> Any:
            options = {"ChecksumMode": "ENABLED"} if checksums == "sha256" else {}
            return operation(Bucket=self._bucket, Key=key, **options)

        return self._with_checksums(request)

    def _uri(self, key: str) -> str:
        return f"s3://{self._bucket}/{key}"

    def head(self, key: str) -> ObjectInfo:
        with storage_errors(self._uri(key)):
            try:
                response = self._fetch(self._client.head_object, key)
            except ClientError as error:
                if status_of(error) == 404 and not self._bucket_exists():
                    raise bucket_not_found(self._uri(key)) from error
                raise
        return ObjectInfo(
            key=key,
            size=response["ContentLength"],
            modified=response["LastModified"],
            checksum=_checksum(response),
            version_id=version_of(response),
            replication=str(response.get("ReplicationStatus", "")),
        )

    def _bucket_exists(self) -> bool:
        """Distinguish a missing bucket from a missing key, since HEAD returns 404 for both.

        If access is denied, assume that the bucket exists.
        """
        try:
            self._client.head_bucket(Bucket=self._bucket)
        except ClientError as error:
            return status_of(error) != 404
        return True

    @property
    def history(self) -> "S3History":
        from holdfast.adapters.storage.s3_versions import S3History  # only a recovery needs it

        return S3History(self._client, self._bucket, self.read)

    def read(self, key: str, *, start: int = 0, end: int | None = None, version_id: str | None = None) -> bytes:
        options = {} if start == 0 and end is None else {"Range": f"bytes={start}-{'' if end is None else end - 1}"}
        if version_id:
            options["VersionId"] = version_id
        with storage_errors(self._uri(key)):
            for attempt in range(1, _BODY_ATTEMPTS + 1):
                if options:
                    response = self._client.get_object(Bucket=self._bucket, Key=key, **options)
                else:
                    response = self._fetch(self._client.get_object, key)
                try:
                    body = bytes(response["Body"].read())
                except BotoCoreError:
                    if attempt == _BODY_ATTEMPTS:
                        raise
                    continue
                if end is not None and len(body) != end - start:
                    raise unavailable(
                        self._uri(key), f"short read: requested bytes {start} to {end}, received {len(body)}"
                    )
                return body
        raise AssertionError("every attempt returns or raises")

    def list(self, prefix: str) -> Iterator[ObjectInfo]:
        with storage_errors(self._uri(prefix)):
            for page in self._client.get_paginator("list_objects_v2").paginate(Bucket=self._bucket, Prefix=prefix):
                for entry in page.get("Contents", ()):
                    yield ObjectInfo(key=entry["Key"], size=entry["Size"], modified=entry["LastModified"])

    def folders(self, prefix: str) -> Iterator[str]:
        pages = self._client.get_paginator("list_objects_v2")
        with storage_errors(self._uri(prefix)):
            for page in pages.paginate(Bucket=self._bucket, Prefix=prefix, Delimiter="/"):
                for entry in page.get("CommonPrefixes", ()):
                    yield entry["Prefix"]

    def put_if_absent(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:
        may_ignore_condition = self._plain_policy and not is_aws(self._client)
        if (may_ignore_condition or not self._conditional_puts) and self._exists(key):
            return self._require_identical(key, body)
        if not self._conditional_puts:
            return self.put(key, body, content_type=content_type)
        with storage_errors(self._uri(key)):
            try:
                return self._put_conditionally(key, body, content_type)
            except ClientError as error:
                if not lacks_feature(self._client, error):
                    raise
        self._conditional_puts = False
        return self.put_if_absent(key, body, content_type=content_type)

    def _put_conditionally(self, key: str, body: bytes, content_type: str) -> str | None:
        for attempt in range(1, _CONFLICT_ATTEMPTS + 1):
            try:
                return self._put(key, body, content_type, {"IfNoneMatch": "*"})
            except ClientError as error:
                if status_of(error) == 412:
                    return self._require_identical(key, body)
                # A concurrent write is in progress; retry to see whether it succeeded.
                if error_code(error) != "ConditionalRequestConflict" or attempt == _CONFLICT_ATTEMPTS:
                    raise
                time.sleep(random.uniform(0.05, 0.2) * attempt)  # noqa: S311 - jitter, not security
        raise AssertionError("every attempt returns or raises")

    def _exists(self, key: str) -> bool:
        with storage_errors(self._uri(key)):
            try:
                self._client.head_object(Bucket=self._bucket, Key=key)
            except ClientError as error:
                if status_of(error) != 404:
                    raise
                return False
        return True

    def _require_identical(self, key: str, body: bytes) -> str | None:
        if self.read(key) != body:
            hint = "inspect the existing object; nothing was overwritten"
            raise RefusedError("object_exists", f"{self._uri(key)} already exists with different content", hint=hint)
        return self.head(key).version_id

    def put(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:
        with storage_errors(self._uri(key)):
            return self._put(key, body, content_type, {})

    def _put(self, key: str, body: bytes, content_type: str, conditions: dict[str, str]) -> str | None:
        def request(checksums: Checksums, conditions: Mapping[str, str] = conditions) -> Any:
            return self._client.put_object(
                Bucket=self._bucket,
                Key=key,
                Body=body,
                ContentType=content_type,
                **put_checksum_args(body, sha256=checksums == "sha256"),
                **self._encryption,
                **conditions,
            )

        response = self._with_checksums(request)
        require_encryption(self._encryption, response, self._uri(key))
        if self._checksums == "sha256" and not self._is_confirmed(response, body):
            response = request("none", {})
        return version_of(response)

    def _is_confirmed(self, response: Mapping[str, Any], body: bytes) -> bool:
        """Return whether the store has shown that it got the body. SeaweedFS and rclone ignore a SHA-256."""
        if "ChecksumSHA256" in response or is_aws(self._client):
            return True
        return str(response["ETag"]).strip('"') == md5_digest(body).hex()

    def start_upload(self, key: str) -> Upload:
        if self._upload_checksums == "sha256" and (upload := self._start_with_sha256(key)):
            return upload
        with storage_errors(self._uri(key)):
            upload, _ = self._create_upload(key, "none")
        self._upload_checksums = "none"
        return upload

    def _start_with_sha256(self, key: str) -> S3Upload | None:
        """Return None if the store lacks SHA-256 uploads."""
        with storage_errors(self._uri(key)):
            try:
                upload, algorithm = self._create_upload(key, "sha256")
            except ClientError as error:
                if not lacks_feature(self._client, error):
                    raise
                return None
        if algorithm == "SHA256":
            return upload
        upload.abort()
        if is_aws(self._client):
            raise PermanentError(
                "storage_checksum_unsupported",
                f"{self._uri(key)}: AWS S3 did not confirm the SHA-256 checksum of an upload",
                hint="check whether a proxy removes headers, or set `checksums: none` in the storage settings",
            )
        return None

    def _create_upload(self, key: str, checksums: Checksums) -> tuple[S3Upload, str]:
        """Return the upload, and the checksum algorithm that the store has confirmed."""
        options = {"ChecksumAlgorithm": "SHA256"} if checksums == "sha256" else {}
        response = self._client.create_multipart_upload(
            Bucket=self._bucket, Key=key, ContentType="application/zstd", **self._encryption, **options
        )
        upload = S3Upload(
            self._client,
            self._bucket,
            key,
            response["UploadId"],
            checksums,
            plain_policy=self._plain_policy,
            predicts_etag=self._predicts_etag,
        )
        try:
            require_encryption(self._encryption, response, self._uri(key))
        except PermanentError:
            upload.abort()
            raise
        return upload, response.get("ChecksumAlgorithm", "")

    def abort_uploads(self, prefix: str) -> int:
        """With `plain_policy`, a denial only clears `may_abort_uploads`: no backup depends on this clean-up."""
        with storage_errors(self._uri(prefix)):
            try:
                unfinished = unfinished_uploads(self._client, self._bucket, prefix)
            except ClientError as error:
                if not (lacks_feature(self._client, error) or (self._plain_policy and is_denied(error))):
                    raise
                self.may_abort_uploads = False
                return 0
        for key, upload_id in unfinished:
            S3Upload(self._client, self._bucket, key, upload_id, "none", plain_policy=self._plain_policy).abort()
        return len(unfinished)

    def remove(self, keys: Iterable[str]) -> int:
        """Delete every version of the objects. Raises RefusedError `object_locked` at the first locked version."""
        return sum(self._remover.remove(list(batch)) for _, batch in groupby(keys, key=_folder_of))

    def delete(self, key: str) -> None:
        """Delete an object if it exists, but none of its versions. No lock prevents that."""
        with storage_errors(self._uri(key)):
            try:
                self._client.delete_object(Bucket=self._bucket, Key=key)
            except ClientError as error:
                if error_code(error) != "NoSuchKey":  # the response of Google Cloud Storage
                    raise

    def is_known_to_expire_versions(self, prefix: str) -> bool:
        """Return whether the caller can see a lifecycle rule that expires the old versions below a prefix."""
        try:
            rules = self._client.get_bucket_lifecycle_configuration(Bucket=self._bucket).get("Rules", ())
        except BotoCoreError, ClientError:
            return False
        return any(
            prefix.startswith(rule.get("Filter", rule).get("Prefix", ""))
            for rule in rules
            if rule.get("Status") == "Enabled" and "NoncurrentVersionExpiration" in rule
        )


def _folder_of(key: str) -> str:
    """Return the key's folder, or the key itself if it has none: an empty prefix would list the whole bucket."""
    folder, slash, _ = key.rpartition("/")
    return folder + slash or key


def _checksum(response: dict[str, Any]) -> str:
    """Return the store's checksum as "sha256:<base64>[-<parts>]", falling back to "etag:<etag>"."""
    etag = str(response["ETag"]).strip('"')
    value = response.get("ChecksumSHA256")
    if not value:
        return f"etag:{etag}"
    _, dash, parts = etag.partition("-")
    # Some responses omit the part count of a composite checksum; take it from the ETag.
    return f"sha256:{value}" if "-" in value or not dash else f"sha256:{value}-{parts}"

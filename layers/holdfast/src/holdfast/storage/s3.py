"""The object store for S3 and S3-compatible services (Ceph RADOS Gateway, MinIO)."""

import random
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from os.path import commonprefix
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError

from holdfast.errors import PermanentError, RefusedError
from holdfast.storage.base import ObjectInfo, Upload
from holdfast.storage.checksums import put_checksum_args
from holdfast.storage.failures import (
    bucket_not_found,
    error_code,
    error_message,
    is_lock_error,
    status_of,
    storage_errors,
    unavailable,
)
from holdfast.storage.lock_rules import locked
from holdfast.storage.s3_client import Checksums, encryption_parameters, require_encryption
from holdfast.storage.s3_unfinished import unfinished_uploads
from holdfast.storage.s3_upload import S3Upload, version_of

# botocore's retries do not cover reading the response body.
_BODY_ATTEMPTS = 3
_CONFLICT_ATTEMPTS = 5

# Versions and delete markers by key. Defined here because inside the class, `list` refers to a method.
_Versions = dict[str, tuple[list[str], list[str]]]


class S3Bucket:
    """Reads, writes and removes objects in one bucket, as far as IAM allows.

    Some stores ignore `If-None-Match` (Ceph RADOS Gateway 16) and others reject it. Without `conditional_puts`,
    `put_if_absent` checks before it writes, so two concurrent writers of one key could both succeed. That is
    acceptable, because each run writes its own keys. `encryption` holds the headers for every put
    (`EncryptionSpec.headers`).
    """

    def __init__(
        self,
        client: Any,
        bucket: str,
        *,
        checksums: Checksums = "sha256",
        conditional_puts: bool = True,
        encryption: Mapping[str, str] | None = None,
    ) -> None:
        self._client = client
        self._bucket = bucket
        self._checksums = checksums
        self._conditional_puts = conditional_puts
        self._encryption = encryption_parameters(encryption or {})

    def _uri(self, key: str) -> str:
        return f"s3://{self._bucket}/{key}"

    def head(self, key: str) -> ObjectInfo:
        options = {"ChecksumMode": "ENABLED"} if self._checksums == "sha256" else {}
        with storage_errors(self._uri(key)):
            try:
                response = self._client.head_object(Bucket=self._bucket, Key=key, **options)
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

    def read(self, key: str, *, start: int = 0, end: int | None = None) -> bytes:
        options = {} if start == 0 and end is None else {"Range": f"bytes={start}-{'' if end is None else end - 1}"}
        with storage_errors(self._uri(key)):
            for attempt in range(1, _BODY_ATTEMPTS + 1):
                response = self._client.get_object(Bucket=self._bucket, Key=key, **options)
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
        if not self._conditional_puts:
            return (
                self._require_identical(key, body)
                if self._exists(key)
                else self.put(key, body, content_type=content_type)
            )
        with storage_errors(self._uri(key)):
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
        try:
            self.head(key)
        except PermanentError as error:
            if error.code != "object_not_found":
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
        response = self._client.put_object(
            Bucket=self._bucket,
            Key=key,
            Body=body,
            ContentType=content_type,
            **put_checksum_args(body, sha256=self._checksums == "sha256"),
            **self._encryption,
            **conditions,
        )
        require_encryption(self._encryption, response, self._uri(key))
        return version_of(response)

    def start_upload(self, key: str) -> Upload:
        options = {"ChecksumAlgorithm": "SHA256"} if self._checksums == "sha256" else {}
        with storage_errors(self._uri(key)):
            response = self._client.create_multipart_upload(
                Bucket=self._bucket, Key=key, ContentType="application/zstd", **self._encryption, **options
            )
        upload = S3Upload(self._client, self._bucket, key, response["UploadId"], self._checksums)
        try:
            require_encryption(self._encryption, response, self._uri(key))
        except PermanentError:
            upload.abort()
            raise
        if options and response.get("ChecksumAlgorithm") != "SHA256":
            upload.abort()
            hint = "set `checksums: none` in the storage settings (docs/reference/storage.md)"
            raise PermanentError(
                "storage_checksum_unsupported",
                f"{self._uri(key)}: the store does not support SHA-256 checksums",
                hint=hint,
            )
        return upload

    def abort_uploads(self, prefix: str) -> int:
        with storage_errors(self._uri(prefix)):
            unfinished = unfinished_uploads(self._client, self._bucket, prefix)
            for key, upload_id in unfinished:
                S3Upload(self._client, self._bucket, key, upload_id, self._checksums).abort()
        return len(unfinished)

    def remove(self, keys: Iterable[str]) -> int:
        """Delete every version of the objects, since a delete marker alone would free no space.

        Raises RefusedError `object_locked` at the first locked version.
        """
        removed = 0
        for _, group in groupby(keys, key=_folder_of):
            batch = list(group)
            versions_by_key = self._versions_of(batch)
            for key in batch:
                versions, markers = versions_by_key.pop(key, ([], []))
                removed += bool(versions)
                with storage_errors(self._uri(key)):
                    for version_id in [*versions, *markers]:
                        self._remove_version(key, version_id)
        return removed

    def _versions_of(self, keys: Sequence[str]) -> _Versions:
        """List the versions and delete markers of keys in one folder, such as a backup's files, in a single listing."""
        versions: _Versions = {key: ([], []) for key in keys}
        # A string prefix rather than a path, to keep the listing as narrow as possible.
        prefix = commonprefix(keys)  # noqa: RUF071
        with storage_errors(self._uri(prefix)):
            for page in self._client.get_paginator("list_object_versions").paginate(Bucket=self._bucket, Prefix=prefix):
                for index, kind in enumerate(("Versions", "DeleteMarkers")):
                    for entry in page.get(kind, ()):
                        if entry["Key"] in versions:
                            versions[entry["Key"]][index].append(entry["VersionId"])
        return versions

    def _remove_version(self, key: str, version_id: str) -> None:
        try:
            self._client.delete_object(Bucket=self._bucket, Key=key, VersionId=version_id)
        except ClientError as error:
            if is_lock_error(error):
                raise locked(self._uri(key), error_message(error)) from error
            raise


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

"""A multipart upload to S3. The store verifies each part, and we verify the whole object."""

import threading
from typing import Any

from botocore.exceptions import ClientError

from holdfast.adapters.storage.base import CompletedUpload
from holdfast.adapters.storage.checksums import base64_text, composite_etag, composite_sha256, md5_digest, sha256_digest
from holdfast.adapters.storage.failures import bytes_changed, error_code, storage_errors
from holdfast.adapters.storage.s3_client import Checksums
from holdfast.errors import DamagedError


class S3Upload:
    """One upload. `part` is thread-safe; call `complete` or `abort` only after all parts have finished.

    With `plain_policy`, an upload that may not be aborted is left to the store. Without `predicts_etag`, only the
    parts are verified: the ETag of the whole object is no MD5 on Google Cloud Storage.
    """

    def __init__(
        self,
        client: Any,
        bucket: str,
        key: str,
        upload_id: str,
        checksums: Checksums,
        *,
        plain_policy: bool = False,
        predicts_etag: bool = True,
    ) -> None:
        self._client = client
        self._harmless_abort_errors = ("NoSuchUpload", "AccessDenied") if plain_policy else ("NoSuchUpload",)
        self._checksums = checksums
        self._target = {"Bucket": bucket, "Key": key, "UploadId": upload_id}
        self._uri = f"s3://{bucket}/{key}"
        self._lock = threading.Lock()
        self._digests: dict[int, bytes] = {}
        self._etags: dict[int, str] = {}
        self._sizes: dict[int, int] = {}
        self._etags_are_md5 = predicts_etag

    def part(self, number: int, data: bytes | bytearray) -> None:
        digest = sha256_digest(data) if self._checksums == "sha256" else md5_digest(data)
        header = "ChecksumSHA256" if self._checksums == "sha256" else "ContentMD5"
        with storage_errors(self._uri):
            response = self._client.upload_part(
                **self._target, PartNumber=number, Body=data, ContentLength=len(data), **{header: base64_text(digest)}
            )
        self._check_part(number, digest, response)
        with self._lock:
            self._digests[number] = digest
            self._etags[number] = response["ETag"]
            self._sizes[number] = len(data)

    def _check_part(self, number: int, digest: bytes, response: dict[str, Any]) -> None:
        if self._checksums == "sha256":
            if response.get("ChecksumSHA256", base64_text(digest)) != base64_text(digest):
                raise bytes_changed(self._uri, f"checksum mismatch in part {number}")
        elif "SSEKMSKeyId" in response or response.get("ServerSideEncryption", "AES256") != "AES256":
            # With KMS encryption the ETag is not an MD5, but the store has still verified Content-MD5.
            with self._lock:
                self._etags_are_md5 = False
        elif response["ETag"].strip('"') != digest.hex():
            raise bytes_changed(self._uri, f"MD5 mismatch in part {number}")

    def complete(self) -> CompletedUpload:
        numbers = sorted(self._digests)
        parts: list[dict[str, Any]] = [{"PartNumber": number, "ETag": self._etags[number]} for number in numbers]
        if self._checksums == "sha256":
            for part in parts:
                part["ChecksumSHA256"] = base64_text(self._digests[part["PartNumber"]])
        with storage_errors(self._uri):
            response = self._complete_once(parts)
        return CompletedUpload(checksum=self._verify_checksum(response, numbers), version_id=version_of(response))

    def _complete_once(self, parts: list[dict[str, Any]]) -> dict[str, Any]:
        """Complete the upload and return the response, or the object's HEAD if the response is insufficient.

        HEAD is needed if the upload is gone (a retry after a lost response) or if the response has no checksum. Some
        stores omit the checksum, and Ceph RADOS Gateway 16 returns an empty ETag.
        """
        try:
            response: dict[str, Any] = self._client.complete_multipart_upload(
                **self._target, MultipartUpload={"Parts": parts}
            )
        except ClientError as error:
            if error_code(error) != "NoSuchUpload":
                raise
            try:
                return self._head()
            except ClientError:
                raise error from None
        checksum = response.get("ChecksumSHA256" if self._checksums == "sha256" else "ETag", "").strip('"')
        return response if checksum else self._head()

    def _head(self) -> dict[str, Any]:
        options = {"ChecksumMode": "ENABLED"} if self._checksums == "sha256" else {}
        response: dict[str, Any] = self._client.head_object(
            Bucket=self._target["Bucket"], Key=self._target["Key"], **options
        )
        return response

    def _verify_checksum(self, response: dict[str, Any], numbers: list[int]) -> str:
        digests = [self._digests[number] for number in numbers]
        if self._checksums == "sha256":
            sent = composite_sha256(digests)
            # Only some S3 responses append the part count to the checksum.
            stored = "sha256:" + str(response.get("ChecksumSHA256", "")).partition("-")[0] + f"-{len(numbers)}"
        else:
            stored = "etag:" + str(response["ETag"]).strip('"')
            sent = composite_etag(digests) if self._etags_are_md5 else stored
            # The ETag of rclone is the MD5 of the whole file, which the parts' digests cannot predict.
            if stored != sent and "-" not in stored and self._read_digests(numbers) == digests:
                sent = stored
        if stored != sent:
            message = f"{self._uri}: checksum mismatch: sent {sent}, but the store has {stored}"
            raise DamagedError("object_checksum_mismatch", message, hint="do not use this object; take a new backup")
        return sent

    def _read_digests(self, numbers: list[int]) -> list[bytes]:
        """Read the object back, and return the MD5 of each part."""
        digests, start = [], 0
        with storage_errors(self._uri):
            for number in numbers:
                end = start + self._sizes[number]
                response = self._client.get_object(
                    Bucket=self._target["Bucket"], Key=self._target["Key"], Range=f"bytes={start}-{end - 1}"
                )
                digests.append(md5_digest(response["Body"].read()))
                start = end
        return digests

    def abort(self) -> None:
        """Abort the upload. No part may be in flight, or S3 might keep that part."""
        with storage_errors(self._uri):
            try:
                self._client.abort_multipart_upload(**self._target)
            except ClientError as error:
                if error_code(error) not in self._harmless_abort_errors:
                    raise


def version_of(response: dict[str, Any]) -> str | None:
    """Return the version id in a response. Unversioned stores omit it or return "null"."""
    version = response.get("VersionId")
    return None if version in (None, "null") else str(version)

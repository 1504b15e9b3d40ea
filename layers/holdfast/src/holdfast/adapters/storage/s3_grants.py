"""Presigned S3 uploads and downloads, for nodes that have none of our credentials.

With each presigned URL, a node gets the proxy setting, the encryption headers and the store's CA (readable only by
root).
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from botocore.exceptions import ClientError
from pydantic import SecretStr

from holdfast.adapters.storage.base import CompletedUpload, SentPart, UrlSettings
from holdfast.adapters.storage.failures import error_code, storage_errors
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.s3_client import Checksums, encryption_parameters, require_encryption
from holdfast.adapters.storage.s3_upload import version_of
from holdfast.errors import DamagedError, PermanentError


class S3Grants:
    """Presigns URLs. `client` must come from storage/s3_client.py, which signs with SigV4 for the bucket's region.

    A part's URL signs only the Host header. The sender may add `Content-MD5`, which S3 verifies, but S3 rejects any
    `x-amz-` header. A checksum algorithm would require such a header on every part, so uploads start without one. AWS
    then stores a CRC64NVME of the whole object, which we do not use.

    Without `encryption`, S3 applies the bucket's default encryption, using the permissions of the role that signed the
    URL. With `encryption`, multipart uploads start with those settings, and a single PUT must send the signed headers,
    which `url_use` returns.
    """

    def __init__(
        self,
        client: Any,
        bucket: str,
        *,
        checksums: Checksums = "sha256",
        encryption: Mapping[str, str] | None = None,
        url_settings: UrlSettings | None = None,
    ) -> None:
        self._client = client
        self._bucket = bucket
        self._reader = S3Bucket(client, bucket, checksums=checksums)
        headers = encryption or {}
        self._encryption = encryption_parameters(headers)
        self._url_settings = replace(
            url_settings or UrlSettings(), put_headers=tuple(f"{name}: {value}" for name, value in headers.items())
        )

    def begin_upload(self, key: str, *, content_type: str) -> str:
        with storage_errors(self._uri(key)):
            response = self._client.create_multipart_upload(
                Bucket=self._bucket, Key=key, ContentType=content_type, **self._encryption
            )
        upload_id = str(response["UploadId"])
        try:
            require_encryption(self._encryption, response, self._uri(key))
        except PermanentError:
            self.abort_upload(key, upload_id)
            raise
        return upload_id

    def part_urls(self, key: str, upload_id: str, count: int, *, expires_s: int) -> list[SecretStr]:
        return [
            self._url("upload_part", key, expires_s, UploadId=upload_id, PartNumber=number)
            for number in range(1, count + 1)
        ]

    def sent_parts(self, key: str, upload_id: str) -> tuple[SentPart, ...]:
        with storage_errors(self._uri(key)):
            pages = self._client.get_paginator("list_parts").paginate(Bucket=self._bucket, Key=key, UploadId=upload_id)
            try:
                parts = [part for page in pages for part in page.get("Parts", ())]
            except ClientError as error:
                if error_code(error) == "NoSuchUpload":
                    raise upload_gone(self._uri(key)) from error
                raise
        return tuple(SentPart(part["PartNumber"], part["Size"], part["ETag"].strip('"')) for part in parts)

    def complete_upload(self, key: str, upload_id: str, parts: Sequence[SentPart]) -> CompletedUpload:
        """Complete the upload and read its checksum with HEAD, so that it matches what later HEAD requests return.

        Other sources are unreliable: Ceph RADOS Gateway 16 returns an empty ETag on completion, and we cannot compute
        the ETag ourselves, because with KMS encryption it is not an MD5.
        """
        part_list = [{"PartNumber": part.number, "ETag": f'"{part.etag}"'} for part in parts]
        size = sum(part.size for part in parts)
        with storage_errors(self._uri(key)):
            try:
                response = self._client.complete_multipart_upload(
                    Bucket=self._bucket, Key=key, UploadId=upload_id, MultipartUpload={"Parts": part_list}
                )
            except ClientError as error:
                if error_code(error) != "NoSuchUpload":
                    raise
                return self._recover_completion(key, size)
        stored = self._reader.head(key)
        if stored.size != size:
            raise DamagedError(
                "object_size_mismatch", f"{self._uri(key)} has {stored.size} bytes, but its parts total {size}"
            )
        return CompletedUpload(checksum=stored.checksum, version_id=version_of(response) or stored.version_id)

    def _recover_completion(self, key: str, size: int) -> CompletedUpload:
        """Handle a missing upload: an earlier completion may have succeeded even though its response was lost."""
        try:
            stored = self._reader.head(key)
        except PermanentError as error:
            if error.code != "object_not_found":
                raise
            raise upload_gone(self._uri(key)) from error
        if stored.size != size:
            raise upload_gone(self._uri(key))
        return CompletedUpload(checksum=stored.checksum, version_id=stored.version_id)

    def abort_upload(self, key: str, upload_id: str) -> None:
        with storage_errors(self._uri(key)):
            try:
                self._client.abort_multipart_upload(Bucket=self._bucket, Key=key, UploadId=upload_id)
            except ClientError as error:
                if error_code(error) != "NoSuchUpload":
                    raise

    def put_url(self, key: str, *, expires_s: int) -> SecretStr:
        return self._url("put_object", key, expires_s, **self._encryption)

    def read_url(self, key: str, *, expires_s: int) -> SecretStr:
        return self._url("get_object", key, expires_s)

    def url_use(self, _key: str, /) -> UrlSettings:
        return self._url_settings

    def _url(self, operation: str, key: str, expires_s: int, **parameters: Any) -> SecretStr:
        with storage_errors(self._uri(key)):
            url = self._client.generate_presigned_url(
                operation, Params={"Bucket": self._bucket, "Key": key, **parameters}, ExpiresIn=expires_s
            )
        return SecretStr(url)

    def _uri(self, key: str) -> str:
        return f"s3://{self._bucket}/{key}"


def upload_gone(where: str) -> PermanentError:
    hint = "Run the backup again. Another run or a lifecycle rule aborted the upload."
    return PermanentError("upload_gone", f"{where}: the multipart upload no longer exists", hint=hint)

"""Compute S3 checksums locally, to verify what the store reports.

For a multipart object, S3 does not hash the content as a whole. It reports the hash of its parts' hashes, followed by
"-<parts>" ("composite", https://docs.aws.amazon.com/AmazonS3/latest/userguide/checking-object-integrity.html).
"""

import base64
import hashlib
from collections.abc import Sequence


def base64_text(digest: bytes) -> str:
    return base64.b64encode(digest).decode("ascii")


def sha256_digest(data: bytes | bytearray) -> bytes:
    return hashlib.sha256(data).digest()


def md5_digest(data: bytes | bytearray) -> bytes:
    """Return the MD5 on which an ETag is based, for stores without SHA-256. It detects corruption, not tampering."""
    return hashlib.md5(data, usedforsecurity=False).digest()


def put_checksum_args(body: bytes, *, sha256: bool) -> dict[str, str]:
    """Return the PUT arguments that make the store verify the body: SHA-256 if supported, else MD5."""
    if sha256:
        return {"ChecksumSHA256": base64_text(sha256_digest(body))}
    return {"ContentMD5": base64_text(md5_digest(body))}


def composite_sha256(part_digests: Sequence[bytes]) -> str:
    """Return the checksum of a multipart object in Holdfast's format, "sha256:<base64>-<parts>"."""
    return f"sha256:{base64_text(sha256_digest(b''.join(part_digests)))}-{len(part_digests)}"


def composite_etag(part_digests: Sequence[bytes]) -> str:
    """Return the ETag of a multipart object that is not encrypted with a KMS key, "etag:<hex>-<parts>"."""
    return f"etag:{md5_digest(b''.join(part_digests)).hex()}-{len(part_digests)}"

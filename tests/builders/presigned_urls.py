"""Uses presigned URLs as a node does, over HTTP or against the in-memory double."""

import os
import ssl
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path
from typing import Any, Literal
from urllib.parse import urlsplit

from pydantic import SecretStr

from builders.s3_server import client_of, new_bucket, unfinished_uploads
from builders.services import Clock
from doubles.memory_grants import MemoryGrants
from doubles.storage_faults import FaultyBucket, FaultyGrants
from holdfast.adapters.storage.base import ObjectReader, SentPart, UploadGrants
from holdfast.adapters.storage.checksums import base64_text, md5_digest
from holdfast.adapters.storage.folder import FolderBucket
from holdfast.adapters.storage.folder_grants import FolderGrants
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.storage.relayed import NodeRequest, RelayedRequests
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.s3_client import Checksums
from holdfast.adapters.storage.s3_grants import S3Grants

MIB = 1024 * 1024
KEY = "prod-1/some backup/snapshot.db.zst"
BODIES = (os.urandom(5 * MIB), b"the rest")

Send = Callable[..., tuple[int, bytes]]


@dataclass(frozen=True)
class PresignedStore:
    """One bucket from two sides: the issuer of presigned URLs, who can also read it, and a client with only a URL.

    `send(url, body, content_md5=...)` uploads and `send(url, None)` downloads. Both return (status, body).
    """

    grants: UploadGrants
    reader: ObjectReader
    send: Send
    unfinished: Callable[[], int]


def upload_parts(store: PresignedStore) -> tuple[str, tuple[SentPart, ...]]:
    """Start an upload, send its parts through presigned URLs, and return its id and parts."""
    upload_id = store.grants.begin_upload(KEY, content_type="application/zstd")
    for url, body in zip(store.grants.part_urls(KEY, upload_id, len(BODIES), expires_s=60), BODIES, strict=True):
        status, _ = store.send(url, body, content_md5=md5_of(body))
        assert status == 200
    return upload_id, store.grants.sent_parts(KEY, upload_id)


def over_http(
    url: SecretStr,
    body: bytes | None,
    *,
    content_md5: str = "",
    ca: str = "",
    headers: Mapping[str, str] | None = None,
) -> tuple[int, bytes]:
    """Send a request as `curl -T` does with Content-MD5 and no Content-Type, without botocore's extra headers.

    `ca` is the PEM CA certificate for an https URL.
    """
    parts = urlsplit(url.get_secret_value())
    assert parts.hostname
    if parts.scheme == "https":
        tls_context = ssl.create_default_context(cadata=ca)
        connection: HTTPConnection = HTTPSConnection(parts.hostname, parts.port, timeout=20, context=tls_context)
    else:
        connection = HTTPConnection(parts.hostname, parts.port, timeout=20)
    request_headers = {**(headers or {}), **({"Content-MD5": content_md5} if content_md5 else {})}
    try:
        connection.request("GET" if body is None else "PUT", f"{parts.path}?{parts.query}", body, request_headers)
        response = connection.getresponse()
        return response.status, response.read()
    finally:
        connection.close()


def md5_of(data: bytes) -> str:
    return base64_text(md5_digest(data))


def in_memory(*, clock: Clock | None = None, faulty: bool = False) -> PresignedStore:
    clock = clock or Clock()
    bucket = MemoryBucket(clock=clock)
    memory = MemoryGrants(bucket, clock=clock)
    grants: UploadGrants = FaultyGrants(FaultyBucket(bucket, []), memory) if faulty else memory

    def send(url: SecretStr, body: bytes | None, *, content_md5: str = "") -> tuple[int, bytes]:
        method: Literal["GET", "PUT"] = "GET" if body is None else "PUT"
        response = memory.receive(url, body, method=method, content_md5=content_md5)
        return response.status, response.body

    return PresignedStore(grants, bucket, send, lambda: len(bucket.unfinished))


def relayed(root: Path, url: SecretStr, body: bytes | None, *, content_md5: str = "") -> tuple[int, bytes]:
    """Send a request as the relay does for a node."""
    request = NodeRequest(url.get_secret_value(), None if body is None else iter([body]), len(body or b""), content_md5)
    with RelayedRequests(root).answer(request) as response:
        return response.status, b"".join(response.body)


def in_folder(root: Path) -> PresignedStore:
    def unfinished() -> int:
        return len(list(root.glob(".holdfast-uploads/snapshots/*")))

    grants, bucket = FolderGrants(root, "snapshots"), FolderBucket(root, "snapshots")
    return PresignedStore(grants, bucket, partial(relayed, root), unfinished)


def over_s3(url: str, *, versioned: bool = False, checksums: Checksums = "sha256") -> PresignedStore:
    client = client_of(url, checksums=checksums)
    return over_client(client, new_bucket(client, versioned=versioned), checksums=checksums)


def over_client(client: Any, bucket: str, *, checksums: Checksums, send: Send = over_http) -> PresignedStore:
    grants = S3Grants(client, bucket, checksums=checksums)
    return PresignedStore(
        grants, S3Bucket(client, bucket, checksums=checksums), send, lambda: len(unfinished_uploads(client, bucket))
    )

"""An in-process S3 server, and clients for it with short retries."""

import sys
import uuid
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config
from moto.core.models import DEFAULT_ACCOUNT_ID
from moto.s3.models import s3_backends
from moto.server import ThreadedMotoServer

from holdfast.adapters.storage.s3_client import Checksums, s3_config
from holdfast.models.storage import StorageSpec

# Shared by all tests because it caches the S3 model, which takes far longer to load than a client to create.
SESSION = boto3.Session(aws_access_key_id="test", aws_secret_access_key="test", region_name="us-east-1")


@contextmanager
def s3_server() -> Iterator[str]:
    """Yield the URL of a moto server. It accepts any checksum, so tests/interop uses LocalStack to check them."""
    sys.audit("tests.not_quick")  # see quick_run.py
    server = ThreadedMotoServer(ip_address="127.0.0.1", port=0, verbose=False)
    server.start()
    try:
        host, port = server.get_host_and_port()
        yield f"http://{host}:{port}"
    finally:
        server.stop()


def client_of(
    url: str,
    *,
    checksums: Checksums = "sha256",
    attempts: int = 3,
    session: boto3.Session = SESSION,
    ca_file: Path | None = None,
) -> Any:
    """Return a client. `ca_file` is the CA for an https `url`, or None for the system's trust store."""
    short_retries = Config(
        retries={"mode": "standard", "total_max_attempts": attempts}, read_timeout=5, connect_timeout=2
    )
    config = s3_config(StorageSpec(checksums=checksums, addressing="path")).merge(short_retries)
    return session.client("s3", endpoint_url=url, config=config, verify=str(ca_file) if ca_file else None)


def new_bucket(client: Any, *, versioned: bool = False, locks: bool = False) -> str:
    """Create a bucket and return its name. Object Lock (`locks`) implies versioning."""
    name = f"test-{uuid.uuid4().hex[:12]}"
    client.create_bucket(Bucket=name, **({"ObjectLockEnabledForBucket": True} if locks else {}))
    if versioned:
        client.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    return name


# Matches the error for a locked object: "AccessDenied" from S3, LocalStack and Ceph, "WORM protected" from MinIO.
LOCKED_ERROR = "AccessDenied|WORM protected"


def put_directly(bucket: str, keys: Iterable[str]) -> None:
    """Put empty objects directly into the in-process server, bypassing HTTP so that thousands are fast."""
    (store,) = s3_backends[DEFAULT_ACCOUNT_ID].values()
    for key in keys:
        store.put_object(bucket, key, b"")


def unfinished_uploads(client: Any, bucket: str) -> list[str]:
    """Return the keys of unfinished uploads.

    Without a prefix, MinIO lists the uploads of all buckets, so each key is confirmed by a second listing.
    """

    def keys(**prefix: str) -> list[str]:
        return [each["Key"] for each in client.list_multipart_uploads(Bucket=bucket, **prefix).get("Uploads", ())]

    return [found for key in sorted(set(keys())) for found in keys(Prefix=key) if found == key]

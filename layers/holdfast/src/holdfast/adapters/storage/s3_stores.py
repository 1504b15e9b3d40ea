"""Create the adapters for the two buckets of a `StorageSpec`. All stores are opened here."""

import hashlib
import threading
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from holdfast.adapters.aws import AwsSession, client_config
from holdfast.adapters.storage.base import ObjectLocks, UrlSettings
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.s3_client import s3_client
from holdfast.adapters.storage.s3_grants import S3Grants
from holdfast.adapters.storage.s3_locks import NoLocks, S3Locks
from holdfast.adapters.storage.s3_sessions import access_key_session, assumed_session
from holdfast.models.own_snapshots import OwnSnapshotsSpec
from holdfast.models.storage import BucketKind, RoleSpec, StorageSpec, StoreAddress, StoreKeys

_write_lock = threading.Lock()


@dataclass(frozen=True)
class OpenStore:
    """All adapters for one bucket. `folder` prefixes every key and has no trailing slash."""

    bucket: S3Bucket
    grants: S3Grants
    locks: ObjectLocks
    folder: str


class S3Stores:
    """A thread-safe cache of open stores and their connections.

    `keys` reads access keys from a secret. `endpoint_url` overrides the AWS endpoint.
    """

    def __init__(
        self, session: AwsSession, keys: Callable[[str], StoreKeys], *, endpoint_url: str | None = None
    ) -> None:
        self._session = session
        self._keys = keys
        self._endpoint_url = endpoint_url
        self._lock = threading.Lock()
        self._cache: dict[tuple[StorageSpec, BucketKind, str], OpenStore] = {}

    def open(self, spec: StorageSpec, bucket_kind: BucketKind, default_bucket: str) -> OpenStore:
        """Open a store without making a request. If the spec names no bucket, the stack's `default_bucket` is used."""
        with self._lock:
            store = self._cache.get((spec, bucket_kind, default_bucket))
            if store is None:
                store = self._create(spec, bucket_kind, spec.bucket_of(bucket_kind) or default_bucket)
                self._cache[spec, bucket_kind, default_bucket] = store
            return store

    def _create(self, spec: StorageSpec, bucket_kind: BucketKind, bucket: str) -> OpenStore:
        client = self.client(spec, bucket_kind)
        headers = spec.encryption.headers(bucket_kind)
        plain_policy = spec.credentials_of(bucket_kind) is not None
        return OpenStore(
            bucket=S3Bucket(
                client,
                bucket,
                checksums=spec.checksums,
                conditional_puts=spec.conditional_puts,
                encryption=headers,
                plain_policy=plain_policy,
            ),
            grants=S3Grants(
                client,
                bucket,
                checksums=spec.checksums,
                encryption=headers,
                url_settings=UrlSettings(ca=spec.ca or "", proxy=spec.proxy or ""),
            ),
            locks=S3Locks(client, bucket, plain_policy=plain_policy) if spec.object_lock else NoLocks(bucket),
            folder=spec.folder_of(bucket_kind),
        )

    def open_unmanaged(self, spec: OwnSnapshotsSpec) -> S3Bucket:
        """Open a bucket that Holdfast does not manage."""
        client = self._create_client(spec, self._session_as(spec.role, spec.credentials))
        return S3Bucket(client, spec.bucket, checksums=spec.checksums)

    def _session_of(self, spec: StorageSpec, bucket_kind: BucketKind) -> AwsSession:
        return self._session_as(spec.role_of(bucket_kind), spec.credentials_of(bucket_kind))

    def _session_as(self, role: RoleSpec | None, secret: str | None) -> AwsSession:
        """Choose the identity for a store: its role, its access keys, or else the installation's credentials.

        A self-hosted store never receives the installation's credentials, because its spec must set a role or keys.
        """
        if role is not None:
            return assumed_session(self._session, role, endpoint_url=self._endpoint_url)
        return access_key_session(self._session, lambda: self._keys(secret)) if secret else self._session

    def kms_client(self, spec: StorageSpec, bucket_kind: BucketKind) -> Any:
        """Return a KMS client with the identity that writes to the bucket."""
        config = client_config(attempts=3)
        session = self._session_of(spec, bucket_kind)
        return session.client("kms", region_name=spec.region, endpoint_url=self._endpoint_url, config=config)

    def client(self, spec: StorageSpec, bucket_kind: BucketKind) -> Any:
        """Return a new, uncached S3 client, for checking the store."""
        return self._create_client(spec, self._session_of(spec, bucket_kind))

    def _create_client(self, spec: StoreAddress, session: AwsSession) -> Any:
        return s3_client(
            session,
            spec,
            endpoint_url=self._endpoint_url,
            ca_file=ca_file(spec.ca) if spec.ca else None,
        )


@cache
def _ca_directory() -> TemporaryDirectory[str]:
    """Return a private directory, which is removed when the process exits."""
    return TemporaryDirectory(prefix="holdfast-ca-")


def ca_file(pem: str) -> str:
    """Write `pem` to a content-addressed file and return its path, since botocore accepts a CA only as a file.

    botocore rereads the file for every connection, so it is kept until the process exits.
    """
    with _write_lock:
        path = Path(_ca_directory().name) / f"{hashlib.sha256(pem.encode()).hexdigest()[:16]}.pem"
        if not path.exists():
            temporary = path.with_suffix(".new")
            temporary.touch(mode=0o600)
            temporary.write_text(pem, encoding="ascii")
            temporary.replace(path)
        return str(path)

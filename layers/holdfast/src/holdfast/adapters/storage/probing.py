"""The contract for checking a store before backups rely on it.

A probe writes objects under `<cluster>/check/` and always tries to remove them. Store errors and denied checks are
recorded in the facts, not raised.

`cluster check` reads the bucket's configuration. Then it writes, uploads, reads and deletes test objects below
`<cluster>/check/`, through the adapters that backups use. It uses the storage's role or access keys, or else your own
permissions. It only reads a stack's own buckets.
"""

from typing import Protocol

from holdfast.models.storage import BucketKind, StorageSpec
from holdfast.models.store import StoreFacts


class StoreProbe(Protocol):
    def inspect(self, cluster_id: str, spec: StorageSpec, bucket_kind: BucketKind, check_id: str) -> StoreFacts:
        """Check one bucket. `check_id` keeps concurrent checks apart."""


class MemoryProbe:
    """An in-memory StoreProbe. It reports a healthy store unless the test changes `facts`."""

    def __init__(self) -> None:
        self.facts: dict[BucketKind, StoreFacts] = {
            bucket_kind: healthy_facts(bucket_kind) for bucket_kind in ("snapshots", "secrets")
        }
        self.calls: list[tuple[str, StorageSpec, BucketKind]] = []

    def inspect(self, cluster_id: str, spec: StorageSpec, bucket_kind: BucketKind, check_id: str) -> StoreFacts:  # noqa: ARG002
        self.calls.append((cluster_id, spec, bucket_kind))
        return self.facts[bucket_kind]


def healthy_facts(bucket_kind: BucketKind) -> StoreFacts:
    return StoreFacts(
        bucket_kind=bucket_kind,
        bucket=bucket_kind,
        region="eu-central-1",
        bucket_region="eu-central-1",
        clock_off_s=0.0,
        tried=True,
        checksums="on",
        conditions="honoured",
        versioning="on",
        object_lock="on",
        encryption="aws:kms",
        key_state="Enabled",
        public_blocked="on",
    )

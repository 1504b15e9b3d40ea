"""Check that no two clusters use overlapping storage locations.

One cluster's prefix (`FOLDER/ID/`) cannot contain another's. Holdfast cannot detect this if the clusters reach the
store under different host names.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from itertools import pairwise

from holdfast.models.cluster import ClusterSpec
from holdfast.models.storage import BucketKind, StorageSpec


@dataclass(frozen=True, order=True)
class StorageLocation:
    """The store, bucket and key prefix of a cluster's snapshots or secrets."""

    endpoint: str
    bucket: str
    prefix: str

    def overlaps(self, other: "StorageLocation") -> bool:
        """Return whether either prefix contains the other."""
        if (self.endpoint, self.bucket) != (other.endpoint, other.bucket):
            return False
        return self.prefix.startswith(other.prefix) or other.prefix.startswith(self.prefix)


def storage_locations(spec: ClusterSpec) -> tuple[StorageLocation, ...]:
    """Return the locations of a cluster's snapshots and secrets.

    The installation's default buckets are represented by the names "snapshots" and "secrets".
    """
    storage = spec.storage or StorageSpec()
    bucket_kinds: tuple[BucketKind, ...] = ("snapshots", "secrets")

    def location(bucket_kind: BucketKind) -> StorageLocation:
        prefix = f"{storage.folder_of(bucket_kind)}/{spec.id}/".lstrip("/")
        return StorageLocation(storage.endpoint or "", storage.bucket_of(bucket_kind) or bucket_kind, prefix)

    return tuple(map(location, bucket_kinds))


def overlapping_cluster(spec: ClusterSpec, others: Iterable[ClusterSpec]) -> ClusterSpec | None:
    """Return another cluster with overlapping storage. Either cluster could list or remove the other's objects."""
    locations = storage_locations(spec)
    for other in others:
        if other.id != spec.id and any(
            mine.overlaps(theirs) for mine in locations for theirs in storage_locations(other)
        ):
            return other
    return None


def overlap_candidates(specs: Iterable[ClusterSpec]) -> set[str]:
    """Return some of the clusters whose storage overlaps another's; none only if there is no overlap."""
    # In sorted order, a prefix comes right before the locations that it contains.
    ordered = sorted({(location, spec.id) for spec in specs for location in storage_locations(spec)})
    return {
        name for (one, first), (other, second) in pairwise(ordered) if one.overlaps(other) for name in (first, second)
    }

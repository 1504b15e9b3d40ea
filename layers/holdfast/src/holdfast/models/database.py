"""Facts read from a snapshot file. Sizes are in bytes, and revisions are etcd revisions."""

from pydantic import Field

from holdfast.models.base import Sha256Hex, StoredModel
from holdfast.models.etcd import HashKV

# Resources that exist in every cluster and that no controller recreates. Do not reorder them: an entry's position
# determines its bit in a stored digest (see `resources_digest`). A new entry needs a new bit.
ESSENTIAL = (
    "secrets",
    "configmaps",
    "namespaces",
    "serviceaccounts",
    "services/specs",
    "clusterroles",
    "clusterrolebindings",
    "apiextensions.k8s.io/customresourcedefinitions",
)


class ResourceCount(StoredModel):
    """The number of live keys of one Kubernetes resource, and the total size of their current values."""

    count: int
    bytes: int


class DatabaseHead(StoredModel):
    """Metadata from a few pages of the database, read before a backup is sealed."""

    page_size: int
    high_water_pages: int
    txid: int
    revision: int
    compact_revision: int  # the last finished compaction; -1 if none
    consistent_index: int = 0  # the last applied raft index; 0 if not recorded
    members: tuple[str, ...] = ()  # the non-empty names in the bbolt bucket `members`, sorted
    cluster_version: str = ""  # "" if not recorded

    @property
    def is_inexact(self) -> bool:
        """Whether `snapshot salvage --best-effort` pieced it together.

        bbolt's own files start at transaction 1. The first commit removes this mark, so a restored cluster has none.
        """
        return self.txid == 0


class SqliteDatabase(StoredModel):
    """The revisions in the SQLite database of a K3s server."""

    revision: int
    compact_revision: int  # 0 if it was never compacted


class DatabaseSummary(StoredModel):
    """The result of scanning every page of the database."""

    sha256: Sha256Hex  # of the database; the snapshot's trailer has the same hash
    size: int  # of the whole file with the trailer
    head: DatabaseHead
    records: int  # the number of records, including old revisions
    live_keys: int  # the keys that exist at `head.revision`
    prefixes: tuple[str, ...]
    resources: dict[str, ResourceCount]  # keys under the Kubernetes prefix, by "group/resource" or "resource"
    other_keys: int  # keys without a known prefix
    leases: int
    encryption_keys: tuple[str, ...]  # "provider:version:name", as encrypted values are labelled; never key material
    # Those that only aggregated API servers use. Such a server's keys are in a Secret, and in no file on the nodes.
    aggregated_keys: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    # The HashKV that a live member returns at `head.revision`, assuming that the last scheduled compaction has been
    # applied. None only if a compaction was in progress and there are no live keys.
    hash_kv: HashKV | None
    # CRC-32C over the name of the bbolt bucket `key`, followed by the records of the live keys.
    # restore/execution/rules/restored_hash.py uses it to predict the HashKV after a revision bump. None in
    # reports from older releases, or if a compaction removed the last record.
    living_crc: int | None = None
    # The UID of the namespace kube-system. "" in reports from older releases, or if it is missing or encrypted.
    cluster_uid: str = Field(default="", exclude_if=lambda value: not value)
    # The fingerprints of the certificate authority that the cluster publishes. Empty in reports up to 0.7.0.
    authorities: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    # The namespace kube-system is under no prefix. False in reports from releases up to 0.5.0.
    lacks_kube_system: bool = Field(default=False, exclude_if=lambda value: not value)
    # Names by folder (formats/kubernetes/landmarks.py). Empty in reports from releases up to 0.5.0.
    landmarks: dict[str, tuple[str, ...]] = Field(default_factory=dict, exclude_if=lambda value: not value)
    # The workers' addresses by name. None if the Nodes could not be read, and in reports from releases up to 0.8.0.
    workers: dict[str, str] | None = Field(default=None, exclude_if=lambda value: value is None)
    # The next two are None in reports from releases up to 0.3.0.
    alarms: int | None = None  # the number of active alarms, which a restore brings back
    live_bytes: int | None = None  # the size of the live keys and their values

"""A stored backup: its snapshot object, manifest and verification report. Sizes are in bytes."""

from typing import Literal

from pydantic import Field

from holdfast.models.base import BackupId, ClusterId, Model, RunId, Sha256Hex, StoredModel, Utc
from holdfast.models.continuous import RecoveryPoint
from holdfast.models.database import DatabaseHead, DatabaseSummary, SqliteDatabase
from holdfast.models.listing import ApiListing
from holdfast.models.node import Certificate
from holdfast.models.salvage import SalvageReport
from holdfast.models.signature import SignatureState

Kind = Literal["recurring", "manual"]
TransportKind = Literal["etcd", "ssh", "ssm", "kubernetes", "api"]
Compression = Literal["zstd", "gzip"]
State = Literal["unsealed", "sealed", "verified", "damaged"]
DoubtCode = Literal[
    "damaged",
    "not_verified",
    "data_loss",
    "future_dated",
    "failed_drill",
    "missing_kinds",
    "missing_bundle",
    "unknown",
    "shrunk",
    "undone",
    "stale",
    "inexact",
    "uncommitted",
    "no_cluster",
    "foreign",
    "outvoted",
    "disputed",
]
# The evidence that a member's data is corrupt: a majority had other data, or members did and no majority decided.
Contradiction = Literal["", "outvoted", "disputed"]
DamageFinder = Literal["verification", "drill", "download", "restore", "check"]
# The start of a manifest's warning about a node whose upload failed. Older manifests have no other record of it.
NO_BUNDLE = "no secrets bundle for "


class SnapshotObject(StoredModel):
    """The uploaded `snapshot.db.zst`, or `snapshot.db.gz` from a node without zstd."""

    key: str
    size: int  # of the compressed object
    object_sha256: Sha256Hex  # of the compressed object
    raw_size: int  # uncompressed, including the trailer
    sha256: Sha256Hex  # of the database without its trailer (the last 32 bytes, where etcd stores this same hash)
    # The checksum that the store must report, as "<algorithm>:<value>". "sha256:…-7" is S3's composite over seven
    # parts; "etag:…" is the fallback for stores without SHA-256.
    checksum: str
    compression: Compression = "zstd"
    version_id: str | None = None
    started_at: Utc
    finished_at: Utc
    # Set if the database is an SQLite file, not etcd's. It has the same trailer, and is converted when it is read.
    sqlite: SqliteDatabase | None = Field(default=None, exclude_if=lambda value: value is None)
    # It came through a data folder's SSH connection, and was never a file on the node.
    streamed: bool = Field(default=False, exclude_if=lambda value: not value)


class SnapshotSource(StoredModel):
    """The member and node that a snapshot came from."""

    driver: str
    transport: TransportKind
    etcd_cluster_id: str
    etcd_version: str
    endpoint: str
    member_id: str
    member_name: str
    node: str = ""
    reason: str
    # The distribution's version; "" if the nodes did not report it or it was changing.
    platform_version: str = ""
    # The name of an adopted snapshot, which the cluster took and Holdfast imported; "" if Holdfast took the snapshot.
    own_snapshot: str = ""
    # What an earlier comparison had found against the member.
    contradiction: Contradiction = Field(default="", exclude_if=lambda value: not value)


class SecretsBundle(StoredModel):
    """A tar archive in the secrets bucket, with the files that a node needs for a restore besides the database."""

    node: str
    key: str
    size: int  # of the compressed object
    object_sha256: Sha256Hex  # of the compressed object
    compression: Compression
    files: int
    certificates: tuple[Certificate, ...] = ()
    # "provider:name" from the encryption-at-rest configuration; never key material.
    encryption_keys: tuple[str, ...] = ()
    lists_all_keys: bool = False  # older releases omitted unusual names from `encryption_keys`
    # Its files are known to have the settings in the node's survey, so their edits can be planned.
    is_as_surveyed: bool = Field(default=False, exclude_if=lambda value: not value)
    # An import created its certificate authority, because the cluster's own is lost.
    has_new_keys: bool = Field(default=False, exclude_if=lambda value: not value)


class MergeOrigin(StoredModel):
    """How a backup was merged from the continuous log. `allowed` has the codes of the checks that were overridden."""

    point: RecoveryPoint
    allowed: tuple[str, ...] = ()


class ClusterWarning(StoredModel):
    """A warning about the cluster, which `status` repeats as long as its backup is the newest."""

    code: str
    text: str
    hint: str = ""
    escalation: int = Field(default=0, exclude_if=lambda value: not value)  # see `Finding`


class Manifest(StoredModel):
    """`manifest.json`, without which a backup does not exist. It is written after the data, and never overwritten."""

    schema_version: Literal[1] = 1
    cluster_id: ClusterId
    backup_id: BackupId
    run_id: RunId
    kind: Kind
    sealed_at: Utc
    holdfast_version: str
    source: SnapshotSource
    snapshot: SnapshotObject
    database: DatabaseHead
    bundles: tuple[SecretsBundle, ...] = ()
    warnings: tuple[str, ...] = ()
    # Hash of the file that describes the nodes' layout: the run's `plan.json`, or `emergency.json` for an emergency
    # backup. None in manifests from older releases.
    plan_sha256: Sha256Hex | None = None
    # The backup was forced while the cluster may have been changing. Its database and files may be inconsistent, so it
    # is never verified.
    possibly_dirty: bool = False
    # Set if the objects were listed through the Kubernetes API. `source.endpoint` is then the API server, and
    # `source.etcd_version` the release whose format the snapshot has.
    listing: ApiListing | None = Field(default=None, exclude_if=lambda value: value is None)
    # Set if the backup was merged from the continuous log. Its `bundles` then belong to another backup.
    merge: MergeOrigin | None = Field(default=None, exclude_if=lambda value: value is None)
    name: str = Field(default="", exclude_if=lambda value: not value)  # see backup_name.py
    # The snapshot is a file from a user's disk, whose name is `source.own_snapshot`.
    imported: bool = Field(default=False, exclude_if=lambda value: not value)
    # A restore or a replacement took it before changing the cluster. Releases up to 0.3.0 did not record this.
    emergency: bool = Field(default=False, exclude_if=lambda value: not value)
    failed_bundle_nodes: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    cluster_warnings: tuple[ClusterWarning, ...] = Field(default=(), exclude_if=lambda value: not value)
    # Set if the snapshot was rebuilt from a stopped member's write-ahead log.
    salvage: SalvageReport | None = Field(default=None, exclude_if=lambda value: value is None)
    # Why streaming failed, so that the node saved the snapshot to its disk.
    not_streamed: str = Field(default="", exclude_if=lambda value: not value)

    @property
    def has_new_keys(self) -> bool:
        """Whether it was imported with newly created keys instead of the cluster's own."""
        return any(each.has_new_keys for each in self.bundles)

    @property
    def nodes_without_bundle(self) -> tuple[str, ...]:
        """The nodes that failed to upload their secrets bundle. Earlier releases recorded them only in `warnings`."""
        failures = (each.removeprefix(NO_BUNDLE) for each in self.warnings if each.startswith(NO_BUNDLE))
        warned_of = (each.partition(": ")[0] for each in failures)
        # A run that continued across an update of Holdfast may have recorded some nodes in each way.
        return tuple(dict.fromkeys((*warned_of, *self.failed_bundle_nodes)))


class DamageReport(StoredModel):
    """`damaged.json`: the damage that was found in a backup's objects.

    A damaged backup never counts as usable. An empty `damaged.json` means that the report was withdrawn.
    """

    schema_version: Literal[1] = 1
    cluster_id: ClusterId
    backup_id: BackupId
    found_at: Utc
    code: str
    message: str
    # The version of Holdfast's snapshot reader that found the damage. Version 1 had a false positive: it rejected the
    # empty record that a revision bump leaves in the database.
    rules: int = 1
    found_by: DamageFinder = "verification"
    confirmed: bool = True  # False until a verification has found the damage too

    @property
    def is_doubtful(self) -> bool:
        """Whether the report may be a false positive, which only another verification can settle."""
        return not self.confirmed or (self.rules == 1 and self.code == "snapshot_record_invalid")


class VerificationReport(StoredModel):
    """`verified.json`: the result of reading the whole object back. Its presence marks the backup as verified."""

    schema_version: Literal[1] = 1
    cluster_id: ClusterId
    backup_id: BackupId
    verified_at: Utc
    manifest_sha256: Sha256Hex
    seconds: float
    database: DatabaseSummary
    signature: SignatureState = "unchecked"  # the manifest's signature state at verification time
    taken_back: DamageReport | None = None  # a damage report that this verification withdrew
    # The resources in the manifest's `listing.gaps`.
    unlisted: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    # The manifest's, which the freshness check has no permission to read, and those about the database's content.
    cluster_warnings: tuple[ClusterWarning, ...] = Field(default=(), exclude_if=lambda value: not value)
    # The previous backup, if it has other writes at the same revisions, or a manual restore may have dropped some.
    diverged_from: str = Field(default="", exclude_if=lambda value: not value)


class Acceptance(StoredModel):
    """`accepted.json`: an operator has confirmed that a suspicious backup shows what was intended."""

    cluster_id: ClusterId
    backup_id: BackupId
    accepted_by: str
    accepted_at: Utc
    fell_from: int = Field(default=0, exclude_if=lambda value: not value)  # the lasting keys before an accepted fall


class Hold(StoredModel):
    """`held.json`. Its content is informational: the hold applies as long as the file or its marker exists."""

    held_by: str = ""
    held_at: Utc | None = None
    reason: str = ""


class MemberDoubt(StoredModel):
    """A member whose data differed from others' at `revision`. `member` is its node's name, or its endpoint."""

    member: str
    member_id: str
    contradiction: Contradiction
    revision: int


class MemberDoubts(StoredModel):
    """`members.json`: the members that differ since this backup was compared. The file is emptied once none does."""

    members: tuple[MemberDoubt, ...]


class Doubt(Model):
    """A reason not to rely on a backup. `text` continues a sentence that starts with the backup's id."""

    code: DoubtCode
    text: str


class BackupEntry(Model):
    """One row of a listing, built from LIST calls alone."""

    cluster_id: ClusterId
    backup_id: BackupId
    kind: Kind
    taken_at: Utc
    size: int  # of the compressed object; 0 when it is missing
    state: State
    raw_size: int = 0  # of the database with its trailer; 0 until the backup is sealed
    live_keys: int = 0  # counted during verification; 0 until then
    # A six-digit hex digest of the resource types that have keys; "" until verification. See `resources_digest` in
    # catalogue/rules/suspicion.py.
    resources: str = ""
    held: bool = False  # retention does not remove it
    accepted: bool = False  # its content suggested data loss, but an operator confirmed that the loss was intended
    possibly_dirty: bool = False
    incomplete: bool = Field(default=False, exclude_if=lambda value: not value)  # it could not list every kind
    gaps_digest: str = Field(default="", exclude=True)  # equal for incomplete backups that lack the same kinds
    bundle_gaps: str = Field(default="", exclude=True)  # a digest of the nodes whose secrets bundle it lacks, if any
    has_warnings: bool = Field(default=False, exclude=True)  # its verification report has `cluster_warnings`
    identity: str = Field(default="", exclude=True)  # a digest of the UID of kube-system, if it is known
    revision: int = Field(default=0, exclude=True)  # the datastore's revision; 0 if it is unknown
    failed_drill: str = ""  # its last conclusive drill, if that drill failed; set only by `with_failed_drills`
    follows_passed_drill: bool = Field(default=False, exclude=True)  # it failed its drill, but an earlier backup passed
    undone: bool = Field(default=False, exclude=True)  # the cluster was later restored from an earlier backup
    doubts: tuple[Doubt, ...] = Field(default=(), exclude_if=lambda value: not value)  # set only in a `Listing`
    name: str = Field(default="", exclude_if=lambda value: not value)
    imported_at: Utc | None = Field(default=None, exclude_if=lambda value: value is None)
    restored: bool = Field(default=False, exclude=True)  # imported or provisional, and the cluster descends from it
    uploaded_at: Utc | None = Field(default=None, exclude=True)  # only if a wrong clock dated it after later ones
    # The keys that do not expire by themselves. None until verification, and in entries from releases up to 0.3.0.
    lasting_keys: int | None = Field(default=None, exclude=True)
    fell_from: int = Field(default=0, exclude=True)  # if it was accepted after a fall: the lasting keys before that
    # The backup that the next restore brought back, unless that restore undid this one.
    next_restore: str = Field(default="", exclude=True)
    emergency: bool = Field(default=False, exclude_if=lambda value: not value)
    # Why the cluster may never have had this state. Once it is restored, the cluster has had it.
    provisional: Literal["", "inexact", "uncommitted"] = Field(default="", exclude=True)
    diverged_from: str = Field(default="", exclude=True)  # as in its verification report
    lacks_cluster: bool = Field(default=False, exclude=True)  # it has no namespace kube-system
    without_quorum: bool = Field(default=False, exclude=True)  # the members had no leader then, or disagreed
    has_new_keys: bool = Field(default=False, exclude=True)  # an import whose bundles lack the cluster's own keys
    is_foreign: bool = Field(default=False, exclude=True)  # another data folder than the present owner took it
    contradiction: Contradiction = Field(default="", exclude=True)  # of the member that it was taken from
    has_member_doubts: bool = Field(default=False, exclude=True)  # its `members.json` names members that differ
    has_damaged_bundle: bool = Field(default=False, exclude=True)

    @property
    def may_lag(self) -> bool:
        """Whether it was taken from any member that was left, which may have been behind the others."""
        return self.emergency or self.without_quorum

    @property
    def is_witness(self) -> bool:
        """Whether it shows what the cluster held. An imported file may be from anywhere, until it is restored."""
        return not self.is_foreign and (self.imported_at is None or self.restored)

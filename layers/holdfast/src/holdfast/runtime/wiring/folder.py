"""Wire the adapters of a data folder into `Services`. The transports and a cluster's own S3 store are those of AWS."""

from __future__ import annotations

import threading
from dataclasses import dataclass
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any, NoReturn, Protocol

from holdfast.errors import InvalidInputError, RefusedError, none_on
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring.services import AwsServices

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePrivateKey

    from holdfast.adapters.aws import AwsSession
    from holdfast.adapters.credentials.base import DataKeys
    from holdfast.adapters.credentials.folder import FolderCredentials
    from holdfast.adapters.credentials.writer import SecretWriter
    from holdfast.adapters.executions.base import Executions, Function
    from holdfast.adapters.executions.runner import Runner
    from holdfast.adapters.identity.base import Identity
    from holdfast.adapters.notify.outbox import Outbox
    from holdfast.adapters.schedules.attendance import Attendance
    from holdfast.adapters.schedules.sqlite import SqliteSchedules
    from holdfast.adapters.signing.base import Signing, SigningKey
    from holdfast.adapters.signing.trusted_file import TrustedKeysFile
    from holdfast.adapters.sqlite import Database
    from holdfast.adapters.state.base import AccessFile, Captures, ClusterRegistry, FreshnessNotes, Leases
    from holdfast.adapters.state.folder_identity import FolderIdentity
    from holdfast.adapters.state.sqlite import SqliteRuns
    from holdfast.adapters.storage.base import Bucket, ObjectLocks, ObjectReader, UploadGrants
    from holdfast.adapters.storage.encrypted import Keyring
    from holdfast.adapters.storage.folder_grants import BundleGrants
    from holdfast.adapters.storage.probing import StoreProbe
    from holdfast.adapters.storage.routing import RoutedBucket, SpecCache, StorageLocation
    from holdfast.adapters.storage.s3_stores import S3Stores
    from holdfast.adapters.transports.base import Transport
    from holdfast.adapters.transports.relay import Relay
    from holdfast.adapters.transports.ssh.pool import ConnectionPool
    from holdfast.catalogue.store_owner import StoreOwner
    from holdfast.models.cluster import ClusterSpec, NodeTransport, SshTransport
    from holdfast.models.own_snapshots import OwnSnapshotsSpec
    from holdfast.models.storage import BucketKind, Buckets, StorageSpec, StoreKeys
    from holdfast.models.store import StoreFacts

    class _FolderKeyring(Keyring, Protocol):
        path: Path

        @property
        def is_encrypting(self) -> bool: ...

        def store(self, bucket: Bucket, cluster_id: str) -> None: ...


# Notifications go to the receivers in these secrets, if they exist.
WEBHOOK_SECRET, SLACK_SECRET = "holdfast-notify/webhook", "holdfast-notify/slack"
# Set by an approval or a requested backup, until the encrypted copy has checked who owns it.
USER_RUN_NOTE = "copy may take over"
# Set from a recovery until the folder has taken the encrypted copy over.
RECOVERED_NOTE = "copy recovered"
# The ids of the clusters whose files the user has applied since their recovery, separated by spaces.
_APPLIED_NOTE = "applied since recovery"
# Longer than the minute between two captures.
_SSH_IDLE_S = 90
_MACHINES = {
    "state_machine_arn": "backup",
    "fleet_machine_arn": "fleet",
    "restore_machine_arn": "restore",
    "drill_machine_arn": "drill",
}


def needs_aws(subject: str, hint: str = "") -> RefusedError:
    """Return the refusal of whatever a data folder cannot do."""
    return RefusedError(
        "needs_aws",
        f"{subject} needs an installation on AWS, but a data folder is in use",
        hint=hint or "To use an installation on AWS, omit --data, unset HOLDFAST_DATA, or pass its --context.",
    )


def _ssm_refusal() -> RefusedError:
    return needs_aws("the transport ssm", "Use SSH: holdfast cluster init ID --ssh HOST...")


@dataclass(frozen=True)
class FolderParts:
    """What the adapters of a data folder are made from.

    `write` replaces a file in the folder atomically. `function` takes the name of a function and its timeout. `report`
    gets lines for the user. `copy_replacement` returns a refusal if another folder has taken the encrypted copy over.
    """

    root: Path
    database: Database
    runner: Runner
    write: Callable[[Path, bytes], None]
    signing_key: Callable[[], EllipticCurvePrivateKey]
    function: Callable[[str, float], Function]
    keyring: Callable[[], _FolderKeyring]
    report: Callable[[str], None] = lambda _: None
    copy_replacement: Callable[[], RefusedError | None] = lambda: None


@dataclass(frozen=True)
class _S3Probe:
    """Opens the S3 stores only if a cluster has one."""

    stores: Callable[[], S3Stores]

    def inspect(self, cluster_id: str, spec: StorageSpec, bucket_kind: BucketKind, check_id: str) -> StoreFacts:
        from holdfast.adapters.storage.s3_probing import S3Probe

        probe = S3Probe(self.stores(), {bucket_kind: ""}, self.stores().kms_client)
        return probe.inspect(cluster_id, spec, bucket_kind, check_id)


class FolderServices(AwsServices):
    """`Services` on a data folder. AWS's settings are read only for an S3 store or an EKS cluster."""

    streams_snapshots = True

    def __init__(self, parts: FolderParts, profile: str | None = None, region: str | None = None) -> None:
        super().__init__(Settings.from_outputs({}))
        self.folder = self
        self._parts, self._root, self._database = parts, parts.root, parts.database
        self._profile, self._region = profile, region
        self._creating = threading.Lock()  # runs share the relay and the S3 clients, so each must be created only once
        self.requested_backups: set[str] = set()  # the clusters whose next backup takes the encrypted copy over

    @cached_property
    def _session(self) -> AwsSession:
        from botocore.exceptions import ProfileNotFound

        from holdfast.runtime.wiring.session import BotocoreSession

        try:
            return BotocoreSession(self._profile, self._region)
        except ProfileNotFound as error:
            hint = "Unset AWS_PROFILE, or list the profiles: aws configure list-profiles"
            raise InvalidInputError("aws_profile_unknown", str(error), hint=hint) from error

    def _client(self, service: str) -> NoReturn:
        raise needs_aws(f"the AWS service {service}")

    def _ssm(self, *_: object) -> NoReturn:
        raise _ssm_refusal()

    @property
    def chat(self) -> NoReturn:
        raise needs_aws("chat")

    @cached_property
    def _relay(self) -> Relay:
        from holdfast.adapters.storage.relayed import RelayedRequests
        from holdfast.adapters.transports.relay import Relay

        return Relay(RelayedRequests(self._root, self._bundle_grants))

    @cached_property
    def _bundle_grants(self) -> BundleGrants:
        """The owner's guard applies when a URL is signed, as it does for a store's own URLs."""
        from holdfast.adapters.storage.folder_grants import BundleGrants

        return BundleGrants(self._root, partial(self._bucket, "secrets", is_guarded=False))

    def keep_identities(self, cluster_id: str) -> None:
        self._parts.keyring().store(self._snapshots, cluster_id)

    @property
    def nodes(self) -> Callable[[NodeTransport], Transport]:
        return partial(self._relayed, self._nodes)

    @property
    def capture_nodes(self) -> Callable[[NodeTransport], Transport]:
        return partial(self._relayed, self._capture_nodes)

    @cached_property
    def _ssh_pool(self) -> ConnectionPool:
        from holdfast.adapters.transports.ssh.pool import ConnectionPool

        return ConnectionPool(_SSH_IDLE_S)

    def _ssh_nodes(self, transport: SshTransport, pool: ConnectionPool | None = None) -> Transport:
        with self._creating:
            pool = pool or self._ssh_pool
        if not transport.own_ssh:
            return super()._ssh_nodes(transport, pool)
        from holdfast.adapters.transports.ssh.openssh import OpenSshNodes

        return OpenSshNodes(transport, deadlines=self._ssh_deadlines(), pool=pool)

    def close(self) -> None:
        """Close the connections to the nodes."""
        if "_ssh_pool" in vars(self):
            self._ssh_pool.close()

    def _relayed(self, connect: Callable[[NodeTransport], Transport], transport: NodeTransport) -> Transport:
        if transport.kind == "ssm":
            raise _ssm_refusal()
        with self._creating:
            relay = self._relay
        return relay.transport(partial(connect, transport))

    @cached_property
    def clusters(self) -> ClusterRegistry:
        from holdfast.adapters.state.sqlite import SqliteClusters

        return SqliteClusters(self._database)

    @cached_property
    def leases(self) -> Leases:
        from holdfast.adapters.state.sqlite import SqliteLeases

        return SqliteLeases(self._database)

    @cached_property
    def runs(self) -> SqliteRuns:
        from holdfast.adapters.state.sqlite import SqliteRuns

        return SqliteRuns(self._database)

    @cached_property
    def access(self) -> AccessFile:
        from holdfast.adapters.state.sqlite import SqliteAccess

        return SqliteAccess(self._database)

    @cached_property
    def freshness_notes(self) -> FreshnessNotes:
        from holdfast.adapters.state.sqlite import SqliteFreshnessNotes

        return SqliteFreshnessNotes(self._database)

    @cached_property
    def captures(self) -> Captures:
        from holdfast.adapters.state.capture_files import FileCaptures
        from holdfast.continuous.stored_heads import StoredHeads

        def has_store(cluster_id: str) -> bool:
            return bool(self.storage_of(cluster_id).bucket)

        def stored_clusters() -> list[str]:
            return [spec.id for spec in self.clusters.readable()[0] if spec.continuous and has_store(spec.id)]

        files = FileCaptures(self._database, self._root / "captures", self._parts.write)
        return StoredHeads(files, self._snapshots, has_store, stored_clusters, lambda: self.signing)

    @cached_property
    def folder_identity(self) -> FolderIdentity:
        from holdfast.adapters.state.folder_identity import folder_identity

        return folder_identity(self._root, self._database, self._parts.write)

    def note_user_run(self) -> None:
        """Let the next update of the encrypted copy take it over. The run itself does not wait for that."""
        from holdfast.catalogue.rules.folder_copy import SETTINGS

        if (self._root / SETTINGS).exists():
            self._database.put_note(USER_RUN_NOTE, "yes")

    def replacement(self, cluster_id: str) -> RefusedError | None:
        """Return a refusal if another folder has taken this one's encrypted copy or the cluster's store over."""
        return self._parts.copy_replacement() or self.store_owner.replacement(cluster_id)

    def note_applied_file(self, cluster_id: str) -> None:
        """By applying a recovered cluster's file, the user asks for its scheduled backups."""
        if self._is_recovered(cluster_id):
            self._database.put_note(_APPLIED_NOTE, " ".join(sorted({*self._applied_files(), cluster_id})))

    def forget_applied_files(self, cluster_id: str = "") -> None:
        """Forget that of one cluster, or those of all."""
        kept = [name for name in self._applied_files() if cluster_id and name != cluster_id]
        self._database.put_note(_APPLIED_NOTE, " ".join(kept))

    def may_schedule_take_over(self, cluster_id: str) -> bool:
        return cluster_id in self._applied_files() and self._is_recovered(cluster_id)

    def _applied_files(self) -> list[str]:
        return (self._database.note(_APPLIED_NOTE) or "").split()

    def _is_recovered(self, cluster_id: str) -> bool:
        return bool(self._database.note(RECOVERED_NOTE)) or self.store_owner.is_recovered(cluster_id)

    @cached_property
    def store_owner(self) -> StoreOwner:
        from holdfast.catalogue.store_owner import StoreOwner

        return StoreOwner(
            bucket=self._bucket("snapshots", is_guarded=False),
            storage_of=self.storage_of,
            notes=self._database,
            identity=lambda: self.folder_identity,
            public_key=lambda: self._signing_key.public_key(),
            clock=lambda: self.clock(),
            report=self._parts.report,
            secrets=lambda: self._bucket("secrets", is_guarded=False),
            on_recovered=self.forget_applied_files,
        )

    @cached_property
    def schedules(self) -> SqliteSchedules:
        from holdfast.adapters.schedules.sqlite import SqliteSchedules

        return SqliteSchedules(self._database, self.clock)

    @cached_property
    def attendance(self) -> Attendance:
        from holdfast.adapters.schedules.attendance import Attendance

        return Attendance(self._database, self.clock)

    @cached_property
    def credentials(self) -> FolderCredentials:
        from holdfast.adapters.credentials.folder import FolderCredentials

        return FolderCredentials(self._root / "credentials")

    @cached_property
    def secret_writer(self) -> SecretWriter:
        from holdfast.adapters.credentials.folder import FolderSecretWriter

        return FolderSecretWriter(self._database, self._root / "credentials", self._parts.write)

    def secret_path(self, name: str) -> Path:
        from holdfast.adapters.credentials.folder import secret_path

        return secret_path(self._root / "credentials", name)

    @cached_property
    def data_keys(self) -> DataKeys:
        from holdfast.adapters.credentials.folder import DerivedDataKeys

        return DerivedDataKeys(self._parts.signing_key().private_numbers().private_value.to_bytes(32))

    @property
    def signing(self) -> Signing:
        from holdfast.adapters.signing.base import Signing

        return Signing(key=self._signing_key, trusted=self.trusted_keys_file.read())

    @cached_property
    def _signing_key(self) -> SigningKey:
        from holdfast.adapters.signing.file import FileSigningKey

        return FileSigningKey("signing-key.pem", self._parts.signing_key())

    @cached_property
    def trusted_keys_file(self) -> TrustedKeysFile:
        from holdfast.adapters.signing.trusted_file import TrustedKeysFile

        return TrustedKeysFile(self._root, self._parts.write)

    @cached_property
    def identity(self) -> Identity:
        from holdfast.adapters.identity.user import UserIdentity

        return UserIdentity()

    @cached_property
    def notifier(self) -> Outbox:
        from holdfast.adapters.notify.outbox import Outbox

        return Outbox(self._database, lambda: list(filter(self.secret_writer.exists, (WEBHOOK_SECRET, SLACK_SECRET))))

    def _executions(self, setting: str) -> Executions:
        from holdfast.adapters.executions.runner import LocalExecutions

        return LocalExecutions(self._parts.runner, _MACHINES[setting])

    def diagnosis_function(self, timeout_s: int) -> Function:
        return self._parts.function("diagnose", timeout_s)

    @cached_property
    def retention_function(self) -> Function:
        return self._parts.function("backup_retain", 300)

    @cached_property
    def copy_log_function(self) -> Function:
        return self._parts.function("copy_log", 300)

    @cached_property
    def evidence_function(self) -> Function:
        return self._parts.function("evidence", 900)

    @cached_property
    def storage_of(self) -> SpecCache:
        from holdfast.adapters.storage.routing import SpecCache

        def look_up(cluster_id: str) -> StorageSpec:
            return none_on("cluster_unknown", lambda: self.clusters.get(cluster_id).storage) or self.default_storage

        return SpecCache(look_up)

    def pin_storage(self, spec: ClusterSpec) -> None:
        self.storage_of.pin(spec.id, spec.storage or self.default_storage)

    @property
    def _s3_stores(self) -> S3Stores:
        with self._creating:
            return self._opened_stores

    @cached_property
    def _opened_stores(self) -> S3Stores:
        from holdfast.adapters.storage.s3_stores import S3Stores

        return S3Stores(self._session, self.credentials.store_keys, endpoint_url=None)

    def probe_with(self, keys: StoreKeys) -> StoreProbe:
        """Return a probe that uses these access keys in place of any stored ones."""
        from holdfast.adapters.storage.s3_stores import S3Stores

        stores = S3Stores(self._session, lambda _: keys)
        return _S3Probe(lambda: stores)

    def store_reader(self, storage: StorageSpec) -> ObjectReader:
        """Return a reader for the whole snapshots bucket of a store."""
        return self._s3_stores.open(storage, "snapshots", "").bucket

    def _locator(self, bucket_kind: BucketKind, in_folder: Any, adapter: str) -> Callable[[str], StorageLocation[Any]]:
        """Route a cluster to `in_folder`, or to the `adapter` of the S3 store that its file names."""
        from holdfast.adapters.storage.routing import StorageLocation

        def location_of(cluster_id: str) -> StorageLocation[Any]:
            spec = self.storage_of(cluster_id)
            if not spec.bucket_of(bucket_kind):
                return StorageLocation(in_folder, spec.folder or "")
            if (bucket_kind, adapter) == ("secrets", "grants"):
                return StorageLocation(self._bundle_grants)
            store = self._s3_stores.open(spec, bucket_kind, "")
            if (bucket_kind, adapter) == ("secrets", "bucket"):
                return StorageLocation(self._encrypted(StorageLocation(store.bucket, store.folder), spec))
            return StorageLocation(getattr(store, adapter), store.folder)

        return location_of

    def _encrypted(self, location: StorageLocation[Bucket], spec: StorageSpec) -> Bucket:
        from holdfast.adapters.storage.encrypted import EncryptedBucket
        from holdfast.adapters.storage.routing import RoutedBucket

        store = "/".join(filter(None, (spec.bucket, spec.folder)))
        return EncryptedBucket(RoutedBucket(lambda _: location), self._parts.keyring(), store)

    def _bucket(self, bucket_kind: BucketKind, *, is_guarded: bool = True) -> RoutedBucket:
        from holdfast.adapters.storage.folder import FolderBucket
        from holdfast.adapters.storage.routing import RoutedBucket

        guard = self.store_owner if is_guarded else None
        return RoutedBucket(self._locator(bucket_kind, FolderBucket(self._root, bucket_kind), "bucket"), guard)

    def _locks(self, bucket_kind: BucketKind) -> ObjectLocks:
        from holdfast.adapters.storage.folder import FolderBucket
        from holdfast.adapters.storage.routing import RoutedLocks

        return RoutedLocks(self._locator(bucket_kind, FolderBucket(self._root, bucket_kind), "locks"), self.store_owner)

    def _grants(self, bucket_kind: BucketKind) -> UploadGrants:
        from holdfast.adapters.storage.folder_grants import FolderGrants
        from holdfast.adapters.storage.routing import RoutedGrants

        return RoutedGrants(
            self._locator(bucket_kind, FolderGrants(self._root, bucket_kind), "grants"), self.store_owner
        )

    @cached_property
    def _snapshots(self) -> RoutedBucket:
        return self._bucket("snapshots")

    @cached_property
    def _secrets(self) -> RoutedBucket:
        return self._bucket("secrets")

    @cached_property
    def locks(self) -> ObjectLocks:
        return self._locks("snapshots")

    @cached_property
    def secrets_locks(self) -> ObjectLocks:
        return self._locks("secrets")

    @cached_property
    def grants(self) -> UploadGrants:
        return self._grants("snapshots")

    @cached_property
    def secrets_grants(self) -> UploadGrants:
        return self._grants("secrets")

    @cached_property
    def audit_trail(self) -> Bucket:
        from holdfast.adapters.storage.folder import FolderBucket

        return FolderBucket(self._root, "snapshots")

    @cached_property
    def drill_tools(self) -> Bucket:
        return self.audit_trail

    @property
    def buckets(self) -> Callable[[str], Buckets]:
        from holdfast.restore.runbooks.rules.runbook import buckets_of

        names = str(self._root / "snapshots"), str(self._root / "secrets")

        def buckets(cluster_id: str) -> Buckets:
            storage, keyring = self.storage_of(cluster_id), self._parts.keyring()
            return buckets_of(storage, *names, str(keyring.path) if storage.bucket and keyring.is_encrypting else "")

        return buckets

    @cached_property
    def store_probe(self) -> StoreProbe:
        from holdfast.adapters.storage.folder_probing import FolderProbe

        return FolderProbe(self._root, _S3Probe(lambda: self._s3_stores))

    @cached_property
    def copies(self) -> Callable[[str], ObjectReader | None]:
        return lambda _: None

    @property
    def secrets_copies(self) -> Callable[[str], ObjectReader | None]:
        return self.copies

    @property
    def own_snapshots(self) -> Callable[[OwnSnapshotsSpec], ObjectReader]:
        return self._s3_stores.open_unmanaged

"""The dependencies of use cases. wiring/ builds them for AWS; tests use the in-memory doubles."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from datetime import datetime
    from pathlib import Path

    from holdfast.adapters.credentials.base import CredentialStore, DataKeys
    from holdfast.adapters.drill_sandbox.base import Testbed
    from holdfast.adapters.etcd.base import EtcdCluster
    from holdfast.adapters.executions.base import Executions, Function
    from holdfast.adapters.identity.base import Identity
    from holdfast.adapters.notify.base import Notifier, WebhookSender
    from holdfast.adapters.rancher.base import Rancher
    from holdfast.adapters.schedules.attendance import Attendance
    from holdfast.adapters.schedules.base import Schedules
    from holdfast.adapters.signing.base import Signing
    from holdfast.adapters.signing.trusted_file import TrustedKeysFile
    from holdfast.adapters.slack.base import Chat
    from holdfast.adapters.state.base import (
        AccessFile,
        Captures,
        ChatNotes,
        ClusterRegistry,
        FreshnessNotes,
        Leases,
        Runs,
    )
    from holdfast.adapters.storage.base import (
        Bucket,
        ObjectLocks,
        ObjectReader,
        ObjectRemover,
        ObjectWriter,
        UploadGrants,
    )
    from holdfast.adapters.storage.probing import StoreProbe
    from holdfast.adapters.transports.base import Transport
    from holdfast.adapters.transports.cluster_api import DirectApi
    from holdfast.errors import RefusedError
    from holdfast.models.cluster import ClusterSpec, EtcdTransport, KubernetesTransport, NodeTransport
    from holdfast.models.credentials import EtcdTls, KubernetesAccess
    from holdfast.models.eks import EksCluster
    from holdfast.models.node import EtcdLayout
    from holdfast.models.own_snapshots import OwnSnapshotsSpec
    from holdfast.models.storage import Buckets, RoleSpec, StorageSpec
    from holdfast.models.tags import TaggedInstance, Tags


class StoreOwnership(Protocol):
    """Which data folder may write to a cluster's store. catalogue/store_owner.py implements it."""

    def refusal(self, cluster_id: str) -> RefusedError | None: ...

    def take_over(self, cluster_id: str) -> None: ...

    def allow_drafts(self, cluster_id: str) -> None: ...

    def discard_drafts(self, cluster_id: str) -> None: ...

    def note_recovered(self, cluster_id: str, source: ObjectReader) -> None: ...

    def schedule_key(self, cluster_id: str) -> str: ...


class DataFolder(Protocol):
    """An installation without a stack, policies or log group. Its runs take place on the user's own machine."""

    requested_backups: set[str]  # the clusters whose next backup takes the encrypted copy over

    @property
    def attendance(self) -> Attendance:
        """When a scheduler has been running."""

    @property
    def store_owner(self) -> StoreOwnership:
        """Keeps other data folders from writing to a cluster's store. On AWS, permissions do that."""

    @property
    def trusted_keys_file(self) -> TrustedKeysFile: ...

    def secret_path(self, name: str) -> Path: ...

    def replacement(self, cluster_id: str) -> RefusedError | None:
        """Return a refusal if another folder has replaced this one. Raises the errors of the cluster's store."""

    def note_user_run(self) -> None:
        """Let the next update of the encrypted copy take it over."""

    def keep_identities(self, cluster_id: str) -> None:
        """Give the cluster's store what a recovery needs, besides the recovery key, to read its secrets."""

    def note_applied_file(self, cluster_id: str) -> None: ...

    def may_schedule_take_over(self, cluster_id: str) -> bool: ...


class Services(Protocol):
    """The services available to use cases.

    Each is built on first use, so a Lambda function needs imports and permissions only for the ones that it uses.
    """

    @property
    def clock(self) -> Callable[[], datetime]:
        """The current time in UTC."""

    @property
    def folder(self) -> DataFolder | None:
        """The data folder, or None on a stack."""

    @property
    def streams_snapshots(self) -> bool:
        """Whether a function may take a snapshot from a node as a stream."""

    @property
    def clusters(self) -> ClusterRegistry: ...

    @property
    def access(self) -> AccessFile:
        """Permissions for the HTTP API and chats."""

    @property
    def leases(self) -> Leases: ...

    @property
    def runs(self) -> Runs: ...

    @property
    def freshness_notes(self) -> FreshnessNotes: ...

    @property
    def captures(self) -> Captures: ...

    @property
    def reader(self) -> ObjectReader: ...

    @property
    def writer(self) -> ObjectWriter: ...

    @property
    def remover(self) -> ObjectRemover: ...

    @property
    def credentials(self) -> CredentialStore: ...

    @property
    def data_keys(self) -> DataKeys: ...

    @property
    def schedules(self) -> Schedules: ...

    @property
    def executions(self) -> Executions:
        """Executions of the backup state machine."""

    @property
    def fleets(self) -> Executions:
        """Executions of the state machine that backs up many clusters."""

    @property
    def restore_executions(self) -> Executions:
        """Executions of the restore state machine, which also replaces members."""

    @property
    def drills(self) -> Executions:
        """Executions of the drill state machine."""

    @property
    def drill_tools(self) -> Bucket:
        """The installation's own snapshots bucket, which holds the programs for drills."""

    @property
    def testbed(self) -> Callable[[Path, float], Testbed]:
        """Create a testbed, given its parent directory and a timeout in seconds. The caller closes it."""

    def diagnosis_function(self, timeout_s: int) -> Function:
        """Return the function that diagnoses a cluster. A call fails after `timeout_s`."""

    @property
    def retention_function(self) -> Function:
        """The function that removes backups."""

    @property
    def copy_log_function(self) -> Function | None:
        """The function that copies etcd's log from a node. Without it, the caller makes the copy."""

    @property
    def audit_trail(self) -> Bucket:
        """The bucket with the audit trail and the issued evidence reports."""

    @property
    def evidence_function(self) -> Function:
        """The function that builds and signs evidence reports."""

    @property
    def notifier(self) -> Notifier: ...

    @property
    def webhook_sender(self) -> WebhookSender: ...

    @property
    def chat(self) -> Chat: ...

    @property
    def chat_notes(self) -> ChatNotes: ...

    @property
    def chat_channel(self) -> str:
        """The channel for approvals of restores that were started outside the chat; "" if there is none."""

    @property
    def identity(self) -> Identity:
        """The identity behind the current credentials."""

    @property
    def four_eyes(self) -> bool:
        """Whether a restore must be approved by someone other than its requester."""

    @property
    def grants(self) -> UploadGrants:
        """Presigned URLs for the snapshots bucket."""

    @property
    def secrets_grants(self) -> UploadGrants: ...

    @property
    def secrets_reader(self) -> ObjectReader: ...

    @property
    def secrets_writer(self) -> ObjectWriter: ...

    @property
    def secrets_remover(self) -> ObjectRemover: ...

    @property
    def locks(self) -> ObjectLocks:
        """Object Lock in the snapshots bucket."""

    @property
    def secrets_locks(self) -> ObjectLocks: ...

    @property
    def copies(self) -> Callable[[str], ObjectReader | None]:
        """The replica of a cluster's snapshots, or None if it has none."""

    @property
    def secrets_copies(self) -> Callable[[str], ObjectReader | None]:
        """The replica of a cluster's bundles, or None. It can only be listed."""

    @property
    def own_snapshots(self) -> Callable[[OwnSnapshotsSpec], ObjectReader]:
        """The bucket to which a cluster uploads its own snapshots."""

    @property
    def default_storage(self) -> StorageSpec:
        """The storage for clusters that do not configure their own."""

    @property
    def store_probe(self) -> StoreProbe:
        """A probe that tests a store before backups rely on it."""

    @property
    def signing(self) -> Signing:
        """The signing key and the trusted keys."""

    def pin_storage(self, spec: ClusterSpec) -> None:
        """Pin the cluster's store to the one in `spec`, ignoring later changes in the registry."""

    @property
    def buckets(self) -> Callable[[str], Buckets]:
        """The names of a cluster's buckets, for runbooks."""

    @property
    def etcd(self) -> Callable[[EtcdTransport | KubernetesTransport, EtcdTls], EtcdCluster]:
        """Connect to the etcd members over gRPC, directly or through the cluster's API."""

    @property
    def cluster_api(self) -> Callable[[KubernetesAccess], DirectApi]:
        """Open a direct connection to an API server. The caller closes it."""

    @property
    def rancher(self) -> Callable[[KubernetesAccess], Rancher]:
        """Create a client for a Rancher server."""

    @property
    def eks_api(self) -> Callable[[EksCluster], DirectApi]:
        """Like `cluster_api`, as the function's role for backups or restores. The CLI connects as its user."""

    @property
    def nodes(self) -> Callable[[NodeTransport], Transport]:
        """Open a transport to the nodes. The caller closes it."""

    def tagged_instances(
        self, tags: Tags, region: str | None = None, role: RoleSpec | None = None
    ) -> tuple[TaggedInstance, ...]:
        """List the running managed nodes that have all the tags."""

    def listed_instances(
        self, instances: Sequence[str], region: str | None = None, role: RoleSpec | None = None
    ) -> tuple[TaggedInstance, ...]:
        """List those of the instances that are running managed nodes."""

    @property
    def capture_nodes(self) -> Callable[[NodeTransport], Transport]:
        """Like `nodes`, but for use every minute: it starts no pod per command, and still works after `close`."""

    @property
    def etcd_tunnel(self) -> Callable[[Transport, str, EtcdLayout], EtcdCluster]:
        """Connect to the member on a node over gRPC, through the transport and with the node's own certificate."""

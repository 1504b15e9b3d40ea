"""Facts observed on a node, and the steps that run there. Sizes are in bytes, times in seconds or UTC."""

from typing import Annotated, Literal

from pydantic import AfterValidator, Field, StringConstraints

from holdfast.models.base import Model, Sha256Hex, StoredModel, Utc
from holdfast.models.database import SqliteDatabase
from holdfast.models.etcd import SQLITE_SCHEME, Alarm, Member, MemberStatus
from holdfast.models.openshift import OpenShiftView
from holdfast.models.settings import NodeSettings
from holdfast.models.text import Lines, SafeText, sanitize

# The name of a step's directory on a node (`step_key` in common/naming.py).
StepKey = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9_.-]{0,150}$")]
NodePath = Annotated[str, StringConstraints(pattern=r"^/[^\x00-\x1f\x7f]{0,1000}$")]
# A key in `NodeSurvey.own`: the URL of etcd's HTTP API, if it has its own port.
HTTP_URL = "etcd-http-url"
# Another: on an agent of K3s or RKE2, the URL of the server that it joins; "" if no setting names one.
AGENT_URL = "agent-url"
TOOLS = (
    *("curl", "zstd", "gzip", "sha256sum", "md5sum", "base64", "tar", "timeout", "setsid", "openssl"),
    *("crictl", "docker", "ctr", "etcdctl", "kubectl"),
)


class NodeStep(Model):
    """One step on one node, as stored in a state machine's state."""

    node: str
    key: StepKey
    # An earlier step that must not overlap with this one. That step may still be running if the node was unreachable.
    replaces: StepKey | None = None
    # The transport's id for the step (an SSM command id); never a secret.
    handle: str = Field(default="", max_length=2000)
    since: Utc
    # Incremented after a retryable failure. Each attempt has its own key.
    attempt: int = 1
    misses: int = 0  # consecutive polls that did not reach the node
    away_since: Utc | None = None  # the time of the first such poll


class EtcdLayout(Model):
    """The etcd member of a node, as etcd's own flags describe it."""

    name: str
    data_dir: NodePath
    host_data_dir: NodePath  # the data directory on the host
    client_urls: tuple[str, ...]  # as advertised
    ca: NodePath
    cert: NodePath  # `cert` and `key` are a client certificate for this member
    key: NodePath
    container: bool  # etcd runs in a container that mounts `data_dir` and the certificates at their host paths
    image: str = ""
    peer_urls: tuple[str, ...] = ()  # as advertised
    namespace: str = "kube-system"  # of etcd's pod
    # The user in etcd's manifest, "UID" or "UID:GID"; "" if root or unset.
    runs_as: Annotated[str, StringConstraints(pattern=r"^(?:[0-9]{1,10}(?::[0-9]{1,10})?)?$")] = ""
    # The server and peer certificates of an etcd on the host.
    own_certificates: tuple[NodePath, ...] = ()
    quota_bytes: int = Field(default=0, exclude_if=lambda value: not value)  # 0 if it is unknown or turned off
    # The write-ahead log's folder on the host, if --wal-dir takes it out of the data directory.
    wal_dir: NodePath | None = Field(default=None, exclude_if=lambda value: value is None)

    @property
    def wal_folder(self) -> str:
        return self.wal_dir or f"{self.host_data_dir}/member/wal"

    @property
    def is_sqlite(self) -> bool:
        return any(url.startswith(SQLITE_SCHEME) for url in self.client_urls)


class EtcdUnit(Model):
    """The systemd unit of an etcd on the host."""

    name: Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9_.@-]{1,100}$")]
    data_dir: NodePath
    peer_urls: tuple[str, ...] = ()
    # Its unit, drop-in, environment and configuration files, except those of a package. They are in the bundle.
    files: tuple[NodePath, ...] = ()
    settings_file: NodePath | None = None  # the one in `files` that sets the peer URL

    @property
    def is_bundled(self) -> bool:
        """Whether `files` includes the unit file itself, so that a new host can get it from the bundle."""
        return any(path.endswith(f"/{self.name}") for path in self.files)


class ApiServerLayout(Model):
    """The API server of a node."""

    etcd_servers: tuple[str, ...]
    url: str = ""  # built from its advertised address
    # Host paths; None if the server's flags name none. node_scripts/api.sh falls back on this client certificate if the
    # node has no working admin.conf. It is the one that the API server presents to kubelets, which older releases of
    # kubeadm made an administrator's. On RKE1, it is a node's certificate.
    ca: NodePath | None = None
    client_cert: NodePath | None = None
    client_key: NodePath | None = None
    encryption_config: NodePath | None = None  # the file named by --encryption-provider-config
    audit_policy: NodePath | None = None
    # The resources that --etcd-servers-overrides stores in another etcd, as GROUP/RESOURCE.
    stored_elsewhere: tuple[str, ...] = ()
    version: str = ""


# Users choose snapshot names (`etcd-snapshot save --name`). Reject leading dots and non-printing characters.
_EXCLUDED = r"/\x00-\x1f\x7f-\x9f\u00ad\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff"
SnapshotName = Annotated[str, StringConstraints(pattern=rf"^[^.{_EXCLUDED}][^{_EXCLUDED}]{{0,250}}$")]


class OwnSnapshot(Model):
    """A snapshot that the distribution itself took, on a schedule or on demand.

    `name` is the file name without `.zip`, so that it is the same on a node and in a bucket.
    """

    name: SnapshotName
    node: str = ""  # the node that has the file; "" for a snapshot in the cluster's bucket
    path: str  # the file's path or object key
    size: int  # as stored, compressed or not
    taken_at: Utc


class Inventory(StoredModel):
    """How a node is set up, so that a diagnosis can name what has changed since a backup. It holds no secret."""

    files: dict[SafeText, str] = Field(default_factory=dict)  # "SIZE:MTIME" by path
    # For each static pod: its flags as "NAME=CHECKSUM", separated by spaces, its image and its manifest.
    flags: dict[str, str] = Field(default_factory=dict)
    images: dict[str, SafeText] = Field(default_factory=dict)
    manifests: dict[str, SafeText] = Field(default_factory=dict)
    data_mount: SafeText = ""  # the mount point of etcd's data
    has_stopped_pods: bool = False  # kubelet or a static pod of the control plane was not running
    # The fingerprints (formats/node_output/public_keys.py) of kubeadm's certificate authority, and of the key that
    # signs tokens.
    authorities: tuple[SafeText, ...] = Field(default=(), exclude_if=lambda value: not value)
    signing_keys: tuple[SafeText, ...] = Field(default=(), exclude_if=lambda value: not value)


class NodeSurvey(Model):
    """The facts collected from a node at the start of a run."""

    node: str
    hostname: str
    node_name: str = ""  # the node's name in Kubernetes; "" when that is not known
    boot_id: str
    machine: str  # the CPU architecture, from `uname -m`
    clock_offset_s: float  # the node's clock minus ours, accurate to a few seconds
    tools: dict[str, str]  # the version of each installed tool in `TOOLS`; "" if it reports none
    work_free: int  # free space on the disk of Holdfast's work directory
    data_free: int  # free space on the disk of etcd's data directory
    data_on_work_disk: bool = True  # Holdfast's work directory shares a disk with etcd's data
    root: bool = True  # the commands ran as root
    topology: Literal["stacked", "external-etcd", "control-plane", "none"]
    etcd: EtcdLayout | None = None
    etcd_problem: str = ""  # why the node's etcd cannot be queried; `etcd` is then None
    # The units of the member and of a second etcd for events, if systemd runs them. None in older backups.
    etcd_unit: EtcdUnit | None = None
    events_unit: EtcdUnit | None = None
    apiserver: ApiServerLayout | None = None
    # What is wrong with admin.conf, if the API server is up and accepts none of the node's identities as an admin.
    admin_problem: Literal["", "missing", "invalid", "forbidden"] = Field(
        default="", exclude_if=lambda value: not value
    )
    static_pod_path: NodePath | None = None
    kubernetes_version: str = ""
    # The installed kubelet's release, and the host's own IP addresses. Empty if unknown, as in older backups.
    kubelet_version: str = Field(default="", exclude_if=lambda value: not value)
    addresses: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    # On EC2, over Systems Manager: the machine's instance id and region.
    instance: str = Field(default="", exclude_if=lambda value: not value)
    region: str = Field(default="", exclude_if=lambda value: not value)
    has_cloud_provider: bool = Field(default=False, exclude_if=lambda value: not value)  # an external one
    # Certificates with their expiry in Unix time, the earliest first. A backup's plan keeps only that one.
    expiries: tuple[tuple[SafeText, int], ...] = Field(default=(), exclude_if=lambda value: not value)
    bundle_paths: tuple[NodePath, ...] = ()  # the existing files that belong in the secrets bundle
    missing: tuple[NodePath, ...] = ()  # files that flags refer to, but that do not exist
    key_services: tuple[str, ...] = ()  # sockets of the KMS plugins for encryption at rest
    # The kubelet's certificate and key files, including symlink targets.
    kubelet_files: tuple[NodePath, ...] = ()
    # The kubelet and container runtime units that are enabled in systemd. Empty in older backups.
    boot_units: tuple[Annotated[str, StringConstraints(pattern=r"^[a-z-]{1,20}$")], ...] = ()
    # etcd's --data-dir is in none of its pod's volumes, so every new container starts without data.
    data_outside_volumes: bool = Field(default=False, exclude_if=lambda value: not value)
    # etcd's data directory, if the distribution renames it in a restore, but it is a mount point or a link.
    pinned_data_dir: NodePath | None = Field(default=None, exclude_if=lambda value: value is None)
    openshift: OpenShiftView | None = None  # OpenShift hosts only
    own_snapshots: tuple[OwnSnapshot, ...] = ()  # the distribution's newest snapshots on this node
    own: dict[str, str] = Field(default_factory=dict)  # distribution-specific facts
    # Kernel parameters and users, for distributions whose settings demand them. Empty in older backups.
    host_settings: dict[str, str] = Field(default_factory=dict, exclude_if=lambda value: not value)
    inventory: Inventory | None = Field(default=None, exclude_if=lambda value: value is None)  # None in older backups
    # None in older backups, and for distributions whose files Holdfast does not edit.
    settings: NodeSettings | None = Field(default=None, exclude_if=lambda value: value is None)

    @property
    def uses_sqlite(self) -> bool:
        return self.etcd is not None and self.etcd.is_sqlite

    @property
    def etcd_http_url(self) -> str:
        """Where the node itself reaches its member's HTTP API, or "" if it has no member."""
        return (self.own.get(HTTP_URL) or self.etcd.client_urls[0]).rstrip("/") if self.etcd else ""

    @property
    def kubelet_certificates(self) -> tuple[str, ...]:
        """The files with kubelet's client certificate."""
        embedded = self.settings.embedded_kubelet_certificate if self.settings else ""
        return (embedded,) if embedded else self.kubelet_files

    def is_bundled(self, path: str) -> bool:
        return any(f"{path}/".startswith(f"{each}/") for each in self.bundle_paths)


class MemberContents(Model):
    """What a member holds. `secrets` is None and `cluster_uid` is "" if the namespace kube-system cannot be read."""

    keys: int
    secrets: int | None = None
    cluster_uid: str = ""
    created_at: Utc | None = Field(default=None, exclude_if=lambda value: value is None)  # of that namespace
    # The names in each folder that was listed in full (formats/kubernetes/landmarks.py). Only in a diagnosis.
    landmarks: tuple[tuple[str, tuple[str, ...]], ...] = Field(default=(), exclude_if=lambda value: not value)
    # The newest of them, each with its folder and the revision that created it, and the Terminating namespaces.
    created: tuple[tuple[str, str, int], ...] = Field(default=(), exclude_if=lambda value: not value)
    terminating: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)


class Abandonment(Model):
    """The restore that abandoned an etcd, and the last revision that it saw there; 0 if that is unknown."""

    run_id: str
    revision: int = 0


class NodeEtcd(Model):
    """What one node's member reported about itself and the cluster."""

    node: str
    cluster_id: str
    status: MemberStatus
    members: tuple[Member, ...] = ()  # empty if the query failed, for example without quorum
    alarms: tuple[Alarm, ...] = ()  # empty if the query failed
    etcdctl_version: str = Field(default="", deprecated="etcdctl_version is no longer collected; use status.version")
    notes: tuple[str, ...] = ()  # the tool's messages for failed queries
    contents: MemberContents | None = Field(default=None, exclude_if=lambda value: value is None)  # only on request
    wal_reach_s: int = Field(default=0, exclude_if=lambda value: not value)  # runs/rules/wal_reach.py
    abandoned: Abandonment | None = Field(default=None, exclude_if=lambda value: value is None)  # from the history


class Certificate(StoredModel):
    """The public details of a certificate in a secrets bundle."""

    path: SafeText
    subject: SafeText
    not_after: Utc
    is_ca: bool = False


class SnapshotReport(StoredModel):
    """The one-line JSON report of node_scripts/snapshot.sh."""

    member_id: str = ""  # the id of the source member, in hex
    compression: Literal["zstd", "gzip"]
    raw_size: int = Field(gt=32)
    sha256: Sha256Hex
    size: int = Field(gt=0)
    object_sha256: Sha256Hex
    parts: int = Field(ge=1, le=10_000)
    # The MD5 of the parts' MD5s. Empty when the node could not compute it.
    # "NUMBER:MD5 " for each part, in any order. Empty if there are too many parts for a step's output.
    part_md5s: str = Field(default="", pattern=r"^(?:[0-9]{1,5}:(?:[0-9a-f]{32})? )*$", exclude=True)
    started: int  # Unix time on the node's clock, like `finished`
    finished: int
    possibly_dirty: bool = False  # the vendor's backup script marked its files as possibly dirty
    rolled_out: bool = False  # an adopted snapshot is not of the release that the node runs
    sqlite: SqliteDatabase | None = None
    warnings: Lines = ()


class BundleReport(StoredModel):
    """The report of node_scripts/bundle.sh."""

    compression: Literal["zstd", "gzip"]
    size: int = Field(gt=0)
    object_sha256: Sha256Hex
    files: int = Field(ge=1)
    encryption_keys: Lines = ()  # "provider:name", never key material
    missing: Lines = ()  # requested paths that do not exist
    is_as_surveyed: bool | None = None  # None if the files were not compared with the survey
    warnings: Lines = ()


class StepFailure(StoredModel):
    """A node script's error: a code from docs/reference/errors.md, and a message."""

    code: Annotated[str, StringConstraints(pattern=r"^[a-z][a-z0-9_]{2,60}$")]
    message: Annotated[str, StringConstraints(max_length=2000), AfterValidator(lambda text: sanitize(text, 2000))]

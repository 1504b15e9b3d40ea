"""`ClusterSpec`, the operator's description of a control plane. See docs/reference/cluster.md for the format."""

import re
from abc import abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta
from functools import cache
from typing import Annotated, Literal, Self, cast
from zoneinfo import available_timezones

from pydantic import (
    AfterValidator,
    BeforeValidator,
    Field,
    StringConstraints,
    ValidationInfo,
    field_validator,
    model_validator,
)
from pydantic_core import PydanticKnownError

from holdfast.models.addresses import etcd_endpoint, server_name, ssh_host
from holdfast.models.base import ClusterId, Model
from holdfast.models.continuous_spec import Continuous
from holdfast.models.drill_schedule import DrillSpec
from holdfast.models.durations import Days, Minutes, parse_duration
from holdfast.models.eks import EksCluster
from holdfast.models.host_key import as_fingerprint
from holdfast.models.numbers import WholeNumber
from holdfast.models.own_snapshots import OwnSnapshotsSpec
from holdfast.models.retention import RetentionSpec
from holdfast.models.storage import RoleSpec, StorageSpec
from holdfast.models.tags import MAX_MACHINES, Tags, describe_tags

WINDOW_MINUTES = 15
Driver = Literal[
    "kubeadm",
    "openshift",
    "gke-onprem-admin",
    "gke-onprem-user",
    "gke-onprem-advanced",
    "gke-onprem-kubeception",
    "rke1",
    "rke2",
    "k3s",
    "kubernetes",
    "rancher",
    "other",
]


def _not_a_provider(driver: object) -> object:
    if str(driver).lower() in ("eks", "aks", "gke", "microk8s", "k0s", "talos", "vcluster"):
        raise ValueError(f"for {driver}, use driver kubernetes with transport api, which backs up the objects")
    return driver


def _secret_name(name: str) -> str:
    if "-----BEGIN" in name or "\n" in name:
        raise ValueError("credentials must be the name of a stored secret, never the value itself")
    if not re.fullmatch(r"holdfast/[A-Za-z0-9/_+=.@-]{1,400}", name):
        raise ValueError("the secret's name must start with holdfast/ (the functions cannot read other secrets)")
    return name


@cache
def _time_zones() -> set[str]:
    """Return the IANA time zones. Cached, because reading the database for each cluster is slow."""
    return available_timezones()


def _time_zone(name: str) -> str:
    if name not in _time_zones():
        raise ValueError(f"{name!r} is not an IANA time zone (for example Europe/Berlin)")
    return name


EtcdEndpoint = Annotated[str, AfterValidator(etcd_endpoint)]
SecretName = Annotated[str, AfterValidator(_secret_name)]
TimeZone = Annotated[str, AfterValidator(_time_zone)]
# These names appear in commands, keys and URLs, so they must need no quoting and not look like an option.
NodeName = Annotated[str, StringConstraints(pattern=r"^[a-z0-9](?:[a-z0-9.-]{0,61}[a-z0-9])?$")]
HostName = Annotated[str, AfterValidator(ssh_host)]
ServerName = Annotated[str, AfterValidator(server_name)]
UserName = Annotated[str, StringConstraints(pattern=r"^[a-z_][a-z0-9_.-]{0,31}$")]
SshAlias = Annotated[str, StringConstraints(pattern=r"^$|^[A-Za-z0-9_][A-Za-z0-9_.@:/+%=\[\]-]{0,299}$")]
AbsolutePath = Annotated[str, StringConstraints(pattern=r"^$|^/[^\x00-\x1f]{1,1000}$")]
Fingerprint = Annotated[str, BeforeValidator(as_fingerprint), StringConstraints(pattern=r"^SHA256:[A-Za-z0-9+/]{43}$")]
InstanceId = Annotated[str, StringConstraints(pattern=r"^m?i-[0-9a-f]{8,17}$")]
ImageName = Annotated[str, StringConstraints(pattern=r"^[a-z0-9][A-Za-z0-9._/:@-]{0,250}$")]


def _unique_endpoints(endpoints: tuple[str, ...], info: ValidationInfo) -> tuple[str, ...]:
    if len(set(endpoints)) != len(endpoints) and info.mode != "json":
        raise ValueError("two endpoints are the same: write one for each member")
    return endpoints


@dataclass(frozen=True)
class TransportDemand:
    """A transport's share of what its cluster demands of AWS (fleet/registry/rules/demand.py)."""

    services: frozenset[str] = frozenset()  # besides those that every cluster needs
    secrets: int = 0  # read for each connection
    managed_nodes: int = 0  # reached through Run Command
    hybrid_nodes: int = 0  # those of them outside EC2, whose commands AWS bills


class _Transport(Model):
    """What other code needs to know about a transport. Each transport overrides what applies to it."""

    @property
    @abstractmethod
    def demand(self) -> TransportDemand:
        """What its connections demand of AWS. There is no default, because omitting it would falsify a quote."""

    @property
    def runs_commands(self) -> bool:
        """Whether a backup runs commands on nodes or in pods, instead of connecting to etcd."""
        return self.runs_on_hosts

    @property
    def runs_on_hosts(self) -> bool:
        """Whether it can run any command as root on the hosts."""
        return self.can_restore

    @property
    def can_restore(self) -> bool:
        """Whether it runs commands on the hosts even while the control plane is down."""
        return False

    @property
    def streams_programs(self) -> bool:
        """Whether it can stream a program's input and output, and so reach the Kubernetes API through a node."""
        return False

    @property
    def reaches_only_etcd(self) -> bool:
        return False

    @property
    def node_names(self) -> tuple[str, ...]:
        """The nodes that the cluster file lists, in the order of `addresses`."""
        return ()

    @property
    def ssh_nodes(self) -> "tuple[SshNode, ...]":
        return ()

    @property
    def listed_workers(self) -> "tuple[SshNode, ...]":
        """The machines that it contacts only to give them a new address of the API."""
        return ()

    @property
    def ssh_user(self) -> str:
        """The user as which it logs in over SSH, or ""."""
        return ""

    @property
    def uses_own_ssh(self) -> bool:
        return False

    @property
    def aws_route(self) -> tuple[str | None, RoleSpec | None]:
        """The region and the role through which it reaches its machines. None stands for the stack's own."""
        return None, None

    @property
    def aws_place(self) -> tuple[str | None, str | None]:
        """The region and the account of its machines, as in `aws_route`."""
        region, role = self.aws_route
        return region, role.arn.split(":")[4] if role else None

    @property
    def machine_tags(self) -> Tags:
        return {}

    @property
    def open_tags(self) -> Tags:
        """The tags by which its machines have yet to be found (backup/preflight/machines.py)."""
        return {} if self.node_names else self.machine_tags

    @property
    def instances(self) -> dict[str, str]:
        """The ids of its managed nodes, by name."""
        return {}

    def login_command(self, node: str) -> tuple[str, ...]:
        """Return the words before a command that an operator runs as root on the node, or () if there are none."""
        del node
        return ()

    @property
    def addresses_may_change(self) -> bool:
        """Whether a node that gets another address can still be the same machine."""
        return False

    @property
    def method(self) -> str:
        """The chosen method, if the transport has several."""
        return ""

    @property
    def hosted_namespace(self) -> str | None:
        """The namespace of a control plane that runs as pods in another cluster."""
        return None

    @property
    def etcd_secret(self) -> str | None:
        """The secret with etcd's client certificate."""
        return None

    @property
    def ssh_secrets(self) -> tuple[str, ...]:
        return ()

    @property
    def api_secret(self) -> str | None:
        """The secret for the Kubernetes API that it connects through."""
        return None

    @property
    def own_api_secret(self) -> str | None:
        """The secret with which objects are restored: `api_secret`, unless that is another cluster's or read-only."""
        return None if self.hosted_namespace else self.api_secret

    @property
    def eks_cluster(self) -> EksCluster | None:
        """The EKS cluster that it reaches with IAM credentials instead of a secret."""
        return None


class EtcdTransport(_Transport):
    """Direct gRPC access to the members' client port. `server_name` overrides the name expected in certificates."""

    kind: Literal["etcd"]
    endpoints: Annotated[tuple[EtcdEndpoint, ...], AfterValidator(_unique_endpoints)] = Field(
        min_length=1, max_length=9
    )
    credentials: SecretName
    server_name: ServerName | None = None

    @property
    def addresses(self) -> tuple[str, ...]:
        """The human-readable addresses that distinguish this cluster from others."""
        return self.endpoints

    @property
    def demand(self) -> TransportDemand:
        return TransportDemand(secrets=1)

    @property
    def reaches_only_etcd(self) -> bool:
        return True

    @property
    def etcd_secret(self) -> str:
        return self.credentials


_SSH_PORT = 22


class SshHost(Model):
    """An SSH server and its pinned host keys, as fingerprints in the format of `ssh-keygen -lf`.

    An empty `host_keys` is not a wildcard: the connection fails and reports the host's fingerprint, so that it can be
    verified and pinned.
    """

    host: HostName
    port: WholeNumber = Field(default=_SSH_PORT, ge=1, le=65_535)
    host_keys: tuple[Fingerprint, ...] = Field(default=(), max_length=8)


class SshJump(SshHost):
    """A jump host. Its user and credentials default to those of the nodes."""

    user: UserName | None = None
    credentials: SecretName | None = None


class SshNode(SshHost):
    name: NodeName
    # The destination as the user's SSH configuration knows it.
    alias: SshAlias = Field(default="", exclude_if=lambda value: not value)


class SsmNode(Model):
    """A Systems Manager managed node: an EC2 instance (i-…) or any other machine (mi-…)."""

    name: NodeName
    instance: InstanceId


def _unique_nodes[Node: (SshNode, SsmNode)](nodes: tuple[Node, ...], info: ValidationInfo) -> tuple[Node, ...]:
    """Reject duplicate nodes. A duplicate usually means that a line was copied but not edited, so a node is missing."""
    if len({node.name for node in nodes}) != len(nodes):
        raise ValueError("two nodes have the same name")
    machines = {(node.host, node.port) if isinstance(node, SshNode) else node.instance for node in nodes}
    if len(machines) != len(nodes) and info.mode != "json":
        raise ValueError("two nodes are the same machine")
    return nodes


MAX_WORKERS = 100


class SshTransport(_Transport):
    """Commands on the nodes over SSH: as root, or through `sudo -n` for any other user.

    `nodes` are all hosts that run etcd or a control plane; the driver finds out what runs on each. `credentials` is a
    secret with {"private_key": PEM, "passphrase": optional}. `workers` are contacted only to give them a new address of
    the API. With `own_ssh`, a data folder runs the user's `ssh` instead, and needs no credentials or host keys. Without
    it, `ssh_config`, `identity` and a node's `alias` are used only in the commands that Holdfast prints.
    """

    kind: Literal["ssh"]
    nodes: Annotated[tuple[SshNode, ...], AfterValidator(_unique_nodes)] = Field(min_length=1, max_length=30)
    user: UserName
    own_ssh: bool = Field(default=False, exclude_if=lambda value: not value)
    ssh_config: AbsolutePath = Field(default="", exclude_if=lambda value: not value)
    identity: AbsolutePath = Field(default="", exclude_if=lambda value: not value)
    credentials: str = Field(default="", validate_default=True, exclude_if=lambda value: not value)
    jump: SshJump | None = None
    workers: tuple[SshNode, ...] = Field(default=(), max_length=MAX_WORKERS, exclude_if=lambda value: not value)

    @field_validator("credentials")
    @classmethod
    def _check_credentials(cls, name: str, info: ValidationInfo) -> str:
        if not (name or info.data.get("own_ssh")):
            raise PydanticKnownError("missing")
        return name and _secret_name(name)

    @model_validator(mode="after")
    def _check_own_ssh(self) -> Self:
        if self.own_ssh and self.jump:
            raise ValueError("with own_ssh, the jump host belongs in your SSH configuration, as ProxyJump")
        return self

    @property
    def ssh_nodes(self) -> tuple[SshNode, ...]:
        return self.nodes

    @property
    def listed_workers(self) -> tuple[SshNode, ...]:
        return self.workers

    @property
    def ssh_user(self) -> str:
        return self.user

    @property
    def uses_own_ssh(self) -> bool:
        return self.own_ssh

    def own_ssh_arguments(self, node: str) -> tuple[str, ...]:
        """Return the options with which the user's `ssh` reaches a node, and then its destination."""
        host = next(each for each in (*self.nodes, *self.workers) if each.name == node)
        options = ("-F", self.ssh_config) if self.ssh_config else ()
        identity = ("-i", self.identity) if self.identity else ()
        port = ("-p", str(host.port)) if host.port != _SSH_PORT and not host.alias else ()
        return (*options, *identity, *port, host.alias or f"{self.user}@{host.host}")

    @model_validator(mode="after")
    def _check_workers(self, info: ValidationInfo) -> Self:
        if self.workers:
            _unique_nodes((*self.nodes, *self.workers), info)
        return self

    @property
    def addresses(self) -> tuple[str, ...]:
        return tuple(f"{node.host}:{node.port}" for node in self.nodes)

    @property
    def demand(self) -> TransportDemand:
        return TransportDemand(secrets=len(self.ssh_secrets))

    @property
    def can_restore(self) -> bool:
        return True

    @property
    def streams_programs(self) -> bool:
        return True

    @property
    def node_names(self) -> tuple[str, ...]:
        return tuple(node.name for node in self.nodes)

    @property
    def addresses_may_change(self) -> bool:
        return True

    def login_command(self, node: str) -> tuple[str, ...]:
        sudo = () if self.user == "root" else ("sudo",)
        host, jump = next(each for each in (*self.nodes, *self.workers) if each.name == node), self.jump
        words = ["ssh"]
        if jump and not host.alias:
            address = f"[{jump.host}]" if ":" in jump.host else jump.host
            words += ("-J", f"{jump.user or self.user}@{address}:{jump.port}")
        return (*words, *self.own_ssh_arguments(node), *sudo)

    @property
    def ssh_secrets(self) -> tuple[str, ...]:
        if self.own_ssh:
            return ()
        return (self.credentials, *((self.jump.credentials,) if self.jump and self.jump.credentials else ()))


_USUAL_NODES = 3


class SsmTransport(_Transport):
    """Commands on the nodes as root, through Systems Manager Run Command. Needs no stored credentials.

    A cluster file has either `nodes` or `tags`. A run adds the `nodes` that it finds to its own copy.
    """

    kind: Literal["ssm"]
    nodes: Annotated[tuple[SsmNode, ...], AfterValidator(_unique_nodes)] = Field(
        default=(), min_length=1, max_length=MAX_MACHINES, exclude_if=lambda value: not value
    )
    tags: Tags = Field(default={}, exclude_if=lambda value: not value)
    region: str | None = Field(default=None, pattern=r"^[a-z]{2,4}(-[a-z]+)+-\d+$", exclude_if=lambda value: not value)
    role: RoleSpec | None = Field(default=None, exclude_if=lambda value: not value)

    def __hash__(self) -> int:
        return hash((self.nodes, describe_tags(self.tags), self.aws_route))

    @property
    def aws_route(self) -> tuple[str | None, RoleSpec | None]:
        return self.region, self.role

    @model_validator(mode="after")
    def _require_nodes_or_tags(self, info: ValidationInfo) -> Self:
        if not (self.nodes or self.tags) or (self.nodes and self.tags and info.mode != "json"):
            raise ValueError("transport ssm needs either nodes or tags, but not both")
        return self

    @property
    def addresses(self) -> tuple[str, ...]:
        return tuple(node.instance for node in self.nodes) or (f"tagged {describe_tags(self.tags)}",)

    @property
    def machine_tags(self) -> Tags:
        return self.tags

    @property
    def instances(self) -> dict[str, str]:
        return {node.name: node.instance for node in self.nodes}

    @property
    def demand(self) -> TransportDemand:
        hybrid = sum(node.instance.startswith("mi-") for node in self.nodes)
        count = len(self.nodes) or _USUAL_NODES
        return TransportDemand(frozenset({"ssm"}), managed_nodes=count, hybrid_nodes=hybrid)

    @property
    def can_restore(self) -> bool:
        return True

    @property
    def node_names(self) -> tuple[str, ...]:
        return tuple(node.name for node in self.nodes)


class KubernetesTransport(_Transport):
    """Access through the Kubernetes API. `credentials` is a secret with a kubeconfig or {"server", "ca", "token"}.

    `via` selects the method. `port-forward` tunnels gRPC to the etcd pods and needs `etcd_credentials`. `exec` runs
    etcdctl in the etcd pods and uploads from a privileged pod. `pod` does everything in a privileged pod, like SSH.
    The privileged pod runs in `namespace` and is always removed. Its `image` must have sh, chroot and sleep.

    `etcd_namespace` is for a control plane hosted as pods in another cluster. It names the namespace of the etcd pods,
    and the credentials are then those of the hosting cluster.
    """

    kind: Literal["kubernetes"]
    credentials: SecretName
    via: Literal["port-forward", "exec", "pod"] = "port-forward"
    etcd_credentials: SecretName | None = None
    server_name: ServerName | None = None
    image: ImageName = "docker.io/library/busybox:1.36"
    namespace: NodeName = "kube-system"
    etcd_namespace: NodeName | None = None

    @property
    def addresses(self) -> tuple[str, ...]:
        return (f"{self.credentials}, namespace {self.etcd_namespace}" if self.etcd_namespace else self.credentials,)

    @property
    def demand(self) -> TransportDemand:
        return TransportDemand(secrets=2 if self.etcd_credentials else 1)

    @property
    def runs_commands(self) -> bool:
        return self.via != "port-forward"

    @property
    def runs_on_hosts(self) -> bool:
        return self.via == "pod"

    @property
    def method(self) -> str:
        return self.via

    @property
    def hosted_namespace(self) -> str | None:
        return self.etcd_namespace

    @property
    def etcd_secret(self) -> str | None:
        return self.etcd_credentials

    @property
    def api_secret(self) -> str:
        return self.credentials

    @model_validator(mode="after")
    def _check_via(self) -> Self:
        if (self.via == "port-forward") != (self.etcd_credentials is not None):
            raise ValueError("etcd_credentials is required with `via: port-forward`, and not allowed otherwise")
        if self.etcd_namespace is not None and self.via != "port-forward":
            raise ValueError(
                "etcd_namespace requires `via: port-forward`, the only method that reaches hosted control planes"
            )
        return self


class ApiTransport(_Transport):
    """Access to nothing but the objects that the Kubernetes API serves, for driver `kubernetes`.

    Both secrets hold a kubeconfig or {"server", "ca", "token"}. Backups use `credentials`, which needs only the verb
    `list`. Object restores use `restore_credentials`, by default holdfast/ID/restore-token. With `eks`, the stack's
    two roles take the place of both secrets.
    """

    kind: Literal["api"]
    credentials: SecretName | None = None
    restore_credentials: SecretName | None = None
    eks: EksCluster | None = None

    @model_validator(mode="after")
    def _check_credentials(self) -> Self:
        if (self.eks is None) == (self.credentials is None) or (self.eks and self.restore_credentials):
            raise ValueError("transport api needs either credentials, or eks without any secret")
        return self

    @property
    def addresses(self) -> tuple[str, ...]:
        return (self.eks.arn if self.eks else str(self.credentials),)

    @property
    def demand(self) -> TransportDemand:
        # Signing a token for EKS is local, but the function first assumes a role.
        return TransportDemand() if self.eks else TransportDemand(secrets=1)

    @property
    def eks_cluster(self) -> EksCluster | None:
        return self.eks

    @property
    def api_secret(self) -> str | None:
        return self.credentials

    @property
    def own_api_secret(self) -> str | None:
        return self.restore_credentials


NodeTransport = SshTransport | SsmTransport | KubernetesTransport
Transport = Annotated[
    EtcdTransport | SshTransport | SsmTransport | KubernetesTransport | ApiTransport, Field(discriminator="kind")
]


def _default_window(cron: str | None, rate: str | None) -> int:
    """Return the default start window in minutes, which spreads out clusters that share a schedule.

    It is 0 for a schedule that may fire more than once an hour, so that backups do not overlap.
    """
    if rate is not None:
        try:
            interval = parse_duration(re.sub(r"(?i)^\s*rate\(|\)\s*$", "", rate))
        except ValueError:  # common/schedules reports it
            return WINDOW_MINUTES
        return 0 if interval < timedelta(hours=1) else WINDOW_MINUTES
    # The first field is the minute; a macro such as @daily has none.
    once_an_hour = re.match(r"\s*(?:cron\()?\s*(?:[0-9]+\s|@)", cron or "", re.IGNORECASE)
    return WINDOW_MINUTES if once_an_hour else 0


class ScheduleSpec(Model):
    """A backup schedule: exactly one of `cron` (five fields, or EventBridge's six) and `rate` ("6 hours").

    With `adopt`, Holdfast imports the cluster's own newest snapshot instead of taking one.
    """

    cron: str | None = None
    rate: str | None = None
    timezone: TimeZone = "UTC"
    flexible_minutes: Minutes = Field(default=0, ge=0, le=1440)
    paused: bool = False
    adopt: bool = False
    group: bool = False  # back up all clusters in the group, one at a time

    @model_validator(mode="after")
    def _apply_default_window(self) -> Self:
        """Set the default start window without marking the field as set.

        fleet/registry/clusters.py checks `model_fields_set` to tell a default from an explicit value.
        """
        if "flexible_minutes" not in self.model_fields_set:
            object.__setattr__(self, "flexible_minutes", _default_window(self.cron, self.rate))
        return self

    @model_validator(mode="after")
    def _require_cron_or_rate(self) -> Self:
        if (self.cron is None) == (self.rate is None):
            raise ValueError("a schedule needs either cron or rate, but not both")
        return self


class VersionWatchSpec(Model):
    """How often to compare the cluster's version with its newest backup's. If they differ, a backup starts."""

    every: str = "1 hour"
    paused: bool = False


HostPath = Annotated[str, StringConstraints(pattern=r"^/[A-Za-z0-9._/@+-]{1,400}$")]


class GkectlSpec(Model):
    """Settings for `gkectl` and `kubectl` on the admin workstation.

    Without `user_cluster`, the target is the admin cluster.
    """

    kubeconfig: HostPath  # of the admin cluster
    config: HostPath | None = None  # the admin cluster's configuration, needed to restore it
    user_cluster: NodeName | None = None
    # For a control plane in pods: an image with etcd's tools and a shell, if the etcd image lacks them.
    etcd_image: ImageName | None = None


LockMode = Literal["governance", "compliance"]


class LockSpec(Model):
    """Object Lock on every verified backup, for `days` from the start of its run.

    `governance` can be bypassed with `s3:BypassGovernanceRetention`, which no function has. `compliance` cannot be
    removed or shortened, even by the root user or AWS, and the account pays for storage until it expires.
    """

    mode: LockMode
    days: Days = Field(ge=1, le=36_500)


class ClusterSpec(Model):
    """One control plane.

    `id` never changes, because all object keys start with it. `group` names a set of clusters, such as a site.
    `storage`, if set, replaces the installation's storage settings as a whole.
    """

    id: ClusterId
    driver: Annotated[Driver, BeforeValidator(_not_a_provider)]
    description: Annotated[str, StringConstraints(max_length=200)] = ""
    group: ClusterId | None = None
    transport: Transport
    schedule: ScheduleSpec | None = None
    version_watch: VersionWatchSpec | None = None
    retention: RetentionSpec = RetentionSpec()
    lock: LockSpec | None = None
    storage: StorageSpec | None = None
    own_snapshots: OwnSnapshotsSpec | None = None
    gkectl: GkectlSpec | None = None
    compare_members: bool = True  # compare every new backup's HashKV with each member's
    drill: DrillSpec = DrillSpec()
    continuous: Continuous = None
    # Connects continuous backup to etcd, if `transport` cannot or would cost more.
    capture_transport: Transport | None = Field(default=None, exclude_if=lambda value: value is None)

    @model_validator(mode="after")
    def _check_capture(self) -> Self:
        kinds = "of kind etcd, or of kind kubernetes with `via: port-forward`"
        direct = f"capture_transport, {kinds}"
        if self.capture_transport is not None and self.continuous is None:
            raise ValueError("capture_transport requires `continuous`")
        if self.capture_transport is not None and not self.capture_transport.etcd_secret:
            raise ValueError(f"capture_transport must be {kinds}")
        if self.continuous is None or self.capture_transport is not None:
            return self
        if self.gkectl is not None:
            raise ValueError(f"continuous backup cannot watch etcd from the admin workstation: add {direct}")
        if self.captures_by_script and self.continuous.interval < timedelta(minutes=1):
            raise ValueError(f"over Systems Manager, continuous.every must be at least 1m: raise it, or add {direct}")
        return self

    def with_instances(self, instances: Mapping[str, str]) -> Self:
        """Return the spec with the machines that its tags stand for, by node. Listed machines stay as they are."""
        if not self.transport.open_tags:
            return self
        nodes = tuple(SsmNode(name=name, instance=instance) for name, instance in instances.items())
        return self.model_copy(update={"transport": self.transport.model_copy(update={"nodes": nodes})})

    def without_instances(self) -> Self:
        """Undo `with_instances`."""
        if not self.transport.machine_tags:
            return self
        return self.model_copy(update={"transport": self.transport.model_copy(update={"nodes": ()})})

    @property
    def captures_by_script(self) -> bool:
        """Whether continuous backup has to run a command on a node for every poll."""
        return self.capture_transport is None and self.transport.kind == "ssm"

    @model_validator(mode="after")
    def _check_objects_only(self) -> Self:
        if self.objects_only != (self.transport.kind == "api"):
            raise ValueError("driver kubernetes and transport api require each other")
        if self.objects_only and self.continuous is not None:
            raise ValueError(
                "continuous backup watches etcd, which driver kubernetes cannot reach: use a more frequent schedule"
            )
        if self.objects_only and self.own_snapshots is not None:
            raise ValueError("own_snapshots does not apply to driver kubernetes: use driver other to adopt snapshots")
        return self

    @model_validator(mode="after")
    def _check_lock(self) -> Self:
        if self.lock is not None and self.storage is not None and not self.storage.object_lock:
            raise ValueError("`lock` requires S3 Object Lock, but the storage has `object_lock: false`")
        return self

    @model_validator(mode="after")
    def _check_version_watch(self) -> Self:
        if self.version_watch is not None and self.effective_version_watch is None:
            raise ValueError(
                "version_watch requires driver openshift. The version is read on the hosts, so the transport must "
                "also be able to run commands there"
            )
        return self

    @model_validator(mode="after")
    def _check_gkectl(self) -> Self:
        runs_in_pods = self.driver == "gke-onprem-kubeception"
        if (runs_in_pods or self.driver == "gke-onprem-advanced") != (self.gkectl is not None):
            raise ValueError(
                "gkectl is required for drivers gke-onprem-advanced and gke-onprem-kubeception, and not allowed "
                "otherwise"
            )
        if self.gkectl is not None and (self.transport.open_tags or not self.transport.can_restore):
            raise ValueError(
                f"{self.driver} requires transport ssh or ssm, with the admin workstation as the only node"
            )
        if runs_in_pods and self.gkectl is not None and self.gkectl.user_cluster is None:
            raise ValueError("gke-onprem-kubeception needs gkectl.user_cluster: the namespace of its control plane")
        return self

    @model_validator(mode="after")
    def _check_group(self) -> Self:
        if self.schedule is not None and self.schedule.group and self.group is None:
            raise ValueError("schedule.group requires the cluster to be in a group: set the top-level field `group`")
        if self.schedule is not None and self.schedule.group and self.schedule.adopt:
            raise ValueError("schedule.group cannot be combined with schedule.adopt: snapshots are adopted per cluster")
        return self

    @model_validator(mode="after")
    def _check_adopt(self) -> Self:
        if self.schedule is not None and self.schedule.adopt and not self.can_adopt:
            raise ValueError(
                "schedule.adopt needs own_snapshots (the bucket that receives the cluster's snapshots). You can omit "
                "own_snapshots only for k3s, rke2, rke1 or openshift, with a transport that runs commands on the nodes"
            )
        return self

    @property
    def objects_only(self) -> bool:
        """Whether backups list the objects through the Kubernetes API, because etcd is out of reach."""
        return self.driver == "kubernetes"

    @property
    def can_adopt(self) -> bool:
        """Whether Holdfast can locate the cluster's own snapshots."""
        return self.own_snapshots is not None or (
            self.driver in ("k3s", "rke2", "rke1", "openshift") and self.transport.runs_on_hosts
        )

    @property
    def effective_version_watch(self) -> VersionWatchSpec | None:
        """The configured or default version watch, or None if the cluster cannot be watched.

        An OpenShift backup can be restored only into the same version, so OpenShift clusters are watched hourly by
        default.
        """
        if self.driver != "openshift" or not self.transport.runs_on_hosts:
            return None
        return self.version_watch or VersionWatchSpec()


def node_transport(transport: Transport) -> NodeTransport | None:
    """Return the transport if it runs commands on nodes, or None if it connects to etcd."""
    return cast("NodeTransport", transport) if transport.runs_commands else None

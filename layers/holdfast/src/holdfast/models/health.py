"""The health of a cluster's nodes, and the diagnosis that follows from it."""

from datetime import UTC, datetime
from typing import Annotated, Literal, NamedTuple

from pydantic import Field, StringConstraints

from holdfast.models.base import Model, StoredModel
from holdfast.models.etcd import Member, MemberDigest
from holdfast.models.text import SafeText

# What is wrong. "unchecked" means that nothing is known to be, but that some condition of health could not be checked.
Cause = Literal[
    "healthy",
    "unchecked",
    "restore_unfinished",
    "etcd_split",
    "data_lost",
    "disk_full",
    "files_missing",
    "address_changed",
    "certificates_expired",
    "service_down",
    "data_owner",
    "data_damaged",
    "member_missing",
    "node_unreachable",
    "quota_exceeded",
    "api_down",
    "webhook_down",
    "objects_deleted",
    "unknown",
    "data_misplaced",
    "data_behind",
    "disk_read_only",
    "process_frozen",
    "manifest_broken",
    "image_missing",
    "port_blocked",
    "etcd_down",
    "endpoint_down",
    "controller_down",
    "node_not_ready",
    "writes_fail",
    "workload_down",
    "certificates_foreign",
]
# From the gentlest to the one that loses most.
Cure = Literal[
    "none", "repair", "restore_objects", "replace_member", "restore_own_data", "restore_log", "restore_backup"
]
# "unchecked": there is a database file, which nothing has read. "lost": every member was read, and none is sound.
DataState = Literal["intact", "unchecked", "lost", "unknown"]


class TailLine(NamedTuple):
    """The last of the similar lines in a program's log (node_scripts/health_logs.sh)."""

    number: int
    run: int  # grows with each start of the program
    level: SafeText  # I, W, E or F
    repeats: int
    stamp: SafeText  # in the program's own format
    fields: SafeText  # NAME=VALUE, separated by spaces
    text: SafeText


class NodeClock(StoredModel):
    now: int = 0  # Unix time
    zone: SafeText = "+0000"
    uptime_s: int = 0


class LogMessage(StoredModel):
    """A warning or an error. Lines that differ only in numbers, addresses or ids count as one message."""

    text: SafeText
    count: int = 1
    age_s: int | None = None  # of its last line, or None if the log has no times


class Program(StoredModel):
    """A program of the control plane on one node. It is "frozen" if a signal has suspended it."""

    state: Literal["running", "frozen", "stopped", "unknown"] = "unknown"
    pid: int = 0
    age_s: int = 0
    log: SafeText = ""  # its last error since the boot, and since it was last up
    is_fatal: bool = False  # that error ended it
    kubelet_log: SafeText = ""  # why kubelet does not start it
    source: SafeText = Field(default="", exclude_if=lambda value: not value)  # a key of HealthProbe.tails
    messages: tuple[LogMessage, ...] = Field(default=(), exclude_if=lambda value: not value)  # the most telling first
    restarts: int = Field(default=0, exclude_if=lambda value: not value)  # as kubelet or systemd counts them
    last_end: SafeText = Field(default="", exclude_if=lambda value: not value)  # how its last finished run ended
    # How long ago its last run but one came up, if it has been restarting since then. Otherwise 0.
    looping_s: int = Field(default=0, exclude_if=lambda value: not value)


class Proof(StoredModel):
    """The result of one test of health. "absent" means that the object to be tested does not exist."""

    state: Literal["passed", "failed", "absent", "unknown"] = "unknown"
    detail: SafeText = ""
    http_status: int = Field(default=0, exclude_if=lambda value: not value)  # of a rejection


class Peer(StoredModel):
    """An etcd member, as a node sees it (health_peers.sh). The ids are "0" unless it has returned its status."""

    url: SafeText
    port: Literal["open", "refused", "blocked", "unknown"] = "unknown"
    member_id: str = "0"
    leader_id: str = "0"
    cluster_id: str = Field(default="0", exclude_if=lambda value: value == "0")
    members: tuple[Member, ...] = ()

    @property
    def has_responded(self) -> bool:
        return self.member_id != "0"

    @property
    def has_leader(self) -> bool:
        return self.leader_id != "0"


class NodeCondition(StoredModel):
    """A bad condition, such as NotReady or DiskPressure, with the first of the Nodes that have it."""

    type: SafeText
    count: int
    nodes: tuple[SafeText, ...] = ()


class IdleWorkload(StoredModel):
    """A workload in kube-system that wants pods, and has none that is ready."""

    kind: Literal["deployment", "statefulset", "daemonset"]
    name: SafeText
    age: SafeText = ""  # as kubectl prints it


class TroubledPod(StoredModel):
    """A pod in kube-system that is not ready, or has restarted in the last ten minutes."""

    name: SafeText
    is_ready: bool = False
    status: SafeText = ""
    restarts: int = 0
    age: SafeText = ""  # since its last restart or its creation, as kubectl prints it
    exit_code: int = 0
    exit_reason: SafeText = ""
    warning: SafeText = Field(default="", exclude_if=lambda value: not value)  # its last such Event


class ClusterState(StoredModel):
    """The report of node_scripts/health_cluster.sh."""

    nodes: int = 0
    conditions: tuple[NodeCondition, ...] = ()
    workloads: tuple[IdleWorkload, ...] = ()
    pods: tuple[TroubledPod, ...] = ()


class DataFolder(StoredModel):
    """A member's files outside the configured place (node_scripts/health_data.sh). `path` contains snap/db."""

    path: Annotated[str, StringConstraints(pattern=r"^/[^\x00-\x1f\x7f]*$")]
    is_open: bool = False  # a running etcd uses it
    is_own: bool = False  # its files were seen to name the peer URL of this node's member
    revision: int | None = None  # None if the database was not read, or is damaged
    log_head: Annotated[str, StringConstraints(pattern=r"^(?:[0-9a-f]{2})*$")] = ""  # the start of its log, in hex
    files: tuple[tuple[int, int], ...] = ()  # (size, modification time) of the database, then of each log file

    @property
    def db_size(self) -> int:
        return self.files[0][0] if self.files else 0

    @property
    def wal_size(self) -> int:
        return sum(size for size, _ in self.files[1:])

    @property
    def written_at(self) -> datetime:
        return datetime.fromtimestamp(max((time for _, time in self.files), default=0), UTC)


class HealthProbe(StoredModel):
    """The report of node_scripts/health.sh, which hides the secrets in what it quotes."""

    service: Literal["up", "down", "unknown"] = "unknown"
    service_log: SafeText = ""
    runtime: Literal["up", "down", "unknown"] = "unknown"
    device: Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9_.-]*$")] = ""  # that of the default route
    api: Literal["up", "unready", "down", "unknown"] = "unknown"
    api_log: SafeText = ""
    webhook: Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9._-]*$")] = ""  # it could not be called
    webhook_configuration: SafeText = ""  # the object that has it, as KIND/NAME
    etcd_log: SafeText = ""
    data: Literal["sound", "damaged", "unknown"] = "unknown"  # the database file of a member that does not respond
    revision: int = 0  # of that file, if it is sound
    start_index: int = 0  # the last Raft entry in the database when the running etcd started; 0 if unknown
    etcd_service: Literal["up", "down", "unknown"] = "unknown"  # etcd's unit, on a host that also has kubelet
    client: Literal["crictl", "ctr", "docker", ""] = ""  # it reaches the container runtime
    unmounted: SafeText = ""  # a mount point of etcd's data that is in /etc/fstab, but not mounted
    read_only: bool = False  # the file system of etcd's data
    no_inodes: bool = Field(default=False, exclude_if=lambda value: not value)  # on that file system
    # etcd's own certificates that are not valid for the address which it advertises.
    foreign_certificates: tuple[SafeText, ...] = Field(default=(), exclude_if=lambda value: not value)
    absent: tuple[SafeText, ...] | None = None  # the files that a backup recorded and the node lacks; None if unchecked
    missing_images: tuple[SafeText, ...] = ()
    missing_programs: tuple[SafeText, ...] = ()  # of those that repairs use
    programs: dict[str, Program] = Field(default_factory=dict)  # by container name, plus "service" and "runtime"
    ports: dict[SafeText, Literal["open", "refused", "blocked", "unknown"]] = Field(default_factory=dict)
    proofs: dict[str, Proof] = Field(default_factory=dict)
    peers: tuple[Peer, ...] = Field(default=(), exclude_if=lambda value: not value)
    digest: MemberDigest | None = Field(default=None, exclude_if=lambda value: value is None)  # only on request
    cluster: ClusterState | None = Field(
        default=None, exclude_if=lambda value: value is None
    )  # None if it was not read
    folders: tuple[DataFolder, ...] = Field(default=(), exclude_if=lambda value: not value)
    # The running etcd has another database open than the configured one.
    runs_elsewhere: bool = Field(default=False, exclude_if=lambda value: not value)
    # The revision of the API server's cache of Pods, and etcd's a moment later. Both are 0 if either is unknown.
    cache_revision: int = Field(default=0, exclude_if=lambda value: not value)
    etcd_revision: int = Field(default=0, exclude_if=lambda value: not value)
    # The ends of the logs, until formats/node_output/program_logs.py has turned them into the fields of `programs`.
    tails: dict[str, tuple[TailLine, ...]] = Field(default_factory=dict, exclude_if=lambda value: not value)
    clock: NodeClock | None = Field(default=None, exclude_if=lambda value: value is None)

    def program(self, name: str) -> Program:
        return self.programs.get(name) or Program()

    def proof(self, name: str) -> Proof:
        return self.proofs.get(name) or Proof()


class Check(Model):
    """One aspect of a node. `text` is a word or two. A node that has no such part is "absent"."""

    state: Literal["ok", "failed", "unknown", "absent"]
    text: str


class Fault(Model):
    """Something that is wrong on a node. In `text`, `{nodes}` stands for the nodes that have it."""

    cause: Cause
    text: str
    detail: str = ""  # the evidence, such as a log line
    component: str = Field(default="", exclude=True)  # a key of HealthProbe.programs, if the fault is one program's
    is_symptom: bool = Field(default=False, exclude=True)  # nothing proves why it fails
    # When it keeps a restore from finishing: "without_files" unless the restore brings back the node's lost files,
    # "with_own_files" unless it replaces the node's files, and "as_cause" only if no fault of etcd explains it.
    blocks_restore: Literal["never", "as_cause", "with_own_files", "without_files", "always"] = Field(
        default="never", exclude=True
    )


class ProgramEvidence(Model):
    """What a failing program has logged, and how its runs have ended."""

    program: str
    messages: tuple[LogMessage, ...] = ()
    restarts: int = 0
    age_s: int | None = None  # None unless it runs
    last_end: str = ""


class NodeHealth(Model):
    """One node of the cluster file. `faults` are ordered so that none is caused by a later one."""

    node: str
    reachable: Check
    service: Check
    files: Check
    certificates: Check
    disk: Check
    address: Check
    etcd: Check
    api_server: Check
    data: Check
    faults: tuple[Fault, ...] = ()
    changes: tuple[str, ...] | None = None  # since the last healthy backup; None if no backup can tell
    programs: tuple[ProgramEvidence, ...] = Field(default=(), exclude_if=lambda value: not value)  # the faulty ones

    def has(self, cause: Cause) -> bool:
        return any(fault.cause == cause for fault in self.faults)


class Effects(Model):
    """What a command does. etcd's members are named by their nodes, or by their ids if they have none."""

    stops: tuple[str, ...] = ()
    removes: tuple[str, ...] = ()  # from the member list
    overwrites: tuple[str, ...] = ()  # their data is no longer used
    saves: tuple[str, ...] = ()
    saved_in: str = ""  # "" if a run's plan names the place
    restores: bool = False
    despite_quorum: bool = False  # etcd works, but has another cluster's data or keys
    restarts: tuple[str, ...] = ()  # the programs that it ends on each of the command's nodes
    assigns: str = ""  # an IP address
    deletes_nodes: tuple[str, ...] = ()


class AdvisedRestore(Model):
    """The options of a restore. It names a `backup` only if the run would choose the running cluster's data."""

    allow: tuple[str, ...] = ()
    new_hosts: bool = False
    backup: str = ""


class CureCommand(Model):
    """A command line for the operator, to run as root on each of `nodes`, or on a workstation if there are none."""

    line: str
    nodes: tuple[str, ...] = ()
    replaces: str = Field(default="", exclude=True)  # the node whose member the command replaces
    backs_up: bool = Field(default=False, exclude=True)  # it takes the backup that the next command needs
    needs_stack: bool = Field(default=False, exclude=True)
    effects: Effects = Field(default=Effects(), exclude=True)
    restore: AdvisedRestore | None = Field(default=None, exclude=True)  # if that is what the line starts


class ReadCommand(CureCommand):
    """A command that changes nothing. Any other is printed only for a proved cause."""


class AssistedCure(Model):
    """A cure that registers the cluster, so that Holdfast can carry it out."""

    advice: str
    commands: tuple[CureCommand, ...]


class Diagnosis(Model):
    """The cause of an outage, the evidence for it, and the cure that loses least."""

    cause: Cause
    summary: str  # one sentence, without a full stop
    data: DataState
    evidence: tuple[str, ...] = ()
    cure: Cure = "none"
    advice: str = ""  # introduces `commands`
    manual_advice: str = Field(default="", exclude=True)  # replaces `advice` if there is no stack
    commands: tuple[CureCommand, ...] = ()
    move: AdvisedRestore | None = Field(default=None, exclude=True)  # which `advice` offers in place of the repair
    is_symptom: bool = Field(default=False, exclude=True)  # the cause is not proved
    nodes: tuple[NodeHealth, ...] = ()
    notes: tuple[str, ...] = ()  # what has changed or was not checked, which need not be a fault
    # Those of `notes` that ask for nothing.
    background: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    # For a cluster that is not registered: the shorter alternative to `advice` and `commands`.
    assisted: AssistedCure | None = Field(default=None, exclude_if=lambda value: value is None)

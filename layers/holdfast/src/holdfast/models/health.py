"""The health of a cluster's nodes, and the diagnosis that follows from it."""

from typing import Annotated, Literal

from pydantic import Field, StringConstraints

from holdfast.models.base import Model, StoredModel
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
]
# From the gentlest to the one that loses most.
Cure = Literal[
    "none", "repair", "restore_objects", "replace_member", "restore_own_data", "restore_log", "restore_backup"
]
# "unchecked": there is a database file, which nothing has read. "lost": no reachable node has sound data.
DataState = Literal["intact", "unchecked", "lost", "unknown"]


class HealthProbe(StoredModel):
    """The report of node/health.sh. A log line is reported only for what is down, with its secrets hidden."""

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


class Check(Model):
    """One aspect of a node. `text` is a word or two. A node that has no such part is "absent"."""

    state: Literal["ok", "failed", "unknown", "absent"]
    text: str


class Fault(Model):
    """Something that is wrong on a node. In `text`, `{nodes}` stands for the nodes that have it."""

    cause: Cause
    text: str
    detail: str = ""  # the evidence, such as a log line
    # When it keeps a restore from finishing: "without_files" unless the restore brings back the node's lost files, and
    # "as_cause" only if no fault of etcd explains it.
    blocks_restore: Literal["never", "as_cause", "without_files", "always"] = Field(default="never", exclude=True)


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

    def has(self, cause: Cause) -> bool:
        return any(fault.cause == cause for fault in self.faults)


class CureCommand(Model):
    """A command line for the operator, to run as root on each of `nodes`, or on a workstation if there are none."""

    line: str
    nodes: tuple[str, ...] = ()


class Diagnosis(Model):
    """The cause of an outage, the evidence for it, and the cure that loses least."""

    cause: Cause
    summary: str  # one sentence, without a full stop
    data: DataState
    evidence: tuple[str, ...] = ()
    cure: Cure = "none"
    advice: str = ""  # introduces `commands`
    commands: tuple[CureCommand, ...] = ()
    nodes: tuple[NodeHealth, ...] = ()

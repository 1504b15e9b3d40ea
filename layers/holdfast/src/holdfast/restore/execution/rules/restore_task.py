"""The interface for distributions whose members are restored and replaced individually.

The planner describes the work as a task, based on the backup and the members. The distribution, which knows the file
layout, turns that task into ordered steps with their variables (models/restore.py).
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Protocol

from holdfast.common.timeouts import TIMEOUT_MARGIN_S
from holdfast.models.backup import Compression, SecretsBundle
from holdfast.models.node import ApiServerLayout, EtcdLayout, EtcdUnit, NodeSurvey
from holdfast.models.restore import PodFile, RestoreFacts, RestoreStep
from holdfast.models.restore_options import RestoreMode
from holdfast.models.settings import NodeSettings
from holdfast.restore.plan.rules.hosts.host_moves import Relocation


@dataclass(frozen=True)
class Renewal:
    """The paths of certificates to sign again, and of the certificate authorities that may have issued them."""

    paths: tuple[str, ...]
    authorities: tuple[str, ...]


@dataclass(frozen=True)
class TaskNode:
    """A node that takes part in a restore or replacement.

    Attributes:
        name: Its name in Kubernetes.
        data_dir: etcd's data directory on the host.
        static_pod_dir: The static pod folder, or "".
        unit: etcd's systemd unit, or "" for a static pod and for a new host that lacks the unit.
        current_pods: The control plane's current static pods.
        desired_pods: The static pods to run afterwards, including those from a bundle.
        name_override: `name` if it differs from the hostname, else "".
        boot_units: The kubelet and runtime units that systemd started at boot.
        etcd_unit: The files of etcd's systemd unit, if they are known.
        events_unit: The same for a second etcd that stores events.
        was_crashing: Its control plane's pods have probably been crashing, so kubelet would delay their start.
        renewal: The certificates in its bundle that have to be renewed.
        settings: Those in the files that it will have. If they are unknown, the scripts in pattern_edits/ edit them.
        kept_settings: Those in its own files, if the bundle supplies only the missing ones.
        absent: The files that the backup's settings name, and that it lacks.
    """

    node: str
    name: str
    data_dir: str
    static_pod_dir: str = ""
    member: EtcdLayout | None = None
    unit: str = ""
    apiserver: ApiServerLayout | None = None
    current_pods: tuple[PodFile, ...] = ()
    desired_pods: tuple[PodFile, ...] = ()
    kubelet: bool = True
    bundle: SecretsBundle | None = None
    name_override: str = ""
    boot_units: tuple[str, ...] = ()
    etcd_unit: EtcdUnit | None = None
    events_unit: EtcdUnit | None = None
    was_crashing: bool = False
    renewal: Renewal | None = None
    settings: NodeSettings | None = None
    kept_settings: NodeSettings | None = None
    absent: tuple[str, ...] = ()

    @property
    def is_worker(self) -> bool:
        return not (self.member or self.apiserver or self.desired_pods or self.bundle)

    @property
    def known_settings(self) -> NodeSettings:
        return self.settings or NodeSettings()

    @property
    def desired_unit(self) -> str:
        """The unit that runs etcd afterwards, which may come from the bundle; "" for a static pod."""
        return self.unit or (self.etcd_unit.name if self.etcd_unit else "")


def settings_of(survey: NodeSurvey | None, bundle: SecretsBundle | None) -> NodeSettings | None:
    """Return the survey's settings if they are complete, and describe the bundle too."""
    settings = survey.settings if survey and (bundle is None or bundle.is_as_surveyed) else None
    return settings if settings and settings.is_complete else None


def have_settings(nodes: Iterable[TaskNode]) -> bool:
    """Return whether the edits of all these nodes can be planned. A step has one script for all its nodes."""
    return all(each.settings is not None for each in nodes)


@dataclass(frozen=True)
class RestoreTask:
    """The input for a restore's steps. Sizes are in bytes.

    `bump` is added to the backup's `revision`. It is 0 if a node's tool lacks --bump-revision. `token` is a new
    cluster token, so that members of the old cluster are rejected if they come back. If the database `needs_space`, it
    has to shrink to below `quota`, which is 0 if it is unknown.
    """

    run_id: str
    mode: RestoreMode
    nodes: tuple[TaskNode, ...]
    token: str
    sha256: str
    raw_size: int
    compression: Compression
    revision: int
    bump: int
    needs_space: bool = False
    quota: int = 0
    keeps_files: bool = False  # the bundles supply only the files that are missing
    relocation: Relocation | None = None  # in mode new-hosts
    former_hosts: tuple[str, ...] = ()  # the names and addresses of the backup's machines that have been replaced
    workers: tuple[TaskNode, ...] = ()  # beside `nodes`: they only get the API's new address


@dataclass(frozen=True)
class ReplaceTask:
    """The input for a replacement's steps.

    `node` gets a new, empty member. `helper` is a node with a healthy member; it runs the commands that change the
    member list. `member_id` is the member to remove, or "" if it is no longer listed. `others` are the nodes of the
    remaining healthy members, including the helper. `initial_cluster` lists all remaining members and the new one.
    `tallies` describe the quorum before the removal, after it, and after the promotion.
    """

    run_id: str
    node: TaskNode
    helper: TaskNode
    others: tuple[TaskNode, ...]
    member_id: str
    initial_cluster: str
    voters: int
    raw_size: int
    tallies: tuple[str, str, str]
    # If the member moves to another machine: that move, the old member's name, and all other reachable nodes.
    relocation: Relocation | None = None
    member_name: str = ""
    bystanders: tuple[TaskNode, ...] = ()
    workers: tuple[TaskNode, ...] = ()  # as in `RestoreTask`


class MemberRestorer(Protocol):
    """Restores members on nodes that keep their files. `renewal_hint` is the hint for expiring certificates."""

    renewal_hint: str

    def certificates(self, survey: NodeSurvey) -> tuple[str, ...]:
        """Return the host paths of the control plane's certificates, which may not all exist."""

    def assumed_facts(self, survey: NodeSurvey, etcd_version: str) -> RestoreFacts:
        """Predict a node's facts from its survey. Used to write a backup's runbook and to list a bundle's pods."""

    def restore_steps(self, task: RestoreTask) -> tuple[RestoreStep, ...]: ...


class RestoreDriver(MemberRestorer, Protocol):
    """A `MemberRestorer` that also replaces members and restores node files from a backup.

    `kubelet_certificate_hint` explains how to create a kubelet's certificate.
    """

    kubelet_certificate_hint: str

    def replace_steps(self, task: ReplaceTask) -> tuple[RestoreStep, ...]: ...


def report_step() -> RestoreStep:
    """Return the last step of every plan, which has no script."""
    return RestoreStep(
        name="report",
        phase="Finished",
        title="Store the report, publish the outcome, release the lease",
        timeout_s=TIMEOUT_MARGIN_S,
        done_when="the outcome is published",
    )

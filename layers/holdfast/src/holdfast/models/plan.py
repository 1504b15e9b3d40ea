"""Findings and backup plans. A plan is data: it records what was decided, why, and which step runs where."""

from typing import Literal, Self

from pydantic import Field

from holdfast.models.backup import (
    Contradiction,
    MergeOrigin,
    SecretsBundle,
    SnapshotObject,
    SnapshotSource,
    TransportKind,
)
from holdfast.models.base import BackupId, ClusterId, Model, RunId, Utc
from holdfast.models.imports import Upload
from holdfast.models.node import NodePath, NodeSurvey, OwnSnapshot


class Finding(Model):
    """The result of one preflight check."""

    level: Literal["refuse", "warn", "info"]  # `refuse` stops the run before it changes anything
    code: str
    text: str
    hint: str = ""
    passes: bool = False  # the cause is temporary, like a rollout, so a retry may succeed
    # The steps by which a lasting fault has become worse, such as further members down. Each is announced.
    escalation: int = Field(default=0, exclude_if=lambda value: not value)

    def escalated(self, steps: int) -> Self:
        return self.model_copy(update={"escalation": steps})


def refuse(code: str, text: str, hint: str = "", *, transient: bool = False) -> Finding:
    """Return a finding that stops the run before it changes anything."""
    return Finding(level="refuse", code=code, text=text, hint=hint, passes=transient)


def warn(code: str, text: str, hint: str = "") -> Finding:
    """Return a finding that needs attention but does not stop the run."""
    return Finding(level="warn", code=code, text=text, hint=hint)


def info(code: str, text: str, hint: str = "") -> Finding:
    """Return a finding that explains what the run does."""
    return Finding(level="info", code=code, text=text, hint=hint)


class MemberChoice(Model):
    """The member that the snapshot is taken from."""

    endpoint: str
    member_id: str
    name: str
    version: str
    reason: str  # one sentence
    node: str = ""  # the member's node; "" with direct access to etcd
    contradiction: Contradiction = Field(default="", exclude_if=lambda value: not value)  # by an earlier comparison


class Step(Model):
    """One step. `undo` describes its rollback, and is empty if none is needed."""

    name: str
    where: str
    action: str
    done_when: str
    timeout_s: int
    idempotent: bool
    undo: str = ""


class Phase(Model):
    name: Literal["Started", "Snapshot", "Secrets", "Seal", "Verify", "Lock", "Retain", "Finished"]
    steps: tuple[Step, ...]


class MergePlan(Model):
    """What a merge takes from the signed manifests of its base, and of the next backup."""

    origin: MergeOrigin
    source: SnapshotSource
    base: SnapshotObject
    bundles: tuple[SecretsBundle, ...] = ()
    next_bundles: tuple[SecretsBundle, ...] = ()  # set if the next backup has other encryption keys


class BackupPlan(Model):
    """Everything that the later phases of a backup need to know."""

    cluster_id: ClusterId
    run_id: RunId
    backup_id: BackupId
    kind: Literal["recurring", "manual"]
    made_at: Utc
    driver: str
    transport: TransportKind = "etcd"
    etcd_cluster_id: str
    member: MemberChoice
    expected_bytes: int  # the size of the database file as the chosen member reports it
    part_bytes: int  # the size of one part of the multipart upload
    surveys: tuple[NodeSurvey, ...] = ()  # empty if no command runs on a node
    force: bool = False  # the request asked for a backup even while the cluster is changing
    # True if one command creates both the snapshot and the node's secrets bundle, which are then usable only together.
    pair: bool = False
    keep_at: NodePath | None = None  # if set, the bundle stays in this folder on its node and is not uploaded
    # The cluster's own snapshot to adopt; None if Holdfast takes one.
    adopted: OwnSnapshot | None = None
    # The cluster's member names. Set only when adopting from a bucket, which other clusters may share.
    members: tuple[str, ...] = ()
    # Set if `adopted` is a file from the user's disk.
    upload: Upload | None = Field(default=None, exclude_if=lambda value: value is None)
    merge: MergePlan | None = Field(default=None, exclude_if=lambda value: value is None)
    # Set if the member is down, so that the snapshot is a copy of this file.
    database_file: NodePath | None = Field(default=None, exclude_if=lambda value: value is None)
    # An earlier emergency backup of the same restore that has the nodes' files.
    files_in: BackupId | None = Field(default=None, exclude_if=lambda value: value is None)
    # Over Systems Manager: the instance id of each node, also of the unreachable ones.
    instances: dict[str, str] = Field(default_factory=dict, exclude_if=lambda value: not value)
    # The members to try if `member` fails, best first. They move to the run's state before the plan is stored.
    standbys: tuple[MemberChoice, ...] = Field(default=(), exclude_if=lambda value: not value)
    findings: tuple[Finding, ...]
    phases: tuple[Phase, ...] = ()  # unused, but stored plans have it

    @property
    def bundle_nodes(self) -> tuple[str, ...]:
        """The nodes that upload a secrets bundle."""
        if self.pair:
            return (self.member.node,)
        return tuple(survey.node for survey in self.surveys if survey.bundle_paths)

    def without_standbys(self) -> Self:
        return self.model_copy(update={"standbys": ()})

    def with_member(self, member: MemberChoice | None) -> Self:
        """Return the plan as carried out by `member`, if that has taken over from the planned one."""
        return self.model_copy(update={"member": member}) if member else self

    def snapshot_source(self, *, fallback_version: str = "", platform_version: str = "") -> SnapshotSource:
        """Describe the chosen member for a manifest. `fallback_version` is used if it reported no etcd version."""
        return SnapshotSource(
            driver=self.driver,
            transport=self.transport,
            etcd_cluster_id=self.etcd_cluster_id,
            etcd_version=self.member.version or fallback_version,
            endpoint=self.member.endpoint,
            member_id=self.member.member_id,
            member_name=self.member.name,
            node=self.member.node,
            reason=self.member.reason,
            platform_version=platform_version,
            own_snapshot=self.adopted.name if self.adopted else "",
            contradiction=self.member.contradiction,
        )

    @property
    def is_from_live_member(self) -> bool:
        """Whether the run takes its snapshot from a running etcd member, so that the others hold the same revision.

        The revision of a merged or adopted snapshot may have been compacted, or reused after a restore.
        """
        has_members = self.driver != "kubernetes" and not any(survey.uses_sqlite for survey in self.surveys)
        return has_members and self.merge is None and self.adopted is None and self.database_file is None

"""A run's input, the state passed between its phases, and its outcome."""

import json
from typing import Annotated, Any, Literal, Self

from pydantic import Field, StringConstraints, model_validator

from holdfast.errors import HoldfastError
from holdfast.models.approval import ApprovalRequest
from holdfast.models.backup import Compression, Kind, SecretsBundle, SnapshotObject
from holdfast.models.backup_name import BackupName
from holdfast.models.base import (
    JSON_NAMES,
    BackupId,
    BackupReference,
    ClusterId,
    ExecutionInput,
    Model,
    RunId,
    Sha256Hex,
    StoredModel,
    Utc,
    is_merged,
    json_name,
)
from holdfast.models.cluster import LockSpec
from holdfast.models.continuous import MergedPoint, RecoveryTarget
from holdfast.models.data_loss import LostData
from holdfast.models.etcd import EndpointFailure
from holdfast.models.imports import Upload
from holdfast.models.listing import ApiListing
from holdfast.models.node import NodeEtcd, NodeStep, NodeSurvey, SnapshotName, StepKey
from holdfast.models.plan import MemberChoice
from holdfast.models.replay import ReplayRequest
from holdfast.models.restore_options import Allowance
from holdfast.models.salvage import SalvageReport
from holdfast.models.text import SafeText

# The placeholder for an execution whose input names no cluster.
UNKNOWN_CLUSTER = "unknown"
ExecutionName = Annotated[str, StringConstraints(min_length=1, max_length=80)]
PhaseName = Literal["Started", "Snapshot", "Secrets", "Seal", "Verify", "Lock", "Retain", "Finished"]
RunStatus = Literal["running", "succeeded", "failed", "refused"]
Job = Literal["backup", "restore", "replace-member", "restore-quorum", "approve-csrs", "restore-objects"]
# When to back up: always (""), or only if the cluster's version differs from its newest backup's ("version-changed").
BackupCondition = Literal["", "version-changed"]
# How the race between an abort and a run's point of no return was decided.
Direction = Literal["abort", "finish"]


class BackupRequest(ExecutionInput):
    """The input of the backup state machine, from a schedule, the CLI, the API or the console."""

    cluster: ClusterId
    kind: Kind = "manual"
    name: BackupName | None = Field(default=None, exclude_if=lambda value: value is None)
    # Back up even while the cluster is changing. The backup is then marked `possibly_dirty` in its manifest.
    force: bool = False
    when: BackupCondition = ""
    # Adopt one of the cluster's own snapshots: the newest, or the one named by `own_snapshot`.
    adopt: bool = False
    own_snapshot: SnapshotName | None = None
    # With `adopt`: adopt the file that `holdfast backup import` has uploaded for this run.
    upload: Upload | None = Field(default=None, exclude_if=lambda value: value is None)
    # Verify this backup again instead of taking a new one.
    verify: BackupReference | None = None
    # A restore is waiting for the result. With `verify`, verify no other backups; with `target`, await no capture.
    urgent: bool = Field(default=False, exclude_if=lambda value: not value)
    # Merge this point of the continuous log into a backup, without contacting the cluster.
    target: RecoveryTarget | None = Field(default=None, exclude_if=lambda value: value is None)
    allow: tuple[Allowance, ...] = Field(default=(), exclude_if=lambda value: not value)  # only with `target`
    # Only for a restore, which seals the result itself: replay the write-ahead logs that it has uploaded.
    replay: ReplayRequest | None = Field(default=None, exclude_if=lambda value: value is None)

    @model_validator(mode="after")
    def _check_verify_is_exclusive(self) -> Self:
        if self.verify and (self.force or self.when or self.adopt or self.own_snapshot):
            raise ValueError("verify cannot be combined with options for a new backup")
        if self.target and (self.force or self.when or self.adopt or self.own_snapshot or self.verify):
            raise ValueError("target can only be combined with allow")
        if self.replay and (self.force or self.when or self.adopt or self.verify or self.target or self.name):
            raise ValueError("replay cannot be combined with other options")
        if self.replay and not all(key.startswith(f"{self.cluster}/") for key in self.replay.keys):
            raise ValueError("replay can only read the cluster's own objects")
        if self.name and (self.verify or self.target or self.kind != "manual"):
            raise ValueError("only a new manual backup can have a name")
        if self.upload and (not self.adopt or self.own_snapshot or self.kind != "manual"):
            raise ValueError("upload needs adopt and the kind manual, and cannot be combined with own_snapshot")
        return self


class BackupRun(Model):
    """The input of every state after `Started`, without data or secrets. Everything else is in the stored plan."""

    run_id: RunId
    cluster_id: ClusterId
    backup_id: BackupId
    kind: Kind
    started_at: Utc
    name: str = Field(default="", exclude_if=lambda value: not value)  # the backup's
    imported: bool = Field(default=False, exclude_if=lambda value: not value)
    urgent: bool = Field(default=False, exclude_if=lambda value: not value)  # as in BackupRequest


class ScheduleEvent(Model):
    """What EventBridge Scheduler sends to the function start_backup."""

    cluster: ClusterId
    scheduled_time: Utc
    kind: Literal["recurring"] = "recurring"
    when: BackupCondition = ""
    adopt: bool = False  # as in BackupRequest
    group: bool = False  # back up all clusters in the cluster's group


class StartedRun(Model):
    """A requested run."""

    run_id: RunId
    new: bool  # False if an execution with that name already exists, because the event was delivered twice
    execution: str = ""  # the execution's name if it differs from the run id, as for a resumed run or a group backup


class Pending(Model):
    """The polling state of a phase, including the results so far.

    The state machine waits `wait_s` seconds, then calls the phase again with this value.
    """

    stage: str  # the current stage within the phase
    wait_s: int = Field(ge=1, le=300)
    since: Utc
    steps: tuple[NodeStep, ...] = ()
    surveys: tuple[NodeSurvey, ...] = ()  # from the nodes that have responded
    etcds: tuple[NodeEtcd, ...] = ()  # from the members that have responded
    failures: tuple[EndpointFailure, ...] = ()  # nodes that failed permanently
    upload_id: str = ""  # the node's multipart upload
    compression: Compression = "zstd"  # determines the uploaded object's name
    listed_at: Utc | None = None  # when the part URLs were presigned
    bundles: tuple[SecretsBundle, ...] = ()  # uploaded so far
    notes: tuple[str, ...] = ()  # for the manifest
    # With tags: the instance ids of the machines that the run has found and of those that it leaves out, by node.
    machines: dict[str, str] = Field(default_factory=dict, exclude_if=lambda value: not value)
    unproved: dict[str, str] = Field(default_factory=dict, exclude_if=lambda value: not value)
    # While they are being surveyed, `machines` has all candidates, and this names those that have the tags.
    tagged: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    # Each node's RestoreFacts, in the last stage of a backup's preflight.
    facts: dict[str, dict[str, Any]] = Field(default_factory=dict, exclude_if=lambda value: not value)


class Verification(Model):
    """The result of the Verify state.

    A backup can be intact but possibly dirty. It is then not `verified`, is not locked, and does not cause other
    backups to be removed.
    """

    verified: bool


class ErrorInfo(StoredModel):
    code: str
    family: str
    message: str
    hint: str = ""
    step: str = Field(default="", exclude_if=lambda value: not value)  # the restore step that the message names

    @classmethod
    def of(cls, error: HoldfastError) -> Self:
        return cls(code=error.code, family=error.family, message=error.message, hint=error.hint, step=error.step)

    @property
    def display_code(self) -> str:
        """The code to display.

        A run that is aborted before approval is stored as `approval_declined`, and programs may depend on that code.
        It is displayed as `run_aborted`, which is what the user who aborted it expects.
        """
        return "run_aborted" if self.code == "approval_declined" else self.code


class BackupState(Model):
    """The state passed from Started to Lock.

    It contains no snapshot data or secrets. Step Functions limits it to 262,144 bytes of JSON.
    """

    run: BackupRun
    pending: Pending | None = None  # None when the phase is done
    bundled: bool = False  # at least one node has files for a secrets bundle
    snapshot: SnapshotObject | None = None
    # The step whose directory holds the secrets bundle. Set only if the node created the bundle with the snapshot.
    kept: StepKey | None = None
    possibly_dirty: bool = False
    # The snapshot overlapped a rollout or precedes one, so the cluster's version may have changed.
    rolled_out: bool = False
    bundles: tuple[SecretsBundle, ...] = ()
    failed_bundle_nodes: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    lock: LockSpec | None = None  # from the cluster's spec at the start of the run
    plan_sha256: Sha256Hex | None = None  # of the stored plan; None before there is one
    notes: tuple[str, ...] = ()  # stored as warnings in the manifest
    warnings: tuple[str, ...] = ()  # reported only in the outcome
    skipped: SafeText | None = None  # why no backup is due
    verification: Verification | None = None  # None until Verify is done
    read_again: bool = False  # the run verifies an existing backup again instead of taking one
    # Why a merge is skipped: its point was merged before, or cannot be recovered.
    merged: MergedPoint | None = Field(default=None, exclude_if=lambda value: value is None)
    refusal: ErrorInfo | None = Field(default=None, exclude_if=lambda value: value is None)
    # For a backup through the Kubernetes API: what was listed, and the snapshot's key, encrypted by KMS and in base64.
    listing: ApiListing | None = Field(default=None, exclude_if=lambda value: value is None)
    wrapped_key: str = Field(default="", exclude_if=lambda value: not value)
    # A replay ends after Snapshot, with `salvage` or `refusal`. It has no `snapshot` if a member's file is as new.
    replay: ReplayRequest | None = Field(default=None, exclude_if=lambda value: value is None)
    # The nodes whose logs have another history, and need a replay of their own.
    diverged: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    # The backups that may be of another history than the replayed log.
    contradicted: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    salvage: SalvageReport | None = Field(default=None, exclude_if=lambda value: value is None)
    # The members to try next if the snapshot fails, and the one that has taken over from the plan's member.
    standbys: tuple[MemberChoice, ...] = Field(default=(), exclude_if=lambda value: not value)
    # The nodes whose etcd a restore has abandoned. Their data is not compared with the backup.
    abandoned: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    # The node of etcd's leader when the run started. Its member is hashed last.
    leader: str = Field(default="", exclude_if=lambda value: not value)
    # For the comparison: the ids of the responding members by node or endpoint, and those in etcd's member list.
    member_ids: dict[str, str] = Field(default_factory=dict, exclude_if=lambda value: not value)
    listed_members: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    behind: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)  # as in `members_behind`
    gone_back: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)  # as in `members_gone_back`
    has_member_doubts: bool = Field(default=False, exclude_if=lambda value: not value)
    member: MemberChoice | None = Field(default=None, exclude_if=lambda value: value is None)
    not_streamed: str = Field(default="", exclude_if=lambda value: not value)  # as in Manifest


class StartedEvent(Model):
    """The event of the first state."""

    input: Any  # the execution's own input, not parsed yet
    run_id: RunId  # the execution's name
    started_at: Utc
    pending: Pending | None = None  # the state from the previous poll


class PhaseEvent(Model):
    run: BackupRun


class FinishedEvent(PhaseEvent):
    """The event of the state Finished."""

    warnings: tuple[str, ...] = ()  # from the states after Seal


class StateEvent(Model):
    """The event of Seal, Lock and the phases that poll."""

    state: BackupState


class CaughtError(Model):
    """The error from a Catch, with Step Functions' field names."""

    name: str = Field(alias="Error")
    cause: str = Field(default="", alias="Cause")


class FailedEvent(Model):
    """The event of the Failed state.

    Step Functions accepts execution names that are not a valid `RunId`. The Started state then fails and `run` is None,
    but an outcome is still reported.
    """

    input: Any
    run_id: ExecutionName
    started_at: Utc
    run: BackupRun | None = None
    error: CaughtError


class StoppedExecution(StoredModel):
    """The detail of a status change event.

    `startDate` is in Unix milliseconds on AWS, and in ISO 8601 on LocalStack 4.14. Both formats are accepted.
    """

    name: ExecutionName
    status: Literal["ABORTED", "FAILED", "TIMED_OUT"]
    started_at: Utc = Field(alias="startDate")
    input: str | None = None  # the execution's input as text
    error: str | None = None
    cause: str | None = None


class StatusChangeEvent(StoredModel):
    """EventBridge's "Step Functions Execution Status Change" (Step Functions developer guide, "EventBridge events")."""

    detail: StoppedExecution

    def as_failure(self) -> FailedEvent:
        stopped = self.detail
        return FailedEvent(
            input=_json_or_none(stopped.input),
            run_id=stopped.name,
            started_at=stopped.started_at,
            error=CaughtError(Error=self._error_name(), Cause=stopped.cause or ""),
        )

    def _error_name(self) -> str:
        """Return the error name. Trust it only for failed executions: a user who stops one can supply any name."""
        stopped = self.detail
        return stopped.error if stopped.status == "FAILED" and stopped.error else f"Execution.{stopped.status}"


def _json_or_none(text: str | None) -> Any:
    try:
        return json.loads(text or "null")
    except ValueError:
        return None


class Figures(StoredModel):
    """The key figures of a finished backup. Sizes are in bytes."""

    raw_size: int
    size: int
    snapshot_seconds: float
    verify_seconds: float = 0.0
    revision: int = 0
    live_keys: int = 0
    sha256: str = ""


KeptBackup = Literal["", "complete", "unlocked"]


class Outcome(StoredModel):
    """The result of a run, as sent to EventBridge and SNS and stored as a report in S3."""

    run_id: ExecutionName
    job: Job = "backup"
    cluster_id: str  # UNKNOWN_CLUSTER when the execution's input named no cluster
    backup_id: BackupId | None = None
    kind: Kind = "manual"
    status: RunStatus
    phase: str
    started_at: Utc
    finished_at: Utc
    error: ErrorInfo | None = None
    figures: Figures | None = None
    warnings: tuple[str, ...] = ()
    read_again: bool = False  # the run verified an existing backup instead of taking one
    followed_by: str = ""  # the backup run started after a restore, or ""
    # After a restore: the command that restores its emergency backup, and so goes forward again.
    forward_command: str = Field(default="", exclude_if=lambda value: not value)
    # The run imported a file, and so says nothing about the cluster.
    imported: bool = Field(default=False, exclude_if=lambda value: not value)
    # Set if the run failed after its backup was verified. An `unlocked` one lacks some of its Object Lock.
    kept_backup: KeptBackup = Field(default="", exclude_if=lambda value: not value)
    # The kinds that a backup through the Kubernetes API could not list, and why.
    unlisted: str = Field(default="", exclude_if=lambda value: not value)
    # Set if this backup shows that the cluster has lost its data. The first warning then describes it.
    lost_data: LostData | None = Field(default=None, exclude_if=lambda value: value is None)
    # Lines of text: what an approver must know about the plan, or the diagnosis in the message about a failed backup.
    summary: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    # Those of `warnings` that no finding reports. They become one if the next backup has them too.
    other_warnings: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    # The backup shows the same failure or loss of data as an earlier scheduled one, which was announced.
    repeated: bool = Field(default=False, exclude_if=lambda value: not value)
    # The outcome could not be published, so people do not know of it.
    unpublished: bool = Field(default=False, exclude_if=lambda value: not value)
    # The backup succeeded, and the previous one had failed.
    recovered: bool = Field(default=False, exclude_if=lambda value: not value)
    # Backups have recovered a short while ago too, so the fault is probably not over.
    flapping: bool = Field(default=False, exclude_if=lambda value: not value)
    # The first warnings of a finished restore are tasks, in the order in which to do them. These are their machines.
    task_machines: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)

    @property
    def numbered_tasks(self) -> tuple[str, ...]:
        tasks = enumerate(zip(self.task_machines, self.warnings, strict=False), start=1)
        return tuple(f"{number}. [{machine}] {text}" for number, (machine, text) in tasks)

    @property
    def remarks(self) -> tuple[str, ...]:
        """The warnings that are not tasks."""
        return self.warnings[len(self.task_machines) :]

    @property
    def has_only_skipped_upkeep(self) -> bool:
        """Whether a backup was complete when its run was interrupted. The next run applies the retention policy."""
        return self.kept_backup == "complete" and self.error is not None and self.error.code == "run_aborted"

    @property
    def is_merge(self) -> bool:
        """Whether the run only worked on a point of the continuous log, and so says nothing about the cluster."""
        return self.job == "backup" and is_merged(self.backup_id)


class UnreachableNode(StoredModel):
    """A node that became unreachable during a step."""

    since: Utc
    until: Utc  # when Holdfast gives up on it


class Progress(StoredModel):
    """A phase's progress."""

    model_config = JSON_NAMES

    phase: str
    done: int = 0
    total: int = 0  # 0 when it is not known
    unit: str = "bytes"
    step: str = ""  # the step running on the nodes
    # Each node's latest progress line for `step`.
    progress_lines: Annotated[dict[str, SafeText], json_name("said")] = Field(default_factory=dict)
    away: dict[str, UnreachableNode] = Field(default_factory=dict)  # nodes that do not respond, by name


class Recovery(StoredModel):
    """Marks a record that was lost and then rebuilt from the bucket. Its run needs a new approval."""

    action: Literal["resume", "abort"]  # what that approval is for
    signed: bool  # the plan has a valid signature
    later_backup: BackupId | None = None  # a verified backup that was taken after the run's last step


class RunRecord(StoredModel):
    """A run's record in the table. `Started` creates it, each phase updates it, and the outcome closes it."""

    run_id: ExecutionName
    job: Job = "backup"
    read_again: bool = False  # as in Outcome
    execution: str = ""  # the execution that owns the run; changes when the run is resumed
    cluster_id: str
    backup_id: BackupId | None = None
    kind: Kind = "manual"
    status: RunStatus
    started_at: Utc
    progress: Progress = Field(default_factory=lambda: Progress(phase="Started"))
    question: ApprovalRequest | None = None  # set while the run waits for approval
    # The SHA-256 of each S3 object written for this run, by name. The hashes are stored in the table, so write access
    # to the bucket is not enough to change them.
    bound: dict[str, Sha256Hex] = Field(default_factory=dict)
    recovery: Recovery | None = Field(default=None, exclude_if=lambda value: value is None)
    direction: Direction | None = Field(default=None, exclude_if=lambda value: value is None)
    outcome: Outcome | None = None
    # The cluster's spec at the start of the run, stored beside the record; "" in records from older releases. It is
    # kept as text, so that the record still loads if the spec cannot be parsed.
    spec: str = Field(default="", exclude=True)

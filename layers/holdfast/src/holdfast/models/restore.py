"""The input, plan and records of a change to a control plane, such as a restore or member replacement.

A plan is data. Each step names its script (node_scripts/restore/), its variables per node and its undo script. The same
plan is displayed, approved by digest, executed and rendered as a runbook.
"""

import hashlib
import re
from collections.abc import Mapping
from functools import cached_property
from typing import Annotated, Any, Literal, Self

from pydantic import Field, StringConstraints, model_validator

from holdfast.models.applications import Applications, MergedSnapshot
from holdfast.models.approval import Approval, ApprovalResponse, TaskToken
from holdfast.models.backup import TransportKind
from holdfast.models.base import (
    JSON_NAMES,
    BackupId,
    BackupReference,
    ClusterId,
    ExecutionInput,
    Model,
    RunId,
    StoredModel,
    Utc,
    id_or_none,
    json_name,
)
from holdfast.models.change_tasks import (
    AbortRun,
    ApproveCsrs,
    ChangeTask,
    ReplaceMember,
    RestoreBackup,
    RestoreObjects,
    RestoreQuorum,
    RestoreWithRancher,
    ResumeRun,
)
from holdfast.models.cluster import NodeName
from holdfast.models.comparison import HashProgress
from holdfast.models.continuous import MergedPoint, RecoveryPoint, RecoveryTarget
from holdfast.models.data_copy import Remainder
from holdfast.models.differences import ClusterComparison
from holdfast.models.etcd import EndpointFailure, HashKV
from holdfast.models.gate import Assumptions, GatePoll
from holdfast.models.health import HealthProbe
from holdfast.models.hosts import ApiAddress, HostPlan
from holdfast.models.node import NodePath, NodeStep
from holdfast.models.object_restore import ObjectPlan, ObjectRequest
from holdfast.models.plan import Finding
from holdfast.models.rancher_restore import RancherPlan, RancherRequest
from holdfast.models.restore_options import Allowance, RestoreMode
from holdfast.models.restore_source import NodeCopy, RestoreSource, SourceSearch, WalPoint
from holdfast.models.run import BackupState, CaughtError, ErrorInfo, ExecutionName, Outcome, Pending
from holdfast.models.signature import SignatureState
from holdfast.models.text import SafeText
from holdfast.models.undoes import Undoes

Change = Literal["restore", "replace-member", "restore-quorum", "approve-csrs", "restore-objects"]
ChangePhase = Literal["Shutdown", "Restore", "RestartCluster", "Finished", "Rollback"]
CHANGE_PHASES: tuple[ChangePhase, ...] = ("Shutdown", "Restore", "RestartCluster", "Finished")
# The phases in which an object restore has nothing to do, because the cluster keeps running.
CONTROL_PLANE_PHASES: tuple[ChangePhase, ...] = ("Shutdown", "RestartCluster")
# Each request sets at most one of these fields.
_PURPOSES = ("backup", "target", "rancher", "replace", "quorum", "csrs", "resume", "abort")
# A JSON string, or the whitespace between two tokens.
_STRING_OR_SPACE = re.compile(rb'("[^"\\]*(?:\\.[^"\\]*)*")|\s+')
# Raise this whenever a stored plan, its journal or its polling state would mean something else to today's code.
PLAN_FORMAT = 1
StepName = Annotated[str, StringConstraints(pattern=r"^[a-z][a-z0-9-]{1,40}$")]


class ChangeRequest(ExecutionInput):
    """The input of the restore state machine. It comes from the CLI or the console.

    With only `cluster`, Holdfast restores the newest sound state that it can find. Otherwise it has one of these:

        backup, mode     restore this backup
        backup, objects  restore only these objects, through the Kubernetes API
        target           in place of `backup`: merge this point of the continuous log, and restore it
        rancher          have Rancher restore one of its own snapshots
        replace          replace the etcd member of this node
        quorum: true     restore quorum from the data of a surviving member
        csrs: true       approve certificate requests of kubelets
        resume           resume this failed run
        abort            roll this run back, if it is not past its point of no return
    """

    cluster: ClusterId
    backup: BackupReference | None = None
    mode: RestoreMode = "etcd"
    replace: NodeName | None = None
    quorum: bool = False
    csrs: bool = False
    nodes: tuple[NodeName, ...] = ()  # with csrs only: new machines whose requests may also be approved
    resume: RunId | None = None
    abort: RunId | None = None
    allow: tuple[Allowance, ...] = ()  # the codes of overridden guardrails
    # The caller's identity, which the CLI gets from STS. A console user can omit it or set it to any name
    # (docs/reference/iam.md, "Four eyes").
    requested_by: SafeText = ""
    # A proof of the caller's identity (adapters/identity/proof.py), which takes the place of `requested_by`.
    proof: str = Field(default="", repr=False, exclude_if=lambda value: not value)
    rancher: RancherRequest | None = Field(default=None, exclude_if=lambda value: value is None)
    objects: ObjectRequest | None = Field(default=None, exclude_if=lambda value: value is None)
    # With resume or abort: if the run's record is lost, accept a plan that has no signature.
    unsigned_plan: bool = Field(default=False, exclude_if=lambda value: not value)
    target: RecoveryTarget | None = Field(default=None, exclude_if=lambda value: value is None)
    # Before the controllers start: keep Retain, repeat revocations, and suspend the Jobs that would run again.
    prevent_dangers: bool = Field(default=False, exclude_if=lambda value: not value)
    # If the request names no source: restore this backup if the cluster turns out to have no outage.
    backup_if_healthy: BackupId | None = Field(default=None, exclude_if=lambda value: value is None)
    # In mode new-hosts: the address at which clients reach the API from now on, such as a new load balancer's.
    api_address: ApiAddress = Field(default="", exclude_if=lambda value: not value)
    # Also rewind the records of what is running, so that every pod that is newer than the backup stops.
    exact: bool = Field(default=False, exclude_if=lambda value: not value)

    @model_validator(mode="after")
    def _exact_needs_whole_cluster(self) -> Self:
        if self.exact and (self.objects or self.replace or self.csrs or self.resume or self.abort):
            raise ValueError("`exact` is only allowed when a restore of the whole cluster is started")
        return self

    @model_validator(mode="after")
    def _address_needs_new_hosts(self) -> Self:
        if self.api_address and (self.mode != "new-hosts" or self.replace or self.csrs):
            raise ValueError("a new API address is only allowed in a restore with mode new-hosts")
        return self

    @model_validator(mode="after")
    def _one_purpose(self) -> Self:
        purposes = [name for name in _PURPOSES if getattr(self, name)]
        if len(purposes) > 1:
            raise ValueError(f"set at most one of {', '.join(_PURPOSES)}")
        if self.nodes and not self.csrs:
            raise ValueError("`nodes` is only allowed with `csrs`")
        if self.objects and (not self.restores_data or self.mode != "etcd"):
            raise ValueError("`objects` requires `backup` or `target`, and cannot be combined with `mode`")
        if self.prevent_dangers and (self.objects or not (self.restores_data or self.rancher or self.names_no_source)):
            raise ValueError(
                "`prevent_dangers` is only allowed when a backup or point of the whole cluster is restored"
            )
        if self.rancher and self.mode != "etcd":
            raise ValueError("`rancher` cannot be combined with `mode`")
        if self.objects and self.objects.undo and self.target:
            raise ValueError("`objects.undo` cannot be combined with `target`")
        if self.objects and self.objects.from_cluster == self.cluster:
            raise ValueError("`objects.from_cluster` must be another cluster than `cluster`")
        return self

    @property
    def backup_id(self) -> str | None:
        """`backup` if it is an id. The Started state resolves a name or `latest`."""
        return id_or_none(self.backup)

    @property
    def restores_data(self) -> bool:
        """Whether the request names a backup, or a point that becomes one."""
        return bool(self.backup or self.target)

    @property
    def names_no_source(self) -> bool:
        """Whether the request leaves it to Holdfast what to restore."""
        return not any(getattr(self, name) for name in _PURPOSES)

    @property
    def task(self) -> ChangeTask:
        """The request as one type per job. Match on this instead of testing the fields."""
        if run_id := self.resume or self.abort:
            return ResumeRun(run_id) if self.resume else AbortRun(run_id)
        if self.replace:
            return ReplaceMember(self.replace)
        if self.rancher:
            return RestoreWithRancher(self.rancher)
        if self.quorum:
            return RestoreQuorum()
        if self.csrs:
            return ApproveCsrs(self.nodes)
        backup = self.backup or ""  # there is none until the source is chosen, or the target merged
        return RestoreObjects(backup, self.objects) if self.objects else RestoreBackup(backup, self.mode)

    @property
    def job(self) -> Change:
        """The job of a new run. It does not apply to `resume` or `abort`: use the existing run's job for those."""
        task = self.task
        return "restore" if isinstance(task, ResumeRun | AbortRun) else task.job


class ChangeRun(Model):
    """The input of every state after Started. Everything else is in the stored plan."""

    run_id: RunId  # unchanged when another execution resumes the run
    execution: ExecutionName  # the current execution
    cluster_id: ClusterId
    job: Change
    backup_id: BackupId | None = None
    started_at: Utc


class PodFile(Model):
    """A static pod manifest on a node, and the container that it runs."""

    container: str
    path: NodePath


class RestoreFacts(StoredModel):
    """The report of the read-only node_scripts/restore/facts.sh, before a restore. Sizes are in bytes."""

    pods: tuple[PodFile, ...] = ()  # the manifests below the static pod path
    # etcd's systemd unit; "" when etcd is a static pod.
    unit: str = Field(default="", pattern=r"^[A-Za-z0-9_.@-]{0,100}$")
    data_exists: bool = False
    db_size: int = 0  # of the file member/snap/db; 0 if there is none
    data_free: int = 0  # on the file system of the data directory
    # The version of etcdutl or etcdctl, whichever would restore the data. "" when the node has none.
    etcd_tool: str = Field(default="", pattern=r"^[0-9A-Za-z.+-]{0,40}$")
    tool_bumps: bool = False  # the tool has --bump-revision
    kubelet: bool = True
    tools: tuple[SafeText, ...] = ()
    certificates: tuple[tuple[SafeText, int], ...] = ()  # (path, expiry time)
    encryption_keys: tuple[SafeText, ...] = ()  # as "provider:name"
    unfinished: tuple[SafeText, ...] = ()  # ids of unfinished runs that left manifests moved aside on the node
    # Control-plane manifests that cannot be parsed, so their containers are unknown.
    unread: tuple[SafeText, ...] = ()
    wal_size: int = 0  # of the files member/wal/*.wal
    wal_sum: SafeText = ""  # a checksum of the newest of them; only on request
    wal_dir: SafeText = ""  # etcd's WAL directory; "" if inside the data directory
    health: HealthProbe | None = Field(default=None, exclude_if=lambda value: value is None)  # only on request
    # (URL, expiry time of the certificate) of the servers that respond where the backup's machines were.
    served: tuple[tuple[SafeText, int], ...] = Field(default=(), exclude_if=lambda value: not value)
    from_cluster_api: bool = Field(default=False, exclude_if=lambda value: not value)  # which bootstrapped the machine
    # The files that a backup's settings name, and that the machine lacks.
    absent: tuple[SafeText, ...] = Field(default=(), exclude_if=lambda value: not value)


class NodeCommand(Model):
    """A step on one node."""

    node: str
    # The script's variables. Presigned URLs are added when the step runs (see RestoreStep.grant).
    values: dict[str, str] = Field(default_factory=dict)
    changes: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)  # what `values["edits"]` means
    # The run continues without this node if the command fails there, or the node is unreachable.
    is_optional: bool = Field(default=False, exclude_if=lambda value: not value)


class RestoreStep(Model):
    """One step of a plan."""

    name: StepName
    phase: ChangePhase
    title: str
    script: str = ""  # a file in node_scripts/restore/, without extension; "" if Holdfast runs the step itself
    commands: tuple[NodeCommand, ...] = ()
    one_by_one: bool = False  # run on one node at a time
    # The presigned URL that the script receives: for the snapshot, or for its node's bundle.
    grant: Literal["", "snapshot", "bundle"] = ""
    timeout_s: int = 60
    done_when: str
    # The rollback script, run with the same variables; "" if none is needed or possible.
    undo: str = ""
    no_return: bool = False  # the point of no return: once this step starts, the run cannot be rolled back
    agree: tuple[str, ...] = ()  # checks that compare the nodes' reports (restore/execution/rules/agreement.py)
    # If set, the script runs in rounds. The value names the logic that derives each round's variables from the previous
    # round's report (restore/execution/rules/rounds.py).
    rounds: Literal["", "csrs", "configmaps"] = ""
    by_hand: str = ""  # what a runbook shows instead of the script; "" to show the script itself


class RestorePlan(Model):
    """A run's steps, and the values that the restored database is checked against."""

    schema_version: Literal[1] = 1
    plan_format: int = PLAN_FORMAT  # a plan of another format is not run (restore/records/plan_format.py)
    job: Change
    cluster_id: ClusterId
    run_id: RunId
    backup_id: BackupId | None = None
    mode: RestoreMode | None = None
    replaced: str = ""  # the node whose member is replaced
    made_at: Utc
    driver: str
    transport: TransportKind
    # The backup taken before any change. None if no member was reachable, or if the request waived this backup.
    emergency: BackupId | None = None
    signature: SignatureState = "unchecked"  # the manifest's signature state at planning time
    # The SHA-256 of the backup's manifest. The run does not reread the manifest, because the hashes that it lists are
    # already in the steps.
    manifest_sha256: str = ""
    snapshot_key: str = ""
    bundle_keys: dict[str, str] = Field(default_factory=dict)  # the object key of each node's secrets bundle
    revision: int = 0  # this field and the next three come from the backup
    hash_kv: int | None = None
    compact_revision: int | None = None
    counts: dict[str, int] = Field(default_factory=dict)
    allowed: tuple[Allowance, ...] = ()
    findings: tuple[Finding, ...] = ()
    steps: tuple[RestoreStep, ...]
    requested_by: SafeText = ""  # "" if the input named no requester
    # Start a backup once the run succeeds, because the newest backup predates the change.
    backup_after: bool = False
    # The HashKV to expect instead of `hash_kv` if the restore bumps the revision.
    raised: HashKV | None = Field(default=None, exclude_if=lambda value: value is None)
    objects: ObjectPlan | None = Field(default=None, exclude_if=lambda value: value is None)  # of an object restore
    point: RecoveryPoint | None = Field(default=None, exclude_if=lambda value: value is None)  # of a merged backup
    # Set in the dry run of a point that is not merged yet. The backup `backup_id` then does not exist.
    unmerged: RecoveryTarget | None = Field(default=None, exclude_if=lambda value: value is None)
    # What the gate checks before the first destructive step. None unless the run changes etcd.
    assumes: Assumptions | None = Field(default=None, exclude_if=lambda value: value is None)
    # How the cluster differs from the backup's. None unless a backup is restored.
    comparison: ClusterComparison | None = Field(default=None, exclude_if=lambda value: value is None)
    # None unless the control plane ends up on other machines than the backup's, or its API at another address.
    hosts: HostPlan | None = Field(default=None, exclude_if=lambda value: value is None)
    # The instance id of each node, if they were found by their tags. No other machine takes part.
    instances: dict[str, str] = Field(default_factory=dict, exclude_if=lambda value: not value)
    # What the nodes do before the approval, if the cluster is down (restore/approvals/rules/preparation.py).
    preparation: RestoreStep | None = Field(default=None, exclude_if=lambda value: value is None)

    rancher: RancherPlan | None = Field(default=None, exclude_if=lambda value: value is None)  # if Rancher restores
    # What the restore undoes. None unless a whole cluster is restored.
    undoes: Undoes | None = Field(default=None, exclude_if=lambda value: value is None)
    source: RestoreSource | None = Field(default=None, exclude_if=lambda value: value is None)  # if Holdfast chose it
    # The copies that are or may be ahead of the source. None unless the source is known.
    lost: Remainder | None = Field(default=None, exclude_if=lambda value: value is None)
    # The UID of kube-system in the backup. "" if it is unknown.
    cluster_uid: str = Field(default="", exclude_if=lambda value: not value)
    # None unless a whole cluster is restored.
    applications: Applications | None = Field(default=None, exclude_if=lambda value: value is None)

    @property
    def merged_snapshot(self) -> MergedSnapshot | None:
        """What the nodes restore in place of the backup. `snapshot_key`, `raised` and `counts` are then its own."""
        return self.applications.merged_snapshot if self.applications else None

    @property
    def keeps_nodes(self) -> bool:
        """Whether the restored data has the Nodes of the newest known state."""
        return self.applications is not None and self.applications.pods is not None

    @property
    def expected_hash(self) -> HashKV | None:
        """The HashKV that every member must return before clients write again, or None if the backup has none."""
        if self.raised:
            return self.raised
        if self.hash_kv is None:
            return None
        return HashKV(hash=self.hash_kv, revision=self.revision, compact_revision=self.compact_revision or 0)

    @cached_property
    def digest(self) -> str:
        """The SHA-256 of the plan's compact JSON, to which an approval is bound."""
        return hashlib.sha256(self.model_dump_json().encode()).hexdigest()

    @classmethod
    def from_stored(cls, body: bytes) -> Self:
        """Parse a stored plan. Its digest is that of `body`, whichever fields the model has gained or lost since."""
        plan = cls.model_validate_json(body, extra="ignore")
        if "plan_format" not in plan.model_fields_set:  # format 1 has what the gate checks
            plan = plan.model_copy(update={"plan_format": 1 if plan.assumes else 0})
        vars(plan)["digest"] = hashlib.sha256(_STRING_OR_SPACE.sub(rb"\1", body)).hexdigest()
        return plan

    def model_copy(self, *, update: Mapping[str, Any] | None = None, deep: bool = False) -> Self:
        """Return a copy. One with changes gets its own digest."""
        plan = super().model_copy(update=update, deep=deep)
        if update:
            vars(plan).pop("digest", None)
        return plan

    def steps_of(self, phase: ChangePhase) -> tuple[RestoreStep, ...]:
        return tuple(step for step in self.steps if step.phase == phase)

    def step(self, name: str) -> RestoreStep:
        return next(step for step in self.steps if step.name == name)


class StepRecord(StoredModel):
    """One attempt of one step on one node."""

    step: StepName
    node: str
    attempt: int
    undo: bool = False  # this attempt was a rollback
    status: Literal["started", "again", "done", "failed"]  # "again": another round follows
    at: Utc
    started_at: Utc
    exit_code: int | None = None
    command: str = ""
    # The script's report or, for a step with rounds, Holdfast's decision based on that report.
    report: dict[str, Any] = Field(default_factory=dict)
    next: dict[str, str] = Field(default_factory=dict)  # extra variables for the next round
    error: ErrorInfo | None = None


class NodeAnswers(Model):
    """All that the nodes reported in one inspection, which ended `at` this time."""

    at: Utc
    surveyed: Pending
    facts: dict[str, RestoreFacts]
    failures: tuple[EndpointFailure, ...]  # of the queries for `facts`


class StartedPoll(Model):
    """The polling state of the Started phase. It is the stored form of each stage's own (restore/stages).

    A wait of 0 only has the state machine save this state, so that a retry does not repeat the work before it.
    """

    model_config = JSON_NAMES

    wait_s: int = Field(ge=0, le=300)
    since: Utc
    nodes: Pending | None = None
    # With tags: the survey of the candidates, and then its verdict (backup/preflight/machines.py).
    machines: Pending | None = Field(default=None, exclude_if=lambda value: value is None)
    survey_results: Annotated[Pending | None, json_name("told")] = None  # the results of the `nodes` stage
    steps: tuple[NodeStep, ...] = ()
    facts: dict[str, RestoreFacts] = Field(default_factory=dict)
    failures: tuple[EndpointFailure, ...] = ()
    # Set once all nodes have reported their facts. `steps` are then those that compare the members.
    hashing: HashProgress | None = Field(default=None, exclude_if=lambda value: value is None)
    emergency: BackupState | None = None
    # For a large object restore: the number of stored files with the parts that are planned so far.
    planned: int = Field(default=0, exclude_if=lambda value: not value)
    merging: bool = Field(default=False, exclude_if=lambda value: not value)
    # Without a continuous log, the run builds the point itself, and later polls carry the result.
    wal_point: WalPoint | None = Field(default=None, exclude_if=lambda value: value is None)
    merged: MergedPoint | None = Field(default=None, exclude_if=lambda value: value is None)
    requested_by: SafeText = Field(default="", exclude_if=lambda value: not value)  # the signer of the request's proof
    # Set while the plan's preparation is being sent to the nodes in `steps`.
    preparing: ChangeRun | None = Field(default=None, exclude_if=lambda value: value is None)
    # If the request names no source, the search for one comes first, and later polls carry its result.
    search: SourceSearch | None = Field(default=None, exclude_if=lambda value: value is None)
    source: RestoreSource | None = Field(default=None, exclude_if=lambda value: value is None)
    answers: NodeAnswers | None = Field(default=None, exclude_if=lambda value: value is None)  # from the search
    # Before `emergency`: the uploads of the stopped members' data as they began, and how far they have got.
    copies: tuple[NodeCopy, ...] = Field(default=(), exclude_if=lambda value: not value)
    saving: SourceSearch | None = Field(default=None, exclude_if=lambda value: value is None)

    @property
    def pending(self) -> Pending:
        """The node steps that are still running, as a `Pending`, whichever stage the phase is in."""
        stage = "capture" if self.merging else "facts"
        return self.nodes or Pending(stage=stage, wait_s=self.wait_s or 1, since=self.since, steps=self.steps)


class ChangeState(Model):
    """The state passed between the states of restore.asl.json."""

    model_config = JSON_NAMES

    run: ChangeRun
    # the polling state of Started; None when Started is done
    poll: Annotated[StartedPoll | None, json_name("look")] = None
    approved: bool = False  # this exact plan is already approved, so a resumed run does not ask again
    approval: ApprovalResponse | None = None  # the response sent with the task token
    abort: bool = False  # the execution only rolls the run back


class ApprovalEvent(Model):
    """The event of Approval, with the token of the waiting task."""

    run: ChangeRun
    token: TaskToken


class ChangePending(Model):
    """The step that a phase is waiting for."""

    model_config = JSON_NAMES

    step: StepName  # running on the nodes in `steps`
    wait_s: int = Field(ge=1, le=300)
    since: Utc
    steps: tuple[NodeStep, ...]
    # Each node's latest progress line.
    progress_lines: Annotated[dict[str, SafeText], json_name("said")] = Field(default_factory=dict)
    rancher_phase: SafeText = Field(default="", exclude_if=lambda value: not value)  # which began at `since`


class FailedRollback(Model):
    """A node that failed to roll back a step. That rollback is not retried, so that the phase can finish."""

    step: StepName
    node: str
    error: ErrorInfo


class PhaseState(Model):
    """The input of statemachine/phase.asl.json, and the state passed between its polls."""

    model_config = JSON_NAMES

    run: ChangeRun
    phase: ChangePhase
    # The approval sent with this execution's task token; None if none was requested.
    approval: ApprovalResponse | None = None
    pending: ChangePending | None = None  # None when the phase is done
    poll_count: Annotated[int, json_name("looks")] = 0  # the number of polls in this execution of the phase
    given_up: tuple[FailedRollback, ...] = ()  # failed rollbacks, which are not retried
    gate: GatePoll | None = Field(default=None, exclude_if=lambda value: value is None)  # while the gate is polling


class PhaseEvent(Model):
    work: PhaseState


class ReportEvent(Model):
    run: ChangeRun


class Failure(Model):
    """The reason that a run stopped."""

    error: ErrorInfo
    phase: str
    goes_back: bool  # the run is before its point of no return and will be rolled back
    redrives: int = 0  # the execution's redrive count when it failed
    warnings: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)  # for the outcome


class ExecutionContext(StoredModel):
    """The `$$.Execution` context. AWS adds RedriveCount on the first redrive; LocalStack never does."""

    name: ExecutionName = Field(alias="Name")
    started_at: Utc = Field(alias="StartTime")
    input: Any = Field(default=None, alias="Input")
    redrives: int = Field(default=0, alias="RedriveCount")


class NamedExecution(ExecutionContext):
    """An execution whose name is a valid run id. Executions started in the AWS console can have other names."""

    name: RunId = Field(alias="Name")


class ChangeStartedEvent(Model):
    """The event of Started."""

    model_config = JSON_NAMES

    execution: NamedExecution  # with its input, which is not parsed yet
    poll: Annotated[StartedPoll | None, json_name("look")] = None  # the state from the previous poll


class ChangeFailedEvent(Model):
    """The event of the state Failed."""

    execution: ExecutionContext
    run: ChangeRun | None = None  # None when Started failed before there was a run
    error: CaughtError


class FailureDecision(StoredModel):
    """The decision of the Failed state."""

    model_config = JSON_NAMES

    failure: Annotated[Failure, json_name("told")]  # why the run stopped, and whether it is rolled back
    # Set if the state machine made the decision itself, without a Lambda function (the states Aborted and Undecided).
    execution: ExecutionContext | None = None

    @property
    def redrives(self) -> int:
        """The execution's redrive count at the time of this decision."""
        return self.execution.redrives if self.execution else self.failure.redrives


class EndedState(StoredModel):
    """The output of the states before Ended."""

    run: ChangeRun | None = None
    decided: FailureDecision
    rollback: CaughtError | None = None  # the rollback's error, if it failed


class ChangeEndedEvent(Model):
    execution: ExecutionContext
    state: EndedState


class ChangeReport(StoredModel):
    """A run's `report.json`: its outcome, its approver, and every command with its times and exit code."""

    schema_version: Literal[1] = 1
    outcome: Outcome
    approval: Approval | None = None
    steps: tuple[StepRecord, ...] = ()
    point: RecoveryPoint | None = Field(default=None, exclude_if=lambda value: value is None)

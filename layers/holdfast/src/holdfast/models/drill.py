"""The request and record of a restore drill. Sizes are in bytes."""

from typing import Annotated, Any, Literal, Self

from pydantic import Field, StringConstraints, model_validator

from holdfast.models.base import (
    BackupId,
    BackupReference,
    ClusterId,
    ExecutionInput,
    Model,
    Sha256Hex,
    StoredModel,
    Utc,
)
from holdfast.models.continuous import RecoveryPoint, RecoveryTarget
from holdfast.models.run import CaughtError, ErrorInfo, ExecutionName
from holdfast.models.text import SafeText

DrillId = Annotated[str, StringConstraints(pattern=r"^[0-9]{8}T[0-9]{6}Z-d-[0-9a-f]{6}$")]
_Base64 = Annotated[str, StringConstraints(pattern=r"^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$")]
# failed: the backup is at fault. inconclusive: the drill could not finish, which proves nothing about the backup.
DrillResult = Literal["passed", "failed", "inconclusive"]
# How far a drill got, in ascending order. Only the last two levels count as restore tests.
#   stored    size and checksum match
#   verified  every page was read
#   restored  etcd ran on the data
#   served    an API server ran on that etcd
DrillLevel = Literal["none", "stored", "verified", "restored", "served"]
# Why this backup, or this point in the continuous log, was chosen.
DrillReason = Literal["newest", "random", "version-change", "named", "point", "random-point"]
_POINT_REASONS = ("point", "random-point")
ToolName = Literal["etcd", "kube-apiserver"]


class DrillRequest(ExecutionInput):
    """The input of the drill state machine."""

    cluster: ClusterId
    backup: BackupReference | None = None  # default: the newest verified backup
    reason: DrillReason | None = None  # default: "named" if `backup` is set, otherwise "newest"
    started_by: SafeText = ""  # as reported by the caller: an ARN, a chat user, or "schedule"
    target: RecoveryTarget | None = Field(default=None, exclude_if=lambda value: value is None)  # in place of `backup`

    @property
    def effective_reason(self) -> DrillReason:
        return self.reason or ("point" if self.target else "named" if self.backup else "newest")

    @model_validator(mode="after")
    def _check_target(self) -> Self:
        if self.target and self.backup:
            raise ValueError("give either backup or target")
        if (self.effective_reason in _POINT_REASONS) != (self.target is not None):
            raise ValueError(
                f"the reason {self.reason} does not apply to a drill of a {'point' if self.target else 'backup'}"
            )
        return self


class DrillEvent(Model):
    """The event of the drill function."""

    input: Any  # the execution's input, not parsed yet
    execution: ExecutionName
    started_at: Utc
    retries: int = 0  # the number of earlier attempts, not counting throttled calls
    error: CaughtError | None = None  # set if the last attempt ended without writing a drill record


class DrillCheck(StoredModel):
    """One comparison. `found` holds the reason if the check was skipped."""

    name: str
    status: Literal["passed", "failed", "skipped"]
    expected: SafeText = ""
    found: SafeText = ""
    # Why it failed, where that changes the advice: "no_space", "no_objects" or "unknown_version".
    cause: str = Field(default="", exclude_if=lambda value: not value)


class DrillStep(StoredModel):
    name: str
    started_at: Utc
    seconds: float


class DrillBinary(StoredModel):
    """A program that the drill ran."""

    name: str
    version: str
    sha256: Sha256Hex


class DrillEntry(StoredModel):
    """One row of a listing: the fields of a record that are encoded in its key."""

    cluster_id: ClusterId
    drill_id: DrillId
    # None if the drill ended before it found a backup. Also None for a point: that result is no verdict on its base.
    backup_id: BackupId | None
    requested_at: Utc  # the time in the id
    result: DrillResult
    level: DrillLevel  # the highest level without a failed check
    reason: DrillReason
    # The time from the start of the download until etcd is healthy. None if the drill did not reach "restored".
    restore_seconds: float | None = None
    decryption_skipped: bool = False  # the backup has encrypted values that were not decrypted

    @property
    def is_of_point(self) -> bool:
        """Whether the drill tested a point in the continuous log rather than a backup."""
        return self.reason in _POINT_REASONS


class DrillRecord(DrillEntry):
    """Everything about one finished drill. Written once; retention never removes it."""

    schema_version: Literal[1] = 1
    started_at: Utc  # of the last attempt
    finished_at: Utc
    started_by: SafeText = ""
    runner: SafeText = "lambda"  # or the host name, if the drill ran locally (--here)
    attempt: int = 1
    holdfast_version: str
    # From the backup's manifest and plan; empty if not recorded there.
    distribution: str = ""
    platform_version: str = ""
    etcd_version: str = ""
    kubernetes_version: str = ""
    manifest_sha256: Sha256Hex | None = None
    raw_size: int = 0
    # The backup's age at `started_at`. A real restore would have lost the writes of that period.
    backup_age_seconds: float | None = None
    binaries: tuple[DrillBinary, ...] = ()
    restore_flags: tuple[str, ...] = ()
    steps: tuple[DrillStep, ...] = ()
    checks: tuple[DrillCheck, ...] = ()
    error: ErrorInfo | None = None  # None if and only if the drill passed
    cleaned_up: bool = False  # the drill confirmed that its processes exited and its files were removed
    log_sha256: Sha256Hex | None = None  # of the programs' output
    # For a drill of a point: what was asked for, and what that resolved to. The manifest is then the base's.
    target: RecoveryTarget | None = Field(default=None, exclude_if=lambda value: value is None)
    point: RecoveryPoint | None = Field(default=None, exclude_if=lambda value: value is None)
    # ECDSA over the rest of the record. Omitted if there is none, so that earlier evidence keeps its hash.
    signature: _Base64 = Field(default="", max_length=200, exclude_if=lambda value: not value)


class StoredTool(Model):
    """An official etcd or kube-apiserver release, stored in the installation's bucket."""

    name: ToolName
    version: str
    arch: str
    sha256: Sha256Hex  # as published by the upstream project
    size: int


class MissingTool(Model):
    """A minor version of a tool that some clusters need for drills, but that is not in the bucket."""

    name: ToolName
    version: str  # the highest patch release among the clusters
    clusters: tuple[ClusterId, ...]

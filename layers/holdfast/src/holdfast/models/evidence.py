"""The evidence report. Sizes are bytes; intervals include their start and exclude their end."""

import hashlib
from datetime import datetime
from typing import Annotated, Any, Literal

from pydantic import Field, StringConstraints

from holdfast.models.approval import Approval
from holdfast.models.audit import AcceptedException, Removal, SignOff
from holdfast.models.base import BackupId, ClusterId, Model, Sha256Hex, StoredModel, Utc
from holdfast.models.cluster import LockMode
from holdfast.models.drill import DrillRecord
from holdfast.models.log_status import LogProof
from holdfast.models.run import Outcome
from holdfast.models.text import SafeText

ReportId = Annotated[str, StringConstraints(pattern=r"^[0-9]{8}T[0-9]{12}Z-e$")]
# taken: verified in time. late: verified after the deadline. pending: the deadline has not passed yet.
SlotState = Literal["taken", "late", "missing", "pending"]
BackupLevel = Literal["damaged", "stored", "verified", "restored", "served"]


def _is_empty(value: object) -> bool:
    """Omit a later field while it is empty, so that the facts of an earlier report keep their hash."""
    return not value


class Period(StoredModel):
    start: Utc
    end: Utc

    def __contains__(self, moment: datetime) -> bool:
        return self.start <= moment < self.end


class ScheduleSpan(Period):
    """An interval in which a cluster was registered and its schedule did not change."""

    expression: str = ""  # empty: no schedule
    timezone: str = "UTC"
    flexible_minutes: int = 0
    paused: bool = False
    by: str = ""


class ExpectedBackup(StoredModel):
    """A backup that was due at one of a schedule's times."""

    due_at: Utc
    timezone: str
    state: SlotState
    backup_id: BackupId | None = None
    runs: tuple[str, ...] = ()  # the ids of all runs that started before the next backup was due
    reason: str = ""  # why it is late or missing
    alerted_at: Utc | None = None
    next_backup_id: BackupId | None = None  # the backup that ended the gap
    next_backup_by: str = ""  # who started that backup
    accepted: bool = False  # a reviewer accepted the gap (AcceptedException)


class BackupEvidence(StoredModel):
    backup_id: BackupId
    taken_at: Utc
    size: int
    level: BackupLevel
    # unaccounted: it no longer exists, and no removal was recorded.
    presence: Literal["stored", "removed", "unaccounted"]
    lock_mode: LockMode | None = None  # of the snapshot object
    locked_until: Utc | None = None
    held: bool = False
    copied: bool | None = None  # None if there is no replica bucket, or it cannot be listed
    # Set only if the backup's own run does not show when it was verified.
    verified_at: Utc | None = Field(default=None, exclude_if=_is_empty)
    failed_drill: str = Field(default="", exclude_if=_is_empty)  # its last conclusive drill, if that drill failed
    unlisted: str = Field(default="", exclude_if=_is_empty)  # as in its run's outcome
    # It is unaccounted, but predates the audit trail: retention did not record its removals then.
    before_records: bool = Field(default=False, exclude_if=_is_empty)

    @property
    def is_lost(self) -> bool:
        """Whether it is gone without a record, although its removal would have been recorded."""
        return self.presence == "unaccounted" and not self.before_records

    @property
    def is_verified(self) -> bool:
        return self.level not in ("damaged", "stored")


class RestoreTimes(StoredModel):
    """Restore times of the passed drills, in seconds."""

    best: float
    median: float
    worst: float


class RestoreEvidence(StoredModel):
    outcome: Outcome
    requested_by: str = ""
    approval: Approval | None = None
    overrides: tuple[str, ...] = ()
    # What was selected, as arguments of `holdfast object restore` or `holdfast rancher restore`.
    selection: SafeText = Field(default="", exclude_if=_is_empty)


class Reveal(StoredModel):
    """A record that someone revealed or decrypted objects of a backup."""

    at: Utc
    by: SafeText
    action: SafeText
    backup_id: SafeText
    subject: SafeText


class SettingChange(StoredModel):
    subject: str
    at: Utc
    by: str
    observed: bool
    setting: str
    before: str = ""
    after: str = ""


class Grant(Period):
    """The roles of a person or group in the access file."""

    name: str
    roles: tuple[str, ...]
    identities: tuple[str, ...]


class Coverage(StoredModel):
    """Counts of expected backups, excluding pending ones. `percent` includes late backups, and is rounded down."""

    expected: int
    taken: int
    late: int
    missing: int
    percent: float | None


class Encryption(StoredModel):
    """For each bucket, the key's id or a note on who manages the key. Never key material."""

    snapshots: str
    secrets: str


class UnrecoverablePeriod(Period):
    reason: str  # a key of `GAP_CAUSES` in fleet/status/rules/log_text.py


class LogEvidence(StoredModel):
    """The continuous log in the period."""

    enabled: tuple[Period, ...]  # configured and not paused
    gaps: tuple[UnrecoverablePeriod, ...]
    longest_lag_s: int | None  # as measured at each backup
    proofs: tuple[LogProof, ...]
    without_proof: tuple[BackupId, ...] = ()  # verified backups that were never compared with the log
    lag_alerts: tuple[Utc, ...] = ()  # when the freshness check reported that the log was behind

    @property
    def unproved(self) -> int:
        return len(self.without_proof) + sum(proof.result == "unproved" for proof in self.proofs)

    @property
    def disproved(self) -> int:
        return sum(proof.result in ("mismatch", "damaged") for proof in self.proofs)


class ClusterEvidence(StoredModel):
    cluster_id: ClusterId
    distribution: str
    registered_at: Utc | None  # None: registered before the audit trail began
    removed_at: Utc | None
    unknown_until: Utc | None  # the schedule before this time is not recorded
    schedules: tuple[ScheduleSpan, ...]
    backed_up: bool  # at least one verified backup was taken in the period
    coverage: Coverage
    expected: tuple[ExpectedBackup, ...]
    backups: tuple[BackupEvidence, ...]
    failed_runs: tuple[Outcome, ...]
    drills: tuple[DrillRecord, ...]
    restore_times: RestoreTimes | None
    restore_target_seconds: float | None
    next_drill_due: Utc | None
    encryption: Encryption
    removals: tuple[Removal, ...]
    restores: tuple[RestoreEvidence, ...]
    exceptions: tuple[AcceptedException, ...]
    reveals: tuple[Reveal, ...] = Field(default=(), exclude_if=_is_empty)
    unregistered: tuple[Period, ...] = Field(default=(), exclude_if=_is_empty)  # each from a removal of the cluster
    log: LogEvidence | None = Field(default=None, exclude_if=_is_empty)


class InstallationFacts(StoredModel):
    stack_name: str = ""
    snapshots_bucket: str = ""
    snapshots_key_arn: str = ""
    secrets_key_arn: str = ""
    signing_key_arn: str = ""
    copy_bucket: str = ""
    copy_region: str = ""
    copy_account: str = ""
    four_eyes: str = ""
    scheduled_drills: str = Field(default="yes", exclude_if=lambda value: value == "yes")
    storage: dict[str, Any] = Field(default_factory=dict)  # for clusters without their own storage settings


class Facts(StoredModel):
    """The facts about a period, read from the buckets. The same bucket contents always yield the same facts."""

    period: Period
    selection: tuple[ClusterId, ...]  # empty: all clusters
    installation: InstallationFacts
    coverage: Coverage
    clusters: tuple[ClusterEvidence, ...]
    access: tuple[Grant, ...]
    changes: tuple[SettingChange, ...]
    unreadable: tuple[str, ...]  # records and stores that could not be read, and are missing from the report

    def sha256(self) -> str:
        return hashlib.sha256(self.model_dump_json().encode()).hexdigest()


class PreviousReport(StoredModel):
    report_id: ReportId
    sha256: Sha256Hex  # of its JSON file


class EvidenceReport(StoredModel):
    schema_version: Literal[1] = 1
    report_id: ReportId | None = None  # None if unsigned
    created_at: Utc
    holdfast_version: str
    key_sha256: Sha256Hex | None = None
    previous: PreviousReport | None = None
    sign_offs: tuple[SignOff, ...] = ()
    facts_sha256: Sha256Hex
    facts: Facts


class EvidenceEvent(Model):
    """The event of the evidence function. An empty event only updates the audit trail."""

    period: Period | None = None
    clusters: tuple[str, ...] = ()
    reissue: ReportId | None = None  # issue this report again, with its sign-offs


class IssuedReport(StoredModel):
    report_id: ReportId

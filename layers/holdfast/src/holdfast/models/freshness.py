"""The age of each cluster's last verified backup, according to the objects in the bucket."""

from typing import Annotated, Literal

from pydantic import Field

from holdfast.models.base import JSON_NAMES, BackupId, ClusterId, Model, StoredModel, Utc, json_name
from holdfast.models.data_loss import LostData
from holdfast.models.drill import DrillEntry, DrillId, DrillLevel, DrillResult
from holdfast.models.log_status import LogStatus
from holdfast.models.plan import Finding

# fresh        no scheduled backup was missed
# stale        at least one was missed
# never        there is a schedule, but no verified backup yet
# paused       no backup is expected
# unscheduled  there is no schedule
# unknown      the check failed
FreshnessState = Literal["fresh", "stale", "never", "paused", "unscheduled", "unknown"]


class RestoredBackup(Model):
    """A backup that passed a restore drill."""

    backup_id: BackupId
    taken_at: Utc
    drill_id: DrillId
    at: Utc  # when the drill was started
    age_s: int  # seconds since then
    level: DrillLevel
    restore_seconds: float
    decryption_skipped: bool = False


class GoodBackup(Model):
    """A verified backup that can be `latest`."""

    backup_id: BackupId
    age_s: int


class Freshness(Model):
    """The freshness of one cluster."""

    cluster_id: ClusterId
    state: FreshnessState
    backup_id: BackupId | None = None  # the newest verified backup whose objects exist
    at: Utc | None = None  # when the backup was taken or stored, whichever is earlier
    age_s: int | None = None  # seconds since then
    # The longest gap between scheduled times, plus the grace period. None if no backup is expected.
    expected_s: int | None = None
    missed: int = 0  # the number of scheduled backups that are overdue
    # The state is `never`, but the first scheduled backup is not overdue yet.
    awaits_first_backup: bool = Field(default=False, exclude_if=lambda value: not value)
    suspicious: bool = False  # the newest backup's content suggests data loss
    findings: tuple[Finding, ...] = ()
    last_drill: DrillEntry | None = None  # the latest drill, whether or not it passed
    last_restored: RestoredBackup | None = None
    last_good: GoodBackup | None = None  # set if `suspicious`: the backup that `latest` stands for
    log: LogStatus | None = Field(default=None, exclude_if=lambda value: value is None)  # with continuous backup
    lost_data: LostData | None = Field(default=None, exclude_if=lambda value: value is None)

    @property
    def backup_to_restore(self) -> GoodBackup | None:
        """The backup that `latest` stands for."""
        if self.suspicious or self.backup_id is None or self.age_s is None:
            return self.last_good
        return GoodBackup(backup_id=self.backup_id, age_s=self.age_s)

    @property
    def drill_failure(self) -> Finding | None:
        """The `drill_failed` finding if the newest tested backup failed its drill, otherwise None."""
        return next((finding for finding in self.findings if finding.code == "drill_failed"), None)

    @property
    def drill_result(self) -> DrillResult | None:
        """The last drill's result, or "failed" as long as `drill_failure` is set."""
        if self.drill_failure:
            return "failed"
        return self.last_drill.result if self.last_drill else None

    @property
    def late(self) -> bool:
        """Whether a scheduled backup is overdue."""
        return self.state in ("stale", "never") and not self.awaits_first_backup

    @property
    def is_briefly_unknown(self) -> bool:
        """Whether the check failed with an error that is likely to pass."""
        return self.state == "unknown" and all(finding.level == "warn" for finding in self.findings)

    @property
    def has_warnings(self) -> bool:
        return any(finding.level == "warn" for finding in self.findings)

    @property
    def causes(self) -> tuple[Finding, ...]:
        """The findings to show to people."""
        return self.findings

    @property
    def needs_attention(self) -> bool:
        return self.late or self.suspicious or any(finding.level == "refuse" for finding in self.findings)


class FreshnessReport(Model):
    """The result of checking every registered cluster."""

    checked_at: Utc
    clusters: tuple[Freshness, ...]


class FreshnessChange(Model):
    """The clusters whose findings changed or cleared since the last report."""

    checked_at: Utc
    worse: tuple[Freshness, ...] = ()  # clusters with findings that differ from those last reported
    cleared: tuple[ClusterId, ...] = ()
    # Those of `cleared` that are no longer late only because they no longer have a running schedule.
    stopped: tuple[ClusterId, ...] = Field(default=(), exclude_if=lambda value: not value)
    # Those of `worse` that are only listed because their findings have lasted another week.
    reminded: tuple[ClusterId, ...] = Field(default=(), exclude_if=lambda value: not value)
    # The change has nothing new for people (fleet/status/rules/announcements.py).
    is_known: bool = Field(default=False, exclude_if=lambda value: not value)


class KnownFault(StoredModel):
    """A fault that a cluster has, or had within the last week."""

    is_announced: bool = False  # a message has named it, and none has reported its end
    is_flapping: bool = False  # it has ended and come back
    ended_at: Utc | None = None


class Announcements(StoredModel):
    """What people know about a cluster's findings."""

    at: Utc  # of the last message, or of the first fault if that needed none
    faults: dict[str, KnownFault]


class ClearedFreshness(Model):
    """The event for a cluster whose findings have cleared."""

    cluster_id: ClusterId
    state: Literal["cleared"] = "cleared"


class FreshnessEvent(Model):
    """The event from the EventBridge rule, or from a manual invocation."""

    check: Literal["freshness"]


class FreshnessSummary(Model):
    """The function's result. Details go to metrics, events and messages."""

    model_config = JSON_NAMES

    checked: int
    late: int
    suspicious: int
    unknown: int
    has_notified: Annotated[bool, json_name("told")]  # messages were sent, because findings had changed

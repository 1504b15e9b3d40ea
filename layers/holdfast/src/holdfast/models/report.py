"""The data on the fleet page: each cluster's state, daily history, recent runs and backup figures.

Sizes are in bytes. History is limited to what the catalogue and the table still hold.
"""

from datetime import date, timedelta
from typing import Annotated, Literal

from pydantic import Field

from holdfast.models.backup import Kind
from holdfast.models.base import JSON_NAMES, BackupId, ClusterId, Model, Utc, json_name
from holdfast.models.objects import Deletion
from holdfast.models.run import ErrorInfo, ExecutionName, Job, RunStatus
from holdfast.models.status import ClusterStatus
from holdfast.models.text import SafeText

# A backup newer than this counts as today's, even just after midnight.
MAX_RECENT_BACKUP_AGE = timedelta(hours=24)
# A nightly drill counts as recent for this long, so that the next drill has time to finish even across a DST change.
MAX_RECENT_DRILL_AGE = timedelta(hours=26)

# verified      the day has a verified backup
# removed       it had one, which retention removed
# damaged       its backup is unusable
# none          a scheduled backup is missing
# not expected  nothing was due
# unknown       the day is before the recorded history
DayState = Literal["verified", "removed", "damaged", "none", "not expected", "unknown"]


class Day(Model):
    """One day in UTC."""

    date: date
    state: DayState


class BackupFigures(Model):
    """The measurements of one backup."""

    backup_id: BackupId
    taken_at: Utc
    raw_size: int  # of the database
    size: int  # of the compressed object
    live_keys: int
    took_s: float | None = None  # the run's duration; None if its record has expired


class PhaseReport(Model):
    """A phase of a backup."""

    name: str
    state: Literal["done", "at work", "failed", "open"]
    took_s: float | None = None  # None if not measured


class StepReport(Model):
    """A step of a restore, or of another change, on all its nodes."""

    model_config = JSON_NAMES

    name: str
    phase: str
    title: str
    state: str  # see restore/records/step_states.py
    nodes: dict[str, str]  # the state on each node
    # The latest progress line of each running node.
    progress_lines: Annotated[dict[str, SafeText], json_name("said")] = Field(default_factory=dict)
    away: tuple[str, ...] = ()  # a sentence about each node that does not respond
    no_return: bool = False


class RunReport(Model):
    """A run as shown on the page. A "lost" run has neither an outcome nor an execution."""

    run_id: ExecutionName
    job: Job
    kind: Kind
    backup_id: BackupId | None = None
    status: RunStatus | Literal["lost"]
    phase: str
    started_at: Utc
    finished_at: Utc | None = None
    phases: tuple[PhaseReport, ...] = ()
    steps: tuple[StepReport, ...] = ()
    steps_error: ErrorInfo | None = None  # why `steps` is empty
    error: ErrorInfo | None = None
    selection: SafeText = ""  # what an object restore selected, as arguments of `holdfast object restore`


class ClusterReport(Model):
    """One cluster. If its history could not be read, `history_error` has the reason."""

    status: ClusterStatus
    description: str = ""
    group: str = ""
    # Why a restore of the newest good backup would be refused, or None. Covers only checks that contact no node.
    refusal: ErrorInfo | None = None
    last_restore: RunReport | None = None  # the newest finished restore among the runs that were read
    last_object_restore: RunReport | None = None  # the same for object restores
    all_runs: bool = True  # whether all of the cluster's recorded runs are included
    days: tuple[Day, ...] = ()  # oldest first
    backups: tuple[BackupFigures, ...] = ()  # each day's last backup, oldest first
    runs: tuple[RunReport, ...] = ()  # newest first
    history_error: ErrorInfo | None = None
    deletions: tuple[Deletion, ...] = ()  # newest first
    deletions_error: ErrorInfo | None = None

    @property
    def has_recent_backup(self) -> bool:
        """Whether there is a verified, unsuspicious backup from the last 24 hours."""
        backup = self.status.backup_to_restore
        is_recent = backup is not None and backup.age_s < MAX_RECENT_BACKUP_AGE.total_seconds()
        return is_recent and self.status.state != "unknown"

    @property
    def restorable(self) -> bool:
        return self.has_recent_backup and self.refusal is None and self.status.drill_failure is None

    @property
    def passed_recent_drill(self) -> bool:
        """Whether a drill restored a recent backup last night, and no later drill failed or was inconclusive."""
        restored = self.status.last_restored
        return (
            restored is not None
            and self.status.drill_result == "passed"
            and restored.age_s < MAX_RECENT_DRILL_AGE.total_seconds()
            and restored.at - restored.taken_at < MAX_RECENT_DRILL_AGE
        )

    @property
    def is_proven(self) -> bool:
        """Whether a recent drill passed and left no value encrypted."""
        restored = self.status.last_restored
        return self.passed_recent_drill and restored is not None and not restored.decryption_skipped

    @property
    def needs_node_access(self) -> bool:
        return self.refusal is not None and self.refusal.code == "restore_needs_nodes"


class FleetReport(Model):
    """The clusters, worst first."""

    checked_at: Utc
    clusters: tuple[ClusterReport, ...]

    @property
    def restorable(self) -> tuple[ClusterId, ...]:
        """Clusters with a good backup from the last 24 hours that a restore would accept."""
        return tuple(each.status.cluster_id for each in self.clusters if each.restorable)

    @property
    def tested(self) -> tuple[ClusterId, ...]:
        """Restorable clusters that also passed last night's drill."""
        return tuple(each.status.cluster_id for each in self.clusters if each.restorable and each.is_proven)

    @property
    def database_only(self) -> tuple[ClusterId, ...]:
        """Clusters with a recent backup that Holdfast cannot restore, because it has no access to their nodes."""
        return tuple(
            each.status.cluster_id for each in self.clusters if each.has_recent_backup and each.needs_node_access
        )

"""The records of the audit trail. Retention never removes them."""

from typing import Any, ClassVar

from pydantic import Field

from holdfast.models.backup import State
from holdfast.models.base import BackupId, Sha256Hex, StoredModel, Utc
from holdfast.models.cluster import LockMode
from holdfast.models.text import SafeText

# Subjects that are not clusters. No cluster id starts with an underscore.
ACCESS, INSTALLATION = "_access", "_installation"


class AuditRecord(StoredModel):
    topic: ClassVar[str]  # the folder for records of this type

    subject: str  # a cluster id, except where a subclass documents another value
    at: Utc
    by: SafeText = ""  # who did it, as reported by the record's writer; empty if unknown


class Configuration(AuditRecord):
    """The settings of a cluster, the access file (ACCESS) or the installation (INSTALLATION), effective from `at`."""

    topic = "configuration"

    # Default values are omitted. The field is untyped, so that every release can read it. None means that the subject
    # was removed.
    settings: dict[str, Any] | None
    created: bool = False  # the cluster was not registered before
    # `holdfast recover` registered it, with its schedules paused.
    recovered: bool = Field(default=False, exclude_if=lambda value: not value)
    observed: bool = False  # the hourly check detected the change at `at`; the change itself was earlier


class Removal(AuditRecord):
    """A record written just before retention removes a backup. If the removal then fails, the backup still exists."""

    topic = "removals"

    backup_id: BackupId
    state: State
    size: int
    reason: SafeText
    lock_mode: LockMode | None = None
    locked_until: Utc | None = None


class Alert(AuditRecord):
    """A notification from the freshness check."""

    topic = "alerts"

    codes: tuple[str, ...]


class ManualRun(AuditRecord):
    """A record of who started an unscheduled backup."""

    topic = "runs"

    run_id: str


class AcceptedException(AuditRecord):
    """A record that a reviewer accepted the cluster's missing or late backups in [start, end)."""

    topic = "exceptions"

    start: Utc
    end: Utc
    reason: SafeText


class SignOff(AuditRecord):
    """A record that a reviewer has read a report. The subject is the report's id."""

    topic = "sign-offs"

    reviewer: SafeText
    comment: SafeText = ""
    facts_sha256: Sha256Hex

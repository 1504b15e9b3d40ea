"""The request and result of the retention function."""

from typing import Self

from pydantic import model_validator

from holdfast.models.base import BackupId, ClusterId, Model, Sha256Hex
from holdfast.models.run import BackupRun
from holdfast.models.text import SafeText


class RetentionRequest(Model):
    """A request to apply the plan with this digest.

    `seed` is any text that is unique to the request; the id of the lease owner is derived from it. `by` identifies the
    caller, as in `Approval.approved_by`.
    """

    cluster: ClusterId
    digest: Sha256Hex
    seed: str
    by: SafeText = ""


class RetainEvent(Model):
    """The event from the Retain state, or an API caller's request."""

    run: BackupRun | None = None
    request: RetentionRequest | None = None

    @model_validator(mode="after")
    def _require_one_source(self) -> Self:
        if (self.run is None) == (self.request is None):
            raise ValueError("must have either a run or a request")
        return self


class Spared(Model):
    """A backup that was due for removal but was kept, because something changed after planning."""

    backup_id: BackupId
    reason: str


class Applied(Model):
    """The result of applying retention: the removed backups, oldest first, and those that were kept after all.

    `freed` is the total size of the removed snapshots. `log_files` counts the removed files of the continuous log.
    """

    cluster_id: ClusterId
    removed: tuple[BackupId, ...]
    spared: tuple[Spared, ...]
    orphans: tuple[BackupId, ...]
    freed: int
    log_files: int = 0

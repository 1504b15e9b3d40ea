"""The diagnosis that a cluster has lost its data."""

from pydantic import Field

from holdfast.models.base import BackupId, ClusterId, StoredModel, Utc


class LostData(StoredModel):
    """The cluster started again without its data, at some moment between `after` and `before`."""

    cluster_id: ClusterId
    after: Utc
    before: Utc
    evidence: str
    last_good: BackupId
    newest_backup: BackupId | None = None  # of the emptied cluster; None if it has not been backed up yet
    has_point: bool = False  # the continuous log reaches beyond `last_good`
    command: str  # restores the newest copy from before the loss
    # `command` is refused until the cluster has a transport that can restore.
    needs_transport: bool = Field(default=False, exclude_if=lambda value: not value)


class LossOnNodes(LostData):
    """A loss that only the nodes show. No backup precedes it, so it is never stored or returned as `lost_data`."""

    last_good: str = ""

"""What a cluster's log should contain. Without this record, files that are lost leave no trace."""

from typing import Literal

from pydantic import Field

from holdfast.models.base import ClusterId, StoredModel, Utc
from holdfast.models.continuous import EndReason, TimelineId


class TimelineEnd(StoredModel):
    """A timeline's last capture, and why it was the last."""

    revision: int
    until: Utc
    reason: EndReason


class TimelineRecord(StoredModel):
    """One timeline. While it lasts, the chain's head in the table stands in for its `end`."""

    timeline: TimelineId
    parent: TimelineId | None = None
    after: int  # the revision after which it starts, or up to which retention has trimmed it
    since: Utc | None = None  # when its first backup made it recoverable
    trimmed_until: Utc | None = None  # retention has given up the points before this time
    end: TimelineEnd | None = None
    corrected_at: Utc | None = Field(default=None, exclude_if=lambda value: value is None)  # as in CaptureState


class TimelineRecords(StoredModel):
    """`<cluster>/timelines.json`, oldest first. The roll-up signs it, and writes it only when it has changed."""

    format: Literal["holdfast-timelines-1"] = "holdfast-timelines-1"
    cluster_id: ClusterId
    timelines: tuple[TimelineRecord, ...] = ()
    signature: str = ""  # base64, of the compact JSON without this field


class LogTrim(StoredModel):
    """`<cluster>/trimmed.json`. Retention may not sign, so the next roll-up adds this to the timelines' records."""

    until: Utc
    revisions: dict[TimelineId, int] = Field(default_factory=dict)  # the last one removed from each timeline

"""The `drill:` section of a cluster file, and the event and result of the function that schedules drills."""

from typing import Any

from pydantic import Field, model_validator

from holdfast.models.base import Model, StoredModel, Utc
from holdfast.models.durations import Seconds
from holdfast.models.numbers import WholeNumber
from holdfast.models.switches import switch_value


class DrillSpec(Model):
    """The schedule of a cluster's drills (test restores). `hour` is in the time zone of the backup schedule."""

    paused: bool = False
    hour: WholeNumber = Field(default=3, ge=0, le=23)
    older: bool = True  # also drill one older backup every week
    target_seconds: Seconds | None = Field(default=None, ge=1, le=86_400)

    @model_validator(mode="before")
    @classmethod
    def _expand_shorthand(cls, data: Any) -> Any:
        """Accept `drill: true`, `drill: false` and an empty section."""
        is_on = True if data is None else switch_value(data)
        return data if is_on is None else {"paused": not is_on}


class DrillTick(StoredModel):
    """EventBridge's scheduled event. A redelivered event has the same `time`."""

    time: Utc
    cluster: str | None = None  # a data folder's scheduler names each cluster in turn, in place of time slots


class ScheduledDrills(Model):
    """The result of one run of the drill scheduler."""

    checked: int
    started: dict[str, str]  # drill ids by cluster

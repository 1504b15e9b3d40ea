"""A schedule in EventBridge Scheduler's terms."""

from typing import Literal

from holdfast.models.base import ClusterId, Model

# What a schedule starts: a backup, a version check that may lead to one, or a job of continuous backup.
Purpose = Literal["backup", "version-watch", "capture", "rollup"]
# Only clusters with continuous backup have these. Each invokes the function of the same name.
CONTINUOUS_PURPOSES: tuple[Purpose, ...] = ("capture", "rollup")


class ScheduleRequest(Model):
    """A schedule to create.

    `expression` is `cron(m h dom mon dow year)` or `rate(n unit)`. If `flexible_minutes` is 0, there is no start
    window.
    """

    cluster_id: ClusterId
    purpose: Purpose = "backup"
    expression: str
    timezone: str
    flexible_minutes: int
    enabled: bool
    adopt: bool = False  # as in models/cluster.py: ScheduleSpec
    group: bool = False

"""The contract of a scheduler: at most one schedule per cluster and purpose, named after both."""

from typing import Protocol

from holdfast.models.schedule import Purpose, ScheduleRequest


class Schedules(Protocol):
    def apply(self, request: ScheduleRequest) -> bool:
        """Create or update the cluster's schedule for this purpose, and return whether it is new.

        Raises PermanentError `schedule_refused` (with the scheduler's message) or `scheduler_access_denied`, or
        TransientError `scheduler_unavailable`.
        """

    def get(self, cluster_id: str, purpose: Purpose = "backup") -> ScheduleRequest | None:
        """Return the last applied request, or None if there is no such schedule."""

    def remove(self, cluster_id: str, purpose: Purpose = "backup") -> bool:
        """Delete the schedule and return whether it existed."""

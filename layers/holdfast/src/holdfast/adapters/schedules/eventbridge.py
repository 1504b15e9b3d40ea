"""Schedules in one Amazon EventBridge Scheduler group.

A backup schedule is named after its cluster. Other schedules add a dot and a suffix. Cluster ids cannot contain dots,
so the names never collide.
"""

import json
from collections.abc import Mapping
from typing import Any

from holdfast.adapters.aws import AwsErrors
from holdfast.common.naming import schedule_name
from holdfast.errors import PermanentError
from holdfast.models.schedule import CONTINUOUS_PURPOSES, Purpose, ScheduleRequest

_ERRORS = AwsErrors(
    unavailable="scheduler_unavailable",
    denied="scheduler_access_denied",
    refused="schedule_refused",
    denied_hint="grant the role this Scheduler action on the schedule group, and iam:PassRole on the schedule's role",
)
# The scheduler replaces this with the scheduled time, not the delivery time. The execution is named after the scheduled
# time, so duplicate deliveries of an event result in one backup.
SCHEDULED_TIME = "<aws.scheduler.scheduled-time>"
# Drop events after an hour; by then, the next scheduled backup or a manual one should take their place.
_RETRIES = {"MaximumRetryAttempts": 3, "MaximumEventAgeInSeconds": 3600}


class EventBridgeSchedules:
    """Schedules on EventBridge Scheduler.

    `target_arn` is the function start_backup, and `role_arn` is the role that may invoke it. `continuous_arns` has the
    function of each of CONTINUOUS_PURPOSES, or "" if the stack is from before continuous backup.
    """

    def __init__(
        self,
        client: Any,
        *,
        group: str,
        target_arn: str,
        role_arn: str,
        continuous_arns: Mapping[Purpose, str] | None = None,
    ) -> None:
        self._client = client
        self._group = group
        self._target_arn = target_arn
        self._role_arn = role_arn
        self._continuous_arns = continuous_arns or {}

    def apply(self, request: ScheduleRequest) -> bool:
        definition = self._definition(request)
        with _ERRORS.translate(f"set the schedule {request.expression} of {request.cluster_id}"):
            try:
                self._client.create_schedule(**definition)
            except self._client.exceptions.ConflictException:
                # UpdateSchedule replaces the whole definition; omitted fields revert to their defaults.
                self._client.update_schedule(**definition)
                return False
        return True

    def get(self, cluster_id: str, purpose: Purpose = "backup") -> ScheduleRequest | None:
        """Return the schedule, or None if it is missing or if its target or role does not belong to this stack."""
        with _ERRORS.translate(f"read the schedule of {cluster_id}"):
            try:
                schedule = self._client.get_schedule(GroupName=self._group, Name=schedule_name(cluster_id, purpose))
            except self._client.exceptions.ResourceNotFoundException:
                return None
        if (schedule["Target"]["Arn"], schedule["Target"]["RoleArn"]) != (self._target_of(purpose), self._role_arn):
            return None
        payload = json.loads(schedule["Target"].get("Input") or "{}")
        return ScheduleRequest(
            cluster_id=cluster_id,
            purpose=purpose,
            expression=schedule["ScheduleExpression"],
            timezone=schedule.get("ScheduleExpressionTimezone", "UTC"),
            flexible_minutes=schedule["FlexibleTimeWindow"].get("MaximumWindowInMinutes", 0),
            enabled=schedule.get("State", "ENABLED") == "ENABLED",
            adopt=bool(payload.get("adopt")),
            group=bool(payload.get("group")),
        )

    def remove(self, cluster_id: str, purpose: Purpose = "backup") -> bool:
        with _ERRORS.translate(f"remove the schedule of {cluster_id}"):
            try:
                self._client.delete_schedule(GroupName=self._group, Name=schedule_name(cluster_id, purpose))
            except self._client.exceptions.ResourceNotFoundException:
                return False
        return True

    def _target_of(self, purpose: Purpose) -> str:
        if purpose not in CONTINUOUS_PURPOSES:
            return self._target_arn
        if not self._continuous_arns.get(purpose):
            raise PermanentError(
                "schedule_refused",
                f"the stack has no function {purpose}, which continuous backup needs",
                hint="Update the stack: holdfast deploy",
            )
        return self._continuous_arns[purpose]

    def _definition(self, request: ScheduleRequest) -> dict[str, Any]:
        payload: dict[str, Any] = {"cluster": request.cluster_id, "scheduled_time": SCHEDULED_TIME, "kind": "recurring"}
        description = f"Holdfast: backups of {request.cluster_id}"
        if request.purpose == "version-watch":
            payload["when"] = "version-changed"
            description = f"Holdfast: backups of {request.cluster_id} when its version has changed"
        if request.purpose in CONTINUOUS_PURPOSES:
            del payload["kind"]
            description = f"Holdfast: continuous backup of {request.cluster_id} ({request.purpose})"
        if request.adopt:
            payload["adopt"] = True
            description = f"Holdfast: adopts the snapshots that {request.cluster_id} takes itself"
        if request.group:
            payload["group"] = True
            description = f"Holdfast: backups of {request.cluster_id} and its group"
        window: dict[str, Any] = {"Mode": "OFF"}
        if request.flexible_minutes:
            window = {"Mode": "FLEXIBLE", "MaximumWindowInMinutes": request.flexible_minutes}
        return {
            "GroupName": self._group,
            "Name": schedule_name(request.cluster_id, request.purpose),
            "Description": description,
            "ScheduleExpression": request.expression,
            "ScheduleExpressionTimezone": request.timezone,
            "FlexibleTimeWindow": window,
            "State": "ENABLED" if request.enabled else "DISABLED",
            "Target": {
                "Arn": self._target_of(request.purpose),
                "RoleArn": self._role_arn,
                "Input": json.dumps(payload),
                "RetryPolicy": dict(_RETRIES),
            },
        }

"""An EventBridge Scheduler that invokes its targets. LocalStack only stores schedules (in moto).

Not supported: flexible time windows (a schedule fires at the window's start), dead-letter queues and universal targets.
Retries follow the schedule's policy, but stop after five attempts and wait seconds instead of minutes.
"""

import json
import logging
import threading
import time
import uuid
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from botocore.exceptions import BotoCoreError, ClientError

from holdfast_emulator.localstack_plugin.expressions import next_due

LOG = logging.getLogger("localstack.holdfast.scheduler")
TICK_S = 0.2
_MICROSECOND = datetime.resolution
MAX_ATTEMPTS = 5


@dataclass(frozen=True)
class Firing:
    arn: str
    region: str
    target: dict[str, Any]
    due: datetime


@dataclass(frozen=True)
class NextFiring:
    """A schedule's next due time, which is recomputed whenever an update changes `version`."""

    version: tuple[object, ...]
    due: datetime | None


class Clock:
    """Tracks when each schedule is next due. `tick` returns the due firings for the caller to deliver."""

    def __init__(self) -> None:
        self._watched: dict[str, NextFiring] = {}

    def tick(self, schedules: list[tuple[str, Any]], now: datetime) -> list[Firing]:
        """Return the firings that are due at `now`. `schedules` are (region, moto Schedule) pairs."""
        current = {schedule.arn: self._watch(schedule, now) for _, schedule in schedules}
        firings = []
        for region, schedule in schedules:
            watched = current[schedule.arn]
            if watched.due is not None and watched.due <= now:
                firings.append(Firing(schedule.arn, region, schedule.target, watched.due))
                current[schedule.arn] = NextFiring(watched.version, _next_due_time(schedule, after=now))
        self._watched = current
        return firings

    def _watch(self, schedule: Any, now: datetime) -> NextFiring:
        previous = self._watched.get(schedule.arn)
        version = (schedule.last_modified_date, schedule.schedule_expression, schedule.state)
        if previous is not None and previous.version == version:
            return previous
        begin = min(now, _parse_date(schedule.last_modified_date))
        # Start one microsecond early, so that a rate schedule is due at the moment of its creation.
        return NextFiring(version, _next_due_time(schedule, after=begin.replace(microsecond=0) - _MICROSECOND))


def _next_due_time(schedule: Any, after: datetime) -> datetime | None:
    if schedule.state not in ("ENABLED", None):  # moto keeps None after an update without a state; AWS assumes ENABLED
        return None
    start = _parse_date(schedule.start_date or schedule.last_modified_date).replace(microsecond=0)
    if schedule.start_date:
        after = max(after, start - _MICROSECOND)
    try:
        zone = ZoneInfo(schedule.schedule_expression_timezone)
        due = next_due(schedule.schedule_expression, zone, start, after)
    except (ValueError, ZoneInfoNotFoundError) as error:
        LOG.error("schedule %s will never fire: %s", schedule.arn, error)
        return None
    ends = schedule.end_date and _parse_date(schedule.end_date)
    return None if due is None or (ends and due > ends) else due


def _parse_date(value: Any) -> datetime:
    """Parse a date that moto stored as received: epoch seconds or ISO text."""
    if isinstance(value, datetime):
        return value.astimezone(UTC)
    if isinstance(value, str) and not value.replace(".", "", 1).isdigit():
        return datetime.fromisoformat(value).astimezone(UTC)
    return datetime.fromtimestamp(float(value), UTC)


def render_input(text: str, firing: Firing, execution_id: str, attempt: int) -> str:
    """Substitute EventBridge Scheduler's context attributes in the target's input."""
    for keyword, value in {
        "<aws.scheduler.scheduled-time>": firing.due.strftime("%Y-%m-%dT%H:%M:%SZ"),
        "<aws.scheduler.schedule-arn>": firing.arn,
        "<aws.scheduler.execution-id>": execution_id,
        "<aws.scheduler.attempt-number>": str(attempt),
    }.items():
        text = text.replace(keyword, value)
    return text


def deliver(firing: Firing) -> None:
    """Assume the schedule's role and invoke its target, with retries."""
    execution_id = uuid.uuid4().hex[:16]
    retries = firing.target.get("RetryPolicy", {}).get("MaximumRetryAttempts", 0)
    max_attempts = min(MAX_ATTEMPTS, 1 + retries)
    for attempt in range(1, max_attempts + 1):
        try:
            _invoke(firing, render_input(firing.target.get("Input") or "{}", firing, execution_id, attempt))
        except (BotoCoreError, ClientError, ValueError) as error:
            LOG.warning("schedule %s, attempt %d of %d failed: %s", firing.arn, attempt, max_attempts, error)
            time.sleep(min(8, 2 ** (attempt - 1)) if attempt < max_attempts else 0)
        else:
            LOG.info("schedule %s fired for %s", firing.arn, firing.due.isoformat())
            return


def _invoke(firing: Firing, text: str) -> None:
    from localstack.aws.connect import connect_to

    arn = firing.target["Arn"]
    service = arn.split(":")[2]
    clients = connect_to.with_assumed_role(
        role_arn=firing.target["RoleArn"], service_principal="scheduler", region_name=firing.region
    )
    if service == "lambda":
        clients.get_client("lambda").invoke(FunctionName=arn, InvocationType="Event", Payload=text)
    elif service == "states":
        json.loads(text)  # AWS refuses an input that is not JSON; LocalStack would start the execution
        clients.get_client("stepfunctions").start_execution(stateMachineArn=arn, input=text)
    else:
        raise ValueError(f"target {arn}: only Lambda functions and state machines are supported")


def _all_schedules() -> list[tuple[str, Any]]:
    from moto.scheduler.models import scheduler_backends

    return [
        (region, schedule)
        for account in list(scheduler_backends.values())
        for region, backend in list(account.items())
        for group in list(backend.schedule_groups.values())
        for schedule in list(group.schedules.values())
    ]


def _run() -> None:
    clock = Clock()
    workers = ThreadPoolExecutor(max_workers=4, thread_name_prefix="scheduler-delivery")
    while True:
        time.sleep(TICK_S)
        for firing in clock.tick(_all_schedules(), datetime.now(UTC)):
            workers.submit(deliver, firing).add_done_callback(_log_failure)


def _log_failure(delivery: Future[None]) -> None:
    """Log a delivery's exception, which would otherwise stay hidden in its future."""
    if (error := delivery.exception()) is not None:
        LOG.error("delivery failed with an unexpected error", exc_info=error)


def start() -> None:
    threading.Thread(target=_run, daemon=True, name="scheduler-clock").start()

"""Contract for schedulers: in memory, in a data folder, and EventBridge Scheduler (on moto)."""

import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from builders.data_folders import data_folder
from builders.moto_aws import ACCOUNT, REGION, FailingClient, moto_aws
from doubles.memory_schedules import MemorySchedules
from holdfast.adapters.schedules.base import Schedules
from holdfast.adapters.schedules.eventbridge import SCHEDULED_TIME, EventBridgeSchedules
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.continuous import CaptureEvent
from holdfast.models.schedule import Purpose, ScheduleRequest

GROUP = "holdfast-clusters"
TARGET = f"arn:aws:lambda:{REGION}:{ACCOUNT}:function:start-backup"
ROLE = f"arn:aws:iam::{ACCOUNT}:role/schedule"


def eventbridge(client: Any) -> EventBridgeSchedules:
    return EventBridgeSchedules(client, group=GROUP, target_arn=TARGET, role_arn=ROLE)


def request_of(cluster_id: str = "prod-1", **changes: Any) -> ScheduleRequest:
    fields = {
        "cluster_id": cluster_id,
        "expression": "cron(0 3 * * ? *)",
        "timezone": "Europe/Berlin",
        "flexible_minutes": 0,
        "enabled": True,
    }
    return ScheduleRequest.model_validate(fields | changes)


@pytest.fixture(params=["memory", "eventbridge", "folder"])
def schedules(request: pytest.FixtureRequest) -> Iterator[Schedules]:
    if request.param == "memory":
        yield MemorySchedules()
        return
    if request.param == "folder":
        with data_folder() as folder:
            yield folder.services.schedules
        return
    with moto_aws() as client:
        scheduler = client("scheduler")
        scheduler.create_schedule_group(Name=GROUP)
        yield eventbridge(scheduler)


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"expression": "rate(6 hours)", "timezone": "UTC"},
        {"flexible_minutes": 15},
        {"enabled": False},
        {"purpose": "version-watch", "expression": "rate(1 hour)"},
    ],
)
def test_schedule_is_returned_as_applied(schedules: Schedules, changes: dict[str, Any]) -> None:
    request = request_of(**changes)

    assert schedules.apply(request) is True
    assert schedules.get("prod-1", request.purpose) == request


def test_applying_twice_keeps_one_schedule_and_returns_false(schedules: Schedules) -> None:
    schedules.apply(request_of())

    assert schedules.apply(request_of()) is False
    assert schedules.get("prod-1") == request_of()


def test_an_update_replaces_everything(schedules: Schedules) -> None:
    schedules.apply(request_of(flexible_minutes=15, enabled=False))
    changed = request_of(expression="rate(1 hour)", timezone="UTC")

    assert schedules.apply(changed) is False
    assert schedules.get("prod-1") == changed


def test_a_removed_schedule_is_gone_and_others_stay(schedules: Schedules) -> None:
    schedules.apply(request_of("prod-1"))
    schedules.apply(request_of("prod-2"))

    assert schedules.remove("prod-1") is True
    assert schedules.remove("prod-1") is False
    assert schedules.get("prod-1") is None
    assert schedules.get("prod-2") == request_of("prod-2")


def test_a_cluster_has_one_schedule_for_each_purpose(schedules: Schedules) -> None:
    watch = request_of(purpose="version-watch", expression="rate(1 hour)")
    schedules.apply(request_of())
    assert schedules.apply(watch) is True
    assert (schedules.get("prod-1"), schedules.get("prod-1", "version-watch")) == (request_of(), watch)
    assert schedules.remove("prod-1") is True
    assert schedules.get("prod-1", "version-watch") == watch
    assert schedules.remove("prod-1", "version-watch") is True
    assert schedules.remove("prod-1", "version-watch") is False


def test_version_watch_calls_the_start_function_with_its_condition() -> None:
    with moto_aws() as client:
        scheduler = client("scheduler")
        scheduler.create_schedule_group(Name=GROUP)
        eventbridge(scheduler).apply(request_of("c" * 48, purpose="version-watch"))
        (name,) = [item["Name"] for item in scheduler.list_schedules(GroupName=GROUP)["Schedules"]]
        target = scheduler.get_schedule(GroupName=GROUP, Name=name)["Target"]
    assert len(name) <= 64
    assert target["Arn"] == TARGET
    assert json.loads(target["Input"])["when"] == "version-changed"


def test_capture_calls_its_own_function_which_an_older_stack_lacks() -> None:
    request, function = request_of(purpose="capture", expression="rate(1 minute)"), f"{TARGET}-capture"
    with moto_aws() as client:
        scheduler = client("scheduler")
        scheduler.create_schedule_group(Name=GROUP)
        with pytest.raises(PermanentError, match="no function capture"):
            eventbridge(scheduler).apply(request)
        arns: dict[Purpose, str] = {"capture": function}
        schedules = EventBridgeSchedules(scheduler, group=GROUP, target_arn=TARGET, role_arn=ROLE, continuous_arns=arns)
        schedules.apply(request)
        assert schedules.get("prod-1", "capture") == request
        target = scheduler.get_schedule(GroupName=GROUP, Name="prod-1.capture")["Target"]
    event = CaptureEvent.model_validate_json(target["Input"].replace(SCHEDULED_TIME, "2026-11-20T15:43:00Z"))
    assert (target["Arn"], event.cluster) == (function, "prod-1")


def test_schedule_calls_the_start_function_with_the_scheduled_time() -> None:
    with moto_aws() as client:
        scheduler = client("scheduler")
        scheduler.create_schedule_group(Name=GROUP)
        eventbridge(scheduler).apply(request_of())
        eventbridge(scheduler).apply(request_of(expression="rate(6 hours)"))
        stored = scheduler.get_schedule(GroupName=GROUP, Name="prod-1")

    target = stored["Target"]
    assert (target["Arn"], target["RoleArn"]) == (TARGET, ROLE)
    assert json.loads(target["Input"]) == {
        "cluster": "prod-1",
        "scheduled_time": "<aws.scheduler.scheduled-time>",
        "kind": "recurring",
    }
    assert target["RetryPolicy"] == {"MaximumRetryAttempts": 3, "MaximumEventAgeInSeconds": 3600}


CALLS: list[Callable[[Schedules], object]] = [
    lambda schedules: schedules.apply(request_of()),
    lambda schedules: schedules.get("prod-1"),
    lambda schedules: schedules.remove("prod-1"),
]


def test_schedule_with_another_target_counts_as_missing_until_it_is_applied_again() -> None:
    with moto_aws() as client:
        scheduler = client("scheduler")
        scheduler.create_schedule_group(Name=GROUP)
        EventBridgeSchedules(scheduler, group=GROUP, target_arn=f"{TARGET}-old", role_arn=ROLE).apply(request_of())
        ours = eventbridge(scheduler)
        assert ours.get("prod-1") is None
        assert ours.apply(request_of()) is False
        assert ours.get("prod-1") == request_of()


@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize(
    ("aws_code", "status", "family", "code"),
    [
        ("ThrottlingException", 429, TransientError, "scheduler_unavailable"),
        ("InternalServerException", 500, TransientError, "scheduler_unavailable"),
        ("AccessDeniedException", 403, PermanentError, "scheduler_access_denied"),
        ("ValidationException", 400, PermanentError, "schedule_refused"),
        ("ServiceQuotaExceededException", 402, PermanentError, "schedule_refused"),
    ],
)
def test_scheduler_errors_are_classified_and_keep_their_message(
    call: Callable[[Schedules], object], aws_code: str, status: int, family: type[HoldfastError], code: str
) -> None:
    with moto_aws() as client, pytest.raises(family, match="its own words") as caught:
        call(eventbridge(FailingClient(client("scheduler"), aws_code, status, "its own words")))

    assert caught.value.code == code


def test_a_double_fails_on_demand() -> None:
    memory = MemorySchedules()
    memory.fail("apply", PermanentError("schedule_refused", "on demand"))

    with pytest.raises(PermanentError):
        memory.apply(request_of())
    assert memory.get("prod-1") is None

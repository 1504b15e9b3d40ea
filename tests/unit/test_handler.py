"""The Lambda wrapper parses each event and re-raises every error as one of Holdfast's families."""

import json
import os
import subprocess
import sys
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import pytest

from builders.messages import mentions
from builders.moto_aws import REGION, moto_aws
from holdfast.adapters.state.failures import cluster_unknown
from holdfast.errors import DamagedError, HoldfastError, InvalidInputError, PermanentError, RefusedError, TransientError
from holdfast.models.audit import Configuration
from holdfast.models.run import BackupRequest, ScheduleEvent
from holdfast.runs.audit.trail import append
from holdfast.runs.services import Services
from holdfast.runtime.handler import Handler, parse, services, settings, state

EVENT = {"cluster": "prod-1", "scheduled_time": "2026-11-20T15:43:00Z"}


@dataclass
class Context:
    """The fields of Lambda's context that the logger reads."""

    function_name: str = "f"
    memory_limit_in_mb: int = 128
    invoked_function_arn: str = "arn:aws:lambda:eu-west-1:111111111111:function:f"
    aws_request_id: str = "request-1"


def handler_that(raises: Exception | None) -> Handler:
    @state("Test", ScheduleEvent)
    def handle(event: ScheduleEvent, _services: Services) -> ScheduleEvent:
        if raises is not None:
            raise raises
        return event

    return handle


def call(handler: Handler, event: dict[str, Any]) -> Any:
    return handler(event, Context())  # type: ignore[arg-type]


class SpecialError(RefusedError):
    """An error subclass, such as an adapter might define."""


@pytest.mark.parametrize(
    ("error", "family"),
    [
        (TransientError("a_code", "m", hint="h"), "TransientError"),
        (DamagedError("a_code", "m", hint="h"), "DamagedError"),
        (RefusedError("a_code", "m", hint="h"), "RefusedError"),
        (SpecialError("a_code", "m", hint="h"), "RefusedError"),
        (PermanentError("a_code", "m", hint="h"), "PermanentError"),
    ],
)
def test_error_is_raised_under_the_name_of_its_family(error: HoldfastError, family: str) -> None:
    with pytest.raises(HoldfastError) as raised:
        call(handler_that(error), EVENT)
    assert type(raised.value).__name__ == family
    assert json.loads(str(raised.value)) == {"code": "a_code", "message": "m", "hint": "h", "phase": "Test"}


def test_a_function_reports_a_lost_cluster_as_lost(
    monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest
) -> None:
    monkeypatch.delenv("AWS_ENDPOINT_URL", raising=False)
    monkeypatch.delenv("AWS_PROFILE", raising=False)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("AWS_DEFAULT_REGION", REGION)
    monkeypatch.setenv("HOLDFAST_SNAPSHOTS_BUCKET", "snapshots")
    for cached in (settings, services):
        cached.cache_clear()
        request.addfinalizer(cached.cache_clear)
    with moto_aws() as client:
        client("s3").create_bucket(Bucket="snapshots", CreateBucketConfiguration={"LocationConstraint": REGION})
        append(services().audit_trail, Configuration(subject="prod-1", at=datetime.now(UTC), settings={}))
        for cluster, code in (("prod-1", "cluster_lost"), ("prod-2", "cluster_unknown")):
            with pytest.raises(PermanentError) as raised:
                call(handler_that(cluster_unknown(cluster)), EVENT)
            assert json.loads(str(raised.value))["code"] == code


def test_a_function_logs_one_line_with_its_cluster_and_phase_and_no_payload() -> None:
    code = (
        "import logging; from unit.test_handler import *\n"
        "from holdfast.runtime.handler import logger\n"
        "handler_that(None)(EVENT, Context()); "
        "logging.getLogger('holdfast.restore.records.journal').info('a step')"
    )
    environment = os.environ | {"AWS_LAMBDA_FUNCTION_NAME": "f", "PYTHONPATH": os.pathsep.join(sys.path)}
    output = subprocess.run([sys.executable, "-c", code], env=environment, capture_output=True, text=True, check=True)
    lines = [line for line in map(json.loads, output.stdout.splitlines()) if "message" in line]
    assert [(each["message"], each["cluster"], each["phase"]) for each in lines] == [
        ("Test is done", "prod-1", "Test"),
        ("a step", "prod-1", "Test"),
    ]
    assert "scheduled_time" not in output.stdout


def test_unclassified_error_is_permanent() -> None:
    with pytest.raises(PermanentError) as raised:
        call(handler_that(KeyError("x")), EVENT)
    assert type(raised.value) is PermanentError
    assert json.loads(str(raised.value))["code"] == "unclassified"


@pytest.mark.parametrize(
    "event", [{}, {"cluster": "../x", "scheduled_time": "2026-11-20T15:43:00Z"}, {**EVENT, "more": 1}]
)
def test_invalid_event_is_rejected_before_the_handler_runs(event: dict[str, Any]) -> None:
    with pytest.raises(InvalidInputError) as raised:
        call(handler_that(AssertionError("work was called")), event)
    assert json.loads(str(raised.value))["code"] == "input_invalid"


def test_error_does_not_quote_the_events_values() -> None:
    with pytest.raises(InvalidInputError) as raised:
        call(handler_that(None), {"cluster": "-----BEGIN PRIVATE KEY-----", "scheduled_time": "x"})
    assert "BEGIN" not in str(raised.value)


@pytest.mark.parametrize(
    ("typed", "facts"),
    [
        ({"Cluster": "prod-1"}, ("Cluster:", "no such field", "cluster?")),
        ({}, ("cluster:", "missing")),
        ({"cluster": "Prod 1"}, ("cluster:", "not a valid", "holdfast cluster list")),
    ],
)
def test_invalid_input_is_explained_field_by_field(typed: dict[str, str], facts: tuple[str, ...]) -> None:
    with pytest.raises(InvalidInputError) as raised:
        parse(BackupRequest, typed)
    assert mentions(raised.value.message, *facts)


def test_result_is_plain_json() -> None:
    result = call(handler_that(None), EVENT)
    assert json.loads(json.dumps(result))["cluster"] == "prod-1"


def test_handlers_need_no_x_ray_sdk() -> None:
    """Lambda traces each invocation itself. The SDK would also record URLs, and webhook URLs are secrets."""
    code = "import sys; sys.modules['aws_xray_sdk'] = None; import holdfast.runtime.handler, holdfast.api.app"
    environment = dict(os.environ) | {"LAMBDA_TASK_ROOT": "/var/task"}
    process = subprocess.run(
        [sys.executable, "-c", code], check=False, capture_output=True, text=True, timeout=60, env=environment
    )
    assert process.returncode == 0, process.stderr

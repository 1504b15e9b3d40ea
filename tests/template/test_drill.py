"""The drill function and its state machine agree on limits, retries and events."""

import pytest

from builders.services import services_with
from builders.specs import cluster_spec
from holdfast.catalogue.drill_records import list_drills
from holdfast.errors import PermanentError
from holdfast.fleet.drills.execution import MAX_SIZE, RETRIES, TIMEOUT_S
from template.asl import THROTTLING, problems
from template.handlers import invoke, sample
from template.stack import functions, machine

STATES = machine("drill")["States"]
DRILL = STATES["Drill"]


def test_the_function_has_the_time_disk_and_retries_that_the_engine_expects() -> None:
    function = functions()["drill"].properties
    assert TIMEOUT_S < function["Timeout"] < DRILL["TimeoutSeconds"]
    assert function["EphemeralStorage"]["Size"] << 20 > 2 * MAX_SIZE + (1 << 30)
    assert STATES["AttemptsLeft"]["Choices"][0]["NumericLessThan"] == RETRIES


def test_a_throttled_call_is_not_an_attempt() -> None:
    assert problems(machine("drill"), uncaught=frozenset({"Interrupted"})) == []
    assert DRILL["Parameters"]["Payload"]["retries.$"] == "$.retries"
    retried = {error for rule in DRILL["Retry"] for error in rule["ErrorEquals"]}
    assert retried >= THROTTLING
    assert retried.isdisjoint(DRILL["Catch"][0]["ErrorEquals"])


@pytest.mark.parametrize(
    ("error", "code"),
    [
        ("Runtime.ExitError", "drill_killed"),
        ("Runtime.OutOfMemory", "drill_killed"),
        ("Sandbox.Timedout", "drill_timeout"),
    ],
)
def test_a_function_that_dies_is_retried_and_then_recorded_once(error: str, code: str) -> None:
    assert error in DRILL["Catch"][0]["ErrorEquals"]
    services, event = services_with(cluster_spec("lab-a")), sample("drill-killed") | {"error": {"Error": error}}
    record = invoke("drill", event, services)
    assert (record.result, record.error.code, record.cleaned_up) == ("inconclusive", code, False)
    assert invoke("drill", event, services) == invoke("drill", sample("drill-console"), services) == record


def test_a_cluster_without_backups_is_inconclusive_and_an_unknown_one_gets_no_record() -> None:
    services = services_with()
    with pytest.raises(PermanentError, match="cluster_unknown"):
        invoke("drill", sample("drill-console"), services)
    assert list(list_drills(services.reader, "lab-a")) == []
    record = invoke("drill", sample("drill-console"), services_with(cluster_spec("lab-a")))
    assert (record.result, record.error.code) == ("inconclusive", "no_verified_backup")

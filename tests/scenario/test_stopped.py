"""Events that end a run from outside: invalid input, a killed function or a stopped execution."""

import json
from datetime import timedelta

import pytest

from builders.machine import BackupMachine, Killed
from builders.services import START, MemoryServices, services_with
from builders.specs import cluster_spec
from holdfast.backup.outcome import fail, stop
from holdfast.common.naming import scheduled_run_id
from holdfast.fleet.status.status import cluster_status
from holdfast.models.run import CaughtError, FailedEvent, StatusChangeEvent

NAME = scheduled_run_id("prod-1", START)


def status_change(status: str, **changes: object) -> StatusChangeEvent:
    detail = {
        "executionArn": f"arn:aws:states:eu-west-1:111111111111:execution:backup:{NAME}",
        "name": NAME,
        "status": status,
        "startDate": int(START.timestamp() * 1000),
        "input": json.dumps({"cluster": "prod-1", "kind": "recurring"}),
    }
    return StatusChangeEvent.model_validate({"source": "aws.states", "detail": detail | changes})


@pytest.mark.parametrize(("status", "code"), [("ABORTED", "run_aborted"), ("TIMED_OUT", "run_timeout")])
def test_stopped_execution_is_reported_and_releases_its_lease(status: str, code: str) -> None:
    services = services_with()

    def kill_at_phase(phase: str) -> None:
        if phase == "Seal":
            raise Killed

    with pytest.raises(Killed):
        BackupMachine(services, on_phase=kill_at_phase).execute("prod-1", START)
    assert services.leases.holder("prod-1") == NAME
    outcome = stop(services, status_change(status))
    assert outcome.error is not None
    assert outcome.error.code == code
    assert services.leases.holder("prod-1") is None
    assert [key for key in services.bucket.objects if key.endswith("snapshot.db.zst")] == []
    assert services.notifier.outcomes == [outcome]


def stopped_at(phase: str, status: str, services: MemoryServices) -> list[str]:
    """Stop a backup after an earlier one has failed, and return what `status` says about failures."""

    def kill_at_phase(entered: str) -> None:
        if entered == phase:
            raise Killed

    stop(services, status_change("TIMED_OUT", name="earlier"))
    services.clock.advance(timedelta(minutes=1))
    with pytest.raises(Killed):
        BackupMachine(services, on_phase=kill_at_phase).execute("prod-1", START)
    stop(services, status_change(status))
    findings = cluster_status(services, services.clusters.get("prod-1")).findings
    return [finding.text.partition(" at 20")[0] for finding in findings if finding.code == "backup_failed"]


@pytest.mark.parametrize(
    ("phase", "status", "findings"),
    [
        ("Verify", "ABORTED", ["the last backup failed"]),
        ("Retain", "ABORTED", []),
        ("Finished", "ABORTED", []),
        ("Finished", "TIMED_OUT", ["the last backup is verified, but its run failed in phase Retain"]),
    ],
)
def test_a_verified_backup_is_not_called_failed(phase: str, status: str, findings: list[str]) -> None:
    assert stopped_at(phase, status, services_with()) == findings


@pytest.mark.parametrize(
    ("phase", "findings"),
    [("Lock", ["the last backup is verified, but its run failed before locking it"]), ("Finished", [])],
)
def test_an_interruption_that_leaves_a_backup_unlocked_is_reported(phase: str, findings: list[str]) -> None:
    assert stopped_at(phase, "ABORTED", services_with(cluster_spec(lock={"mode": "governance", "days": 7}))) == findings


@pytest.mark.parametrize("raw", [None, "text", 7, [], {}, {"cluster": "../x"}, {"cluster": "prod-1", "extra": 1}])
def test_input_without_a_valid_cluster_still_produces_an_outcome(raw: object) -> None:
    services = services_with()
    event = FailedEvent(
        input=raw, run_id="some-name", started_at=START, error=CaughtError(Error="InvalidInputError", Cause="{}")
    )
    outcome = fail(services, event)
    assert (outcome.cluster_id, outcome.status) == ("unknown", "failed")
    assert services.notifier.outcomes == [outcome]


def test_execution_name_that_is_not_a_run_id_still_produces_an_outcome() -> None:
    services = services_with()
    event = FailedEvent(
        input={"cluster": "prod-1"}, run_id="my.run", started_at=START, error=CaughtError(Error="InvalidInputError")
    )
    outcome = fail(services, event)
    assert (outcome.run_id, outcome.status) == ("my.run", "failed")
    assert services.notifier.outcomes == [outcome]


@pytest.mark.parametrize("text", [None, "", "not json", "[1]"])
def test_status_change_with_malformed_input_is_handled(text: str | None) -> None:
    services = services_with()
    outcome = stop(services, status_change("ABORTED", input=text))
    assert outcome.cluster_id == "unknown"


def test_uncaught_failure_is_reported_and_releases_the_lease() -> None:
    services = services_with()

    def kill_at_phase(phase: str) -> None:
        if phase == "Verify":
            raise Killed

    with pytest.raises(Killed):
        BackupMachine(services, on_phase=kill_at_phase).execute("prod-1", START)
    outcome = stop(services, status_change("FAILED", error="States.DataLimitExceeded", cause="too large"))
    assert outcome.error is not None
    assert outcome.error.code == "input_too_large"
    assert services.leases.holder("prod-1") is None
    assert services.notifier.outcomes == [outcome]


@pytest.mark.parametrize("status", ["ABORTED", "FAILED", "TIMED_OUT"])
def test_finished_run_is_not_reported_twice(status: str) -> None:
    services = services_with()
    outcome = BackupMachine(services).execute("prod-1", START)
    assert stop(services, status_change(status)) == outcome
    assert services.notifier.outcomes == [outcome]
    assert services.runs.get("prod-1", NAME).outcome == outcome


def test_invalid_input_is_reported_once_although_the_execution_also_fails() -> None:
    services = services_with()
    event = FailedEvent(input={}, run_id=NAME, started_at=START, error=CaughtError(Error="InvalidInputError"))
    outcome = fail(services, event)
    assert stop(services, status_change("FAILED", input="{}")) == outcome
    assert services.notifier.outcomes == [outcome]

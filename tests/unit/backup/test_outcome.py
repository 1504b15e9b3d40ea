"""Whatever fails while a run ends, the operator gets exactly one notification with the true outcome."""

import pytest

from builders.machine import BackupMachine
from builders.services import START, services_with
from holdfast.backup.outcome import fail
from holdfast.common.naming import scheduled_run_id
from holdfast.errors import PermanentError, TransientError
from holdfast.models.run import CaughtError, FailedEvent

NAME = scheduled_run_id("prod-1", START)
EVENT = FailedEvent(
    input={"cluster": "prod-1"}, run_id=NAME, started_at=START, error=CaughtError(Error="Runtime.ExitError")
)


def test_a_failure_is_published_even_if_dynamodb_rejects_the_write() -> None:
    services = services_with()
    services.runs.fail("close", PermanentError("state_table_missing", "there is no table"))
    with pytest.raises(PermanentError, match="state_table_missing"):
        fail(services, EVENT)
    assert [outcome.status for outcome in services.notifier.outcomes] == ["failed"]


def test_a_transient_dynamodb_error_causes_no_duplicate_message() -> None:
    services = services_with()
    services.runs.fail("close", TransientError("state_unavailable", "throttled"))
    with pytest.raises(TransientError):
        fail(services, EVENT)
    fail(services, EVENT)
    assert len(services.notifier.outcomes) == 1


def test_a_success_that_cannot_be_recorded_is_reported_as_a_failure() -> None:
    services = services_with()
    services.runs.fail("close", PermanentError("state_refused", "not now"))
    outcome = BackupMachine(services).execute("prod-1", START)
    assert outcome.status == "failed"
    assert services.notifier.outcomes == [outcome]

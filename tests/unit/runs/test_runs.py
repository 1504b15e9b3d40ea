"""Following a run: what each poll reports, and when the run counts as ended."""

import pytest

from builders.runs import BACKUP_ID, failed, run_record, succeeded
from builders.services import MemoryServices, services_with
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.run import Progress
from holdfast.runs.following import (
    MAX_FAILED_POLLS,
    MAX_POLLS_UNTIL_OUTCOME,
    MAX_POLLS_UNTIL_VISIBLE,
    Observation,
    follow,
    observe,
)

RUN = f"prod-1-{BACKUP_ID}"


class Sleeps:
    """A `sleep` that counts its calls without waiting."""

    def __init__(self) -> None:
        self.count = 0

    def __call__(self, _: float) -> None:
        self.count += 1


def running() -> MemoryServices:
    services = services_with()
    services.executions.start(RUN, "{}")
    services.executions.enter(RUN, "Started")
    services.runs.open(run_record(RUN))
    return services


def raised_by(services: MemoryServices, sleeps: Sleeps, *, just_started: bool = False) -> HoldfastError:
    with pytest.raises(HoldfastError) as raised:
        list(follow(services, "prod-1", RUN, sleep=sleeps, just_started=just_started))
    return raised.value


def test_an_ended_run_is_observed_once() -> None:
    services = running()
    services.runs.close(succeeded(RUN))
    services.executions.finish(RUN)
    sleeps = Sleeps()
    (observed,) = follow(services, "prod-1", RUN, sleep=sleeps)
    assert observed.ended
    assert sleeps.count == 0


def test_a_run_has_not_ended_until_its_execution_has() -> None:
    services = running()
    services.runs.close(succeeded(RUN))
    assert not observe(services, "prod-1", RUN).ended
    services.executions.finish(RUN)
    assert observe(services, "prod-1", RUN).ended


def test_an_outcome_is_enough_if_the_execution_has_expired() -> None:
    services = services_with()
    services.runs.close(failed(run_id=RUN))
    assert observe(services, "prod-1", RUN).ended


def test_a_phase_that_finished_between_two_polls_counts_as_entered() -> None:
    services = running()
    services.executions.enter(RUN, "Verify")
    observed = observe(services, "prod-1", RUN)
    assert observed.entered_phases == ("Started", "Snapshot", "Seal", "Verify")
    assert observed.phase == "Verify"


def test_the_failed_state_is_not_a_phase() -> None:
    services = running()
    services.executions.enter(RUN, "Failed")
    assert observe(services, "prod-1", RUN).entered_phases == ("Started",)


def test_progress_belongs_to_the_current_phase() -> None:
    services = running()
    services.runs.progress("prod-1", RUN, Progress(phase="Snapshot", done=1, total=4))
    assert observe(services, "prod-1", RUN).progress == Progress(phase="Snapshot", done=1, total=4)
    services.executions.enter(RUN, "Seal")
    assert observe(services, "prod-1", RUN).progress is None


def test_a_run_that_has_not_started_has_no_phases() -> None:
    observed = Observation(None, None)
    assert (observed.entered_phases, observed.phase, observed.progress, observed.ended) == ((), "", None, False)


def test_an_unknown_run_fails_at_once_and_a_new_one_has_time_to_appear() -> None:
    sleeps = Sleeps()
    assert raised_by(services_with(), sleeps).code == "run_unknown"
    assert sleeps.count == 0
    assert raised_by(services_with(), sleeps, just_started=True).code == "run_unknown"
    assert sleeps.count == MAX_POLLS_UNTIL_VISIBLE


def test_an_execution_that_ended_without_an_outcome_is_an_error_after_a_while() -> None:
    services = running()
    services.executions.finish(RUN, error="States.Timeout")
    sleeps = Sleeps()
    assert raised_by(services, sleeps).code == "run_outcome_missing"
    assert sleeps.count == MAX_POLLS_UNTIL_OUTCOME


def test_a_limited_number_of_transient_errors_is_tolerated() -> None:
    busy = TransientError("state_unavailable", "busy")
    services = running()
    services.runs.close(succeeded(RUN))
    services.executions.finish(RUN)
    services.runs.fail("get", *[busy] * MAX_FAILED_POLLS)
    assert [observed.ended for observed in follow(services, "prod-1", RUN, sleep=Sleeps())] == [True]
    services.runs.fail("get", *[busy] * (MAX_FAILED_POLLS + 1))
    assert raised_by(services, Sleeps()) is busy


def test_a_permanent_error_is_raised_at_once() -> None:
    services = running()
    services.runs.fail("get", PermanentError("state_access_denied", "no"))
    assert raised_by(services, Sleeps()).code == "state_access_denied"

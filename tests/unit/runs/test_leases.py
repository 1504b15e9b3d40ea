"""The error that a run gets when another run holds the cluster's lease."""

from datetime import timedelta

import pytest

from builders.runs import run_record
from builders.services import services_with
from holdfast.adapters.state.failures import LeaseHeldError
from holdfast.runs.leases import take_lease

FIRST = run_record().run_id


@pytest.mark.parametrize("on_record", [True, False])
def test_the_error_names_the_running_run_and_the_command_to_follow_it(*, on_record: bool) -> None:
    services = services_with()
    if on_record:
        services.runs.open(run_record())
    take_lease(services, "prod-1", FIRST, timedelta(hours=2))
    with pytest.raises(LeaseHeldError) as refused:
        take_lease(services, "prod-1", "another", timedelta(hours=2))
    holder = "a backup of prod-1" if on_record else "another run of prod-1"
    assert refused.value.message == f"{holder} is in progress: {FIRST}"
    assert refused.value.hint == f"Try again when it has ended. To follow it: holdfast run watch {FIRST}"
    assert refused.value.owner == FIRST


def test_the_error_names_the_job_in_words() -> None:
    services = services_with()
    services.runs.open(run_record().model_copy(update={"job": "restore-objects"}))
    take_lease(services, "prod-1", FIRST, timedelta(hours=2))
    with pytest.raises(LeaseHeldError, match="an object restore of prod-1"):
        take_lease(services, "prod-1", "another", timedelta(hours=2))

"""A user who follows a run with --wait can approve it in the same terminal."""

import pytest
import typer

from builders.changes import RUN, TOKEN, begin, end, record_approval, wait_for_approval
from builders.services import MemoryServices, services_with
from holdfast.cli.context import Session
from holdfast.cli.restores.change_watch import watch_change
from holdfast.errors import RefusedError


@pytest.fixture
def services() -> MemoryServices:
    """A run that is waiting for approval."""
    made = services_with()
    begin(made)
    wait_for_approval(made)
    return made


def watched(services: MemoryServices, types: str) -> int:
    """Return the exit code. The run ends at the next poll, whether or not it was approved."""

    def ends(_: float) -> None:
        if services.restore_executions.answers:
            record_approval(services)
        end(services)

    session = Session(connect=lambda _: services, sleep=ends, is_interactive=lambda: True, ask=lambda _: types)
    with pytest.raises(typer.Exit) as result:
        watch_change(session, "prod-1", RUN, prompt_for_approval=True)
    return result.value.exit_code


def test_run_starts_when_the_cluster_id_is_typed(services: MemoryServices, capsys: pytest.CaptureFixture[str]) -> None:
    assert watched(services, "prod-1") == 0
    assert TOKEN in services.restore_executions.answers
    shown = capsys.readouterr()
    assert shown.err.count("needs approval by") == 1
    assert "succeeded" in shown.out


def test_any_other_answer_ends_the_command_and_leaves_the_run_waiting(services: MemoryServices) -> None:
    with pytest.raises(RefusedError, match="approval_mismatch") as error:
        watched(services, "")
    assert services.restore_executions.answers == {}
    assert f"holdfast restore approve {RUN}" in error.value.hint
    assert f"holdfast restore abort {RUN}" in error.value.hint


@pytest.mark.parametrize("answer", ["no", "N"])
def test_no_ends_the_command_and_cancels_the_plan(services: MemoryServices, answer: str) -> None:
    with pytest.raises(RefusedError, match="approval_declined"):
        watched(services, answer)
    assert "Holdfast.Declined" in str(services.restore_executions.answers[TOKEN])


def test_with_four_eyes_the_requester_is_not_prompted(services: MemoryServices) -> None:
    services.four_eyes = True
    watched(services, "prod-1")
    assert services.restore_executions.answers == {}

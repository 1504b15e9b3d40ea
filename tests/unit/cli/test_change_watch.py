"""A user who follows a run with --wait can approve it in the same terminal."""

import pytest
import typer

from builders.changes import RUN, TOKEN, begin, end, record_approval, wait_for_approval
from builders.messages import inline
from builders.services import MemoryServices, services_with
from holdfast.cli.context import Session
from holdfast.cli.restores.change_watch import watch_change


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


def test_any_other_answer_leaves_the_run_waiting(services: MemoryServices, capsys: pytest.CaptureFixture[str]) -> None:
    watched(services, "")
    assert services.restore_executions.answers == {}
    shown = capsys.readouterr()
    assert "error[approval_mismatch]" in shown.err
    assert f"to approve it later: holdfast restore approve {RUN}" in inline(shown.err)
    assert f"to decline it: holdfast restore abort {RUN}" in inline(shown.err)


def test_with_four_eyes_the_requester_is_not_prompted(services: MemoryServices) -> None:
    services.four_eyes = True
    watched(services, "prod-1")
    assert services.restore_executions.answers == {}

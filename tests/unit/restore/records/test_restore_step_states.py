"""The state of a step on each node, derived from the journal."""

import pytest

from builders.changes import NODES, restore_plan
from holdfast.restore.records.journal import Mark
from holdfast.restore.records.step_states import State, past_no_return, step_states


def marks(*specs: str) -> list[Mark]:
    """Parse records of the step `fetch`, such as "n1 1 do done"."""
    found = []
    for each in specs:
        node, attempt, direction, status = each.split()
        found.append(Mark("fetch", node, int(attempt), direction == "undo", status))  # type: ignore[arg-type]
    return found


@pytest.mark.parametrize(
    ("records", "expected"),
    [
        ((), "open"),
        (("n1 1 do started",), "at work"),
        (("n1 1 do started", "n1 1 do done"), "done"),
        (("n1 1 do started", "n1 1 do failed"), "failed"),
        (("n1 1 do failed", "n1 2 do started"), "at work"),
        (("n1 1 do failed", "n1 2 do done"), "done"),
        (("n1 1 do done", "n1 2 do started"), "at work"),
        (("n1 1 do done", "n1 1 undo started"), "going back"),
        (("n1 1 do done", "n1 1 undo done"), "taken back"),
        (("n1 1 do started", "n1 1 undo failed"), "not taken back"),
    ],
)
def test_the_state_of_one_node(records: tuple[str, ...], expected: State) -> None:
    fetch = step_states(restore_plan(), marks(*records))[1]
    assert fetch.nodes == {"n1": expected, "n2": "open", "n3": "open"}


@pytest.mark.parametrize(
    ("records", "expected"),
    [
        (("n1 1 do done",), "at work"),
        (("n1 1 do done", "n2 1 do failed", "n3 1 do started"), "failed"),
        (tuple(f"{node} 1 do done" for node in NODES), "done"),
        (("n1 1 undo done", "n2 1 undo started"), "going back"),
    ],
)
def test_a_steps_state_is_the_most_urgent_state_of_its_nodes(records: tuple[str, ...], expected: State) -> None:
    assert step_states(restore_plan(), marks(*records))[1].state == expected


def test_steps_without_nodes_have_no_state() -> None:
    assert [each.step.name for each in step_states(restore_plan(), [])] == ["stop-api", "fetch", "swap", "start-api"]


def test_a_run_is_past_no_return_once_an_irreversible_step_has_started_on_any_node() -> None:
    swap = Mark("swap", "n2", 1, undo=False, status="started")
    assert not past_no_return(restore_plan(), marks("n1 1 do done"))
    assert past_no_return(restore_plan(), [*marks("n1 1 do done"), swap])

"""Polling steps on several nodes: which are still waiting, which are done, and which have failed."""

from datetime import timedelta
from threading import Barrier

import pytest

from builders.services import START
from doubles.memory_transports import MemoryTransport
from holdfast.adapters.transports.base import Running
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.command import Command, CommandResult
from holdfast.models.node import BundleReport, NodeStep
from holdfast.runs.nodes.node_steps import (
    GRACE,
    MAX_MISSES,
    POLL_TIME_LIMIT,
    give_up_on_unreachable,
    new_step,
    parse_step_report,
    poll_short_steps,
    poll_steps,
)
from holdfast.runs.rules.lost_nodes import UNREACHABLE_TIMEOUT

COMMAND = Command("true", timeout_s=60)
UNREACHABLE = TransientError("node_unreachable", "n1: no route to host")


def transport(looks: int = 0, result: CommandResult | None = None) -> MemoryTransport:
    output = result or CommandResult(0, "{}")
    return MemoryTransport(("n1", "n2"), lambda _node, _command: output, polls=looks)


def steps(*nodes: str) -> tuple[NodeStep, ...]:
    return tuple(new_step(node, "run-1", "Started", "survey", START) for node in nodes)


def test_a_running_step_is_waited_for_until_it_is_done() -> None:
    nodes = transport(looks=1)
    first = poll_steps(nodes, steps("n1", "n2"), lambda _: COMMAND, START)
    assert [step.node for step in first.waiting] == ["n1", "n2"]
    assert first.waiting[0].handle == "n1/run-1.started.survey.1"
    second = poll_steps(nodes, tuple(first.waiting), lambda _: COMMAND, START)
    assert set(second.done) == {"n1", "n2"}
    assert len(nodes.started) == 2


def test_an_unreachable_node_is_retried_until_the_time_limit() -> None:
    nodes = transport()
    nodes.fail("run", UNREACHABLE, UNREACHABLE)
    first = poll_steps(nodes, steps("n1"), lambda _: COMMAND, START)
    assert first.waiting[0].misses == 1
    later = poll_steps(
        nodes, tuple(first.waiting), lambda _: COMMAND, START + UNREACHABLE_TIMEOUT + timedelta(seconds=1)
    )
    assert later.failed["n1"] is UNREACHABLE


def test_an_impatient_poll_gives_up_on_a_node_after_a_few_misses() -> None:
    nodes = transport()
    nodes.fail("run", *([UNREACHABLE] * MAX_MISSES))
    waiting = steps("n1")
    for _ in range(MAX_MISSES - 1):
        polled = poll_steps(nodes, waiting, lambda _: COMMAND, START, wait_for_node=False)
        waiting = tuple(polled.waiting)
        assert waiting
    assert poll_steps(nodes, waiting, lambda _: COMMAND, START, wait_for_node=False).failed == {"n1": UNREACHABLE}


def test_the_miss_count_is_reset_when_a_node_responds_again() -> None:
    nodes = transport(looks=1)
    nodes.fail("run", UNREACHABLE)
    first = poll_steps(nodes, steps("n1"), lambda _: COMMAND, START)
    second = poll_steps(nodes, tuple(first.waiting), lambda _: COMMAND, START)
    assert second.waiting[0].misses == 0


def test_a_lost_step_is_restarted_under_the_same_key() -> None:
    nodes = transport(looks=2)
    first = poll_steps(nodes, steps("n1"), lambda _: COMMAND, START)
    nodes.reboot("n1")
    second = poll_steps(nodes, tuple(first.waiting), lambda _: COMMAND, START)
    assert second.waiting[0].handle == ""
    poll_steps(nodes, tuple(second.waiting), lambda _: COMMAND, START)
    assert nodes.started == [("n1", "run-1.started.survey.1")] * 2


def test_an_earlier_attempt_is_stopped_before_the_next_one_starts() -> None:
    """A node that stopped responding may still be running its step."""
    nodes = transport(looks=9)
    poll_steps(nodes, steps("n1"), lambda _: COMMAND, START)
    (again,) = (
        new_step("n1", "run-1", "Started", "survey", START, attempt=2).model_copy(update={"replaces": each.key})
        for each in steps("n1")
    )
    waiting = poll_steps(nodes, (again,), lambda _: COMMAND, START).waiting
    poll_steps(nodes, tuple(waiting), lambda _: COMMAND, START)
    assert nodes.cancelled == [("n1", "run-1.started.survey.1")]
    assert nodes.started[-1] == ("n1", "run-1.started.survey.2")


def test_a_step_that_times_out_is_stopped_and_fails() -> None:
    nodes = transport(looks=99)
    first = poll_steps(nodes, steps("n1"), lambda _: COMMAND, START)
    late = START + timedelta(seconds=COMMAND.timeout_s) + GRACE + timedelta(seconds=1)
    second = poll_steps(nodes, tuple(first.waiting), lambda _: COMMAND, late)
    assert second.failed["n1"].code == "node_step_timeout"
    assert nodes.cancelled == [("n1", "run-1.started.survey.1")]


def test_a_permanent_error_fails_only_its_own_node() -> None:
    nodes = transport()
    nodes.fail("run", PermanentError("ssh_host_key_changed", "n1 shows another key"))
    polled = poll_steps(nodes, steps("n1", "n2"), lambda _: COMMAND, START)
    assert polled.failed["n1"].code == "ssh_host_key_changed"
    assert set(polled.done) == {"n2"}


def test_a_slow_poll_stops_early_and_leaves_the_remaining_steps_waiting() -> None:
    nodes = transport()
    moments = iter([START, START + POLL_TIME_LIMIT + timedelta(seconds=1)])
    first = poll_steps(nodes, steps("n1", "n2"), lambda _: COMMAND, START, clock=lambda: next(moments))
    assert set(first.done) == {"n1"}
    assert [step.node for step in first.waiting] == ["n2"]
    assert nodes.started == [("n1", "run-1.started.survey.1")]


VALID_REPORT = '{"compression": "zstd", "size": 10, "object_sha256": "' + "0" * 64 + '", "files": 3}'


@pytest.mark.parametrize(
    ("result", "code"),
    [
        (CommandResult(1, '{"code": "upload_unreachable", "message": "no route"}'), "upload_unreachable"),
        (CommandResult(1, "Killed"), "node_script_failed"),
        (CommandResult(127, "", "sh: not found"), "node_script_failed"),
        (CommandResult(124, ""), "node_step_timeout"),
        (CommandResult(0, "Welcome to n1"), "node_answer_lost"),
        (CommandResult(0, '{"size": -1}'), "node_answer_lost"),
        (CommandResult(0, VALID_REPORT[:20], truncated=True), "node_output_truncated"),
        (CommandResult(1, '{"code": "Rm -rf", "message": "x"}'), "node_script_failed"),
    ],
)
def test_each_kind_of_invalid_output_has_a_code(result: CommandResult, code: str) -> None:
    with pytest.raises(HoldfastError) as caught:
        parse_step_report("n1", result, BundleReport)
    assert caught.value.code == code
    assert caught.value.message.startswith("n1: ")


def test_a_lost_report_is_transient_and_the_error_shows_the_actual_output() -> None:
    with pytest.raises(TransientError, match="did not arrive; got 'Welcome to n1'") as caught:
        parse_step_report("n1", CommandResult(0, "Welcome to n1\n", "closed by remote host\n"), BundleReport)
    assert caught.value.hint == "Last output: closed by remote host"


def test_a_node_that_accepts_no_commands_is_unreachable_from_that_time_on() -> None:
    """Systems Manager queues the command for the node, so no poll counts as a miss."""
    nodes = transport(looks=1)
    nodes.silent_since["n1"] = START
    (waiting,) = poll_steps(nodes, steps("n1"), lambda _: COMMAND, START).waiting
    assert (waiting.away_since, waiting.misses) == (START, 0)


def test_a_killed_step_is_reported_as_killed() -> None:
    with pytest.raises(PermanentError, match=r"n2: .*killed") as caught:
        parse_step_report("n2", CommandResult(143, ""), BundleReport)
    assert caught.value.code == "node_script_failed"


def test_a_valid_report_is_parsed() -> None:
    assert parse_step_report("n1", CommandResult(0, VALID_REPORT), BundleReport).files == 3


def test_the_last_line_of_stderr_is_the_hint() -> None:
    with pytest.raises(HoldfastError) as caught:
        parse_step_report("n1", CommandResult(2, "", "one\n\ntar: no space left on device\n"), BundleReport)
    assert "no space left" in caught.value.hint


def test_nodes_are_polled_at_once_if_the_transport_allows_it_and_fail_separately() -> None:
    everyone = Barrier(3, timeout=30)

    class ParallelTransport(MemoryTransport):
        is_parallel = True

        def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:
            everyone.wait()
            return super().run(node, key, command, handle)

    nodes = ParallelTransport(("n1", "n2"), lambda node, _: CommandResult(0, node), unreachable=frozenset({"n1"}))
    polled = poll_steps(nodes, steps("n1", "unknown", "n2"), lambda _: COMMAND, START)
    assert (list(polled.missed), list(polled.failed), polled.done["n2"].stdout) == (["n1"], ["unknown"], "n2")


def test_a_short_step_costs_one_round_trip_if_the_nodes_are_polled_at_once() -> None:
    polls: list[str] = []

    class ParallelTransport(MemoryTransport):
        is_parallel = True

        def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:
            polls.append(node)
            return super().run(node, key, command, handle) if command.poll_wait_s else Running()

    nodes = ParallelTransport(("n1", "n2"), lambda node, _: CommandResult(0, node))
    polled = poll_short_steps(nodes, steps("n1", "n2"), lambda _: COMMAND, lambda: START)
    assert sorted(polled.done) == sorted(polls) == ["n1", "n2"]


def test_an_urgent_query_gives_up_on_a_silent_agent_but_waits_for_a_slow_step() -> None:
    nodes = transport(looks=5)
    nodes.silent_since["n1"] = START
    polled = poll_steps(nodes, steps("n1", "n2"), lambda _: COMMAND, START)
    give_up_on_unreachable(polled, START + timedelta(seconds=25))
    assert not polled.failed
    give_up_on_unreachable(polled, START + timedelta(seconds=30))
    assert polled.failed["n1"].code == "node_unreachable"
    assert [step.node for step in polled.waiting] == ["n2"]

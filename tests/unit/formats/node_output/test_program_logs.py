"""A program's restarts are a loop only while they continue."""

import random
from datetime import UTC, datetime, timedelta

import pytest

from holdfast.formats.node_output.program_logs import ENDED_BY_SIGNAL, ENDED_SILENTLY, read_logs
from holdfast.models.health import HealthProbe, NodeClock, Program, TailLine

NOW = datetime(2027, 1, 1, 0, 1, tzinfo=UTC)
UP, SIGNAL = "ready to serve client requests", "received signal; shutting down"
type Run = list[tuple[int, str]]


def etcd(*runs: Run, age_s: int | None, restarts: int = 5, uptime_s: int = 10**6) -> Program:
    """Each run has the ages and the texts of its lines. Without `age_s`, the program is stopped."""
    rows = [(run, age, text) for run, lines in enumerate(runs) for age, text in lines]
    tail = tuple(
        TailLine(number, run, "I", 1, (NOW - timedelta(seconds=age)).isoformat(), "", text)
        for number, (run, age, text) in enumerate(rows, start=1)
    )
    program = Program(state="stopped", source="pod etcd", restarts=restarts)
    if age_s is not None:
        program = program.model_copy(update={"state": "running", "pid": 7, "age_s": age_s})
    clock = NodeClock(now=int(NOW.timestamp()), uptime_s=uptime_s)
    probe = HealthProbe(programs={"etcd": program}, tails={"pod etcd": tail}, clock=clock)
    return read_logs(probe, etcd_responds=False).program("etcd")


def test_a_loop_is_one_whenever_the_inspection_meets_it() -> None:
    former: Run = [(100, UP), (55, SIGNAL)]
    starting = etcd(former, [(1, "acquired lease")], age_s=1)
    running = etcd(former, [(40, UP)], age_s=41)
    stopped = etcd(former, [(45, UP), (2, SIGNAL)], age_s=None)
    assert {(program.looping_s, program.last_end) for program in (starting, running, stopped)} == {
        (100, ENDED_BY_SIGNAL)
    }


def test_a_run_that_was_killed_has_ended_silently() -> None:
    assert etcd([(100, UP)], [(40, UP)], age_s=41).last_end == ENDED_SILENTLY


def test_a_lost_election_is_not_taken_for_a_signal() -> None:
    former: Run = [(100, "Serving securely"), (56, "Stopped listening on"), (55, "Leaderelection lost")]
    assert etcd(former, [(40, "Serving securely")], age_s=41).last_end == "it lost its leader election"


def test_a_silent_new_run_does_not_hide_how_the_former_ended() -> None:
    assert etcd([(100, UP), (55, SIGNAL)], age_s=1).last_end == ENDED_BY_SIGNAL


@pytest.mark.parametrize(
    "program",
    [
        etcd([(100, UP)], [(40, UP)], age_s=41, restarts=1),
        etcd([(90_000, UP)], [(40, UP)], age_s=41),
        etcd([(400, UP)], [(340, UP)], age_s=341),
        etcd([(60, "panic: no such file")], [(40, UP)], age_s=41),
        etcd([(300, UP)], [(40, UP)], age_s=41, uptime_s=320),
    ],
    ids=["after an upgrade", "after a long run", "outlived", "a failed start was cured", "once since the boot"],
)
def test_other_restarts_are_no_loop(program: Program) -> None:
    assert (program.looping_s, program.is_fatal) == (0, False)


@pytest.mark.parametrize(
    ("stamp", "zone", "age_s"),
    [
        ("1231 23:59:00.5", "+0000", 120),
        ("0101 01:00:00.5", "+0100", 60),
        ("2026-12-31T19:00:30.123456789-05:00", "+0900", 29),
        ("2027-01-01T00:00:00.000+0000", "-0500", 60),
        ("", "+0000", None),
    ],
)
def test_times_are_read_in_each_format(stamp: str, zone: str, age_s: int | None) -> None:
    probe = HealthProbe(
        programs={"service": Program(source="unit kubelet")},
        tails={"unit kubelet": (TailLine(1, 0, "E", 1, stamp, "", "failed"),)},
        clock=NodeClock(now=int(NOW.timestamp()), zone=zone),
    )
    assert read_logs(probe, etcd_responds=True).program("service").messages[0].age_s == age_s


def test_any_tail_gives_a_short_digest() -> None:
    generator = random.Random(1)
    words = (UP, SIGNAL, "panic: ", "restart counter is at 9", "Main process exited", "0229 00:00:00", "T", "=", "9999")

    def text() -> str:
        return "".join(generator.choices(words, k=generator.randrange(3)))

    for _ in range(500):
        tail = tuple(
            TailLine(number, number // 4, generator.choice("IWEF"), 1, text(), text(), text()) for number in range(12)
        )
        source = generator.choice(("pod etcd", "unit etcd", "docker etcd"))
        clock = NodeClock(now=int(NOW.timestamp()), zone=generator.choice(("+0000", "%z", "")))
        probe = HealthProbe(programs={"etcd": Program(source=source, restarts=4)}, tails={source: tail}, clock=clock)
        assert len(read_logs(probe, etcd_responds=False).program("etcd").messages) <= 4

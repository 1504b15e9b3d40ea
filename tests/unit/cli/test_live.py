"""The progress of a backup run on a terminal."""

import io
from dataclasses import replace
from datetime import timedelta

from rich.console import Console

from builders.runs import NOON, failed, run_record, succeeded
from holdfast.adapters.executions.base import ExecutionView
from holdfast.cli.backups.live import byte_bar, show_run
from holdfast.models.run import Outcome, Progress, RunStatus
from holdfast.runs.following import Observation


def observation(*phases: str, progress: Progress | None = None, outcome: Outcome | None = None) -> Observation:
    status: RunStatus = outcome.status if outcome else "running"
    record = run_record(status=status, progress=progress or Progress(phase=phases[-1]), outcome=outcome)
    return Observation(record, ExecutionView(record.run_id, "SUCCEEDED" if outcome else "RUNNING", phases))


def shown(*observations: Observation) -> list[str]:
    written = io.StringIO()
    screen = Console(file=written, force_terminal=True, width=80, color_system=None, markup=False)
    assert show_run(screen, observations) == observations[-1]
    return [line.strip() for line in written.getvalue().splitlines()]


def test_finished_run_shows_every_phase_checked_with_its_figures() -> None:
    last = shown(
        Observation(None, None),
        observation("Started", "Snapshot", progress=Progress(phase="Snapshot", done=45, total=100)),
        observation("Started", "Snapshot", "Seal", "Verify", "Retain", "Finished", outcome=succeeded()),
    )[-6:]
    assert [line.split()[:2] for line in last if "Started" in line or "Finished" in line][-1] == ["✓", "Finished"]
    assert any("Snapshot 3.1 s  433.1 MB, compressed 47.2 MB" in line for line in last)
    assert any("Verify   2.2 s  revision 77, 1234 keys" in line for line in last)


def test_a_failed_run_ends_with_the_phase_that_failed() -> None:
    last = shown(observation("Started"), observation("Started", "Snapshot", outcome=failed()))[-6:]
    assert "✗ Snapshot etcd_unreachable" in last
    assert "· Seal" in last


def test_the_bar_shows_bytes_on_a_terminal_and_nothing_elsewhere() -> None:
    for terminal in (True, False):
        written = io.StringIO()
        screen = Console(file=written, force_terminal=terminal, width=80, color_system=None)
        with byte_bar(screen, "reading back", 1000) as progress:
            progress(1000)
        assert ("reading back" in written.getvalue()) is terminal


def test_finished_run_is_logged_with_its_recorded_times() -> None:
    phases = ("Started", "Snapshot", "Seal", "Verify", "Retain", "Finished")
    times = tuple(NOON + timedelta(seconds=7 * number) for number in range(len(phases)))
    seen = observation(*phases, outcome=succeeded())
    assert seen.execution
    reported = lines(replace(seen, execution=replace(seen.execution, times=times)))
    assert reported == [f"{at:%Y-%m-%d %H:%M:%SZ} {phase}" for at, phase in zip(times, phases, strict=True)]
    forgotten = lines(replace(seen, execution=None))
    assert forgotten[0] == "2026-11-20 12:00:00Z Started"
    assert forgotten[2] == f"{' ' * 20} Seal"


def lines(*observations: Observation) -> list[str]:
    written = io.StringIO()
    show_run(Console(file=written, width=120, color_system=None), observations)
    return written.getvalue().splitlines()


def test_phase_is_not_repeated_after_a_gap_in_its_progress() -> None:
    sending = observation("Started", "Snapshot", progress=Progress(phase="Snapshot", done=45, total=100))
    reported = lines(observation("Started"), sending, observation("Started", "Snapshot"), sending)
    assert [line[20:].strip() for line in reported] == ["Started", "Snapshot 45 % of 100 B"]


def test_node_message_is_shown_until_the_progress_bar_appears() -> None:
    with_message = Progress(phase="Snapshot", total=100, progress_lines={"m1": "Snapshot saved at ./work/pair"})
    seen = observation("Started", "Snapshot", progress=with_message)
    assert any("m1: Snapshot saved at ./work/pair" in line for line in shown(observation("Started"), seen))
    written = io.StringIO()
    show_run(Console(file=written, width=120, color_system=None), [observation("Started"), seen])
    assert "Snapshot m1: Snapshot saved at ./work/pair" in written.getvalue()

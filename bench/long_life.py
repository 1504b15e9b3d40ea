"""Measure a scheduler's memory and its data folder's size over years of daily backups, on a virtual clock.

The scheduler's own loop runs in this process, and the clock moves a day ahead whenever it is idle. It backs up a small
real etcd with the default retention. Sizes are those on disk. `records` is what the evidence is built from, and what
is never removed: each run's report and the audit trail.

python -m bench.long_life --backups 2000
"""

import argparse
import json
import os
import re
import tempfile
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import timedelta
from itertools import count
from pathlib import Path

from rich.console import Console

from bench.problem import BenchError
from builders.data_folders import data_folder
from builders.folder_user import FolderUser
from builders.kubeadm_node import kubeadm_cluster
from builders.shifted_clock import ShiftedClock
from holdfast.runtime.data_folder.scheduler import Scheduler

_SAMPLES = 10
# The names of the scheduler's threads.
_JOBS = ("drills", "freshness check", "audit trail", "cleanup")


class _DoneError(Exception):
    """Ends the scheduler's loop."""


def run(backups: int, console: Console) -> list[dict[str, float]]:
    """Return the figures after each tenth of the backups."""
    with tempfile.TemporaryDirectory() as name, kubeadm_cluster(Path(name, "nodes"), members=1, api=True) as cluster:
        user, clock = FolderUser(Path(name, "user"), cluster.nodes), ShiftedClock(Path(name, "clock"))
        clock.move(-timedelta(days=backups + 1))  # so that no backup is dated after its files
        user.follow_clock(clock)
        user.shell("holdfast cluster init prod-1 -F config --ssh n1 --transport etcd")
        user.edit_cluster(schedule={"cron": "0 3 * * *"}, drill=False, continuous=False)
        lines: list[str] = []
        samples: list[dict[str, float]] = []

        def next_day(day: int) -> None:
            if sum(line.endswith(" succeeded") for line in lines) != min(day, 1) or scheduler.failures:
                raise BenchError(f"day {day} did not have exactly one backup: {lines}")
            lines.clear()
            if day and day % max(backups // _SAMPLES, 1) == 0:
                samples.append({"backups": day, **_figures(user.data)})
                console.print(json.dumps(samples[-1]), soft_wrap=True)
            if day == backups:
                raise _DoneError
            clock.move(timedelta(days=1))

        with clock.in_this_process(), data_folder(user.data) as folder, suppress(_DoneError):
            scheduler = Scheduler(folder, lines.append)
            scheduler.run_forever(_when_idle(next_day, folder.runner.wait))
        return samples


def _when_idle(next_day: Callable[[int], None], wait_for_runs: Callable[[], None]) -> Callable[[float], None]:
    """Return the scheduler's `sleep`."""
    days = count()

    def sleep(_seconds: float) -> None:
        wait_for_runs()
        while any(each.name in _JOBS for each in threading.enumerate()):
            time.sleep(0.005)
        next_day(next(days))

    return sleep


def _figures(data: Path) -> dict[str, float]:
    (memory_kb,) = re.findall(r"VmRSS:\s*(\d+)", Path("/proc/self/status").read_text())
    runs = data / "snapshots/prod-1/runs"
    records = _megabytes([runs, *runs.glob("*"), *runs.glob("*/report.json"), *data.glob("snapshots/_evidence/**")])
    state = _megabytes(data.glob("state/**"))
    return {
        "memory_mb": round(int(memory_kb) * 1024 / 1e6),
        "descriptors": len(os.listdir("/proc/self/fd")),  # noqa: PTH208
        "threads": threading.active_count(),
        "kept_backups": len(list(data.glob("snapshots/prod-1/*/manifest.json"))),
        "state_mb": round(state, 1),
        "records_mb": round(records, 1),
        "rest_mb": round(_megabytes(data.glob("**")) - state - records, 1),
    }


def _megabytes(paths: Iterable[Path]) -> float:
    return sum(each.stat().st_blocks for each in paths) * 512 / 1e6


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--backups", type=int, default=2000, help="one for each day (default 2000)")
    print(json.dumps(run(parser.parse_args().backups, Console(stderr=True)), indent=2))


if __name__ == "__main__":
    main()

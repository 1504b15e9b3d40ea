"""Measure restore time by database size, and simulate a fleet's drills with the results.

python -m bench.drill --mb 100 1000 4000 8000 -o json

`restore_s` is the time to read, decompress, hash and restore the snapshot, until etcd is healthy. `drill_s` and
`drill_cpu_s` cover the whole drill with its checks, including etcd's processes. `holdfast_mb` and `etcd_mb` are peaks
of anonymous memory, so the mapped database does not count. HOLDFAST_LOCAL_ETCD selects the etcd binaries.
"""

import argparse
import json
import os
import shutil
import sys
import tempfile
from collections.abc import Callable, Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import asdict
from pathlib import Path
from statistics import median
from typing import Any

from rich.console import Console
from rich.table import Table

from bench.command import describe_machine
from bench.drill_fleet import DrillNight
from bench.drill_worker import make_backup, measure_baseline, measure_drill
from bench.fleet_limits import DEFAULT_CONCURRENCY, NEW_ACCOUNT_CONCURRENCY
from bench.problem import BenchError
from holdfast.common.text.figures import human_bytes
from holdfast.runtime.workstation.etcd_binaries import etcd_version

MB = 1_000_000
# Disk space for the generated file, its compressed copy, the drill's download and the restored data directory.
DISK_FACTOR, DISK_SPARE = 3.2, 1000 * MB

type Row = dict[str, float]


def run(sizes_mb: Sequence[int], rounds: int, clusters: int, console: Console) -> dict[str, Any]:
    _check_disk(max(sizes_mb) * MB)
    rows = [_measure_size(size, rounds, console) for size in sorted(set(sizes_mb))]
    nights = [
        DrillNight(clusters, concurrency, _duration_estimator(rows)).run()
        for concurrency in (DEFAULT_CONCURRENCY, NEW_ACCOUNT_CONCURRENCY)
    ]
    return {
        "rows": rows,
        "fleet": [asdict(night) for night in nights],
        "rounds": rounds,
        "etcd": etcd_version(),
        "machine": describe_machine(),
    }


def _check_disk(size: int) -> None:
    folder = tempfile.gettempdir()
    needed, free = size * DISK_FACTOR + DISK_SPARE, shutil.disk_usage(folder).free
    if free < needed:
        raise BenchError(f"{folder} has {human_bytes(free)} free, but {human_bytes(needed)} are needed; set TMPDIR")


def _measure_size(size_mb: int, rounds: int, console: Console) -> Row:
    """Return the medians of the rounds, which alternate the order of drill and baseline."""
    samples: list[Row] = []
    with (
        tempfile.TemporaryDirectory(prefix="bench-drill-") as folder,
        ProcessPoolExecutor(1, max_tasks_per_child=1) as pool,
    ):
        console.print(f"{size_mb} MB: generating and backing up the database")
        backup = pool.submit(make_backup, Path(folder), size_mb * MB).result()
        for number in range(rounds):
            console.print(f"{size_mb} MB: round {number + 1} of {rounds}")
            sample: Row = {}
            for measure in (measure_baseline, measure_drill) if number % 2 else (measure_drill, measure_baseline):
                os.sync()
                sample |= pool.submit(measure, backup).result()
            sample["ratio"] = sample["restore_s"] / sample["baseline_s"]
            sample["cpu_ratio"] = sample["drill_cpu_s"] / sample["baseline_cpu_s"]
            sample["cpu_s_per_gb"] = sample["drill_cpu_s"] / size_mb * 1000
            sample["load"] = os.getloadavg()[0]
            samples.append(sample)
            console.print(f"{size_mb} MB: restored in {sample['restore_s']:.1f} s, {sample['ratio']:.2f}x the baseline")
    return {"db_mb": size_mb, **{name: round(median(each[name] for each in samples), 2) for name in samples[0]}}


def _duration_estimator(rows: Sequence[Row]) -> Callable[[float], float]:
    """Return a function that estimates a drill's duration by scaling the measurement of the most similar size."""

    def estimate(size_mb: float) -> float:
        nearest = min(rows, key=lambda row: max(row["db_mb"] / size_mb, size_mb / row["db_mb"]))
        return nearest["drill_s"] * size_mb / nearest["db_mb"]

    return estimate


def main() -> int:
    parser = argparse.ArgumentParser(description="measure restore time by database size")
    parser.add_argument("--mb", type=_positive, nargs="+", default=[100, 1000], help="sizes (default: 100 1000)")
    parser.add_argument("--repeat", type=_positive, default=3, help="rounds; figures are medians (default: 3)")
    parser.add_argument("--clusters", type=_positive, default=1000, help="size of the simulated fleet (default: 1000)")
    parser.add_argument("-o", "--output", choices=("table", "json"), default="table")
    arguments = parser.parse_args()
    console = Console(stderr=True)
    try:
        figures = run(arguments.mb, arguments.repeat, arguments.clusters, console)
    except BenchError as error:
        console.print(f"error: {error}", style="red", markup=False)
        return 1
    if arguments.output == "json":
        print(json.dumps(figures, indent=2))
    else:
        Console().print(_table(f"etcd {figures['etcd']}", figures["rows"]), _table("simulated", figures["fleet"]))
    return 0


def _positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text} is not positive")
    return int(text)


def _table(title: str, columns: Sequence[Row]) -> Table:
    table = Table(title=title, show_header=False)
    for name in columns[0]:
        table.add_row(name, *(str(column[name]) for column in columns))
    return table


if __name__ == "__main__":
    sys.exit(main())

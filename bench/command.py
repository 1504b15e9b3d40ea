"""The command line that the benchmarks share. Results go to standard output, everything else to standard error."""

import argparse
import json
import os
import platform
from collections.abc import Callable, Sequence
from statistics import median

from rich.console import Console
from rich.table import Table

from bench.problem import BenchError

# Arguments: database size in MB, store name, number of rounds, and the console for progress messages.
type Measurement = Callable[[int, str, int, Console], dict[str, object]]


def run_benchmark(description: str, measure: Measurement) -> int:
    """Run the benchmark and return the exit code."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--mb", type=int, default=400, help="size of the database (default 400)")
    parser.add_argument("--s3", default="localstack", help="localstack, ceph, an S3 URL, or in node_path: folder")
    parser.add_argument("--endpoint-url", help="the same as --s3 URL")
    parser.add_argument("--repeat", type=int, default=3, help="rounds; the figures are medians (default 3)")
    parser.add_argument("-o", "--output", choices=("table", "json"), default="table")
    arguments = parser.parse_args()
    console = Console(stderr=True)
    try:
        figures = measure(arguments.mb, arguments.endpoint_url or arguments.s3, arguments.repeat, console)
    except BenchError as error:
        console.print(f"error: {error}", style="red", markup=False)
        return 1
    if arguments.output == "json":
        print(json.dumps(figures, indent=2))
    else:
        Console().print(_table(figures))
    return 0


def describe_machine() -> str:
    """Describe the machine and its current load average, which includes the benchmark's own load."""
    return f"{platform.machine()}, {os.cpu_count()} CPUs, load {os.getloadavg()[0]:.1f}"


def spread(values: Sequence[float]) -> str:
    """Return the median of the rounds and their range, such as `2.10 (1.95 to 2.31)`."""
    return f"{median(values):.2f} ({min(values):.2f} to {max(values):.2f})"


def _table(figures: dict[str, object]) -> Table:
    table = Table("figure", "value", title=f"backup of {figures['db_mb']} MB to {figures['s3']}")
    for name, value in figures.items():
        table.add_row(name, str(value))
    return table

"""Measure the CPU time of `holdfast --help` and `holdfast status`, relative to loading their libraries.

`status` uses the installation that the AWS_* variables select: run `holdfast local up` and register a cluster first.
"""

import argparse
import json
import os
import resource
import subprocess
import sys
from pathlib import Path
from statistics import median

from bench.command import describe_machine

_LOAD_TERMINAL_LIBRARIES = "import typer, rich.console, rich.table"
_LOAD_AWS_LIBRARIES = (
    "from pydantic import BaseModel; import boto3; [boto3.client(s) for s in ('cloudformation', 'dynamodb', 's3')]"
)


def cpu_seconds(command: list[str]) -> float:
    environment = os.environ | {"AWS_EC2_METADATA_DISABLED": "true"}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    process = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    # `status` also exits with 1 after it has printed a cluster that needs attention.
    if process.returncode and not process.stdout:
        sys.exit(f"{' '.join(command)} failed: {process.stderr}")
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--before", metavar="PROGRAM", help="the holdfast program of another release, to compare with")
    parser.add_argument("--repeat", type=int, default=15, help="rounds; the figures are medians (default 15)")
    arguments = parser.parse_args()
    holdfast = str(Path(sys.executable).with_name("holdfast"))
    pairs = {
        "help_to_libraries": ([holdfast, "--help"], [sys.executable, "-c", _LOAD_TERMINAL_LIBRARIES]),
        "status_to_libraries": (
            [holdfast, "status"],
            [sys.executable, "-c", f"{_LOAD_TERMINAL_LIBRARIES}; {_LOAD_AWS_LIBRARIES}"],
        ),
    }
    if arguments.before:
        pairs["help_to_before"] = ([holdfast, "--help"], [arguments.before, "--help"])
        pairs["status_to_before"] = ([holdfast, "status"], [arguments.before, "status"])
    # Write any missing bytecode first, as an installation does. Compiling would dominate the measurement.
    for ours, baseline in pairs.values():
        cpu_seconds(ours)
        cpu_seconds(baseline)
    ratios = {
        name: round(median(cpu_seconds(ours) / cpu_seconds(baseline) for _ in range(arguments.repeat)), 2)
        for name, (ours, baseline) in pairs.items()
    }
    print(json.dumps({**ratios, "machine": describe_machine()}, indent=2))


if __name__ == "__main__":
    main()

"""Compare the Slack function's cold start with that of the lightest other function.

Measures CPU time from the start of Python until the handler is imported, and until it is ready. The Slack function is
ready when it has answered a request, and the other function when it has created its AWS client.

python -m bench.chat -o json
"""

import argparse
import json
import site
import subprocess
import sys
from pathlib import Path
from statistics import median

from rich.console import Console
from rich.table import Table

from bench.command import describe_machine

ROOT = Path(__file__).resolve().parents[1]
# The package and the layers' dependencies.
PATH = (ROOT / "layers/holdfast/src", *map(Path, site.getsitepackages()))
START = """
import os, sys, time
sys.path[:0] = {path!r}
import app
imported = time.process_time()
{work}
print(imported, time.process_time(), len(sys.modules))
"""
# The handler rejects an oversized request without calling AWS.
HANDLE_REQUEST = "assert app.handler({'body': 'a' * 2**21}, None)['statusCode'] == 413"
CREATE_CLIENT = "import boto3; boto3.Session('a', 'b', region_name='eu-west-1').client('stepfunctions')"
FUNCTIONS = {"chat_endpoint": HANDLE_REQUEST, "start_backup": CREATE_CLIENT}


def measure_start(function: str) -> tuple[float, float, int]:
    """Return the time to import the handler, the time until it is ready, and the module count."""
    code = START.format(path=[str(ROOT / "functions" / function), *map(str, PATH)], work=FUNCTIONS[function])
    process = subprocess.run([sys.executable, "-I", "-S", "-c", code], check=True, capture_output=True, text=True)
    imported, ready, modules = process.stdout.split()
    return float(imported), float(ready), int(modules)


def measure(rounds: int) -> list[dict[str, object]]:
    """Alternate between the functions, so that background load affects both equally."""
    for function in FUNCTIONS:
        measure_start(function)  # writes the bytecode, which the deployed layers include
    starts = [{function: measure_start(function) for function in FUNCTIONS} for _ in range(rounds)]
    ready = {function: median(each[function][1] for each in starts) for function in FUNCTIONS}
    return [
        {
            "function": function,
            "import_s": round(median(each[function][0] for each in starts), 3),
            "ready_s": round(ready[function], 3),
            "ratio": round(ready[function] / ready["start_backup"], 2),
            "modules": starts[0][function][2],
        }
        for function in FUNCTIONS
    ]


def main() -> int:
    parser = argparse.ArgumentParser(description="measure the cold start of the Slack endpoint")
    parser.add_argument("--repeat", type=int, default=9, help="rounds; the figures are medians (default 9)")
    parser.add_argument("-o", "--output", choices=("table", "json"), default="table")
    arguments = parser.parse_args()
    rows = measure(arguments.repeat)
    if arguments.output == "json":
        print(json.dumps({"machine": describe_machine(), "functions": rows}, indent=2))
        return 0
    table = Table(*rows[0], title="cold starts, CPU seconds")
    for row in rows:
        table.add_row(*map(str, row.values()))
    Console().print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main())

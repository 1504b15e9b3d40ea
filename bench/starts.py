"""Measure each function's cold start in CPU seconds, with only the layers on the import path.

The time runs from the start of Python until the handler is imported and has clients for DynamoDB and S3.

python -m bench.starts -o json
python -m bench.starts --against bd3cfc5     # compare with an older commit, whose layers had no bytecode
"""

import argparse
import io
import json
import subprocess
import sys
import tarfile
import tempfile
import zipfile
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from rich.console import Console
from rich.table import Table

from bench.command import describe_machine
from holdfast.runtime.workstation import artifacts, template

ROOT = Path(__file__).resolve().parents[1]
# -S ignores this environment's packages, and -B writes no bytecode for the next round.
PYTHON = (sys.executable, "-I", "-S", "-B")
START = """
import sys, time
sys.path[:0] = {path!r}
import app
imported = time.process_time()
import boto3
session = boto3.Session("test", "test", region_name="eu-west-1")
session.client("dynamodb"), session.client("s3")
print(imported, time.process_time(), len(sys.modules))
"""


@dataclass(frozen=True)
class Code:
    """A version of the product: its functions and their import path."""

    functions: Path
    path: tuple[Path, ...]

    def start(self, function: str) -> tuple[float, float, int]:
        """Return the time to import the handler, the time until it has its clients, and the module count."""
        code = START.format(path=[str(self.functions / function), *map(str, self.path)])
        process = subprocess.run([*PYTHON, "-c", code], check=True, capture_output=True, text=True)
        imported, ready, modules = process.stdout.split()
        return float(imported), float(ready), int(modules)


def merge_layers(folder: Path, console: Console, *, bytecode: bool) -> Path:
    """Merge both layers into one folder, as Lambda does in /opt."""
    for each in template.local_paths(template.read(ROOT / "template.yaml"), ROOT):
        if each.build_method == "makefile":
            source = artifacts.Source(each.logical_id, each.path, f"build-{each.logical_id}")
            with zipfile.ZipFile(artifacts.archive(source, ROOT / ".build", console.print).path) as archive:
                for name in archive.namelist():
                    if bytecode or not name.endswith(".pyc"):
                        archive.extract(name, folder)
    return folder / "python"


def code_at_revision(revision: str, folder: Path, dependencies: Path) -> Code:
    """Combine that commit's functions and package with the current dependencies."""
    command = ["git", "-C", str(ROOT), "archive", revision, "functions", "layers/holdfast/src"]
    with tarfile.open(fileobj=io.BytesIO(subprocess.run(command, check=True, capture_output=True).stdout)) as archive:
        archive.extractall(folder, filter="data")
    return Code(folder / "functions", (folder / "layers/holdfast/src", dependencies))


def measure(current: Code, baseline: Code, function: str, rounds: int) -> dict[str, object]:
    """Alternate between the two versions, so that background load affects both equally."""
    starts = [(current.start(function), baseline.start(function)) for _ in range(rounds)]
    ready, ready_before = (median(each[index][1] for each in starts) for index in (0, 1))
    return {
        "function": function,
        "import_s": round(median(each[0][0] for each in starts), 3),
        "start_s": round(ready, 3),
        "before_s": round(ready_before, 3),
        "ratio": round(ready / ready_before, 2),
        "modules": starts[0][0][2],
    }


def main() -> int:
    parser = argparse.ArgumentParser(description="measure the functions' cold starts")
    parser.add_argument(
        "--against", metavar="COMMIT", help="commit to compare with (default: this code without bytecode)"
    )
    parser.add_argument("--repeat", type=int, default=3, help="rounds; the figures are medians (default 3)")
    parser.add_argument("-o", "--output", choices=("table", "json"), default="table")
    arguments = parser.parse_args()
    console = Console(stderr=True)
    with tempfile.TemporaryDirectory() as scratch:
        current = Code(ROOT / "functions", (merge_layers(Path(scratch) / "opt", console, bytecode=True),))
        sources = merge_layers(Path(scratch) / "sources", console, bytecode=False)
        baseline = Code(current.functions, (sources,))
        if arguments.against:
            baseline = code_at_revision(arguments.against, Path(scratch) / "older", sources)
        names = sorted(
            path.parent.name
            for path in baseline.functions.glob("*/app.py")
            if (current.functions / path.parent.name).exists()
        )
        rows = [measure(current, baseline, name, arguments.repeat) for name in names]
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

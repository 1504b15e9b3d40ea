"""Compare Holdfast's downtime with that of a script that follows the documented restore procedure.

HOLDFAST_E2E_RESTORE=yes python -m bench.restore -o json

Each round stops and restores the cluster twice. HOLDFAST_E2E_KUBECONFIG and HOLDFAST_E2E_SSH_CONFIG select the cluster
(tests/README.md).

`…_down_s` runs from the first stopped API server until every member and API server is ready. The other times start at
the approval: `…_s` ends at the same moment, `…_first_api_s` when one API server is ready, and `…_end_s` after the
final checks.

A failed run is not cleaned up: the manifests are in /etc/kubernetes/holdfast-RUN or by-hand-ID, and the old data is
in /var/lib/etcd.holdfast-RUN or etcd.by-hand-ID.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from rich.console import Console
from rich.table import Table

from bench.command import describe_machine
from bench.fill import MB
from bench.problem import BenchError
from holdfast.errors import HoldfastError

# These helpers come from the tests, which are not an installed package.
sys.path.insert(0, str(Path(__file__).parents[1] / "tests"))

from bench.restore_lab import Backup, Lab, grow_database, start_lab
from bench.restore_ways import Timing, restore_with_holdfast, restore_with_script
from builders.real_cluster import RealCluster
from builders.real_restore import OPT_IN_VARIABLE

# A control plane stays busy for a while after it recovers.
_SETTLE_S = 30


@dataclass(frozen=True)
class Round:
    backup: Backup
    holdfast: Timing
    script: Timing

    @property
    def ratio(self) -> float:
        return self.holdfast.ready_s / self.script.ready_s

    @property
    def down_ratio(self) -> float:
        return self.holdfast.down_s / self.script.down_s


def measure_round(lab: Lab, number: int, console: Console) -> Round:
    """Restore one backup with Holdfast and with the script, alternating the order between rounds."""
    backed_up = f"holdfast-kept-{uuid.uuid4().hex[:6]}"
    lab.probe.wait_until_up()
    lab.restoring.create_configmap(backed_up)
    backup = lab.back_up()
    methods: dict[str, Callable[[], Timing]] = {
        "Holdfast": lambda: restore_with_holdfast(lab, backup),
        "script": lambda: restore_with_script(lab, backup, f"by-hand-{uuid.uuid4().hex[:6]}"),
    }
    timings: dict[str, Timing] = {}
    for method in sorted(methods, reverse=number % 2 == 1):
        timings[method] = _restore_and_check(lab, backed_up, methods[method])
        console.print(f"round {number + 1}, {method}: down for {timings[method].down_s:.1f} s")
    lab.restoring.delete_configmap(backed_up)
    return Round(backup, timings["Holdfast"], timings["script"])


def _restore_and_check(lab: Lab, backed_up: str, method: Callable[[], Timing]) -> Timing:
    """Check that the restore brings back objects deleted since the backup, and removes those created since."""
    restoring, created = lab.restoring, f"holdfast-made-{uuid.uuid4().hex[:6]}"
    restoring.delete_configmap(backed_up)
    restoring.create_configmap(created)
    time.sleep(_SETTLE_S)
    os.sync()  # flush the previous restore's writes before timing the next
    timing = method()
    lab.probe.wait_until_up()
    if not restoring.has_configmap(backed_up) or restoring.has_configmap(created):
        raise BenchError("the cluster's objects do not match the backup after the restore")
    if restoring.ready_nodes() < len(restoring.cluster.nodes):
        raise BenchError("not every node is Ready")
    for node in restoring.cluster.nodes:  # remove the old data, which would fill the disk over several rounds
        restoring.cluster.ssh(node, "".join(f"rm -rf -- '{folder}'\n" for folder in timing.old_data_dirs))
    return timing


def figures(rounds: list[Round]) -> dict[str, object]:
    holdfast, script = [each.holdfast for each in rounds], [each.script for each in rounds]
    return {
        "db_mb": round(rounds[-1].backup.size / MB, 1),
        "holdfast_down_s": _median(each.down_s for each in holdfast),
        "by_hand_down_s": _median(each.down_s for each in script),
        "down_ratio": _median(each.down_ratio for each in rounds),
        "holdfast_s": _median(each.ready_s for each in holdfast),
        "by_hand_s": _median(each.ready_s for each in script),
        "ratio": _median(each.ratio for each in rounds),
        "holdfast_first_api_s": _median(each.first_api_s for each in holdfast),
        "by_hand_first_api_s": _median(each.first_api_s for each in script),
        "holdfast_end_s": _median(each.end_s for each in holdfast),
        "by_hand_end_s": _median(each.end_s for each in script),
        "holdfast_phases_s": _medians([each.phases_s for each in holdfast]),
        "holdfast_steps_s": _medians([each.steps_s for each in holdfast]),
        "by_hand_steps_s": _medians([each.steps_s for each in script]),
        "each_round": [
            {
                "holdfast_s": round(each.holdfast.ready_s, 2),
                "by_hand_s": round(each.script.ready_s, 2),
                "ratio": round(each.ratio, 2),
                "down_ratio": round(each.down_ratio, 2),
                "holdfast_load": round(each.holdfast.load, 1),
                "by_hand_load": round(each.script.load, 1),
            }
            for each in rounds
        ],
    }


def _median(values: Iterable[float]) -> float:
    return round(median(values), 2)


def _medians(values: list[dict[str, float]]) -> dict[str, float]:
    return {name: _median(each[name] for each in values) for name in values[-1]}


def run(rounds: int, console: Console, megabytes: int = 0) -> dict[str, object]:
    if os.environ.get(OPT_IN_VARIABLE) != "yes":
        raise BenchError(
            f"this benchmark stops and restores the cluster: set {OPT_IN_VARIABLE}=yes if that is acceptable"
        )
    try:
        cluster = RealCluster.from_environment()
        nodes = len(cluster.nodes)
        if megabytes:
            grow_database(cluster, megabytes)
        with (
            tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name,
            start_lab(cluster, Path(name), console) as lab,
        ):
            results = figures([measure_round(lab, number, console) for number in range(rounds)])
    except subprocess.CalledProcessError as error:
        raise BenchError(f"{error} {error.stderr}") from error
    except (AssertionError, HoldfastError, OSError, RuntimeError) as error:
        raise BenchError(str(error)) from error
    return {"machine": describe_machine(), "nodes": nodes, "rounds": rounds, **results}


def main() -> int:
    parser = argparse.ArgumentParser(
        description="compare a restore with a script that follows the documented procedure"
    )
    parser.add_argument("--rounds", type=int, default=2, help="rounds; the figures are medians (default 2)")
    parser.add_argument("--mb", type=int, default=0, help="first grow the cluster's database to this size, permanently")
    parser.add_argument("-o", "--output", choices=("table", "json"), default="table")
    arguments = parser.parse_args()
    console = Console(stderr=True)
    try:
        results = run(arguments.rounds, console, arguments.mb)
    except BenchError as error:
        console.print(f"error: {error}", style="red", markup=False)
        return 1
    if arguments.output == "json":
        print(json.dumps(results, indent=2))
        return 0
    table = Table("figure", "value", title="restore")
    for figure, value in results.items():
        table.add_row(figure, str(value))
    Console().print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main())

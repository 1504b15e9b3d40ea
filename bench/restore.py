"""Compare Holdfast's downtime with that of a script that follows the documented restore procedure.

HOLDFAST_E2E_RESTORE=yes python -m bench.restore -o json

HOLDFAST_E2E_KUBECONFIG and HOLDFAST_E2E_SSH_CONFIG select the cluster (tests/README.md). `--case` selects the cases:

    running    the cluster is healthy; its figures are at the top level
    prepared   all members have lost their data, and their pods have been crashing for two minutes; the approval comes
               once the nodes have prepared the files. Its figures are in `down.prepared`
    immediate  the same, but the approval comes as soon as it is requested; `down.immediate`

Each round restores the cluster once per case with Holdfast. The script runs once for the first case, and once for the
other two.

`…_down_s` runs from the first stopped API server until every member and API server is ready. The other times start at
the approval: `…_s` ends at the same moment, `…_first_api_s` when one API server is ready, and `…_end_s` after the
final checks.

A failed run is not cleaned up: the manifests are in /etc/kubernetes/holdfast-RUN or by-hand-ID, and the old data is
in /var/lib/etcd.holdfast-RUN or etcd.by-hand-ID.

python -m bench.restore --whole [--baseline CHECKOUT]      as root, after `make before-rest`; 3 minutes a restore

This starts a cluster of its own, and times `restore run ID --wait` from the moment it is typed, with an immediate
approval, until the first acknowledged write and until it returns. `--source` selects what the outage leaves:

    survivor   the databases of two members are damaged, and the third still runs
    wal        all databases are damaged, so a write-ahead log is replayed
    backup     all members have lost their data

Up to the first write, it also counts the round trips to one node, the calls of functions and the time in Wait states.
`--transport folder` uses SSH and a data folder instead of the stack; its command also waits for the following backup.
With `--baseline`, `ratio_to_baseline` compares each time until the first write with the baseline's.

python -m bench.restore --move      as root, after `make before-rest`; 4 minutes a round

This times `restore run ID --new-hosts --wait` after the loss of three machines, with the old addresses and with others.

python -m bench.restore --serving      as root, after `make before-rest`; 15 minutes a round

This counts the seconds in which Services fail, if a worker was replaced and a Deployment updated after the backup.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any, get_args

from rich.console import Console
from rich.table import Table

from bench.command import describe_machine
from bench.fill import MB
from bench.problem import BenchError
from bench.restore_lab import Backup, Lab, grow_database, start_lab
from bench.restore_move import measure_move
from bench.restore_serving import measure_serving
from bench.restore_ways import Case, Timing, restore_with_holdfast, restore_with_script
from bench.restore_whole import SOURCES, TRANSPORTS, measure_whole
from builders.real_cluster import RealCluster
from builders.real_restore import OPT_IN_VARIABLE
from holdfast.errors import HoldfastError

# A control plane stays busy for a while after it recovers.
_SETTLE_S = 30
CRASHING_S = 120
CASES: tuple[Case, ...] = get_args(Case)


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


def measure_round(
    lab: Lab, number: int, console: Console, cases: Sequence[Case] = ("running",), crashing_s: int = CRASHING_S
) -> dict[Case, Round]:
    """Restore one backup with Holdfast and with the script, alternating the order between rounds.

    `cases` are either the running cluster or cases of one that is down.
    """
    backed_up, is_down = f"holdfast-kept-{uuid.uuid4().hex[:6]}", "running" not in cases
    lab.probe.wait_until_up()
    lab.restoring.create_configmap(backed_up)
    backup = lab.back_up()
    methods: dict[str, Callable[[], Timing]] = {
        f"Holdfast ({case})": partial(restore_with_holdfast, lab, backup, case) for case in cases
    }
    methods["script"] = partial(restore_with_script, lab, backup, f"by-hand-{uuid.uuid4().hex[:6]}", is_down=is_down)
    timings: dict[str, Timing] = {}
    for method in sorted(methods, reverse=number % 2 == 1):
        timing = timings[method] = _restore_and_check(lab, backed_up, methods[method], crashing_s if is_down else None)
        steps = ", ".join(f"{name} {seconds:.1f}" for name, seconds in timing.steps_s.items())
        console.print(f"round {number + 1}, {method}: ready after {timing.ready_s:.1f} s ({steps})")
    lab.restoring.delete_configmap(backed_up)
    return {case: Round(backup, timings[f"Holdfast ({case})"], timings["script"]) for case in cases}


def _restore_and_check(lab: Lab, backed_up: str, method: Callable[[], Timing], crashing_s: int | None) -> Timing:
    """Check that the restore brings back objects deleted since the backup, and removes those created since.

    Unless `crashing_s` is None, the cluster is wiped that long before the restore.
    """
    restoring, created = lab.restoring, f"holdfast-made-{uuid.uuid4().hex[:6]}"
    restoring.delete_configmap(backed_up)
    restoring.create_configmap(created)
    if crashing_s is not None:
        lab.wipe()
    time.sleep(_SETTLE_S if crashing_s is None else crashing_s)
    os.sync()  # flush the previous restore's writes before timing the next
    timing = method()
    lab.probe.wait_until_up()
    if not restoring.has_configmap(backed_up) or restoring.has_configmap(created):
        raise BenchError("the cluster's objects do not match the backup after the restore")
    if restoring.ready_nodes() < len(restoring.cluster.nodes):
        raise BenchError("not every node is Ready")
    lab.wait_for_backups()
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


def _down_figures(rounds: list[Round]) -> dict[str, object]:
    """Omit the downtime, which began long before the approval."""

    def without_downtime(values: dict[str, Any]) -> dict[str, object]:
        return {name: value for name, value in values.items() if "down" not in name}

    values: dict[str, Any] = figures(rounds)
    return without_downtime(values) | {"each_round": list(map(without_downtime, values["each_round"]))}


def _measure(lab: Lab, rounds: int, console: Console, cases: Sequence[Case], crashing_s: int) -> dict[str, object]:
    results: dict[str, object] = {}
    if "running" in cases:
        results |= figures([measure_round(lab, number, console)["running"] for number in range(rounds)])
    if down_cases := [case for case in cases if case != "running"]:
        measured = [measure_round(lab, number, console, down_cases, crashing_s) for number in range(rounds)]
        by_case: dict[str, object] = {case: _down_figures([each[case] for each in measured]) for case in down_cases}
        results["down"] = {"crashing_s": crashing_s, **by_case}
    return results


def run(
    rounds: int, console: Console, megabytes: int = 0, cases: Sequence[Case] = CASES, crashing_s: int = CRASHING_S
) -> dict[str, object]:
    if os.environ.get(OPT_IN_VARIABLE) != "yes":
        raise BenchError(
            f"this benchmark stops and restores the cluster: set {OPT_IN_VARIABLE}=yes if that is acceptable"
        )
    with _bench_errors():
        cluster = RealCluster.from_environment()
        nodes = len(cluster.nodes)
        if megabytes:
            grow_database(cluster, megabytes)
        with (
            tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name,
            start_lab(cluster, Path(name), console) as lab,
        ):
            results = _measure(lab, rounds, console, cases, crashing_s)
    return {"machine": describe_machine(), "nodes": nodes, "rounds": rounds, **results}


def _run_whole(arguments: argparse.Namespace, console: Console) -> dict[str, object]:
    with _bench_errors():
        results = measure_whole(
            partial(console.print, markup=False, soft_wrap=True),
            rounds=arguments.rounds,
            sources=arguments.source,
            transports=arguments.transport,
            megabytes=arguments.mb,
            crashing_s=arguments.crashing,
            baseline=arguments.baseline,
        )
    return {"machine": describe_machine(), "rounds": arguments.rounds, **results}


@contextmanager
def _bench_errors() -> Iterator[None]:
    try:
        yield
    except subprocess.CalledProcessError as error:
        raise BenchError(f"{error} {error.stderr}") from error
    except (AssertionError, HoldfastError, OSError, RuntimeError) as error:
        raise BenchError(str(error)) from error


def main() -> int:
    parser = argparse.ArgumentParser(
        description="compare a restore with a script that follows the documented procedure"
    )
    parser.add_argument("--rounds", type=int, default=2, help="rounds; the figures are medians (default 2)")
    parser.add_argument("--mb", type=int, default=0, help="first grow the cluster's database to this size, permanently")
    parser.add_argument("--case", nargs="+", choices=CASES, default=CASES, help="cases to run (default: all)")
    parser.add_argument(
        "--crashing", type=int, default=CRASHING_S, metavar="SECONDS", help="length of an outage (default %(default)s)"
    )
    parser.add_argument("--serving", action="store_true", help="count failed requests, on a cluster of its own")
    whole = parser.add_argument_group("from the typed command")
    whole.add_argument("--whole", action="store_true", help="time the whole command, on a cluster of its own")
    whole.add_argument("--move", action="store_true", help="compare new machines with the old and with other addresses")
    whole.add_argument("--source", nargs="+", choices=SOURCES, default=list(SOURCES), help="outages (default: all)")
    whole.add_argument("--transport", nargs="+", choices=TRANSPORTS, default=TRANSPORTS, help="default: all")
    whole.add_argument("--baseline", type=Path, metavar="CHECKOUT", help="alternate with another release's checkout")
    parser.add_argument("-o", "--output", choices=("table", "json"), default="table")
    arguments = parser.parse_args()
    console = Console(stderr=True)
    try:
        if arguments.whole:
            results = _run_whole(arguments, console)
        elif arguments.serving:
            with _bench_errors():
                results = measure_serving(console, arguments.rounds)
        elif arguments.move:
            results = dict(measure_move(console.log, arguments.rounds, arguments.baseline))
        else:
            results = run(arguments.rounds, console, arguments.mb, arguments.case, arguments.crashing)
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

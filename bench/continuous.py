"""Measure continuous backup: the merge, the load on etcd, the writes that a lost cluster loses, and the cost.

python -m bench.continuous -o json

`replay_ratio` divides the events that the merge handles per CPU second by those that etcd handles when they are
replayed as transactions. Neither side counts its work on the base; `replay_ratio_with_base` counts the merge's.
`growth` is the CPU time per event at ten times the log, relative to the first merge.

If HOLDFAST_BENCH_ETCDBRCTL names Gardener's `etcdbrctl`, both tools also recover the same writes
(`continuous_peer.py`), and `peer_ratio` divides Holdfast's time by the peer's. Set HOLDFAST_LOCAL_ETCD to an etcd of
the release that the peer embeds.
"""

import argparse
import json
import os
import shutil
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path

from rich.console import Console
from rich.table import Table

from bench.command import describe_machine
from bench.continuous_capture import measure_loss, measure_poll, measure_rollup, simulate_fleet
from bench.continuous_merge import BUSY_EVENTS_PER_MINUTE, Figures, measure_merge, measure_replay
from bench.continuous_peer import compare_with_peer
from bench.etcdbrctl import PROGRAM_VARIABLE
from bench.problem import BenchError
from holdfast_emulator.etcd_cluster import LocalEtcd


def measure(megabytes: int, hours: float, console: Console, *, scale: float = 1) -> dict[str, Figures]:
    """Return the figures by operation. A `scale` below 1 shortens everything but the merge, for tests."""
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name:
        folder = Path(name)
        console.print(f"merging {megabytes} MB with {hours} and {10 * hours} busy hours")
        figures = measure_merge(folder, megabytes, hours)
        console.print("replaying and capturing")
        with LocalEtcd.start(folder / "etcd", members=1) as etcd:
            figures["replay"] = measure_replay(etcd, round(5000 * scale))
            figures["capture_busy"] = measure_poll(etcd, round(BUSY_EVENTS_PER_MINUTE * scale))
            figures["capture_10000"] = measure_poll(etcd, round(10_000 * scale))
            figures["loss"] = measure_loss(etcd, round(70 * scale))
    figures["rollup"] = measure_rollup(round(BUSY_EVENTS_PER_MINUTE * scale))
    figures["fleet"] = simulate_fleet(round(10_000 * scale), figures["capture_busy"], figures["rollup"])
    return figures


def measure_peer(megabytes: int, hours: float, s3: str, console: Console) -> dict[str, object]:
    """Compare Holdfast with etcdbrctl, or return why the peer was not run."""
    program = os.environ.get(PROGRAM_VARIABLE, "")
    if not program:
        return {"not_run": f"the peer was not run, because {PROGRAM_VARIABLE} is not set"}
    if not (found := shutil.which(program)):
        raise BenchError(f"{PROGRAM_VARIABLE} names {program}, which is not a program")
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name:
        return compare_with_peer(Path(found), Path(name), megabytes, hours, s3, console)


def _ratios(figures: dict[str, Figures]) -> Figures:
    base, merge, longer, replay = (figures[name] for name in ("base_alone", "merge", "merge_ten_times", "replay"))
    added, added_by_longer = (each["cpu_seconds"] - base["cpu_seconds"] for each in (merge, longer))
    replay_seconds = merge["events"] * replay["cpu_seconds"] / replay["events"]
    return {
        "replay_ratio": round(replay_seconds / added, 1),
        "replay_ratio_with_base": round(replay_seconds / merge["cpu_seconds"], 1),
        "growth": round(added_by_longer / 10 / added, 2),
    }


def _targets(figures: dict[str, Figures], ratios: Figures) -> dict[str, bool]:
    merge = figures["merge"]
    return {
        "merge_30_times_as_fast_as_replay": ratios["replay_ratio"] >= 30,
        "merge_within_60_s_and_512_mb": merge["cpu_seconds"] <= 60 and merge["peak_mb"] <= 512,
        "linear_at_ten_times_the_log": ratios["growth"] <= 1.2,
        "loss_within_15_s": figures["loss"]["lost_seconds"] <= 15,
        "etcd_under_1_percent": figures["capture_10000"]["etcd_percent_of_a_core"] < 1,
        "cost_within_1_10_dollars": figures["fleet"]["dollars_per_cluster_month"] <= 1.1,
    }


def main() -> int:
    parser = argparse.ArgumentParser(description="measure continuous backup")
    parser.add_argument("--mb", type=int, default=1000, help="size of the base (default 1000)")
    parser.add_argument("--hours", type=float, default=6, help="busy hours; also measures ten times that (default 6)")
    parser.add_argument("--peer-hours", type=float, default=1, help="busy hours beside the peer (default 1)")
    parser.add_argument("--peer-only", action="store_true", help="measure only the recovery beside the peer")
    parser.add_argument("--s3", default="ceph", help="store beside the peer: ceph, localstack, or an S3 server's URL")
    parser.add_argument("-o", "--output", choices=("table", "json"), default="table")
    arguments = parser.parse_args()
    if arguments.peer_only and not os.environ.get(PROGRAM_VARIABLE):
        parser.error(f"--peer-only needs {PROGRAM_VARIABLE}")
    console = Console(stderr=True)
    try:
        peer = measure_peer(arguments.mb, arguments.peer_hours, arguments.s3, console)
        figures = {} if arguments.peer_only else measure(arguments.mb, arguments.hours, console)
    except BenchError as error:
        console.print(f"error: {error}", style="red", markup=False)
        return 1
    ratios = _ratios(figures) if figures else {}
    met = _targets(figures, ratios) if figures else {}
    if isinstance(peer_ratio := peer.get("peer_ratio"), float):
        met["recovery_in_a_fifth_of_the_peers_time"] = peer_ratio <= 0.2
    if arguments.output == "json":
        print(json.dumps({**ratios, **figures, "peer": peer, "targets": met, "machine": describe_machine()}, indent=2))
        return 0
    table = Table("operation", "figures", title=f"continuous backup: {describe_machine()}")
    rows: dict[str, Mapping[str, object]] = {**figures, "ratios": ratios, "peer": peer}
    for operation, values in rows.items():
        table.add_row(operation, ", ".join(f"{figure} {value}" for figure, value in values.items()))
    table.add_row("targets missed", ", ".join(name for name in met if not met[name]) or "none")
    Console().print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main())

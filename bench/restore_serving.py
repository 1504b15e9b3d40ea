"""`bench.restore --serving`: the seconds in which Services fail, by default, with --exact and with the script."""

import tempfile
import time
import uuid
from collections import defaultdict
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import median

from rich.console import Console

from bench.command import describe_machine
from bench.problem import BenchError
from bench.restore_lab import Backup, Lab, start_lab
from bench.restore_ways import Timing, restore_with_holdfast, restore_with_script
from builders.real_cluster import RealCluster
from builders.serving_cluster import ServingCluster
from lab.cluster import Site
from lab.pod_network import why_no_pod_network

# From the start of a restore. Nobody repairs anything meanwhile.
_WATCH_S = 150
_METHODS: dict[str, Callable[[Lab, Backup], Timing]] = {
    "holdfast": restore_with_holdfast,
    "exact": partial(restore_with_holdfast, exact=True),
    "by_hand": lambda lab, backup: restore_with_script(lab, backup, f"by-hand-{uuid.uuid4().hex[:6]}"),
}


def measure_serving(console: Console, rounds: int) -> dict[str, object]:
    """Return each method's medians. `down_ratio` is the API's downtime by default, over that with --exact."""
    if why := why_no_pod_network():
        raise BenchError(why)
    measured = defaultdict[str, list[dict[str, float]]](list)
    for number in range(rounds):
        for name, method in _METHODS.items():
            measured[name].append(_measure(console, method))
            console.print(f"round {number + 1}, {name}: {measured[name][-1]}")
    medians = {
        name: {figure: round(median(run[figure] for run in runs), 1) for figure in runs[0]}
        for name, runs in measured.items()
    }
    ratio = round(medians["holdfast"]["api_down_s"] / medians["exact"]["api_down_s"], 2)
    return {"machine": describe_machine(), "rounds": rounds, **medians, "down_ratio": ratio}


def _measure(console: Console, method: Callable[[Lab, Backup], Timing]) -> dict[str, float]:
    """Each restore gets a new cluster, because it may leave that broken."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="serving-")))
        cluster = ServingCluster(Site(stack, folder), folder)
        lab = stack.enter_context(start_lab(RealCluster.from_lab(cluster.lab, folder), folder / "stack", console))
        backup = lab.back_up()
        cluster.replace_worker()
        cluster.roll_out()
        since = time.monotonic()
        with cluster.watch("web", "db") as failed:
            timing = method(lab, backup)
            # The script does not raise the revision, so a kubelet notices its restore only when it restarts.
            for worker in (cluster.client, cluster.worker) if method is _METHODS["by_hand"] else ():
                worker.run("systemctl", "restart", "kubelet")
            time.sleep(max(since + _WATCH_S - time.monotonic(), 0))
        return {
            "watched_s": time.monotonic() - since,
            "deployment_failed_s": failed["web"],
            "stateful_set_failed_s": failed["db"],
            "services_still_down": list(cluster.answers().values()).count(""),
            "api_down_s": timing.down_s,
        }

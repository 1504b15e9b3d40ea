"""`bench.restore --move`: time a restore onto other machines against one onto blank machines with the old addresses."""

import tempfile
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from bench.problem import BenchError
from bench.restore_lab import CLUSTER
from bench.restore_operator import Operator, operator_of
from builders.embedded import PROJECT
from builders.moving_cluster import MovingCluster
from lab.cluster import Site, why_no_kubernetes


def measure_move(log: Callable[[str], None], rounds: int, baseline: Path | None = None) -> dict[str, float]:
    """Return the median times of the whole command, over SSH. Each case loses all three machines.

    `baseline` is another release's checkout, which also restores onto other addresses.
    """
    if why := why_no_kubernetes():
        raise BenchError(why)
    seconds = defaultdict[str, list[float]](list)
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="move-")))

        def deployed(checkout: Path, name: str) -> Operator:
            operator = stack.enter_context(operator_of(checkout.resolve(), folder / name))
            operator.store_ssh_key()
            return operator

        cases = dict.fromkeys(("other_addresses_s", "same_addresses_s"), deployed(PROJECT, "stack"))
        cases |= {"baseline_s": deployed(baseline, "baseline")} if baseline else {}
        site = Site(stack, folder, tuple({each.info.port for each in cases.values()}))
        cluster = MovingCluster(site)
        cluster.create(*site.machines("n11", "n12", "n13"))
        for number in range(rounds):
            for case in sorted(cases, reverse=number % 2 == 1):
                operator, shift = cases[case], 0 if case == "same_addresses_s" else 3
                operator.register(cluster.lab, "ssh")
                operator.holdfast(f"backup run {CLUSTER} --wait")
                site.lose(*cluster.nodes)
                cluster.nodes = site.machines(*(f"n{int(each.name[1:]) + shift}" for each in cluster.nodes))
                operator.register(cluster.lab, "ssh")
                since = time.monotonic()
                operator.restore("--new-hosts")
                seconds[case].append(time.monotonic() - since)
                log(f"round {number + 1}, {case}: {seconds[case][-1]:.1f}")
                operator.wait_until_idle()
        cluster.assert_works()
    medians = {case: round(median(each), 1) for case, each in seconds.items()}
    ratios = {"ratio": "same_addresses_s"} | ({"baseline_ratio": "baseline_s"} if baseline else {})
    return medians | {name: round(medians["other_addresses_s"] / medians[case], 2) for name, case in ratios.items()}

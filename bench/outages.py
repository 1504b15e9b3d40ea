"""Cause common outages on a real three-node kubeadm cluster, and follow the advice of `holdfast member status`.

python -m bench.outages [NAME ...]     as root, after `make before-rest`; each outage takes about five minutes
python -m bench.outages --seed 1 --count 30    generated outages, on one cluster; about a minute each
python -m bench.outages --reported             four harmless states and twelve reported outages, on one cluster

A named outage gets a new cluster, with encrypted Secrets and a writer that records what the API acknowledged. The
outage starts half a minute after a backup. The advice is followed literally: Holdfast's plans are approved, and other
commands run as printed. The result counts only if the cluster is then healthy, accepts writes and decrypts its Secret.

`lost` counts the acknowledged writes that are gone. `unavoidable` counts those that were on no surviving disk and in no
backup or captured log, which no manual cure could bring back either.
"""

import argparse
import json
import logging
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from functools import partial
from itertools import groupby
from pathlib import Path

from rich.console import Console
from rich.table import Table

from bench.command import describe_machine
from bench.outage_cases import OUTAGES, Outage
from bench.outage_generator import generate, possible_faults
from bench.outage_lab import TIMEOUT_S, OutageLab, outage_lab
from bench.outage_reported import HARMLESS, REPORTED
from bench.outage_site import outage_site
from bench.outage_trials import Score, run_trial
from bench.problem import BenchError
from builders import embedded
from builders.product import TEMPLATE
from holdfast.errors import HoldfastError
from holdfast.models.health import Diagnosis
from holdfast_emulator import stack
from holdfast_emulator.machines.waiting import wait_for
from lab.cluster import why_no_kubernetes

# The time until the operator starts to investigate.
_NOTICED_AFTER_S = 45
_WRITES_SINCE_BACKUP = 30


@dataclass(frozen=True)
class Result:
    """`lines` is the length of the output of `member status`, and `commands` the number of commands that it gave."""

    outage: str
    cause: str
    is_named: bool
    lines: int
    cure: str
    commands: int
    acknowledged: int
    lost: int
    unavoidable: int


def measure(lab: OutageLab, outage: Outage) -> Result:
    """Raises BenchError if the advice does not end in a working cluster."""
    outage.prepare(lab)
    if outage.is_logged:  # the first capture starts a backup
        wait_for(lambda: _end_of_log(lab), "the continuous log", TIMEOUT_S)
    else:
        lab.holdfast(f"backup run {lab.cluster_id} --wait")
    lab.writer.wait_for_writes(3 * _WRITES_SINCE_BACKUP if outage.is_logged else _WRITES_SINCE_BACKUP)
    outage.cause(lab)
    time.sleep(_NOTICED_AFTER_S)
    shown = lab.shell(f"holdfast member status {lab.cluster_id}").stdout
    lab.log(shown)
    verdict = _verdict(lab)
    end = _end_of_log(lab) if outage.is_logged else None
    unavoidable = sum(revision > end for revision in lab.writer.acknowledged.values()) if end else 0
    outage.fix(lab)
    _follow(lab, verdict)
    outage.after(lab)
    _require_working_cluster(lab)
    return Result(
        outage=outage.title,
        cause=verdict.cause,
        is_named=verdict.cause == outage.expected,
        lines=len(shown.splitlines()),
        cure=verdict.cure,
        commands=len(verdict.commands),
        acknowledged=len(lab.writer.acknowledged),
        lost=len(lab.writer.lost()),
        unavoidable=unavoidable,
    )


def _verdict(lab: OutageLab) -> Diagnosis:
    return Diagnosis.model_validate(lab.holdfast(f"member status {lab.cluster_id}")["members"]["verdict"])


def _end_of_log(lab: OutageLab) -> int:
    time.sleep(3)
    return max((int(each["last_revision"]) for each in lab.holdfast(f"timeline {lab.cluster_id}")["ranges"]), default=0)


def _follow(lab: OutageLab, verdict: Diagnosis) -> None:
    for nodes, commands in groupby(verdict.commands, key=lambda command: command.nodes):
        script = "\n".join(command.line for command in commands)
        for name in nodes:
            lab.node(name).run("sh", "-c", script, timeout_s=TIMEOUT_S)
        if nodes:
            continue
        if script.startswith("holdfast "):
            lab.run_and_approve(script.removeprefix("holdfast "))
        elif (result := lab.shell(f"set -e\n{script}")).returncode:
            raise BenchError(f"{script}: {result.stderr}")


def _require_working_cluster(lab: OutageLab) -> None:
    lab.wait_until_serving()
    lab.writer.wait_for_writes(5)
    lab.writer.stop()
    if not lab.api.call("GET", "/api/v1/namespaces/default/secrets/kept"):
        raise BenchError("the Secret cannot be read")
    wait_for(lambda: _verdict(lab).cause == "healthy", "a healthy cluster", 120)


def run(names: Sequence[str], log: Callable[[str], None]) -> list[Result]:
    if why := why_no_kubernetes():
        raise BenchError(why)
    results = []
    with tempfile.TemporaryDirectory(prefix="outages-") as folder:
        home = embedded.home(Path(folder, "stack"), TEMPLATE)
        info = stack.up(home, log, iam="enforce")
        try:
            for name in names:
                outage = OUTAGES[name]
                log(f"--- {outage.title}")
                with (
                    tempfile.TemporaryDirectory(dir=folder) as work,
                    outage_lab(info, Path(work, name), name, log, continuous=outage.is_logged) as lab,
                ):
                    results.append(measure(lab, outage))
                    lab.holdfast(f"cluster remove {name} --confirm {name}")
                log(str(results[-1]))
        finally:
            stack.down(home)
    return results


def run_trials(seeds: range | None, log: Callable[[str], None], recordings: Path | None) -> list[Score]:
    """Run the outages of these seeds, or else the reported ones."""
    if why := why_no_kubernetes():
        raise BenchError(why)
    logging.getLogger("werkzeug").disabled = True  # the S3 server would log every request
    scores = []
    with tempfile.TemporaryDirectory(prefix="outages-") as folder, outage_site(Path(folder)) as site:
        faults = possible_faults(site)
        for trial in (*HARMLESS, *REPORTED) if seeds is None else [generate(faults, seed) for seed in seeds]:
            scores.append(run_trial(site, trial, log, recordings))
            log(str(scores[-1]))
    return scores


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"outage (default: all of {', '.join(OUTAGES)})")
    parser.add_argument("--seed", type=int, help="generate outages, starting with this seed")
    parser.add_argument("--count", type=int, default=30, help="number of seeds (default: 30)")
    parser.add_argument("--reported", action="store_true", help="run the harmless states and the reported outages")
    parser.add_argument("--record", type=Path, metavar="FILE", help="with either, append the nodes' reports to FILE")
    parser.add_argument("-o", "--output", choices=("table", "json"), default="table")
    arguments, console = parser.parse_args(), Console(stderr=True, soft_wrap=True)
    if unknown := set(arguments.names) - set(OUTAGES):
        parser.error(f"unknown outage {min(unknown)}")
    if arguments.count < 1:
        parser.error("--count must be at least 1")
    log = partial(console.print, markup=False, highlight=False)
    results: Sequence[Result | Score]
    try:
        if arguments.seed is not None:
            results = run_trials(range(arguments.seed, arguments.seed + arguments.count), log, arguments.record)
        elif arguments.reported:
            results = run_trials(None, log, arguments.record)
        else:
            results = run(arguments.names or list(OUTAGES), log)
    except (BenchError, HoldfastError) as error:
        console.print(f"error: {error}", style="red", markup=False)
        return 1
    if arguments.output == "json":
        print(json.dumps([asdict(each) for each in results], indent=2))
    else:
        table = Table(*asdict(results[0]), title=describe_machine())
        for result in results:
            table.add_row(*map(str, asdict(result).values()))
        Console().print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main())

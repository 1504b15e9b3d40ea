"""Time each everyday command from typing to exit, beside the programs that do its core job.

python -m bench.commands --mb 40 400 --against 902b225a

Three test nodes hold generated Kubernetes objects, in an etcd that is compacted as an API server does it. Each release
has its own data folder. In every round, the releases and the baseline take turns at a command. A figure is the median
of the rounds, followed by the lowest and the highest. `ratio` is to the baseline, and `against` to the other release.
`cpu_s` includes the command's child processes, but not the nodes.
"""

import argparse
import json
import resource
import shlex
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

from rich.console import Console

from bench.command import describe_machine, spread
from bench.fill import fill
from bench.inspection import user_of
from bench.node_folder import time_manual_backup
from bench.node_path import MEMBERS
from builders.etcd_load import Compactor
from builders.folder_user import FolderUser
from builders.kubeadm_node import KubeadmCluster, kubeadm_cluster
from builders.node import why_no_nodes
from holdfast.runtime.workstation.etcd_binaries import ENV_VAR, etcd_binary

THIS, OTHER, BASELINE = "this", "other", "baseline"
BACKUP, IMPORT = "backup run", "backup import"
_TIMEOUT_S = 3600
_UNPACK = "zstd -qdf manual.zst -o unpacked.db"
# Each command, and its baseline. `manual.zst` is the newest manual backup, and `manual.db` the same unpacked.
_COMMANDS = {
    BACKUP: ("backup run prod-1 --wait", ""),
    "backup verify": ("backup verify prod-1 latest", f"{_UNPACK} && etcdutl snapshot status unpacked.db"),
    "backup download": ("backup download prod-1 latest downloaded", _UNPACK),
    "snapshot inspect": ("snapshot inspect manual.db", "sha256sum manual.db && etcdutl snapshot status manual.db"),
    "object find": ("object find prod-1 kube-root-ca.crt", ""),
    "member status": ("member status prod-1", ""),
    "status": ("status", ""),
    "restore plan": ("restore plan prod-1 latest --allow cluster_healthy", ""),
    "drill run": ("drill run prod-1 --here", f"{_UNPACK} && etcdutl snapshot restore unpacked.db --data-dir restored"),
    IMPORT: ("backup import prod-1 manual.db --wait", "sha256sum manual.db && zstd -qf manual.db -o packed.zst"),
}


class Cost(NamedTuple):
    seconds: float
    cpu_s: float


def _children_cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def _cost(work: Callable[[], object]) -> Cost:
    started, cpu_s = time.perf_counter(), _children_cpu_s()
    work()
    return Cost(time.perf_counter() - started, _children_cpu_s() - cpu_s)


def _run(user: FolderUser, line: str) -> None:
    """Run a line with the cluster's own release of etcd, in the baseline and in a drill."""
    folder = shlex.quote(str(etcd_binary("etcd").parent))
    user.shell(f"export PATH={folder}:$PATH {ENV_VAR}={folder}; {line}", _TIMEOUT_S)


class Site:
    """A filled cluster, and a user of each release."""

    def __init__(self, cluster: KubeadmCluster, users: Mapping[str, FolderUser]) -> None:
        self.cluster, self.users, self._compactor = cluster, users, Compactor(cluster)

    def prepare_round(self) -> None:
        """Compact, and take a manual backup that no round has imported yet."""
        self._compactor.compact()
        time_manual_backup(self.users[THIS], self.cluster.nodes[0])
        manual = shlex.quote(str(self.users[THIS].folder / "manual.zst"))
        for user in self.users.values():
            user.shell(f"rm -rf downloaded restored && zstd -qdf {manual} -o manual.db", _TIMEOUT_S)

    def measure(self, name: str, *, is_reversed: bool) -> dict[str, Cost]:
        arguments, baseline = _COMMANDS[name]
        this = self.users[THIS]
        ways: dict[str, Callable[[], object]] = {
            label: partial(_run, user, f"holdfast {arguments}") for label, user in self.users.items()
        }
        if name == BACKUP:
            ways[BASELINE] = partial(time_manual_backup, this, self.cluster.nodes[0])
        elif baseline:
            ways[BASELINE] = partial(_run, this, baseline)
        costs = {}
        for label in sorted(ways, reverse=is_reversed):
            this.shell("sync")  # flush the previous program's writes before timing the next
            costs[label] = _cost(ways[label])
        return costs


@contextmanager
def filled_site(megabytes: int, against: str, seed: int) -> Iterator[Site]:
    with (
        tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name,
        kubeadm_cluster(Path(name, "nodes"), MEMBERS, api=True) as cluster,
    ):
        fill(cluster, megabytes, seed=seed)
        Compactor(cluster).compact()
        commits = {THIS: ""} | ({OTHER: against} if against else {})
        yield Site(cluster, {label: user_of(Path(name, label), cluster.nodes, each) for label, each in commits.items()})


def summarize(rounds: Sequence[Mapping[str, Cost]]) -> dict[str, str]:
    figures = {
        "seconds": spread([each[THIS].seconds for each in rounds]),
        "cpu_s": spread([each[THIS].cpu_s for each in rounds]),
    }
    if BASELINE in rounds[0]:
        figures["ratio"] = spread([each[THIS].seconds / each[BASELINE].seconds for each in rounds])
    if OTHER in rounds[0]:
        figures["against"] = spread([each[THIS].seconds / each[OTHER].seconds for each in rounds])
        figures["cpu_against"] = spread([each[THIS].cpu_s / each[OTHER].cpu_s for each in rounds])
    return figures


def run(
    megabytes: int, repeat: int, console: Console, *, against: str = "", seed: int = 2, only: Sequence[str] = ()
) -> dict[str, dict[str, str]]:
    console.print(f"filling etcd with {megabytes} MB")
    rounds: dict[str, list[dict[str, Cost]]] = {name: [] for name in _COMMANDS if name in only or not only}
    with filled_site(megabytes, against, seed) as site:
        for number in range(repeat):
            site.prepare_round()
            for name, costs in rounds.items():
                costs.append(site.measure(name, is_reversed=number % 2 == 1))
                times = ", ".join(f"{label} {cost.seconds:.1f} s" for label, cost in costs[-1].items())
                console.print(f"round {number + 1}, {name}: {times}")
    return {name: summarize(costs) for name, costs in rounds.items()}


def main() -> int:
    parser = argparse.ArgumentParser(description="time each everyday command from typing to exit")
    parser.add_argument("--mb", type=int, nargs="+", default=[40, 400], help="database sizes (default: 40 400)")
    parser.add_argument("--repeat", type=int, default=3, help="rounds (default 3)")
    parser.add_argument("--against", default="", metavar="COMMIT", help="also time another release")
    parser.add_argument("--seed", type=int, default=2, help="seed of the generated objects (default 2)")
    parser.add_argument("--only", nargs="+", choices=_COMMANDS, default=(), help="commands to time (default: all)")
    arguments, console = parser.parse_args(), Console(stderr=True)
    if reason := why_no_nodes():
        console.print(f"error: {reason}", style="red", markup=False)
        return 1
    measure = partial(run, against=arguments.against, seed=arguments.seed, only=arguments.only)
    figures = {f"{size} MB": measure(size, arguments.repeat, console) for size in arguments.mb}
    print(json.dumps({**figures, "machine": describe_machine()}, indent=2))
    return 0


if __name__ == "__main__":
    sys.exit(main())

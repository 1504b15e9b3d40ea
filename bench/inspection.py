"""Count the processes that a diagnosis and a small backup start on a real kubeadm node, and time both.

python -m bench.inspection --against 7ba01c40

Each release has its own data folder, and they take turns on the same cluster. A count is the growth of the last process
id in the node's namespace, so it includes threads, sshd and what the container runtime starts. It is that of the
busiest node. The figures are medians of the rounds, and `ratio` compares this clone with the other release.
"""

import argparse
import compileall
import json
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import median

from rich.console import Console

from bench.command import describe_machine
from builders.folder_user import FolderUser
from builders.release import last_release
from holdfast_emulator.machines.machine import Machine
from lab.cluster import kubernetes_cluster, why_no_kubernetes

_COMMANDS = {"diagnosis": "holdfast member status prod-1", "backup": "holdfast backup run prod-1 --wait"}
type _Cost = dict[str, float]


def user_of(folder: Path, nodes: Sequence[Machine], commit: str = "") -> FolderUser:
    """Return someone who runs that commit, or else this clone, and has backed the cluster up once."""
    source = last_release(folder.with_suffix(".source"), commit).folder / "layers/holdfast/src" if commit else None
    if source:
        compileall.compile_dir(source, quiet=1)
    user = FolderUser(folder, nodes, source=source)
    user.register()
    user.shell(_COMMANDS["backup"])
    return user


def _last_process_ids(nodes: Sequence[Machine]) -> list[int]:
    return [int(each.run("cat", "/proc/sys/kernel/ns_last_pid")) for each in nodes]


def _cost(user: FolderUser, command: str) -> _Cost:
    nodes = list(user.nodes.values())
    before, started = _last_process_ids(nodes), time.perf_counter()
    user.shell(command)
    seconds = time.perf_counter() - started
    counts = (last - first for first, last in zip(before, _last_process_ids(nodes), strict=True))
    return {"processes": max(counts), "seconds": seconds}


def _compare(users: Mapping[str, FolderUser], command: str, repeat: int) -> dict[str, _Cost]:
    rounds = [{name: _cost(user, command) for name, user in users.items()} for _ in range(repeat)]
    return {
        figure: {name: round(median(each[name][figure] for each in rounds), 2) for name in users}
        | {"ratio": round(median(each["this"][figure] / each["other"][figure] for each in rounds), 2)}
        for figure in ("processes", "seconds")
    }


def main() -> int:
    parser = argparse.ArgumentParser(description="compare the cost of inspecting a node with another release's")
    parser.add_argument("--against", required=True, metavar="COMMIT", help="the other release")
    parser.add_argument("--nodes", type=int, default=3, help="control-plane nodes (default 3)")
    parser.add_argument("--repeat", type=int, default=3, help="rounds; the figures are medians (default 3)")
    arguments, console = parser.parse_args(), Console(stderr=True)
    if reason := why_no_kubernetes():
        console.print(f"error: {reason}", style="red", markup=False)
        return 1
    with (
        tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name,
        kubernetes_cluster(Path(name), arguments.nodes) as cluster,
    ):
        commits = {"other": arguments.against, "this": ""}
        users = {label: user_of(Path(name, label), cluster.nodes, commit) for label, commit in commits.items()}
        figures = {label: _compare(users, command, arguments.repeat) for label, command in _COMMANDS.items()}
    print(json.dumps({**figures, "nodes": arguments.nodes, "machine": describe_machine()}, indent=2))
    return 0


if __name__ == "__main__":
    sys.exit(main())

"""Measure a step from outside its node: its duration, and the memory and disk writes of its processes."""

import threading
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from types import TracebackType
from typing import Self

from holdfast.adapters.transports.steps import STEPS_DIR
from holdfast_emulator.machines.machine import Machine

SAMPLE_INTERVAL_S = 0.05


def newest_step(node: Machine, name: str) -> Path:
    """Return the directory of the newest step with this name (the third dot-separated part of its key)."""
    steps = [each for each in node.path(STEPS_DIR).iterdir() if each.name.split(".")[2:3] == [name]]
    return max(steps, key=lambda each: each.stat().st_ctime)


def step_seconds(step: Path) -> float:
    """Return the time from the script's arrival on the node until its result was written."""
    return (step / "code").stat().st_mtime - (step / "script").stat().st_mtime


class MemoryMonitor:
    """Records in `peaks` each step's highest total proportional set size, in bytes.

    Counts the processes in the step's session: its shells, its tools, and the etcdctl that the container runtime
    starts. etcd itself is excluded.
    """

    def __init__(self, nodes: Sequence[Machine]) -> None:
        self.peaks: dict[str, int] = {}
        self._nodes = nodes
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._stopped.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._stopped.wait(SAMPLE_INTERVAL_S):
            for node in self._nodes:
                self._sample(node)

    def _sample(self, node: Machine) -> None:
        steps = node.path(STEPS_DIR)
        if not steps.is_dir():
            return
        processes = _processes(node)
        for step in steps.iterdir():
            if (step / "process").exists() and not (step / "code").exists():
                session = (step / "process").read_text().split()[0]
                name = step.name.split(".")[2]
                self.peaks[name] = max(self.peaks.get(name, 0), _session_memory(processes, session))


def _session_memory(processes: Path, session: str) -> int:
    return sum(
        _pss_bytes(each) for each in processes.iterdir() if each.name.isdigit() and _is_in_session(each, session)
    )


def _is_in_session(process: Path, session: str) -> bool:
    try:
        return (process / "stat").read_text().rpartition(")")[2].split()[3] == session
    except OSError:  # the process has just exited
        return False


def _pss_bytes(process: Path) -> int:
    try:
        lines = (process / "smaps_rollup").read_text().splitlines()
    except OSError:
        return 0
    return sum(int(line.split()[1]) * 1024 for line in lines if line.startswith("Pss:"))


def written_bytes(node: Machine) -> int:
    """Return what the node's processes, except etcd, have written to disk. Linux adds a child's share to its parent."""
    total = 0
    for process in _processes(node).glob("[0-9]*"):
        with suppress(OSError):  # it has just exited
            if (process / "comm").read_text().strip() != "etcd":
                counters = dict(line.split(": ") for line in (process / "io").read_text().splitlines())
                total += int(counters["write_bytes"])
    return total


def _processes(node: Machine) -> Path:
    """Return the node's /proc, which uses the node's process ids."""
    return Path(f"/proc/{(node.folder / 'pid').read_text()}/root/proc")


def etcd_memory(node: Machine) -> int:
    """Return etcd's anonymous memory in bytes. The pages of its database are cache, which the kernel can drop."""
    pid = node.path("/run/containers/etcd").read_text().split()[0]
    fields = dict(line.split(":", 1) for line in (_processes(node) / pid / "status").read_text().splitlines())
    return int(fields["RssAnon"].split()[0]) * 1024

"""Detect when a control plane goes down and recovers, independently of the tool that restores it.

Polls every node twice a second over a persistent SSH connection.
"""

import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import IO, Self

from bench.problem import BenchError

# kubeadm's paths. A member is healthy if it serves a linearizable read.
_POLL_SCRIPT = """while :; do
    etcd=0 api=0
    curl -s -m 2 http://127.0.0.1:2381/health | grep -q '"health": *"true"' && etcd=1
    [ "$(curl -s -k -m 2 https://127.0.0.1:6443/readyz)" != ok ] || api=1
    echo "$etcd $api" || exit
    sleep 0.4
done
"""
_HEALTHY_TIMEOUT_S, _RECOVERY_TIMEOUT_S, _POLL_INTERVAL_S = 60, 900, 2


@dataclass(frozen=True)
class Sample:
    """A node's response and its arrival time."""

    at: float
    node: str
    etcd: bool
    api: bool


@dataclass(frozen=True)
class Recovery:
    """The times at which the first API server responded after the outage, and at which recovery was complete.

    `stopped` is when the first API server stopped responding.

    Recovery is complete once every member and API server has been seen down, and all are healthy and ready again.
    """

    first_api: float
    ready: float
    stopped: float = 0.0


def recovery(samples: Iterable[Sample], nodes: Sequence[str], since: float) -> Recovery | None:
    """Return None until recovery is complete."""
    latest: dict[str, Sample] = {}
    was_down: set[tuple[str, str]] = set()
    first_api = stopped = 0.0
    api_outage = False
    for sample in samples:
        if sample.at < since:
            continue
        latest[sample.node] = sample
        if not api_outage and all(each.api for each in latest.values()):
            stopped = 0.0  # a missed probe before the outage does not start it
        elif not stopped:
            stopped = sample.at
        was_down |= {(sample.node, name) for name, up in (("etcd", sample.etcd), ("api", sample.api)) if not up}
        api_outage |= len(latest) == len(nodes) and not any(each.api for each in latest.values())
        if api_outage and sample.api and not first_api:
            first_api = sample.at
        if len(was_down) == 2 * len(nodes) and all(each.etcd and each.api for each in latest.values()):
            return Recovery(first_api, sample.at, stopped)
    return None


def follow(stream: IO[str], on_line: Callable[[float, str], None]) -> threading.Thread:
    """Start a thread that calls `on_line` with each line's arrival time and text, until the stream ends."""

    def run() -> None:
        for line in stream:
            on_line(time.monotonic(), line.strip())

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread


class Probe:
    def __init__(self, ssh_config: Path, nodes: Sequence[str]) -> None:
        self._config, self._nodes = ssh_config, tuple(nodes)
        self._samples: list[Sample] = []
        self._processes: dict[str, subprocess.Popen[str]] = {}

    def __enter__(self) -> Self:
        for node in self._nodes:
            command = ["ssh", "-F", str(self._config), "-o", "ServerAliveInterval=15", node, "sh -s"]
            process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            self._processes[node] = process
            if process.stdin is None or process.stdout is None:
                raise BenchError("the ssh process has no pipes")
            process.stdin.write(_POLL_SCRIPT)
            process.stdin.close()
            follow(process.stdout, partial(self._record, node))
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for process in self._processes.values():
            process.terminate()
            process.wait(timeout=10)

    def wait_until_up(self) -> None:
        """Wait until every node is healthy. Raises BenchError on a timeout or a lost SSH connection."""
        deadline = time.monotonic() + _HEALTHY_TIMEOUT_S
        while time.monotonic() < deadline:
            self._require_connections()
            last = {sample.node: sample for sample in tuple(self._samples)}
            if len(last) == len(self._nodes) and all(sample.etcd and sample.api for sample in last.values()):
                return
            time.sleep(0.5)
        raise BenchError(
            "etcd (port 2381, /health) or the API server (port 6443, /readyz) was not healthy "
            f"within {_HEALTHY_TIMEOUT_S} s"
        )

    def wait_for_recovery(self, since: float, raise_if_failed: Callable[[], object]) -> Recovery:
        """Wait for recovery. `raise_if_failed` is called periodically and raises if the restore has failed."""
        while time.monotonic() < since + _RECOVERY_TIMEOUT_S:
            self._require_connections()
            if result := recovery(tuple(self._samples), self._nodes, since):
                return result
            raise_if_failed()
            time.sleep(_POLL_INTERVAL_S)
        raise BenchError(f"the control plane did not go down and recover within {_RECOVERY_TIMEOUT_S} s")

    def _record(self, node: str, at: float, line: str) -> None:
        etcd, _, api = line.partition(" ")
        self._samples.append(Sample(at, node, etcd == "1", api == "1"))

    def _require_connections(self) -> None:
        for node, process in self._processes.items():
            if process.poll() is not None:
                raise BenchError(f"the probe's SSH connection to {node} exited with code {process.returncode}")

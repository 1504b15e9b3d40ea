"""Run the same restore with Holdfast and with restore_by_hand.sh, timing each from its approval."""

import os
import subprocess
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Literal

from bench.problem import BenchError
from bench.restore_lab import Backup, Lab
from bench.restore_probe import follow
from builders.real_restore import Execution
from holdfast.models.restore import RestorePlan, StepRecord

# The cluster is running, or it is down and the approval comes after the preparation or as soon as it is requested.
Case = Literal["running", "prepared", "immediate"]
_SCRIPT = Path(__file__).with_name("restore_by_hand.sh")
_DEADLINE_S = 900


@dataclass(frozen=True)
class Timing:
    """Seconds from approval to the first API server response, to full recovery, and to the end of the final checks.

    `down_s` is the time from the first stopped API server to full recovery.

    Each step is timed from the end of the previous one, and steps are totalled by phase. `load` is the load average at
    the start. `old_data_dirs` lists the folders on the nodes that hold the old data.
    """

    first_api_s: float
    ready_s: float
    end_s: float
    load: float
    steps_s: dict[str, float]
    old_data_dirs: tuple[str, ...]
    phases_s: dict[str, float] = field(default_factory=dict)
    down_s: float = 0.0


def restore_with_holdfast(lab: Lab, backup: Backup, case: Case = "running", *, exact: bool = False) -> Timing:
    restoring = lab.restoring
    allowed = ["cluster_healthy"] if case == "running" else []
    execution = restoring.start(backup=backup.backup_id, mode="etcd", allow=allowed, exact=exact)
    _wait_for_approval_request(lab, execution)
    if case == "prepared":
        _wait_for_prepared_files(lab, execution)
    load, since = os.getloadavg()[0], time.monotonic()
    restoring.approve(execution.name)
    recovery = lab.probe.wait_for_recovery(since, lambda: lab.describe(execution.arn))
    ended = lab.wait_for_end(execution.arn)["stopDate"]
    status = restoring.status(execution.name)
    if status.plan is None or status.approval is None:
        raise BenchError(f"the run {execution.name} has no plan or no approval")
    if case != "running" and sum(bool(each.report.get("prepared")) for each in status.records) < len(
        restoring.cluster.nodes
    ):
        raise BenchError(f"the run {execution.name} did not use the prepared files on every node")
    # All clocks are this machine's: the embedded stack runs here.
    approved = status.approval.approved_at
    steps = step_durations(status.records, approved)
    return Timing(
        first_api_s=recovery.first_api - since,
        ready_s=recovery.ready - since,
        down_s=recovery.ready - recovery.stopped,
        end_s=(ended - approved).total_seconds(),
        load=load,
        steps_s=steps,
        old_data_dirs=tuple({each.values["keep"] for each in status.plan.step("swap").commands}),
        phases_s=phase_durations(status.plan, steps),
    )


def _wait_for_approval_request(lab: Lab, execution: Execution) -> None:
    deadline = time.monotonic() + _DEADLINE_S
    while time.monotonic() < deadline:
        lab.describe(execution.arn)
        record = lab.restoring.record(execution.name)
        if record and record.question:
            return
        time.sleep(0.5)
    raise BenchError(f"{execution.name} did not request approval within {_DEADLINE_S} s")


def _wait_for_prepared_files(lab: Lab, execution: Execution) -> None:
    cluster = lab.restoring.cluster
    sealed = f"/var/lib/etcd.holdfast-{execution.name}.prepared/snapshot.db-sealed"
    for node in cluster.nodes:
        cluster.ssh(
            node, f"timeout {_DEADLINE_S} sh -c 'until [ -s {sealed} ]; do sleep 1; done'\n", timeout_s=2 * _DEADLINE_S
        )


def step_durations(records: Sequence[StepRecord], approved: datetime) -> dict[str, float]:
    """Return each step's duration. A step ends when its last node finishes and, if required, the results agree."""
    ends: dict[str, float] = {}
    for record in records:
        if record.status == "done" and not record.undo:
            ends[record.step] = max(record.at.timestamp(), ends.get(record.step, 0.0))
    return _durations(approved.timestamp(), ends)


def _durations(start: float, ends: dict[str, float]) -> dict[str, float]:
    ordered = sorted(ends, key=ends.__getitem__)
    starts = [start, *(ends[name] for name in ordered)]
    return {name: ends[name] - began for name, began in zip(ordered, starts, strict=False)}


def phase_durations(plan: RestorePlan, steps: dict[str, float]) -> dict[str, float]:
    totals: dict[str, float] = {}
    for step in plan.steps:
        totals[step.phase] = totals.get(step.phase, 0.0) + steps.get(step.name, 0.0)
    return totals


def restore_with_script(lab: Lab, backup: Backup, name: str, *, is_down: bool = False) -> Timing:
    """Time the script. It connects before the approval, so this time is excluded, like Holdfast's planning."""
    environment = backup.environment | {"SSH_CONFIG": str(lab.restoring.cluster.ssh_config), "NAME": name}
    environment["DOWN"] = "yes" if is_down else ""
    command = ["sh", str(_SCRIPT), *lab.restoring.cluster.nodes]
    with subprocess.Popen(
        command, env=os.environ | environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        try:
            return _time_script(lab, process, name)
        finally:
            process.terminate()


def _time_script(lab: Lab, process: subprocess.Popen[str], name: str) -> Timing:
    if process.stdin is None or process.stdout is None:
        raise BenchError("the script's process has no pipes")
    if not process.stdout.readline().startswith("restore "):
        raise BenchError("restore_by_hand.sh exited before it asked for approval")
    ends: dict[str, float] = {}
    load, since = os.getloadavg()[0], time.monotonic()
    process.stdin.write("yes\n")
    process.stdin.close()
    reader = follow(process.stdout, lambda at, line: ends.update({line.removeprefix("done "): at}))
    recovery = lab.probe.wait_for_recovery(since, lambda: _raise_if_failed(process, name))
    process.wait(timeout=_DEADLINE_S)
    ended = time.monotonic()
    _raise_if_failed(process, name)
    reader.join(timeout=10)
    return Timing(
        first_api_s=recovery.first_api - since,
        ready_s=recovery.ready - since,
        down_s=recovery.ready - recovery.stopped,
        end_s=ended - since,
        load=load,
        steps_s=_durations(since, ends),
        old_data_dirs=(f"/var/lib/etcd.{name}",),
    )


def _raise_if_failed(process: subprocess.Popen[str], name: str) -> None:
    if process.poll() not in (None, 0):
        raise BenchError(
            f"restore_by_hand.sh exited with code {process.returncode}; the nodes have their manifests in "
            f"/etc/kubernetes/{name} and their data in /var/lib/etcd.{name}"
        )

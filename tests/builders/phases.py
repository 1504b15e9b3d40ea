"""Restore phases, run one poll at a time on in-memory nodes with scripted reports."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from builders.changes import NODES, RUN, begin, step
from builders.fake_nodes import nodes_spec
from builders.runs import NOON
from builders.services import MemoryServices, services_with
from doubles.memory_transports import MemoryTransport
from holdfast.common import node_scripts as node
from holdfast.distributions import REPORTS
from holdfast.models.approval import Approval
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore import ChangePhase, ChangeRun, PhaseState, RestorePlan
from holdfast.restore.execution.phase import advance
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.run_state import run_of, take_over

CLUSTER = "prod-1"
# Steps like those in builders/changes.py, plus one on which the nodes must agree.
STOP_API = step("stop-api", "Shutdown", "stop_pods", undo="put_pods_back")
STOP_ETCD = step("stop-etcd", "Shutdown", "stop_pods", undo="put_pods_back")
SWAP = step("swap", "Restore", "swap", no_return=True)
ETCD_READY = step("etcd-ready", "RestartCluster", "etcd_ready", agree=("one-leader",))
START_API = step("start-api", "RestartCluster", "start_api", one_by_one=True)
STEPS = (STOP_API, STOP_ETCD, SWAP, ETCD_READY, START_API)

type ReportFactory = Callable[[str], dict[str, Any]]


def failing(code: str = "restore_tool_failed") -> dict[str, Any]:
    """Return the report of a script that fails."""
    return {"code": code, "message": "the test says so"}


def ready(leader: str = "a1") -> dict[str, Any]:
    """Return the report of etcd_ready.sh for a healthy member."""
    report: dict[str, Any] = {"member_id": "a1", "cluster_id": "c1", "leader": leader, "version": "3.5.21", "voters": 3}
    return report | {"learners": 0, "revision": 77, "hash": 4711, "compact_revision": 0}


@dataclass
class ScriptedNodes:
    """Nodes whose scripts return canned reports.

    `reports` maps a script's name to a function that returns its report for a node. Whenever a script starts,
    (script, node) is appended to `ran` and passed to `on_start`.
    """

    reports: dict[str, ReportFactory] = field(default_factory=dict)
    ran: list[tuple[str, str]] = field(default_factory=list)
    on_start: Callable[[str, str], None] = lambda _script, _node: None

    def program(self, node_name: str, command: Command) -> CommandResult:
        name = next(each for each in REPORTS if node.restore_script(each) == command.script)
        self.ran.append((name, node_name))
        self.on_start(name, node_name)
        report = (self.reports.get(name) or _DEFAULT_REPORTS[name])(node_name)
        return CommandResult(1 if "code" in report else 0, json.dumps(report))


_DEFAULT_REPORTS: dict[str, ReportFactory] = {
    "stop_pods": lambda _node: {"stopped": ["etcd"]},
    "put_pods_back": lambda _node: {"back": ["etcd"], "down": []},
    "swap": lambda _node: {"kept": "/var/lib/etcd.holdfast-run/old"},
    "etcd_ready": lambda _node: ready(),
    "start_api": lambda _node: {"ready": True},
}


@dataclass
class PhaseScene:
    """An approved run of `plan` that has not started."""

    services: MemoryServices
    nodes: ScriptedNodes
    transport: MemoryTransport
    plan: RestorePlan

    @property
    def run(self) -> ChangeRun:
        return run_of(self.services.runs.get(CLUSTER, RUN))

    @property
    def journal(self) -> Journal:
        return Journal(self.services, self.run)

    def poll(self, phase: ChangePhase, previous: PhaseState | None = None, *, run_ahead: bool = False) -> PhaseState:
        """Poll a phase once, passing the previous poll's state through JSON."""
        state = previous or PhaseState(run=self.run, phase=phase, approval=approval_of(self.plan))
        self.services.clock.advance(timedelta(seconds=state.pending.wait_s if state.pending else 1))
        return advance(self.services, PhaseState.model_validate_json(state.model_dump_json()), run_ahead=run_ahead)

    def run_phase(self, phase: ChangePhase, previous: PhaseState | None = None) -> None:
        state = self.poll(phase, previous)
        while state.pending:
            state = self.poll(phase, state)

    def take_over(self, execution: str) -> None:
        """Take over the run as another execution's Started state does, after this execution's end was reported."""
        run = self.run.model_copy(update={"execution": execution})
        take_over(self.services, self.services.runs.get(CLUSTER, RUN), run)


def approval_of(plan: RestorePlan) -> Approval:
    return Approval(cluster=CLUSTER, digest=plan.digest, approved_by="a test", approved_at=NOON)


def phase_scene(plan: RestorePlan, services: MemoryServices | None = None, *, polls: int = 0) -> PhaseScene:
    """Return a scene. `polls` is the number of polls for which each script is still running."""
    services = services or services_with(nodes_spec())
    nodes = ScriptedNodes()
    transport = MemoryTransport(NODES, nodes.program, polls=polls)
    services.transport = transport
    begin(services, plan=plan)
    return PhaseScene(services, nodes, transport, plan)

"""Three in-memory kubeadm nodes whose etcd can change between a plan and its steps, for tests of the gate.

A run ends when it reaches its first irreversible script: its execution is stopped there.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from builders.fake_node_backups import CLUSTER, attach_transport, run
from builders.fake_node_restores import RestorableNodes
from builders.fake_nodes import ETCD, node_names, nodes_spec
from builders.frames import framed_output
from builders.restore_machine import ChangeMachine, Stopped, approve_plan
from builders.services import MemoryServices, services_with
from holdfast.catalogue.catalog import scan_objects
from holdfast.common import node_scripts as scripts
from holdfast.formats.node_output.sections import sections
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore import ChangeRequest, ChangeRun, RestorePlan
from holdfast.models.run import Outcome
from holdfast.restore.records.run_state import load_plan, run_of
from holdfast.runs.services import Services

ALL_NODES = frozenset(node_names(3))
_IRREVERSIBLE = ("swap", "remove_member")
_REPORTS: dict[str, dict[str, Any]] = {
    "fetch": {"bytes": 4_096},
    "forget_new": {"removed": True},
    "rebuild": {"members": ["a1", "a2", "a3"], "tool": "etcdutl", "owner": "0:0", "mode": "700"},
    "stop_pods": {"stopped": ["etcd"]},
    "put_pods_back": {"back": ["etcd"], "down": []},
}


@dataclass
class ChangingNodes(RestorableNodes):
    """`ran` lists the restore scripts that have started, each of which is passed to `on_script` first."""

    cluster_id: int = 0xC1
    revision: int = 50_000
    has_leader: bool = True
    ran: list[str] = field(default_factory=list)
    on_script: Callable[[str], None] = lambda _name: None
    rebuilt_from: dict[str, str] = field(default_factory=dict)  # the snapshot's hash, by node

    def program(self, node: str, command: Command) -> CommandResult:
        name = next(
            (each for each in (*_REPORTS, *_IRREVERSIBLE) if scripts.restore_script(each) == command.script), ""
        )
        if not name:
            is_facts = "certificates" in command.values
            if node in self.etcd_down and not is_facts and "tool_names" not in command.values:
                return framed_output(ETCD, {"problem": "container no running container is named etcd"})
            return super().program(node, command)
        self.on_script(name)
        self.ran.append(name)
        if name in _IRREVERSIBLE:
            raise Stopped
        if name == "rebuild":
            self.rebuilt_from[node] = command.values["sha256"]
        bumped = {"bumped": int(command.values["bump"] or 0)} if name == "rebuild" else {}
        return CommandResult(0, json.dumps(_REPORTS[name] | bumped))

    def _etcd(self, node: str) -> CommandResult:
        output = dict(sections(node, ETCD, super()._etcd(node)))
        (entry,) = json.loads(output["status out"])
        entry["Status"]["header"] |= {"cluster_id": self.cluster_id, "revision": self.revision}
        entry["Status"]["leader"] *= self.has_leader
        return framed_output(ETCD, output | {"status out": json.dumps([entry])})


@dataclass
class GatedCluster:
    services: MemoryServices
    nodes: ChangingNodes
    backup: str
    executions: int = 0

    def execute(self, before_approval: Callable[[], object] = lambda: None, **request: Any) -> Outcome:
        """Run a request (default: a restore of `backup`), and call `before_approval` while it waits."""

        def approve(services: Services, waiting: ChangeRun) -> None:
            before_approval()
            approve_plan(services, waiting)

        self.executions += 1
        fields = request or {"allow": ["cluster_healthy"]}
        if not fields.keys() & {"resume", "abort", "replace"}:
            fields = {"backup": self.backup} | fields
        machine = ChangeMachine(self.services, on_wait=lambda seconds: self.wait(seconds=seconds), approve=approve)
        return machine.execute(f"run-{self.executions}", ChangeRequest.model_validate({"cluster": CLUSTER} | fields))

    def wait(self, *, writes: int = 0, **duration: float) -> None:
        self.services.clock.advance(timedelta(**duration))
        self.nodes.revision += writes

    def plan_of(self, outcome: Outcome) -> RestorePlan:
        return load_plan(self.services, run_of(self.services.runs.get(CLUSTER, outcome.run_id)))

    @property
    def emergency_backups(self) -> list[str]:
        """The emergency backups, oldest first."""
        return sorted(each.backup_id for each in scan_objects(self.services.reader, CLUSTER) if each.emergency)


def gated_cluster() -> GatedCluster:
    services = services_with(nodes_spec())
    nodes = ChangingNodes(services)
    nodes.facts = {"tool_bumps": True}
    attach_transport(nodes)
    outcome = run(services)
    assert outcome.backup_id, outcome.error
    return GatedCluster(services, nodes, outcome.backup_id)

"""In-memory nodes that also respond to the checks before a restore. They do not restore anything."""

import json
from datetime import timedelta
from typing import Any

from builders.fake_node_backups import CLUSTER, attach_transport, run
from builders.fake_nodes import FakeNodes, nodes_spec
from builders.health_reports import PASSED_PROOFS
from builders.services import START, MemoryServices, services_with
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.restore.records.run_state import load_plan
from holdfast.restore.started import start

RUN_NAME = "nodes-restore"
_PODS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
# Enough for any test database: a restore needs three times its size.
_FREE_BYTES = 100 * 1024**3


class RestorableNodes(FakeNodes):
    """Every command fails on `unreachable` nodes. `facts` overrides facts on all nodes."""

    unreachable: frozenset[str] = frozenset()
    etcd_down: frozenset[str] = frozenset()
    facts: dict[str, Any] = {}  # noqa: RUF012 - replaced, never mutated
    health: dict[str, dict[str, Any]] = {}  # noqa: RUF012 - replaced; overrides each node's health report
    lost_facts: list[str] = []  # noqa: RUF012 - replaced; one node name per lost response

    def program(self, node: str, command: Command) -> CommandResult:
        if node in self.unreachable:
            return CommandResult(1, json.dumps({"code": "node_silent", "message": f"{node} says nothing"}))
        if "encryption_config" in command.values and "certificates" in command.values:
            if node in self.lost_facts:
                self.lost_facts.remove(node)
                return CommandResult(0, "")
            return CommandResult(0, json.dumps({"health": self._health(node)} | self._facts()))
        if node in self.etcd_down and "tool_names" not in command.values:
            return CommandResult(1, json.dumps({"code": "node_silent", "message": f"etcd on {node} says nothing"}))
        return super().program(node, command)

    def stopped_members(self) -> frozenset[str]:
        return self.etcd_down | self.unreachable

    def _health(self, node: str) -> dict[str, Any]:
        api = "unready" if node in self.etcd_down else "up"
        return {"service": "up", "runtime": "up", "api": api, "proofs": PASSED_PROOFS} | self.health.get(node, {})

    def _facts(self) -> dict[str, Any]:
        return {
            "pods": [{"container": name, "path": f"/etc/kubernetes/manifests/{name}.yaml"} for name in _PODS],
            "data_exists": True,
            "data_free": _FREE_BYTES,
            "etcd_tool": "3.4.23",
            "tool_bumps": False,
            "kubelet": True,
            "tools": ["curl", "zstd", "sha256sum", "tar", "timeout", "setsid", "crictl", "ctr"],
            "certificates": [],
            "encryption_keys": [],
            "unfinished": [],
        } | self.facts


def restorable_cluster() -> tuple[MemoryServices, RestorableNodes, str]:
    """Return the services, three nodes, and the id of their verified backup."""
    services = services_with(nodes_spec())
    nodes = RestorableNodes(services)
    attach_transport(nodes)
    outcome = run(services)
    assert outcome.backup_id, outcome.error
    return services, nodes, outcome.backup_id


def run_started_state(services: MemoryServices, **request: object) -> RestorePlan:
    """Run the Started state of the run RUN_NAME for a request, and return its plan."""
    change_request = ChangeRequest.model_validate({"cluster": CLUSTER, **request})
    state = start(services, change_request, RUN_NAME, START, None)
    while state.poll:
        services.clock.advance(timedelta(seconds=state.poll.wait_s))
        state = start(services, change_request, RUN_NAME, START, state.poll)
    return load_plan(services, state.run)

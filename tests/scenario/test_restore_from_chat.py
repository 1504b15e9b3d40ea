"""A cluster that lost etcd is restored from chat: signed command, plan, second approver and every step."""

import json
from collections.abc import Iterator
from typing import Any

from builders.chat_site import ANNA, BEN, ChatSite, chat_site
from builders.fake_node_backups import attach_transport
from builders.fake_node_backups import run as run_backup
from builders.fake_node_restores import RestorableNodes
from builders.fake_nodes import CLUSTER_ID, nodes_spec
from builders.messages import mentions
from builders.services import services_with
from holdfast.common import node_scripts as node
from holdfast.models.approval import Approval
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore import CHANGE_PHASES, ChangeRequest, ChangeRun, PhaseState, RestorePlan
from holdfast.restore import started
from holdfast.restore.approvals import approval
from holdfast.restore.execution import phase
from holdfast.restore.outcomes import outcome
from holdfast.restore.records.run_state import load_plan

CLUSTER, TOKEN = "prod-1", "a-task-token"
# What the restore scripts report on healthy nodes.
REPORTS: dict[str, dict[str, Any]] = {
    "stop_pods": {"stopped": ["etcd"]},
    "start_pods": {"started": ["etcd"]},
    "fetch": {"bytes": 4_096},
    "forget_new": {"removed": True},
    "rebuild": {"members": ["a1", "a2", "a3"], "tool": "etcdutl", "owner": "0:0", "mode": "700"},
    "swap": {"kept": "/var/lib/etcd.holdfast-run/old"},
    "etcd_ready": {
        "cluster_id": f"{CLUSTER_ID:x}",
        "leader": "a1",
        "version": "3.4.23",
        "voters": 3,
        "learners": 0,
        "alike": 3,
    },
    "count_keys": {},
    "start_api": {"ready": True},
    "restart_kubelet": {"active": True},
    "node_ready": {"ready": True, "renewed": True},
    "write_watch": {"wrote": True, "seen": True},
}


class RestoredNodes(RestorableNodes):
    """Nodes that execute the plan and then respond like members restored from the backup."""

    plan: RestorePlan

    def program(self, node_name: str, command: Command) -> CommandResult:
        name = next((each for each in REPORTS if node.restore_script(each) == command.script), None)
        if name is None:
            return super().program(node_name, command)
        report, values = dict(REPORTS[name]), command.values
        if name == "rebuild":
            report["bumped"] = int(values.get("bump") or 0)
        elif name == "etcd_ready":
            self.etcd_down, expected = frozenset(), self.plan.expected_hash
            report |= {"member_id": "a1", "revision": self.plan.revision, "at": int(values.get("at") or 0)}
            report |= {
                "hash": expected.hash if expected else 1,
                "compact_revision": expected.compact_revision if expected else 0,
            }
        elif name == "count_keys":
            counts = dict(self.plan.counts)
            report = {"other": counts.pop("other keys", 0), "resources": counts}
        return CommandResult(0, json.dumps(report))


def plan_restore(site: ChatSite, nodes: RestoredNodes, run_id: str, request: ChangeRequest) -> ChangeRun:
    """Run the Started and Approval states."""
    services = site.services
    state = started.start(services, request, run_id, services.clock.now, None)
    while state.poll:
        site.pass_time(state.poll.wait_s)
        state = started.start(services, request, run_id, services.clock.now, state.poll)
    nodes.plan = load_plan(services, state.run)
    services.restore_executions.wait_for(TOKEN)
    approval.request_approval(services, state.run, TOKEN)
    return state.run


def execute_restore(site: ChatSite, run: ChangeRun) -> Iterator[None]:
    """Run the states after the approval, yielding after each poll."""
    services = site.services
    granted = Approval.model_validate_json(services.restore_executions.answers[TOKEN])
    for name in CHANGE_PHASES:
        work = phase.advance(services, PhaseState(run=run, phase=name, approval=granted))
        while work.pending:
            yield
            work = phase.advance(services, work)
        yield
    outcome.finish(services, run)
    services.restore_executions.finish(run.run_id)


def test_two_people_restore_a_cluster_from_their_phones() -> None:
    services = services_with(nodes_spec())
    nodes = RestoredNodes(services)
    attach_transport(nodes)
    backup = run_backup(services).backup_id
    nodes.etcd_down = frozenset({"n1", "n2", "n3"})
    services.notifier.outcomes.clear()
    with chat_site(services) as site:
        assert site.type_command(ANNA, "Restore prod-1 latest") == ""
        assert all(fact in site.message["text"] for fact in ("anna", "restore of prod-1", "2026-11-20 15:43 UTC"))
        ((run_id, payload),) = services.restore_executions.payloads.items()
        request = ChangeRequest.model_validate_json(payload)
        assert (request.backup, request.requested_by) == (backup, "slack:T0HOME/U0ANNA")

        run = plan_restore(site, nodes, run_id, request)
        site.deliver_outcomes()
        assert "Nothing has been changed yet." in site.message["text"]
        assert "access_denied" in site.approve(ANNA, "prod-1")
        work = execute_restore(site, run)
        site.on_sleep = lambda _: next(work, None)
        assert site.approve(BEN, "Prod-1") == ""

        site.deliver_outcomes()
        texts = [each["text"] for each in site.slack.history]
        assert any("steps are done" in text for text in texts)
        assert mentions(texts[-1], "restore", "prod-1", "succeeded", "were checked")
        assert len(site.slack.messages) == 1
        assert site.slack.mentions == []
    assert services.leases.holder(CLUSTER) is None
    assert [(each.what, each.person) for each in services.runs.decisions(CLUSTER, run_id)] == [
        ("start", "anna"),
        ("approve", "ben"),
    ]
    assert services.runs.get(CLUSTER, run_id).status == "succeeded"

"""The sample events of a restore, run against node doubles: every function does what the sample's name says."""

import json
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any, cast

import pytest

from builders.fake_node_backups import attach_transport, with_advancing_clock
from builders.fake_node_restores import RestorableNodes
from builders.fake_nodes import nodes_spec
from builders.machine import BackupMachine
from builders.services import MemoryServices, services_with
from holdfast.common import node_scripts as node
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore import ChangeRun, ChangeState, PhaseState
from holdfast.models.run import Outcome
from holdfast.restore.records.journal import ALL_NODES, Journal
from holdfast.restore.records.run_state import load_plan
from holdfast.runs.services import Services
from holdfast.runtime.handler import RunEnded
from template.handlers import REACHING, USES, Watched, invoke, sample

CLUSTER = "lab-a"
TAKEN = datetime(2026, 11, 20, 15, 0, tzinfo=UTC)
BEGUN = datetime(2026, 11, 20, 16, 0, 5, tzinfo=UTC)
RUN = ChangeRun.model_validate(sample("restore_approval-console")["run"])
PODS = {
    node.restore_script("fetch"): {"bytes": 4096},
    node.restore_script("rebuild"): {
        "members": ["a1", "b2", "c3"],
        "tool": "etcdutl 3.4.23",
        "bumped": 0,
        "owner": "0:0",
        "mode": "700",
    },
    node.restore_script("forget_new"): {"removed": True},
    node.restore_script("stop_pods"): {"stopped": ["kube-apiserver"]},
    node.restore_script("put_pods_back"): {"back": ["kube-apiserver"]},
}


class NodesWithPods(RestorableNodes):
    """Nodes that also run the steps of Shutdown, and roll them back."""

    def program(self, where: str, command: Command) -> CommandResult:
        if command.script in PODS:
            return CommandResult(0, json.dumps(PODS[command.script]))
        return super().program(where, command)


@dataclass
class Site:
    """The cluster lab-a, which has lost quorum and has the samples' verified backup.

    `used` records the services that each function used.
    """

    services: MemoryServices
    nodes: NodesWithPods
    used: dict[str, set[str]] = field(default_factory=dict)

    def call(self, name: str, event: dict[str, Any]) -> Any:
        watch = Watched(cast("Services", self.services))
        try:
            return invoke(name, event, cast("Services", watch))
        finally:
            self.used.setdefault(name, set()).update(watch.used - REACHING)

    def started(self, case: str = "console") -> ChangeState:
        """Call Started until it stops waiting, as the state machine does."""
        event = sample(f"restore_started-{case}")
        while True:
            state: ChangeState = self.call("restore_started", event)
            if state.poll is None:
                return state
            event["look"] = state.poll.model_dump(mode="json")
            self.services.clock.advance(timedelta(seconds=state.poll.wait_s))

    def request_approval(self) -> None:
        self.started()
        self.call("restore_approval", sample("restore_approval-console"))

    def phase(self, case: str) -> PhaseState:
        """Run a phase to its end, filling in the digest of the plan that was just made."""
        event = sample(f"restore_phase-{case}")
        if event["work"]["approval"]:
            event["work"]["approval"]["digest"] = load_plan(self.services, RUN).digest
        while True:
            work: PhaseState = self.call("restore_phase", event)
            if work.pending is None:
                return work
            event = {"work": work.model_dump(mode="json")}
            self.services.clock.advance(timedelta(seconds=work.pending.wait_s))

    def shut_down(self) -> None:
        self.request_approval()
        self.phase("shutdown")

    def ended(self, case: str) -> Outcome:
        with pytest.raises(RunEnded):
            self.call("restore_ended", sample(f"restore_ended-{case}"))
        return self.services.notifier.outcomes[-1]

    def lease_is_free(self) -> bool:
        return self.services.leases.holder(CLUSTER) is None


@pytest.fixture
def site() -> Site:
    # Over SSH, Shutdown would run ahead past the point of no return.
    hosts = [{"name": f"n{number}", "instance": f"i-{number:017}"} for number in (1, 2, 3)]
    services = services_with(nodes_spec(CLUSTER, transport={"kind": "ssm", "nodes": hosts}))
    services.clock.now = TAKEN
    nodes = NodesWithPods(services)
    attach_transport(nodes)
    outcome = with_advancing_clock(BackupMachine(services)).execute(CLUSTER, TAKEN)
    assert outcome.backup_id == sample("console-restore")["backup"], outcome.error
    services.notifier.outcomes.clear()
    services.clock.now = BEGUN
    nodes.etcd_down = frozenset({"n2", "n3"})
    return Site(services, nodes)


@pytest.mark.parametrize("kind", ["restore", "replace", "resume", "abort"])
def test_console_input_matches_the_input_of_the_first_state(kind: str) -> None:
    case = "console" if kind == "restore" else kind
    assert sample(f"restore_started-{case}")["execution"]["Input"] == sample(f"console-{kind}")


def test_a_restore_needs_three_fields() -> None:
    assert set(sample("console-restore")) == {"cluster", "backup", "mode"}


def test_started_checks_backs_up_plans_and_releases_the_lease(site: Site) -> None:
    state = site.started()
    plan = load_plan(site.services, RUN)
    assert (state.run, state.approved, state.abort) == (RUN, False, False)
    assert plan.emergency is not None
    assert site.lease_is_free()


def test_started_keeps_waiting_while_nodes_are_busy(site: Site) -> None:
    state = site.call("restore_started", sample("restore_started-waiting"))
    assert state.poll is not None


def test_input_that_is_not_an_object_is_rejected(site: Site) -> None:
    with pytest.raises(HoldfastError, match="input_invalid") as raised:
        site.call("restore_started", sample("restore_started-console-text"))
    assert "console-restore.json" in raised.value.hint


def test_replacement_is_refused_without_quorum(site: Site) -> None:
    with pytest.raises(HoldfastError) as raised:
        site.started("replace")
    assert isinstance(raised.value, RefusedError)


def test_approval_token_is_stored_but_not_published(site: Site) -> None:
    site.request_approval()
    event, record = sample("restore_approval-console"), site.services.runs.get(CLUSTER, RUN.run_id)
    assert record.question is not None
    assert record.question.token == event["token"]
    (reported,) = site.services.notifier.outcomes
    assert (reported.status, reported.phase) == ("running", "Approval")
    assert event["token"] not in reported.model_dump_json()


def test_a_phase_runs_its_steps_on_every_node(site: Site) -> None:
    site.shut_down()
    done = {(mark.step, mark.node) for mark in _journal(site).marks if mark.status == "done"}
    steps = ("fetch", "rebuild", "stop-api", "stop-etcd")
    assert done == {(step, where) for step in steps for where in ("n1", "n2", "n3")} | {("rebuild", ALL_NODES)}
    assert site.services.runs.get(CLUSTER, RUN.run_id).question is None


def test_phase_continues_its_pending_step(site: Site) -> None:
    site.request_approval()
    assert site.phase("waiting").pending is None


def test_rollback_undoes_the_steps_in_reverse_order(site: Site) -> None:
    site.shut_down()
    site.phase("rollback")
    undone = [record.step for record in _journal(site).records() if record.undo and record.status == "done"]
    assert undone == ["stop-etcd"] * 3 + ["stop-api"] * 3 + ["rebuild"] * 3 + ["fetch"] * 3


def test_the_report_ends_the_run(site: Site) -> None:
    site.shut_down()
    outcome = site.call("restore_report", sample("restore_report-console"))
    assert (outcome.status, outcome.job) == ("succeeded", "restore")
    assert site.services.notifier.outcomes[-1] == outcome
    assert site.lease_is_free()


@pytest.mark.parametrize(
    ("case", "code", "phase"),
    [
        ("declined", "approval_declined", "Approval"),
        ("approval-timeout", "approval_timeout", "Approval"),
    ],
)
def test_unapproved_run_needs_no_rollback(site: Site, case: str, code: str, phase: str) -> None:
    site.request_approval()
    failure = site.call("restore_failed", sample(f"restore_failed-{case}"))
    assert (failure.error.code, failure.phase, failure.goes_back) == (code, phase, False)


def test_refused_run_needs_no_rollback(site: Site) -> None:
    failure = site.call("restore_failed", sample("restore_failed-not-started"))
    assert (failure.error.code, failure.phase, failure.goes_back) == ("cluster_healthy", "Started", False)


@pytest.mark.parametrize(("case", "code"), [("step", "pod_still_runs"), ("phase-timeout", "run_timeout")])
def test_failure_before_the_point_of_no_return_is_rolled_back(site: Site, case: str, code: str) -> None:
    site.shut_down()
    failure = site.call("restore_failed", sample(f"restore_failed-{case}"))
    assert (failure.error.code, failure.phase, failure.goes_back) == (code, "Shutdown", True)
    assert "backup" not in failure.error.hint


@pytest.mark.parametrize(
    ("case", "status", "code", "hint"),
    [
        ("not-started", "refused", "cluster_healthy", "Nothing was changed."),
        ("declined", "refused", "approval_declined", "Nothing was changed."),
    ],
)
def test_run_that_changed_nothing_reports_that(site: Site, case: str, status: str, code: str, hint: str) -> None:
    if case == "declined":
        site.request_approval()
    outcome = site.ended(case)
    assert outcome.error is not None
    assert (outcome.status, outcome.error.code) == (status, code)
    assert hint in outcome.error.hint
    assert site.lease_is_free()


def test_rolled_back_run_reports_that(site: Site) -> None:
    site.shut_down()
    site.phase("rollback")
    outcome = site.ended("taken-back")
    assert outcome.error is not None
    assert "the cluster is as it was" in outcome.error.hint
    assert outcome.warnings == ()


def test_failed_rollback_reports_what_is_left(site: Site) -> None:
    site.shut_down()
    outcome = site.ended("half-taken-back")
    assert outcome.error is not None
    assert f"holdfast restore abort {RUN.run_id}" in outcome.error.hint
    assert "node_unreachable" in outcome.warnings[0]


def test_redrive_continues_if_nothing_was_rolled_back(site: Site) -> None:
    site.shut_down()
    state = site.call("restore_ended", sample("restore_ended-redriven"))
    assert (state.run, state.approved) == (RUN, True)
    assert site.services.runs.get(CLUSTER, RUN.run_id).outcome is None


def test_redrive_is_refused_after_a_rollback(site: Site) -> None:
    site.shut_down()
    site.phase("rollback")
    with pytest.raises(RefusedError, match="run_taken_back"):
        site.call("restore_ended", sample("restore_ended-redriven"))


@pytest.mark.parametrize(("case", "code"), [("aborted", "run_aborted"), ("timed-out", "run_timeout")])
def test_stopped_execution_is_reported_and_not_rolled_back(site: Site, case: str, code: str) -> None:
    site.shut_down()
    outcome = site.call("restore_stopped", sample(f"restore_stopped-{case}"))
    assert (outcome.status, outcome.error.code) == ("failed", code)
    assert f"holdfast restore resume {RUN.run_id}" in outcome.error.hint
    assert not _journal(site).rollback_started
    assert site.lease_is_free()


def test_outcome_is_not_reported_twice(site: Site) -> None:
    site.request_approval()
    reported = site.ended("declined")
    assert site.call("restore_stopped", sample("restore_stopped-failed")) == reported
    assert site.services.notifier.outcomes.count(reported) == 1


def test_a_resumed_run_needs_no_second_approval(site: Site) -> None:
    site.shut_down()
    site.call("restore_stopped", sample("restore_stopped-aborted"))
    state = site.started("resume")
    assert (state.approved, state.run.run_id) == (True, RUN.run_id)
    assert state.run.execution == sample("restore_started-resume")["execution"]["Name"]


def test_late_stop_event_does_not_affect_the_resumed_execution(site: Site) -> None:
    site.shut_down()
    site.call("restore_stopped", sample("restore_stopped-aborted"))
    state = site.started("resume")
    assert site.call("restore_stopped", sample("restore_stopped-aborted")) is None
    assert site.services.runs.get(CLUSTER, RUN.run_id).outcome is None
    assert site.services.leases.holder(CLUSTER) == state.run.run_id


def test_phase_of_a_stopped_execution_cannot_interfere_with_its_successor(site: Site) -> None:
    """Step Functions stops nested executions on a best-effort basis, and the embedded stack never stops them."""
    site.shut_down()
    site.call("restore_stopped", sample("restore_stopped-aborted"))
    with pytest.raises(RefusedError, match="lease_lost"):
        site.phase("shutdown")
    site.started("abort")
    with pytest.raises(RefusedError, match="lease_lost"):
        site.phase("shutdown")


def test_aborted_run_is_rolled_back(site: Site) -> None:
    site.shut_down()
    site.call("restore_stopped", sample("restore_stopped-aborted"))
    assert site.started("abort").abort is True


def test_each_function_uses_exactly_the_listed_services(site: Site) -> None:
    """The tests of environments and roles rely on this list.

    SOMETIMES lists the exceptions: only some restores download bundles, or are followed by a backup.
    """
    site.shut_down()
    site.call("restore_failed", sample("restore_failed-step"))
    site.ended("declined")
    site.call("restore_ended", sample("restore_ended-redriven"))
    site.call("restore_stopped", sample("restore_stopped-timed-out"))
    resumed = site.started("resume")
    site.call("restore_report", {"run": resumed.run.model_dump(mode="json")})
    assert site.used == {name: USES[name] - SOMETIMES.get(name, set()) for name in USES if name.startswith("restore")}


SOMETIMES = {
    "restore_phase": {"secrets_grants", "signing"},
    "restore_started": {"executions"},
}


def _journal(site: Site) -> Journal:
    return Journal(site.services, RUN)

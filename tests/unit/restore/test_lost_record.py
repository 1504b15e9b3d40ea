"""A restore whose record is lost is resumed or aborted from the bucket, and only with a new approval."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta

import pytest

from builders.changes import RUN, record_step, restore_plan
from builders.command_line import CliResult, holdfast
from builders.fake_node_restores import RUN_NAME, restorable_cluster, run_started_state
from builders.phases import CLUSTER, STEPS, PhaseScene, phase_scene
from builders.restore_machine import ChangeMachine, approve_plan
from doubles.memory_signing import MemorySigningKey
from doubles.memory_state import MemoryClusters, MemoryLeases, MemoryRuns
from holdfast.adapters.signing.base import Signing
from holdfast.common.naming import run_key
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.restore import ChangePhase, ChangeRequest, ChangeRun, ChangeState, ExecutionContext, PhaseState
from holdfast.models.run import Outcome, StatusChangeEvent
from holdfast.restore import started
from holdfast.restore.approvals.approval import decline, request_approval
from holdfast.restore.commands import abort_change
from holdfast.restore.execution.phase import advance
from holdfast.restore.outcomes import outcome
from holdfast.restore.records.plan_signature import plan_signature, sign_plan
from holdfast.runs.services import Services

PLAN_KEY = run_key(CLUSTER, RUN, "plan.json")


@dataclass
class Interrupted:
    """A run whose record was lost after some of its phases."""

    scene: PhaseScene
    old_run: ChangeRun
    executions: int = 1

    @property
    def scripts(self) -> list[str]:
        """The scripts that ran on n1 since the loss."""
        return [name for name, node in self.scene.nodes.ran if node == "n1"]

    def execute(
        self, action: str, approve: Callable[[Services, ChangeRun], None] = approve_plan, **fields: bool
    ) -> Outcome:
        services = self.scene.services
        self.executions += 1
        machine = ChangeMachine(
            services, on_wait=lambda seconds: services.clock.advance(timedelta(seconds=seconds)), approve=approve
        )
        request = ChangeRequest.model_validate({"cluster": CLUSTER, action: RUN, **fields})
        return machine.execute(f"{RUN}-{self.executions}", request)

    def command(self, *arguments: str) -> CliResult:
        """Run `holdfast restore`. While it waits, its new execution runs up to the Approval state."""
        return holdfast("restore", *arguments, RUN, services=self.scene.services, while_waiting=[self.start_execution])

    def start_execution(self) -> None:
        services = self.scene.services
        name, payload = list(services.restore_executions.payloads.items())[-1]
        request = ChangeRequest.model_validate_json(payload)
        try:
            state = started.start(services, request, name, services.clock(), None)
        except RefusedError:
            ChangeMachine(services, on_wait=time.sleep).execute(name, request)
            services.restore_executions.finish(name, error="refused")
            return
        services.restore_executions.wait_for(name)
        request_approval(services, state.run, name)


def interrupted(*phases: ChangePhase, signed: bool = True, running: bool = False) -> Interrupted:
    scene = phase_scene(restore_plan(steps=STEPS))
    services, run = scene.services, scene.run
    if signed:
        sign_plan(services, CLUSTER, RUN, services.reader.read(PLAN_KEY))
    for phase in phases:
        scene.run_phase(phase)
    services.runs, services.leases = MemoryRuns(), MemoryLeases()
    if not running:
        services.restore_executions.finish(RUN, error="run_record_lost")
    scene.nodes.ran.clear()
    return Interrupted(scene, run)


def code_of(result: Outcome) -> str:
    return result.error.code if result.error else ""


def say_no(services: Services, run: ChangeRun) -> None:
    decline(services, run.cluster_id, run.run_id, declined_by="a test")


def test_the_started_state_signs_its_plan_if_it_has_a_key() -> None:
    for usable in (True, False):
        services, _, backup = restorable_cluster()
        key = services.signing.key
        assert isinstance(key, MemorySigningKey)
        if not usable:
            services.signing = Signing(trusted=(key.public_key(),))
        plan = run_started_state(services, backup=backup, allow=["cluster_healthy"])
        body = services.reader.read(run_key(plan.cluster_id, RUN_NAME, "plan.json"))
        state = plan_signature(services.reader, services.signing, plan.cluster_id, RUN_NAME, body)
        assert state == ("valid" if usable else "missing")


def test_the_running_execution_reports_the_loss_and_status_shows_the_run() -> None:
    lost = interrupted("Shutdown")
    services = lost.scene.services
    spec, services.clusters = services.clusters.get(CLUSTER), MemoryClusters()
    execution = ExecutionContext.model_validate({"Name": RUN, "StartTime": services.clock()})
    machine = ChangeMachine(services, on_wait=time.sleep)
    result = machine.resume(execution, ChangeState(run=lost.old_run, approved=True))
    assert result.error
    assert (result.error.code, lost.scripts) == ("run_record_lost", [])
    assert "holdfast recover" in result.error.hint
    assert code_of(lost.execute("resume")) == "cluster_unknown"
    services.clusters.put(spec, replace=False)
    assert "change_unfinished" in holdfast("status", services=services).stdout
    assert lost.execute("resume").status == "succeeded"


@pytest.mark.parametrize(
    ("phases", "remaining"),
    [(("Shutdown",), ["swap", "etcd_ready", "start_api"]), (("Shutdown", "Restore"), ["etcd_ready", "start_api"])],
)
def test_a_resumed_run_continues_after_its_last_step(phases: tuple[ChangePhase, ...], remaining: list[str]) -> None:
    lost = interrupted(*phases)
    assert (lost.execute("resume").status, lost.scripts) == ("succeeded", remaining)


def test_a_run_that_had_succeeded_is_not_reported_as_a_new_restore() -> None:
    lost = interrupted("Shutdown")
    lost.execute("resume")
    lost.scene.services.runs = MemoryRuns()
    assert code_of(lost.execute("resume")) == "nothing_to_resume"


def test_the_journal_cannot_set_other_variables_than_those_of_a_round() -> None:
    scene = phase_scene(restore_plan(steps=STEPS))
    record_step(scene.services, "csrs", ("n1",), "again", next={"after": "csr-a", "PATH": "/srv", "named": "n9"})
    assert scene.journal.next_values("csrs", "n1") == {"after": "csr-a"}


def test_an_aborted_run_is_rolled_back() -> None:
    lost = interrupted("Shutdown")
    result = lost.execute("abort")
    assert (code_of(result), lost.scripts) == ("run_aborted", ["put_pods_back"] * 2)
    assert result.error
    assert "the cluster is as it was" in result.error.hint


def test_an_abort_is_refused_after_the_point_of_no_return() -> None:
    lost = interrupted("Shutdown", "Restore")
    assert (code_of(lost.execute("abort")), lost.scripts) == ("past_no_return", [])


@pytest.mark.parametrize("first", ["resume", "abort"])
@pytest.mark.parametrize("second", ["resume", "abort"])
def test_no_script_runs_without_a_new_approval(first: str, second: str) -> None:
    lost = interrupted("Shutdown")
    assert [code_of(lost.execute(action, say_no)) for action in (first, second)] == ["approval_declined"] * 2
    assert lost.scripts == []


def test_a_rollback_phase_refuses_to_run_without_a_new_approval() -> None:
    lost = interrupted("Shutdown")
    lost.command("abort")
    with pytest.raises(PermanentError, match="approval_missing"):
        advance(lost.scene.services, PhaseState(run=lost.scene.run, phase="Rollback"))


def test_an_approval_to_abort_does_not_cover_a_resume() -> None:
    lost = interrupted("Shutdown")
    lost.command("abort")
    with pytest.raises(PermanentError, match="run_aborted"):
        lost.scene.poll("Shutdown")
    outcome.stop_unreported(lost.scene.services, lost.scene.run, None)
    lost.executions += 1
    assert (code_of(lost.execute("resume", say_no)), lost.scripts) == ("approval_declined", [])


@pytest.mark.parametrize("action", ["resume", "abort"])
def test_a_modified_plan_is_refused_with_no_override(action: str) -> None:
    lost = interrupted("Shutdown")
    bucket = lost.scene.services.bucket
    bucket.put(PLAN_KEY, bucket.read(PLAN_KEY).replace(b"/var/lib/etcd", b"/etc"))
    assert (code_of(lost.execute(action, unsigned_plan=True)), lost.scripts) == ("plan_changed", [])


def test_the_signed_plan_of_another_run_is_refused() -> None:
    lost = interrupted("Shutdown")
    other = restore_plan(steps=STEPS, run_id="another").model_dump_json().encode()
    lost.scene.services.bucket.put(PLAN_KEY, other)
    sign_plan(lost.scene.services, CLUSTER, RUN, other)
    assert code_of(lost.execute("resume")) == "plan_changed"


def test_a_former_key_vouches_for_a_plan_only_if_it_is_trusted() -> None:
    lost = interrupted("Shutdown")
    services = lost.scene.services
    former = services.signing.key
    assert former
    services.signing = Signing(MemorySigningKey())
    assert code_of(lost.execute("resume")) == "plan_changed"
    services.signing = Signing(MemorySigningKey(), trusted=(former.public_key(),))
    assert lost.execute("resume").status == "succeeded"


def test_an_unsigned_plan_needs_an_override_and_the_approver_sees_its_arguments() -> None:
    lost = interrupted("Shutdown", signed=False)
    refused = lost.command("resume")
    assert (refused.code, "plan_unsigned" in refused.stderr) == (3, True)
    assert f"holdfast restore approve {RUN}" in lost.command("resume", "--unsigned-plan").stdout
    approved = lost.command("approve", "--confirm", CLUSTER)
    assert (approved.code, "no signature" in approved.stderr, "/var/lib/etcd" in approved.stdout) == (0, True, True)


def test_the_commands_explain_the_loss_and_what_an_approval_does() -> None:
    lost = interrupted("Shutdown")
    assert "run_record_lost" in lost.command("status").stderr
    assert lost.command("abort", "-o", "json").value["aborted"]["needs_approval"] is True
    assert "approving rolls back" in lost.command("status").stdout
    assert "approving rolls back" in lost.scene.services.notifier.outcomes[-1].warnings[1]


def test_aborting_a_run_that_awaits_approval_to_resume_starts_a_rollback() -> None:
    lost = interrupted("Shutdown")
    services = lost.scene.services
    lost.command("resume")

    def declined(_: float) -> None:
        outcome.stop_unreported(services, lost.scene.run, None)

    assert abort_change(services, CLUSTER, RUN, aborted_by="ops", sleep=declined)


@pytest.mark.parametrize("phases", [(), ("Shutdown",)])
def test_an_abort_stops_the_execution_that_outlived_its_record(phases: tuple[ChangePhase, ...]) -> None:
    lost = interrupted(*phases, running=True)
    services = lost.scene.services
    detail = {"name": RUN, "status": "ABORTED", "startDate": services.clock()}
    request = ChangeRequest(cluster=CLUSTER, backup=lost.old_run.backup_id).model_dump_json()
    event = StatusChangeEvent.model_validate({"detail": detail | {"input": request}})
    waits = [lambda: outcome.stop(services, event), lost.start_execution]
    result = holdfast("restore", "abort", RUN, services=services, while_waiting=waits)
    assert services.restore_executions.view(RUN).status == "ABORTED"
    stopped = services.notifier.outcomes[0].error
    assert stopped
    assert ("nothing was changed" in result.stdout, "Nothing was changed" in stopped.hint) == (not phases,) * 2


def test_the_status_of_a_run_that_succeeded_before_the_loss_offers_no_resume() -> None:
    lost = interrupted("Shutdown")
    assert lost.execute("resume").status == "succeeded"
    lost.scene.services.runs = MemoryRuns()

    message = lost.command("status").stderr

    assert "it succeeded" in message
    assert "resume" not in message

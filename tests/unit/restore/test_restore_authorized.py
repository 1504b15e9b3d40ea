"""Restores on behalf of a caller: permissions, recorded decisions, four eyes across identities, and break-glass."""

from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest

from builders.changes import RUN, TOKEN, begin, restore_plan, wait_for_approval
from builders.fake_nodes import nodes_spec
from builders.services import MemoryServices, services_with
from holdfast.common.access import parse_caller
from holdfast.errors import RefusedError
from holdfast.models.access import AccessSpec, Caller
from holdfast.models.approval import Approval
from holdfast.models.restore import ChangeRequest
from holdfast.restore.approvals.approval import accept_approval, approve
from holdfast.restore.authorized import abort_for, approve_for, start_for
from holdfast.restore.records.run_state import find_approval, run_of

CLUSTER = "prod-1"
ANNA, BEN = Caller(kind="slack", id="T1AB/U1AB"), Caller(kind="slack", id="T1AB/U2AB")
ANNA_ARN = "arn:aws:sts::123456789012:assumed-role/platform/anna.k"
PEOPLE = [
    {"name": "anna", "roles": ["restorer", "approver"], "iam": [ANNA_ARN], "slack": [ANNA.id]},
    {"name": "ben", "roles": ["approver"], "slack": [BEN.id]},
]
REQUEST = ChangeRequest(cluster=CLUSTER, backup="20261120T120000Z-r-1a2b3c")


def never_sleep(_: float) -> None:
    raise AssertionError("nothing to wait for")


def waiting(*, break_glass: bool = False, requested_by: str = ANNA_ARN) -> MemoryServices:
    services = services_with(nodes_spec())
    services.four_eyes = True
    rule: dict[str, Any] = {"break_glass": {"people": ["anna"]}} if break_glass else {}
    services.access.put(AccessSpec.model_validate({"people": PEOPLE} | rule))
    begin(services, plan=restore_plan(requested_by=requested_by))
    wait_for_approval(services)
    services.notifier.outcomes.clear()
    return services


def approve_as(services: MemoryServices, caller: Caller, alone: str = "") -> Approval:
    digest = restore_plan(requested_by=ANNA_ARN).digest
    return approve_for(services, caller, CLUSTER, RUN, confirmation=CLUSTER, digest=digest, self_approval_reason=alone)


def test_a_start_is_recorded_in_the_callers_name() -> None:
    services = waiting()
    started = start_for(services, ANNA, REQUEST, "seed")
    assert '"requested_by":"slack:T1AB/U1AB"' in services.restore_executions.payloads[started.run_id]
    (decision,) = services.runs.decisions(CLUSTER, started.run_id)
    assert (decision.what, decision.by, decision.person, decision.via) == ("start", "slack:T1AB/U1AB", "anna", "slack")


def test_a_caller_without_permission_starts_nothing() -> None:
    services = waiting()
    before = dict(services.restore_executions.payloads)
    with pytest.raises(RefusedError, match="access_denied"):
        start_for(services, BEN, REQUEST, "seed")
    assert services.restore_executions.payloads == before


def test_an_idempotency_key_starts_one_run_and_cannot_be_reused_for_another_request() -> None:
    services = waiting()
    first = start_for(services, ANNA, REQUEST, "a", key="k")
    services.clock.advance(timedelta(hours=3))
    again = start_for(services, ANNA, REQUEST, "b", key="k")
    assert (first.new, again.new, again.run_id) == (True, False, first.run_id)
    assert len(services.runs.decisions(CLUSTER, first.run_id)) == 1
    with pytest.raises(RefusedError, match="idempotency_key_reused"):
        start_for(services, ANNA, REQUEST.model_copy(update={"mode": "full"}), "c", key="k")


def test_an_iam_requester_is_recognized_in_a_chat() -> None:
    services = waiting()
    for reason in ("", "nobody else is awake"):
        with pytest.raises(RefusedError, match="approval_own_request"):
            approve_as(services, ANNA, reason)
    assert (services.restore_executions.answers, services.notifier.outcomes) == ({}, [])
    assert approve_as(services, BEN).approved_by == "slack:T1AB/U2AB"
    (decision,) = services.runs.decisions(CLUSTER, RUN)
    assert (decision.what, decision.person, decision.digest) == (
        "approve",
        "ben",
        restore_plan(requested_by=ANNA_ARN).digest,
    )


def test_break_glass_needs_a_reason_and_a_notified_delay() -> None:
    services = waiting(break_glass=True)
    with pytest.raises(RefusedError, match="approval_own_request"):
        approve_as(services, ANNA)
    for _ in range(2):
        with pytest.raises(RefusedError, match="approval_waits"):
            approve_as(services, ANNA, "nobody else is awake")
    (notice,) = services.notifier.outcomes
    assert "because: nobody else is awake" in notice.warnings[0]
    assert services.restore_executions.answers == {}
    services.clock.advance(timedelta(minutes=11))
    with pytest.raises(RefusedError, match="approval_own_request"):
        approve_as(services, ANNA, " ")
    approval = approve_as(services, ANNA, "nobody else is awake")
    assert TOKEN in services.restore_executions.answers
    run = run_of(services.runs.get(CLUSTER, RUN))
    plan = restore_plan(requested_by=ANNA_ARN)
    accept_approval(services, run, plan, approval)
    services.access.put(AccessSpec())
    accept_approval(services, run, plan, approval)
    assert find_approval(services, run) == approval


def test_an_approval_reads_the_access_file_and_the_decisions_once(monkeypatch: pytest.MonkeyPatch) -> None:
    services = waiting(break_glass=True)
    read: list[str] = []

    def recorded(name: str, real: Callable[..., Any]) -> Callable[..., Any]:
        def call(*args: str) -> Any:
            read.append(name)
            return real(*args)

        return call

    monkeypatch.setattr(services.access, "get", recorded("access file", services.access.get))
    monkeypatch.setattr(services.runs, "decisions", recorded("decisions", services.runs.decisions))
    digest = restore_plan(requested_by=ANNA_ARN).digest
    with pytest.raises(RefusedError, match="approval_waits"):
        approve(
            services,
            CLUSTER,
            RUN,
            approved_by=ANNA_ARN,
            confirmation=CLUSTER,
            digest=digest,
            self_approval_reason="nobody is awake",
        )
    assert read == ["access file", "decisions"]


def test_a_forged_break_glass_approval_is_refused() -> None:
    """Anyone who may respond to a task token can send any payload."""
    services = waiting(break_glass=True)
    plan = restore_plan(requested_by=ANNA_ARN)
    forged = Approval(
        cluster=CLUSTER, digest=plan.digest, approved_by=ANNA_ARN, approved_at=services.clock(), alone="hurry"
    )
    with pytest.raises(RefusedError, match="approval_waits"):
        accept_approval(services, run_of(services.runs.get(CLUSTER, RUN)), plan, forged)


def test_an_approver_may_also_abort() -> None:
    services = waiting()
    assert abort_for(services, BEN, CLUSTER, RUN, sleep=never_sleep) is None
    assert services.restore_executions.answers[TOKEN].startswith("Holdfast.Declined: slack:T1AB/U2AB aborted it")
    assert [each.what for each in services.runs.decisions(CLUSTER, RUN)] == ["abort"]
    with pytest.raises(RefusedError, match="access_denied"):
        abort_for(services, parse_caller("arn:aws:iam::123456789012:user/eve"), CLUSTER, RUN, sleep=never_sleep)

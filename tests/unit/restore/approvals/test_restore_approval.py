"""Only a live run can request approval, and an approval applies only to the stored plan."""

import pytest

from builders.changes import RUN, begin, end, restore_plan, wait_for_approval
from builders.runs import NOON
from builders.services import MemoryServices, services_with
from holdfast.errors import RefusedError
from holdfast.models.approval import Approval
from holdfast.models.restore import ChangeRun, RestorePlan
from holdfast.restore.approvals.approval import accept_approval, approve, request_approval
from holdfast.restore.records.run_state import APPROVAL, find_approval, put_with_hash, run_of

CLUSTER = "prod-1"


def started_run() -> tuple[MemoryServices, ChangeRun]:
    services = services_with()
    begin(services)
    return services, run_of(services.runs.get(CLUSTER, RUN))


def approval_of(digest: str, by: str = "ops") -> Approval:
    return Approval(cluster=CLUSTER, digest=digest, approved_by=by, approved_at=NOON)


def test_an_ended_run_requests_no_approval() -> None:
    """An execution that is stopped while it waits and then redriven enters the Approval state again."""
    services, run = started_run()
    wait_for_approval(services)
    end(services, code="run_aborted", phase="Approval")
    services.notifier.outcomes.clear()
    with pytest.raises(RefusedError, match="lease_lost"):
        request_approval(services, run, "another-token")
    assert services.runs.get(CLUSTER, RUN).question is None
    assert services.notifier.outcomes == []


def test_a_superseded_execution_requests_no_approval() -> None:
    services, run = started_run()
    with pytest.raises(RefusedError, match="lease_lost"):
        request_approval(services, run.model_copy(update={"execution": f"{RUN}-2"}), "another-token")
    assert services.runs.get(CLUSTER, RUN).question is None


def store_stale_approval(services: MemoryServices) -> Approval:
    """Store an approval of the same plan, with the digest that another release computed."""
    old = approval_of("0" * 64, "earlier-approver")
    put_with_hash(services, run_of(services.runs.get(CLUSTER, RUN)), APPROVAL, old.model_dump_json().encode())
    return old


def test_a_matching_approval_replaces_a_stale_one() -> None:
    services, run = started_run()
    store_stale_approval(services)
    fresh = approval_of(restore_plan().digest)
    accept_approval(services, run, restore_plan(), fresh)
    assert find_approval(services, run) == fresh
    accept_approval(services, run, restore_plan(), None)


@pytest.mark.parametrize("given", [None, approval_of("1" * 64)])
def test_nothing_starts_without_a_matching_approval(given: Approval | None) -> None:
    services, run = started_run()
    old = store_stale_approval(services)
    with pytest.raises(RefusedError, match="approval_of_other_plan"):
        accept_approval(services, run, restore_plan(), given)
    assert find_approval(services, run) == old


def test_a_matching_approval_is_not_replaced_by_a_later_one() -> None:
    services, run = started_run()
    first = approval_of(restore_plan().digest, "the first")
    accept_approval(services, run, restore_plan(), first)
    accept_approval(services, run, restore_plan(), approval_of(restore_plan().digest, "the second"))
    assert find_approval(services, run) == first


OPS, OTHER = "arn:aws:iam::123456789012:user/ops", "arn:aws:iam::123456789012:user/other"


def awaiting_approval(by: str, *, four_eyes: bool = True) -> tuple[MemoryServices, ChangeRun, RestorePlan]:
    services = services_with()
    services.four_eyes = four_eyes
    plan = begin(services, plan=restore_plan(requested_by=by))
    wait_for_approval(services)
    return services, run_of(services.runs.get(CLUSTER, RUN)), plan


@pytest.mark.parametrize(("by", "code"), [(OPS, "approval_own_request"), ("", "approval_requester_unknown")])
def test_four_eyes_refuse_own_and_anonymous_requests(by: str, code: str) -> None:
    services, _, plan = awaiting_approval(by)
    with pytest.raises(RefusedError, match=code):
        approve(services, CLUSTER, RUN, approved_by=OPS, confirmation=CLUSTER, digest=plan.digest)
    assert services.runs.get(CLUSTER, RUN).question is not None, "the run is still waiting"


@pytest.mark.parametrize(("four_eyes", "by"), [(True, OTHER), (False, OPS), (False, "")])
def test_another_person_may_approve_and_without_four_eyes_anyone_may(by: str, *, four_eyes: bool) -> None:
    services, _, plan = awaiting_approval(by, four_eyes=four_eyes)
    assert approve(services, CLUSTER, RUN, approved_by=OPS, confirmation=CLUSTER, digest=plan.digest).approved_by == OPS


def test_four_eyes_also_apply_to_an_approval_sent_by_another_program() -> None:
    services, run, plan = awaiting_approval(OPS)
    with pytest.raises(RefusedError, match="approval_own_request"):
        accept_approval(services, run, plan, approval_of(plan.digest, OPS))
    assert find_approval(services, run) is None
    accept_approval(services, run, plan, approval_of(plan.digest, OTHER))


def test_the_requester_is_part_of_the_approved_digest() -> None:
    assert restore_plan(requested_by=OPS).digest != restore_plan(requested_by=OTHER).digest

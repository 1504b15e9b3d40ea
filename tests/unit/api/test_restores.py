"""Restores through the API: a second person approves the request once, and only the plan that they reviewed."""

import pytest

from builders.changes import BACKUP, RUN, TOKEN, begin, end, restore_plan, wait_for_approval
from builders.fake_nodes import nodes_spec
from builders.http_api import ANNA, HttpApi
from builders.services import MemoryServices, services_with
from holdfast.models.access import AccessSpec
from holdfast.models.restore import ChangeRequest

BEN = "arn:aws:iam::123456789012:user/ben"
PATH = f"/clusters/prod-1/restores/{RUN}"
PLAN = restore_plan(requested_by=ANNA)
APPROVAL = {"cluster": "prod-1", "digest": PLAN.digest}


@pytest.fixture
def services() -> MemoryServices:
    services = services_with(nodes_spec())
    services.four_eyes = True
    begin(services, plan=PLAN)
    wait_for_approval(services)
    return services


def test_restore_is_requested_in_the_callers_name(services: MemoryServices) -> None:
    response = HttpApi(services, BEN).post(
        "/clusters/prod-1/restores", {"backup": BACKUP, "allow": ["cluster_healthy"]}
    )
    run = response.value["run_id"]
    assert (response.status, response.headers["Location"]) == (202, f"restores/{run}")
    assert f'"requested_by":"{BEN}"' in services.restore_executions.payloads[run]
    (decision,) = services.runs.decisions("prod-1", run)
    assert (decision.what, decision.by, decision.via) == ("start", BEN, "api")


def test_an_empty_request_leaves_the_source_to_holdfast(services: MemoryServices) -> None:
    run = HttpApi(services).post("/clusters/prod-1/restores", {}).value["run_id"]
    assert ChangeRequest.model_validate_json(services.restore_executions.payloads[run]).names_no_source


@pytest.mark.parametrize("restore_body", [{"backup": ""}, {"backup": BACKUP, "quorum": True}, {"backup": "../x"}])
def test_invalid_restore_request_starts_nothing(services: MemoryServices, restore_body: dict[str, str]) -> None:
    before = len(services.restore_executions.payloads)
    response = HttpApi(services).post("/clusters/prod-1/restores", restore_body)
    assert (response.status, response.value["code"], len(services.restore_executions.payloads)) == (
        400,
        "input_invalid",
        before,
    )


def test_another_person_approves_once(services: MemoryServices) -> None:
    shown = HttpApi(services, BEN).get(PATH).value
    assert shown["digest"] == PLAN.digest
    first = HttpApi(services, BEN).post(f"{PATH}/approval", APPROVAL)
    assert (first.status, first.value["approved_by"]) == (200, BEN)
    assert list(services.restore_executions.answers) == [TOKEN]
    second = HttpApi(services, BEN).post(f"{PATH}/approval", APPROVAL)
    assert (second.status, second.value["code"]) == (409, "question_closed")
    decided = HttpApi(services).get(PATH).value["decisions"]
    assert {(each["what"], each["by"], each["digest"]) for each in decided} == {("approve", BEN, PLAN.digest)}


@pytest.mark.parametrize(
    ("caller", "change", "code"),
    [
        (ANNA, {}, "approval_own_request"),
        (ANNA.replace("platform", "approvers"), {}, "approval_own_request"),
        (BEN, {"digest": "0" * 64}, "plan_changed"),
        (BEN, {"cluster": "prod-2"}, "approval_mismatch"),
    ],
)
def test_invalid_approval_starts_nothing(
    services: MemoryServices, caller: str, change: dict[str, str], code: str
) -> None:
    response = HttpApi(services, caller).post(f"{PATH}/approval", APPROVAL | change)
    assert (response.status, response.value["code"], services.restore_executions.answers) == (409, code, {})
    assert services.runs.decisions("prod-1", RUN) == ()


def test_late_approval_is_rejected(services: MemoryServices) -> None:
    end(services, code="approval_timeout", phase="Approval")
    response = HttpApi(services, BEN).post(f"{PATH}/approval", APPROVAL)
    assert (response.status, response.value["code"], services.restore_executions.answers) == (
        409,
        "nothing_to_approve",
        {},
    )


def test_break_glass_approval_notifies_everyone_and_must_wait(services: MemoryServices) -> None:
    person = {"name": "anna", "roles": ["admin"], "iam": [ANNA]}
    services.access.put(AccessSpec.model_validate({"people": [person], "break_glass": {"people": ["anna"]}}))
    response = HttpApi(services).post(f"{PATH}/approval", APPROVAL | {"alone": "nobody answers the phone"})
    assert (response.status, response.value["code"], services.restore_executions.answers) == (409, "approval_waits", {})
    assert "nobody answers the phone" in services.notifier.outcomes[-1].warnings[0]


def test_waiting_run_can_be_aborted_but_a_finished_one_cannot(services: MemoryServices) -> None:
    api = HttpApi(services)
    assert api.post(f"{PATH}/abort").value == {"run_id": RUN, "taking_back": False, "execution": ""}
    end(services)
    for action in ("abort", "resume"):
        response = api.post(f"{PATH}/{action}")
        assert (response.status, response.value["code"]) == (409, "nothing_to_resume")


def test_failed_run_can_be_resumed(services: MemoryServices) -> None:
    end(services, code="restore_disk_short", phase="Restore")
    response = HttpApi(services).post(f"{PATH}/resume")
    assert (response.status, response.headers["Location"]) == (202, f"../{RUN}")
    assert f"{RUN}-2" in services.restore_executions.payloads


def test_member_replacement_starts_a_run(services: MemoryServices) -> None:
    response = HttpApi(services).post("/clusters/prod-1/members/n3/replacement")
    assert (response.status, response.headers["Location"]) == (202, f"../../restores/{response.value['run_id']}")
    assert '"replace":"n3"' in services.restore_executions.payloads[response.value["run_id"]]


def test_every_route_enforces_roles(services: MemoryServices) -> None:
    services.access.put(AccessSpec.model_validate({"people": [{"name": "ben", "roles": ["viewer"], "iam": [BEN]}]}))
    api = HttpApi(services, BEN)
    assert api.get(PATH).status == 200
    restore_body = {"backup": BACKUP}
    for path, body in (
        ("/clusters/prod-1/backups", None),
        ("/clusters/prod-1/restores", restore_body),
        ("/clusters/prod-1/members/n3/replacement", None),
        ("/clusters/prod-1/certificate-requests/approval", None),
        (f"/clusters/prod-1/backups/{BACKUP}/hold", None),
        (f"{PATH}/approval", APPROVAL),
        (f"{PATH}/abort", None),
        (f"{PATH}/resume", None),
    ):
        response = api.post(path, body)
        assert (response.status, response.value["code"]) == (403, "access_denied"), path
    assert api.get("/access").value["code"] == "access_denied"
    assert services.executions.payloads == {}


def test_admin_can_read_the_access_file(services: MemoryServices) -> None:
    assert HttpApi(services).get("/access").value == {"access": None}
    spec = AccessSpec.model_validate({"people": [{"name": "ben", "roles": ["admin"], "iam": [BEN]}]})
    services.access.put(spec)
    assert AccessSpec.model_validate(HttpApi(services, BEN).get("/access").value["access"]) == spec

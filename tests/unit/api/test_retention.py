"""A caller reviews the retention plan, and the Retain function then removes exactly those backups."""

import functools
import json
from datetime import timedelta

import pytest

from builders.history import every, ids
from builders.http_api import ANNA, HttpApi
from builders.services import MemoryServices
from builders.stored_history import CLUSTER, services_with_backups
from holdfast.errors import TransientError
from holdfast.models.access import AccessSpec

BACKUPS = functools.partial(every, timedelta(days=1), cluster=CLUSTER)(6)
PATH = f"/clusters/{CLUSTER}/retention"


@pytest.fixture
def services() -> MemoryServices:
    return services_with_backups(*BACKUPS, keep_last=4)


def test_only_the_reviewed_backups_are_removed(services: MemoryServices) -> None:
    api = HttpApi(services)
    plan = api.get(PATH).value
    removed = api.post(f"{PATH}/removal", {"digest": plan["digest"]})
    assert (removed.status, removed.value["removed"]) == (200, ids(BACKUPS[:2]))
    assert json.loads(services.retention_function.payloads[0])["request"]["by"] == ANNA
    again = api.post(f"{PATH}/removal", {"digest": plan["digest"]})
    assert (again.status, again.value["code"]) == (409, "retention_plan_changed")
    assert len(api.get(f"/clusters/{CLUSTER}/backups").value["backups"]) == 4


@pytest.mark.parametrize("role", ["viewer", "operator", "restorer", "approver"])
def test_only_an_admin_can_remove_backups(services: MemoryServices, role: str) -> None:
    services.access.put(AccessSpec.model_validate({"people": [{"name": "anna", "roles": [role], "iam": [ANNA]}]}))
    response = HttpApi(services).post(f"{PATH}/removal", {"digest": "0" * 64})
    assert (response.status, response.value["code"]) == (403, "access_denied")
    assert services.retention_function.payloads == []


def test_nothing_is_removed_during_a_run_or_if_the_function_is_unavailable(services: MemoryServices) -> None:
    api = HttpApi(services)
    body = {"digest": api.get(PATH).value["digest"]}
    now = services.clock()
    services.leases.acquire(CLUSTER, "a-run", now=now, expires_at=now + timedelta(hours=1))
    assert api.post(f"{PATH}/removal", body).value["code"] == "lease_held"
    services.retention_function.fail("call", TransientError("functions_unavailable", "on demand"))
    assert api.post(f"{PATH}/removal", body).status == 503
    assert len(api.get(f"/clusters/{CLUSTER}/backups").value["backups"]) == 6

"""Pagination neither skips nor repeats entries, and no response contains a secret."""

import re
from datetime import timedelta
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest

from builders.changes import RUN, TOKEN, begin, wait_for_approval
from builders.fleet_history import fleet
from builders.http_api import HttpApi
from builders.machine import BackupMachine
from builders.runs import NOON, run_record
from builders.services import START, MemoryServices, services_with
from builders.specs import cluster_spec
from holdfast.fleet.pages.fleet import content_policy, fleet_page
from holdfast.fleet.status.report import fleet_report


def pages(api: HttpApi, path: str, field: str) -> list[list[Any]]:
    found, cursor = [], ""
    while True:
        response = api.get(path, limit="2", **({"cursor": cursor} if cursor else {}))
        assert response.status == 200, response.text
        found.append(response.value[field])
        cursor = response.value["next"]
        if not cursor:
            return found


@pytest.fixture
def services() -> MemoryServices:
    services = services_with()
    for number in range(2, 6):
        services.clusters.put(cluster_spec(f"prod-{number}"), replace=False)
    return services


def test_each_cluster_appears_on_exactly_one_page(services: MemoryServices) -> None:
    for path in ("/clusters", "/status", "/freshness"):
        found = pages(HttpApi(services), path, "clusters")
        assert [len(page) for page in found] == [2, 2, 1]
        ids = [each.get("id") or each["cluster_id"] for page in found for each in page]
        assert sorted(ids) == [f"prod-{number}" for number in range(1, 6)]


def test_fleet_page_matches_the_cli_and_has_a_content_security_policy() -> None:
    services = fleet()
    response = HttpApi(services).get("/report")
    assert (response.status, response.headers["Content-Type"]) == (200, "text/html; charset=utf-8")
    assert response.text == fleet_page(fleet_report(services))
    assert response.headers["Content-Security-Policy"] == f"{content_policy()}; frame-ancestors 'none'"
    assert "Link" not in response.headers


def test_large_fleet_is_split_into_pages_that_fit_the_response_limit(services: MemoryServices) -> None:
    api, found, path = HttpApi(services), [], "/report?limit=2"
    while path:
        response = api.call("GET", "/report", query=parse_qs(urlsplit(path).query))
        found += re.findall(r"<tr[^>]*>.*?(prod-\d)", response.text, re.DOTALL)
        path = "".join(re.findall(r'<(.*)>; rel="next"', response.headers.get("Link", "")))
    assert sorted(set(found)) == [f"prod-{number}" for number in range(1, 6)]
    # Lambda limits a response to 6 MB (Lambda quotas, "Function configuration, deployment, and execution").
    clusters = fleet()
    size = len(HttpApi(clusters).get("/report").text.encode())
    assert size / len(clusters.clusters.list()) * 200 < 6e6 / 2


def test_runs_with_the_same_start_time_are_all_listed(services: MemoryServices) -> None:
    for name in "abcde":
        services.runs.open(run_record(f"run-{name}", started_at=NOON))
    found = [each["run_id"] for page in pages(HttpApi(services), "/clusters/prod-1/runs", "runs") for each in page]
    assert found == [f"run-{name}" for name in "edcba"]


@pytest.mark.parametrize("cursor", ["x", "W10", "WyJhIiwiYiJd", "é", "e30="])
@pytest.mark.parametrize("path", ["/clusters", "/clusters/prod-1/runs"])
def test_invalid_cursor_is_rejected(services: MemoryServices, path: str, cursor: str) -> None:
    response = HttpApi(services).get(path, cursor=cursor)
    assert (response.status, response.value["code"]) == (400, "cursor_invalid")


def test_backup_is_listed_shown_and_held_in_the_callers_name() -> None:
    services = services_with()
    outcome = BackupMachine(services).execute("prod-1", START + timedelta(hours=1))
    api = HttpApi(services)
    (listed,) = api.get("/clusters/prod-1/backups").value["backups"]
    path = f"/clusters/prod-1/backups/{outcome.backup_id}"
    assert listed["backup_id"] == outcome.backup_id
    held = api.post(f"{path}/hold", {"reason": " before the move "})
    assert held.value["reason"] == "before the move"
    assert api.post(f"{path}/hold", {"reason": "again"}).value["reason"] == "before the move"
    shown = api.get(path).value
    assert shown["hold"]["held_by"].endswith(":assumed-role/platform/anna")
    assert (shown["signature"], shown["verification"]["backup_id"]) == ("valid", outcome.backup_id)
    plan = api.get("/clusters/prod-1/retention").value
    assert [each["keep"] for each in plan["plan"]["verdicts"]] == [True]
    assert api.get("/clusters/prod-1/backups/20261120T120000Z-r-000000").status == 404


def test_responses_never_contain_the_approval_token() -> None:
    services = services_with()
    begin(services)
    wait_for_approval(services)
    api = HttpApi(services)
    for path in (f"/clusters/prod-1/restores/{RUN}", f"/clusters/prod-1/runs/{RUN}", "/clusters/prod-1/runs"):
        response = api.get(path)
        assert response.status == 200
        assert "expires_at" in response.text
        assert TOKEN not in response.text


def test_members_route_reports_live_health() -> None:
    response = HttpApi(services_with()).get("/clusters/prod-1/members")
    assert [each["health"] for each in response.value["members"]] == ["healthy"] * 3


def test_unknown_route_returns_404(services: MemoryServices) -> None:
    for method, path in (("GET", "/cluster"), ("DELETE", "/clusters/prod-1"), ("GET", "/")):
        response = HttpApi(services).call(method, path)
        assert (response.status, response.value["code"]) == (404, "route_unknown")

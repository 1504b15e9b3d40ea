"""Drills through the HTTP API, Slack and Amazon Q."""

import json
from datetime import timedelta

import pytest

from builders.chat_site import ANNA, DORA, chat_site
from builders.drills import drill_record
from builders.http_api import HttpApi
from builders.services import START, MemoryServices
from builders.single_backup import CLUSTER, one_backup, only_backup
from holdfast.api.chat.channel import answer
from holdfast.catalogue.drill_records import write_record
from holdfast.catalogue.rules.drill_record_key import drill_time
from holdfast.models.access import AccessSpec
from holdfast.models.drill import DrillResult

DRILLS = f"/clusters/{CLUSTER}/drills"


def installation(role: str = "operator") -> MemoryServices:
    services = one_backup()
    group = {"name": "platform", "roles": [role], "iam": ["arn:aws:iam::123456789012:role/platform"]}
    services.access.put(AccessSpec.model_validate({"groups": [group], "channel": {"roles": [role]}}))
    return services


def finish(services: MemoryServices, result: DrillResult | None) -> None:
    """End the only drill; without a result, as if it had been aborted."""
    ((name, payload),) = services.drills.payloads.items()
    drill_id, backup = name.removeprefix(f"{CLUSTER}-"), json.loads(payload)["backup"]
    if result:
        write_record(services.writer, drill_record(CLUSTER, backup, drill_time(drill_id), result, drill_id=drill_id))
    services.drills.finish(name)


def test_the_api_starts_a_drill_in_the_callers_name_and_follows_it() -> None:
    services = installation()
    api = HttpApi(services)
    started = api.post(DRILLS)
    location = f"/clusters/{CLUSTER}/{started.headers['Location']}"
    assert (started.status, api.get(location).value["status"]) == (202, "running")
    (request,) = map(json.loads, services.drills.payloads.values())
    assert (request["started_by"], request["reason"]) == (api.caller, "newest")
    finish(services, "passed")
    shown = api.get(location).value
    assert (shown["status"], shown["record"]["restore_seconds"]) == ("passed", 12.5)


def test_the_api_lists_drills_in_pages() -> None:
    services = installation("viewer")
    records = [drill_record(CLUSTER, only_backup(services), START - timedelta(days=days)) for days in range(3)]
    for record in records:
        write_record(services.writer, record)
    first = HttpApi(services).get(DRILLS, limit="2").value
    second = HttpApi(services).get(DRILLS, cursor=first["next"]).value
    assert [each["drill_id"] for each in first["drills"] + second["drills"]] == [each.drill_id for each in records]


def test_an_invalid_request_starts_nothing() -> None:
    services = installation()
    api = HttpApi(services)
    responses = [
        api.post("/clusters/other/drills"),
        api.post(DRILLS, {"backup": "20200101T000000Z-r-000000"}),
        api.get(f"{DRILLS}/20200101T000000Z-d-000000"),
        api.get(f"{DRILLS}/20209999T000000Z-d-000000"),
    ]
    assert [(each.status, each.value["code"]) for each in responses] == [
        (404, "cluster_unknown"),
        (404, "backup_unknown"),
        (404, "drill_unknown"),
        (400, "drill_id_invalid"),
    ]
    assert not services.drills.payloads


def test_a_viewer_cannot_start_a_drill() -> None:
    services = installation("viewer")
    assert HttpApi(services).post(DRILLS).status == 403
    assert "access_denied" in answer(services, "drill prod-1")
    with chat_site(services) as site:
        assert "access_denied" in site.type_command(DORA, "drill prod-1")
    assert not services.drills.payloads


@pytest.mark.parametrize(
    ("result", "fact"),
    [("passed", "12.5 s"), ("failed", "found 119"), ("inconclusive", "drill tools add"), (None, "drill_unknown")],
)
def test_slack_replies_with_the_result(result: DrillResult | None, fact: str) -> None:
    with chat_site(one_backup()) as site:
        site.on_sleep = lambda _: finish(site.services, result) if len(site.slept) == 3 else None
        reply = site.type_command(ANNA, "Drill Prod-1")
    assert fact in reply
    assert ("passed" in reply) == (result == "passed")


def test_slack_names_the_command_for_a_drill_that_outlasts_the_worker() -> None:
    with chat_site(one_backup()) as site:
        assert "/holdfast drills prod-1" in site.type_command(ANNA, "drill run prod-1 latest")


def test_amazon_q_starts_one_drill_for_a_repeated_request_and_shows_its_cause() -> None:
    services = installation()
    for _ in range(2):
        answer(services, "drill prod-1")
        services.clock.advance(timedelta(seconds=5))
    finish(services, "failed")
    assert "drill_check_failed" in answer(services, "drills prod-1")

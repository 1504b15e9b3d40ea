"""The HTTP API in the template: each route is served by one function, which has only the services that it needs."""

import json
import re
from collections.abc import Iterator
from typing import Any, cast

import pytest

from builders import changes
from builders.http_api import ANNA, HttpApi
from builders.logged_objects import logged_objects
from builders.object_backups import backups_of
from builders.services import services_with
from holdfast.api.openapi import document
from holdfast.models.access import AccessSpec
from holdfast.runs.services import Services
from template.handlers import HTTP, REACHING, USES, Watched, sample
from template.stack import functions, resources, stack

BEN = "arn:aws:iam::123456789012:user/ben"


def declared(name: str) -> set[tuple[str, str]]:
    """Return the (method, path) pairs that API Gateway routes to a function."""
    events = functions()[name].properties["Events"].values()
    return {(each["Properties"]["Method"], each["Properties"]["Path"]) for each in events}


def documented() -> set[tuple[str, str]]:
    return {(method.upper(), path) for path, methods in document()["paths"].items() for method in methods}


def function_of(method: str, path: str) -> str:
    return next((name for name in HTTP if (method, path) in declared(name)), "api")


def test_dedicated_functions_serve_documented_routes_and_the_main_one_the_rest() -> None:
    assert declared("api") == {("ANY", "/{proxy+}")}
    assert declared("api_reach") | declared("api_objects") < documented()


def test_api_requires_iam_and_is_disabled_by_default() -> None:
    api = resources("AWS::Serverless::Api")["Api"]
    assert api["Auth"] == {"DefaultAuthorizer": "AWS_IAM", "InvokeRole": "NONE"}
    for name in HTTP:
        for event in functions()[name].properties["Events"].values():
            assert "Auth" not in event["Properties"]
    conditions = {name: each.get("Condition") for name, each in stack()["Resources"].items() if re.match(r"Api", name)}
    assert set(conditions.values()) == {"HasApi"}
    assert stack()["Outputs"]["ApiAddress"]["Condition"] == "HasApi"
    assert stack()["Parameters"]["HttpApi"]["Default"] == "no"


@pytest.mark.parametrize(("name", "case"), [("api", "clusters"), ("api_reach", "members")])
def test_sample_event_gets_a_200_response(name: str, case: str) -> None:
    event = sample(f"{name}-{case}")
    services = services_with()
    services.clusters.put(services.clusters.get("prod-1").model_copy(update={"id": "lab-a"}), replace=False)
    assert function_of(event["httpMethod"], event["resource"]) == name
    assert HttpApi(services).send(event).status == 200


def requests(backup: str) -> Iterator[tuple[str, str, Any, str]]:
    """Yield one request per route, ordered so that each succeeds or at least reaches the last service that it uses."""
    run, plan = changes.RUN, changes.restore_plan(requested_by=ANNA)
    yield "GET", "/access", None, ANNA
    for path in ("/clusters", "/clusters/{cluster}", "/freshness", "/status", "/report"):
        yield "GET", path, None, ANNA
    yield "GET", "/clusters/{cluster}/backups", None, ANNA
    yield "GET", "/clusters/{cluster}/backups/{backup}", None, ANNA
    for path in ("objects", "object", "object-history", "timeline"):
        yield "GET", "/clusters/{cluster}/" + path, None, ANNA
    for path in ("objects", "object", "manifests", "changes/{other}"):
        yield "GET", "/clusters/{cluster}/backups/{backup}/" + path, None, ANNA
    yield "POST", "/clusters/{cluster}/backups/{backup}/reveals", {"namespace": "harbour", "name": "door-code"}, ANNA
    yield "GET", "/clusters/{cluster}/runs", None, ANNA
    yield "GET", "/clusters/{cluster}/runs/{run}", None, ANNA
    yield "GET", "/clusters/{cluster}/drills", None, ANNA
    yield "POST", "/clusters/{cluster}/drills", None, ANNA
    yield "GET", "/clusters/{cluster}/drills/{drill}", None, ANNA
    yield "GET", "/clusters/{cluster}/members", None, ANNA
    yield "GET", "/clusters/{cluster}/certificate-requests", None, ANNA
    yield "GET", "/clusters/{cluster}/retention", None, ANNA
    yield "POST", "/clusters/{cluster}/retention/removal", {"digest": "0" * 64}, ANNA
    yield "POST", "/clusters/{cluster}/backups", None, ANNA
    yield "POST", "/clusters/{cluster}/backups/{backup}/hold", None, ANNA
    yield "POST", "/clusters/{cluster}/backups/{backup}/verification", None, ANNA
    yield "POST", "/clusters/{cluster}/points", {"revision": 5}, ANNA
    yield "GET", "/clusters/{cluster}/points/{run}", None, ANNA
    yield "POST", "/clusters/{cluster}/restore-plans", {"backup": backup}, ANNA
    yield "POST", "/clusters/{cluster}/restores", {"backup": "latest"}, ANNA
    yield "POST", "/clusters/{cluster}/members/{node}/replacement", None, ANNA
    yield "POST", "/clusters/{cluster}/certificate-requests/approval", None, ANNA
    yield "GET", "/clusters/{cluster}/restores/{run}", None, ANNA
    approval = {"cluster": "prod-1", "digest": plan.digest}
    yield "POST", "/clusters/{cluster}/restores/{run}/approval", approval | {"alone": "nobody is awake"}, ANNA
    yield "POST", "/clusters/{cluster}/restores/{run}/approval", approval, BEN
    yield "POST", "/clusters/{cluster}/restores/{run}/abort", None, ANNA
    yield "POST", "/clusters/{cluster}/restores/{run}/resume", None, ANNA
    assert run


def test_each_function_uses_exactly_the_listed_services() -> None:
    """The tests of environments and roles rely on this list."""
    services, (backup,) = backups_of("a")
    services.four_eyes = True
    people = [{"name": "anna", "roles": ["admin"], "iam": [ANNA]}, {"name": "ben", "roles": ["admin"], "iam": [BEN]}]
    services.access.put(AccessSpec.model_validate({"people": people, "break_glass": {"people": ["anna"]}}))
    changes.begin(services, plan=changes.restore_plan(requested_by=ANNA))
    changes.wait_for_approval(services)
    used: dict[str, set[str]] = {name: set() for name in HTTP}
    seen = set()
    for method, path, body, caller in requests(str(backup)):
        watch = Watched(services)
        url = path.format(
            cluster="prod-1", backup=backup, other=backup, run=changes.RUN, node="n3", drill="20261120T030000Z-d-1a2b3c"
        )
        response = HttpApi(cast("Services", watch), caller).call(method, url, body)
        # There is no state machine here to report the end of an aborted run, so a 504 is possible.
        assert response.status in (200, 202, 400, 404, 409, 504), json.dumps(response.value)
        used[function_of(method, path)] |= watch.used
        seen.add((method, path))
    watch = Watched(services)
    assert HttpApi(cast("Services", watch)).get("/clusters/lab-a/objects", name="web").status == 404
    used["api_objects"] |= watch.used
    logged = logged_objects()
    logged.delete("deployments/shop/web")
    logged.cluster.capture()
    logged.cluster.services.access.put(AccessSpec.model_validate({"people": people}))
    watch = Watched(logged.cluster.services)
    history = HttpApi(cast("Services", watch)).get("/clusters/prod-1/object-history", kind="deploy", name="web")
    assert history.status == 200
    used["api_objects"] |= watch.used
    assert seen == documented()
    assert {name: found - REACHING - {"credentials"} for name, found in used.items()} == {
        name: USES[name] for name in HTTP
    }

"""A role that is limited to clusters or groups reaches no other cluster, on any route or with any chat command."""

import re
from collections.abc import Iterator
from typing import Any

import pytest

from builders.chat_site import ANNA as SLACK_ANNA
from builders.chat_site import ChatSite, chat_site
from builders.http_api import ANNA, HttpApi
from builders.machine import BackupMachine
from builders.services import START, MemoryServices, services_with
from builders.specs import cluster_spec
from holdfast.api.chat.channel import answer
from holdfast.api.chat.queries import QUERIES
from holdfast.api.chat.rules.chat_command import COMMANDS
from holdfast.api.openapi import document
from holdfast.cli.files.access_file import load_access_spec
from holdfast.errors import InvalidInputError
from holdfast.models.access import AccessSpec

HIDDEN, OWN = "prod-1", "lab-1"
BACKUP = "20261120T154300Z-r-2c0034"
RUN = f"{HIDDEN}-{BACKUP}"
PATH_VALUES = {"backup": BACKUP, "other": BACKUP, "run": RUN, "node": "n1", "drill": "20261120T154300Z-d-2c0034"}
# What the routes require, so that a request gets past validation.
QUERY = {"kind": ["cm"], "name": ["a"], "namespace": ["shop"], "at": ["latest"]}
BODIES: dict[str, dict[str, Any]] = {
    "restores/{run}/approval": {"cluster": HIDDEN, "digest": "0" * 64},
    "retention/removal": {"digest": "0" * 64},
    "reveals": {"kind": "secret", "name": "a", "namespace": "shop"},
    "points": {"revision": 5},
}
ROUTES = [(method.upper(), path) for path, methods in document()["paths"].items() for method in methods]


def fleet(**limit: list[str]) -> MemoryServices:
    services = services_with()
    services.clusters.put(cluster_spec(OWN, transport=cluster_spec().transport, group="labs"), replace=True)
    BackupMachine(services).execute(HIDDEN, START)
    restrict(services, **limit)
    return services


def restrict(services: MemoryServices, **limit: list[str]) -> None:
    limit = limit or {"clusters": [OWN]}
    anna = {"name": "anna", "iam": [ANNA], "slack": ["T0HOME/U0ANNA"], "limited_roles": [{"roles": ["admin"]} | limit]}
    channel = {"limited_roles": [{"roles": ["operator"]} | limit]}
    services.access.put(AccessSpec.model_validate({"people": [anna], "channel": channel}))


def call(services: MemoryServices, method: str, route: str, cluster: str) -> Any:
    body = next((each for ending, each in BODIES.items() if route.endswith(ending)), {})
    path = route.format(cluster=cluster, **PATH_VALUES)
    return HttpApi(services).call(method, path, body if method == "POST" else None, query=QUERY)


@pytest.mark.parametrize("limit", [{"clusters": [OWN]}, {"groups": ["labs"]}], ids=["cluster", "group"])
@pytest.mark.parametrize(("method", "route"), ROUTES)
def test_no_route_reaches_a_cluster_outside_the_limit(method: str, route: str, limit: dict[str, list[str]]) -> None:
    services = fleet(**limit)
    response = call(services, method, route, HIDDEN)
    if "{cluster}" in route or route == "/access":
        assert (response.status, response.value["code"]) == (403, "access_denied")
    else:
        assert response.status == 200
        assert OWN in response.text
        assert not re.search(f"(?<!/){HIDDEN}", response.text)  # both clusters use the secret holdfast/prod-1/etcd
    assert not services.executions.payloads
    assert not services.restore_executions.payloads


@pytest.mark.parametrize(("method", "route"), [each for each in ROUTES if "{run}" in each[1]])
def test_another_clusters_run_cannot_be_reached_through_an_allowed_cluster(method: str, route: str) -> None:
    assert call(fleet(), method, route, OWN).value["code"] == "access_denied"


def test_a_limited_role_works_on_its_own_cluster_from_the_first_poll() -> None:
    services = fleet(groups=["labs"])
    by_ssm = {"kind": "ssm", "nodes": [{"name": "n1", "instance": "i-0123456789abcdef0"}]}
    services.clusters.put(cluster_spec(OWN, transport=by_ssm, group="labs"), replace=True)
    api = HttpApi(services)
    for collection, key in (("backups", ""), ("backups", "upgrade-1"), ("restores", ""), ("restores", "upgrade-1")):
        started = api.post(f"/clusters/{OWN}/{collection}", {}, key=key)
        polled = api.get(f"/clusters/{OWN}/{started.headers['Location']}")
        assert (started.status, polled.status) == (202, 200)
        assert polled.value.get("record", polled.value)["status"] == "running"
    assert api.get(f"/clusters/{OWN}/runs/{OWN}-{BACKUP}").value["code"] == "run_unknown"


def test_a_copy_needs_both_clusters() -> None:
    api = HttpApi(fleet())
    body = {"backup": "latest", "objects": {"namespace": "shop", "from_cluster": HIDDEN}}
    assert api.post(f"/clusters/{OWN}/restores", body).value["code"] == "access_denied"
    extracted = api.get(f"/clusters/{OWN}/backups/{BACKUP}/manifests", namespace="shop", into=HIDDEN)
    assert extracted.value["code"] == "access_denied"


@pytest.fixture
def site() -> Iterator[ChatSite]:
    with chat_site(fleet()) as started:
        restrict(started.services)
        yield started


def test_no_chat_command_reaches_a_cluster_outside_the_limit(site: ChatSite) -> None:
    for name in (each for each, (_, most) in COMMANDS.items() if most):
        text = f"{name} {HIDDEN}" + (" -n shop" if name == "object restore" else "")
        assert re.search("access_denied|cluster_not_named", site.type_command(SLACK_ANNA, text)), name
    for text in (f"run {RUN}", f"run latest {HIDDEN}", f"run {RUN[-6:]} prod", "status prod", "backups p"):
        assert "access_denied" in site.type_command(SLACK_ANNA, text), text
    assert "run_unknown" in site.type_command(SLACK_ANNA, f"run {RUN} {OWN}")
    for name in (*filter(None, QUERIES), "backup", "drill"):
        assert re.search("access_denied|cluster_not_named", answer(site.services, f"{name} {HIDDEN}")), name
    assert not site.services.executions.payloads
    assert not site.services.restore_executions.payloads


def test_chat_lists_and_completes_only_the_clusters_within_the_limit(site: ChatSite) -> None:
    for text in ("", "status", "status lab", "backups lab"):
        reply = site.type_command(SLACK_ANNA, text)
        assert OWN in reply
        assert HIDDEN not in reply


@pytest.mark.parametrize(
    ("entry", "problem"),
    [
        ("groups: [{name: a, iam: ['arn:aws:iam::123456789012:role/a']}]", "there is no role"),
        ("channel: {limited_roles: [{roles: [viewer]}]}", "apply to no cluster"),
        ("channel: {limited_roles: [{roles: [restorer], groups: [labs]}]}", "viewer or operator"),
    ],
)
def test_a_limit_that_cannot_be_meant_is_refused(tmp_path: Any, entry: str, problem: str) -> None:
    (file := tmp_path / "access.yaml").write_text(entry)
    with pytest.raises(InvalidInputError, match=problem):
        load_access_spec(file)

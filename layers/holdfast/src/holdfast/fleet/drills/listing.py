"""List every kind of object through a drill's API server."""

import math
from collections.abc import Callable, Iterator
from http import HTTPStatus
from typing import Any, NamedTuple
from urllib.parse import urlencode

from holdfast.adapters.drill_sandbox.base import ApiServer
from holdfast.common.text.figures import plural
from holdfast.common.text.name_lists import join_first
from holdfast.fleet.drills.rules.verdict import skipped
from holdfast.models.drill import DrillCheck

_PAGE_OBJECTS = 250
_RESERVE_S = 30
_EVENTS_GROUP = "events.k8s.io"  # serves the core group's Events a second time
_DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
_API_SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices"


class _Kind(NamedTuple):
    name: str
    path: str
    may_need_webhook: bool = False


class _ListError(Exception):
    """The API server answered a request with an error. Its message is left out, because it can quote a value."""


def check_lists(api: ApiServer, seconds_left: Callable[[], float] = lambda: math.inf) -> DrillCheck:
    """List every stored kind. Those that need a server of the real cluster are named as not listed.

    Listing gigabytes can take longer than a drill may run. The check is then skipped, and says how far it got.
    """
    objects = kinds = 0
    unlisted: list[str] = []
    try:
        for kind in _kinds(api, unlisted):
            try:
                for _ in _items(api, kind.path, metadata_only=True):
                    objects += 1
                    if seconds_left() < _RESERVE_S:
                        return skipped("lists", f"out of time after {plural(objects, 'object')}, at {kind.name}")
                kinds += 1
            except _ListError:
                if not kind.may_need_webhook:
                    raise
                unlisted.append(kind.name)
    except _ListError as error:
        return DrillCheck(name="lists", status="failed", expected="HTTP 200", found=str(error))
    found = f"{plural(objects, 'object')} of {plural(kinds, 'kind')}"
    if unlisted:
        found += f"; not listed without the cluster's own servers: {join_first(sorted(unlisted), 5)}"
    return DrillCheck(name="lists", status="passed", expected="HTTP 200", found=found)


def _kinds(api: ApiServer, unlisted: list[str]) -> list[_Kind]:
    """Return the kinds to list, and add the others to `unlisted`.

    Custom resources are taken from their definitions, because discovery may not have caught up with them yet.
    """
    kinds, custom_groups = [], set()
    for definition in _items(api, _DEFINITIONS):
        spec, status = definition["spec"], definition.get("status") or {}
        custom_groups.add(spec["group"])
        # The storage version needs no conversion, unless objects were stored before it was chosen.
        versions = sorted((not each["storage"], each["name"]) for each in spec["versions"] if each["served"])
        conditions = {each["type"]: each["status"] for each in status.get("conditions") or ()}
        if versions and conditions.get("Established") == "True":
            path = f"/apis/{spec['group']}/{versions[0][1]}/{spec['names']['plural']}"
            has_webhook = (spec.get("conversion") or {}).get("strategy") == "Webhook"
            kinds.append(_Kind(definition["metadata"]["name"], path, has_webhook))
    aggregated = {each["spec"].get("group") for each in _items(api, _API_SERVICES) if each["spec"].get("service")}
    unlisted += filter(None, aggregated)
    kinds += _built_in_kinds(api, ["/api/v1"])
    for group in _ok("/apis", *api.get("/apis"))["groups"]:
        if group["name"] not in {*aggregated, *custom_groups, _EVENTS_GROUP}:
            kinds += _built_in_kinds(api, [f"/apis/{each['groupVersion']}" for each in group["versions"]])
    return kinds


def _built_in_kinds(api: ApiServer, version_paths: list[str]) -> list[_Kind]:
    """Return the stored kinds of one API group, each in the first version that has it."""
    kinds: dict[str, _Kind] = {}
    for path in version_paths:
        status, body = api.get(path)
        if status == HTTPStatus.NOT_FOUND:
            continue  # a stored APIService names a version that only the real cluster had enabled
        for resource in _ok(path, status, body)["resources"]:
            # A kind that cannot be watched is not stored. Listing ComponentStatuses would open connections.
            if {"list", "watch"} <= set(resource["verbs"] or ()):
                kinds.setdefault(resource["name"], _Kind(resource["name"], f"{path}/{resource['name']}"))
    return list(kinds.values())


def _items(api: ApiServer, path: str, *, metadata_only: bool = False) -> Iterator[dict[str, Any]]:
    query: dict[str, object] = {"limit": _PAGE_OBJECTS}
    while True:
        page = _ok(path, *api.get(f"{path}?{urlencode(query)}", metadata_only=metadata_only))
        yield from page.get("items") or ()
        if not (token := page["metadata"].get("continue")):
            return
        query["continue"] = token


def _ok(path: str, status: int, body: dict[str, Any]) -> dict[str, Any]:
    if status != HTTPStatus.OK:
        raise _ListError(f"HTTP {status} for {path}")
    return body

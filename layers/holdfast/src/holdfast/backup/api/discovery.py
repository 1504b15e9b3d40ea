"""Find the kinds that a cluster stores, each once, and the API version in which to list it."""

from collections.abc import Iterator
from http import HTTPStatus
from typing import Any

from holdfast.adapters.transports.cluster_api import Resource
from holdfast.backup.api.client import PacedClient, RejectedError
from holdfast.formats.kubernetes.listed import UNNAMED_GROUPS, resource_name

DEFINITIONS = Resource("apiextensions.k8s.io/v1", "CustomResourceDefinition", "customresourcedefinitions", False)
API_SERVICES = Resource("apiregistration.k8s.io/v1", "APIService", "apiservices", False)
# Metrics are computed on request, so nothing is missing from a backup while their server is down.
_VIRTUAL_GROUPS = ("metrics.k8s.io", "custom.metrics.k8s.io", "external.metrics.k8s.io")
# Events expire within an hour, and are often kept in a separate etcd.
_EVENTS = "events"


def name_of(resource: Resource) -> str:
    return resource_name(resource.group, resource.plural)


class Discovery:
    """Pass the CustomResourceDefinitions and APIServices to `add`, then call `resources`.

    Custom resources are taken from their definitions, which are as old as the listing, whereas the discovery API is
    current. They are listed in their storage version, which needs no conversion webhook.
    """

    def __init__(self, client: PacedClient) -> None:
        self._client = client
        self._defined: dict[str, Resource] = {}
        self._aggregated: set[str] = set()
        self.gaps: dict[str, str] = {}

    def add(self, listed: Resource, obj: dict[str, Any]) -> None:
        """Take note of a listed object, if it is of one of those two kinds."""
        spec = obj.get("spec") or {}
        if listed is API_SERVICES and spec.get("service"):
            self._aggregated.add(f"{spec.get('group')}/{spec.get('version')}")
        elif listed is DEFINITIONS and _is_established(obj):
            names = obj["status"]["acceptedNames"]
            if served := sorted((not each["storage"], each["name"]) for each in spec["versions"] if each["served"]):
                api_version, is_namespaced = f"{spec['group']}/{served[0][1]}", spec["scope"] == "Namespaced"
                resource = Resource(api_version, names["kind"], names["plural"], is_namespaced)
                self._defined[name_of(resource)] = resource
            else:
                self.gaps[obj["metadata"]["name"]] = "no version is served"

    def is_aggregated(self, resource: Resource) -> bool:
        """Return whether another server stores the kind. Its resourceVersions mean nothing in this cluster."""
        return resource.api_version in self._aggregated

    def resources(self) -> list[Resource]:
        """Return the kinds other than `DEFINITIONS` and `API_SERVICES`. Those that are unknown are added to `gaps`."""
        found = dict(self._defined)
        for api_version in self._versions():
            for resource in self._stored_resources(api_version):
                found.setdefault(name_of(resource), resource)
        skipped = (_EVENTS, name_of(DEFINITIONS), name_of(API_SERVICES))
        return [resource for name, resource in found.items() if name not in skipped]

    def _versions(self) -> Iterator[str]:
        """Yield each group's versions, the preferred one first. The retired group `extensions` comes last."""
        yield "v1"
        groups = self._client.require("/apis", "discover the API groups").get("groups") or ()
        # If only some of the definitions could be listed, their groups may have more kinds.
        custom = {each.group for each in self._defined.values() if name_of(DEFINITIONS) not in self.gaps}
        for group in sorted(groups, key=lambda each: each["name"] == "extensions"):
            versions = [group.get("preferredVersion") or {}, *(group.get("versions") or ())]
            for api_version in dict.fromkeys(filter(None, (each.get("groupVersion") for each in versions))):
                is_known = group["name"] in custom and group["name"] not in UNNAMED_GROUPS
                if group["name"] not in _VIRTUAL_GROUPS and (api_version in self._aggregated or not is_known):
                    yield api_version

    def _stored_resources(self, api_version: str) -> Iterator[Resource]:
        group = api_version.rpartition("/")[0]
        try:
            entries = self._client.get(f"/{'apis' if group else 'api'}/{api_version}").get("resources") or ()
        except RejectedError as rejection:
            if group and rejection.status == HTTPStatus.NOT_FOUND and api_version not in self._aggregated:
                return  # the version has been switched off
            if group in UNNAMED_GROUPS:
                raise rejection.as_error(f"discover the kinds of {api_version}") from None
            self.gaps[f"*.{group}"] = rejection.reason
            return
        for entry in entries:
            verbs = set(entry.get("verbs") or ())
            # A kind that cannot be watched is not stored, but computed on request, like ComponentStatus.
            if "/" not in entry["name"] and {"list", "watch"} <= verbs:
                yield Resource(api_version, entry["kind"], entry["name"], entry["namespaced"])


def _is_established(definition: dict[str, Any]) -> bool:
    conditions = (definition.get("status") or {}).get("conditions") or ()
    return any((each["type"], each["status"]) == ("Established", "True") for each in conditions)

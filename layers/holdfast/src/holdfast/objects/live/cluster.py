"""The objects of a running cluster: discovery, reads and writes."""

from collections.abc import Iterator, Mapping
from http import HTTPStatus
from typing import Any
from urllib.parse import urlencode

from holdfast.adapters.transports.cluster_api import ApiResponse, Body, ClusterApi, Method, Resource, api_root
from holdfast.errors import HoldfastError, PermanentError, TransientError, none_on
from holdfast.formats.node_output.api_errors import shows_undecodable_value
from holdfast.models.text import sanitize
from holdfast.objects.rules.identity import IDENTITY_NAMESPACE
from holdfast.objects.rules.rejections import awaited_in, known_phrase

type Object = dict[str, Any]

# An object can be up to 1.5 MB, and a page must fit in a Lambda function's memory.
_PAGE_SIZE = 50


class LiveCluster:
    """A client for objects of any kind. `route` describes how the API server is reached.

    Raises TransientError `kubernetes_unreachable`, and PermanentError `kubernetes_unauthorized`. Reads also raise
    `kubernetes_forbidden`, `kubernetes_refused`, and TransientError `conversion_unavailable`.
    """

    def __init__(self, api: ClusterApi, route: str, server: str = "", *, list_only: bool = False) -> None:
        self._list_only = list_only  # the user lacks the verb `get`
        self.route, self.server = route, server  # `server` is "" if the route leads through a node
        self.unavailable: set[str] = set()  # aggregated APIs that failed discovery
        self.concurrency: int = getattr(api, "concurrency", 1)  # how many requests the route takes at once
        self._api = api
        self._served: dict[str, tuple[Resource, ...]] = {}
        self._groups: list[Object] | None = None

    def resources(self, group: str | None = None) -> tuple[Resource, ...]:
        """Return every kind that can be listed, in its preferred version. Optionally, list only one API group."""
        by_kind: dict[tuple[str, str], Resource] = {}
        for api_version in self._versions():
            if group in (None, api_version.rpartition("/")[0]):
                for resource in self._discover(api_version):
                    by_kind.setdefault((resource.group, resource.kind), resource)
        return tuple(by_kind.values())

    def versions(self, group: str) -> tuple[str, ...]:
        """Return the API versions of a group, the preferred one first."""
        return tuple(dict.fromkeys(each for each in self._versions() if each.rpartition("/")[0] == group))

    def resource(self, api_version: str, kind: str) -> Resource | None:
        """Return the resource of a kind, or None if the kind is not served in this version."""
        return next((each for each in self._discover(api_version) if each.kind == kind), None)

    def get(self, resource: Resource, namespace: str, name: str) -> Object | None:
        if self._list_only:
            return next(self.list(resource, namespace, {"fieldSelector": f"metadata.name={name}"}), None)
        return self._read(resource.path(namespace, name))

    def uid(self) -> str:
        """Return the uid that identifies the cluster, or "" if the user may not read it."""
        namespace = none_on("kubernetes_forbidden", lambda: self._read(f"/api/v1/namespaces/{IDENTITY_NAMESPACE}"))
        return str(namespace["metadata"].get("uid", "")) if namespace else ""

    def list(
        self, resource: Resource, namespace: str = "", selectors: Mapping[str, str] | None = None
    ) -> Iterator[Object]:
        """Yield the objects of a namespace, or of all namespaces. `selectors` are parameters of the query."""
        query: dict[str, object] = {"limit": _PAGE_SIZE, **(selectors or {})}
        while page := self._read(f"{resource.path(namespace)}?{urlencode(query)}"):
            for item in page.get("items") or ():
                yield {"apiVersion": resource.api_version, "kind": resource.kind} | item
            query["continue"] = page.get("metadata", {}).get("continue")
            if not query["continue"]:
                return

    def write(
        self,
        method: Method,
        path: str,
        body: Body,
        *,
        dry_run: bool = False,
        strict: bool = True,
        manager: str = "holdfast",
    ) -> ApiResponse:
        """Create or patch an object. A rejection is returned, not raised. `strict` rejects unknown fields."""
        query = {"fieldManager": manager, "fieldValidation": "Strict" if strict else "Ignore"}
        if dry_run:
            query["dryRun"] = "All"
        response = self._api.request(method, f"{path}?{urlencode(query)}", body)
        # A broken admission webhook also causes HTTP 500. Such a webhook affects only the objects that it intercepts,
        # so treat the error as a rejection, not as an outage.
        by_webhook = "webhook" in str(response.body.get("message"))
        if not by_webhook and (response.status == HTTPStatus.UNAUTHORIZED or _is_temporary(response)):
            raise _error(method, path, response)
        return response

    def _versions(self) -> Iterator[str]:
        yield "v1"
        if self._groups is None:
            self._groups = (self._read("/apis") or {}).get("groups", [])
        for group in self._groups:
            yield from (each["groupVersion"] for each in (group["preferredVersion"], *group["versions"]))

    def _discover(self, api_version: str) -> tuple[Resource, ...]:
        if api_version not in self._served:
            response = self._api.request("GET", api_root(api_version))
            if response.status == HTTPStatus.SERVICE_UNAVAILABLE and api_version != "v1":
                self.unavailable.add(api_version)
            elif not response.ok and response.status != HTTPStatus.NOT_FOUND:
                raise _error("GET", api_root(api_version), response)
            self._served[api_version] = tuple(
                Resource(api_version, each["kind"], each["name"], each["namespaced"])
                for each in response.body.get("resources") or ()
                if "/" not in each["name"] and "list" in each["verbs"]
            )
        return self._served[api_version]

    def _read(self, path: str) -> Object | None:
        response = self._api.request("GET", path)
        if response.status == HTTPStatus.NOT_FOUND:
            return None
        if not response.ok:
            raise _error("GET", path, response)
        return response.body


def _is_temporary(response: ApiResponse) -> bool:
    return response.status in (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS) or response.status >= 500


def _error(method: Method, path: str, response: ApiResponse) -> HoldfastError:
    text = f"{method} {path.partition('?')[0]} failed with HTTP status {response.status}"
    message = str(response.body.get("message"))
    if method == "GET" and _is_temporary(response) and shows_undecodable_value(message):
        hint = (
            "Kubernetes can neither replace nor delete such an object. Delete its key with `etcdctl del`, and try "
            "again. To find the key, take a backup: `holdfast object list` warns of each key that it cannot read."
        )
        return PermanentError("kubernetes_refused", f"{text}: an object in etcd cannot be decoded", hint=hint)
    if _is_temporary(response) and awaited_in(message):
        hint = "Check the pods of the operator that defines this kind."
        return TransientError("conversion_unavailable", f"{text}: {known_phrase(message)}", hint=hint)
    if _is_temporary(response):
        return TransientError("kubernetes_unreachable", text, hint="Check the API server: kubectl get --raw /readyz.")
    if response.status == HTTPStatus.UNAUTHORIZED:
        return PermanentError("kubernetes_unauthorized", text, hint="Renew the kubeconfig's token or certificate.")
    if response.status == HTTPStatus.FORBIDDEN:
        text = f"{text}: {sanitize(str(response.body.get('message', '')))}"
        return PermanentError(
            "kubernetes_forbidden", text, hint="Grant the kubeconfig's user get and list on this resource."
        )
    return PermanentError("kubernetes_refused", text, hint="Check the log of the API server.")

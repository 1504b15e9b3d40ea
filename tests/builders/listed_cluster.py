"""A cluster with driver kubernetes, and an API server in memory that only lists.

Its errors are those of kube-apiserver 1.34; scenario/test_api_backup.py provokes most of them on a real one.
"""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from builders.machine import BackupMachine
from builders.services import MemoryServices, services_with
from builders.single_backup import CLUSTER
from builders.specs import cluster_spec
from holdfast.adapters.transports.cluster_api import ApiResponse, ApiStream, Body, DirectApi, Method
from holdfast.models.run import Outcome

type Object = dict[str, Any]

KINDS = {
    "v1": {"namespaces": "Namespace", "configmaps": "ConfigMap", "secrets": "Secret", "events": "Event"},
    "apiextensions.k8s.io/v1": {"customresourcedefinitions": "CustomResourceDefinition"},
    "apiregistration.k8s.io/v1": {"apiservices": "APIService"},
    "extensions/v1beta1": {"ingresses": "Ingress"},
    "networking.k8s.io/v1": {"ingresses": "Ingress"},
    "events.k8s.io/v1": {"events": "Event"},
    "shop.example/v1": {"carts": "Cart"},
}


def reply(status: int, body: Object | None = None, retry_after: float | None = None) -> ApiStream:
    return ApiStream(status, iter([json.dumps(body or {"kind": "Status", "code": status}).encode()]), retry_after)


@dataclass
class ListingServer:
    """`intercept` gets each request's last path segment and query, and may answer in the server's place."""

    server: str = "api.example:443"
    revision: int = 100
    objects: dict[tuple[str, str], Object] = field(default_factory=dict)
    requests: list[tuple[str, dict[str, str]]] = field(default_factory=list)
    intercept: Callable[[str, dict[str, str]], ApiStream | None] = lambda *_: None

    def put(self, plural: str, name: str, namespace: str = "shop", **fields: Any) -> Object:
        self.revision += 1
        meta = {"name": name, "uid": f"uid-{name}", "resourceVersion": str(self.revision)}
        self.objects[plural, name] = {"metadata": meta | ({"namespace": namespace} if namespace else {}), **fields}
        return self.objects[plural, name]

    @contextmanager
    def stream(self, path: str) -> Iterator[ApiStream]:
        url = urlsplit(path)
        request = url.path.rpartition("/")[2], dict(parse_qsl(url.query))
        self.requests.append(request)
        yield self.intercept(*request) or reply(200, self._body(url.path, request[1]))

    def request(self, method: Method, path: str, body: Body | None = None) -> ApiResponse:
        assert (method, body) == ("GET", None)
        with self.stream(path) as response:
            return ApiResponse.parse(response.status, b"".join(response.chunks))

    def close(self) -> None:
        """Keep the objects for the next connection."""

    def _body(self, path: str, query: dict[str, str]) -> Object:
        if path == "/version":
            return {"gitVersion": "v1.34.1-eks-113cf36"}
        if path == "/apis":
            versions = {each.partition("/")[0]: {"groupVersion": each} for each in KINDS if each != "v1"}
            return {"groups": [{"name": g, "preferredVersion": v, "versions": [v]} for g, v in versions.items()]}
        if kinds := KINDS.get(path.split("/", 2)[2]):
            common = {"verbs": ["list", "watch"], "namespaced": True}
            return {"resources": [{"name": name, "kind": kind, **common} for name, kind in kinds.items()]}
        items = [each for (plural, _), each in sorted(self.objects.items()) if path.endswith(f"/{plural}")]
        version, _, start = query.get("continue", f"{query.get('resourceVersion', self.revision)}:0").partition(":")
        end = int(start) + int(query["limit"])
        meta = {"resourceVersion": version} | ({"continue": f"{version}:{end}"} if end < len(items) else {})
        return {"kind": "List", "metadata": meta, "items": items[int(start) : end]}


def listing_server() -> ListingServer:
    server = ListingServer()
    server.put("namespaces", "shop", "")
    server.put("configmaps", "prices", data={"tea": "3"})
    server.put("secrets", "till", data={"pin": "b3Blbi1zZXNhbWU="})
    server.put("carts", "first")
    return server


def listed_services(api: DirectApi) -> MemoryServices:
    transport = {
        "kind": "api",
        "credentials": "holdfast/prod-1/backup",
        "restore_credentials": "holdfast/prod-1/restore",
    }
    services = services_with(cluster_spec(driver="kubernetes", transport=transport))
    for name in ("backup", "restore"):
        services.credentials.put(f"holdfast/prod-1/{name}", json.dumps({"server": "https://api.example", "token": "t"}))
    services.api_server = api
    return services


def back_up(services: MemoryServices) -> Outcome:
    services.clock.advance(timedelta(minutes=1))
    return BackupMachine(services).execute(CLUSTER, services.clock())

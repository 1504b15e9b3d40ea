"""An API server in memory. scenario/test_real_kubernetes.py runs the same cases against a real one."""

import json
from collections.abc import Callable, Iterable
from copy import deepcopy
from itertools import count
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

from builders.services import MemoryServices
from holdfast.adapters.transports.cluster_api import ApiResponse, Body, Method
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast_emulator.machines.apiserver.objects import merge_patch

type Object = dict[str, Any]


def failure(status: int, message: str, **more: Any) -> ApiResponse:
    return ApiResponse(status, {"kind": "Status", "status": "Failure", "message": message, "code": status, **more})


def plural(kind: str) -> str:
    name = kind.lower()
    if name.endswith("y"):
        return f"{name[:-1]}ies"
    return f"{name}es" if name.endswith("ss") else f"{name.removesuffix('s')}s"


class MemoryApiServer:
    """Serves the kinds of the objects that it starts with.

    In place of controllers, an object that is created again gets back the status that it had at the start.

    `admit` may reject an object. `after_write` runs when a write is stored, and may raise to lose the response.
    """

    def __init__(self, objects: Iterable[Object]) -> None:
        self.objects = {_key(each): deepcopy(each) for each in objects}
        self.kinds = {("v1", "Namespace"): False}
        self.kinds |= {(each["apiVersion"], key[0]): bool(key[1]) for key, each in self.objects.items()}
        self.statuses = {key: each["status"] for key, each in self.objects.items() if "status" in each}
        self.writes: list[tuple[str, str, str]] = []  # method, kind, name
        self.admit: Callable[[Object], ApiResponse | None] = lambda _: None
        self.after_write: Callable[[], None] = lambda: None
        self._revisions = count(1_000_000)

    def delete_namespace(self, name: str) -> None:
        self.objects = {key: each for key, each in self.objects.items() if key[1] != name}
        del self.objects["Namespace", "", name]

    def request(self, method: Method, path: str, body: Body | None = None) -> ApiResponse:
        url = urlsplit(path)
        query, parts = dict(parse_qsl(url.query)), [unquote(each) for each in url.path.strip("/").split("/")]
        if parts == ["apis"]:
            versions = [{"groupVersion": each} for each in sorted({each for each, _ in self.kinds} - {"v1"})]
            return ApiResponse(200, {"groups": [{"preferredVersion": each, "versions": [each]} for each in versions]})
        end = 2 if parts[0] == "api" else 3
        version, rest = "/".join(parts[1:end]), parts[end:]
        served = {plural(kind): kind for each, kind in self.kinds if each == version}
        if not served:
            return ApiResponse(404, {})
        if not rest:
            entries = [
                {"name": name, "kind": kind, "namespaced": self.kinds[version, kind], "verbs": ["list"]}
                for name, kind in served.items()
            ]
            return ApiResponse(200, {"resources": entries})
        namespace, rest = (rest[1], rest[2:]) if len(rest) > 2 else ("", rest)
        key = (served[rest[0]], namespace, "".join(rest[1:]))
        if key[2] and key not in self.objects:
            return failure(404, f'{rest[0]} "{key[2]}" not found')
        if body is None:
            return ApiResponse(200, deepcopy(self.objects[key] if key[2] else self._page(*key[:2], query)))
        if isinstance(body, bytes):
            body, _ = StoredObject(b"", 0, body).decoded()
            del body["metadata"]["resourceVersion"]
        return self._write(method, self.objects.get(key), json.loads(json.dumps(body)), dry_run="dryRun" in query)

    def close(self) -> None:
        """Keep the objects for the next connection."""

    def _page(self, kind: str, namespace: str, query: dict[str, str]) -> Object:
        items = [each for key, each in self.objects.items() if key[0] == kind and namespace in ("", key[1])]
        start = int(query.get("continue", 0))
        end = start + int(query["limit"])
        return {"items": items[start:end], "metadata": {"continue": str(end)} if end < len(items) else {}}

    def _write(self, method: Method, old: Object | None, body: Object, *, dry_run: bool) -> ApiResponse:
        new = deepcopy(merge_patch(old, body)) if old else body
        kind, namespace, name = key = _key(new)
        if namespace and ("Namespace", "", namespace) not in self.objects:
            return failure(404, f'namespaces "{namespace}" not found')
        if rejection := self.admit(new):
            return rejection
        if new["metadata"].get("resourceVersion") != (old["metadata"]["resourceVersion"] if old else None):
            return failure(409, "the object has been modified")
        if not old and key in self.objects:
            return failure(409, f'{plural(kind)} "{name}" already exists')
        if not dry_run:
            revision = str(next(self._revisions))
            new["metadata"] |= {"resourceVersion": revision} | ({} if old else {"uid": f"uid-{revision}"})
            self.objects[key] = ({"status": self.statuses[key]} if key in self.statuses else {}) | new
            self.writes.append((method, kind, name))
            self.after_write()
        return ApiResponse(200 if old else 201, deepcopy(new))


def _key(obj: Object) -> tuple[str, str, str]:
    return obj["kind"], obj["metadata"].get("namespace", ""), obj["metadata"]["name"]


def live_cluster(services: MemoryServices, objects: Iterable[Object]) -> MemoryApiServer:
    """Give prod-1 an API server with these objects, and a stored kubeconfig."""
    services.credentials.put("holdfast/prod-1/kubernetes", json.dumps({"server": "https://api.example", "token": "t"}))
    services.api_server = server = MemoryApiServer(objects)
    return server

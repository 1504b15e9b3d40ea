"""Authenticate, route and serve one request to the API server double."""

import json
import ssl
import sys
from dataclasses import dataclass
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import Any, ClassVar
from urllib.parse import parse_qs, urlsplit

from holdfast_emulator.machines.apiserver.discovery import discovery_document
from holdfast_emulator.machines.apiserver.errors import NoSuchPathError, RefusedError, bad_request, status_of
from holdfast_emulator.machines.apiserver.kinds import Kind, kind_at
from holdfast_emulator.machines.apiserver.objects import User
from holdfast_emulator.machines.apiserver.resources import Object, Resources
from holdfast_emulator.machines.apiserver.selection import Selection
from holdfast_emulator.machines.apiserver.store import CompactedError, StoreUnavailableError
from holdfast_emulator.machines.apiserver.tables import table

_PUBLIC_PATHS = ("/readyz", "/livez", "/healthz", "/version")
_ACCESS_REVIEWS = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
_MASTERS, _NODES = "system:masters", "system:nodes"
_NODE_RESOURCES = ("nodes", "leases", "pods", "certificatesigningrequests")
# The OpenShift user that requests a node's first certificate.
_BOOTSTRAPPER = "system:serviceaccount:openshift-machine-config-operator:node-bootstrapper"
# The user name shared by all RKE1 hosts. RKE1 binds it to the node role, which can read the Secrets and ConfigMaps of
# all pods.
_RKE1_NODE_USER, _POD_RESOURCES = "system:node", ("secrets", "configmaps")
_MERGE_PATCH = "application/merge-patch+json"
# The default watch timeout.
_WATCH_S = 300.0


@dataclass(frozen=True)
class Route:
    """A parsed request path. Absent parts are ""."""

    kind: Kind
    namespace: str = ""
    name: str = ""
    subresource: str = ""


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    timeout = 60
    resources: ClassVar[Resources]

    def setup(self) -> None:
        self.request.settimeout(self.timeout)
        self.request.do_handshake()
        super().setup()

    def do_GET(self) -> None:
        self._handle()

    def do_POST(self) -> None:
        self._handle()

    def do_PUT(self) -> None:
        self._handle()

    def do_PATCH(self) -> None:
        self._handle()

    def do_DELETE(self) -> None:
        self._handle()

    def _handle(self) -> None:
        url = urlsplit(self.path)
        payload = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        query = {name: values[0] for name, values in parse_qs(url.query).items()}
        try:
            if url.path in _PUBLIC_PATHS:
                return self._send_public(url.path)
            user = self._user()
            document = discovery_document(url.path)
            if document is not None and user.groups:
                return self._send(document)
            if url.path == _ACCESS_REVIEWS:  # Holdfast only asks whether everything is allowed
                review = {"kind": "SelfSubjectAccessReview", "status": {"allowed": _MASTERS in user.groups}}
                return self._send(review, 201)
            route = _route(url.path)
            _authorize(user, self.command, route)
            self._serve(route, query, payload, user)
        except RefusedError as error:
            self._send(error.body(), error.status)
        except NoSuchPathError:
            self._send_bytes(b"404 page not found\n", "text/plain; charset=utf-8", HTTPStatus.NOT_FOUND)
        except StoreUnavailableError as error:
            self._send(status_of(500, "InternalError", f"etcdserver: {error}"), 500)

    def _user(self) -> User:
        """Identify the user by certificate. Members of system:masters may impersonate."""
        certificate: dict[str, Any] = (
            dict(self.request.getpeercert() or {}) if isinstance(self.request, ssl.SSLSocket) else {}
        )
        subject: list[tuple[str, str]] = [pair for part in certificate.get("subject", ()) for pair in part]
        name = next((value for field, value in subject if field == "commonName"), "system:anonymous")
        groups = [value for field, value in subject if field == "organizationName"]
        if "Impersonate-User" in self.headers:
            if _MASTERS not in groups:
                raise _forbidden(name, "impersonate", "users", "")
            groups = self.headers.get_all("Impersonate-Group") or []
            name = self.headers["Impersonate-User"]
        all_groups = ["system:unauthenticated"] if name == "system:anonymous" else [*groups, "system:authenticated"]
        return User(name, tuple(all_groups))

    def _send_public(self, path: str) -> None:
        if path == "/version":
            return self._send({"major": "1", "minor": "20", "gitVersion": "v1.20.2"})
        body, status = b"ok", 200
        if path == "/readyz":
            try:
                self.resources.check()
            except StoreUnavailableError as error:
                body, status = f"[+]ping ok\n[-]etcd failed: {error}\nreadyz check failed\n".encode(), 500
        return self._send_bytes(body, "text/plain; charset=utf-8", status)

    def _serve(self, route: Route, query: dict[str, str], payload: bytes, user: User) -> None:
        kind, namespace, name = route.kind, route.namespace, route.name
        selection = Selection(query.get("labelSelector", ""), query.get("fieldSelector", ""))
        match self.command:
            case "GET" if not name and query.get("watch") in ("1", "true"):
                self._watch(route, selection, query)
            case "GET" if name:
                self._send_objects(kind, [self.resources.get(kind, namespace, name)], 0, query, single=True)
            case "GET":
                self._send_objects(kind, *self.resources.list(kind, namespace, selection), query)
            case "POST" if not name:
                self._send(self.resources.create(kind, namespace, _json(payload), user, dry_run="dryRun" in query), 201)
            case _ if "dryRun" in query:
                raise bad_request("this stand-in supports dry runs of create only")
            case "PUT" if name:
                self._send(self.resources.replace(kind, namespace, name, _json(payload), route.subresource))
            case "PATCH" if name:
                self._patch(route, _json(payload))
            case "DELETE" if name and not route.subresource:
                self._send(self.resources.delete(kind, namespace, name))
            case _:
                message = "the server does not allow this method on the requested resource"
                raise RefusedError(HTTPStatus.METHOD_NOT_ALLOWED, "MethodNotAllowed", message)

    def _patch(self, route: Route, patch: Object) -> None:
        if self.headers.get("Content-Type", "") != _MERGE_PATCH:
            message = "the body of the request was in an unknown format - accepted media types include: "
            raise RefusedError(HTTPStatus.UNSUPPORTED_MEDIA_TYPE, "UnsupportedMediaType", message + _MERGE_PATCH)
        self._send(self.resources.patch(route.kind, route.namespace, route.name, patch, route.subresource))

    def _send_objects(
        self, kind: Kind, values: list[Object], revision: int, query: dict[str, str], *, single: bool = False
    ) -> None:
        if "as=Table" in self.headers.get("Accept", ""):
            self._send(table(kind, values, revision, query.get("includeObject", "Metadata")))
        elif single:
            self._send(values[0])
        else:
            listed = {"metadata": {"resourceVersion": str(revision)}, "items": values}
            self._send({"kind": f"{kind.name}List", "apiVersion": kind.api_version, **listed})

    def _watch(self, route: Route, selection: Selection, query: dict[str, str]) -> None:
        since = int(query.get("resourceVersion") or 0)
        timeout_s = float(query.get("timeoutSeconds") or _WATCH_S)
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        try:
            for event_type, value in self.resources.watch(route.kind, route.namespace, selection, since, timeout_s):
                self._send_event(event_type, value)
        except CompactedError as error:
            self._send_event("ERROR", status_of(HTTPStatus.GONE, "Expired", str(error)))
        except StoreUnavailableError as error:
            self._send_event("ERROR", status_of(500, "InternalError", f"etcdserver: {error}"))
        self.wfile.write(b"0\r\n\r\n")

    def _send_event(self, event_type: str, value: Object) -> None:
        body = json.dumps({"type": event_type, "object": value}).encode() + b"\n"
        self.wfile.write(b"%x\r\n%s\r\n" % (len(body), body))
        self.wfile.flush()

    def _send(self, value: Object, status: int = 200) -> None:
        self._send_bytes(json.dumps(value).encode() + b"\n", "application/json", status)

    def _send_bytes(self, body: bytes, content_type: str, status: int) -> None:
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002 - named by http.server
        sys.stderr.write(f"{self.log_date_time_string()} {format % args}\n")


def _authorize(user: User, method: str, route: Route) -> None:
    if _MASTERS in user.groups or (_NODES in user.groups and route.kind.plural in _NODE_RESOURCES):
        return
    if user.name == _RKE1_NODE_USER and method == "GET" and route.kind.plural in _POD_RESOURCES:
        return
    if user.name == _BOOTSTRAPPER and route.kind.plural == "certificatesigningrequests":
        return
    verb = {"GET": "get" if route.name else "list", "POST": "create", "PUT": "update"}.get(method, method.lower())
    raise _forbidden(user.name, verb, route.kind.plural, route.kind.group, route)


def _forbidden(user: str, verb: str, plural: str, group: str, route: Route | None = None) -> RefusedError:
    scope = f'in the namespace "{route.namespace}"' if route and route.namespace else "at the cluster scope"
    subject = (route.kind.resource if route else plural) + (f' "{route.name}"' if route and route.name else "")
    message = f'{subject} is forbidden: User "{user}" cannot {verb} resource "{plural}" in API group "{group}" {scope}'
    return RefusedError(HTTPStatus.FORBIDDEN, "Forbidden", message)


def _route(path: str) -> Route:
    parts = path.strip("/").split("/")
    if parts[0] == "api" and len(parts) > 2:
        group, version, parts = "", parts[1], parts[2:]
    elif parts[0] == "apis" and len(parts) > 3:
        group, version, parts = parts[1], parts[2], parts[3:]
    else:
        raise NoSuchPathError
    namespace = ""
    if len(parts) > 2 and parts[0] == "namespaces" and kind_at(group, version, parts[2]):
        namespace, parts = parts[1], parts[2:]
    kind = kind_at(group, version, parts[0])
    lacks_namespace = kind is None or (kind.namespaced and len(parts) > 1 and not namespace)
    if kind is None or lacks_namespace or len(parts) > 3 or kind.namespaced < bool(namespace):
        raise NoSuchPathError
    return Route(kind, namespace, *parts[1:])


def _json(payload: bytes) -> Object:
    try:
        return dict(json.loads(payload))
    except (ValueError, TypeError) as error:
        raise bad_request(f"the object provided is unrecognized: {error}") from error

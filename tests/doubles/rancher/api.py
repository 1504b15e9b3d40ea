"""The Rancher double's HTTP handler."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler
from urllib.parse import parse_qs, unquote, urlsplit

from builders.https_server import https_server
from doubles.rancher.relay import relay
from doubles.rancher.state import SETTINGS, ErrorResponse, Object, RancherServer


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # a response is written in several parts
    rancher: RancherServer

    def do_GET(self) -> None:
        self._serve()

    def do_POST(self) -> None:
        self._serve()

    def do_PUT(self) -> None:
        self._serve()

    def do_DELETE(self) -> None:
        self._serve()

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        """Suppress logging; `requests` records every request."""

    def _serve(self) -> None:
        rancher = self.rancher
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        rancher.requests.append(f"{self.command} {self.path}")
        rancher.on_request(f"{self.command} {self.path}")
        if rancher.down:
            self._send(502, b"<html><h1>502 Bad Gateway</h1></html>", "text/html")
            return
        if rancher.html_page:
            self._send(200, rancher.html_page.encode(), "text/html")
            return
        try:
            if self.headers.get("Authorization", "").removeprefix("Bearer ") not in rancher.tokens:
                raise ErrorResponse(401, "Unauthorized", "must authenticate")
            segments = [unquote(each) for each in urlsplit(self.path).path.split("/")[1:]]
            if segments[:2] == ["k8s", "clusters"]:
                self._proxy(segments[2], body)
                return
            status, response = self._route(segments, json.loads(body or b"{}"))
        except ErrorResponse as refusal:
            error = {"type": "error", "status": refusal.status, "code": refusal.code, "message": refusal.message}
            self._send(refusal.status, (b"null\n" if refusal.null_prefix else b"") + json.dumps(error).encode())
        else:
            if self.command != "GET" and rancher.lost_responses:
                rancher.lost_responses -= 1
                self._send(502, b"<html><h1>502 Bad Gateway</h1></html>", "text/html")
                return
            self._send(status, json.dumps(response).encode())

    def _proxy(self, cluster: str, body: bytes) -> None:
        rancher = self.rancher
        if cluster in rancher.disconnected:
            raise ErrorResponse(rancher.disconnected[cluster], "ClusterUnavailable", "cluster agent disconnected")
        if cluster not in rancher.downstream:
            raise ErrorResponse(404, "NotFound", "No cluster available")
        relay(self, rancher.downstream[cluster], self.path.removeprefix(f"/k8s/clusters/{cluster}"), body)

    def _route(self, segments: list[str], body: Object) -> tuple[int, object]:
        rancher = self.rancher
        if segments[:2] == ["v3", "tokens"] and len(segments) == 3:
            expires_at = next(
                (each for token, each in rancher.tokens.items() if token.startswith(f"{segments[2]}:")), None
            )
            if expires_at is None:
                raise ErrorResponse(404, "NotFound", "token not found")
            return 200, {"type": "token", "id": segments[2], "expiresAt": expires_at}
        if segments[:2] == ["v3", "settings"]:
            settings = [{"id": name, "name": name, **each} for name, each in rancher.objects[SETTINGS].items()]
            return 200, {"type": "collection", "resourceType": "setting", "data": settings}
        if segments[0] == "v3":
            query = {name: values[0] for name, values in parse_qs(urlsplit(self.path).query).items()}
            with rancher.lock:
                return rancher.v3(self.command, segments[1:], query, body)
        if segments[0] != "v1" or len(segments) < 2:
            raise ErrorResponse(404, "NotFound", "not found")
        kind, name = segments[1], "/".join(segments[2:])
        if self.command == "PUT":
            return 200, _render(kind, rancher.update(kind, name, body))
        if self.command == "DELETE":
            with rancher.lock:
                if (deleted := rancher.objects_of(kind).pop(name, None)) is None:
                    raise ErrorResponse(404, "NotFound", f'{kind} "{name}" not found')
                return 200, _render(kind, deleted)
        if self.command == "POST":
            return 201, _render(kind, self._create(kind, body))
        if name:
            with rancher.lock:
                existing = rancher.objects_of(kind).get(name)
                if existing is None:
                    raise ErrorResponse(404, "NotFound", f'{kind} "{name}" not found')
                return 200, _render(kind, existing)
        return 200, self._page(kind)

    def _create(self, kind: str, body: Object) -> Object:
        existing, meta = self.rancher.objects_of(kind), body["metadata"]
        name = meta.get("name") or f"{meta['generateName']}{len(existing):05}"
        return self.rancher.put(kind, f"{meta['namespace']}/{name}", body)

    def _page(self, kind: str) -> Object:
        """Return one page of a list. The continue token is the next page's offset."""
        query = parse_qs(urlsplit(self.path).query)
        start = int((query.get("continue") or ["0"])[0])
        size = min(int((query.get("limit") or ["100000"])[0]), self.rancher.max_page_size)
        with self.rancher.lock:
            objects = list(self.rancher.objects_of(kind).values())
            data = [_render(kind, each) for each in objects[start : start + size]]
        more = {"continue": str(start + size)} if start + size < len(objects) else {}
        return {"type": "collection", "links": {}, "resourceType": kind.removesuffix("s"), "data": data, **more}

    def _send(self, status: int, data: bytes, content_type: str = "application/json") -> None:
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)


def _render(kind: str, stored: Object) -> Object:
    """Return the object with the fields that steve adds."""
    meta = stored["metadata"]
    name = "/".join(each for each in (meta.get("namespace", ""), meta["name"]) if each)
    extra_metadata = {"state": {"name": "active"}, "relationships": [], "fields": [meta["name"]]}
    envelope = {"id": name, "type": kind.removesuffix("s"), "links": {"self": f"/v1/{kind}/{name}"}}
    return envelope | stored | {"metadata": meta | extra_metadata}


@contextmanager
def rancher_api(rancher: RancherServer | None = None) -> Iterator[RancherServer]:
    """Serve the API on loopback for the duration of the block."""
    rancher = rancher or RancherServer()
    handler = type("Handler", (_Handler,), {"rancher": rancher})
    with https_server(handler, rancher.authority.issue_member("rancher")) as port:
        rancher.url = f"https://127.0.0.1:{port}"
        yield rancher

"""An API server double over real HTTPS: pods, nodes, exec and port-forward, with the messages of Kubernetes 1.20.

exec runs real programs. In a privileged pod they run in a test node's root (the equivalent of `chroot /host`), and in
an etcd pod on this machine with etcd's binaries on PATH. A port-forward makes a real connection to 127.0.0.1.

A pod is Pending on the first read and Running from the second. A deleted pod is returned one more time, with a
deletionTimestamp, and its processes are killed.

Not supported: scheduling, watches, admission other than `refuse_pods`, quotas, events, grace periods, patches, SPDY,
protocol v5 and all other kinds. Nothing expires automatically; call `end_pod` to play the kubelet.
"""

import json
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler
from urllib.parse import parse_qs, urlsplit

from builders import kubernetes_streams as streams
from builders.https_server import https_server
from builders.kubernetes_state import TOKEN, KubernetesApiServer, Object, StatusError


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # responses are written in several parts
    api: KubernetesApiServer

    def do_GET(self) -> None:
        self._serve("get")

    def do_POST(self) -> None:
        self._serve("create")

    def do_DELETE(self) -> None:
        self._serve("delete")

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        """Suppress logging: `requests` records every request."""

    def _serve(self, verb: str) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        self.api.requests.append(f"{self.command} {self.path}")
        self.api.bodies.append(body.decode())
        try:
            if self.headers.get("Authorization") != f"Bearer {TOKEN}":
                raise StatusError(401, "Unauthorized", "Unauthorized")
            response = self._route(verb, json.loads(body or b"{}"))
        except StatusError as refusal:
            status = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure"}
            self._send(
                refusal.code, status | {"message": refusal.message, "reason": refusal.reason, "code": refusal.code}
            )
        else:
            if response is not None:
                self._send(201 if verb == "create" else 200, response)

    def _route(self, verb: str, body: Object) -> Object | None:
        url = urlsplit(self.path)
        query = parse_qs(url.query)
        segments = url.path.split("/")[3:]
        if segments[0] == "nodes":
            name = segments[1] if len(segments) > 1 else ""
            self.api.authorize(verb if name else "list", "nodes", name)
            label = (query.get("labelSelector") or [""])[0]
            nodes = [] if name else [each for each in map(self.api.node, self.api.enter) if label in _labels(each)]
            return self.api.node(name) if name else _list("NodeList", nodes)
        name, subresource = (*segments[3:], "", "")[:2]
        if subresource:
            self.api.authorize(verb, f"pods/{subresource}", name)
            self._upgrade(name, subresource, query)
            return None
        self.api.authorize("list" if verb == "get" and not name else verb, "pods", name)
        if verb == "create":
            return self.api.create(body)
        if verb == "delete":
            return self.api.delete(name, (body.get("preconditions") or {}).get("uid", ""))
        return (
            self.api.read_pod(name)
            if name
            else _list("PodList", self.api.list_pods((query.get("labelSelector") or [""])[0]))
        )

    def _upgrade(self, name: str, subresource: str, query: dict[str, list[str]]) -> None:
        if "websocket" not in self.headers.get("Upgrade", ""):
            raise StatusError(400, "BadRequest", "Upgrade request required")
        if self.headers.get("Accept"):
            self._send(406, {}, b"406: Not Acceptable\n")
            return
        argv, path = self.api.command(name, query.get("command") or [])
        self.wfile.write(streams.accept(self.headers["Sec-WebSocket-Key"]))
        self.wfile.flush()
        self.close_connection = True
        stream = streams.Stream(self.connection)
        try:
            if subresource == "portforward":
                port = int(query["ports"][0])
                streams.forward(stream, port, ("127.0.0.1", port))
            else:
                streams.run(stream, argv, path, stdin="stdin" in query)
        except OSError, ssl.SSLError:
            return  # the client disconnected

    def _send(self, code: int, value: Object, text: bytes = b"") -> None:
        data = text or json.dumps(value).encode()
        self.send_response(code)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)


@contextmanager
def kubernetes_api(api: KubernetesApiServer | None = None) -> Iterator[KubernetesApiServer]:
    """Serve on loopback until the block ends, then kill the processes of all pods."""
    api = api or KubernetesApiServer()
    handler = type("Handler", (_Handler,), {"api": api})
    with https_server(handler, api.authority.issue_member("kube-apiserver")) as port:
        api.url = f"https://127.0.0.1:{port}"
        try:
            yield api
        finally:
            for name in api.pod_names():
                api.remove_pod(name)


def _list(kind: str, items: list[Object]) -> Object:
    return {"kind": kind, "apiVersion": "v1", "metadata": {"resourceVersion": "1"}, "items": items}


def _labels(resource: Object) -> list[str]:
    return ["", *resource["metadata"]["labels"]]

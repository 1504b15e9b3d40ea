"""A double for the two AWS calls that the chat endpoint signs itself, over real HTTP.

It recomputes each signature with botocore and rejects a mismatch. It serves one secret, and records the events that
functions were invoked with.
"""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from unittest.mock import patch

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

REGION = "eu-central-1"
KEYS = {"AWS_ACCESS_KEY_ID": "AKIDEXAMPLE", "AWS_SECRET_ACCESS_KEY": "a/secret+key", "AWS_SESSION_TOKEN": "a-token=="}


@dataclass
class AwsEndpoint:
    """The double's state. `error_statuses` are for the next responses; `events` holds (function, event)."""

    url: str = ""
    secret: str = ""
    error_statuses: list[int] = field(default_factory=list)
    events: list[tuple[str, dict[str, Any]]] = field(default_factory=list)
    reads: int = 0

    def reply(self, path: str, headers: dict[str, str], body: bytes) -> tuple[int, dict[str, Any]]:
        service = "lambda" if path.startswith("/2015-03-31/") else "secretsmanager"
        if headers["authorization"] != signature(service, f"{self.url}{path}", headers, body):
            return 403, {"message": "The request signature we calculated does not match the signature you provided."}
        if self.error_statuses:
            return self.error_statuses.pop(0), {"message": "on demand"}
        if service == "secretsmanager":
            self.reads += 1
            return 200, {"Name": json.loads(body)["SecretId"], "SecretString": self.secret}
        self.events.append((path.split("/")[3], json.loads(body)))
        return 202, {}


def signature(service: str, url: str, headers: dict[str, str], body: bytes) -> str:
    """Return botocore's signature for the request's signed headers and timestamp."""
    names = headers["authorization"].partition("SignedHeaders=")[2].partition(",")[0].split(";")
    signed = {name: headers[name] for name in names if name not in ("host", "x-amz-date", "x-amz-security-token")}
    moment = datetime.strptime(headers["x-amz-date"], "%Y%m%dT%H%M%SZ").replace(tzinfo=UTC)
    request = AWSRequest("POST", url, signed, body)
    with patch("botocore.auth.get_current_datetime", lambda **_: moment.replace(tzinfo=None)):
        SigV4Auth(Credentials(*KEYS.values()), service, REGION).add_auth(request)
    return str(request.headers["Authorization"])


class _Handler(BaseHTTPRequestHandler):
    def __init__(self, endpoint: AwsEndpoint, *arguments: object) -> None:
        self._endpoint = endpoint
        super().__init__(*arguments)  # type: ignore[arg-type]

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        headers = {name.lower(): value for name, value in self.headers.items()}
        status, content = self._endpoint.reply(self.path, headers, body)
        text = json.dumps(content).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_: object) -> None:
        """Suppress request logging."""


@contextmanager
def aws_endpoint() -> Iterator[AwsEndpoint]:
    endpoint = AwsEndpoint()
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(_Handler, endpoint))
    endpoint.url = f"http://127.0.0.1:{server.server_address[1]}"
    thread = threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True)
    thread.start()
    try:
        yield endpoint
    finally:
        server.shutdown()
        server.server_close()
        thread.join()

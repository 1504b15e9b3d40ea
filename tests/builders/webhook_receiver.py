"""A local webhook receiver: HTTPS with a private CA, and responses that the test chooses."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cache, partial
from http.server import BaseHTTPRequestHandler

from pydantic import SecretStr

from builders.https_server import https_server
from holdfast.models.credentials import Webhook
from holdfast_emulator.pki import CertificateAuthority, KeyPair, issue_ca

PATH = "/services/T000/B000/c2VjcmV0LXBhdGg?wait=1"


@cache
def authority() -> CertificateAuthority:
    return issue_ca("webhook test CA")


@dataclass
class Receiver:
    """Records requests in `requests` as (path, headers, body).

    `statuses` lists the statuses to return in order, followed by 200. If `silent` is set, no response is sent until the
    test ends. With `echoes`, the request line is sent back.
    """

    port: int = 0
    statuses: list[int] = field(default_factory=list)
    location: str = ""
    silent: threading.Event | None = None
    echoes: bool = False
    requests: list[tuple[str, dict[str, str], bytes]] = field(default_factory=list)

    def webhook(self, *, key: str | None = None, ca: str | None = None, host: str = "127.0.0.1") -> Webhook:
        return Webhook(
            url=SecretStr(f"https://{host}:{self.port}{PATH}"),
            key=SecretStr(key) if key else None,
            ca=SecretStr(ca or authority().certificate),
        )


class _Handler(BaseHTTPRequestHandler):
    def __init__(self, receiver: Receiver, *arguments: object) -> None:
        self._receiver = receiver
        super().__init__(*arguments)  # type: ignore[arg-type]

    def do_POST(self) -> None:
        state = self._receiver
        body = self.rfile.read(int(self.headers["Content-Length"]))
        state.requests.append((self.path, dict(self.headers), body))
        if state.silent:
            state.silent.wait(30)
            return
        if state.echoes:
            self.wfile.write(f"{self.requestline}\r\n".encode())
            self.close_connection = True
            return
        self.send_response(state.statuses.pop(0) if state.statuses else 200)
        if state.location:
            self.send_header("Location", state.location)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        """Suppress request logging."""


@contextmanager
def receiver(address: str = "127.0.0.1", key_pair: KeyPair | None = None) -> Iterator[Receiver]:
    """Run a receiver. Without `key_pair`, it uses a test certificate for 127.0.0.1, whatever `address` is."""
    state = Receiver()
    with https_server(
        partial(_Handler, state), key_pair or authority().issue_member("receiver"), address
    ) as state.port:
        try:
            yield state
        finally:
            if state.silent:
                state.silent.set()

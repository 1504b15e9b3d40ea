"""Holdfast's end of the protocol in node_scripts/relay_server.sh. Nothing that the node sends is trusted."""

import re
import time
from collections import deque
from collections.abc import Iterator

from holdfast.adapters.storage.relayed import NodeRequest, NodeResponse, RelayedRequests, error_response
from holdfast.adapters.transports.base import Duplex
from holdfast.adapters.transports.relay_scope import StepScope
from holdfast.errors import HoldfastError, PermanentError, TransientError

# Enough for a login script's output, or for a URL with a session token.
_MAX_LINE_BYTES = 32 * 1024
_MAX_UPLOAD_BYTES = 5 << 30  # as in S3
_REQUEST = re.compile(r"request (-|[0-9]{1,10}) (-|[A-Za-z0-9+/=]{24}) (\S+)")


class RelaySession:
    """Answers one step's requests. `error` is a fault on Holdfast's side that made one of them fail."""

    def __init__(self, requests: RelayedRequests, scope: StepScope) -> None:
        self._requests, self._scope = requests, scope
        self.error: HoldfastError | None = None

    def serve(self, duplex: Duplex, deadline: float) -> None:
        """Serve until the step ends or the monotonic `deadline` passes. Raises the connection's errors."""
        stream = _Stream(duplex)
        while time.monotonic() < deadline and (line := stream.line()) is not None:
            if match := _REQUEST.fullmatch(line):
                self._answer(stream, *match.groups())

    def _answer(self, stream: "_Stream", size_text: str, md5: str, url: str) -> None:
        size = 0 if size_text == "-" else int(size_text)
        if size > _MAX_UPLOAD_BYTES:
            raise PermanentError("upload_too_large", f"the node announced {size} bytes in one request")
        body = stream.body(size)
        settings = self._scope.settings_for(url)
        if settings is None:
            self._respond(
                stream, error_response(PermanentError("upload_denied", "Holdfast did not grant this request"))
            )
            return
        request = NodeRequest(url, None if size_text == "-" else body, size, md5.strip("-"), settings)
        with self._requests.answer(request) as response:
            self.error = response.error or self.error
            self._respond(stream, response)

    def _respond(self, stream: "_Stream", response: NodeResponse) -> None:
        stream.skip_body()
        stream.send(b"%d\n" % response.status)
        for chunk in filter(None, response.body):
            stream.send(b"%d\n%b" % (len(chunk), chunk))
            if stream.line() != "next":
                raise _interrupted()
        stream.send(b"0\n")


class _Stream:
    """Reads lines and bodies from the node, and never holds more than one received chunk."""

    def __init__(self, duplex: Duplex) -> None:
        self.send, self._receive = duplex.send, duplex.receive
        self._buffer = b""
        self._body_left = 0
        self._failure: HoldfastError | None = None

    def line(self) -> str | None:
        """Return the next line, or None at the end."""
        while b"\n" not in self._buffer:
            if len(self._buffer) > _MAX_LINE_BYTES:
                raise _interrupted()
            if not (data := self._receive()):
                return None
            self._buffer += data
        line, _, self._buffer = self._buffer.partition(b"\n")
        return line.decode("ascii", "replace")

    def body(self, size: int) -> Iterator[bytes]:
        """Return the next `size` bytes. The iterator raises an error if they do not all arrive."""
        self._body_left = size
        return self._rest_of_body()

    def skip_body(self) -> None:
        """Discard what a refused upload has left unread, or raise the error that interrupted it."""
        if self._failure:
            raise self._failure
        deque(self._rest_of_body(), maxlen=0)

    def _rest_of_body(self) -> Iterator[bytes]:
        while self._body_left:
            try:
                data = self._buffer or self._receive()
            except HoldfastError:
                data = b""
            if not data:
                self._failure = _interrupted()
                raise self._failure
            chunk, self._buffer = data[: self._body_left], data[self._body_left :]
            self._body_left -= len(chunk)
            yield chunk


def _interrupted() -> TransientError:
    return TransientError("node_unreachable", "the transfer was interrupted")

"""The contract for requests to a cluster's API server."""

import json
from collections.abc import Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Any, Literal, Protocol, Self
from urllib.parse import quote

from holdfast.errors import PermanentError

type Method = Literal["GET", "POST", "PATCH"]
type Body = dict[str, Any] | bytes  # JSON, or Kubernetes' protobuf


@dataclass(frozen=True)
class ApiResponse:
    """An HTTP status and a JSON body. The body may contain secrets, even in an error response."""

    status: int
    body: dict[str, Any] = field(repr=False)

    @property
    def ok(self) -> bool:
        return 200 <= self.status < 300

    @classmethod
    def parse(cls, status: int, data: bytes) -> Self:
        """Parse a response. Raises PermanentError `kubernetes_refused` if a 2xx body is not a JSON object."""
        try:
            body = json.loads(data)
        except ValueError, RecursionError:
            body = None
        response = cls(status, body if isinstance(body, dict) else {})
        if response.ok and not isinstance(body, dict):
            raise PermanentError(
                "kubernetes_refused",
                "the API server's response is not a JSON object",
                hint="Check that the kubeconfig points to an API server, not to a proxy or a sign-in page.",
            )
        return response


class ClusterApi(Protocol):
    def request(self, method: Method, path: str, body: Body | None = None) -> ApiResponse:
        """Send one request, without retries, and return the response whatever its status.

        Raises TransientError `kubernetes_unreachable` if there is no response; a write may have succeeded anyway.
        """

    def close(self) -> None: ...


@dataclass(frozen=True)
class ApiStream:
    """A response whose body is still arriving. `retry_after` is the header's value in seconds, if it was sent."""

    status: int
    chunks: Iterator[bytes]
    retry_after: float | None = None


class DirectApi(ClusterApi, Protocol):
    """A connection of Holdfast's own to an API server, not one through a node."""

    @property
    def server(self) -> str:
        """The host and port, for messages."""

    def stream(self, path: str) -> AbstractContextManager[ApiStream]:
        """Send a GET request, without retries, and read the response piece by piece, whatever its status.

        Raises TransientError `kubernetes_unreachable`, also while the body is read.
        """


def encode_body(body: Body | None) -> bytes | None:
    """Return a request body, with JSON as Go writes it.

    The API server keeps embedded JSON, such as a ControllerRevision's data, byte for byte. In any other form, that
    immutable field would seem changed in every later patch.
    """
    if not isinstance(body, dict):
        return body
    text = json.dumps(body, separators=(",", ":"), ensure_ascii=False)
    for character in "<>&\u2028\u2029":
        text = text.replace(character, f"\\u{ord(character):04x}")
    return text.encode(errors="backslashreplace")


def content_type(method: Method, body: Body | None) -> str:
    """Return the media type of a request body. Patches are JSON merge patches, which every kind accepts."""
    if isinstance(body, bytes):
        return "application/vnd.kubernetes.protobuf"
    return "application/merge-patch+json" if method == "PATCH" else "application/json"


@dataclass(frozen=True)
class Resource:
    """An API resource: one kind of object, in a version that the API server serves."""

    api_version: str
    kind: str
    plural: str
    namespaced: bool

    @property
    def group(self) -> str:
        return self.api_version.rpartition("/")[0]

    def path(self, namespace: str = "", name: str = "") -> str:
        scope = ("namespaces", namespace) if namespace and self.namespaced else ()
        segments = (quote(each, safe="") for each in (*scope, self.plural, name) if each)
        return "/".join((api_root(self.api_version), *segments))


def api_root(api_version: str) -> str:
    return f"/{'apis' if '/' in api_version else 'api'}/{quote(api_version)}"

"""A minimal Kubernetes API client that returns plain JSON.

The official client's models are not used, because they reject unexpected values even in fields that we never read.
Requests are not retried: a second POST could create a duplicate, and Step Functions already retries.
"""

import json
import ssl
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from types import TracebackType
from typing import Any, Self
from urllib.parse import urlencode, urlsplit

import urllib3
import websocket as websockets
from kubernetes.client import ApiClient, ApiException, Configuration
from pydantic import SecretStr

from holdfast.adapters.transports.cluster_api import ApiResponse, ApiStream, Body, Method, content_type, encode_body
from holdfast.adapters.transports.kubernetes import websocket
from holdfast.adapters.transports.kubernetes.failures import connection_error, is_proxy_error, response_error
from holdfast.adapters.transports.kubernetes.tls import tls_context
from holdfast.errors import PermanentError
from holdfast.models.credentials import KubernetesAccess

# Connect and read timeouts.
TIMEOUTS_S = (10.0, 20.0)
# An API server gives up on a list after 60 seconds, and its own error is more useful than a timeout.
_STREAM_TIMEOUT = urllib3.Timeout(connect=TIMEOUTS_S[0], read=70.0)
_CHUNK_BYTES = 1 << 18
_CONNECTIONS = 8

type Object = dict[str, Any]


class KubernetesApi:
    """One cluster's API.

    Methods raise `kubernetes_unauthorized`, `kubernetes_forbidden`, `kubernetes_not_found`, `kubernetes_refused`,
    `kubernetes_untrusted`, `kubernetes_pod_refused` (permanent) or `kubernetes_unreachable` (transient).
    """

    concurrency = _CONNECTIONS  # how many threads may send requests at once

    def __init__(self, access: KubernetesAccess, current_token: Callable[[], SecretStr] | None = None) -> None:
        """`current_token` replaces a token that expires. It is called for each request."""
        self._server = access.server
        self._server_name = access.server_name
        self._tls = tls_context(access)
        self._token, self._current_token = access.token, current_token
        self._client = ApiClient(Configuration(host=access.server))
        self._client.rest_client.pool_manager = self._pool = pool(access, self._tls)

    @property
    def _headers(self) -> dict[str, str]:
        headers = {"Accept": "application/json", "User-Agent": "holdfast"}
        if (token := self._current_token() if self._current_token else self._token) is not None:
            headers["Authorization"] = f"Bearer {token.get_secret_value()}"
        return headers

    @property
    def server(self) -> str:
        """The host and port, for error messages."""
        return urlsplit(self._server).netloc

    def pods(self, namespace: str, *, labels: str = "") -> list[Object]:
        path = f"{_pods_path(namespace)}?{urlencode({'labelSelector': labels})}"
        return list(self._request(f"list the pods in {namespace}", "GET", path).get("items") or [])

    def pod(self, namespace: str, name: str) -> Object | None:
        """Return the pod, or None if it does not exist."""
        return self._request_or_none(
            f"read the pod {namespace}/{name}", "GET", f"{_pods_path(namespace)}/{name}", none_on=(404,)
        )

    def create_pod(self, namespace: str, body: Object) -> Object | None:
        """Create and return the pod, or return None if the name is taken."""
        action = f"create the pod {namespace}/{body['metadata']['name']}"
        return self._request_or_none(action, "POST", _pods_path(namespace), body, none_on=(409,))

    def delete_pod(self, namespace: str, name: str, *, uid: str = "") -> None:
        """Delete the pod with its default grace period. The pod disappears once its node confirms the shutdown.

        A missing pod, or one with a different `uid`, is ignored.
        """
        options: Object = {"preconditions": {"uid": uid}} if uid else {}
        action, path = f"delete the pod {namespace}/{name}", f"{_pods_path(namespace)}/{name}"
        self._request_or_none(action, "DELETE", path, options, none_on=(404, 409))

    def nodes(self, *, labels: str) -> list[Object]:
        path = f"/api/v1/nodes?{urlencode({'labelSelector': labels})}"
        return list(self._request("list the nodes", "GET", path).get("items") or [])

    def node(self, name: str) -> Object | None:
        """Return the node, or None if it does not exist."""
        return self._request_or_none(f"read the node {name}", "GET", f"/api/v1/nodes/{name}", none_on=(404,))

    def connect(
        self, namespace: str, pod: str, subresource: str, query: Sequence[tuple[str, str]]
    ) -> websockets.WebSocket:
        """Open a websocket to a pod's `exec` or `portforward`. The query appears in the API server's audit log."""
        path = f"{urlsplit(self._server).path}{_pods_path(namespace)}/{pod}/{subresource}?{urlencode(query)}"
        # Omit Accept: the server returns 406 for an upgrade that requests JSON (seen in 1.20).
        headers = [f"{name}: {value}" for name, value in self._headers.items() if name != "Accept"]
        action = f"open {subresource} on the pod {namespace}/{pod}"
        return websocket.connect(self._server, self._tls, self._server_name, path, headers, action)

    def request(self, method: Method, path: str, body: Body | None = None) -> ApiResponse:
        """Implement `ClusterApi` (adapters/transports/cluster_api.py)."""
        status, content = self._send(method, path, body, content_type(method, body))
        if status == 404 and is_proxy_error(content):
            raise response_error("reach the API server", status, content)
        return ApiResponse.parse(status, content)

    @contextmanager
    def stream(self, path: str) -> Iterator[ApiStream]:
        """Implement `DirectApi` (adapters/transports/cluster_api.py)."""
        try:
            response = self._pool.request(
                "GET", self._server + path, headers=self._headers, timeout=_STREAM_TIMEOUT, preload_content=False
            )
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise connection_error(self.server, error) from None
        delay = response.headers.get("Retry-After", "").strip()
        try:
            yield ApiStream(response.status, self._chunks(response), float(delay) if delay.isdecimal() else None)
        finally:
            response.close()  # a connection whose response was read to the end is already back in the pool

    def _chunks(self, response: urllib3.BaseHTTPResponse) -> Iterator[bytes]:
        try:
            yield from response.stream(_CHUNK_BYTES)
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise connection_error(self.server, error) from None

    def close(self) -> None:
        self._client.close()  # type: ignore[no-untyped-call]  # untyped client

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _send(self, method: str, path: str, body: Body | None, media_type: str) -> tuple[int, bytes]:
        headers = dict(self._headers) | ({"Content-Type": media_type} if body is not None else {})
        try:
            if body:  # the official client would encode it in its own way
                timeout = urllib3.Timeout(connect=TIMEOUTS_S[0], read=TIMEOUTS_S[1])
                sent = self._pool.request(
                    method, self._server + path, body=encode_body(body), headers=headers, timeout=timeout
                )
                return sent.status, sent.data
            response = self._client.call_api(
                method, self._server + path, header_params=headers, body=body, _request_timeout=TIMEOUTS_S
            )
            return int(response.status), bytes(response.read())  # type: ignore[no-untyped-call]  # untyped client
        except (urllib3.exceptions.HTTPError, ApiException, OSError) as error:
            raise connection_error(self.server, error) from None

    def _request(self, action: str, method: str, path: str) -> Object:
        content = self._request_or_none(action, method, path)
        if content is None:
            raise ValueError("unexpected None for a request without `none_on`")
        return content

    def _request_or_none(
        self, action: str, method: str, path: str, body: Object | None = None, *, none_on: tuple[int, ...] = ()
    ) -> Object | None:
        status, content = self._send(method, path, body, "application/json")
        if status in none_on and not is_proxy_error(content):
            return None
        if not 200 <= status < 300:
            raise response_error(action, status, content)
        value = _json(content)
        if value is None:
            raise PermanentError(
                "kubernetes_refused",
                f"could not {action}: {self.server} did not return a JSON object",
                hint="Check that the URL points to the API server, not to a proxy or sign-in page.",
            )
        return value


def _pods_path(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/pods"


def _json(body: bytes) -> Object | None:
    try:
        value = json.loads(body)
    except ValueError:
        return None
    return dict(value) if isinstance(value, Mapping) else None


def pool(access: KubernetesAccess, context: ssl.SSLContext) -> urllib3.PoolManager:
    """Build a connection pool to replace the official client's.

    It uses an in-memory TLS context, ignores the environment's proxy and never retries a request that was sent.
    """
    retries = urllib3.Retry(total=None, connect=1, read=0, redirect=0, status=0, other=0, raise_on_redirect=False)
    return urllib3.PoolManager(
        ssl_context=context,
        retries=retries,
        maxsize=_CONNECTIONS,
        server_hostname=access.server_name or urlsplit(access.server).hostname,
    )

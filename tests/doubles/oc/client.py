"""An HTTP client of the Kubernetes API, for `oc` and the simulated controllers."""

import http.client
import json
import socket
import ssl
import threading
from collections.abc import Iterator
from typing import Any, Self
from urllib.parse import urlencode

from doubles.oc.failures import ApiStatusError, UnreachableError
from doubles.oc.kubeconfig import Access, load_kubeconfig
from holdfast_emulator.machines.apiserver.kinds import Kind

type Object = dict[str, Any]

MERGE_PATCH = "application/merge-patch+json"
_JSON = "application/json"
_PAGE_SIZE = 500


class Api:
    """A client that reuses one connection per thread. `timeout_s` limits each request; None means no limit."""

    def __init__(
        self, access: Access, timeout_s: float | None = None, headers: tuple[tuple[str, str], ...] = ()
    ) -> None:
        self._access, self._timeout_s, self._headers = access, timeout_s, headers
        self._connections: dict[int, http.client.HTTPSConnection] = {}

    def __del__(self) -> None:
        for each in self._connections.values():
            each.close()

    @classmethod
    def from_kubeconfig(cls, kubeconfig: str, timeout_s: float | None = None) -> Self:
        return cls(load_kubeconfig(kubeconfig), timeout_s)

    def impersonate(self, user: str, *groups: str) -> "Api":
        """Return a client that impersonates `user`. Only an administrator may do this."""
        headers = [("Impersonate-User", user), *(("Impersonate-Group", each) for each in groups)]
        return Api(self._access, self._timeout_s, tuple(headers))

    def get(self, kind: Kind, namespace: str, name: str) -> Object:
        return self._request_json("GET", kind.path(namespace, name))

    def items(self, kind: Kind, namespace: str = "", *, labels: str = "", fields: str = "") -> list[Object]:
        """List objects, adding the kind and apiVersion that list responses omit."""
        objects: list[Object] = []
        for page in self._pages(kind.path(namespace), labels, fields, _JSON):
            objects += [{"apiVersion": kind.api_version, "kind": kind.name, **each} for each in page.get("items") or []]
        return objects

    def table(self, kind: Kind, namespace: str, name: str = "", *, labels: str = "", fields: str = "") -> list[Object]:
        """Return one Table per page."""
        accept = f"{_JSON};as=Table;v=v1;g=meta.k8s.io,{_JSON}"
        if name:
            return [self._request_json("GET", kind.path(namespace, name), accept=accept)]
        return list(self._pages(kind.path(namespace), labels, fields, accept))

    def create(self, kind: Kind, namespace: str, value: Object) -> Object:
        return self._request_json("POST", kind.path(namespace), value)

    def replace(self, kind: Kind, namespace: str, value: Object, subresource: str = "") -> Object:
        return self._request_json("PUT", kind.path(namespace, value["metadata"]["name"], subresource), value)

    def patch(self, kind: Kind, namespace: str, name: str, patch: Object, subresource: str = "") -> Object:
        return self._request_json("PATCH", kind.path(namespace, name, subresource), patch, MERGE_PATCH)

    def delete(self, kind: Kind, namespace: str, name: str) -> Object:
        return self._request_json("DELETE", kind.path(namespace, name), {"propagationPolicy": "Background"})

    def create_raw(self, path: str, value: Object) -> Object:
        return self._request_json("POST", path, value)

    def raw(self, path: str) -> str:
        return self._request_bytes("GET", path, b"", {}).decode()

    def watch(self, kind: Kind, namespace: str = "", *, since: str = "", timeout_s: int = 60) -> Iterator[Object]:
        """Yield {"type", "object"} events until the server closes the watch."""
        query = {"watch": "1", "timeoutSeconds": timeout_s, **({"resourceVersion": since} if since else {})}
        connection = self._connection(timeout_s + 10)
        try:
            response = self._request(connection, "GET", f"{kind.path(namespace)}?{urlencode(query)}", b"", {})
            while line := response.readline():
                yield json.loads(line)
        finally:
            connection.close()

    def _pages(self, path: str, labels: str, fields: str, accept: str) -> Iterator[Object]:
        query = {"limit": str(_PAGE_SIZE)}
        query |= {"labelSelector": labels} if labels else {}
        query |= {"fieldSelector": fields} if fields else {}
        while True:
            page = self._request_json("GET", f"{path}?{urlencode(query)}", accept=accept)
            yield page
            token = page.get("metadata", {}).get("continue")
            if not token:
                return
            query["continue"] = token

    def _request_json(
        self, method: str, path: str, value: Object | None = None, content_type: str = _JSON, accept: str = _JSON
    ) -> Object:
        body = b"" if value is None else json.dumps(value).encode()
        headers = {"Accept": accept, **({"Content-Type": content_type} if body else {})}
        return dict(json.loads(self._request_bytes(method, path, body, headers)))

    def _request_bytes(self, method: str, path: str, body: bytes, headers: dict[str, str]) -> bytes:
        thread_id = threading.get_ident()
        cached = self._connections.pop(thread_id, None)
        connection = cached or self._connection(self._timeout_s)
        try:
            content = self._request(connection, method, path, body, headers).read()
        except ApiStatusError:
            self._connections[thread_id] = connection
            raise
        except UnreachableError as error:
            connection.close()
            if cached and isinstance(error.__cause__, ConnectionError):  # closed since the last request
                return self._request_bytes(method, path, body, headers)
            raise
        except (OSError, http.client.HTTPException) as error:  # the server stopped in the middle of its response
            connection.close()
            raise _unreachable(error, self._address) from error
        except BaseException:
            connection.close()
            raise
        self._connections[thread_id] = connection
        return content

    def _request(
        self, connection: http.client.HTTPConnection, method: str, path: str, body: bytes, headers: dict[str, str]
    ) -> http.client.HTTPResponse:
        if self._access.token:
            headers = {**headers, "Authorization": f"Bearer {self._access.token}"}
        try:
            self._send(connection, method, path, body, headers)
            response = connection.getresponse()
            error_body = response.read() if response.status >= http.HTTPStatus.BAD_REQUEST else None
        except (OSError, http.client.HTTPException) as error:
            raise _unreachable(error, self._address) from error
        if error_body is not None:
            raise _parse_error(response.status, error_body)
        return response

    def _send(
        self, connection: http.client.HTTPConnection, method: str, path: str, body: bytes, headers: dict[str, str]
    ) -> None:
        """Send headers individually, because Impersonate-Group is repeated for each group."""
        connection.putrequest(method, path, skip_accept_encoding=True)
        for name, value in (*headers.items(), *self._headers, ("Content-Length", str(len(body)))):
            connection.putheader(name, value)
        connection.endheaders(body or None)

    @property
    def _address(self) -> str:
        return f"{self._access.host}:{self._access.port}"

    def _connection(self, timeout_s: float | None) -> http.client.HTTPSConnection:
        access = self._access
        return http.client.HTTPSConnection(access.host, access.port, timeout=timeout_s, context=access.context)


def _unreachable(error: Exception, address: str) -> UnreachableError:
    if isinstance(error, ConnectionRefusedError):
        return UnreachableError(
            f"The connection to the server {address} was refused - did you specify the right host or port?"
        )
    return UnreachableError(f"Unable to connect to the server: {_describe_error(error, address)}")


def _describe_error(error: Exception, address: str) -> str:
    match error:
        case TimeoutError():
            return "net/http: request canceled (Client.Timeout exceeded while awaiting headers)"
        case ssl.SSLCertVerificationError():
            return f"x509: {error.verify_message}"
        case ConnectionResetError() if not isinstance(error, http.client.RemoteDisconnected):
            return f"read tcp {address}: read: connection reset by peer"
        case http.client.RemoteDisconnected() | ssl.SSLEOFError() | http.client.IncompleteRead():
            return "EOF"
        case socket.gaierror():
            return f"dial tcp: lookup {address.rpartition(':')[0]}: no such host"
        case _:
            return str(error)


def _parse_error(status: int, body: bytes) -> ApiStatusError:
    try:
        fields = dict(json.loads(body))
        return ApiStatusError(status, fields.get("reason", ""), str(fields["message"]))
    except ValueError, KeyError, TypeError:
        if status == http.HTTPStatus.NOT_FOUND:
            return ApiStatusError(status, "NotFound", "the server could not find the requested resource")
        text = body.decode(errors="replace").strip()
        message = f"an error on the server ({json.dumps(text)}) has prevented the request from succeeding"
        return ApiStatusError(status, "InternalError", message)

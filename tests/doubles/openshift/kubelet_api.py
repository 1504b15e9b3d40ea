"""The kubelet's API client: authenticates with a certificate file, and uses the first reachable server."""

import http.client
import json
import ssl
from collections.abc import Iterator
from pathlib import Path
from typing import Any

CA = "/etc/kubernetes/kubelet-ca.crt"
API_PORT = 6443


class UnreachableError(Exception):
    """No API server is reachable."""


class Api:
    """A client that reuses one connection until it fails."""

    def __init__(self, servers: list[str], certificate: Path) -> None:
        self._servers, self._certificate = servers, certificate
        self._cached: http.client.HTTPSConnection | None = None

    def request(self, method: str, path: str, body: dict[str, Any] | None = None) -> tuple[int, dict[str, Any]]:
        """Return the status and the object.

        Tries the next server after a 5xx, and raises UnreachableError if all fail.
        """
        for connection in self._connections():
            try:
                text = json.dumps(body) if body is not None else None
                connection.request(method, path, text, {"Content-Type": "application/json"})
                response = connection.getresponse()
                content = response.read()
            except OSError, http.client.HTTPException:
                connection.close()
                continue
            if response.status >= http.HTTPStatus.INTERNAL_SERVER_ERROR:
                connection.close()
                continue
            self._cached = connection
            return response.status, json.loads(content) if content.startswith(b"{") else {}
        self._cached = None
        raise UnreachableError

    def store(self, collection: str, value: dict[str, Any], *, status: bool = False) -> None:
        """Replace or create the object. With `status`, also write its status subresource."""
        path = f"{collection}/{value['metadata']['name']}"
        code, _ = self.request("PUT", path, value)
        if code == http.HTTPStatus.NOT_FOUND:
            self.request("POST", collection, value)
        if status:
            self.request("PUT", f"{path}/status", value)

    def _connections(self) -> Iterator[http.client.HTTPSConnection]:
        if self._cached:
            yield self._cached
        for server in self._servers:
            context = ssl.create_default_context(cafile=CA)
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the test CAs have no key identifier
            context.load_cert_chain(self._certificate)
            yield http.client.HTTPSConnection(server, API_PORT, timeout=3, context=context)

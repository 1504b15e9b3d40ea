"""Fetch a member's Prometheus metrics from its client port."""

import socket
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException

from holdfast.adapters.etcd.connection import Dial, expected_server_name, resolve_address
from holdfast.adapters.etcd.handshake import tls_context
from holdfast.errors import TransientError
from holdfast.models.credentials import EtcdTls

_MAX_BYTES = 8 << 20


def fetch_metrics(endpoint: str, tls: EtcdTls, server_name: str | None, timeout_s: float, dial: Dial | None) -> str:
    """Raises TransientError `etcd_unreachable`, as when the member serves HTTP on another port."""
    name = expected_server_name(endpoint, server_name)
    try:
        with (
            resolve_address(endpoint, dial) as address,
            socket.create_connection(address, timeout=timeout_s) as plain,
            tls_context(tls, "http/1.1").wrap_socket(plain, server_hostname=name) as secure,
        ):
            connection = HTTPConnection(*address)
            connection.sock = secure
            connection.request("GET", "/metrics")
            with connection.getresponse() as response:
                if response.status != HTTPStatus.OK:
                    raise HTTPException(f"HTTP status {response.status}")
                return response.read(_MAX_BYTES).decode(errors="replace")
    except (OSError, HTTPException) as error:
        raise TransientError("etcd_unreachable", f"{endpoint}: cannot read its metrics: {error}") from error

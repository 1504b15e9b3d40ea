"""Rancher's proxy to a cluster's API server, which strips the path prefix and replaces the user's token."""

import select
import socket
import ssl
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler
from urllib.parse import urlsplit

from builders.kubernetes_state import TOKEN, KubernetesApiServer

_CHUNK = 32 * 1024
_NOT_FORWARDED = {"host", "authorization", "content-length", "connection", "transfer-encoding"}


def relay(client: BaseHTTPRequestHandler, server: KubernetesApiServer, path: str, body: bytes) -> None:
    """Forward a request. Rancher would use its own account and impersonate the caller; here there is only one user."""
    headers = {name: value for name, value in client.headers.items() if name.lower() not in _NOT_FORWARDED}
    headers["Authorization"] = f"Bearer {TOKEN}"
    context = ssl.create_default_context(cadata=server.authority.certificate)
    address = urlsplit(server.url)
    if "websocket" in client.headers.get("Upgrade", ""):
        plain = socket.create_connection((str(address.hostname), address.port or 443), timeout=10)
        with context.wrap_socket(plain, server_hostname=str(address.hostname)) as upstream:
            lines = [f"GET {path} HTTP/1.1", f"Host: {address.netloc}", "Connection: Upgrade"]
            lines += [f"{name}: {value}" for name, value in headers.items()]
            upstream.sendall(("\r\n".join(lines) + "\r\n\r\n").encode())
            client.close_connection = True
            _tunnel(client.connection, upstream)
        return
    connection = HTTPSConnection(str(address.hostname), address.port, context=context, timeout=30)
    try:
        connection.request(client.command, path, body or None, headers)
        response = connection.getresponse()
        data = response.read()
    finally:
        connection.close()
    client.send_response(response.status)
    client.send_header("Content-Type", response.headers.get("Content-Type", ""))
    client.send_header("Content-Length", str(len(data)))
    client.end_headers()
    client.wfile.write(data)


def _tunnel(client: ssl.SSLSocket, server: ssl.SSLSocket) -> None:
    """Copy data in both directions until one side closes."""
    peers = {client: server, server: client}
    while True:
        ready = [each for each in peers if each.pending()] or select.select(list(peers), [], [], 60)[0]
        for each in ready:
            try:
                data = each.recv(_CHUNK)
                if not data:
                    return
                peers[each].sendall(data)
            except OSError:
                return

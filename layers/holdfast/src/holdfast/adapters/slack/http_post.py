"""A minimal HTTP POST, for functions that must start quickly and have no time to import an HTTP library."""

import ssl
from collections.abc import Mapping
from functools import cache
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import NamedTuple
from urllib.parse import urlsplit

# Slack's responses echo the whole message, but are never larger than this.
_MAX_RESPONSE_BYTES = 4 * 1024**2


class HttpResponse(NamedTuple):
    """An HTTP response with lower-case header names."""

    status: int
    headers: Mapping[str, str]
    body: bytes


class NoResponseError(Exception):
    """The request timed out, or the response was not HTTP. The message names only the URL's host."""


def post(url: str, body: bytes, headers: Mapping[str, str], *, timeout_s: float) -> HttpResponse:
    """Send a POST request without following redirects."""
    parts = urlsplit(url)
    host = str(parts.hostname)
    connection: HTTPConnection
    if parts.scheme == "https":
        connection = HTTPSConnection(host, parts.port, timeout=timeout_s, context=_tls_context())
    else:
        connection = HTTPConnection(host, parts.port, timeout=timeout_s)
    try:
        connection.request("POST", parts.path or "/", body, dict(headers))
        response = connection.getresponse()
        received = {name.lower(): value for name, value in response.getheaders()}
        return HttpResponse(response.status, received, response.read(_MAX_RESPONSE_BYTES))
    except (OSError, HTTPException) as error:
        # The original error may echo the path, which can be a secret.
        raise NoResponseError(f"{host}: {type(error).__name__}") from None
    finally:
        connection.close()


@cache
def _tls_context() -> ssl.SSLContext:
    return ssl.create_default_context()

"""A client for the deployed HTTP API, using real HTTP and SigV4 signatures."""

import json
import urllib.error
import urllib.request
from dataclasses import dataclass
from typing import Any

import boto3
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest

from builders.http_api import HttpResponse


@dataclass(frozen=True)
class HttpClient:
    """Signs requests with `session`, or sends them unsigned if there is none."""

    address: str
    session: boto3.Session | None = None

    def get(self, path: str) -> HttpResponse:
        return self._send("GET", path, None, {})

    def post(self, path: str, payload: Any = None, *, key: str = "") -> HttpResponse:
        return self._send("POST", path, payload, {"Idempotency-Key": key} if key else {})

    def _send(self, method: str, path: str, payload: Any, headers: dict[str, str]) -> HttpResponse:
        body = b"" if payload is None else json.dumps(payload).encode()
        headers = {"Content-Type": "application/json", **headers}
        request = AWSRequest(method, self.address + path, headers=headers, data=body)
        if self.session:
            credentials = self.session.get_credentials()
            SigV4Auth(credentials, "execute-api", self.session.region_name).add_auth(request)
        http_request = urllib.request.Request(  # noqa: S310 - the embedded stack's address
            request.url, data=body or None, headers=dict(request.headers.items()), method=method
        )
        try:
            response = urllib.request.urlopen(http_request, timeout=60)  # noqa: S310
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return HttpResponse(response.status, dict(response.headers.items()), response.read().decode())

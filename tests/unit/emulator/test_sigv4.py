"""Signature verification accepts requests signed by botocore and rejects altered ones."""

from typing import Any

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from holdfast_emulator.localstack_plugin.sigv4 import is_valid_signature, signature_of

URL = "http://127.0.0.1:4566/_aws/execute-api/ab12/v1/clusters/prod-1/backups"


def signed(query: str = "", body: bytes = b"{}") -> dict[str, Any]:
    request = AWSRequest("POST", URL + query, headers={"Host": "127.0.0.1:4566", "X-Note": " a   b "}, data=body)
    SigV4Auth(Credentials("AKID", "secret", "token"), "execute-api", "eu-west-1").add_auth(request)
    pairs = [part.split("=") for part in query.removeprefix("?").split("&") if part]
    return {
        "method": "POST",
        "path": URL.partition(":4566")[2],
        "query": [(name, value.replace("%20", " ")) for name, value in pairs],
        "headers": {name.lower(): value for name, value in request.headers.items()},
        "body": body,
    }


@pytest.mark.parametrize("query", ["", "?limit=2&cursor=a%20b"])
def test_botocore_signature_is_accepted(query: str) -> None:
    request = signed(query)
    found = signature_of(request["headers"]["authorization"])
    assert found is not None
    assert found.key == "AKID"
    assert is_valid_signature(found, "secret", **request)
    assert not is_valid_signature(found, "another", **request)


@pytest.mark.parametrize(
    "change", [{"method": "GET"}, {"path": "/v1/clusters/prod-2/backups"}, {"body": b"{ }"}, {"query": [("a", "b")]}]
)
def test_altered_request_is_rejected(change: dict[str, Any]) -> None:
    request = signed()
    found = signature_of(request["headers"]["authorization"])
    assert found is not None
    assert not is_valid_signature(found, "secret", **request | change)


@pytest.mark.parametrize("header", ["", "Bearer x", "AWS4-HMAC-SHA256 Credential=a/b", "AWS a:b"])
def test_other_authorization_headers_are_not_parsed(header: str) -> None:
    assert signature_of(header) is None

"""Equivalent requests get the same response, and invalid ones are rejected with a specific code."""

import base64
import io
import json
from urllib.parse import urljoin

import pytest

from builders.http_api import HttpApi, event_of
from builders.services import MemoryServices, services_with
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.access import AccessSpec
from holdfast.runtime.handler import logger

BACKUPS = "/clusters/prod-1/backups"
FORCED = '{"force": true}'


@pytest.fixture
def services() -> MemoryServices:
    return services_with()


def started(services: MemoryServices) -> list[dict[str, object]]:
    return [json.loads(payload) for payload in services.executions.payloads.values()]


@pytest.mark.parametrize("caller", [None, "", "AIDAEXAMPLE", "amira"])
def test_unauthenticated_request_starts_nothing(services: MemoryServices, caller: str) -> None:
    response = HttpApi(services, caller).post(BACKUPS)
    assert (response.status, response.value["code"], started(services)) == (403, "caller_unknown", [])


def test_headers_cannot_change_the_callers_identity(services: MemoryServices) -> None:
    services.access.put(AccessSpec())
    forged = {"X-Amzn-User-Arn": "arn:aws:iam::123456789012:root", "userArn": "arn:aws:iam::123456789012:root"}
    response = HttpApi(services).call("POST", BACKUPS, headers=forged)
    assert (response.status, response.value["code"], started(services)) == (403, "access_denied", [])


@pytest.mark.parametrize(
    "path", [f"{BACKUPS}/", f"{BACKUPS}//", "/clusters//prod-1/backups", "/clusters/prod-1/backup%73"]
)
def test_non_canonical_path_cannot_bypass_a_policy(services: MemoryServices, path: str) -> None:
    response = HttpApi(services).post(path)
    assert (response.status, response.value["code"], started(services)) == (404, "route_unknown", [])
    decoded = event_of("POST", BACKUPS) | {"requestContext": event_of("POST", path)["requestContext"]}
    assert (HttpApi(services).send(decoded).status, started(services)) == (404, [])
    assert HttpApi(services).get("/clusters/").status == 200


@pytest.mark.parametrize("type_", ["application/json", "application/json; charset=utf-8", "", None])
@pytest.mark.parametrize("body", [FORCED.encode(), b"\xef\xbb\xbf" + FORCED.encode(), b'\r\n{"force":\r\n true}\r\n'])
def test_body_is_accepted_in_any_supported_encoding(services: MemoryServices, body: bytes, type_: str | None) -> None:
    headers = {} if type_ is None else {"CONTENT-TYPE": type_}
    encoded = base64.b64encode(body).decode()
    for text, is_encoded in ((body.decode(), False), (encoded, True)):
        event = event_of("POST", BACKUPS, body=text, headers=headers, base64=is_encoded)
        assert HttpApi(services).send(event).status == 202
    assert [each["force"] for each in started(services)] == [True, True]


def test_default_content_type_of_curl_is_read_as_json(services: MemoryServices) -> None:
    headers = {"content-type": "application/x-www-form-urlencoded"}
    event = event_of("POST", BACKUPS, body=FORCED, headers=headers)
    assert HttpApi(services).send(event).status == 202


@pytest.mark.parametrize(
    ("body", "encoded", "status", "code"),
    [
        ("x" * 65_537, False, 413, "request_too_large"),
        ("eHh4" * 30_000, True, 413, "request_too_large"),
        (base64.b64encode(b'{"force": "\xff"}').decode(), True, 400, "body_unreadable"),
        ("{not base64}", True, 400, "body_unreadable"),
        ("{", False, 400, "input_invalid"),
        ("[1]", False, 400, "input_invalid"),
        ('{"force": "sure"}', False, 400, "input_invalid"),
        ('{"forced": true}', False, 400, "input_invalid"),
    ],
)
def test_invalid_body_is_rejected(services: MemoryServices, body: str, encoded: bool, status: int, code: str) -> None:
    response = HttpApi(services).send(event_of("POST", BACKUPS, body=body, base64=encoded))
    assert (response.status, response.value["code"], started(services)) == (status, code, [])
    assert response.headers["Content-Type"] == "application/problem+json"


def test_error_names_the_field_but_not_its_value(services: MemoryServices) -> None:
    response = HttpApi(services).post(BACKUPS, {"force": "hunter2"})
    assert response.value["detail"].startswith("force: ")
    assert "hunter2" not in response.text


@pytest.mark.parametrize(
    ("error", "status", "retry"),
    [(TransientError("state_unavailable", "503"), 503, "5"), (PermanentError("state_refused", "no"), 500, None)],
)
def test_error_family_determines_the_status(
    services: MemoryServices, error: HoldfastError, status: int, retry: str | None
) -> None:
    services.clusters.fail("get", error)
    response = HttpApi(services).get("/clusters/prod-1")
    assert (response.status, response.headers.get("Retry-After")) == (status, retry)


def test_unexpected_error_is_not_shown_to_the_caller(services: MemoryServices, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(services.clusters, "get", {}.__getitem__)
    response = HttpApi(services).get("/clusters/prod-1")
    assert (response.status, response.value["code"]) == (500, "unclassified")
    assert "KeyError" not in response.text


def test_idempotency_key_deduplicates_requests_per_caller(services: MemoryServices) -> None:
    api = HttpApi(services)
    first, again = api.post(BACKUPS, key="night"), api.post(BACKUPS, key="night")
    assert (first.status, again.status) == (202, 202)
    assert (first.value["new"], again.value["new"]) == (True, False)
    assert first.headers["Location"] == again.headers["Location"] == f"runs/{first.value['run_id']}"
    other = HttpApi(services, "arn:aws:iam::123456789012:user/ben").post(BACKUPS, key="night")
    assert len({first.value["run_id"], again.value["run_id"], other.value["run_id"]}) == len(started(services)) == 2
    changed = api.post(BACKUPS, {"force": True}, key="night")
    assert (changed.status, changed.value["code"]) == (409, "idempotency_key_reused")


def test_verification_request_starts_a_run(services: MemoryServices) -> None:
    path = f"{BACKUPS}/20261120T120000Z-r-000000/verification"
    response = HttpApi(services).post(path, key="monthly")
    assert response.status == 202
    assert urljoin(path, response.headers["Location"]) == f"/clusters/prod-1/runs/{response.value['run_id']}"
    assert json.loads(services.executions.payloads[response.value["run_id"]])["verify"] == "20261120T120000Z-r-000000"


def test_each_request_without_a_key_starts_a_new_run(services: MemoryServices) -> None:
    assert HttpApi(services).post(BACKUPS).value["run_id"] != HttpApi(services).post(BACKUPS).value["run_id"]


def test_every_log_line_names_the_caller(services: MemoryServices) -> None:
    written = io.StringIO()
    before = logger.registered_handler.setStream(written)  # type: ignore[attr-defined]
    services.clusters.fail("get", TransientError("state_unavailable", "503"))
    HttpApi(services).get("/clusters/prod-1")
    HttpApi(services).post(BACKUPS)
    HttpApi(services, "arn:aws:iam::123456789012:user/ben").post(BACKUPS, {"force": "sure"})
    logger.registered_handler.setStream(before)  # type: ignore[attr-defined]
    lines = [json.loads(line) for line in written.getvalue().splitlines()]
    assert [(each["caller"].rpartition("/")[2], each.get("code"), each.get("status")) for each in lines] == [
        ("anna", "state_unavailable", None),
        ("anna", None, 202),
        ("ben", None, 400),
    ]
    assert lines[1]["message"] == f"POST {BACKUPS}"

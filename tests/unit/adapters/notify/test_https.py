"""Webhooks against a real HTTPS server with a private CA: which responses succeed, and that no error has the URL."""

import threading
import traceback
from collections.abc import Iterator

import pytest

from builders.webhook_receiver import PATH, Receiver, receiver
from holdfast.adapters.notify.https import HttpsWebhookSender
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast_emulator.pki import issue_ca

SECRET = "c2VjcmV0LXBhdGg"


@pytest.fixture
def site() -> Iterator[Receiver]:
    with receiver() as server:
        yield server


def post(site: Receiver, **webhook: str) -> None:
    HttpsWebhookSender(timeout_s=5).post(site.webhook(**webhook), b'{"a": 1}', {"X-Own": "yes"})


def test_message_arrives_unchanged(site: Receiver) -> None:
    post(site)
    ((path, headers, body),) = site.requests
    assert (path, body, headers["X-Own"]) == (PATH, b'{"a": 1}', "yes")


@pytest.mark.parametrize("status", [200, 201, 202, 204])
def test_any_2xx_status_is_a_success(site: Receiver, status: int) -> None:
    site.statuses = [status]
    post(site)


@pytest.mark.parametrize(
    ("status", "family", "code"),
    [
        (429, TransientError, "webhook_unavailable"),
        (500, TransientError, "webhook_unavailable"),
        (503, TransientError, "webhook_unavailable"),
        (400, PermanentError, "webhook_refused"),
        (404, PermanentError, "webhook_refused"),
        (410, PermanentError, "webhook_refused"),
    ],
)
def test_status_determines_the_error_family(
    site: Receiver, status: int, family: type[HoldfastError], code: str
) -> None:
    site.statuses = [status]
    with pytest.raises(family, match=f"127.0.0.1 .*{status}") as caught:
        post(site)
    assert caught.value.code == code


def test_non_http_response_does_not_leak_the_url(site: Receiver) -> None:
    """http.client quotes the first line of such a response, and this receiver echoes the request line."""
    site.echoes = True
    with pytest.raises(TransientError, match=r"webhook_unavailable: 127\.0\.0\.1") as caught:
        post(site)
    assert SECRET not in "".join(traceback.format_exception(caught.value))


@pytest.mark.parametrize("status", [301, 302, 307, 308])
def test_a_redirect_is_never_followed(site: Receiver, status: int) -> None:
    with receiver() as elsewhere:
        site.statuses, site.location = [status], f"https://127.0.0.1:{elsewhere.port}/"
        with pytest.raises(PermanentError, match="webhook_refused"):
            post(site)
        assert elsewhere.requests == []
    assert len(site.requests) == 1


def test_certificate_from_another_ca_is_not_trusted(site: Receiver) -> None:
    with pytest.raises(PermanentError, match="webhook_tls") as caught:
        post(site, ca=issue_ca().certificate)
    assert "ca field" in caught.value.hint
    assert site.requests == []


def test_certificate_for_another_name_is_not_trusted() -> None:
    with receiver("127.0.0.2") as other:
        with pytest.raises(PermanentError, match="webhook_tls"):
            post(other, host="127.0.0.2")
        assert other.requests == []


def test_silent_receiver_times_out(site: Receiver) -> None:
    site.silent = threading.Event()
    with pytest.raises(TransientError, match="webhook_unavailable"):
        HttpsWebhookSender(timeout_s=0.3).post(site.webhook(), b"{}", {})


def test_refused_connection_is_transient(site: Receiver) -> None:
    original = site.webhook().model_copy()
    site.port = 1
    with pytest.raises(TransientError, match="webhook_unavailable"):
        HttpsWebhookSender(timeout_s=1).post(site.webhook(), b"{}", {})
    assert str(original.url) == "**********"


@pytest.mark.parametrize("failure", ["refuses", "redirects", "untrusted", "away", "breaks off"])
def test_the_url_is_in_no_error(site: Receiver, failure: str) -> None:
    webhook = site.webhook(ca=issue_ca().certificate) if failure == "untrusted" else site.webhook()
    site.statuses = {"refuses": [403], "redirects": [302], "breaks off": [999]}.get(failure, [])
    if failure == "away":
        site.port = 1
        webhook = site.webhook()
    with pytest.raises(HoldfastError) as caught:
        HttpsWebhookSender(timeout_s=1).post(webhook, b"{}", {})
    shown = [caught.value.message, caught.value.hint, "".join(traceback.format_exception(caught.value))]
    assert not [text for text in shown if SECRET in text]

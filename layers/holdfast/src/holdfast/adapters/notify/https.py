"""Deliver webhooks over HTTPS. A webhook's URL is a secret, so errors name only its host."""

import ssl
from http.client import HTTPException, HTTPSConnection
from urllib.parse import urlsplit

from holdfast.errors import PermanentError, TransientError
from holdfast.models.credentials import Webhook

TIMEOUT_S = 10.0


class HttpsWebhookSender:
    """Opens one connection per message, and verifies the certificate against the webhook's CA if one is set."""

    def __init__(self, *, timeout_s: float = TIMEOUT_S) -> None:
        self._timeout_s = timeout_s

    def post(self, webhook: Webhook, body: bytes, headers: dict[str, str]) -> None:
        parts = urlsplit(webhook.url.get_secret_value())
        host = str(parts.hostname)
        connection = HTTPSConnection(host, parts.port, timeout=self._timeout_s, context=_tls_context(webhook))
        path = parts.path or "/"
        try:
            connection.request("POST", f"{path}?{parts.query}" if parts.query else path, body, headers)
            status = connection.getresponse().status
        except ssl.SSLError as error:
            hint = "If the receiver uses a private CA, add it to the secret's ca field."
            raise PermanentError("webhook_tls", f"{host}: {error}", hint=hint) from error
        except OSError as error:
            raise TransientError("webhook_unavailable", f"{host}: {type(error).__name__}: {error}") from error
        except HTTPException as error:
            # The exception contains the receiver's response, which may echo the secret path.
            raise TransientError("webhook_unavailable", f"{host}: {type(error).__name__}") from None
        finally:
            connection.close()
        _raise_for_status(host, status)


def _tls_context(webhook: Webhook) -> ssl.SSLContext:
    """Return the TLS context for a webhook.

    Older private CAs lack extensions that RFC 5280 requires, such as the key identifier. Strict checking is therefore
    disabled if the webhook names its own CA.
    """
    context = ssl.create_default_context(cadata=webhook.ca.get_secret_value() if webhook.ca else None)
    if webhook.ca:
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def _raise_for_status(host: str, status: int) -> None:
    if 200 <= status < 300:
        return
    if status == 429 or status >= 500:
        raise TransientError("webhook_unavailable", f"{host} returned HTTP {status}")
    if 300 <= status < 400:
        # Redirects are not followed, because the receiver could redirect the message to anyone.
        hint = "Store the final URL in the secret: Holdfast never follows redirects."
        raise PermanentError("webhook_refused", f"{host} redirected the request (HTTP {status})", hint=hint)
    hint = "Check that the URL in the secret is still valid and that the receiver accepts this format."
    raise PermanentError("webhook_refused", f"{host} returned HTTP {status}", hint=hint)

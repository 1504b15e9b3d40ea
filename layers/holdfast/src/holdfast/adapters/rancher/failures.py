"""Translate Rancher's responses and connection failures into Holdfast errors. No error contains a token."""

import json
import ssl

from holdfast.adapters.transports.kubernetes.failures import cause_chain, describe_cause
from holdfast.errors import HoldfastError, PermanentError, TransientError

_NOT_JSON_HINT = (
    "Use Rancher's own URL. If a proxy with its own sign-in is in front of Rancher, exempt Rancher's API from "
    "that sign-in."
)
# The `/v3` API reports a write conflict with this text and status 500.
_MODIFIED = "the object has been modified"
_UNAUTHORIZED_HINT = (
    "Create an unscoped API token in Rancher (user menu, Account & API Keys) and use that. Tokens expire after 90 "
    "days unless the administrator allows longer."
)


def response_error(url: str, action: str, status: int, body: bytes) -> HoldfastError:
    """Return the error for an unsuccessful response. `action` completes the phrase "could not …"."""
    value = parse_object(body)
    if value is None and status not in (401, 429) and status < 500:
        return unreadable(url, action, status)
    detail = " ".join(str((value or {}).get("message") or (value or {}).get("code") or f"HTTP status {status}").split())
    message = f"{url}: could not {action}: {detail[:500]}"
    if status == 401:
        return PermanentError(
            "rancher_unauthorized", f"{url} rejected the token: {detail[:200]}", hint=_UNAUTHORIZED_HINT
        )
    if status == 403:
        hint = "Make the user an owner of each cluster, and use a token without a scope."
        return PermanentError("rancher_forbidden", message, hint=hint)
    if status == 404:
        return PermanentError(
            "rancher_not_found", message, hint="Check that the object exists and is visible to the token's user."
        )
    if status == 409 or _MODIFIED in detail:
        return TransientError("rancher_conflict", message, hint="Try again: the object was modified concurrently.")
    if status == 429 or status >= 500:
        return TransientError("rancher_unavailable", message, hint="Try again: Rancher is overloaded or starting.")
    return PermanentError("rancher_refused", message, hint="Fix the problem that Rancher reports, then try again.")


def unreadable(url: str, action: str, status: int) -> PermanentError:
    """Return the error for a non-JSON response. Redirects count too: following one could leak the token."""
    problem = "returned a redirect" if 300 <= status < 400 else "returned a web page instead of JSON"
    return PermanentError(
        "rancher_unreadable", f"{url} {problem} (status {status}): could not {action}", hint=_NOT_JSON_HINT
    )


def connection_error(url: str, error: BaseException) -> HoldfastError:
    for cause in cause_chain(error):
        if isinstance(cause, ssl.SSLCertVerificationError):
            return PermanentError(
                "rancher_untrusted",
                f"{url}: certificate verification failed: {cause.verify_message}",
                hint="For a private CA, pass --ca FILE. Rancher serves its CA at /v3/settings/cacerts; confirm it "
                "with the administrator.",
            )
        if isinstance(cause, ssl.SSLError) and cause.reason in {"WRONG_VERSION_NUMBER", "HTTP_REQUEST"}:
            hint = "Use Rancher's HTTPS port."
            return PermanentError("rancher_untrusted", f"{url}: the port does not use TLS", hint=hint)
    return TransientError(
        "rancher_unavailable",
        f"{url}: {describe_cause(error)}",
        hint="Check the URL, the network and that Rancher is running.",
    )


def parse_object(body: bytes) -> dict[str, object] | None:
    """Return the last JSON object in the body: `/v3` may write a generic error before the specific one."""
    try:
        value = json.loads(body)
    except ValueError:
        value = _last_json_value(body.decode(errors="replace"))
    return value if isinstance(value, dict) else None


def _last_json_value(text: str) -> object:
    """Return the last of several concatenated JSON values, or None if the text contains anything else."""
    decoder, rest, value = json.JSONDecoder(), text.strip(), None
    while rest:
        try:
            value, end = decoder.raw_decode(rest)
        except ValueError:
            return None
        rest = rest[end:].lstrip()
    return value

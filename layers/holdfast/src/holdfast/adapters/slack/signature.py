"""Verify Slack's signature of the raw body (docs.slack.dev, "Verifying requests from Slack").

The endpoint uses the same secret to sign what it sends to the worker.
"""

import hashlib
import hmac
import json
import re
from collections.abc import Iterable, Mapping

# Recommended by Slack: an older request may be a replay.
MAX_AGE_S = 300


def rejection_reason(body: bytes, headers: Mapping[str, str], secrets: Iterable[str], now: float) -> str:
    """Return the reason to reject a request, or "" if Slack signed it within the last five minutes."""
    received = {name.lower(): value for name, value in headers.items()}
    sent_at, signature = received.get("x-slack-request-timestamp", ""), received.get("x-slack-signature", "").encode()
    if not re.fullmatch("[0-9]{1,12}", sent_at) or not signature:
        return "the request has no signature from Slack"
    if abs(now - int(sent_at)) > MAX_AGE_S:
        return f"the request is {now - int(sent_at):.0f} seconds old (limit: {MAX_AGE_S})"
    signed = f"v0:{sent_at}:".encode() + body
    # Compare with every secret, so that timing does not reveal which one matches.
    matching = [hmac.compare_digest(signature, f"v0={_signature(each, signed)}".encode()) for each in secrets]
    return "" if any(matching) else "the signature does not match this app's signing secret"


def signature_for_worker(secret: str, request: Mapping[str, str]) -> str:
    """Sign a request parsed by adapters/slack/request.py. Empty fields count as absent."""
    fields = {name: value for name, value in request.items() if value}
    return _signature(secret, b"chat-worker:" + json.dumps(fields, sort_keys=True).encode())


def is_from_endpoint(signature: str, request: Mapping[str, str], secrets: Iterable[str]) -> bool:
    matching = [
        hmac.compare_digest(signature.encode(), signature_for_worker(each, request).encode()) for each in secrets
    ]
    return any(matching)


def _signature(secret: str, signed: bytes) -> str:
    return hmac.new(secret.encode(), signed, hashlib.sha256).hexdigest()

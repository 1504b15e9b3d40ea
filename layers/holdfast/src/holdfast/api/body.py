"""Decode a request body: plain or base64, with or without a byte order mark."""

import base64
import binascii
from collections.abc import Mapping
from typing import Any

from holdfast.errors import InvalidInputError

MAX_BODY_BYTES = 64 * 1024
_CONTENT_TYPE = "content-type"
# curl -d sends application/x-www-form-urlencoded by default, even if the body is JSON.
_JSON_TYPES = ("", "application/json", "application/x-www-form-urlencoded")


def with_decoded_body(event: Mapping[str, Any]) -> dict[str, Any]:
    """Return the event with its body decoded.

    Raises InvalidInputError `request_too_large`, `body_unreadable` or `content_type_unsupported`.
    """
    headers = {str(name).lower(): value for name, value in (event.get("headers") or {}).items()}
    text = _decode_text(event.get("body") or "", encoded=bool(event.get("isBase64Encoded")))
    if text and str(headers.get(_CONTENT_TYPE) or "").partition(";")[0].strip().lower() not in _JSON_TYPES:
        raise InvalidInputError(
            "content_type_unsupported", "the content type is not JSON", hint="Send Content-Type: application/json."
        )
    return {
        **event,
        "headers": headers | {_CONTENT_TYPE: _JSON_TYPES[1]},
        "multiValueHeaders": None,
        "body": text or None,
        "isBase64Encoded": False,
    }


def _decode_text(body: str, *, encoded: bool) -> str:
    # Reject an oversized body before decoding it. Base64 takes four characters per three bytes.
    if len(body) > MAX_BODY_BYTES * 4 // 3 + 4:
        raise _too_large()
    data = _decode_base64(body) if encoded else body.encode("utf-8", "surrogatepass")
    if len(data) > MAX_BODY_BYTES:
        raise _too_large()
    try:
        return data.decode("utf-8-sig").strip()
    except UnicodeDecodeError as error:
        raise _unreadable(f"byte {error.start + 1} of the body is not valid UTF-8") from None


def _decode_base64(body: str) -> bytes:
    try:
        return base64.b64decode(body, validate=True)
    except binascii.Error, ValueError:
        raise _unreadable("the body is not valid base64") from None


def _too_large() -> InvalidInputError:
    return InvalidInputError("request_too_large", f"the body is larger than {MAX_BODY_BYTES // 1024} KiB")


def _unreadable(message: str) -> InvalidInputError:
    return InvalidInputError("body_unreadable", message, hint="Send JSON in UTF-8.")

"""HTML and JSON files that carry their signature in the last line.

    <!-- holdfast-evidence-1 ID KEY SIGNATURE -->
    ,"signature":"holdfast-evidence-1 ID KEY SIGNATURE"}

KEY and SIGNATURE are base64-encoded DER. The signature covers every byte before it, and the bytes after it are fixed.
The signed text is never complete JSON, so it cannot be mistaken for a manifest signed with the same key.
"""

import base64
import binascii
import hashlib
import re
from dataclasses import dataclass

from holdfast.adapters.signing.base import SigningKey
from holdfast.adapters.signing.public_keys import is_valid_signature
from holdfast.errors import DamagedError, InvalidInputError

_FORMAT = b"holdfast-evidence-1"
_HTML, _JSON = (b"<!-- ", b" -->\n"), (b',"signature":"', b'"}\n')
_FIELDS = _FORMAT + rb" ([\w-]{1,64}) ([A-Za-z0-9+/=]{1,200}) ([A-Za-z0-9+/=]{1,200})"
_LAST_LINES = [re.compile(re.escape(start) + _FIELDS + re.escape(end)) for start, end in (_HTML, _JSON)]


@dataclass(frozen=True)
class SignedDocument:
    """An intact document. The caller decides whether to trust `public_key` (DER)."""

    document_id: str
    public_key: bytes


def sign_html(page: str, document_id: str, key: SigningKey) -> bytes:
    return _sign(page.rstrip(), _HTML, document_id, key)


def sign_json(document: str, document_id: str, key: SigningKey) -> bytes:
    """Add the field `signature` to a non-empty JSON object."""
    return _sign(document.rstrip().removesuffix("}").rstrip(), _JSON, document_id, key)


def _sign(text: str, frame: tuple[bytes, bytes], document_id: str, key: SigningKey) -> bytes:
    fields = b" ".join((_FORMAT, document_id.encode(), base64.b64encode(key.public_key()), b""))
    signed = text.encode() + b"\n" + frame[0] + fields
    return signed + base64.b64encode(key.sign(hashlib.sha256(signed).digest())) + frame[1]


def verify_document(content: bytes, name: str) -> SignedDocument:
    """Check a document against the public key that it contains.

    Raises DamagedError `evidence_modified`, or InvalidInputError `evidence_unsigned`.
    """
    if signed := _verified(content):
        return signed
    if _FORMAT not in content:
        hint = "Create a signed report: holdfast evidence --from DATE --to DATE --html FILE"
        raise InvalidInputError("evidence_unsigned", f"{name} is not a signed evidence report", hint=hint)
    converted = _verified(content.removeprefix(b"\xef\xbb\xbf").replace(b"\r\n", b"\n"))
    cause = ": its line endings or byte order mark were converted" if converted else ""
    raise DamagedError(
        "evidence_modified",
        f"{name} was modified after it was signed{cause}",
        hint="Ask for the original file. Saving it from a browser or an editor also changes it.",
    )


def _verified(content: bytes) -> SignedDocument | None:
    start = content.rfind(b"\n", 0, -1) + 1
    match = next((found for line in _LAST_LINES if (found := line.fullmatch(content, start))), None)
    if match is None:
        return None
    try:
        public_key, signature = base64.b64decode(match[2]), base64.b64decode(match[3])
    except binascii.Error:
        return None
    # Accept only canonical base64: its last character has unused bits, so several texts decode to the same signature.
    if base64.b64encode(signature) != match[3]:
        return None
    digest = hashlib.sha256(memoryview(content)[: match.start(3)]).digest()
    return SignedDocument(match[1].decode(), public_key) if is_valid_signature(public_key, digest, signature) else None

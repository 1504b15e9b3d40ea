"""Normalize saved, pasted or encoded PEM to the form that every TLS library accepts (RFC 7468).

Anything around the blocks is dropped: comments, `openssl x509 -text` output, a byte-order mark. Line breaks may be
CRLF, spaces, a literal `\\n`, or missing. The whole text may be base64, as in a Kubernetes Secret. ValueError messages
are meant to follow a field name ("is …", "contains …"). Neither the errors nor their causes quote the input.
"""

import binascii
import re
from base64 import b64decode
from collections.abc import Iterator
from typing import NamedTuple

# Word processors and chat apps turn two hyphens into a dash. The bounds keep matching fast on long runs of hyphens.
_BOUNDARY = re.compile(r"[-\u2010-\u2015]{1,8}\s?(BEGIN|END)\s([A-Z0-9][A-Z0-9\s]{0,40}?)\s?[-\u2010-\u2015]{1,8}")
_ESCAPED_NEWLINE = re.compile(r"\\{1,4}[nr]")
_WHITESPACE = re.compile(r"[\s\u00ad\u200b-\u200d\u2060\ufeff]+")
_LEGACY_ENCRYPTION = re.compile(
    r"\s*Proc-Type:\s*4\s?,\s?ENCRYPTED\s+DEK-Info:\s*([A-Z0-9-]{1,40})\s?,\s?([0-9A-Fa-f]{1,64})\s(.*)", re.DOTALL
)
_CERTIFICATES = {"CERTIFICATE", "X509 CERTIFICATE"}
_WIDTH = 64

_HINTS = {
    "TRUSTED CERTIFICATE": "convert it with openssl x509 -in FILE",
    "PKCS7": "extract its certificates with openssl pkcs7 -print_certs -in FILE",
    "CERTIFICATE REQUEST": "use the certificate that the CA issued for this request",
    "NEW CERTIFICATE REQUEST": "use the certificate that the CA issued for this request",
    "PUBLIC KEY": "use the private key, which is in another file",
    "SSH2 PUBLIC KEY": "use the private key, which is in another file",
    "SSH2 ENCRYPTED PRIVATE KEY": "convert it with puttygen FILE -O private-openssh -o KEY",
}


class Block(NamedTuple):
    """The raw text between a BEGIN line and its END line."""

    label: str
    body: str


def blocks(text: str) -> tuple[Block, ...]:
    """Return all blocks in order. Raises ValueError if there are none or if one is incomplete."""
    for _ in range(3):  # also accept a Secret's value that was base64-encoded twice
        lines = _ESCAPED_NEWLINE.sub("\n", text)
        if _BOUNDARY.search(lines):
            return tuple(_pair_boundaries(lines))
        decoded = _decode(lines)
        if decoded is None or decoded.startswith(b"\x30"):
            break
        # PEM is ASCII, so the code page affects only the text around the blocks.
        text = decoded.decode("utf-16" if decoded[:2] in (b"\xff\xfe", b"\xfe\xff") else "latin-1", errors="replace")
    raise ValueError(_diagnose(text))


def certificates(text: str) -> str:
    """Return the normalized certificate blocks. Validating them is left to an X.509 library."""
    all_blocks = blocks(text)
    matching = [each for each in all_blocks if each.label in _CERTIFICATES]
    if not matching:
        raise ValueError(_describe_wrong_block(all_blocks, "CERTIFICATE"))
    return "".join(_format_block("CERTIFICATE", each.body) for each in matching)


def private_key(text: str) -> str:
    """Return the single private key in `text`, normalized but with its original label. The key may be encrypted."""
    all_blocks = blocks(text)
    matching = [each for each in all_blocks if each.label.endswith("PRIVATE KEY") and each.label not in _HINTS]
    if not matching:
        raise ValueError(_describe_wrong_block(all_blocks, "PRIVATE KEY"))
    if len(matching) > 1:
        raise ValueError(f"contains {len(matching)} private keys; expected one")
    return _format_block(*matching[0])


def is_encrypted(key: str) -> bool:
    """Return whether a key from `private_key` is encrypted. This cannot be detected for OpenSSH's format."""
    return "ENCRYPTED" in key.split("-----")[1] or "Proc-Type:" in key


def _pair_boundaries(text: str) -> Iterator[Block]:
    begin: re.Match[str] | None = None
    for boundary in _BOUNDARY.finditer(text):
        label = " ".join(boundary[2].split())
        if begin is None and boundary[1] == "END":
            raise ValueError("is incomplete: the line -----BEGIN …----- is missing")
        if begin is None:
            begin = boundary
        elif boundary[1] == "BEGIN" or label != " ".join(begin[2].split()):
            break
        else:
            yield Block(label, text[begin.end() : boundary.start()].strip("-"))
            begin = None
    if begin is not None:
        raise ValueError("is truncated: the line -----END …----- is missing")


def _format_block(label: str, body: str) -> str:
    legacy = _LEGACY_ENCRYPTION.fullmatch(body)
    head = f"Proc-Type: 4,ENCRYPTED\nDEK-Info: {legacy[1]},{legacy[2].upper()}\n\n" if legacy else ""
    line = _WHITESPACE.sub("", legacy[3] if legacy else body)
    if not line or _base64(line) is None:
        raise ValueError(f"contains a damaged {label}: its base64 has missing or extra characters")
    lines = "\n".join(line[at : at + _WIDTH] for at in range(0, len(line), _WIDTH))
    return f"-----BEGIN {label}-----\n{head}{lines}\n-----END {label}-----\n"


def _base64(line: str) -> bytes | None:
    try:
        return b64decode(line, validate=True)
    except binascii.Error, ValueError:
        return None


def _decode(text: str) -> bytes | None:
    return _base64(_WHITESPACE.sub("", text)) or None


def _describe_wrong_block(all_blocks: tuple[Block, ...], label: str) -> str:
    first = all_blocks[0].label
    return f"contains a {first} instead of a {label}" + (f": {_HINTS[first]}" if first in _HINTS else "")


def _diagnose(text: str) -> str:
    """Identify input that is commonly mistaken for PEM, and explain how to fix it."""
    text = text.strip("\ufeff \t\r\n\"'")
    if text.startswith("PuTTY-User-Key-File"):
        return "is a PuTTY key: convert it with puttygen FILE.ppk -O private-openssh -o KEY"
    if re.match(r"(ssh|ecdsa|sk-ssh|sk-ecdsa)-[a-z0-9@.-]{1,60}\s", text):
        return "is a public key: use the private key, in the file of the same name without .pub"
    if "\n" not in text and re.match(r"(/|~/|\./|file://|[A-Za-z]:[\\/]).*\.[A-Za-z0-9]{2,4}$", text):
        return "is a file path: provide the file's content"
    binary = _decode(text)
    if binary is not None and binary.startswith(b"\x30"):
        return _diagnose_der(binary)
    return "is not PEM: it needs a line -----BEGIN …-----"


def _diagnose_der(data: bytes) -> str:
    """Identify DER by its first element.

    If that element is a version number, 3 means PKCS #12 and any other value means a key. Otherwise, the data is a
    certificate.
    """
    length = data[1] if len(data) > 1 else 0
    inner = data[2 + (length & 0x7F if length & 0x80 else 0) :][:3]
    if inner == b"\x02\x01\x03":
        return (
            "is a PKCS #12 file (.p12, .pfx): convert it with openssl pkcs12 -in FILE -nodes (files from Windows may "
            "also need -legacy)"
        )
    command = "pkey" if inner[:2] == b"\x02\x01" else "x509"
    return f"is DER, not PEM: convert it with openssl {command} -inform DER -in FILE -out FILE.pem"

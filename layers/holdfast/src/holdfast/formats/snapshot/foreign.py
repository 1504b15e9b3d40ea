"""Use a file's first bytes to identify formats that are commonly mistaken for snapshots, and suggest a fix.

An unrecognized file counts as a damaged snapshot, because its first pages may be the damaged part.
"""

import base64
import codecs
import re

from holdfast.errors import DamagedError, HoldfastError, InvalidInputError
from holdfast.formats.snapshot.start import looks_like_database

_DECRYPT_HINT = "Decrypt it and pipe the result: `… | holdfast snapshot inspect -`"
_DECOMPRESS_HINT = "Decompress it and pipe the result: `… | holdfast snapshot inspect -`"
_DOWNLOAD_HINT = "Check the URL, sign in and download the snapshot again."
_BINARY_HINT = "Use the binary file that `etcdctl snapshot save` writes, compressed or not."

_ENCRYPTED = {
    b"age-encryption.org/": "age",
    b"-----BEGIN AGE ENCRYPTED FILE": "age",
    b"-----BEGIN PGP MESSAGE": "GnuPG",
    b"\x8c\x0d\x04": "GnuPG",
    b"\xc3\x0d\x04": "GnuPG",
    b"\x84\x5e\x03": "GnuPG",
    b"\x85\x01\x0c\x03": "GnuPG",
    b"\x85\x02\x0c\x03": "GnuPG",
    b"Salted__": "openssl enc",
    b"$ANSIBLE_VAULT;": "ansible-vault",
}
_COMPRESSED = {
    b"7z\xbc\xaf\x27\x1c": "7-Zip",
    b"Rar!\x1a\x07": "RAR",
    b"\x04\x22\x4d\x18": "lz4",
    b"LZIP": "lzip",
    b"\x1f\x9d": "compress",
}
# The first match wins. The group `detail`, if present, is included in the message.
_TEXT_FORMATS = tuple(
    (re.compile(pattern, re.IGNORECASE | re.DOTALL), description, hint)
    for pattern, description, hint in (
        (r".{0,2000}<html", "this is a web page", _DOWNLOAD_HINT),
        (
            r".{0,200}<Error>.{0,200}<Code>(?P<detail>\w{1,60})</Code>",
            "this is an S3 error response",
            _DOWNLOAD_HINT,
        ),
        (
            r'\{.{0,4000}"backup_id"',
            "this is Holdfast's backup metadata (manifest.json, verified.json)",
            "Use the database in the same folder: snapshot.db, snapshot.db.zst or snapshot.db.gz.",
        ),
        (r"[{\[]", "this is JSON", _BINARY_HINT),
        (r"-----BEGIN ", "these are certificates or keys", _BINARY_HINT),
        (r"", "this is a text file", _BINARY_HINT),
    )
)
_BOMS = {codecs.BOM_UTF8: "utf-8", codecs.BOM_UTF16_LE: "utf-16-le", codecs.BOM_UTF16_BE: "utf-16-be"}
_NOT_IN_TEXT = re.compile(r"[\x00-\x08\x0e-\x1a\x1c-\x1f\x7f]")


def diagnose_file(start: bytes) -> HoldfastError:
    """Return the error for a file whose first bytes, `start`, are not those of a database."""
    if not start:
        return DamagedError(
            "snapshot_empty",
            "the file is empty",
            hint="Take another backup, or fetch this one again: the program that wrote the file failed or ran out of "
            "disk space.",
        )
    if start.startswith(b"SQLite format 3\0"):
        return foreign_file_error(
            "this is an SQLite database, which K3s uses instead of etcd by default",
            "To inspect it, back the cluster up with driver k3s. `holdfast backup download` then also writes "
            "converted.db, an etcd snapshot with the same objects.",
        )
    for magic, tool in _ENCRYPTED.items():
        if start.startswith(magic):
            return encrypted_file_error(f"the file is encrypted ({tool})")
    for magic, tool in _COMPRESSED.items():
        if start.startswith(magic):
            return unsupported_compression(f"the file is compressed with {tool}, which is not supported")
    text = _decode_text(start)
    if text is not None:
        return _diagnose_text(text)
    if start.startswith(codecs.BOM_UTF16_LE):
        return DamagedError(
            "snapshot_meta_invalid",
            "the file has a UTF-16 byte-order mark but is not text: it was written by PowerShell's `>`",
            hint="PowerShell's `>` irreversibly corrupts binary output. Save the snapshot to a file on the node and "
            "copy that file.",
        )
    return DamagedError(
        "snapshot_meta_invalid",
        "neither meta page is valid: this is not a bbolt database, or its start is damaged",
        hint="Check that the file is what `etcdctl snapshot save` wrote. Otherwise use another backup.",
    )


def foreign_file_error(what: str, hint: str) -> InvalidInputError:
    return InvalidInputError("snapshot_foreign", what, hint=hint)


def encrypted_file_error(what: str) -> InvalidInputError:
    return InvalidInputError("snapshot_encrypted", what, hint=_DECRYPT_HINT)


def unsupported_compression(what: str) -> InvalidInputError:
    return InvalidInputError("snapshot_packing_unknown", what, hint=_DECOMPRESS_HINT)


def _decode_text(start: bytes) -> str | None:
    """Decode `start` if it is text in any common encoding; otherwise return None."""
    encoding = next((name for bom, name in _BOMS.items() if start.startswith(bom)), None)
    try:
        # Decode incrementally, since the last character may be truncated.
        text = codecs.getincrementaldecoder(encoding or "utf-8")().decode(start)
    except UnicodeDecodeError:
        # The actual Windows code page does not matter; cp437 maps every byte.
        text = start.decode("cp437") if encoding is None else "\0"
    return None if _NOT_IN_TEXT.search(text) else text.removeprefix("\ufeff").lstrip()


def _diagnose_text(text: str) -> InvalidInputError:
    if _is_base64(text):
        return foreign_file_error(
            "this is a base64-encoded snapshot",
            "Decode it: base64 -d FILE | holdfast snapshot inspect -",
        )
    for pattern, description, hint in _TEXT_FORMATS:
        if match := pattern.match(text):
            detail = match.groupdict().get("detail")
            return foreign_file_error(f"{description}: {detail}" if detail else description, hint)
    raise AssertionError("the last pattern matches any text")


def _is_base64(text: str) -> bool:
    head = "".join(text[:400].split())
    aligned = head[: len(head) // 4 * 4]
    return re.fullmatch(r"[A-Za-z0-9+/]{64,}=*", aligned) is not None and looks_like_database(base64.b64decode(aligned))

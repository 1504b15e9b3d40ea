"""`holdfast evidence verify`, which needs neither a network nor credentials."""

import hashlib
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.output.render import print_result
from holdfast.errors import DamagedError, InvalidInputError

if TYPE_CHECKING:
    from holdfast.adapters.signing.documents import SignedDocument

_MAX_REPORT_BYTES, _MAX_KEY_BYTES = 512 * 1024**2, 64 * 1024
_EXPORT_KEY_COMMAND = "holdfast backup signing-key > KEY.pem"


def verify(
    context: typer.Context,
    file: Annotated[Path, typer.Argument(metavar="FILE", help="Signed report, HTML or JSON.")],
    key: Annotated[Path | None, typer.Option(metavar="FILE", help="The installation's public key (PEM).")] = None,
) -> None:
    """Check a report's signature, offline.

    Pass --key to verify which installation signed it.
    """
    signed = read_signed(file)
    fingerprint = hashlib.sha256(signed.public_key).hexdigest()
    if key and signed.public_key not in _read_keys(key):
        raise DamagedError(
            "evidence_key_mismatch",
            f"{file} was signed by a key that is not in {key}: sha256:{fingerprint}",
            hint=f"Do not trust the report, unless you passed the wrong key. To export the key: {_EXPORT_KEY_COMMAND}",
        )
    if key:
        lines = [f"{file}: report {signed.document_id} is unchanged since it was signed by a key in {key}"]
    else:
        lines = [
            f"{file}: signer NOT verified. Report {signed.document_id} was only checked against its embedded key.",
            "Anyone can edit a report and sign it again with their own key.",
            f"To verify the signer, pass --key with the output of: {_EXPORT_KEY_COMMAND}",
        ]
    lines.append(f"Key: sha256:{fingerprint}")
    value = {"report_id": signed.document_id, "key_sha256": fingerprint, "key_trusted": key is not None}
    print_result({"signature": value}, lambda: lines, as_json=session_of(context).as_json)


def read_signed(file: Path) -> "SignedDocument":
    from holdfast.adapters.signing.documents import verify_document

    return verify_document(_read(file, _MAX_REPORT_BYTES, "evidence_unsigned"), str(file))


def _read_keys(file: Path) -> tuple[bytes, ...]:
    from holdfast.adapters.signing.public_keys import read_trusted

    content = _read(file, _MAX_KEY_BYTES, "trusted_keys_invalid")
    # PowerShell redirects output as UTF-16.
    encoding = "utf-16" if content.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8-sig"
    return read_trusted(content.decode(encoding, "replace"))


def _read(file: Path, limit: int, code: str) -> bytes:
    if file.stat().st_size <= limit:
        with file.open("rb") as stream:
            return stream.read(limit)
    raise InvalidInputError(code, f"{file} is larger than {limit:,} bytes", hint="Check that it is the right file.")

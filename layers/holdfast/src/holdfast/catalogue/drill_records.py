"""Write, list and read drill records in the snapshots bucket.

A record's signature covers its JSON without the field `signature`, with sorted keys and no whitespace. It does not
depend on the model, so it stays valid when later releases add fields.

Each drill stores a signed record, and the end of its programs' output. Retention removes neither. Unsigned records,
such as those from `--here`, are marked, and still count.
"""

import base64
import hashlib
import json
from collections.abc import Iterator

from pydantic import ValidationError

from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.base import ObjectReader, ObjectWriter
from holdfast.catalogue.rules.drill_record_key import drills_prefix, parse_record_key, record_key, record_prefix
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.drill import DrillEntry, DrillRecord

# The same key signs manifests and evidence. This keeps their signatures apart.
_CONTEXT = b"holdfast-drill-record\n"


class _UnreadablePass(DrillEntry):
    """A drill whose key says `passed`, but whose record does not bear that out. It counts as inconclusive."""

    @classmethod
    def of(cls, entry: DrillEntry) -> "_UnreadablePass":
        return cls.model_validate(dict(entry) | {"result": "inconclusive", "level": "none", "restore_seconds": None})


def sign_record(signing: Signing, record: DrillRecord) -> DrillRecord:
    """Return the record with a signature, or unchanged if there is no key or the caller may not use it.

    A result must not be lost because KMS fails, so any other error of the key also leaves the record unsigned.
    """
    if signing.key is None:
        return record
    try:
        signature = signing.key.sign(_digest(record.model_dump_json().encode()))
    except HoldfastError:
        return record
    return record.model_copy(update={"signature": base64.b64encode(signature).decode()})


def write_record(writer: ObjectWriter, record: DrillRecord) -> None:
    writer.put_if_absent(record_key(record), record.model_dump_json(indent=2).encode())


def list_drills(reader: ObjectReader, cluster_id: str) -> Iterator[DrillEntry]:
    """Yield a cluster's drills lazily, newest first. Makes one LIST call per 1,000 entries consumed, and no GET."""
    return entries_below(reader, cluster_id, drills_prefix(cluster_id))


def load_record(reader: ObjectReader, entry: DrillEntry, signing: Signing | None = None) -> DrillRecord:
    """Return the full record of an entry. With `signing`, check its signature if it has one.

    Raises PermanentError `drill_record_unreadable`, and the errors in adapters/signing/base.py.
    """
    if isinstance(entry, _UnreadablePass):
        raise _unreadable(entry, "its key says that it passed, but it is empty or malformed")
    body = reader.read(record_key(entry))
    try:
        record = DrillRecord.model_validate_json(body)
    except ValidationError as error:
        raise _unreadable(entry, error.errors(include_input=False, include_url=False)[0]["msg"]) from error
    if record_key(record) != record_key(entry):
        raise _unreadable(entry, "it does not match its object key")
    signature = base64.b64decode(record.signature)
    if signing and signing.is_required and signature and not _is_trusted(signing, _digest(body), signature):
        raise _unreadable(entry, "it was changed after it was signed, or signed with a key that is not trusted")
    return record


def confirmed(reader: ObjectReader, entry: DrillEntry) -> DrillEntry:
    """Return the entry, but as inconclusive if it passed and its record is malformed. Makes one GET for a pass."""
    if entry.result != "passed":
        return entry
    try:
        load_record(reader, entry)
    except PermanentError as error:
        if error.code in ("drill_record_unreadable", "object_not_found"):
            return _UnreadablePass.of(entry)
        if error.code != "storage_access_denied":  # a caller who may only list sees what the keys say
            raise
    return entry


def find_record(reader: ObjectReader, cluster_id: str, drill_id: str) -> DrillRecord | None:
    """Return a drill's record, or None if the drill is unknown or still running."""
    entry = next(entries_below(reader, cluster_id, record_prefix(cluster_id, drill_id)), None)
    return load_record(reader, entry) if entry else None


def entries_below(reader: ObjectReader, cluster_id: str, prefix: str) -> Iterator[DrillEntry]:
    for info in reader.list(prefix):
        if entry := parse_record_key(cluster_id, info.key):
            yield _UnreadablePass.of(entry) if entry.result == "passed" and not info.size else entry


def _digest(body: bytes) -> bytes:
    signed = {name: value for name, value in json.loads(body).items() if name != "signature"}
    return hashlib.sha256(_CONTEXT + json.dumps(signed, sort_keys=True, separators=(",", ":")).encode()).digest()


def _unreadable(entry: DrillEntry, problem: str) -> PermanentError:
    text = f"the record of drill {entry.drill_id} is invalid: {problem}"
    return PermanentError(
        "drill_record_unreadable", text, hint=f"Run a new drill: holdfast drill run {entry.cluster_id}"
    )


def _is_trusted(signing: Signing, digest: bytes, signature: bytes) -> bool:
    # Imported here because `holdfast status` checks no signatures, and cryptography is slow to load.
    from holdfast.adapters.signing.public_keys import is_trusted

    return is_trusted(signing, digest, signature)

"""Read and write the timelines' records, and retention's note of how far it has trimmed the log."""

import base64
import hashlib
import json
from collections.abc import Sequence

from pydantic import ValidationError

from holdfast.adapters.signing.base import Signing
from holdfast.adapters.signing.public_keys import is_trusted
from holdfast.adapters.storage.base import ObjectReader, ObjectWriter, read_or_none
from holdfast.common.log_keys import parse_timeline_id, records_key, trim_key
from holdfast.errors import DamagedError
from holdfast.models.timeline_record import LogTrim, TimelineRecord, TimelineRecords


def load_records(reader: ObjectReader, signing: Signing, cluster_id: str) -> TimelineRecords | None:
    """Return the records, or None before the first roll-up. Raises DamagedError `log_damaged`.

    Records from before the installation had a signing key count as missing.
    """
    key = records_key(cluster_id)
    body = read_or_none(reader, key)
    if body is None:
        return None
    hint = "Find out who wrote to the backups. The next roll-up records the timelines again, from what is left of them."
    try:
        records = TimelineRecords.model_validate_json(body)
        signature = base64.b64decode(records.signature, validate=True)
        for each in records.timelines:
            parse_timeline_id(each.timeline)
    except ValueError as error:
        raise DamagedError("log_damaged", f"{key} is invalid, or was written by a newer Holdfast", hint=hint) from error
    if signing.is_required and not signature:
        return None
    if records.cluster_id != cluster_id or (signing.is_required and not is_trusted(signing, _digest(body), signature)):
        raise DamagedError("log_damaged", f"{key} was modified, or was not signed with a trusted key", hint=hint)
    return records


def store_records(writer: ObjectWriter, signing: Signing, cluster_id: str, timelines: Sequence[TimelineRecord]) -> None:
    records = TimelineRecords(cluster_id=cluster_id, timelines=tuple(timelines))
    if signing.key is not None:
        signature = base64.b64encode(signing.key.sign(_digest(records.model_dump_json().encode()))).decode()
        records = records.model_copy(update={"signature": signature})
    writer.put(records_key(cluster_id), records.model_dump_json(indent=2).encode())


def _digest(body: bytes) -> bytes:
    """Hash the stored JSON, compacted and without its signature, so that a change of the models affects nothing."""
    signed = {name: value for name, value in json.loads(body).items() if name != "signature"}
    return hashlib.sha256(json.dumps(signed, ensure_ascii=False, separators=(",", ":")).encode()).digest()


def load_trim(reader: ObjectReader, cluster_id: str) -> LogTrim | None:
    """Return retention's note. An invalid one counts as missing, which can only show more gaps."""
    try:
        return LogTrim.model_validate_json(read_or_none(reader, trim_key(cluster_id)) or b"")
    except ValidationError:
        return None


def store_trim(writer: ObjectWriter, cluster_id: str, trim: LogTrim) -> None:
    writer.put(trim_key(cluster_id), trim.model_dump_json(indent=2).encode())

"""What was found out or decided about a backup after it was sealed: a file beside its manifest, and a marker.

The file is the record, and is written first. The marker in the catalogue only indexes it, so a rebuild loses nothing.
Only retention may delete objects, so a report is withdrawn by overwriting its file with an empty one.
"""

from collections.abc import Collection, Iterable, Sequence

from pydantic import ValidationError

from holdfast.adapters.storage.base import ObjectReader, ObjectWriter, read_or_none
from holdfast.catalogue.catalog import MAX_SPOT_CHECKS
from holdfast.catalogue.rules.assessment import with_open_member_doubts
from holdfast.catalogue.rules.catalog_key import accepted_fall_key, evidence_files, evidence_key, hold_key
from holdfast.common.naming import (
    ACCEPTED,
    FOREIGN,
    HELD,
    MANIFEST,
    MEMBER_DOUBTS,
    backup_key,
    backup_prefix,
    backups_prefix,
)
from holdfast.models.backup import Acceptance, BackupEntry, MemberDoubt, MemberDoubts
from holdfast.models.base import StoredModel
from holdfast.runs.services import Services

# The content of a file whose existence says it all.
_NO_DETAILS = b"{}"


def record_evidence(
    writer: ObjectWriter, cluster_id: str, backup: str, file: str, details: StoredModel | None = None
) -> None:
    """Store one of a backup's `EVIDENCE_FILES`, and index it."""
    body = details.model_dump_json(indent=2).encode() if details else _NO_DETAILS
    for key in (backup_key(cluster_id, backup, file), evidence_key(cluster_id, backup, file)):
        writer.put(key, body)


def withdraw_evidence(writer: ObjectWriter, cluster_id: str, backup: str, file: str) -> None:
    """Withdraw a backup's `members.json` or `bundle-damaged.json`."""
    writer.put(backup_key(cluster_id, backup, file), b"")


def mark_foreign(writer: ObjectWriter, cluster_id: str, backup: str) -> None:
    """Record that another data folder took a backup. It has the doubt `foreign` until it is accepted or restored."""
    record_evidence(writer, cluster_id, backup, FOREIGN)


def read_member_doubts(reader: ObjectReader, entries: Iterable[BackupEntry]) -> tuple[MemberDoubt, ...]:
    """Return the members that differ, as far as the comparisons show. Makes no request if there are none."""
    doubts: dict[str, MemberDoubt] = {}
    for entry in with_open_member_doubts(entries):
        if record := _read(reader, entry, MEMBER_DOUBTS, MemberDoubts):
            doubts |= {doubt.member: doubt for doubt in record.members}
    return tuple(doubts.values())


def index_evidence(services: Services, stored: Iterable[BackupEntry], keys: Collection[str]) -> None:
    """Write the markers that are not among the catalogue's `keys`. `stored` is the result of `scan_objects`."""
    for entry in stored:
        cluster_id, backup = entry.cluster_id, entry.backup_id
        markers = [evidence_key(cluster_id, backup, file) for file in evidence_files(entry)]
        acceptance = _read(services.reader, entry, ACCEPTED, Acceptance) if entry.accepted else None
        if acceptance and acceptance.fell_from:
            markers.insert(0, accepted_fall_key(cluster_id, backup, acceptance.fell_from))
        for key in (marker for marker in markers if marker not in keys):
            services.writer.put(key, b"", content_type="text/plain")


def carry_over_markers(services: Services, entries: Sequence[BackupEntry]) -> list[str]:
    """Store beside their backups the facts that only the catalogue has, and return those backups' ids.

    Releases up to 0.11.0 stored holds and outvoted backups only there. Makes no request if no entry has a marker.
    """
    marked = [entry for entry in entries if evidence_files(entry)]
    stored = _stored_keys(services.reader, marked)
    carried = []
    for entry in marked:
        keys = {file: backup_key(entry.cluster_id, entry.backup_id, file) for file in evidence_files(entry)}
        missing = [file for file, key in keys.items() if key not in stored]
        acceptance = _read(services.reader, entry, ACCEPTED, Acceptance) if entry.fell_from else None
        if acceptance and not acceptance.fell_from:
            missing.append(ACCEPTED)
        if backup_key(entry.cluster_id, entry.backup_id, MANIFEST) not in stored:
            continue
        contents = {
            keys[file]: content for file in missing if (content := _carried_content(services, entry, file, acceptance))
        }
        for key, content in contents.items():
            services.writer.put(key, content)
        if contents:
            carried.append(entry.backup_id)
    return carried


def _stored_keys(reader: ObjectReader, entries: Sequence[BackupEntry]) -> set[str]:
    prefixes = [backup_prefix(entry.cluster_id, entry.backup_id) for entry in entries]
    if len(entries) > MAX_SPOT_CHECKS:
        prefixes = [backups_prefix(entries[0].cluster_id)]
    return {info.key for prefix in prefixes for info in reader.list(prefix)}


def _carried_content(services: Services, entry: BackupEntry, file: str, acceptance: Acceptance | None) -> bytes | None:
    """Return None for a hold that was released after the listing."""
    if file == HELD:
        marker = read_or_none(services.reader, hold_key(entry.cluster_id, entry.backup_id))
        return None if marker is None else marker or _NO_DETAILS
    if file != ACCEPTED:
        return _NO_DETAILS
    # It names no author, because no role may read an acceptance's marker.
    acceptance = acceptance or Acceptance(
        cluster_id=entry.cluster_id, backup_id=entry.backup_id, accepted_by="", accepted_at=services.clock()
    )
    return acceptance.model_copy(update={"fell_from": entry.fell_from}).model_dump_json(indent=2).encode()


def _read[T: StoredModel](reader: ObjectReader, entry: BackupEntry, file: str, model: type[T]) -> T | None:
    """Return a file's details, or None if it is missing, withdrawn or unreadable."""
    try:
        return model.model_validate_json(
            read_or_none(reader, backup_key(entry.cluster_id, entry.backup_id, file)) or b""
        )
    except ValidationError:
        return None

"""Damage reports: `damaged.json` in a backup's folder.

Any reader that finds a backup's objects missing or different from its manifest writes the report, and everything else
reads the backup's state from it.

If a backup fails its first verification, the report is final. Any other report is withdrawn if the backup verifies. It
is doubtful (`DamageReport.is_doubtful`) until a verification confirms it. So is one from an older release that mistook
a revision bump for damage. Only retention may delete objects, so a report is withdrawn by overwriting it with an empty
object.

A verification, drill, download, restore or freshness check marks a backup as damaged. A backup without a manifest is
`unsealed`, and only `backup list --objects` shows it.
"""

import logging
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from pydantic import ValidationError

from holdfast.adapters.storage.base import ObjectReader, read_or_none
from holdfast.catalogue.catalog import list_backups
from holdfast.catalogue.catalog_index import mark_damaged
from holdfast.catalogue.evidence import record_evidence
from holdfast.common.naming import BUNDLE_DAMAGED, DAMAGED, MANIFEST, VERIFIED, backup_key
from holdfast.errors import DamagedError, HoldfastError, PermanentError
from holdfast.models.backup import BackupEntry, DamageFinder, DamageReport
from holdfast.runs.services import Services

OBJECT_GONE = "backup_object_gone"
_READER_VERSION = 2  # the version of the database reader in formats/snapshot
_LOG = logging.getLogger(__name__)


def record_damage(services: Services, cluster_id: str, backup: str, error: DamagedError) -> None:
    """Record what a verification found. If the damage was already reported, keep who found it and when."""
    report = damage_report(services, cluster_id, backup, error, "verification")
    if earlier := withdrawable_damage(services.reader, cluster_id, backup):
        report = report.model_copy(update={"found_by": earlier.found_by, "found_at": earlier.found_at})
    _write(services, report)


def has_damage_report(reader: ObjectReader, cluster_id: str, backup: str) -> bool:
    """Return whether the backup is marked as damaged. This needs no permission to read the report."""
    return any(info.size for info in reader.list(backup_key(cluster_id, backup, DAMAGED)))


def report_damage(services: Services, cluster_id: str, backup: str, error: DamagedError, by: DamageFinder) -> None:
    """Record damage that no verification has confirmed yet. An existing report is kept."""
    if has_damage_report(services.reader, cluster_id, backup):
        mark_damaged(services, cluster_id, backup)
    else:
        _write(services, damage_report(services, cluster_id, backup, error, by))


def report_bundle_damage(
    services: Services, cluster_id: str, backup: str, error: PermanentError, by: DamageFinder
) -> None:
    """Record that one of a backup's secrets bundles is damaged or gone. Its snapshot stays usable."""
    report = damage_report(services, cluster_id, backup, error, by)
    record_evidence(services.writer, cluster_id, backup, BUNDLE_DAMAGED, report)


def report_indexed_damage(services: Services, written: Iterable[BackupEntry]) -> None:
    """Report the damage that a rebuild of the catalogue has found. Alarms and retention act only on a report.

    Pass all entries: an earlier rebuild may have been interrupted after it wrote them.
    """
    error = DamagedError(OBJECT_GONE, "its snapshot or manifest is missing or unreadable")
    for entry in written:
        if entry.state == "damaged" and not has_damage_report(services.reader, entry.cluster_id, entry.backup_id):
            _write(services, damage_report(services, entry.cluster_id, entry.backup_id, error, "check"))


@contextmanager
def reporting_damage(services: Services, cluster_id: str, backup: str, by: DamageFinder) -> Iterator[None]:
    """Report the backup as damaged if the block, which reads its snapshot, finds the snapshot damaged or gone.

    The error is raised again. If the caller may not write the report, a warning says how to record the damage.
    """
    try:
        yield
    except PermanentError as error:
        try:
            if isinstance(error, DamagedError):
                report_damage(services, cluster_id, backup, error, by)
            # Retention removes the manifest first, so a backup that still has its manifest was not removed.
            elif error.code == "object_not_found" and read_or_none(
                services.reader, backup_key(cluster_id, backup, MANIFEST)
            ):
                report_damage(services, cluster_id, backup, DamagedError(OBJECT_GONE, "it has no snapshot"), by)
        except HoldfastError as failure:
            command = f"holdfast backup verify {cluster_id} {backup}"
            _LOG.warning("warning: %s was not marked as damaged (%s). To mark it: %s", backup, failure.code, command)
        raise


def damage_report(
    services: Services, cluster_id: str, backup: str, error: PermanentError, by: DamageFinder
) -> DamageReport:
    return DamageReport(
        cluster_id=cluster_id,
        backup_id=backup,
        found_at=services.clock(),
        code=error.code,
        message=error.message,
        rules=_READER_VERSION,
        found_by=by,
        confirmed=by == "verification",
    )


def _write(services: Services, report: DamageReport) -> None:
    key = backup_key(report.cluster_id, report.backup_id, DAMAGED)
    services.writer.put(key, report.model_dump_json(indent=2).encode())
    mark_damaged(services, report.cluster_id, report.backup_id)


def load_damage(reader: ObjectReader, cluster_id: str, backup: str) -> DamageReport | None:
    """Return the damage report, or None if there is none or it was withdrawn."""
    body = read_or_none(reader, backup_key(cluster_id, backup, DAMAGED))
    return DamageReport.model_validate_json(body) if body else None


def damage_if_readable(reader: ObjectReader, cluster_id: str, backup: str) -> DamageReport | None:
    """Like `load_damage`, but also return None if the report is unreadable. Such a report is treated as final."""
    try:
        return load_damage(reader, cluster_id, backup)
    except ValidationError:
        return None


def doubtful_damage(reader: ObjectReader, cluster_id: str, backup: str) -> DamageReport | None:
    """Return the damage report if verifying again might disprove it."""
    damage = damage_if_readable(reader, cluster_id, backup)
    return damage if damage and damage.is_doubtful else None


def withdrawable_damage(reader: ObjectReader, cluster_id: str, backup: str) -> DamageReport | None:
    """Return the damage report if a successful verification withdraws it.

    This includes confirmed damage that arose later, because an older version of the object may have been recovered.
    """
    damage = damage_if_readable(reader, cluster_id, backup)
    if damage is None or damage.is_doubtful or damage.found_by != "verification":
        return damage
    was_sound = any(reader.list(backup_key(cluster_id, backup, VERIFIED)))
    return damage if was_sound else None


def withdraw_damage(services: Services, damage: DamageReport) -> None:
    """Withdraw a report.

    Call this last. If an earlier step fails, the report still exists, so the next run retries the verification.
    """
    services.writer.put(backup_key(damage.cluster_id, damage.backup_id, DAMAGED), b"")


def doubtful_backups(reader: ObjectReader, cluster_id: str, *, newer_than: str = "") -> Iterator[str]:
    """Yield the backups with a doubtful damage report, oldest first.

    Retention keeps these backups until they are verified again.
    """
    for entry in reversed(list_backups(reader, cluster_id)):
        backup = entry.backup_id
        if backup > newer_than and entry.state == "damaged" and doubtful_damage(reader, cluster_id, backup):
            yield backup

"""Damage reports: `damaged.json` in a backup's folder.

A report is normally final. However, an older release mistook a revision bump for damage. Reports that may stem from
that bug are called doubtful (`DamageReport.is_doubtful`). Only retention may delete objects, so a wrong report is
withdrawn by overwriting it with an empty object.
"""

from collections.abc import Iterator

from pydantic import ValidationError

from holdfast.engine.catalogue.catalog import list_backups, read_or_none
from holdfast.engine.catalogue.catalog_index import mark_damaged
from holdfast.engine.services import Services
from holdfast.errors import DamagedError
from holdfast.models.backup import DamageReport
from holdfast.planning.naming import DAMAGED, backup_key
from holdfast.storage.base import ObjectReader

_READER_VERSION = 2  # the version of the database reader in etcd/format


def record_damage(services: Services, cluster_id: str, backup: str, error: DamagedError) -> None:
    report = DamageReport(
        cluster_id=cluster_id,
        backup_id=backup,
        found_at=services.clock(),
        code=error.code,
        message=error.message,
        rules=_READER_VERSION,
    )
    services.writer.put(backup_key(cluster_id, backup, DAMAGED), report.model_dump_json(indent=2).encode())
    mark_damaged(services, cluster_id, backup)


def load_damage(reader: ObjectReader, cluster_id: str, backup: str) -> DamageReport | None:
    """Return the damage report, or None if there is none or it was withdrawn."""
    body = read_or_none(reader, backup_key(cluster_id, backup, DAMAGED))
    return DamageReport.model_validate_json(body) if body else None


def doubtful_damage(reader: ObjectReader, cluster_id: str, backup: str) -> DamageReport | None:
    """Return the damage report if verifying again might disprove it. An unreadable report is treated as final."""
    try:
        damage = load_damage(reader, cluster_id, backup)
    except ValidationError:
        return None
    return damage if damage and damage.is_doubtful else None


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

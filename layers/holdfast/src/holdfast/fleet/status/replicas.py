"""Checking that S3 replicates a cluster's backups. The replicas are only listed."""

from collections.abc import Callable, Sequence
from datetime import datetime, timedelta

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.catalog import file_sizes, load_manifest
from holdfast.catalogue.rules.assessment import own_or_imported, verified_entries
from holdfast.common.naming import GZIPPED_SNAPSHOT, MANIFEST, SNAPSHOT, backup_prefix
from holdfast.common.text.name_lists import join_first
from holdfast.errors import HoldfastError
from holdfast.models.backup import BackupEntry
from holdfast.models.plan import Finding, refuse, warn
from holdfast.runs.services import Services

type ReplicaReaderFactory = Callable[[str], ObjectReader | None]

# S3 replicates most objects within minutes, but guarantees nothing without Replication Time Control.
COPY_GRACE = timedelta(hours=6)
# The newest backup may still be on its way.
_NEWER_BACKUPS_CHECKED = 3


def replica_findings(
    copies_of: ReplicaReaderFactory, present: Sequence[BackupEntry], now: datetime, services: Services | None
) -> list[Finding]:
    """Check the newest verified backup that S3 has had time to replicate. With `services`, also check its bundles.

    That backup may predate the replication rule, so a newer one with a complete copy will do too.
    """
    verified = own_or_imported(verified_entries(present))
    due = next((entry for entry in verified if (entry.imported_at or entry.taken_at) <= now - COPY_GRACE), None)
    if due is None:
        return []
    newer = verified[: verified.index(due)][:_NEWER_BACKUPS_CHECKED]
    try:
        copies = copies_of(due.cluster_id)
        if copies is None:
            return []
        defect = _defect(copies, due, services)
        if not defect or not all(_defect(copies, entry, services) for entry in newer):
            return []
    except HoldfastError as error:
        return [warn("copy_unknown", f"{error.code}: {error.message}", error.hint)]
    hint = f"Inspect it: holdfast backup show {due.cluster_id} {due.backup_id}"
    return [refuse("copy_missing", f"{due.backup_id}: {defect}", hint)]


def _defect(copies: ObjectReader, entry: BackupEntry, services: Services | None) -> str:
    sizes = file_sizes(copies, entry.cluster_id, entry.backup_id)
    size = sizes.get(SNAPSHOT, sizes.get(GZIPPED_SNAPSHOT))
    if size is None or MANIFEST not in sizes:
        return f"there is no copy of its {'snapshot' if size is None else 'manifest'}"
    if size != entry.size:
        return f"the copy of its snapshot has {size} bytes, not {entry.size}"
    return _bundle_defect(services, entry) if services else ""


def _bundle_defect(services: Services, entry: BackupEntry) -> str:
    copies = services.secrets_copies(entry.cluster_id)
    if copies is None:
        return ""
    bundles = load_manifest(services.reader, entry.cluster_id, entry.backup_id)[0].bundles
    listing = copies.list(backup_prefix(entry.cluster_id, entry.backup_id)) if bundles else ()
    sizes = {info.key: info.size for info in listing}
    lacking = [bundle.node for bundle in bundles if sizes.get(bundle.key) != bundle.size]
    return f"there is no complete copy of the secrets bundle of {join_first(lacking, 3)}" if lacking else ""

"""Record beside a backup that the copy has found one of the folder's files changed, so that no restore relies on it."""

from collections.abc import Iterable

from holdfast.catalogue.damage import report_bundle_damage, report_damage
from holdfast.catalogue.rules.folder_copy import backup_of
from holdfast.common.naming import GZIPPED_SNAPSHOT, MANIFEST, SNAPSHOT, backup_key, bundle_key
from holdfast.errors import DamagedError
from holdfast.runtime.wiring.folder import FolderServices


def report_damaged_files(services: FolderServices, names: Iterable[str]) -> None:
    """Files that a restore does without are left to the copy's own status."""
    for name in names:
        backup = backup_of(name)
        if backup is None or services.storage_of(backup[0]).bucket:  # the cluster has since moved to a store
            continue
        error = DamagedError("object_sha256_mismatch", f"{name} has changed since it was sent to the encrypted copy")
        if name in (f"snapshots/{backup_key(*backup, file)}" for file in (SNAPSHOT, GZIPPED_SNAPSHOT, MANIFEST)):
            report_damage(services, *backup, error, "check")
        elif name == f"secrets/{bundle_key(*backup, name.split('/')[-2])}":
            report_bundle_damage(services, *backup, error, "check")

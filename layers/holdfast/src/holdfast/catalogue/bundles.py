"""A cluster's backups in the secrets bucket. No bundle is ever read here."""

import hashlib
from collections.abc import Iterable

from holdfast.adapters.storage.base import ObjectReader, ObjectWriter
from holdfast.common.naming import backup_of_bundle_key, backup_of_folder, backup_prefix, backups_prefix, bundle_key
from holdfast.models.backup import SecretsBundle
from holdfast.models.run import BackupRun


def store_one_file_bundle(secrets: ObjectWriter, run: BackupRun, name: str, body: bytes) -> SecretsBundle:
    """Store a gzipped tar archive of one file as a bundle of the run's backup. `name` takes the place of a node's."""
    key = bundle_key(run.cluster_id, run.backup_id, name)
    secrets.put(key, body, content_type="application/x-tar")
    sha256 = hashlib.sha256(body).hexdigest()
    return SecretsBundle(node=name, key=key, size=len(body), object_sha256=sha256, compression="gzip", files=1)


def secret_keys(secrets: ObjectReader, cluster_id: str, backup: str) -> list[str]:
    """Return the object keys of a backup's secrets, ignoring objects that Holdfast did not create."""
    objects = secrets.list(backup_prefix(cluster_id, backup))
    return [entry.key for entry in objects if backup_of_bundle_key(entry.key) == backup]


def has_bundle(secrets: ObjectReader, cluster_id: str, backup: str) -> bool:
    keys = secret_keys(secrets, cluster_id, backup)
    return any(key == bundle_key(cluster_id, backup, key.split("/")[2]) for key in keys)


def backups_with_secrets(secrets: ObjectReader, cluster_id: str) -> frozenset[str]:
    """Return the ids of the backups that have a folder in the secrets bucket."""
    folders = secrets.folders(backups_prefix(cluster_id))
    return frozenset(backup for folder in folders if (backup := backup_of_folder(cluster_id, folder)))


def with_own_secrets(secrets: ObjectReader, cluster_id: str, backups: Iterable[str]) -> tuple[str, ...]:
    """Return those of the backups whose folder has an object that Holdfast created, oldest first."""
    return tuple(backup for backup in sorted(backups) if secret_keys(secrets, cluster_id, backup))

"""What is kept beside a cluster's backups, so that a store or its copy is enough once the installation is lost.

    <cluster>/recovery/cluster.json         the cluster file as of the last backup, as a record of the audit trail
    <cluster>/recovery/keys/<sha256>.pem    the public half of each key that has signed backups there

Neither is signed, so `holdfast recover` shows both before it uses them. Each key has a file of its own: a new folder
that backs up into the same store must not hide the key of the older backups.
No credential is stored. runtime/data_folder/keyring.py adds what opens the encrypted secrets.
"""

import hashlib
import logging

from pydantic import ValidationError

from holdfast.adapters.signing.public_keys import pem, read_trusted
from holdfast.adapters.storage.base import ObjectReader, read_or_none
from holdfast.catalogue.rules.catalog_key import own_key, takeover_key
from holdfast.common.naming import cluster_file_key, cluster_prefix
from holdfast.errors import HoldfastError, none_on
from holdfast.models.audit import Configuration
from holdfast.runs.rules.recorded_settings import recorded_settings
from holdfast.runs.services import Services

_LOG = logging.getLogger(__name__)
MAX_KEY_BYTES = 1024


def keep_recovery_files(services: Services, cluster_id: str) -> None:
    """Like `store_recovery_files`, but a failure fails no backup."""
    try:
        store_recovery_files(services, cluster_id)
    except HoldfastError as error:
        if error.code == "store_owned":  # this is a plan's backup, and its approval stores the files
            return
        _LOG.warning("warning: the store of %s lacks what `holdfast recover` needs: %s", cluster_id, error.message)


def store_recovery_files(services: Services, cluster_id: str) -> None:
    """Bring the files up to date, unless the backups stay in a data folder.

    A stack writes them each time, because S3 replicates only new writes, and the copies expire.
    """
    spec, key, folder = services.clusters.get(cluster_id), services.signing.key, services.folder
    if folder:
        if not (key and spec.storage and spec.storage.bucket):
            return
        folder.keep_identities(cluster_id)
    if key:
        name = f"{keys_prefix(cluster_id)}{hashlib.sha256(key.public_key()).hexdigest()}.pem"
        if not folder or read_or_none(services.reader, name) is None:
            services.writer.put(name, pem(key.public_key()).encode(), content_type="application/x-pem-file")
    settings = recorded_settings(spec)
    if not folder or not _has_settings(services.reader, cluster_id, settings):
        record = Configuration(subject=cluster_id, at=services.clock(), settings=settings)
        services.writer.put(cluster_file_key(cluster_id), record.model_dump_json(indent=2).encode())


def mark_own(services: Services, cluster_id: str, backup: str) -> None:
    """If a data folder has taken the store over, tell this backup from those of a replaced folder. Call this first."""
    if any(services.reader.list(takeover_key(cluster_id))):
        services.writer.put(own_key(cluster_id, backup), b"")


def _has_settings(reader: ObjectReader, cluster_id: str, settings: dict[str, object]) -> bool:
    try:
        record = stored_configuration(reader, cluster_id)
    except ValidationError:
        return False
    return record is not None and record.settings == settings


def stored_configuration(reader: ObjectReader, cluster_id: str) -> Configuration | None:
    """Raises ValidationError if this version cannot read it."""
    body = read_or_none(reader, cluster_file_key(cluster_id))
    return None if body is None else Configuration.model_validate_json(body)


def stored_keys(reader: ObjectReader, cluster_id: str) -> tuple[bytes, ...]:
    """Return the public keys in DER. Other files are ignored."""
    small = (each.key for each in reader.list(keys_prefix(cluster_id)) if each.size <= MAX_KEY_BYTES)
    return tuple(key for name in small for key in keys_in(reader.read(name)))


def keys_in(body: bytes) -> tuple[bytes, ...]:
    return none_on("trusted_keys_invalid", lambda: read_trusted(body.decode(errors="replace"))) or ()


def keys_prefix(cluster_id: str) -> str:
    return f"{cluster_prefix(cluster_id)}recovery/keys/"

"""Downloading a backup for use with etcdutl. The file is verified and written atomically."""

import os
from collections.abc import Callable
from pathlib import Path

from holdfast.engine.backups.readback import read_back, require_disk_space
from holdfast.engine.catalogue.damage import reporting_damage
from holdfast.engine.catalogue.signing import SignedManifest, load_signed
from holdfast.engine.services import Services
from holdfast.errors import PermanentError, RefusedError
from holdfast.planning.naming import MANIFEST, SIGNATURE, backup_key

DATABASE = "snapshot.db"


def download(
    services: Services,
    cluster_id: str,
    backup: str,
    directory: Path | str,
    progress: Callable[[int], None] | None = None,
) -> tuple[Path, SignedManifest]:
    """Write `snapshot.db` (mode 0600), its manifest and any valid signature.

    Returns the database's path and the manifest. Raises RefusedError `manifest_signature_invalid`, `file_exists` or
    `disk_short` before writing. A DamagedError leaves no file, and marks the backup as damaged.
    """
    signed = load_signed(services, cluster_id, backup)
    reader, manifest = services.reader, signed.manifest
    directory = Path(directory)
    try:
        directory.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        hint = "Check the path and its permissions."
        raise PermanentError("file_failed", f"{directory}: {error.strerror}", hint=hint) from error
    target = refuse_existing(directory)
    require_disk_space(directory, manifest.snapshot.raw_size)
    part = directory / f".{DATABASE}.part"
    try:
        with os.fdopen(os.open(part, os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o600), "w+b") as file:
            with reporting_damage(services, cluster_id, backup, "download"):
                read_back(reader, manifest.snapshot, file, progress=progress)
            file.flush()
            os.fsync(file.fileno())
        part.rename(target)
    except OSError as error:
        raise PermanentError("file_not_written", f"{target}: {error.strerror}") from error
    finally:
        part.unlink(missing_ok=True)
    (directory / MANIFEST).write_bytes(signed.body)
    if signed.signature == "valid":
        (directory / SIGNATURE).write_bytes(reader.read(backup_key(cluster_id, backup, SIGNATURE)))
    return target, signed


def refuse_existing(directory: Path) -> Path:
    """Return the database's path. Raises RefusedError `file_exists`."""
    target = directory / DATABASE
    if target.exists():
        raise RefusedError("file_exists", f"{target} already exists", hint="Choose an empty directory.")
    return target

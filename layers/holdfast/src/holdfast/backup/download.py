"""Downloading a backup for use with etcdutl. The file is verified and written atomically."""

import os
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Event
from typing import BinaryIO

from holdfast.adapters.system import sync_file
from holdfast.backup.readback import read_as_etcd, read_back, require_disk_space
from holdfast.catalogue.damage import reporting_damage
from holdfast.catalogue.signing import SignedManifest, load_signed
from holdfast.common.naming import MANIFEST, SIGNATURE, backup_key
from holdfast.errors import PermanentError, RefusedError
from holdfast.formats.snapshot.writer import DatabasePages, write_pages
from holdfast.runs.services import Services

DATABASE = "snapshot.db"
CONVERTED = "converted.db"
_SYNC_INTERVAL_S = 0.2


def download(
    services: Services,
    cluster_id: str,
    backup: str,
    directory: Path | str,
    progress: Callable[[int], None] | None = None,
) -> tuple[Path, SignedManifest]:
    """Write `snapshot.db` (mode 0600), its manifest and any valid signature.

    An SQLite backup is also written as an etcd snapshot, to `converted.db`.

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
    if manifest.snapshot.sqlite:
        converted = refuse_existing(directory, CONVERTED)
        with _new_file(converted) as file, reporting_damage(services, cluster_id, backup, "download"):
            read_as_etcd(reader, manifest.snapshot, file, directory)
    with _new_file(target) as file, reporting_damage(services, cluster_id, backup, "download"):
        read_back(reader, manifest.snapshot, file, progress=progress)
    (directory / MANIFEST).write_bytes(signed.body)
    if signed.signature == "valid":
        (directory / SIGNATURE).write_bytes(reader.read(backup_key(cluster_id, backup, SIGNATURE)))
    return target, signed


def write_database(target: Path, database: DatabasePages) -> None:
    """Write a snapshot (mode 0600). An error leaves no file."""
    with _new_file(target) as file:
        write_pages(file, database)


@contextmanager
def _new_file(target: Path) -> Iterator[BinaryIO]:
    """Yield a private file, which becomes `target` only if the block succeeds."""
    part = target.with_name(f".{target.name}.part")
    try:
        with os.fdopen(os.open(part, os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o600), "w+b") as file:
            with _syncing(file):
                yield file
            file.flush()
            sync_file(file.fileno())
        part.rename(target)
    except OSError as error:
        raise PermanentError("file_not_written", f"{target}: {error.strerror}") from error
    finally:
        part.unlink(missing_ok=True)


@contextmanager
def _syncing(file: BinaryIO) -> Iterator[None]:
    """Flush a file to its disk while the block writes it, so that the last fsync has little left to wait for."""
    done = Event()

    def sync() -> None:
        while not done.wait(_SYNC_INTERVAL_S):
            sync_file(file.fileno())

    with ThreadPoolExecutor(1, "snapshot-sync") as pool:
        syncing = pool.submit(sync)
        try:
            yield
        finally:
            done.set()
        syncing.result()  # the kernel reports a failed write only once


def refuse_existing(directory: Path, name: str = DATABASE) -> Path:
    """Return the database's path. Raises RefusedError `file_exists`."""
    target = directory / name
    if target.exists():
        raise RefusedError("file_exists", f"{target} already exists", hint="Choose an empty directory.")
    return target

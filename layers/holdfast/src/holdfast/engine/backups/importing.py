"""The command line's part of an import: check a file, upload it, and start the run that adopts it (adoption.py).

Nothing is uploaded before every check has passed. The caller can write only uploads. The run's functions read the file
again, sign its manifest and verify it, as they do for any backup.
"""

import hashlib
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import datetime
from itertools import chain
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from holdfast.distributions import distribution_of
from holdfast.distributions.base import Distribution
from holdfast.engine.backups.adoption import refuse_imported
from holdfast.engine.backups.companions import archive_beside, pack_companion
from holdfast.engine.backups.data_folders import has_log, salvage_folders
from holdfast.engine.backups.download import write_database
from holdfast.engine.backups.inspect import OpenSnapshot, open_file
from holdfast.engine.backups.transfer import transfer_snapshot
from holdfast.engine.backups.unpacking import READ_BYTES
from holdfast.engine.catalogue.names import backups_named
from holdfast.engine.catalogue.standing import read_standings
from holdfast.engine.optional_services import pin_storage
from holdfast.engine.services import Services
from holdfast.errors import DamagedError, InvalidInputError, PermanentError, RefusedError
from holdfast.etcd.format.inventory import read_summary
from holdfast.etcd.format.source import PageSource
from holdfast.etcd.format.trailer import TRAILER_BYTES
from holdfast.models.backup_name import backup_name
from holdfast.models.database import DatabaseSummary
from holdfast.models.imports import Upload
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.run import BackupRequest, StartedRun
from holdfast.models.text import sanitize
from holdfast.objects.renewals import newest_renewal
from holdfast.planning.backups.imports import imported_backup_id, is_compared, origin_findings, require_etcd
from holdfast.planning.backups.parts import part_size
from holdfast.planning.backups.snapshot_time import TOLERANCE, time_of_import
from holdfast.planning.naming import backup_id, run_id, upload_key
from holdfast.planning.text.salvage import salvage_loss, salvage_source

_FORCE = "To import it anyway, add --force."


@dataclass(frozen=True)
class CheckedFile:
    """An open snapshot that can be imported. `is_compared` if the cluster's backups could show where it is from."""

    cluster_id: str
    backup_id: str
    name: str | None
    upload: Upload
    database: DatabaseSummary
    is_compared: bool
    source: PageSource
    companion: bytes | None


@contextmanager
def check_file(
    services: Services,
    cluster_id: str,
    path: Path,
    *,
    companion: Path | None = None,
    name: str | None = None,
    taken_at: datetime | None = None,
    force: bool = False,
) -> Iterator[CheckedFile]:
    """Read a whole file, and check that it can become a backup of the cluster. This stores nothing.

    With `force`, doubts about the file's origin and time become warnings. Damage is never overridden. Raises the same
    errors as `open_file`, `time_of_import` and `pack_companion`, and RefusedError `own_snapshot_of_other_cluster`,
    `own_snapshot_known`, `server_token_missing`, `bundle_missing` or `backup_possibly_dirty`.
    """
    name = None if name is None else backup_name(name)
    spec, now = services.clusters.get(cluster_id), services.clock()
    require_etcd(spec)
    pin_storage(services, spec)
    driver, file = distribution_of(spec.driver), sanitize(path.name, 200).lstrip(". ") or "snapshot"
    if companion is None and driver.companion == "archive":
        companion = archive_beside(path)
    with ExitStack() as stack:
        salvaged = stack.enter_context(_salvaged(path))
        with _about(path):
            snapshot = stack.enter_context(open_file(salvaged.file if salvaged else path))
            database = read_summary(snapshot.source, snapshot.sha256, snapshot.size)
        entries = [each.entry for each in read_standings(services.reader, spec.id, now, drills=False)]
        findings = (*origin_findings(spec, file, database, entries), *_file_findings(driver, file, snapshot, companion))
        findings += salvaged.findings if salvaged else ()
        if not force and (refusal := next((each for each in findings if each.level == "refuse"), None)):
            raise RefusedError(refusal.code, refusal.text, hint=refusal.hint)
        packed = pack_companion(driver, companion, path, snapshot.source) if companion else None
        renewed_at = newest_renewal(_chunks(snapshot.source), not_after=now + TOLERANCE)
        time = time_of_import(file, renewed_at, taken_at, now=now, force=force)
        upload = Upload(
            file=file,
            raw_size=snapshot.source.size + TRAILER_BYTES,
            sha256=snapshot.sha256,
            taken_at=time.at.replace(microsecond=0),
            dated_by=time.evidence,
            companion_sha256=hashlib.sha256(packed).hexdigest() if packed else None,
            warnings=tuple(each.text for each in findings),
        )
        backup = imported_backup_id(spec.id, upload, name or "")
        refuse_imported(services, spec.id, upload, backup)
        if name:
            _require_name_selects(services, spec.id, name, backup)
        yield CheckedFile(
            spec.id, backup, name, upload, database, is_compared(database, entries), snapshot.source, packed
        )


class _SalvagedFile(NamedTuple):
    file: Path
    findings: tuple[Finding, ...]


@contextmanager
def _salvaged(path: Path) -> Iterator[_SalvagedFile | None]:
    """Rebuild a snapshot if the path is a data folder, or an archive of one. Raises as `salvage_folders`."""
    with _about(path):
        is_data_folder = has_log(path)
    if not is_data_folder:
        yield None
        return
    with TemporaryDirectory(prefix="holdfast-") as folder:
        with salvage_folders([path]) as salvaged:
            write_database(Path(folder, "snapshot.db"), salvaged.pages)
        text = f"it was rebuilt from {salvage_source(salvaged.report)}; lost: {salvage_loss(salvaged.report)}"
        yield _SalvagedFile(Path(folder, "snapshot.db"), (warn("salvaged", sanitize(text, 1000)),))


def _require_name_selects(services: Services, cluster_id: str, name: str, backup: str) -> None:
    """Raise InvalidInputError `backup_name_invalid` if the name would still stand for a newer backup."""
    newest = max(backups_named(services.reader, cluster_id, name), default="")
    if newest > backup:
        text = f"the name {name!r} would still select {newest}, which is newer than this file"
        raise InvalidInputError("backup_name_invalid", text, hint="Choose another name.")


@contextmanager
def _about(path: Path) -> Iterator[None]:
    """Name the file in errors whose texts were written for a snapshot that is being taken or inspected."""
    try:
        yield
    except DamagedError as error:
        hint = "Copy the file again, in binary mode, or choose another snapshot. Nothing was stored."
        raise DamagedError(error.code, f"{path}: {error.message}", hint=hint) from error
    except InvalidInputError as error:
        if path.is_dir():
            hint = "Pass the snapshot file in it, or a whole data folder."
            raise InvalidInputError(error.code, error.message, hint=hint) from error
        if error.code == "file_unreadable":
            raise
        raise InvalidInputError(error.code, f"{path}: {error.message}", hint=error.hint) from error


def _file_findings(
    driver: Distribution, file: str, snapshot: OpenSnapshot, companion: Path | None
) -> Iterator[Finding]:
    """Raises RefusedError `server_token_missing`, which cannot be overridden: such a backup is never verified."""
    if companion is None and driver.companion == "token":
        raise RefusedError(
            "server_token_missing",
            f"{file} cannot be restored onto new machines without the server token",
            hint=f"Add a copy of /var/lib/rancher/{driver.name}/server/token: --with FILE",
        )
    if companion is None and driver.companion == "archive":
        text = f"{file} comes without its archive of static resources, which a restore of the cluster needs"
        yield refuse("bundle_missing", text, f"Add it: --with static_kuberesources_TIME.tar.gz. {_FORCE}")
    if "POSSIBLY_DIRTY" in file:
        text = f"{file} was forced during a rollout, so it may not match its static resources"
        yield refuse("backup_possibly_dirty", text, f"Choose another snapshot. {_FORCE}")
    if not snapshot.hash_verified:
        text = (
            f"{file} has no trailing SHA-256, like a member's own file: its pages are consistent, but a changed value "
            "would go unnoticed, and it lacks the writes that were only in the member's WAL"
        )
        yield warn("snapshot_hash_missing", text)


def start_import(
    services: Services, file: CheckedFile, seed: str, *, progress: Callable[[int], None] = lambda _done: None
) -> StartedRun:
    """Upload a checked file, and start its run. `seed` distinguishes two runs that start in the same second."""
    run = run_id(file.cluster_id, backup_id(services.clock(), "manual", seed))
    key, upload = upload_key(file.cluster_id, run), file.upload
    blobs = chain(_chunks(file.source), [bytes.fromhex(upload.sha256)])
    try:
        part_bytes = part_size(upload.raw_size)
        transfer_snapshot(blobs, services.writer, key, part_bytes=part_bytes, clock=services.clock, progress=progress)
    except PermanentError as error:
        if error.code != "storage_access_denied":
            raise
        hint = "Attach ImporterPolicy: see docs/reference/iam.md."
        raise PermanentError(error.code, error.message, hint=hint) from error
    if file.companion:
        services.secrets_writer.put(key, file.companion, content_type="application/x-tar")
    request = BackupRequest(cluster=file.cluster_id, kind="manual", adopt=True, upload=upload, name=file.name)
    return StartedRun(run_id=run, new=services.executions.start(run, request.model_dump_json(exclude_unset=True)))


def _chunks(source: PageSource) -> Iterator[bytes]:
    return (source.read(start, min(READ_BYTES, source.size - start)) for start in range(0, source.size, READ_BYTES))

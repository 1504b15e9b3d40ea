"""The command line's part of an import: check a file, upload it, and start the run that adopts it (adoption.py).

Nothing is uploaded before every check has passed. The caller can write only uploads. The run's functions read the file
again, sign its manifest and verify it, as they do for any backup.
"""

import hashlib
import shlex
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import chain
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from holdfast.backup.adoption import refuse_imported
from holdfast.backup.companions import (
    Companion,
    archive_beside,
    files_of,
    find_companion,
    pack_bundles,
    read_companion,
)
from holdfast.backup.data_folders import has_log, is_member_file, is_salvaged_file, salvage_folders
from holdfast.backup.download import write_database
from holdfast.backup.imported_machines import imported_machines
from holdfast.backup.inspect import OpenSnapshot, open_file
from holdfast.backup.named_files import NamedFiles, named_files
from holdfast.backup.rules.imports import imported_backup_id, is_compared, origin_findings, require_etcd
from holdfast.backup.rules.parts import part_size
from holdfast.backup.rules.snapshot_time import TOLERANCE, time_of_import
from holdfast.backup.transfer import transfer_snapshot
from holdfast.backup.unpacking import READ_BYTES
from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.names import backups_named
from holdfast.common.naming import backup_id, run_id, upload_key
from holdfast.common.text.name_lists import join_first
from holdfast.distributions import distribution_of
from holdfast.distributions.base import Distribution
from holdfast.distributions.imports import LooseFiles
from holdfast.errors import DamagedError, InvalidInputError, PermanentError, RefusedError
from holdfast.formats.kubernetes.renewals import newest_renewal
from holdfast.formats.node_output.own_snapshots import time_in_name
from holdfast.formats.snapshot.inventory import read_summary
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.snapshot.trailer import TRAILER_BYTES
from holdfast.formats.wal.alignment import is_merged
from holdfast.formats.wal.report_text import salvage_doubts, salvage_loss, salvage_source
from holdfast.models.backup_name import backup_name
from holdfast.models.database import DatabaseSummary
from holdfast.models.imports import Upload
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.run import BackupRequest, StartedRun
from holdfast.models.text import sanitize
from holdfast.runs.data_folder import permission_hint, take_over
from holdfast.runs.services import Services

_FORCE = "To import it anyway, add --force."
_MAX_NAMES = 10


@dataclass(frozen=True)
class CheckedFile:
    """An open snapshot that can be imported. `is_compared` if the cluster's backups could show where it is from.

    `kept` and `left_out` name the files of a folder or an archive.
    """

    cluster_id: str
    backup_id: str
    name: str | None
    upload: Upload
    database: DatabaseSummary
    is_compared: bool
    source: PageSource
    companion: bytes | None
    kept: tuple[str, ...] = ()
    left_out: tuple[str, ...] = ()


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
    new_keys: bool = False,
) -> Iterator[CheckedFile]:
    """Read a file, folder or archive, and check that it can become a backup of the cluster. This stores nothing.

    With `force`, doubts about the file's origin and time become warnings. Damage is never overridden. With `new_keys`,
    a kubeadm cluster whose keys are lost gets new ones. Raises the same
    errors as `open_file`, `time_of_import` and `read_companion`, and RefusedError `own_snapshot_of_other_cluster`,
    `own_snapshot_known`, `server_token_missing`, `bundle_missing` or `backup_possibly_dirty`.
    """
    name = None if name is None else backup_name(name)
    spec, now = services.clusters.get(cluster_id), services.clock()
    require_etcd(spec)
    services.pin_storage(spec)
    driver = distribution_of(spec.driver)
    with ExitStack() as stack:
        with _about(path):
            files, is_data_folder = named_files(path), has_log(path)
        inner = _only_snapshot(spec.id, path, files, now, is_data_folder=is_data_folder)
        holder = files.databases.get(inner, path)
        file = sanitize(holder.name, 200).lstrip(". ") or "snapshot"
        if companion is None and driver.companion == "archive" and not files.others:
            companion = archive_beside(holder)
        salvaged = stack.enter_context(_salvaged(path)) if is_data_folder else None
        with _about(holder):
            snapshot = stack.enter_context(open_file(salvaged.file if salvaged else holder))
            database = read_summary(snapshot.source, snapshot.sha256, snapshot.size)
        entries = [each.entry for each in read_assessments(services.reader, spec.id, now, drills=False)]
        found, problem = (None, "") if companion else _companion_among(driver, files, inner or file, snapshot.source)
        given = read_companion(driver, companion, Path(inner or path), snapshot.source) if companion else None
        chosen = given or found
        loose = _loose_files(files, found, companion, given)
        placed = files_of(chosen) if chosen else {}
        machines = imported_machines(driver, snapshot.source, placed, loose, now, new_keys=new_keys)
        kept, left_out = _sort_files(files, inner, found, is_data_folder=is_data_folder)
        if given:
            kept, left_out = _with_given(path, kept, left_out, given)
        kept += tuple(each for each in left_out if each in machines.used)
        left_out = tuple(each for each in left_out if each not in machines.used)
        findings = (
            *origin_findings(spec, file, database, entries),
            *_file_findings(
                driver,
                sanitize(f"{file}: {inner}", 300) if inner not in ("", file) else file,
                snapshot,
                has_companion=bool(companion or found),
            ),
            *(salvaged.findings if salvaged else _rebuilt_findings(database)),
            *machines.findings,
            *_left_out_findings(left_out, problem),
        )
        if not force and (refusal := next((each for each in findings if each.level == "refuse"), None)):
            raise RefusedError(refusal.code, refusal.text, hint=refusal.hint)
        packed = chosen.packed if chosen else None
        used = (read() for each in machines.used if (read := loose.get(each)))
        origin = hashlib.sha256(b"".join((packed or b"new keys", *used)))
        packed = pack_bundles(machines.bundles) if machines.bundles else packed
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
            surveys=machines.surveys,
            given_sha256=origin.hexdigest() if machines.bundles else None,
            has_new_keys=new_keys,
        )
        backup = imported_backup_id(spec.id, upload, name or "")
        refuse_imported(services, spec.id, upload, backup)
        if name:
            _require_name_selects(services, spec.id, name, backup)
        compared = is_compared(database, entries)
        yield CheckedFile(spec.id, backup, name, upload, database, compared, snapshot.source, packed, kept, left_out)


def _loose_files(
    files: NamedFiles, found: Companion | None, companion: Path | None, given: Companion | None
) -> LooseFiles:
    """Return the files that came with the snapshot or its keys, and belong to neither."""
    loose = {name: read for name, read in files.others.items() if not (found and name in found.names)}
    if companion and given and given.left_out:
        beside = {str(companion / name): read for name, read in named_files(companion).others.items()}
        loose |= {name: beside.get(name) for name in given.left_out}
    return loose


def _only_snapshot(cluster_id: str, path: Path, files: NamedFiles, now: datetime, *, is_data_folder: bool) -> str:
    """Return the snapshot's name among the files; "" for a plain file or a data directory."""
    names = [name for name in files.databases if not (is_data_folder and is_member_file(name))]
    if len(names) + is_data_folder > 1:
        listed = join_first([*(["a data directory"] if is_data_folder else []), *names], _MAX_NAMES)
        text = sanitize(f"{path} holds more than one database: {listed}", 1000)
        raise InvalidInputError("snapshot_several", text, hint=_newest_hint(cluster_id, path, files, names, now))
    return names[0] if names else ""


def _newest_hint(cluster_id: str, path: Path, files: NamedFiles, names: list[str], now: datetime) -> str:
    """Offer the snapshot with the latest time in its path, or else the file that was written last."""
    if not path.is_dir():
        return "Unpack it, and import that folder: the message then offers the newest snapshot."
    times = {name: time_in_name(name, now + timedelta(days=2)) for name in names}
    if dated := {name: at for name, at in times.items() if at}:
        newest, evidence = files.databases[max(dated, key=lambda name: (dated[name], name))], "by its name"
    else:
        newest, evidence = max(files.databases.values(), key=lambda each: each.stat().st_mtime), "by its file's time"
    words = [str(newest)]
    if sum(each.is_relative_to(newest.parent) for each in files.databases.values()) == 1:
        words = [str(newest.parent)]
    keys = [path / name for name in files.others if Path(name).name in ("ca.key", "token")]
    keys = [each for each in keys if "etcd" not in each.parent.name and not each.is_relative_to(words[0])]
    if len(keys) == 1:
        pki = keys[0].parent
        folder = pki.parent if (pki.parent / "manifests").is_dir() else pki
        words += ["--with", str(keys[0] if keys[0].name == "token" else folder)]
    return sanitize(
        f"Import the newest, {evidence}: holdfast backup import {cluster_id} {shlex.join(words)} --wait", 1000
    )


def _companion_among(
    driver: Distribution, files: NamedFiles, snapshot: str, source: PageSource
) -> tuple[Companion | None, str]:
    """Return the companion, or why an optional one does not fit."""
    try:
        return find_companion(driver, files, snapshot, source), ""
    except InvalidInputError as error:
        if driver.companion in ("token", "archive"):
            raise
        return None, error.message


def _sort_files(
    files: NamedFiles, snapshot: str, companion: Companion | None, *, is_data_folder: bool
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the names of the files that are kept, and of those that are left out."""
    names = [name for name in (*files.databases, *files.others) if name]
    kept = {snapshot, *(companion.names if companion else ())}
    kept.update(name for name in names if is_data_folder and is_salvaged_file(name))
    return (
        tuple(sanitize(name, 200) for name in names if name in kept),
        tuple(sanitize(name, 200) for name in names if name not in kept),
    )


def _with_given(
    path: Path, kept: tuple[str, ...], left_out: tuple[str, ...], given: Companion
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Add the files of `--with` to both lists. They may be inside the imported folder."""
    known = {Path(name).resolve() for name in (*given.names, *given.left_out)}
    others = (name for name in left_out if (path / name).resolve() not in known)
    return (
        (*kept, *(sanitize(name, 200) for name in given.names)),
        (*others, *(sanitize(name, 200) for name in given.left_out)),
    )


def _rebuilt_findings(database: DatabaseSummary) -> Iterator[Finding]:
    if database.head.is_inexact:
        text = "this file was rescued with --best-effort: its report still applies, and a restore has to name it"
        yield warn("salvaged", text)
    elif is_merged(database.head):
        yield warn("salvaged", "Holdfast rebuilt this file: if that was a salvage, its report still applies")


def _left_out_findings(left_out: tuple[str, ...], problem: str) -> Iterator[Finding]:
    if left_out:
        reason = f" ({problem})" if problem else ""
        text = f"these files are not in the backup, so keep your copy: {summarize_names(left_out)}{reason}"
        yield warn("files_left_out", sanitize(text, 1000))


def summarize_names(names: tuple[str, ...]) -> str:
    """List the names, or their folders if there are many."""
    if len(names) > _MAX_NAMES:
        folders = Counter(name.rpartition("/")[0] for name in names)
        crowded = {folder: f"{folder}/ ({count} files)" for folder, count in folders.items() if folder and count > 2}
        names = tuple(dict.fromkeys(crowded.get(name.rpartition("/")[0], name) for name in names))
    return join_first(names, _MAX_NAMES)


class _SalvagedFile(NamedTuple):
    file: Path
    findings: tuple[Finding, ...]


@contextmanager
def _salvaged(path: Path) -> Iterator[_SalvagedFile]:
    """Rebuild a snapshot from a data directory, or an archive of one. Raises as `salvage_folders`."""
    with TemporaryDirectory(prefix="holdfast-") as folder:
        with salvage_folders([path]) as salvaged:
            write_database(Path(folder, "snapshot.db"), salvaged.pages)
        text = f"it was rebuilt from {salvage_source(salvaged.report)}; lost: {salvage_loss(salvaged.report)}"
        text += "".join(f"; {label}: {value}" for label, value in salvage_doubts(salvaged.report))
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
            hint = "Pass a snapshot, or a folder that holds one snapshot or one member's data."
            raise InvalidInputError(error.code, error.message, hint=hint) from error
        if error.code == "file_unreadable":
            raise
        raise InvalidInputError(error.code, f"{path}: {error.message}", hint=error.hint) from error


def _file_findings(
    driver: Distribution, file: str, snapshot: OpenSnapshot, *, has_companion: bool
) -> Iterator[Finding]:
    """Raises RefusedError `server_token_missing`, which cannot be overridden: such a backup is never verified."""
    if not has_companion and driver.companion == "token":
        raise RefusedError(
            "server_token_missing",
            f"{file} cannot be restored onto new machines without the server token",
            hint=f"Add a copy of /var/lib/rancher/{driver.name}/server/token: --with FILE",
        )
    if not has_companion and driver.companion == "archive":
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
    take_over(services, file.cluster_id)
    run = run_id(file.cluster_id, backup_id(services.clock(), "manual", seed))
    key, upload = upload_key(file.cluster_id, run), file.upload
    blobs = chain(_chunks(file.source), [bytes.fromhex(upload.sha256)])
    try:
        part_bytes = part_size(upload.raw_size)
        stored = transfer_snapshot(
            blobs, services.writer, key, part_bytes=part_bytes, clock=services.clock, progress=progress
        )
    except PermanentError as error:
        if error.code != "storage_access_denied":
            raise
        hint = permission_hint(services, error, "Attach ImporterPolicy: see docs/reference/iam.md.")
        raise PermanentError(error.code, error.message, hint=hint) from error
    if file.companion:
        services.secrets_writer.put(key, file.companion, content_type="application/x-tar")
    upload = upload.model_copy(update={"object_sha256": stored.object_sha256})
    request = BackupRequest(cluster=file.cluster_id, kind="manual", adopt=True, upload=upload, name=file.name)
    return StartedRun(run_id=run, new=services.executions.start(run, request.model_dump_json(exclude_unset=True)))


def _chunks(source: PageSource) -> Iterator[bytes]:
    return (source.read(start, min(READ_BYTES, source.size - start)) for start in range(0, source.size, READ_BYTES))

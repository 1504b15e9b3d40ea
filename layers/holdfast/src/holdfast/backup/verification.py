"""The Verify state: read the whole backup back, check every page, and compare the result with the manifest."""

import hashlib
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, nullcontext, suppress
from datetime import datetime, timedelta
from itertools import chain
from pathlib import Path

from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.base import ObjectReader
from holdfast.backup.forks import find_fork
from holdfast.backup.readback import open_database
from holdfast.backup.rules.encryption_keys import kubernetes_labels, unbundled_keys
from holdfast.backup.server_token import unverifiable_error
from holdfast.catalogue.assessment import omitted_entries
from holdfast.catalogue.bundle_checks import check_bundles
from holdfast.catalogue.catalog import list_backups, load_manifest, read_report
from holdfast.catalogue.catalog_index import mark_verified
from holdfast.catalogue.damage import doubtful_backups, record_damage, withdraw_damage, withdrawable_damage
from holdfast.catalogue.listed_once import with_catalog_listed_once
from holdfast.catalogue.rules.cluster_findings import NO_CLUSTER, RESTORE_BLOCKED
from holdfast.catalogue.signing import signature_state
from holdfast.common.naming import VERIFIED, backup_key
from holdfast.errors import DamagedError, HoldfastError, PermanentError, RefusedError, none_on
from holdfast.formats.snapshot.inventory import read_summary
from holdfast.formats.snapshot.source import PageSource
from holdfast.models.backup import BackupEntry, ClusterWarning, Manifest, VerificationReport
from holdfast.models.base import is_merged
from holdfast.models.database import DatabaseSummary
from holdfast.models.run import BackupRun
from holdfast.objects.indexing import IndexDraft, index_verified_backup
from holdfast.runs.progress import enter_phase
from holdfast.runs.services import Services

type Clock = Callable[[], datetime]

# The error codes for backups that are intact but must not count as verified.
_NEVER_VERIFIED = ("backup_possibly_dirty", "server_token_missing")
# No re-verification starts after this much time, because the function times out after 15 minutes.
_REVERIFY_TIME_LIMIT = timedelta(minutes=5)
# Indexing is abandoned after this much time, so that it cannot make the function time out.
_INDEXING_TIME_LIMIT = timedelta(minutes=12)


def verify(services: Services, run: BackupRun, work_dir: Path) -> VerificationReport | None:
    """Verify the run's backup. Return None if the backup is intact but must not count as verified.

    Afterwards, unless a recovery is waiting, verify any emergency backups and the backups whose damage report is
    doubtful. Errors in that step never fail the run.
    """
    enter_phase(services, run, "Verify")
    reverify_until, index_until = services.clock() + _REVERIFY_TIME_LIMIT, services.clock() + _INDEXING_TIME_LIMIT
    try:
        report = verify_and_record(
            services, run.cluster_id, run.backup_id, work_dir=work_dir, index_until=index_until, run_id=run.run_id
        )
    except RefusedError as error:
        if error.code not in _NEVER_VERIFIED:
            raise
        report = None
    if services.folder:  # on AWS, only the drill function may read secrets bundles
        check_bundles(services, load_manifest(services.reader, run.cluster_id, run.backup_id)[0], "verification")
    if not (run.urgent or is_merged(run.backup_id)):
        with suppress(HoldfastError):  # the next run retries
            _verify_others(services, run, work_dir, reverify_until)
    return report


def _unverified_emergency_backups(reader: ObjectReader, cluster_id: str) -> Iterator[str]:
    listed = list_backups(reader, cluster_id)
    sealed = (each for each in listed if each.state == "sealed")
    yield from (each.backup_id for each in sealed if each.emergency and not each.possibly_dirty)
    omitted = omitted_entries(reader, cluster_id, {each.backup_id for each in listed})
    yield from (each.backup_id for each in omitted if each.state == "sealed" and _is_emergency(reader, each))


def _is_emergency(reader: ObjectReader, entry: BackupEntry) -> bool:
    """Read from the manifest what a lost catalogue entry would have shown."""
    try:
        manifest, _ = load_manifest(reader, entry.cluster_id, entry.backup_id)
    except PermanentError:  # `holdfast backup index` reports it
        return False
    return manifest.emergency and not unverifiable_error(manifest)


def _verify_others(services: Services, run: BackupRun, work_dir: Path, until: datetime) -> None:
    cluster_id = run.cluster_id
    reader = with_catalog_listed_once(services, cluster_id).reader
    for backup in chain(_unverified_emergency_backups(reader, cluster_id), doubtful_backups(reader, cluster_id)):
        if services.clock() >= until:
            return
        with suppress(PermanentError):  # damage is already recorded; `holdfast backup verify` shows other errors
            verify_and_record(services, cluster_id, backup, work_dir=work_dir, index_until=until)


def verify_and_record(
    services: Services,
    cluster_id: str,
    backup: str,
    *,
    work_dir: Path,
    progress: Callable[[int], None] | None = None,
    index_until: datetime | None = None,
    run_id: str = "",
) -> VerificationReport:
    """Verify a backup, record the result, and index the backup's objects. Indexing stops at `index_until`.

    If the run `run_id` took the backup, it has no index yet, and one scan serves both purposes.

    Damage is recorded before its error is raised. If the backup is intact, a withdrawable damage report is
    withdrawn. An existing verification report is kept. If the backup must not count as verified, this stores no report
    and raises RefusedError `backup_possibly_dirty` or `server_token_missing`.
    """
    verification = _read_and_check(
        services.reader, cluster_id, backup, services.signing, work_dir, services.clock, progress, run_id
    )
    with ExitStack() as stack:
        try:
            manifest, report, source, draft = stack.enter_context(verification)
        except DamagedError as error:
            record_damage(services, cluster_id, backup, error)
            raise
        previous = find_fork(services, manifest, source, report.database.cluster_uid)
        warnings = (*report.cluster_warnings, *content_warnings(manifest, report.database))
        report = report.model_copy(update={"diverged_from": previous, "cluster_warnings": warnings})
        report = _record(services, manifest, report)
        index_verified_backup(services, manifest, source, work_dir, index_until, draft)
    return report


def _record(services: Services, manifest: Manifest, report: VerificationReport) -> VerificationReport:
    cluster_id, backup = manifest.cluster_id, manifest.backup_id
    disproved = withdrawable_damage(services.reader, cluster_id, backup)
    if refusal := unverifiable_error(manifest):
        if disproved:
            withdraw_damage(services, disproved)
        raise refusal
    report = report.model_copy(update={"taken_back": disproved})
    body = report.model_dump_json(indent=2).encode()
    try:
        services.writer.put_if_absent(backup_key(cluster_id, backup, VERIFIED), body)
    except RefusedError:
        existing = find_report(services.reader, cluster_id, backup)
        if existing is None:  # the stored report is unreadable
            services.writer.put(backup_key(cluster_id, backup, VERIFIED), body)
        report = existing or report
        mark_verified(services, report, again=True)
    else:
        mark_verified(services, report)
    if disproved:
        withdraw_damage(services, disproved)
    return report


def verify_backup(
    reader: ObjectReader,
    cluster_id: str,
    backup: str,
    *,
    signing: Signing,
    work_dir: Path | str,
    clock: Clock,
    progress: Callable[[int], None] | None = None,
) -> VerificationReport:
    """Verify a backup without recording anything, using a temporary file in `work_dir`.

    Raises DamagedError, or RefusedError `disk_short` or `manifest_signature_invalid`. An invalid signature does not
    count as damage, so it never causes the backup to be removed.
    """
    if not Path(work_dir).is_dir():
        raise PermanentError("file_failed", f"{work_dir} is not a directory", hint="Create it, or choose another.")
    with _read_and_check(reader, cluster_id, backup, signing, Path(work_dir), clock, progress) as (_, report, _, _):
        return report


@contextmanager
def _read_and_check(
    reader: ObjectReader,
    cluster_id: str,
    backup: str,
    signing: Signing,
    work_dir: Path,
    clock: Clock,
    progress: Callable[[int], None] | None,
    run_id: str = "",
) -> Iterator[tuple[Manifest, VerificationReport, PageSource, IndexDraft | None]]:
    """Verify a backup, and keep its unpacked database open."""
    started = clock()
    manifest, body = load_manifest(reader, cluster_id, backup)
    signature = signature_state(reader, signing, cluster_id, backup, body)
    with (
        open_database(reader, manifest.snapshot, work_dir, progress) as source,
        closing(IndexDraft(work_dir)) if run_id and run_id == manifest.run_id else nullcontext() as draft,
    ):
        summary = read_summary(
            source, manifest.snapshot.sha256, manifest.snapshot.raw_size, draft.add if draft else None
        )
        compare(manifest, summary)
        finished = clock()
        report = VerificationReport(
            cluster_id=cluster_id,
            backup_id=backup,
            verified_at=finished,
            manifest_sha256=hashlib.sha256(body).hexdigest(),
            seconds=round((finished - started).total_seconds(), 3),
            database=summary,
            signature=signature,
            unlisted=tuple(manifest.listing.reasons) if manifest.listing else (),
            cluster_warnings=manifest.cluster_warnings,
        )
        yield manifest, report, source, draft


def compare(manifest: Manifest, summary: DatabaseSummary) -> None:
    """Raise DamagedError `manifest_mismatch` if the full scan contradicts the manifest.

    An SQLite database is compared when it is converted; the summary describes the result of the conversion.
    """
    if summary.head != manifest.database and not manifest.snapshot.sqlite:
        differing = sorted(
            name
            for name in type(summary.head).model_fields
            if getattr(summary.head, name) != getattr(manifest.database, name)
        )
        raise DamagedError("manifest_mismatch", f"the database and the manifest disagree about {', '.join(differing)}")


def load_report(reader: ObjectReader, cluster_id: str, backup: str) -> VerificationReport:
    """Return the stored report. Raises PermanentError `backup_not_verified` or `report_unreadable`."""
    report = read_report(reader, cluster_id, backup)
    if report is None:
        raise PermanentError(
            "backup_not_verified",
            f"backup {backup} of {cluster_id} was never verified",
            hint=f"Verify it: holdfast backup verify {cluster_id} {backup}",
        )
    return report


def find_report(reader: ObjectReader, cluster_id: str, backup: str) -> VerificationReport | None:
    """Return the stored report, or None if it is missing or unreadable."""
    return none_on("report_unreadable", lambda: read_report(reader, cluster_id, backup))


def content_warnings(manifest: Manifest, database: DatabaseSummary) -> Iterator[ClusterWarning]:
    if database.lacks_kube_system and manifest.source.driver != "other" and not manifest.listing:
        yield ClusterWarning(
            code=NO_CLUSTER,
            text="the database has no namespace kube-system, so it cannot bring a cluster back",
            hint="Back up the etcd in the API server's --etcd-servers. For any other etcd, set `driver: other`.",
        )
    if (missing := unbundled_keys(manifest, kubernetes_labels(database))) and _should_have_keys(manifest):
        yield ClusterWarning(
            code=RESTORE_BLOCKED,
            text=f"a restore would be refused (encryption_key_missing): no node has the key {', '.join(missing)}",
            hint="Add the key to the encryption configuration again, or delete the objects that need it.",
        )


def _should_have_keys(manifest: Manifest) -> bool:
    if manifest.merge or manifest.imported or manifest.nodes_without_bundle:
        return False
    from holdfast.distributions import ALL  # this loads every driver

    drivers = (each for each in ALL if each.name == manifest.source.driver)
    has_keys = any(each.bundles_all_keys or "full" in each.planner.modes for each in drivers)
    return has_keys and bool(manifest.bundles) and all(each.lists_all_keys for each in manifest.bundles)

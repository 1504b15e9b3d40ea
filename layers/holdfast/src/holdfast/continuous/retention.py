"""The continuous log's part in a cluster's retention."""

from collections.abc import Collection, Iterable, Sequence
from datetime import datetime
from itertools import dropwhile, pairwise

from holdfast.adapters.storage.base import ObjectReader
from holdfast.backup.rules.encryption_keys import bundled_keys
from holdfast.catalogue.catalog import load_manifest
from holdfast.catalogue.rules.assessment import verified_entries
from holdfast.common.log_keys import signature_key
from holdfast.continuous.log import read_listing
from holdfast.continuous.records import load_trim, store_trim
from holdfast.continuous.rules.ranges import build_timeline
from holdfast.continuous.rules.retention import LogRetention, leftovers, log_cutoff, next_trim, retain_log
from holdfast.continuous.timeline import intact_timeline, load_proof, log_bases
from holdfast.errors import RefusedError
from holdfast.models.backup import BackupEntry
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import LogFile
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast.models.timeline_record import LogTrim
from holdfast.runs.services import Services


def plan_log_retention(
    reader: ObjectReader,
    spec: ClusterSpec,
    entries: Sequence[BackupEntry],
    future_dated: Collection[str],
    now: datetime,
    dropped: Collection[str] = (),
) -> LogRetention:
    """Plan for a cluster that has a log. After `continuous` is turned off, the log expires with the default `keep`."""
    verified = sorted(
        (entry for entry in verified_entries(entries) if entry.backup_id not in future_dated),
        key=lambda entry: entry.backup_id,
        reverse=True,
    )
    own = [entry for entry in verified if not entry.imported_at]  # an import does not show that backups still work
    cutoff = log_cutoff(own, spec.continuous or ContinuousSpec(), now, spec.retention.keep_at_least)
    if cutoff is None:
        return LogRetention({}, ())
    listing = read_listing(reader, spec.id)
    files = listing.files
    counted = {entry.backup_id for entry in verified}
    bases = [base for base in log_bases(reader, spec.id, files) if base.backup_id in counted]
    failed_drills = {entry.backup_id for entry in verified if entry.failed_drill}
    ranges = build_timeline(spec.id, files, bases).ranges
    # The backup after an unsigned roll-up is the only base that reaches its points without an override.
    signed = [file for file in files if file not in listing.unsigned]
    offered = intact_timeline(reader, spec.id, signed)[0].ranges if listing.unsigned and listing.has_signatures else ()
    stored = [*files, *leftovers(listing)]
    plan = retain_log(stored, (*ranges, *offered), cutoff, failed_drills, dropped)
    irreplaceable = {
        base.backup_id: reason
        for each in ranges
        for previous, base in pairwise(dropwhile(lambda older: older.backup_id not in plan.bases, each.bases))
        if base.backup_id not in plan.bases
        if (reason := _why_irreplaceable(reader, spec.id, previous.backup_id, base.backup_id))
    }
    trim = next_trim(load_trim(reader, spec.id), stored, plan.expired, cutoff, now)
    return LogRetention({**plan.bases, **irreplaceable}, plan.expired, trim)


def _why_irreplaceable(reader: ObjectReader, cluster_id: str, previous: str, backup: str) -> str:
    """Return why the previous base and the log cannot stand in for a backup, or "" if they can."""
    proof = load_proof(reader, cluster_id, backup)
    if proof is None or proof.result in ("damaged", "unproved"):
        return "continuous: the log before it is not proved"
    old, new = (_encryption_keys(reader, cluster_id, each) for each in (previous, backup))
    return "continuous: the first backup with a new encryption key" if new - old or proof.key_changed else ""


def _encryption_keys(reader: ObjectReader, cluster_id: str, backup: str) -> set[str]:
    return bundled_keys(load_manifest(reader, cluster_id, backup)[0])


def record_trim(services: Services, cluster_id: str, trim: LogTrim | None) -> None:
    """Note what retention gives up. Call this before removing a base or a file, which would otherwise count as lost."""
    if trim:
        store_trim(services.writer, cluster_id, trim)


def remove_log_files(services: Services, files: Iterable[LogFile], until: datetime | None) -> int:
    """Remove the files in order until the time is up, and return how many. A locked one ends its timeline's turn."""
    removed, locked = 0, set()
    for file in files:
        if until and services.clock() >= until:
            break
        if file.timeline in locked:
            continue
        try:
            # The signature goes first: nothing would list it once its roll-up is gone.
            services.remover.remove([signature_key(file.key), file.key] if file.kind == "rollup" else [file.key])
        except RefusedError as error:
            if error.code != "object_locked":
                raise
            locked.add(file.timeline)
        else:
            removed += 1
    return removed

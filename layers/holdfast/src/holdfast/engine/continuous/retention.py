"""The continuous log's part in a cluster's retention."""

from collections.abc import Collection, Iterable, Sequence
from datetime import datetime
from itertools import dropwhile, pairwise

from holdfast.engine.catalogue.catalog import load_manifest
from holdfast.engine.continuous.log import list_log
from holdfast.engine.continuous.timeline import load_proof, log_bases
from holdfast.engine.services import Services
from holdfast.errors import RefusedError
from holdfast.models.backup import BackupEntry
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import LogFile
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast.planning.continuous.keys import signature_key
from holdfast.planning.continuous.ranges import build_timeline
from holdfast.planning.continuous.retention import LogRetention, log_cutoff, retain_log
from holdfast.storage.base import ObjectReader


def plan_log_retention(
    reader: ObjectReader,
    spec: ClusterSpec,
    entries: Sequence[BackupEntry],
    future_dated: Collection[str],
    now: datetime,
) -> LogRetention:
    """Plan for a cluster that has a log. After `continuous` is turned off, the log expires with the default `keep`."""
    verified = sorted(
        (entry for entry in entries if entry.state == "verified" and entry.backup_id not in future_dated),
        key=lambda entry: entry.backup_id,
        reverse=True,
    )
    cutoff = log_cutoff(verified, spec.continuous or ContinuousSpec(), now, spec.retention.keep_at_least)
    if cutoff is None:
        return LogRetention({}, ())
    files = list_log(reader, spec.id)
    counted = {entry.backup_id for entry in verified}
    bases = [base for base in log_bases(reader, spec.id, files) if base.backup_id in counted]
    failed_drills = {entry.backup_id for entry in verified if entry.failed_drill}
    ranges = build_timeline(spec.id, files, bases).ranges
    plan = retain_log(files, ranges, cutoff, failed_drills)
    irreplaceable = {
        base.backup_id: reason
        for each in ranges
        for previous, base in pairwise(dropwhile(lambda older: older.backup_id not in plan.bases, each.bases))
        if base.backup_id not in plan.bases
        if (reason := _why_irreplaceable(reader, spec.id, previous.backup_id, base.backup_id))
    }
    return LogRetention({**plan.bases, **irreplaceable}, plan.expired)


def _why_irreplaceable(reader: ObjectReader, cluster_id: str, previous: str, backup: str) -> str:
    """Return why the previous base and the log cannot stand in for a backup, or "" if they can."""
    proof = load_proof(reader, cluster_id, backup)
    if proof is None or proof.result in ("damaged", "unproved"):
        return "continuous: the log before it is not proved"
    old, new = (_encryption_keys(reader, cluster_id, each) for each in (previous, backup))
    return "continuous: the first backup with a new encryption key" if new - old else ""


def _encryption_keys(reader: ObjectReader, cluster_id: str, backup: str) -> set[str]:
    return {key for bundle in load_manifest(reader, cluster_id, backup)[0].bundles for key in bundle.encryption_keys}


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

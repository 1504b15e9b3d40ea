"""Choosing which files of a cluster's continuous log a recovery copies."""

from collections.abc import Collection

from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.base import ObjectReader
from holdfast.common.text.figures import plural
from holdfast.continuous.log import list_log, recheck_listing
from holdfast.continuous.records import load_records, store_records, store_trim
from holdfast.continuous.rules.ranges import build_timeline
from holdfast.continuous.rules.retention import retain_log
from holdfast.continuous.rules.rollups import without_replaced
from holdfast.continuous.timeline import log_bases, read_timeline
from holdfast.errors import none_on
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import LogFile
from holdfast.models.plan import Finding, warn
from holdfast.models.recovery import ClusterRecovery
from holdfast.models.timeline_record import LogTrim
from holdfast.runs.services import Services


def missing_log(source: ObjectReader, own: ObjectReader, spec: ClusterSpec, backups: Collection[str]) -> list[LogFile]:
    """Return the files that only the source has, and that continue these backups. Markers of mismatches come first.

    Deletions are not replicated, so a replica also has replaced segments, expired files and lapsed marks of damage.
    Those are left out, and so are damaged files.
    """
    if spec.continuous is None:
        return []
    files = recheck_listing(source, Signing(), spec.id).files  # the copy checks the signatures
    bases = [base for base in log_bases(source, spec.id, files) if base.backup_id in backups]
    ranges = build_timeline(spec.id, files, bases).ranges
    if not ranges:
        return []
    cutoff = max(base.taken_at for base in bases) - spec.continuous.window
    expired = set(retain_log(files, ranges, cutoff).expired)
    starts = {each.timeline: each.first_revision for each in reversed(ranges)}
    wanted = [file for file in files if file not in expired and file.last >= starts.get(file.timeline, file.last + 1)]
    present = list_log(own, spec.id)
    keys = {file.key for file in present}
    missing = (file for file in without_replaced([*present, *wanted]) if file.key not in keys)
    return sorted(missing, key=lambda file: file.kind != "mismatch")


def copy_records(source: ObjectReader, services: Services, cluster_id: str, trusted: tuple[bytes, ...]) -> None:
    """Sign the timelines' records again, after their log was copied. What lies before the copy counts as trimmed.

    Without records that a trusted key has signed, the next roll-up records the timelines as they are.
    """
    own, signing = services.reader, services.signing
    if none_on("log_damaged", lambda: load_records(own, signing, cluster_id)):
        return
    keys = Signing(key=signing.key, trusted=(*signing.trusted, *trusted))
    records = none_on("log_damaged", lambda: load_records(source, keys, cluster_id))
    ranges = read_timeline(own, cluster_id).ranges
    if records and ranges:
        first = ranges[0]
        store_trim(
            services.writer, cluster_id, LogTrim(until=first.start, revisions={first.timeline: first.first_revision})
        )
        store_records(services.writer, signing, cluster_id, records.timelines)


def with_log(cluster: ClusterRecovery, files: Collection[LogFile]) -> tuple[ClusterRecovery, list[Finding]]:
    """Add the files to a cluster's plan, and warn about those that only the old table could vouch for."""
    cluster = cluster.model_copy(update={"log_files": len(files), "log_size": sum(file.size for file in files)})
    segments = sum(file.kind == "segment" for file in files)
    text = f"{cluster.cluster_id}: {plural(segments, 'segment')} of the log had not been signed yet"
    hint = "To restore a point after the last roll-up, pass --allow log_unsigned."
    return cluster, [warn("log_unsigned", text, hint)] if segments else []

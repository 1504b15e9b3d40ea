"""Find out what a cluster's continuous log can recover. This reads no file of the log, so any auditor may do it."""

from collections.abc import Sequence

from pydantic import ValidationError

from holdfast.engine.catalogue.catalog import UNUSABLE_MANIFEST, load_manifest, read_or_none, scan_objects
from holdfast.engine.continuous.log import list_log
from holdfast.engine.services import Services
from holdfast.errors import PermanentError, none_on
from holdfast.models.continuous import LogBase, LogFile, Timeline
from holdfast.models.log_status import LogProof
from holdfast.models.timeline import TimelineReport
from holdfast.planning.continuous.keys import is_log_key, log_prefix, parse_log_key
from holdfast.planning.continuous.proof import proof_key
from holdfast.planning.continuous.ranges import build_timeline, without_damage
from holdfast.planning.continuous.timeline_text import damage_finding, timeline_report
from holdfast.storage.base import ObjectReader


def read_timeline(reader: ObjectReader, cluster_id: str) -> Timeline:
    """Return the ranges and gaps. Lists the log and the backups, and reads the manifest of each possible base."""
    files = list_log(reader, cluster_id)
    return build_timeline(cluster_id, files, log_bases(reader, cluster_id, files))


def report_timeline(services: Services, cluster_id: str) -> TimelineReport:
    """Return the timeline with its lag and problems. Raises PermanentError `cluster_unknown` if there is no log."""
    objects = list(services.reader.list(log_prefix(cluster_id)))
    spec = none_on("cluster_unknown", lambda: services.clusters.get(cluster_id))
    if spec is None and not objects:
        spec = services.clusters.get(cluster_id)
    files = [file for info in objects if (file := parse_log_key(info.key, info.size))]
    unknown = [info.key for info in objects if not is_log_key(info.key)]
    timeline, damaged = intact_timeline(services.reader, cluster_id, files)
    report = timeline_report(timeline, files, unknown, spec.continuous if spec else None, services.clock())
    return report.model_copy(update={"findings": (*report.findings, *map(damage_finding, damaged))})


def intact_timeline(reader: ObjectReader, cluster_id: str, files: Sequence[LogFile]) -> tuple[Timeline, list[LogProof]]:
    """Return the timeline without the parts in which a proof found a damaged file, and those proofs."""
    timeline = build_timeline(cluster_id, files, log_bases(reader, cluster_id, files))
    proofs = (load_proof(reader, cluster_id, base.backup_id) for each in timeline.ranges for base in each.bases[1:])
    damaged = [proof for proof in proofs if proof and proof.result == "damaged"]
    return without_damage(timeline, files, {proof.backup_id for proof in damaged}), damaged


def load_proof(reader: ObjectReader, cluster_id: str, backup: str) -> LogProof | None:
    """Return a backup's proof of the log. An invalid record counts as a missing one."""
    try:
        return LogProof.model_validate_json(read_or_none(reader, proof_key(cluster_id, backup)) or b"")
    except ValidationError:
        return None


def log_bases(reader: ObjectReader, cluster_id: str, files: Sequence[LogFile]) -> list[LogBase]:
    """Return the verified backups that may be bases for these files, newest first.

    The backups' own objects decide, because the catalogue may not know yet that a snapshot is gone.
    """
    bases: list[LogBase] = []
    if not files:
        return bases
    first, oldest = min(file.after for file in files), min(file.until for file in files)
    for entry in scan_objects(reader, cluster_id):
        if entry.state != "verified":
            continue
        try:
            manifest, _ = load_manifest(reader, cluster_id, entry.backup_id)
        except PermanentError as error:
            if error.code not in UNUSABLE_MANIFEST:
                raise
            continue
        snapshot, revision = manifest.snapshot, manifest.database.revision
        if revision < first and entry.taken_at < oldest:
            break
        # A listing through the API is not the database of any revision, and SQLite's revisions are not etcd's.
        if snapshot.size == entry.size and manifest.source.transport != "api" and not snapshot.sqlite:
            # An adopted snapshot is older than its upload, and a restore may lie in between.
            taken_at = entry.taken_at if manifest.source.own_snapshot else snapshot.started_at
            times = {"taken_at": taken_at, "finished_at": snapshot.finished_at}
            bases.append(LogBase(backup_id=entry.backup_id, revision=revision, **times))
    return bases

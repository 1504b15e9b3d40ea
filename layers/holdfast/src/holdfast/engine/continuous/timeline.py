"""Find out what a cluster's continuous log can recover."""

from collections.abc import Sequence
from functools import partial

from holdfast.engine.catalogue.catalog import list_backups, load_manifest
from holdfast.engine.continuous.log import list_log
from holdfast.errors import none_on
from holdfast.models.continuous import LogBase, LogFile, Timeline
from holdfast.planning.continuous.ranges import build_timeline
from holdfast.storage.base import ObjectReader


def read_timeline(reader: ObjectReader, cluster_id: str) -> Timeline:
    """Return the ranges and gaps. Lists the log and the catalogue, and reads the manifest of each verified backup."""
    files = list_log(reader, cluster_id)
    return build_timeline(cluster_id, files, log_bases(reader, cluster_id, files))


def log_bases(reader: ObjectReader, cluster_id: str, files: Sequence[LogFile]) -> list[LogBase]:
    """Return the verified backups that may be bases for these files, newest first."""
    bases: list[LogBase] = []
    if not files:
        return bases
    first = min(file.after for file in files)
    for entry in list_backups(reader, cluster_id):
        if entry.state != "verified":
            continue
        loaded = none_on("backup_unknown", partial(load_manifest, reader, cluster_id, entry.backup_id))
        if loaded is None:
            continue  # retention has just removed it
        manifest, _ = loaded
        if manifest.database.revision < first and entry.taken_at < min(file.until for file in files):
            break
        taken_at = manifest.snapshot.started_at
        bases.append(LogBase(backup_id=entry.backup_id, revision=manifest.database.revision, taken_at=taken_at))
    return bases

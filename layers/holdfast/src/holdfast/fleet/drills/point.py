"""Merge the point that a drill tests, in the drill's own workspace.

A drill's restore time includes the merge. If the drill fails, that does not count against the backup that the merge
started from.
"""

from pathlib import Path

from holdfast.backup.readback import database_in
from holdfast.continuous.log import open_log
from holdfast.continuous.merged import next_bundles
from holdfast.continuous.merging import has_key_change, merge_log
from holdfast.continuous.rules.merges import choose_bundles
from holdfast.formats.snapshot.inventory import read_summary
from holdfast.formats.snapshot.trailer import TRAILER_BYTES
from holdfast.models.backup import Manifest
from holdfast.models.continuous import RecoveryPoint
from holdfast.models.database import DatabaseSummary
from holdfast.runs.services import Services


def merge_point(
    services: Services, point: RecoveryPoint, base: Manifest, snapshot: Path
) -> tuple[DatabaseSummary, Manifest]:
    """Replace the base in the file `snapshot` with the point. Raises the same errors as `merge_log`.

    Returns the new file's summary, and the base's manifest with the secrets bundles that a restore would use.
    """
    log = open_log(services, point.cluster_id, point.timeline)
    with snapshot.open("rb") as source:
        snapshot.unlink()
        with snapshot.open("w+b") as merged:
            merge_log(merged, database_in(source), log, point.revision)
            pages = database_in(merged)
            merged.seek(pages.size)
            database = read_summary(pages, merged.read().hex(), pages.size + TRAILER_BYTES)
    later, rekeyed = next_bundles(services, base, point), has_key_change(log, point.base_revision, point.revision)
    bundles = choose_bundles(base.bundles, later, database.encryption_keys, rekeyed=rekeyed)
    return database, base.model_copy(update={"bundles": bundles})

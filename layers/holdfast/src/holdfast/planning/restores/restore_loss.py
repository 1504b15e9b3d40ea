"""Estimate how many writes a restore discards."""

from collections.abc import Iterator

from holdfast.models.plan import Finding, info
from holdfast.planning.restores.observed_cluster import ChosenBackup, ObservedCluster
from holdfast.planning.restores.restore_plan import MIN_REVISION_BUMP

WRITTEN_SINCE = "written_since_backup"


def written_since(observed: ObservedCluster, backup: ChosenBackup | None) -> Iterator[Finding]:
    """Count the writes since the backup, if a member responds. They cannot be counted across a revision bump.

    The finding's text is shown after the label "lost" in the plan's summary.
    """
    statuses = observed.etcd.statuses if observed.etcd else ()
    if backup is None or not statuses:
        return
    newest, backed_up = max(status.revision for status in statuses), backup.manifest.database.revision
    if newest - backed_up >= MIN_REVISION_BUMP:
        text = "everything written since the backup; the amount is unknown, because the cluster was restored in between"
    elif newest > backed_up:
        writes = "1 write" if newest == backed_up + 1 else f"{newest - backed_up} writes"
        text = f"everything written since the backup: {writes}, from revision {backed_up} to {newest}"
    else:
        text = f"nothing: no writes since the backup (the members are at revision {newest})"
    yield info(WRITTEN_SINCE, text)

"""Removing the files that were uploaded for an import or a restore, once the run no longer needs them."""

from datetime import timedelta

from holdfast.catalogue.removal import remove_superseded
from holdfast.common.naming import SNAPSHOT, merged_snapshots_prefix, upload_key, uploads_prefix
from holdfast.errors import RefusedError
from holdfast.models.run import BackupRun
from holdfast.runs.services import Services

# An upload this old has no run: its command was killed, or was not allowed to start one.
_ABANDONED_AFTER = timedelta(days=1)
# A restore may wait a day for its approval, and be resumed a day later.
_MERGED_SNAPSHOT_LIFETIME = timedelta(days=3)


def remove_uploads(services: Services, run: BackupRun) -> None:
    """Remove the run's uploads and any abandoned ones, unless the bucket's default Object Lock protects them."""
    own, cutoff = upload_key(run.cluster_id, run.run_id), run.started_at - _ABANDONED_AFTER
    for reader, remover in ((services.secrets_reader, services.secrets_remover), (services.reader, services.remover)):
        for info in list(reader.list(uploads_prefix(run.cluster_id))):
            try:
                if info.key == own or (info.key.endswith(".import") and info.modified < cutoff):
                    remover.remove([info.key])
            except RefusedError as error:
                if error.code != "object_locked":
                    raise


def remove_merged_snapshots(services: Services, run: BackupRun) -> None:
    """Remove the snapshots that earlier restores built. The run's verified backup replaces them as a replay's base."""
    stored, cutoff = (
        services.reader.list(merged_snapshots_prefix(run.cluster_id)),
        run.started_at - _MERGED_SNAPSHOT_LIFETIME,
    )
    remove_superseded(services, [each.key for each in stored if each.key.endswith(SNAPSHOT) and each.modified < cutoff])

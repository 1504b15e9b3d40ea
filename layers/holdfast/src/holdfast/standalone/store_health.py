"""Whether a data folder is the only writer of its clusters' stores."""

from collections.abc import Iterator
from datetime import timedelta
from typing import TYPE_CHECKING

from holdfast.engine.catalogue.catalog import list_backups
from holdfast.errors import HoldfastError
from holdfast.models.plan import Finding, refuse, warn
from holdfast.planning.text.figures import minute

if TYPE_CHECKING:
    from holdfast.wiring.folder import FolderServices

# After this long without another backup, a replaced folder counts as stopped.
_FOREIGN_WRITER_ACTIVE = timedelta(hours=25)


def owner_findings(services: "FolderServices") -> Iterator[Finding]:
    for spec in services.clusters.readable()[0]:
        if not (spec.storage and spec.storage.bucket):
            continue
        try:
            if refusal := services.store_owner.refusal(spec.id):
                yield refuse(refusal.code, refusal.message, refusal.hint)
            else:
                yield from _foreign_writer(services, spec.id)
        except HoldfastError as error:
            yield warn(error.code, f"it is unknown which data folder owns {spec.id}: {error.message}", error.hint)


def _foreign_writer(services: "FolderServices", cluster_id: str) -> Iterator[Finding]:
    newest = next((entry for entry in list_backups(services.reader, cluster_id) if entry.is_foreign), None)
    if newest is None or services.clock() - newest.taken_at > _FOREIGN_WRITER_ACTIVE:
        return
    yield refuse(
        "store_foreign_writer",
        f"a replaced data folder with a release before 0.10 still writes to the store of {cluster_id}: it took backup "
        f"{newest.backup_id} at {minute(newest.taken_at)}. That backup does not count as the latest, but the folder's "
        "retention can delete this one's",
        "Stop the old backup machine's scheduler, update its Holdfast, or give the store new access keys. "
        "This finding ends a day after its last backup.",
    )

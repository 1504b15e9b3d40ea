"""Finding out whether the backup is at fault when a node cannot fetch its snapshot or its secrets bundle."""

import logging
from collections.abc import Iterable
from datetime import timedelta

from holdfast.backup.readback import check_object
from holdfast.catalogue.bundle_checks import check_bundles
from holdfast.catalogue.catalog import load_manifest
from holdfast.catalogue.damage import reporting_damage
from holdfast.common.naming import backup_of_bundle_key
from holdfast.errors import HoldfastError, TransientError
from holdfast.models.restore import RestorePlan
from holdfast.runs.services import Services

_FETCH_FAILURES = ("restore_snapshot_differs", "restore_bundle_differs", "download_gone")
# The function times out after five minutes, and the run cannot roll back until the function returns.
_TIME_LIMIT = timedelta(minutes=1)
_LOG = logging.getLogger(__name__)


def check_snapshot_after(services: Services, plan: RestorePlan, errors: Iterable[HoldfastError]) -> None:
    """Read the stored snapshot and bundles if a node could not fetch one, and record any damage.

    The node's word is not enough: its disk or network may be at fault, and a damaged backup cannot be restored.
    """
    if plan.backup_id is None or not any(error.code in _FETCH_FAILURES for error in errors):
        return
    until = services.clock() + _TIME_LIMIT

    def check_deadline(_bytes_read: int) -> None:
        if services.clock() > until:
            raise TransientError("storage_unavailable", "the snapshot could not be read within a minute")

    try:
        for owner in {backup_of_bundle_key(key) for key in plan.bundle_keys.values()}:
            check_bundles(
                services, load_manifest(services.reader, plan.cluster_id, owner or plan.backup_id)[0], "restore"
            )
        manifest, _ = load_manifest(services.reader, plan.cluster_id, plan.backup_id)
        with reporting_damage(services, plan.cluster_id, plan.backup_id, "restore"):
            check_object(services.reader, manifest.snapshot, check_deadline)
    except HoldfastError as error:  # the run reports the node's error
        _LOG.warning("warning: reading the backup %s failed too: %s", plan.backup_id, error)

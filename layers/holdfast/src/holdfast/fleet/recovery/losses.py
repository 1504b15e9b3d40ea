"""Detecting what the table has lost.

An empty table looks like a new installation. The audit trail in the bucket tells the two apart, because it records
every cluster and access file that was stored, and every cluster that was removed on purpose.
"""

import logging
from collections.abc import Collection

from holdfast.errors import HoldfastError, PermanentError
from holdfast.fleet.registry.lookup import cluster_lost, look_up_clusters
from holdfast.runs.services import Services

_LOG = logging.getLogger(__name__)


def lost_clusters(services: Services, registered: Collection[str]) -> dict[str, PermanentError]:
    """Return an error for each cluster that is missing from `registered` although it was never removed.

    An unreadable audit trail does not hide the registered clusters. If there are none, its error is raised.
    """
    try:
        found = look_up_clusters(services, set(registered))
    except HoldfastError as error:
        if not registered:
            raise
        _LOG.warning("warning: could not check whether the table has lost clusters: %s", error.message)
        return {}
    return {name: cluster_lost(name) for name in sorted(found) if found[name].state == "lost"}

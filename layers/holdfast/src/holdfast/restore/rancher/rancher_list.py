"""List the clusters that a Rancher server manages, and reject Rancher releases that are too old."""

import re

from holdfast.adapters.rancher.base import Rancher
from holdfast.adapters.rancher.models import ManagedCluster
from holdfast.adapters.rancher.parsing import CLUSTERS, PROVISIONED, clusters_of, text_at
from holdfast.errors import PermanentError, RefusedError

_MIN_VERSION = (2, 6)  # the first release that provisions K3s and RKE2


def list_clusters(rancher: Rancher) -> tuple[ManagedCluster, ...]:
    """List the clusters visible to the user, sorted by name.

    Raises RefusedError `rancher_outdated` if Rancher is older than 2.6.
    """
    if rancher.knows(PROVISIONED):
        return clusters_of(rancher.objects(CLUSTERS), rancher.objects(PROVISIONED))
    _refuse_outdated(rancher)
    return clusters_of(rancher.objects(CLUSTERS), ())


def _refuse_outdated(rancher: Rancher) -> None:
    """Reject an unsupported release. A Rancher that reports no version is accepted."""
    try:
        settings = rancher.v3_objects("settings", name="server-version")
    except PermanentError:
        return
    version = next((text_at(each, "value") for each in settings if text_at(each, "id") == "server-version"), "")
    release = re.match(r"v?(\d+)\.(\d+)\.", version)
    if release is None or (int(release[1]), int(release[2])) >= _MIN_VERSION:
        return
    raise RefusedError(
        "rancher_outdated",
        f"{rancher.url} is Rancher {version}; Holdfast requires 2.6 or later",
        hint="Upgrade Rancher, or register its clusters directly: holdfast cluster apply -f FILE",
    )

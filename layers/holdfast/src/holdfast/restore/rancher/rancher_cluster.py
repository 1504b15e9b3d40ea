"""Resolve the user's input to a Rancher server, a cluster and a snapshot."""

from collections.abc import Sequence

from holdfast.adapters.rancher.addresses import slug, split_proxy_url
from holdfast.adapters.rancher.base import Rancher
from holdfast.adapters.rancher.models import ManagedCluster, RancherSnapshot
from holdfast.adapters.rancher.snapshots import SNAPSHOTS, snapshots_of
from holdfast.adapters.rancher.v3_operations import v3_snapshots
from holdfast.common.text.name_lists import join_first
from holdfast.errors import InvalidInputError, PermanentError, RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.credentials import KubernetesAccess
from holdfast.restore.rancher.rancher_actions import list_backup_objects
from holdfast.restore.rancher.rancher_list import list_clusters
from holdfast.runs.services import Services

LATEST = "latest"


def rancher_access(services: Services, cluster_id: str) -> tuple[KubernetesAccess, str]:
    """Return Rancher's credentials and the cluster's id in Rancher, given a registered cluster.

    Raises RefusedError `rancher_unknown` if the cluster is not reached through Rancher.
    """
    return rancher_access_of(services, services.clusters.get(cluster_id))


def rancher_access_of(services: Services, spec: ClusterSpec) -> tuple[KubernetesAccess, str]:
    """Like `rancher_access`, for the spec that a run started with."""
    access = services.credentials.kubernetes(require_api_secret(spec))
    proxy = split_proxy_url(access.server)
    if proxy is None:
        raise _not_through_rancher(spec.id, f"at {access.server}")
    return access.model_copy(update={"server": proxy[0]}), proxy[1]


def require_api_secret(spec: ClusterSpec) -> str:
    """Return the name of the secret that may hold Rancher's token. Raises RefusedError `rancher_unknown`."""
    if not spec.transport.api_secret:
        raise _not_through_rancher(spec.id, f"over {spec.transport.kind}")
    return spec.transport.api_secret


def _not_through_rancher(cluster_id: str, route: str) -> RefusedError:
    return RefusedError(
        "rancher_unknown",
        f"cannot tell which Rancher manages {cluster_id}: the cluster is reached {route}, not through Rancher",
        hint="Pass --rancher URL and the cluster's name in Rancher.",
    )


def find_cluster(rancher: Rancher, wanted: str) -> ManagedCluster:
    """Find a cluster by Rancher id, name, or the Holdfast id derived from the name.

    Raises InvalidInputError `rancher_cluster_unknown` unless exactly one matches, or RefusedError `rancher_outdated`.
    """
    clusters = list_clusters(rancher)
    by_id = [each for each in clusters if each.id == wanted]
    matches = by_id or [each for each in clusters if each.name == wanted]
    matches = matches or [each for each in clusters if slug(each.name) == wanted]
    if len(matches) == 1:
        return matches[0]
    problem = f"{len(matches)} clusters are named {wanted[:60]}" if matches else f"no cluster is named {wanted[:60]}"
    names = [f"{each.name} ({each.id})" for each in matches or clusters]
    raise InvalidInputError(
        "rancher_cluster_unknown",
        f"{rancher.url}: {problem}",
        hint=f"Choose one of {join_first(names, 10)}" if names else "No clusters are visible to this user",
    )


def list_snapshots(rancher: Rancher, cluster: ManagedCluster) -> tuple[RancherSnapshot, ...]:
    """List the cluster's snapshots, newest first."""
    if cluster.asked_by == "action":
        return v3_snapshots(list_backup_objects(rancher, cluster))
    return snapshots_of(cluster, rancher.objects(SNAPSHOTS)) if rancher.knows(SNAPSHOTS) else ()


def find_snapshot(available: Sequence[RancherSnapshot], query: str) -> RancherSnapshot:
    """Find a snapshot by part of its name or file name.

    "latest" selects the newest restorable snapshot. A copy in a bucket is preferred, because any server can fetch it.
    Raises InvalidInputError `rancher_snapshot_unknown` or PermanentError `rancher_snapshot_unfit`.
    """
    if query == LATEST:
        restorable = [each for each in available if not each.why_not and each.taken_at]
        if restorable:
            newest = [each for each in restorable if each.file == restorable[0].file]
            return next((each for each in newest if each.place.startswith("s3://")), newest[0])
        text = "Rancher has no restorable snapshot of this cluster"
        hint = "List all snapshots: holdfast rancher snapshots ID\nTo restore a Holdfast backup instead, see "
        hint += "docs/distributions/rancher.md#from-a-holdfast-backup."
        raise InvalidInputError("rancher_snapshot_unknown", text, hint=hint)
    matches = [each for each in available if query in (each.name, each.file)] or [
        each for each in available if query in each.name or query in each.file
    ]
    if len(matches) != 1:
        problem = f"{len(matches)} snapshots match {query[:80]!r}" if matches else f"no snapshot matches {query[:80]!r}"
        names = join_first([each.name for each in matches or available], 5)
        hint = f"Choose one of {names}" if names else "Rancher has no snapshots of this cluster"
        raise InvalidInputError("rancher_snapshot_unknown", problem, hint=hint)
    if matches[0].why_not:
        text = f"{matches[0].name} cannot be restored: {matches[0].why_not}"
        raise PermanentError("rancher_snapshot_unfit", text, hint="Choose another one: holdfast rancher snapshots ID")
    return matches[0]

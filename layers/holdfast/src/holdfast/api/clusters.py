"""Routes for clusters, their freshness and their status."""

from collections.abc import Callable

from holdfast.api.fields import Cluster, new_router
from holdfast.api.pages import Cursor, Limit, Page, paginate
from holdfast.api.request_context import current_request
from holdfast.fleet.recovery.losses import lost_clusters
from holdfast.models.base import Utc
from holdfast.models.cluster import ClusterSpec
from holdfast.models.freshness import Freshness
from holdfast.models.status import ClusterStatus
from holdfast.runs.permission import cluster_filter

router = new_router()
_TAGS = ["clusters"]


class Clusters(Page):
    clusters: tuple[ClusterSpec, ...]
    unreadable: tuple[str, ...] = ()  # clusters whose file was written by another version of Holdfast
    lost: tuple[str, ...] = ()  # clusters that the table has lost; `holdfast recover` brings them back


class FreshClusters(Page):
    checked_at: Utc
    clusters: tuple[Freshness, ...]


class ClustersStatus(Page):
    checked_at: Utc
    clusters: tuple[ClusterStatus, ...]


@router.get("/clusters", summary="List the registered clusters", tags=_TAGS)
def list_clusters(cursor: Cursor = "", limit: Limit = 50) -> Clusters:
    services, is_visible = current_request().services, _visibility()
    specs, unreadable = services.clusters.readable()
    lost = lost_clusters(services, {*(spec.id for spec in specs), *unreadable})
    page, next_cursor = paginate([spec for spec in specs if is_visible(spec.id)], lambda spec: spec.id, cursor, limit)
    return Clusters(
        clusters=page,
        unreadable=tuple(filter(is_visible, sorted(unreadable))),
        lost=tuple(filter(is_visible, lost)),
        next=next_cursor,
    )


@router.get("/clusters/<cluster>", summary="Show a cluster's configuration", tags=_TAGS)
def show_cluster(cluster: Cluster) -> ClusterSpec:
    current_request().require("view")
    return current_request().services.clusters.get(cluster)


@router.get("/freshness", summary="Show each cluster's last verified and last restored backup", tags=_TAGS)
def show_freshness(cursor: Cursor = "", limit: Limit = 50) -> FreshClusters:
    from holdfast.fleet.status.freshness import check_freshness

    ids, next_cursor = page_cluster_ids(cursor, limit)
    report = check_freshness(current_request().services, ids)
    return FreshClusters(checked_at=report.checked_at, clusters=report.clusters, next=next_cursor)


@router.get("/status", summary="Show problems, current runs and next backups, worst first on each page", tags=_TAGS)
def show_status(cursor: Cursor = "", limit: Limit = 50) -> ClustersStatus:
    from holdfast.fleet.status.status import fleet_status

    ids, next_cursor = page_cluster_ids(cursor, limit)
    status = fleet_status(current_request().services, ids)
    return ClustersStatus(checked_at=status.checked_at, clusters=status.clusters, next=next_cursor)


def page_cluster_ids(cursor: str, limit: int) -> tuple[tuple[str, ...], str]:
    """Return a page of the cluster ids that the caller may view, and the next cursor."""
    is_visible = _visibility()
    specs, _ = current_request().services.clusters.readable()
    return paginate([spec.id for spec in specs if is_visible(spec.id)], lambda name: name, cursor, limit)


def _visibility() -> Callable[[str], bool]:
    """Raises RefusedError `access_denied` if the caller has no role."""
    return cluster_filter(current_request().services, current_request().caller) or (lambda _cluster: True)

"""Search a cluster's backups in one call."""

from holdfast.models.objects import ObjectSearch
from holdfast.objects.find import ObjectFinder
from holdfast.objects.snapshot import Filter
from holdfast.runs.services import Services


def find_objects(
    services: Services,
    cluster_id: str,
    pattern: str,
    *,
    namespace: str | None = None,
    kind: str | None = None,
    deleted: bool = False,
    limit: int = 200,
) -> ObjectSearch:
    """Search one namespace or kind with an `ObjectFinder`, and raise the same errors."""
    finder = ObjectFinder(services, cluster_id)
    wanted = Filter(namespace, finder.kind_name(kind) if kind else None)
    return finder.search(pattern, wanted, deleted=deleted, limit=limit)[0]

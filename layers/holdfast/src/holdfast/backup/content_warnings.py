"""What only a scan of the database shows to be in the way of a restore."""

from collections.abc import Iterator

from holdfast.backup.rules.encryption_keys import kubernetes_labels, unbundled_keys
from holdfast.catalogue.rules.cluster_findings import NO_CLUSTER, RESTORE_BLOCKED
from holdfast.models.backup import ClusterWarning, Manifest
from holdfast.models.database import DatabaseSummary


def content_warnings(manifest: Manifest, database: DatabaseSummary) -> Iterator[ClusterWarning]:
    if database.lacks_kube_system and manifest.source.driver != "other" and not manifest.listing:
        yield ClusterWarning(
            code=NO_CLUSTER,
            text="the database has no namespace kube-system, so it cannot bring a cluster back",
            hint="Back up the etcd in the API server's --etcd-servers. For any other etcd, set `driver: other`.",
        )
    if (missing := unbundled_keys(manifest, kubernetes_labels(database))) and _should_have_keys(manifest):
        yield ClusterWarning(
            code=RESTORE_BLOCKED,
            text=f"a restore would be refused (encryption_key_missing): no node has the key {', '.join(missing)}",
            hint="Add the key to the encryption configuration again, or delete the objects that need it.",
        )


def _should_have_keys(manifest: Manifest) -> bool:
    if manifest.merge or manifest.imported or manifest.nodes_without_bundle:
        return False
    from holdfast.distributions import ALL  # this loads every driver

    drivers = (each for each in ALL if each.name == manifest.source.driver)
    has_keys = any(each.bundles_all_keys or "full" in each.planner.modes for each in drivers)
    return has_keys and bool(manifest.bundles) and all(each.lists_all_keys for each in manifest.bundles)

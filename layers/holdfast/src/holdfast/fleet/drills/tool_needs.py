"""The releases of etcd and kube-apiserver that are needed for the clusters' drills."""

from collections import defaultdict
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from holdfast.catalogue.assessment import find_latest
from holdfast.catalogue.catalog import load_manifest
from holdfast.catalogue.drill_records import list_drills, load_record
from holdfast.catalogue.plans import read_backup_plan
from holdfast.errors import HoldfastError
from holdfast.fleet.drills.rules.tools import FUNCTION_ARCH, best_version, upstream_version, version_order
from holdfast.models.backup import Manifest
from holdfast.models.drill import MissingTool, StoredTool, ToolName
from holdfast.runs.services import Services

_THREADS = 16


def kubernetes_version_of(services: Services, manifest: Manifest) -> str:
    """Return the highest Kubernetes version that the nodes reported at backup time, or "" if no node reported one."""
    if manifest.listing:
        return upstream_version(manifest.listing.kubernetes_version)
    plan = read_backup_plan(services.reader, manifest)
    versions = (
        upstream_version(survey.apiserver.version if survey.apiserver else "")
        or upstream_version(survey.kubernetes_version)
        for survey in (plan.surveys if plan else ())
    )
    return max(filter(None, versions), key=version_order, default="")


def missing_tools(
    services: Services, stored: Sequence[StoredTool], arch: str = FUNCTION_ARCH
) -> tuple[list[MissingTool], list[str]]:
    """Return the tools that are missing from `stored`, and a note for each cluster that cannot be read.

    Each cluster's newest verified backup determines which tools the cluster needs.
    """
    clusters = sorted(spec.id for spec in services.clusters.readable()[0])
    with ThreadPoolExecutor(_THREADS) as pool:
        lookups = {cluster: pool.submit(_required_versions, services, cluster) for cluster in clusters}
    by_minor: dict[tuple[ToolName, tuple[int, ...]], dict[str, str]] = defaultdict(dict)
    notes = []
    for cluster, lookup in lookups.items():
        try:
            versions = lookup.result()
        except HoldfastError as error:
            notes.append(f"{cluster}: {error}")
            continue
        for name, version in versions.items():
            available = [tool.version for tool in stored if (tool.name, tool.arch) == (name, arch)]
            if version and not best_version(available, version):
                by_minor[name, version_order(version)[:2]][cluster] = version
    missing = [
        MissingTool(
            name=name, version=max(version_by_cluster.values(), key=version_order), clusters=tuple(version_by_cluster)
        )
        for (name, _), version_by_cluster in sorted(by_minor.items())
    ]
    return missing, notes


def _required_versions(services: Services, cluster_id: str) -> dict[ToolName, str]:
    latest = find_latest(services.reader, cluster_id, services.clock()).chosen
    if latest is None:
        return {}
    backup = latest.backup_id
    manifest, _ = load_manifest(services.reader, cluster_id, backup)
    kubernetes = kubernetes_version_of(services, manifest)
    if not kubernetes and (last := next(list_drills(services.reader, cluster_id), None)):
        kubernetes = upstream_version(load_record(services.reader, last).kubernetes_version)
    return {"etcd": upstream_version(manifest.source.etcd_version), "kube-apiserver": kubernetes}

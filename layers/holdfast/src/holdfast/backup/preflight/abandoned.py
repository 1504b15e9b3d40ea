"""Mark the members that run an etcd which a restore has abandoned (backup/rules/abandoned.py)."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import partial

from holdfast.adapters.storage.base import ObjectReader
from holdfast.backup.rules.abandoned import FinalRestore, Side, abandoned_nodes, parse_final_restores
from holdfast.catalogue.catalog import load_manifest, newest_verified
from holdfast.catalogue.rules.restore_history import history_prefix
from holdfast.common.naming import parse_backup_id
from holdfast.errors import PermanentError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import EtcdHead
from holdfast.models.node import Abandonment
from holdfast.runs.nodes.node_facts import NodeReports
from holdfast.runs.rules.node_facts import abandoned_error, etcd_sides


def with_abandoned(reader: ObjectReader, spec: ClusterSpec, reports: NodeReports) -> NodeReports:
    """Set `NodeEtcd.abandoned`. If all nodes report one etcd, that is the cluster, and the history is not read."""
    sides = [Side.of(side) for side in etcd_sides(reports.etcds)]
    if not sides or (len(sides) == 1 and not reports.failures):
        return reports
    listed = (*spec.transport.node_names, *(failure.endpoint for failure in reports.failures))
    found = _find_abandoned(reader, spec.id, sides, listed)
    marked = (report.model_copy(update={"abandoned": found.get(report.node)}) for report in reports.etcds)
    return replace(reports, etcds=tuple(marked))


def refuse_abandoned(reader: ObjectReader, cluster_id: str, member: str, head: EtcdHead) -> None:
    """Raise RefusedError `etcd_clusters_differ` if the only member that the caller sees is abandoned."""
    side = Side(frozenset((member,)), head.cluster_id, head.revision)
    if abandonment := _find_abandoned(reader, cluster_id, [side], None).get(member):
        raise abandoned_error([member], abandonment, cluster_id)


def _find_abandoned(
    reader: ObjectReader, cluster_id: str, sides: Sequence[Side], listed: Iterable[str] | None
) -> dict[str, Abandonment]:
    restores = parse_final_restores(cluster_id, [info.key for info in reader.list(history_prefix(cluster_id))])
    if listed is None:
        listed = restores[-1].nodes if restores else ()
    return abandoned_nodes(sides, restores, listed, partial(_backed_up_since, reader, cluster_id))


def _backed_up_since(reader: ObjectReader, cluster_id: str, restore: FinalRestore) -> Side | None:
    """A restore's serial is its Unix time."""
    backup = newest_verified(reader, cluster_id)
    if backup is None or parse_backup_id(backup)[0].timestamp() <= restore.serial:
        return None
    try:
        manifest = load_manifest(reader, cluster_id, backup)[0]
    except PermanentError:  # an unreadable backup shows nothing
        return None
    if manifest.emergency or manifest.imported or manifest.merge:
        return None
    return Side(frozenset(), manifest.source.etcd_cluster_id, manifest.database.revision)

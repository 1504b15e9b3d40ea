"""A restore is final, whatever comes back after it."""

from holdfast.catalogue.catalog import load_manifest
from simulation.tables import Violations, rule
from simulation.world.cluster import Cluster
from simulation.world.etcd import Etcd
from simulation.world.world import World


@rule(4, "split is backed up")
def backups_go_on_from_the_restored_etcd(world: World, cluster: Cluster, restored: Etcd, run: str) -> Violations:
    outcome = world.services.runs.get(cluster.id, run).outcome
    if outcome is None or outcome.backup_id is None or outcome.error:
        yield "backup-stops-at-a-split", f"{cluster.id} was not backed up after its lost members had returned"
        return
    manifest, _ = load_manifest(world.services.reader, cluster.id, outcome.backup_id)
    if manifest.source.etcd_cluster_id != f"{restored.cluster_id:x}":
        yield "abandoned-etcd-is-backed-up", f"{outcome.backup_id} is not of the restored etcd"


@rule(4, "split is cured")
def the_restored_etcd_wins(world: World, cluster: Cluster, restored: Etcd) -> Violations:
    if astray := [name for name, host in cluster.hosts.items() if host.data is not restored]:
        yield "restore-is-not-final", f"after the cure, {', '.join(astray)} of {cluster.id} lack the restored data"

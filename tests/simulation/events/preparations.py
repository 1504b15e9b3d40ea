"""What happens to the files that a restore has prepared."""

from simulation.tables import event
from simulation.world.cluster import Cluster, Host
from simulation.world.world import World


def _prepared_hosts(_: World, cluster: Cluster) -> list[Host]:
    return [host for host in cluster.hosts.values() if host.prepared]


@event("restores", 3, _prepared_hosts)
def lose_prepared_files(world: World, cluster: Cluster) -> None:
    """One host reboots while it prepares, or someone frees up its disk. The others keep their files."""
    _prepared_hosts(world, cluster)[0].prepared.clear()

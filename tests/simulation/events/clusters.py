"""What happens to the clusters, without Holdfast."""

from datetime import timedelta

from holdfast.common.naming import scheduled_run_id
from holdfast.models.run import BackupRequest
from simulation.events.people import AGES, backup_at, has_backups
from simulation.model import decompress
from simulation.tables import event
from simulation.world.cluster import ETCD, USUAL_OBJECTS, Cluster
from simulation.world.etcd import Etcd
from simulation.world.keys import keys_of, published_authority
from simulation.world.world import World


def _is_serving(_: World, cluster: Cluster) -> bool:
    return cluster.is_serving


def _is_left_alone(_: World, cluster: Cluster) -> bool:
    """Nobody replaces the data manually while a restore is working on the same hosts."""
    return not any(each.status == "running" and each.is_approved for each in cluster.model.restores.values())


def _start_kubelets(cluster: Cluster) -> None:
    for host in cluster.hosts.values():
        host.has_kubelet = True


def _has_data(_: World, cluster: Cluster) -> bool:
    return cluster.is_serving and len(cluster.objects) > USUAL_OBJECTS // 2


@event("always", 4, _is_serving)
def write(_: World, cluster: Cluster) -> None:
    cluster.churn()


@event("losses", 2, _has_data, what=("most", "most", "secrets"))
def mass_deletion(_: World, cluster: Cluster, what: str) -> None:
    objects = cluster.objects
    doomed = objects[3:] if what == "most" else [key for key in objects if "/secrets/" in key]
    cluster.write(deletions=doomed, is_loss=True)


def delete_all_keys(_: World, cluster: Cluster) -> None:
    """Run `etcdctl del --prefix /registry`. etcd runs on, and the API server recreates its namespaces."""
    assert cluster.etcd
    namespaces = ["/registry/namespaces/kube-system", "/registry/namespaces/default"]
    cluster.write(namespaces, [*cluster.etcd.keys], is_loss=True)


@event("always", 3, lambda _, cluster: cluster.is_serving and len(cluster.objects) < USUAL_OBJECTS, percent=(100, 60))
def refill(_: World, cluster: Cluster, percent: int) -> None:
    cluster.fill(USUAL_OBJECTS * percent // 100)


@event("losses", 1, _is_left_alone)
def wipe(_: World, cluster: Cluster) -> None:
    """Delete etcd's data on every host. As with kubeadm, the first one comes back as an empty etcd of one member."""
    _start_kubelets(cluster)
    cluster.install(["n1"], "etcd-cluster", new_keys=False)


@event("losses", 1, _is_left_alone)
def reinstall(_: World, cluster: Cluster) -> None:
    for host in cluster.hosts.values():
        host.aside, host.work, host.has_kubelet = {}, {}, True
    cluster.install(cluster.hosts, cluster.new_key())


@event("losses", 1, lambda *at: has_backups(*at) and _is_left_alone(*at) and at[1].access != "api", age=AGES)
def restore_manually(world: World, cluster: Cluster, age: int) -> None:
    """Run `etcdutl snapshot restore`, without a revision bump."""
    snapshot = decompress(backup_at(cluster, age).body)
    etcd = Etcd.restored(snapshot, tuple(cluster.hosts), cluster.new_key())
    _start_kubelets(cluster)
    cluster.replace_data(etcd)
    if (number := cluster.installations.get(published_authority(etcd))) is not None:
        cluster.set_keys(keys_of(number))
    cluster.model.restored(etcd, world.now)


@event("restores", 2, _is_serving, hosts=(3, 3, 2, 1))
def etcd_crashes(world: World, cluster: Cluster, hosts: int) -> None:
    """etcd stays down, because its database is damaged."""
    for host in [*cluster.hosts.values()][:hosts]:
        host.crashed = True
        if cluster.access == "ssh":
            world.nodes.readable_files.discard(host.name)
            world.nodes.readable_logs.discard(host.name)


def _has_serving_nodes(world: World, cluster: Cluster) -> bool:
    return cluster.access == "ssh" and cluster.is_serving and _is_left_alone(world, cluster)


@event("restores", 1, _has_serving_nodes)
def etcd_stops(world: World, cluster: Cluster) -> None:
    """etcd stays down on every host, for a reason that leaves its database as it is."""
    for host in (each for each in cluster.hosts.values() if each.runs(ETCD)):
        host.crashed = True
        world.nodes.readable_files.add(host.name)
        world.nodes.readable_logs.add(host.name)


@event("restores", 1.5, _has_serving_nodes)
def power_fails(world: World, cluster: Cluster) -> None:
    """Every host's database is damaged, and its write-ahead log is not."""
    for host in (each for each in cluster.hosts.values() if each.runs(ETCD)):
        host.crashed = True
        world.nodes.readable_files.discard(host.name)
        world.nodes.readable_logs.add(host.name)


@event("restores", 0.7, _has_serving_nodes, hosts=(3, 1))
def kubelet_fails(world: World, cluster: Cluster, hosts: int) -> None:
    """Hosts reboot, and their kubelets do not start."""
    for host in (each for each in [*cluster.hosts.values()][:hosts] if each.runs(ETCD)):
        host.has_kubelet = False
        world.nodes.readable_files.add(host.name)


@event("always", 6, lambda *at: not at[1].is_whole and _is_left_alone(*at))
def repair(_: World, cluster: Cluster) -> None:
    """Put the manifests back, restart etcd, and let hosts with other data or none join the first."""
    etcd = next(host.data for host in cluster.hosts.values() if host.data)
    etcd.members = tuple(cluster.hosts)
    cluster.replace_data(etcd)
    cluster.set_encryption_keys(*cluster.hosts["n1"].encryption_keys)
    cluster.set_keys(cluster.hosts["n1"].keys)
    for host in cluster.hosts.values():
        host.aside, host.has_kubelet = {}, True
    cluster.model.served(etcd)


@event(
    "losses", 1, lambda *at: at[1].access == "ssh" and at[1].is_whole and _is_left_alone(*at), old=("kept", "dropped")
)
def rotate_encryption_key(_: World, cluster: Cluster, old: str) -> None:
    cluster.set_encryption_keys(cluster.new_key(), *(cluster.hosts["n1"].encryption_keys if old == "kept" else ()))
    cluster.write(puts=[key for key in cluster.objects if "/secrets/" in key])


@event("outages", 4, lambda _, cluster: cluster.access == "api", resource=("carts", "carts", "secrets"))
def toggle_list_permission(_: World, cluster: Cluster, resource: str) -> None:
    cluster.unlistable ^= {resource}


@event("deliveries", 1.5, lambda world, _: not world.scheduler.is_busy, days=(2, 5, 400))
def back_up_with_wrong_clock(world: World, cluster: Cluster, days: int) -> None:
    """Take one scheduled backup while Holdfast's clock is ahead."""
    world.clock.ahead = timedelta(days=days)
    request = BackupRequest(cluster=cluster.id, kind="recurring")
    with world.faults.suspended():
        world.services.executions.start(scheduled_run_id(cluster.id, world.clock()), request.model_dump_json())
        world.scheduler.settle()
    world.clock.ahead = timedelta(0)


@event("deliveries", 0.5, seconds=(90, 86_400, 0))
def node_clock_drifts(world: World, _: Cluster, seconds: int) -> None:
    world.nodes.clock_offset_s = seconds

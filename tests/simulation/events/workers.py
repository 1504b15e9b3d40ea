"""Workers come and go with their pods, disks and locks, which a restore keeps."""

import json

from builders.running import disk, named, node, owned_by, pod, using, workload
from simulation.tables import event
from simulation.world.cluster import Cluster
from simulation.world.etcd import OPERATED, RUNNING, resource_of
from simulation.world.world import World

OWNER, LOCK = "/registry/replicasets/apps/web", "/registry/leases/apps/web"
ROOT = "/registry/queue.example/queues/apps/orders"
_CLAIM = "/registry/persistentvolumeclaims/apps/data"


@event("life", 3, lambda _, cluster: cluster.is_serving and cluster.access == "ssh")
def worker_is_replaced(world: World, cluster: Cluster) -> None:
    """Its pod takes over the lock, with a new disk. The old disk is deleted, and an operator replaces its record."""
    etcd = cluster.etcd
    assert etcd
    name, owner = f"w{etcd.revision}", workload("ReplicaSet", replicas=2)
    old = sorted((key for key in etcd.keys if resource_of(key) in RUNNING and key not in (LOCK, _CLAIM)), reverse=True)
    volume, claim = disk(name, "data")
    root = named("Queue", "shop/orders", apiVersion="queue.example/v1")
    objects = {key: each for key, each in ((OWNER, owner), (ROOT, root)) if key not in etcd.keys}
    objects |= {
        f"/registry/{OPERATED}/apps/{name}": named(
            "PodDisruptionBudget", f"shop/{name}", owned_by(root), apiVersion="policy/v1"
        ),
        f"/registry/minions/{name}": node(name),
        f"/registry/persistentvolumes/{name}": volume,
        _CLAIM: claim,
        f"/registry/pods/apps/{name}": pod(name, owner, name, **using("data")),
        f"/registry/pods/apps/{name}-standby": pod(f"{name}-standby", owner, name, number=2),
        LOCK: named("Lease", "shop/web", apiVersion="coordination.k8s.io/v1", spec={"holderIdentity": name}),
    }
    for key, each in objects.items():
        etcd.write(key, json.dumps(each).replace("shop", "apps").encode(), world.now)
    # The last write tells this state from the one before, whichever facts a restore mixes into it.
    cluster.write(["/registry/namespaces/default"], old)

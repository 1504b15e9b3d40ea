"""Workers come and go with their pods, which a restore keeps running."""

import json

from builders.running import node, pod, workload
from simulation.tables import event
from simulation.world.cluster import Cluster
from simulation.world.etcd import RUNNING, resource_of
from simulation.world.world import World

_OWNER = "/registry/replicasets/apps/web"


@event("life", 3, lambda _, cluster: cluster.is_serving and cluster.access == "ssh")
def worker_is_replaced(world: World, cluster: Cluster) -> None:
    etcd = cluster.etcd
    assert etcd
    name, owner = f"w{etcd.revision}", workload("ReplicaSet")
    old = sorted((key for key in etcd.keys if resource_of(key) in RUNNING), reverse=True)
    objects = {} if _OWNER in etcd.keys else {_OWNER: owner}
    objects |= {f"/registry/minions/{name}": node(name), f"/registry/pods/apps/{name}": pod(name, owner, name)}
    for key, each in objects.items():
        etcd.write(key, json.dumps(each).replace("shop", "apps").encode(), world.now)
    # The last write tells this state from the one before, whichever Nodes and pods a restore mixes into it.
    cluster.write(["/registry/namespaces/default"], old)

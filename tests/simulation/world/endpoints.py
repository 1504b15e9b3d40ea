"""What a simulated cluster answers on etcd's port and on its Kubernetes API."""

import json

from builders.etcd_facts import etcd_facts, member, status
from builders.listed_cluster import ListingServer, reply
from doubles.memory_etcd import FakeEtcdCluster
from holdfast.errors import TransientError
from simulation.world.cluster import Cluster
from simulation.world.etcd import resource_of


def etcd_port(cluster: Cluster) -> FakeEtcdCluster:
    """Return a connection to a cluster with one member."""
    etcd = cluster.etcd
    if etcd is None:
        return FakeEtcdCluster(TransientError("etcd_unreachable", "connection refused"))
    facts = etcd_facts(status(1).model_copy(update={"revision": etcd.revision}), members=(member(1, name="n1"),))
    return FakeEtcdCluster(facts.model_copy(update={"cluster_id": f"{etcd.cluster_id:x}"}), etcd.snapshot())


def api_server(cluster: Cluster) -> ListingServer:
    etcd, unlistable = cluster.etcd, frozenset(cluster.unlistable)
    if etcd is None:
        raise TransientError("kubernetes_unreachable", "connection refused")
    server = ListingServer(revision=etcd.revision, intercept=lambda name, _: reply(403) if name in unlistable else None)
    for key, value in etcd.keys.items():
        item = json.loads(value.data)
        item["metadata"]["resourceVersion"] = str(value.revision)
        server.objects[resource_of(key), item["metadata"]["name"]] = item
    cluster.model.listed(etcd, unlistable)
    return server

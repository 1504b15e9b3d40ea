"""Fill a local etcd until its database file reaches a given size."""

from typing import Protocol

from bench.values import objects
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast_emulator.etcd_writer import EtcdWriter

MB = 1_000_000
MAX_BATCH_BYTES = 16 * MB


class Fillable(Protocol):
    def client(self) -> GrpcEtcdCluster: ...

    def writer(self) -> EtcdWriter: ...


def fill(cluster: Fillable, megabytes: int, *, seed: int = 1, prefix: bytes = b"") -> int:
    """Write Kubernetes-like values until the database reaches `megabytes` (10^6 bytes). Return the key count."""
    writer, source = cluster.writer(), objects(seed)
    keys = 0
    while cluster.client().facts().statuses[0].db_size < megabytes * MB:
        batch: list[tuple[bytes, bytes]] = []
        size = 0
        for key, value in source:
            batch.append((prefix + key, value))
            size += len(value)
            if size >= min(MAX_BATCH_BYTES, megabytes * MB // 10):
                break
        writer.put_many(batch)
        keys += len(batch)
    return keys

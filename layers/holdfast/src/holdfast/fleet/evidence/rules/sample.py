"""A repeatable sample of the expected backups.

`holdfast evidence sample` picks a reproducible sample of expected backups: those with the lowest SHA-256 of seed,
cluster and due time (`7 prod-1 2026-10-01T02:15:00Z`). The archive has their records, but no snapshots.
"""

import hashlib
import heapq

from holdfast.models.evidence import ClusterEvidence, ExpectedBackup, Facts

type Sampled = tuple[ClusterEvidence, ExpectedBackup]


def draw_sample(facts: Facts, seed: int, count: int) -> list[Sampled]:
    """Return the `count` expected backups with the lowest SHA-256 of "SEED CLUSTER DUE", sorted by cluster and time.

    Unlike the output of a random number generator, this sample can be checked with any tool. A larger sample always
    includes every smaller one.
    """

    def rank(item: Sampled) -> bytes:
        return hashlib.sha256(f"{seed} {item[0].cluster_id} {item[1].due_at:%Y-%m-%dT%H:%M:%SZ}".encode()).digest()

    population = ((cluster, slot) for cluster in facts.clusters for slot in cluster.expected if slot.state != "pending")
    return sorted(heapq.nsmallest(count, population, key=rank), key=lambda item: (item[0].cluster_id, item[1].due_at))

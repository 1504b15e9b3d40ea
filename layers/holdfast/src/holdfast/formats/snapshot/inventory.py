"""Scan every page and record of a database, and compute the HashKV that a live member would return.

A verification checks:

- the SHA-256 and size
- the structure and key order of every reachable page
- every record's revision and protobuf message, which `etcdutl snapshot restore` does not check
- every compressed frame: at most a million, with windows of at most 128 MiB and no stray bytes

Like bbolt, Holdfast tolerates one damaged meta page. It does not check free pages or the contents of values. Only the
member comparison shows whether the member had the right data. What is counted:

- `revision`: the last record's revision, or the compaction revision if a compaction removed that record; at least 1.
- Live keys: those whose newest record is not a deletion. Sizes count current values only.
- Resources: named as in etcd's keys, such as `pods`, `monitoring.coreos.com/rules` or `minions` (Nodes). Other keys,
  and resources beyond the first 10,000, count as `other_keys`.
- Encryption at rest: the prefixes of encrypted values, such as `aescbc:v1:key1` or `kms:v2:vault`. They name the
  encryption keys that a restore needs; the keys themselves are not in the file.
- `hash_kv`: the value of `etcdctl endpoint hashkv`, used to compare a restored member with its backup.
- `living_crc`: a checksum of the live keys' records, from which Holdfast predicts the HashKV after a revision bump.
"""

from collections.abc import Callable

from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.crc import BackwardCrc32c
from holdfast.formats.snapshot.head import Compaction, last_record_revision, read_head_and_compaction
from holdfast.formats.snapshot.keyspace import KeySpace
from holdfast.formats.snapshot.record import KeyValue, main_revision
from holdfast.formats.snapshot.source import PageSource
from holdfast.models.database import DatabaseHead, DatabaseSummary
from holdfast.models.etcd import HashKV

_KEY, _LEASE, _ALARM = b"key", b"lease", b"alarm"
_MAX_AUTHORITIES = 8

# Receives a leaf, its position in the database (None in an inline bucket), and the records of its live keys.
type OnLeaf = Callable[[bytes, int | None, list[KeyValue]], None]


def read_summary(source: PageSource, sha256: str, size: int, on_leaf: OnLeaf | None = None) -> DatabaseSummary:
    """Scan all of `source`. `sha256` and `size` (including the trailer) come from TrailerHash.

    Uses one page of memory plus about 16 bytes per uncompacted key. Raises DamagedError at the first inconsistency.
    """
    head, compaction = read_head_and_compaction(source)
    bolt = BoltFile(source)
    keyspace = KeySpace(compaction.latest)
    counts: dict[bytes, int] = {}
    for name in bolt.buckets:
        if name == _KEY:
            for leaf in bolt.leaves(name):
                live = keyspace.add(leaf)
                if on_leaf:
                    on_leaf(leaf[0], bolt.position_of(leaf[0]), live)
        else:
            counts[name] = sum(len(elements) for _, elements in bolt.leaves(name))
    bolt.check_freelist()
    return DatabaseSummary(
        sha256=sha256,
        size=size,
        head=head,
        records=keyspace.records,
        live_keys=keyspace.live_keys,
        prefixes=keyspace.prefixes,
        resources=keyspace.resources(),
        other_keys=keyspace.other_keys,
        leases=counts.get(_LEASE, 0),
        encryption_keys=keyspace.encryption_keys,
        aggregated_keys=keyspace.aggregated_keys,
        hash_kv=_hash_kv(source, head, compaction, keyspace),
        living_crc=_live_crc(keyspace) if last_record_revision(BoltFile(source)) == head.revision else None,
        cluster_uid=keyspace.cluster_uid,
        authorities=_authorities(keyspace),
        landmarks={folder: tuple(sorted(names)) for folder, names in sorted(keyspace.landmarks.items())},
        workers=_workers(keyspace),
        lacks_kube_system=not keyspace.has_kube_system,
        alarms=counts.get(_ALARM, 0),
        live_bytes=keyspace.live_bytes,
    )


def _authorities(keyspace: KeySpace) -> tuple[str, ...]:
    """A database with several clusters has no authority of its own."""
    if not (keyspace.root_ca and keyspace.cluster_uid):
        return ()
    from holdfast.formats.node_output.certificates import authority_keys  # imported late, because it loads cryptography

    return authority_keys(keyspace.root_ca)[:_MAX_AUTHORITIES]


def _workers(keyspace: KeySpace) -> dict[str, str] | None:
    if not keyspace.nodes:
        return None
    # Imported late, because it loads the decoder's tables.
    from holdfast.formats.kubernetes.workers import worker_addresses

    return worker_addresses(keyspace.nodes)


def _live_crc(keyspace: KeySpace) -> int:
    keyspace.live_crc.prepend(_KEY)
    return keyspace.live_crc.finish()


def _hash_kv(source: PageSource, head: DatabaseHead, compaction: Compaction, keyspace: KeySpace) -> HashKV | None:
    """Compute Maintenance.HashKV at `head.revision`: CRC-32C over "key" and the records' keys and values.

    It covers all records after the compaction and the live ones before it. With no live keys, etcd hashes every
    remaining record except tombstones at the compaction revision. If there are no live keys and a compaction is in
    progress, the result is None, because we cannot know which records remain.
    (Source: etcd `mvcc/hash.go`, and `keep` in `mvcc/key_index.go`. By design, 3.4, 3.5 and 3.6 behave the same.)
    """
    crc = keyspace.crc
    if not keyspace.live_keys and not keyspace.revision_bumped:
        if compaction.scheduled > compaction.finished:
            return None
        crc = _hash_all_records(source, compaction.finished)
    crc.prepend(_KEY)
    return HashKV(hash=crc.finish(), revision=head.revision, compact_revision=compaction.latest)


def _hash_all_records(source: PageSource, compacted: int) -> BackwardCrc32c:
    crc = BackwardCrc32c()
    for data, elements in BoltFile(source).leaves(_KEY):
        for revision, start, end in reversed(elements):
            if not (revision.endswith(b"t") and main_revision(revision) == compacted):
                crc.prepend(data[start - len(revision) : end])
    return crc

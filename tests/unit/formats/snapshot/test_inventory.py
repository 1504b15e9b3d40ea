"""The full scan agrees with a real etcd, both in its key lists and in its HashKV for the same data."""

import gzip
import json
from collections import Counter
from pathlib import Path

import pytest
import zstandard

from builders.bolt_writer import delete, etcd_database, put, revision_bump, with_checksum
from builders.real_etcd import DATA, RealEtcd, real_snapshot, restore, running_etcd
from holdfast.backup.inspect import inspect_file
from holdfast.formats.snapshot.inventory import read_summary
from holdfast.formats.snapshot.source import BytesSource
from holdfast.models.database import DatabaseSummary
from holdfast.models.etcd import HashKV


def summary(database: bytes) -> DatabaseSummary:
    return read_summary(BytesSource(database), "0" * 64, len(database) + 32)


def listed_resources(name: str) -> Counter[str]:
    """Count the resources in the snapshot's key list. A resource has two segments if the first contains a dot."""
    counts: Counter[str] = Counter()
    for line in gzip.decompress((DATA / f"kubeadm-{name}.keys.txt.gz").read_bytes()).decode().split():
        first, second = line.split("/")[2:4]
        counts[f"{first}/{second}" if "." in first or first in {"services", "ranges"} else first] += 1
    return counts


def assert_matches(found: DatabaseSummary, etcd: RealEtcd) -> None:
    """Assert that the summary matches what the running etcd reports."""
    alive = etcd.live_keys()
    assert found.live_keys == len(alive)
    assert sum(counted.bytes for counted in found.resources.values()) == sum(alive.values())
    assert found.hash_kv == etcd.hash_kv()


@pytest.mark.parametrize(("name", "records", "live", "leases"), [("a", 2548, 1620, 9), ("b", 2683, 1568, 11)])
def test_counts_of_a_real_snapshot_match_its_key_list(name: str, records: int, live: int, leases: int) -> None:
    found = summary(real_snapshot(name)[:-32])
    assert {resource: counted.count for resource, counted in found.resources.items()} == listed_resources(name)
    assert (found.records, found.live_keys, found.leases, found.other_keys) == (records, live, leases, 0)
    assert (found.prefixes, found.encryption_keys) == (("/registry",), ())


def test_cluster_uid_is_the_one_that_the_api_server_gave_kube_system() -> None:
    lines = gzip.decompress((DATA / "kubeadm-134-a.objects.jsonl.gz").read_bytes()).splitlines()
    namespaces = [json.loads(line)["metadata"] for line in lines if b'"kind":"Namespace"' in line[:60]]
    (uid,) = (each["uid"] for each in namespaces if each["name"] == "kube-system")
    assert summary(real_snapshot("134-a")[:-32]).cluster_uid == uid


@pytest.mark.parametrize("name", ["a", "b"])
def test_hash_of_a_real_snapshot_matches_the_etcd_restored_from_it(name: str, tmp_path: Path) -> None:
    snapshot = tmp_path / "snapshot.db"
    snapshot.write_bytes(real_snapshot(name))
    assert restore(snapshot, tmp_path / "restored").returncode == 0
    with running_etcd(tmp_path / "restored") as etcd:
        assert_matches(inspect_file(snapshot), etcd)


def test_hash_matches_etcd_after_compactions_and_deletions(tmp_path: Path) -> None:
    with running_etcd(tmp_path / "etcd") as etcd:
        assert_matches(inspect_file(etcd.snapshot(tmp_path / "empty.db")), etcd)
        for number in range(30):
            etcd.put(f"/registry/pods/team/{number % 12}", b"value %d " % number * (number * 20))
        etcd.etcdctl("del", "/registry/pods/team/3")
        etcd.put("/registry/pods/team/gone", b"1")
        etcd.etcdctl("del", "/registry/pods/team/gone")
        assert_matches(inspect_file(etcd.snapshot(tmp_path / "written.db")), etcd)
        for revision in (10, 32, 34):
            etcd.etcdctl("compact", str(revision), "--physical")
            found = inspect_file(etcd.snapshot(tmp_path / f"compacted-{revision}.db"))
            assert found.head.compact_revision == revision
            assert_matches(found, etcd)
        etcd.put("/registry/pods/team/5", b"newer than the compaction")
        etcd.etcdctl("del", "/registry/pods/team/6")
        assert_matches(inspect_file(etcd.snapshot(tmp_path / "after.db")), etcd)
        etcd.etcdctl("del", "", "--prefix")
        assert_matches(inspect_file(etcd.snapshot(tmp_path / "nothing-lives.db")), etcd)
        compact(etcd)
        assert_matches(inspect_file(etcd.snapshot(tmp_path / "nothing-left.db")), etcd)


def test_snapshot_after_a_restore_with_a_revision_bump_is_valid() -> None:
    """The file and the hash come from a real etcd 3.5.30 (tests/data/README.md)."""
    found = summary(zstandard.decompress((DATA / "raised.db.zst").read_bytes())[:-32])
    assert (found.records, found.live_keys, found.resources["pods"].count) == (26, 25, 25)
    assert found.hash_kv == HashKV(hash=1638182796, revision=3000106, compact_revision=3000106)


def test_hash_matches_etcd_during_a_compaction(tmp_path: Path) -> None:
    with running_etcd(tmp_path / "etcd", "--experimental-compaction-batch-limit=1") as etcd:
        for number in range(200):
            etcd.put(f"/registry/pods/team/{number % 100}", b"x" * number)
        etcd.etcdctl("compact", "150")
        found = inspect_file(etcd.snapshot(tmp_path / "half-done.db"))
        assert found.head.compact_revision == -1
        assert found.hash_kv is not None
        assert found.hash_kv.compact_revision == 150
        assert_matches(found, etcd)


def test_unfinished_compaction_without_live_keys_has_no_hash() -> None:
    records = [put(2, b"a"), delete(3, b"a"), put(4, b"b"), delete(5, b"b")]
    assert summary(etcd_database(records, finished=1, scheduled=4)).hash_kv is None
    assert summary(etcd_database(records, finished=1, scheduled=1)).hash_kv is not None


def test_tombstone_at_the_compaction_revision_is_not_hashed() -> None:
    """etcd keeps this tombstone since 3.4.34 and 3.5.16. Earlier versions drop it, and the hash must be the same."""
    kept = [delete(5, b"a"), put(6, b"b")]
    assert summary(etcd_database(kept, finished=5)).hash_kv == summary(etcd_database(kept[1:], finished=5)).hash_kv
    nothing = summary(etcd_database([], finished=5)).hash_kv
    assert summary(etcd_database(kept[:1], finished=5)).hash_kv == nothing


def test_hash_of_a_synthetic_database_with_a_revision_bump_matches_etcd(tmp_path: Path) -> None:
    records = [
        put(number, b"/registry/pods/a/%d" % (number % 40), b"x" * (number * 7 % 900)) for number in range(2, 200)
    ]
    records[100] = revision_bump(102)
    snapshot = tmp_path / "synthetic.db"
    snapshot.write_bytes(with_checksum(etcd_database(records, scheduled=102)))
    found = inspect_file(snapshot)
    assert restore(snapshot, tmp_path / "restored").returncode == 0
    with running_etcd(tmp_path / "restored") as etcd:
        assert_matches(found, etcd)
        compact(etcd)
        assert_matches(inspect_file(etcd.snapshot(tmp_path / "compacted.db")), etcd)
        etcd.etcdctl("del", "", "--prefix")
        assert_matches(inspect_file(etcd.snapshot(tmp_path / "nothing-lives.db")), etcd)
        compact(etcd)
        assert_matches(inspect_file(etcd.snapshot(tmp_path / "nothing-left.db")), etcd)


def compact(etcd: RealEtcd) -> None:
    etcd.etcdctl("compact", str(etcd.hash_kv().revision), "--physical")

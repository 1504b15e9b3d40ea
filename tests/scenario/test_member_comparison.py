"""Backups compared with three real etcd members. test_backup_through_nodes.py does the same over SSH."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import pytest

from builders.comparison import run_comparison
from builders.machine import BackupMachine
from builders.services import START, MemoryServices, services_with
from builders.specs import cluster_spec
from builders.waiting import wait_for
from doubles.storage_faults import Fault, FaultyBucket, access_denied
from holdfast.adapters.etcd.base import EtcdCluster
from holdfast.common.naming import run_key
from holdfast.models.comparison import Comparison
from holdfast_emulator.etcd_cluster import LocalEtcd

KEY = b"/registry/configmaps/default/settings"


@dataclass(kw_only=True)
class RealServices(MemoryServices):
    cluster: LocalEtcd

    @property
    def etcd(self) -> Callable[[Any, Any], EtcdCluster]:
        return lambda _transport, _tls: self.cluster.client()


class Backup:
    def __init__(self, etcd: LocalEtcd, **changes: Any) -> None:
        base = services_with(cluster_spec(**changes))
        self.services = RealServices(cluster=etcd, clusters=base.clusters, credentials=base.credentials)
        self.outcome = BackupMachine(self.services).execute("prod-1", START)

    def compare(self) -> tuple[Comparison, tuple[str, ...]]:
        warnings = run_comparison(self.services, self.outcome).warnings
        stored = self.services.reader.read(run_key("prod-1", self.outcome.run_id, "comparison.json"))
        return Comparison.model_validate_json(stored), warnings


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalEtcd]:
    with LocalEtcd.start(tmp_path_factory.mktemp("etcd")) as cluster:
        yield cluster


def write(etcd: LocalEtcd, value: bytes = b"value") -> int:
    """Return the revision of a write, once every member has applied it."""
    revision = etcd.writer().put(KEY, value)
    wait_for(lambda: [each.revision for each in etcd.client().facts().statuses] == [revision] * 3, "all members", 60)
    return revision


def compact(etcd: LocalEtcd, revision: int) -> None:
    etcd.writer().compact(revision)
    write(etcd)


def test_healthy_members_equal_the_backup_despite_earlier_compactions_and_later_writes(etcd: LocalEtcd) -> None:
    write(etcd)
    compact(etcd, write(etcd))
    backup = Backup(etcd)
    write(etcd)
    comparison, warnings = backup.compare()
    assert (comparison.result, len(comparison.members), warnings) == ("equal", 3, ())


def test_compaction_after_the_snapshot_is_not_a_difference(etcd: LocalEtcd) -> None:
    earlier, _ = write(etcd), write(etcd)
    backup = Backup(etcd)
    compact(etcd, earlier)
    assert backup.compare()[0].result == "incomplete"
    compact(etcd, write(etcd))
    comparison, warnings = backup.compare()
    assert (comparison.result, warnings) == ("incomplete", ())
    assert all("etcd_revision_compacted" in each.error for each in comparison.members)


def test_stopped_member_is_incomplete_and_corrupted_member_is_different(etcd: LocalEtcd) -> None:
    earlier, _ = write(etcd), write(etcd, b"replicas: 3")
    backup, database = Backup(etcd), etcd.members[2].data / "member/snap/db"
    wait_for(lambda: b"replicas: 3" in database.read_bytes(), "the commit", 30)
    etcd.stop_member(2)
    assert backup.compare()[0].result == "incomplete"
    database.write_bytes(database.read_bytes().replace(b"replicas: 3", b"replicas: 7"))
    etcd.start_member(2)
    wait_for(lambda: sum(each.leader_id != "0" for each in etcd.client().facts().statuses) == 3, "a leader", 60)

    comparison, (warning,) = backup.compare()
    assert comparison.result == "different"
    assert [each.member for each in comparison.members if each.hash_kv != comparison.snapshot] == [etcd.endpoints[2]]
    assert etcd.endpoints[2] in warning

    # Neither a compaction nor a failing bucket hides the difference.
    compact(etcd, earlier)
    backup.services.store = FaultyBucket(backup.services.bucket, [Fault("put", access_denied)])
    assert etcd.endpoints[2] in run_comparison(backup.services, backup.outcome).warnings[0]


def test_the_comparison_can_be_turned_off(etcd: LocalEtcd) -> None:
    backup = Backup(etcd, compare_members=False)
    assert run_comparison(backup.services, backup.outcome).comparison is None

"""Each backup is compared with the previous one plus the continuous log."""

import io
from datetime import timedelta

import pytest

from builders.continuous_log import CLUSTER, LoggedCluster, logged_cluster
from builders.log_proofs import compare, first_state, lose_last_write, poll, proved_backup, stored_proof
from builders.machine import BackupMachine
from builders.messages import mentions
from builders.real_etcd import real_snapshot
from builders.single_backup import one_backup, only_backup
from doubles.storage_faults import Fault, FaultyBucket, slow_down
from holdfast.backup.comparison import compare_members
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import list_backups
from holdfast.common.naming import SNAPSHOT, backup_key
from holdfast.continuous.log import list_log
from holdfast.continuous.timeline import read_timeline
from holdfast.errors import TransientError
from holdfast.formats.snapshot.events import revision_key
from holdfast.formats.snapshot.inventory import read_summary
from holdfast.formats.snapshot.live_checksum import live_checksum
from holdfast.formats.snapshot.merge import merged_records
from holdfast.formats.snapshot.source import BytesSource
from holdfast.formats.snapshot.writer import write_snapshot
from holdfast.runs.leases import take_lease

KEY = "/registry/configmaps/default/"


@pytest.fixture
def cluster() -> LoggedCluster:
    """A cluster with one backup, and a few writes after it."""
    cluster = logged_cluster()
    assert proved_backup(cluster).result == "first"
    cluster.put(f"{KEY}c1", b"changed", lease=7)
    cluster.delete(f"{KEY}c2", f"{KEY}c3")
    cluster.capture()
    cluster.put(f"{KEY}new", b"value")
    return cluster


def back_up_from(cluster: LoggedCluster, records: list[tuple[bytes, bytes]]) -> str:
    file = io.BytesIO()
    write_snapshot(file, sorted(records, reverse=True), revision=cluster.revision)
    cluster.services.member.snapshot_file = file.getvalue()
    cluster.services.clock.advance(timedelta(seconds=1))
    return str(BackupMachine(cluster.services).execute(CLUSTER, cluster.services.clock()).backup_id)


def live_records(cluster: LoggedCluster) -> list[tuple[bytes, bytes]]:
    return [event.record for event in {each.key: each for each in cluster.history}.values() if not event.deleted]


def test_the_log_is_proved_once_a_capture_has_reached_the_backup(cluster: LoggedCluster) -> None:
    backup, waits = cluster.backup(), list[timedelta]()

    def capture(wait: timedelta) -> None:
        waits.append(wait)
        cluster.capture(wait)

    state = compare(cluster, backup, capture)
    proof = stored_proof(cluster, backup)
    assert (proof.result, proof.revision, state.warnings) == ("proved", cluster.revision, ())
    assert proof.base == read_timeline(cluster.services.reader, CLUSTER).ranges[0].bases[0].backup_id
    (wait,) = waits
    assert timedelta(seconds=60) <= wait <= timedelta(seconds=70)


def test_a_restore_can_take_the_lease_while_the_proof_waits(cluster: LoggedCluster) -> None:
    services, backup = cluster.services, cluster.backup()
    take_lease(services, CLUSTER, first_state(services, backup).run.run_id, timedelta(hours=1))

    def restore(wait: timedelta) -> None:
        cluster.capture(wait)
        take_lease(services, CLUSTER, "a-restore", timedelta(hours=1))

    compare(cluster, backup, restore)
    assert stored_proof(cluster, backup).result == "proved"


def test_a_log_that_differs_from_the_backup_closes_the_range(cluster: LoggedCluster) -> None:
    good = proved_backup(cluster)
    cluster.put(f"{KEY}c4", b"value")
    lose_last_write(cluster)
    backup = cluster.backup()
    (warning,) = compare(cluster, backup).warnings
    assert mentions(warning, good.backup_id, backup, "checksums differ")
    timeline = read_timeline(cluster.services.reader, CLUSTER)
    assert [gap.reason for gap in timeline.gaps] == ["mismatch"]
    assert (timeline.ranges[0].last_revision, timeline.ranges[1].first_revision) == (good.revision, cluster.revision)

    compare(cluster, backup)  # a retry
    assert stored_proof(cluster, backup).result == "mismatch"
    assert sum(file.kind == "mismatch" for file in list_log(cluster.services.reader, CLUSTER)) == 1
    cluster.put(f"{KEY}c5")
    assert proved_backup(cluster).result == "proved"


def test_a_deletion_that_the_log_lacks_is_found(cluster: LoggedCluster) -> None:
    backup = back_up_from(cluster, live_records(cluster)[1:])
    assert mentions(compare(cluster, backup).warnings[0], "9 and 8 keys")


def test_a_backup_whose_last_record_was_compacted_is_read_for_its_checksum(cluster: LoggedCluster) -> None:
    cluster.delete(f"{KEY}c4")
    backup = back_up_from(cluster, live_records(cluster))
    assert load_report(cluster.services.reader, CLUSTER, backup).database.living_crc is None
    compare(cluster, backup)
    assert stored_proof(cluster, backup).result == "proved"


def test_the_record_of_a_revision_bump_is_no_difference(cluster: LoggedCluster) -> None:
    cluster.revision += 1000
    bump = (revision_key(cluster.revision), b"")
    cluster.start_timeline("restore")
    compare(cluster, back_up_from(cluster, [*live_records(cluster), bump]))
    cluster.put(f"{KEY}c4")
    backup = back_up_from(cluster, [*live_records(cluster), bump])
    compare(cluster, backup)
    assert stored_proof(cluster, backup).result == "proved"


def test_the_checksum_of_a_real_snapshot_equals_that_of_its_verification() -> None:
    source = BytesSource(real_snapshot("a")[:-32])
    summary = read_summary(source, "0" * 64, source.size)
    assert live_checksum(merged_records(source, (), summary.head.revision)) == (summary.live_keys, summary.living_crc)


def test_the_wait_for_a_capture_ends_and_the_log_is_not_proved(cluster: LoggedCluster) -> None:
    backup, started = cluster.backup(), cluster.services.clock()
    (warning,) = compare(cluster, backup, cluster.services.clock.advance).warnings
    assert mentions(warning, "not proved", "no capture")
    assert stored_proof(cluster, backup).result == "unproved"
    assert cluster.services.clock() - started < timedelta(seconds=145)


def test_a_log_that_is_far_behind_is_not_waited_for(cluster: LoggedCluster) -> None:
    cluster.services.clock.advance(timedelta(minutes=10))
    backup, waits = cluster.backup(), list[timedelta]()
    compare(cluster, backup, waits.append)
    assert (waits, stored_proof(cluster, backup).result) == ([timedelta(seconds=1)], "unproved")


def test_a_comparison_that_is_cut_off_leaves_the_log_not_proved(cluster: LoggedCluster) -> None:
    services, backup = cluster.services, cluster.backup()
    state = poll(services, first_state(services, backup))
    cluster.capture()
    services.store = FaultyBucket(services.bucket, [Fault("list", error=slow_down)])
    with pytest.raises(TransientError):
        poll(services, state)
    assert mentions(state.warnings[0], "not proved", "did not finish")
    assert stored_proof(cluster, backup).result == "unproved"


def test_an_altered_segment_is_reported_but_closes_no_range(cluster: LoggedCluster) -> None:
    bucket = cluster.services.bucket
    key = list_log(bucket, CLUSTER)[-1].key
    intact = bucket.read(key)
    bucket.put(key, intact[:-5] + b"12345")
    proof = proved_backup(cluster)
    assert (proof.result, key in proof.reason) == ("damaged", True)
    bucket.put(key, intact)
    compare(cluster, proof.backup_id)
    assert stored_proof(cluster, proof.backup_id).result == "proved"


def test_a_damaged_base_is_not_blamed_on_the_log(cluster: LoggedCluster) -> None:
    bucket = cluster.services.bucket
    key = backup_key(CLUSTER, only_backup(cluster.services), SNAPSHOT)
    bucket.put(key, bytes(len(bucket.read(key))))
    assert proved_backup(cluster).result == "first"  # the verification has already marked that base
    assert [entry.state for entry in list_backups(bucket, CLUSTER)] == ["verified", "damaged"]
    assert [gap.reason for gap in read_timeline(bucket, CLUSTER).gaps] == ["no_base"]


def test_a_cluster_without_a_log_gets_only_the_member_comparison() -> None:
    services = one_backup()
    state = first_state(services, only_backup(services))
    expected = compare_members(services, state)
    services.store = FaultyBucket(
        services.bucket, [Fault("list", slow_down), Fault("read", slow_down, call=3), Fault("put", slow_down, call=2)]
    )
    assert (poll(services, state), expected.pending) == (expected, None)
    assert "proof" not in expected.model_dump()

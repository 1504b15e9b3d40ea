"""Which backups a point may be merged from, and what the operator learns about them."""

from datetime import datetime, timedelta

import pytest

from builders.continuous_log import CLUSTER, LoggedCluster, logged_cluster
from builders.drills import drill_record
from builders.log_proofs import compare, lose_last_write, proved_backup, stored_proof
from builders.logged_objects import LoggedObjects, logged_objects
from builders.machine import BackupMachine, run_merges
from builders.messages import mentions
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.api.chat.answers import backups_message
from holdfast.catalogue.catalog import load_manifest
from holdfast.catalogue.drill_records import write_record
from holdfast.catalogue.listing import backups_of
from holdfast.common.naming import MANIFEST, SNAPSHOT, backup_key
from holdfast.continuous.capture import capture_once
from holdfast.continuous.log import list_log
from holdfast.continuous.merge_runs import merge_point
from holdfast.continuous.rollup import roll_up
from holdfast.continuous.timeline import read_timeline
from holdfast.errors import DamagedError
from holdfast.models.continuous import MergedPoint, RecoveryTarget
from holdfast.models.own_snapshots import OwnSnapshotsSpec
from holdfast.restore.inspection.observe import load_chosen_backup
from holdfast.restore.source.point import with_log_facts

KEY = "/registry/configmaps/default/a"
SECOND, MINUTE, HOUR = timedelta(seconds=1), timedelta(minutes=1), timedelta(hours=1)


def take_own_snapshot(cluster: LoggedCluster) -> None:
    services = cluster.services
    own = OwnSnapshotsSpec.model_validate({"bucket": "own-snapshots", "credentials": "holdfast-store/own"})
    services.clusters.put(services.clusters.get(CLUSTER).model_copy(update={"own_snapshots": own}), replace=True)
    services.clock.advance(SECOND)
    services.own_bucket = MemoryBucket("own-snapshots", clock=services.clock)
    services.own_bucket.put(f"etcd-snapshot-s1-{int(services.clock().timestamp())}", cluster.snapshot())


def adopt(cluster: LoggedCluster) -> str:
    outcome = BackupMachine(cluster.services, adopt=True).execute(CLUSTER, cluster.services.clock())
    assert outcome.backup_id
    assert outcome.status == "succeeded", outcome.error
    return outcome.backup_id


def merge(cluster: LoggedCluster, revision: int) -> MergedPoint:
    services = cluster.services
    services.clock.advance(SECOND)
    return merge_point(services, CLUSTER, RecoveryTarget(revision=revision), "a", sleep=lambda _: run_merges(services))


def test_a_snapshot_from_before_a_restore_is_no_base_for_the_revisions_that_were_reused() -> None:
    objects = logged_objects()
    cluster, restored = objects.cluster, objects.cluster.revision
    objects.put("configmaps/shop/undone", "ConfigMap")
    take_own_snapshot(cluster)
    cluster.capture()
    cluster.revision, cluster.history = restored, cluster.history[:-1]
    cluster.start_timeline("restore")
    base = cluster.backup()
    for name in ("a", "b"):
        objects.put(f"configmaps/shop/{name}", "ConfigMap")
    cluster.capture(10 * MINUTE)

    adopted = adopt(cluster)
    compare(cluster, adopted)

    assert merge(cluster, cluster.revision).point.base == base
    assert stored_proof(cluster, adopted).result == "proved"  # by the log from before the restore


def test_a_snapshot_from_before_a_timeline_does_not_replace_its_due_backup() -> None:
    cluster = logged_cluster()
    services = cluster.services
    services.member.events = cluster.history
    cluster.put(KEY)
    take_own_snapshot(cluster)
    cluster.capture(10 * MINUTE)
    cluster.revision = cluster.history.pop().revision - 1
    assert capture_once(services, CLUSTER, start_backup=False).due_backup
    adopt(cluster)
    assert capture_once(services, CLUSTER).due_backup


def test_writes_after_an_adopted_snapshot_are_not_dated_by_its_adoption() -> None:
    objects = logged_objects()
    objects.put("configmaps/shop/a", "ConfigMap")
    take_own_snapshot(objects.cluster)
    revision, written = objects.put("configmaps/shop/b", "ConfigMap"), objects.now
    objects.cluster.capture(HOUR)
    adopted = adopt(objects.cluster)
    objects.cluster.capture()

    point = objects.point(revision=revision)

    assert point.base == adopted
    assert point.at <= written


@pytest.mark.parametrize("is_first", [False, True])
def test_a_node_that_starts_its_snapshot_late_does_not_make_a_point_late_unnoticed(is_first: bool) -> None:
    objects = LoggedObjects(logged_cluster()) if is_first else logged_objects()
    cluster, bucket, asked = objects.cluster, objects.cluster.services.bucket, objects.now + SECOND
    for _ in range(15):
        objects.wait(2)
        objects.renew("kube-scheduler", objects.now)
    unwanted = objects.put("configmaps/shop/unwanted", "ConfigMap")
    manifest, _ = load_manifest(bucket, CLUSTER, cluster.backup())
    # A node reports only how long it took, and that is added to the time at which it was asked.
    snapshot = manifest.snapshot.model_copy(update={"started_at": asked, "finished_at": asked + 2 * SECOND})
    body = manifest.model_copy(update={"snapshot": snapshot}).model_dump_json().encode()
    bucket.put(backup_key(CLUSTER, manifest.backup_id, MANIFEST), body)
    cluster.services.signing = Signing()
    cluster.capture()

    point = objects.point(at=asked + 10 * SECOND)

    assert (point.revision >= unwanted) == is_first
    assert ("later than" in " ".join(point.notes), point.at > asked + 10 * SECOND) == (is_first, is_first)


def test_the_newest_point_names_a_backup_that_is_newer() -> None:
    objects = logged_objects()
    assert objects.point(newest=True).notes == ()
    objects.wait(3 * 86_400)
    objects.put("configmaps/shop/a", "ConfigMap")
    backup = objects.cluster.backup()
    (note,) = objects.point(newest=True).notes
    assert mentions(note, backup, "newer")


def test_the_newest_point_says_that_etcd_was_restored_before_it() -> None:
    objects = logged_objects()
    cluster, last = objects.cluster, objects.point(newest=True)
    objects.put("configmaps/shop/a", "ConfigMap")
    cluster.start_timeline("restore")
    cluster.backup()
    cluster.capture()

    (note,) = objects.point(newest=True).notes

    earlier = objects.point(at=datetime.fromisoformat(note.rpartition("--at ")[2]))
    assert (earlier.timeline, earlier.revision) == (last.timeline, last.revision)


@pytest.mark.parametrize("fault", ["damaged", "unsigned"])
def test_a_deletion_is_found_although_the_log_before_its_base_is_unreadable(fault: str) -> None:
    objects = logged_objects()
    cluster, bucket = objects.cluster, objects.cluster.services.bucket
    objects.put("configmaps/shop/a", "ConfigMap")
    cluster.capture()
    if fault == "damaged":
        key = list_log(bucket, CLUSTER)[-1].key
        bucket.put(key, bucket.read(key)[:-5] + b"12345")
    else:
        cluster.services.captures.remove(CLUSTER)
        cluster.start_timeline()
    for number in range(12):
        objects.put("configmaps/shop/a", "ConfigMap")
        cluster.capture()
        if number == 9:
            cluster.backup()
    deleted = objects.delete("deployments/shop/web")
    cluster.capture()

    point = objects.point(before_deletion="deploy/shop/web")

    assert point.revision == deleted - 1
    assert "could not be searched" in point.notes[0]


def test_a_mismatch_leaves_every_point_up_to_the_last_proved_backup() -> None:
    cluster = logged_cluster()
    proved_backup(cluster)
    for _ in range(30):
        cluster.put(KEY)
        cluster.capture()
    good = proved_backup(cluster)
    cluster.put(KEY)
    lose_last_write(cluster)
    assert proved_backup(cluster).result == "mismatch"
    roll_up(cluster.services, CLUSTER)
    cluster.services.clock.advance(HOUR)
    roll_up(cluster.services, CLUSTER)

    assert read_timeline(cluster.services.reader, CLUSTER).ranges[0].end >= good.taken_at
    assert LoggedObjects(cluster).point(at=good.taken_at - SECOND / 2).revision == good.revision


def test_a_merge_says_how_to_get_past_a_damaged_base() -> None:
    cluster = logged_cluster()
    services, older = cluster.services, cluster.backup()
    cluster.put(KEY)
    damaged, revision = cluster.backup(), cluster.put(KEY)
    cluster.capture()
    key = backup_key(CLUSTER, damaged, SNAPSHOT)
    body = services.bucket.read(key)
    services.bucket.put(key, body[:20] + bytes([body[20] ^ 1]) + body[21:])

    with pytest.raises(DamagedError) as raised:
        merge(cluster, revision)

    assert f"holdfast backup verify {CLUSTER} {damaged}" in raised.value.hint
    assert BackupMachine(services, verify=damaged).execute(CLUSTER, services.clock()).status == "failed"
    assert merge(cluster, revision).point.base == older


def test_the_plan_of_a_point_warns_of_a_base_that_failed_its_drill() -> None:
    cluster = logged_cluster()
    services, base, revision = cluster.services, cluster.backup(), cluster.put(KEY)
    cluster.capture()
    write_record(services.writer, drill_record(CLUSTER, base, services.clock(), "failed"))
    merged = load_chosen_backup(services, CLUSTER, merge(cluster, revision).backup_id)

    (note,) = with_log_facts(services, services.clusters.get(CLUSTER), merged).notes

    assert (note.level, note.code, base in note.text) == ("warn", "backup_failed_drill", True)


def test_chat_does_not_take_a_merged_backup_for_the_newest() -> None:
    cluster = logged_cluster()
    services = cluster.services
    cluster.backup()
    cluster.capture(5 * HOUR)
    revision = cluster.put(KEY)
    cluster.capture()
    merge(cluster, revision)

    shown = str(backups_message(CLUSTER, backups_of(services, CLUSTER), services.clock()))

    assert "newest backup 5 h" in shown
    assert "verified, merged" in shown


def test_without_leases_a_node_that_starts_its_snapshot_late_does_not_make_a_point_late() -> None:
    objects = logged_objects()
    cluster, bucket, asked = objects.cluster, objects.cluster.services.bucket, objects.now + SECOND
    objects.wait(30)
    unwanted = objects.put("configmaps/shop/unwanted", "ConfigMap")
    manifest, _ = load_manifest(bucket, CLUSTER, cluster.backup())
    snapshot = manifest.snapshot.model_copy(update={"started_at": asked, "finished_at": asked + 2 * SECOND})
    body = manifest.model_copy(update={"snapshot": snapshot}).model_dump_json().encode()
    bucket.put(backup_key(CLUSTER, manifest.backup_id, MANIFEST), body)
    cluster.services.signing = Signing()
    cluster.capture()

    assert objects.point(at=asked + 10 * SECOND).revision == unwanted - 1

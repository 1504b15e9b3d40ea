"""What the log offers works, and whatever else it promised is a gap with the true reason."""

import base64
import gzip
import json
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from builders.captured_cluster import HOUR, MINUTE, CapturedCluster, captured_cluster
from builders.continuous_log import CLUSTER
from builders.log_proofs import compare, stored_proof
from builders.machine import run_merges
from builders.messages import mentions
from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.catalogue.catalog import load_manifest
from holdfast.catalogue.suspicion import accept_backup, mark_restored
from holdfast.common.log_keys import records_key, signature_key
from holdfast.common.naming import MANIFEST, SNAPSHOT, backup_key
from holdfast.continuous.capture import capture_once
from holdfast.continuous.log import open_log
from holdfast.continuous.merge_runs import merge_point
from holdfast.continuous.merged import is_rekeyed, next_bundles
from holdfast.continuous.points import resolve_point, timeline_to_latest
from holdfast.continuous.records import load_records
from holdfast.continuous.rollup import roll_up
from holdfast.continuous.rules.heads import heads_of
from holdfast.continuous.rules.merges import choose_bundles
from holdfast.continuous.rules.timeline_text import timeline_rows
from holdfast.continuous.timeline import report_timeline
from holdfast.errors import DamagedError, RefusedError, TransientError
from holdfast.fleet.recovery.execution import recover
from holdfast.fleet.recovery.plan import plan_recovery
from holdfast.fleet.recovery.source import Source
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.fleet.status.freshness import check_freshness
from holdfast.models.backup import SecretsBundle
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import CaptureState, RecoveryTarget
from holdfast.models.timeline_record import TimelineRecord

SPARING: dict[str, Any] = {"continuous": {"keep": "4h"}, "retention": {"keep_last": 1, "keep_at_least": 1}}


def records(services: MemoryServices) -> tuple[TimelineRecord, ...]:
    stored = load_records(services.reader, services.signing, CLUSTER)
    assert stored is not None
    return stored.timelines


def compact(cluster: CapturedCluster) -> None:
    cluster.write()
    cluster.services.member.compact_revision = cluster.write()


def lose_log(cluster: CapturedCluster, before: datetime) -> None:
    bucket = cluster.services.bucket
    assert bucket.remove([info.key for info in bucket.list(f"{CLUSTER}/log/") if info.modified < before])


def test_the_record_has_each_timelines_parent_end_and_reason_and_is_written_only_when_they_change() -> None:
    cluster = captured_cluster()
    cluster.hours(1)
    stored = cluster.services.bucket.head(records_key(CLUSTER))
    cluster.hours(2)
    assert cluster.services.bucket.head(records_key(CLUSTER)) == stored
    last = cluster.revision
    compact(cluster)
    cluster.hours(1)
    first, second = records(cluster.services)
    assert first.end
    assert (first.end.revision, first.end.reason, second.parent, second.end) == (last, "gap", first.timeline, None)


def test_an_altered_record_is_reported_and_replaced() -> None:
    cluster = captured_cluster()
    cluster.hours(1)
    bucket, key = cluster.services.bucket, records_key(CLUSTER)
    bucket.put(key, bucket.read(key).replace(b'"after": 4', b'"after": 5'))
    assert ([each.code for each in cluster.timeline().findings], cluster.has_alarm()) == (["log_damaged"], True)
    with pytest.raises(DamagedError, match="was modified"):
        roll_up(cluster.services, CLUSTER)
    assert (records(cluster.services)[0].after, cluster.has_alarm()) == (4, False)


@pytest.mark.parametrize("is_own_timeline", [False, True])
def test_lost_old_files_are_a_gap_and_raise_the_alarm_until_a_backup_has_recorded_it(is_own_timeline: bool) -> None:
    cluster = captured_cluster()
    cluster.hours(3)
    if is_own_timeline:
        compact(cluster)
    cutoff = cluster.services.clock() + MINUTE
    cluster.hours(2)
    cluster.proved_backup()
    cluster.hours(2)
    start = cluster.timeline().ranges[0].start
    assert not cluster.has_alarm()

    lose_log(cluster, cutoff)
    cluster.hours(1)

    gap = cluster.timeline().gaps[0]
    assert (gap.start, gap.reason, cluster.has_alarm()) == (start, "missing", True)
    assert cluster.offered()
    with pytest.raises(RefusedError, match="is missing"):
        cluster.point(at=start + MINUTE)
    cluster.proved_backup()
    assert cluster.has_alarm()
    cluster.hours(1)
    assert (cluster.gaps()[0], cluster.has_alarm()) == ("missing", False)


def test_files_that_are_lost_before_the_first_rollup_are_a_gap_too() -> None:
    cluster = captured_cluster()
    cluster.write()
    cluster.poll()
    lose_log(cluster, cluster.services.clock() + MINUTE)
    assert (cluster.gaps(), cluster.has_alarm()) == (["missing"], True)


def test_a_log_that_is_gone_altogether_is_reported_as_lost_and_not_as_new() -> None:
    cluster = captured_cluster()
    cluster.hours(2)
    lose_log(cluster, cluster.services.clock() + MINUTE)
    for _ in ("before the next capture", "after it"):
        (finding,) = cluster.timeline().findings
        assert finding.code == "log_no_range"
        assert "a file of the log is missing" in finding.text
        assert "lifecycle rules" in finding.hint
        status = {each.code: each.text for each in check_freshness(cluster.services).clusters[0].findings}
        assert "a file of the log is missing" in status["log_no_range"]
        cluster.write()
        cluster.poll()


def test_a_file_that_retention_left_behind_does_not_make_the_expired_ones_a_loss() -> None:
    cluster = captured_cluster(continuous={"keep": "2h"})
    bucket = cluster.services.bucket
    cluster.poll()
    leftovers = {file.key: bucket.read(file.key) for file in cluster.files("segment")}
    for _ in range(3):
        cluster.hours(2)
        cluster.proved_backup()
    for key, body in leftovers.items():
        bucket.put(key, body)
    assert (cluster.gaps(), cluster.timeline().findings, cluster.has_alarm()) == (["missing"], (), False)
    assert cluster.offered()


def test_a_lost_last_segment_is_noticed_before_the_next_capture() -> None:
    cluster = captured_cluster()
    cluster.hours(1)
    lost = cluster.write()
    cluster.poll()
    cluster.services.bucket.remove([cluster.files("segment")[-1].key])
    assert (cluster.offered()[-1], cluster.gaps(), cluster.has_alarm()) == (lost - 1, ["missing"], True)


def test_a_lost_first_base_is_a_gap() -> None:
    cluster = captured_cluster()
    first = cluster.timeline().ranges[0].bases[0].backup_id
    cluster.hours(2)
    cluster.proved_backup()
    cluster.services.bucket.remove([backup_key(CLUSTER, first, SNAPSHOT)])
    assert cluster.gaps() == ["no_base"]


def test_what_retention_trims_is_no_gap() -> None:
    cluster = captured_cluster(**SPARING)
    for period in range(5):
        if period == 1:
            compact(cluster)
            cluster.poll()
        cluster.proved_backup()
        cluster.hours(3)
    (record,) = records(cluster.services)
    assert record.trimmed_until
    assert record.after == cluster.files("rollup")[0].after
    apply_cluster(cluster.services, cluster_spec(continuous={"keep": "7d"}, schedule=None))
    assert (cluster.gaps(), cluster.has_alarm(), cluster.offered()[-1]) == ([], False, cluster.revision)


def test_a_gap_within_the_window_outlives_the_timeline_before_it() -> None:
    cluster = captured_cluster(**SPARING)
    cluster.hours(2)
    compact(cluster)
    cluster.poll(24 * HOUR)
    for _ in range(2):
        cluster.proved_backup()
        cluster.hours(1)
    assert len(records(cluster.services)) == 1
    (gap,) = cluster.timeline().gaps
    assert (gap.reason, gap.end) == ("gap", cluster.timeline().ranges[0].start)


def test_a_gap_does_not_take_its_reason_from_a_break_that_has_expired() -> None:
    cluster = captured_cluster(**SPARING)
    cluster.hours(1)
    cluster.wipe()
    cluster.poll()
    cluster.proved_backup()
    cluster.hours(1)
    compact(cluster)
    cluster.poll(24 * HOUR)
    for _ in range(2):
        cluster.proved_backup()
    assert cluster.gaps() == ["gap"]


def test_a_gap_outlives_an_expired_timeline_even_before_the_next_one_has_a_base() -> None:
    cluster = captured_cluster(**SPARING)
    cluster.hours(2)
    compact(cluster)
    for _ in range(3):
        cluster.services.clock.advance(3 * HOUR)
        cluster.backup()
    cluster.poll()
    assert [(gap.reason, gap.end) for gap in cluster.timeline().gaps] == [("gap", None)]


def test_a_gap_outlives_a_timeline_that_was_lost_with_its_base_before_any_rollup() -> None:
    cluster = captured_cluster()
    base = cluster.timeline().ranges[0].bases[0].backup_id
    lose_log(cluster, cluster.services.clock() + MINUTE)
    cluster.services.bucket.remove([backup_key(CLUSTER, base, SNAPSHOT)])
    compact(cluster)
    cluster.poll()
    cluster.proved_backup()
    cluster.poll()
    lost, gap = cluster.timeline().gaps
    assert (lost.reason, gap.reason, gap.end) == ("missing", "gap", cluster.timeline().ranges[0].start)


def test_the_rollup_of_an_idle_hour_that_loses_its_signature_is_unsigned_and_not_missing() -> None:
    cluster = captured_cluster()
    cluster.hours(1)
    cluster.poll(HOUR)
    for _ in range(2):
        roll_up(cluster.services, CLUSTER)
        cluster.services.clock.advance(HOUR)
    cluster.services.bucket.remove([signature_key(cluster.files("rollup")[-1].key)])
    assert cluster.gaps() == ["unsigned"]


def test_points_that_need_a_lost_signature_are_not_offered() -> None:
    cluster = captured_cluster()
    cluster.hours(4)
    unsigned = cluster.files("rollup")[-2]
    cluster.services.bucket.remove([signature_key(cluster.files("rollup")[1].key), signature_key(unsigned.key)])
    cluster.proved_backup()
    assert (unsigned.last in cluster.offered(), cluster.gaps(), cluster.has_alarm()) == (False, ["unsigned"], True)
    target = RecoveryTarget(revision=unsigned.last)
    with pytest.raises(RefusedError, match="log_unsigned"):
        resolve_point(cluster.services, CLUSTER, target)
    assert resolve_point(cluster.services, CLUSTER, target, allow=["log_unsigned"]).revision == unsigned.last
    cluster.services.signing = Signing()  # as in the freshness check, which has no keys
    assert cluster.gaps() == ["unsigned"]


def test_a_rollup_that_was_written_again_is_read_instead_of_its_unsigned_predecessor() -> None:
    cluster = captured_cluster()
    bucket = cluster.services.bucket
    cluster.write()
    cluster.poll()
    roll_up(cluster.services, CLUSTER)
    bucket.remove([signature_key(cluster.files("rollup")[-1].key)])
    cluster.poll()
    roll_up(cluster.services, CLUSTER)
    bucket.remove([each.key for each in cluster.files("segment")])  # a recovery does not copy them
    unsigned, signed = cluster.files("rollup")[-2:]
    assert (unsigned.last, cluster.gaps()) == (signed.last, [])
    assert list(open_log(cluster.services, CLUSTER, signed.timeline).events(signed.after, signed.last))


def test_a_lost_table_takes_only_the_unsigned_tail_out_of_the_range() -> None:
    cluster = captured_cluster()
    cluster.hours(1)
    signed = cluster.revision
    cluster.write()
    cluster.poll()
    cluster.services.captures.remove(CLUSTER)
    assert (cluster.offered()[-1], cluster.gaps()) == (signed, ["unsigned"])
    assert "--allow log_unsigned" in cluster.point(newest=True).notes[0]


def test_after_a_lost_table_a_timeline_without_writes_is_not_continued_on_other_data() -> None:
    cluster = captured_cluster()
    first = cluster.poll()
    cluster.services.captures.remove(CLUSTER)
    cluster.wipe()
    while cluster.revision <= first.revision:
        cluster.put("/registry/configmaps/default/other")
    assert cluster.poll().timeline != first.timeline


def test_a_backup_that_a_wrong_clock_dated_into_a_later_timeline_is_not_its_base() -> None:
    cluster = captured_cluster()
    misdated = cluster.backup()
    # The store's clock shows that it is from before the timeline began.
    objects, key = cluster.services.bucket.objects, backup_key(CLUSTER, misdated, MANIFEST)
    objects[key] = replace(objects[key], modified=objects[key].modified - 48 * HOUR)
    newest = cluster.proved_backup()
    bases = [each.backup_id for each in cluster.timeline().ranges[0].bases]
    assert (misdated in bases, newest in bases) == (False, True)


def test_a_capture_that_died_before_recording_its_segment_does_not_block_the_newest_point() -> None:
    cluster = captured_cluster()
    recorded = cluster.write()
    cluster.poll()
    cluster.write()
    cluster.services.captures.fail("advance", TransientError("state_unavailable", "throttled"))
    with pytest.raises(TransientError):
        cluster.poll()
    assert (cluster.offered()[-1], cluster.point(newest=True).revision, cluster.gaps()) == (recorded, recorded, [])


@pytest.mark.parametrize("rolls_up_early", [False, True])
def test_a_dead_captures_segment_that_a_restore_undid_supplies_no_events_and_no_times(rolls_up_early: bool) -> None:
    cluster = captured_cluster()
    restored = cluster.revision
    for number in range(4):
        cluster.put(f"/registry/configmaps/undone/c{number}")
    cluster.services.captures.fail("advance", TransientError("state_unavailable", "throttled"))
    with pytest.raises(TransientError):
        cluster.poll()
    del cluster.history[-4:]
    cluster.revision = restored
    quiet = cluster.poll().until + MINUTE / 2
    cluster.poll()
    for _ in range(3):
        cluster.write()
        cluster.write()
        cluster.poll()
        if rolls_up_early:
            roll_up(cluster.services, CLUSTER)
        assert (cluster.offered()[-1], cluster.point(at=quiet).revision) == (cluster.revision, restored)
    cluster.hours(3)
    assert (cluster.offered()[-1], cluster.point(at=quiet).revision, cluster.gaps()) == (cluster.revision, restored, [])
    assert [file.last for file in cluster.files("segment")] == [cluster.revision]


def test_the_segment_of_a_capture_that_died_is_no_loss_once_its_timeline_has_ended_and_its_head_is_gone() -> None:
    cluster = captured_cluster()
    cluster.hours(1)
    cluster.write()
    cluster.services.captures.fail("advance", TransientError("state_unavailable", "throttled"))
    with pytest.raises(TransientError):
        cluster.poll()
    compact(cluster)
    cluster.hours(2)
    before = cluster.timeline().gaps
    cluster.services.clock.advance(72 * HOUR)
    cluster.hours(1)
    captures = cluster.services.captures
    state = captures.get(CLUSTER)
    assert state
    assert (len(heads_of(state)), cluster.timeline().gaps) == (2, before)
    assert captures.advance(state.model_copy(update={"serial": state.serial + 1, "ended": ()}))
    assert cluster.timeline().gaps == before


@pytest.mark.parametrize("finder", ["proof", "rollup", "merge"])
def test_a_damaged_file_with_a_backups_revision_is_not_offered_and_a_backup_follows(finder: str) -> None:
    cluster = captured_cluster()
    services = cluster.services
    cluster.hours(1)
    intact = cluster.revision
    cluster.write()
    backup = cluster.backup()
    cluster.write()
    cluster.poll()
    assert capture_once(services, CLUSTER).due_backup is None
    cluster.damage(next(file for file in cluster.files("segment") if file.last == cluster.revision))
    if finder == "proof":
        compare(cluster, backup, cluster.poll)
    elif finder == "rollup":
        cluster.hours(1)
    else:
        target = RecoveryTarget(revision=intact + 1)
        with pytest.raises(DamagedError):
            merge_point(
                services, CLUSTER, RecoveryTarget(revision=intact + 2), "a", sleep=lambda _: run_merges(services)
            )
        with pytest.raises(RefusedError, match="is damaged"):
            resolve_point(services, CLUSTER, target)
    assert (cluster.offered()[-1], cluster.gaps(), cluster.has_alarm()) == (intact, ["damaged"], True)
    cluster.hours(1)
    assert cluster.poll().due_backup
    cluster.proved_backup()
    cluster.hours(1)
    assert (cluster.offered()[-1], cluster.gaps(), cluster.has_alarm()) == (cluster.revision, ["damaged"], False)


def test_a_merge_that_does_without_a_damaged_file_marks_it() -> None:
    cluster = captured_cluster()
    services = cluster.services
    cluster.write()
    cluster.proved_backup()
    roll_up(services, CLUSTER)
    (file,) = cluster.files("rollup")
    cluster.hours(2)
    services.bucket.put(signature_key(file.key), b"{")
    merge_point(services, CLUSTER, RecoveryTarget(revision=cluster.revision), "a", sleep=lambda _: run_merges(services))
    assert "damaged" in cluster.gaps()


@pytest.mark.parametrize("off", [{"paused": True}, False])
def test_a_pause_is_a_gap_without_an_alarm(off: object) -> None:
    cluster = captured_cluster()
    services = cluster.services
    cluster.hours(1)
    apply_cluster(services, cluster_spec(continuous=off, schedule=None))
    services.clock.advance(2 * HOUR)
    assert cluster.gaps() == (["pause"] if off else [])
    compact(cluster)
    apply_cluster(services, cluster_spec(continuous=True, schedule=None))
    for step in (lambda: None, cluster.poll, cluster.proved_backup):
        step()
        assert (cluster.gaps(), cluster.has_alarm()) == (["pause"], False)


def test_a_resumed_log_that_gets_no_backup_raises_the_alarm() -> None:
    cluster = captured_cluster()
    for continuous in ({"paused": True}, True):
        apply_cluster(cluster.services, cluster_spec(continuous=continuous, schedule=None))
    cluster.poll()
    cluster.hours(1)
    assert cluster.has_alarm()


def test_the_newest_point_passes_over_a_wiped_cluster_which_is_never_called_a_restore() -> None:
    cluster = captured_cluster(keys=20)
    services, good, last = cluster.services, cluster.point(newest=True).base, cluster.write()
    cluster.poll()
    cluster.wipe()
    cluster.poll()
    assert "was restored" not in str(timeline_rows(cluster.timeline(), None))
    wiped = cluster.proved_backup()

    point = cluster.point(newest=True)

    assert (point.base, point.revision, cluster.gaps()) == (good, last, ["data_loss"])
    assert mentions(" ".join(point.notes), "Passed over", wiped, "lost its data")
    assert timeline_to_latest(services, CLUSTER).ranges[-1].last_revision == last
    assert cluster.point(at=datetime.fromisoformat(point.notes[0].rpartition("--at ")[2])).base == wiped
    accept_backup(services, CLUSTER, wiped, accepted_by="anna", confirmation=CLUSTER)
    assert (cluster.point(newest=True).base, cluster.gaps()) == (wiped, ["data_loss"])
    mark_restored(services, CLUSTER, good)
    assert (cluster.point(newest=True).base, cluster.gaps()) == (good, ["data_loss"])


def test_after_a_mass_deletion_the_newest_point_is_the_last_good_backup() -> None:
    cluster = captured_cluster(keys=20)
    good = cluster.revision
    cluster.delete(*(f"/registry/configmaps/shop/c{number}" for number in range(18)))
    cluster.proved_backup()
    point = cluster.point(newest=True)
    assert (point.revision, mentions(" ".join(point.notes), "Passed over", "--before-deletion")) == (good, True)


def test_a_point_after_a_key_change_gets_the_next_bundles_even_if_the_names_are_equal() -> None:
    cluster = captured_cluster(**SPARING)
    services, backups, revisions = cluster.services, [], []
    for name in (b"key1", b"key2", b"key1"):
        revisions += [cluster.write(), cluster.put("/registry/secrets/shop/s", b"k8s:enc:aescbc:v1:%s:x" % name)]
        cluster.write()
        backups.append(cluster.proved_backup())
    services.signing = Signing()
    for backup in backups:
        manifest, _ = load_manifest(services.reader, CLUSTER, backup)
        sizes = {"size": 1, "files": 1, "object_sha256": "0" * 64, "compression": "zstd"}
        keys = ("aescbc:key1", "aescbc:key2")
        bundle = SecretsBundle.model_validate({"node": "n1", "key": backup, "encryption_keys": keys, **sizes})
        body = manifest.model_copy(update={"bundles": (bundle,)}).model_dump_json().encode()
        services.bucket.put(backup_key(CLUSTER, backup, MANIFEST), body)

    def bundle_of(revision: int) -> str:
        point = cluster.point(revision=revision)
        base, _ = load_manifest(services.reader, CLUSTER, point.base)
        later = next_bundles(services, base, point)
        return choose_bundles(base.bundles, later, ["aescbc:v1:key1"], rekeyed=is_rekeyed(services, point))[0].key

    assert [bundle_of(each) for each in revisions[-2:]] == backups[-2:]
    assert stored_proof(cluster, backups[-1]).key_changed
    for _ in range(2):
        cluster.proved_backup()
    assert set(backups) <= {base.backup_id for base in cluster.timeline().ranges[0].bases}


def test_a_rollup_whose_segments_are_locked_is_read_back_only_once(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = captured_cluster()
    bucket = cluster.services.bucket
    for _ in range(6):
        cluster.hours(1)
        for key in bucket.objects.keys() - bucket.locks.keys():
            if key.endswith(".segment"):
                bucket.lock(key, "compliance", cluster.services.clock.now + timedelta(days=1))
    read = Mock(wraps=bucket.read)
    monkeypatch.setattr(bucket, "read", read)
    newest = cluster.files("rollup")[-1].key
    cluster.hours(1)
    assert {call.args[0] for call in read.call_args_list if call.args[0].endswith(".rollup")} == {newest}
    bucket.locks.clear()
    cluster.hours(1)
    assert len(cluster.files("segment")) == 1


def test_recover_signs_the_records_again_and_calls_nothing_lost_that_it_left_out() -> None:
    cluster = captured_cluster()
    for _ in range(3):
        compact(cluster)
        cluster.poll()
        cluster.proved_backup()
        cluster.hours(2)
    old, new = cluster.services, MemoryServices(clock=cluster.services.clock)
    new.clusters.put(old.clusters.get(CLUSTER), replace=True)
    assert old.signing.key is not None
    source = replace(Source("old", old.bucket), trusted=(old.signing.key.public_key(),))
    recover(new, plan_recovery(new, source, newest=2), source)
    timeline = report_timeline(new, CLUSTER)
    assert records(new) == records(old)
    assert (timeline.ranges, timeline.gaps) == (cluster.timeline().ranges[-2:], cluster.timeline().gaps[-1:])


def test_a_log_from_before_timelines_were_recorded_stays_recoverable_and_continues() -> None:
    stored = json.loads(gzip.decompress((Path(__file__).parents[2] / "data/stored-log-v1.json.gz").read_bytes()))
    cluster = CapturedCluster(services_with(ClusterSpec.model_validate(stored["spec"])))
    services = cluster.services
    services.bucket = MemoryBucket(clock=lambda: services.clock.now)
    for key, (modified, body) in stored["objects"].items():
        services.clock.now = datetime.fromisoformat(modified)
        services.bucket.put(key, base64.b64decode(body))
    services.clock.now = datetime.fromisoformat(stored["now"])
    services.signing = Signing(services.signing.key, (base64.b64decode(stored["public_key"]),))
    assert services.captures.advance(CaptureState.model_validate(stored["state"] | {"serial": 1}))
    for key, value in stored["writes"]:
        cluster.delete(key) if value is None else cluster.put(key, value.encode())
    services.member.events = cluster.history

    assert cluster.timeline().model_dump(mode="json", include=set(stored["timeline"])) == stored["timeline"]
    before = cluster.offered()
    cluster.hours(1)
    assert (cluster.offered(), cluster.gaps(), cluster.has_alarm()) == ([*before, cluster.revision], ["gap"], False)
    assert len(records(services)) == 2
    assert stored_proof(cluster, cluster.proved_backup()).result == "proved"

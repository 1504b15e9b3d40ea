"""Reading the continuous log, merging it, and working out its ranges."""

import io
import random
from datetime import timedelta

import pytest

from builders.continuous_log import CLUSTER, LoggedCluster, logged_cluster
from holdfast.common.log_keys import log_key
from holdfast.continuous.log import Log, list_log, store_segment
from holdfast.continuous.merging import merge_log
from holdfast.continuous.timeline import read_timeline
from holdfast.errors import DamagedError
from holdfast.formats.snapshot.log_file import encode_log_file
from holdfast.formats.snapshot.source import BytesSource


def _log(cluster: LoggedCluster) -> Log:
    return Log(cluster.services.bucket, CLUSTER, list_log(cluster.services.bucket, CLUSTER))


def _merged(cluster: LoggedCluster, base: bytes, revision: int) -> bytes:
    file = io.BytesIO()
    merge_log(file, BytesSource(base[:-32]), _log(cluster), revision)
    return file.getvalue()


def _busy(segments: int = 4) -> LoggedCluster:
    cluster, choices = logged_cluster(), random.Random(37)
    for number in range(segments):
        for _ in range(6):
            cluster.put(f"/k/{choices.randrange(8)}", choices.randbytes(40))
        cluster.put(f"/gone/{number}")
        cluster.delete(f"/gone/{number}", f"/registry/configmaps/default/c{number}")
        cluster.capture()
    return cluster


def test_any_base_merged_to_any_later_revision_gives_the_snapshot_of_that_revision() -> None:
    cluster = _busy()
    for base in range(11, cluster.revision, 5):
        for revision in range(base, cluster.revision + 1):
            assert _merged(cluster, cluster.snapshot(base), revision) == cluster.snapshot(revision), (base, revision)


def test_overlapping_segments_and_a_rollup_supply_each_event_once() -> None:
    cluster = _busy()
    first, second, third = _log(cluster).headers(11, cluster.revision)[:3]
    later = first.model_copy(update={"until": second.until})
    store_segment(cluster.services.bucket, later, (each for each in cluster.history if 11 < each.revision <= 22))
    header, body = encode_log_file(third, (each for each in cluster.history if each.revision > 27), rollup=True)
    cluster.services.bucket.put(log_key(CLUSTER, header.timeline, "rollup", 27, header.last, header.until), body)
    log, events = _log(cluster), cluster.history[10:]

    assert list(log.events(11, cluster.revision)) == events
    assert list(log.newest_first(11, cluster.revision)) == events[::-1]
    wanted = [each for each in events if each.key == b"/gone/3"]
    assert list(log.events(11, cluster.revision, lambda key: key == b"/gone/3")) == wanted


def test_a_changed_byte_is_detected_or_changes_no_event() -> None:
    cluster = _busy(3)
    key = list_log(cluster.services.bucket, CLUSTER)[2].key
    body, choices = cluster.services.bucket.read(key), random.Random(1)
    results: list[bool | str] = []
    for _ in range(300):
        changed = bytearray(body)
        changed[choices.randrange(len(body))] ^= 1 << choices.randrange(8)
        cluster.services.bucket.put(key, bytes(changed[: choices.choice([len(body)] * 9 + [choices.randrange(99)])]))
        try:
            results.append(list(_log(cluster).events(11, cluster.revision)) == cluster.history[10:])
        except DamagedError as error:
            results.append(error.code)
    assert set(results) == {True, "log_damaged"}


def test_a_rewritten_segment_breaks_the_chain() -> None:
    cluster = _busy()
    header, file = _log(cluster).headers(11, cluster.revision)[1], list_log(cluster.services.bucket, CLUSTER)[2]
    events = [each._replace(data=each.data + b"\x30\x01") for each in cluster.history if 19 < each.revision <= 27]
    cluster.services.bucket.put(file.key, encode_log_file(header, events)[1])

    for read in (_log(cluster).events, _log(cluster).newest_first):
        with pytest.raises(DamagedError, match="disagree about the history up to revision 27"):
            list(read(11, cluster.revision))


def test_a_base_from_another_history_is_refused() -> None:
    cluster, other = _busy(), logged_cluster()
    other.put("/other")

    with pytest.raises(DamagedError, match="log_mismatch"):
        _merged(cluster, other.snapshot(), cluster.revision)


def test_a_range_starts_with_a_backup_and_ends_at_a_missing_segment_or_a_new_timeline() -> None:
    cluster = logged_cluster()
    bucket = cluster.services.bucket
    assert read_timeline(bucket, CLUSTER).ranges == ()
    for _ in range(2):
        cluster.put("/a")
        cluster.backup()
        for _ in range(3):
            cluster.put("/a")
            cluster.capture()
    bucket.remove([list_log(bucket, CLUSTER)[2].key])
    cluster.put("/lost")
    cluster.start_timeline("gap")

    timeline = read_timeline(bucket, CLUSTER)

    assert [(each.first_revision, each.last_revision) for each in timeline.ranges] == [(12, 13), (16, 19)]
    assert [(gap.start, gap.end, gap.reason) for gap in timeline.gaps] == [
        (timeline.ranges[0].end, timeline.ranges[1].start, "missing"),
        (timeline.ranges[1].end, None, "gap"),
    ]
    with pytest.raises(DamagedError, match="no file with revision 14"):
        _merged(cluster, cluster.snapshot(12), 15)


def test_a_backup_from_before_a_restore_is_no_base_for_the_revisions_that_it_reuses() -> None:
    cluster = _busy()
    cluster.backup()
    cluster.capture()
    cluster.revision, cluster.history = 11, cluster.history[:10]
    cluster.start_timeline("restore")
    for _ in range(50):
        cluster.put("/after")
    cluster.capture(timedelta(minutes=5))

    timeline = read_timeline(cluster.services.bucket, CLUSTER)

    assert [(each.first_revision, each.last_revision) for each in timeline.ranges] == [(43, 43)]
    assert [gap.reason for gap in timeline.gaps] == ["restore"]

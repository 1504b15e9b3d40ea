"""The log is signed, rolled up and locked, and a reader gets only what a signature or the head vouches for."""

from collections.abc import Collection
from datetime import timedelta
from itertools import count

import pytest

from builders.continuous_log import CLUSTER, LoggedCluster, logged_cluster
from doubles.memory_signing import MemorySigningKey
from doubles.storage_faults import Fault, FaultyBucket, Operation, reset
from holdfast.adapters.signing.base import Signing
from holdfast.common.log_keys import signature_key, upload_key
from holdfast.continuous.log import list_log, open_log, store_segment
from holdfast.continuous.rollup import roll_up
from holdfast.continuous.status import read_survey
from holdfast.continuous.timeline import read_timeline
from holdfast.errors import DamagedError, RefusedError, TransientError
from holdfast.formats.snapshot.events import Event, put_event
from holdfast.formats.snapshot.log_file import encode_log_file, parse_header
from holdfast.models.cluster import LockSpec
from holdfast.models.continuous import LogFile

HOUR = timedelta(hours=1)
FIRST = 11  # the revision at which `logged_cluster` starts its log


def busy(cluster: LoggedCluster, minutes: int = 4) -> LoggedCluster:
    """Write two revisions a minute."""
    for _ in range(minutes):
        cluster.put("/registry/configmaps/default/a", str(cluster.revision).encode())
        cluster.put("/registry/configmaps/default/b", str(cluster.revision).encode())
        cluster.capture()
    return cluster


def files(cluster: LoggedCluster, kind: str) -> list[LogFile]:
    return [file for file in list_log(cluster.services.reader, CLUSTER) if file.kind == kind]


def read(cluster: LoggedCluster, last: int, allow: Collection[str] = ()) -> list[Event]:
    """Read the first timeline up to a revision, as a merge does."""
    timeline = list_log(cluster.services.reader, CLUSTER)[0].timeline
    return list(open_log(cluster.services, CLUSTER, timeline, allow).newest_first(FIRST, last))[::-1]


def written(cluster: LoggedCluster, last: int) -> list[Event]:
    return [event for event in cluster.history if FIRST < event.revision <= last]


def forge(cluster: LoggedCluster, file: LogFile, chain_before: str = "") -> str:
    """Replace a file with one that has other values and valid checksums. Return its last link."""
    header = parse_header(cluster.services.bucket.read(file.key))
    header = header.model_copy(update={"chain_before": chain_before or header.chain_before})
    events = [put_event(b"/registry/forged", b"x", revision) for revision in range(file.after + 1, file.last + 1)]
    header, body = encode_log_file(header, events, rollup=file.kind == "rollup")
    cluster.services.bucket.put(file.key, body)
    return header.chain


def flip_last_byte(cluster: LoggedCluster, file: LogFile) -> None:
    body = cluster.services.bucket.read(file.key)
    cluster.services.bucket.put(file.key, body[:-1] + bytes([body[-1] ^ 1]))


def settle(cluster: LoggedCluster) -> None:
    """Roll up, and an hour later delete the segments."""
    roll_up(cluster.services, CLUSTER)
    cluster.services.clock.advance(HOUR)
    roll_up(cluster.services, CLUSTER)


@pytest.mark.parametrize("forged", [(1,), (2,), (4,), (1, 2), (1, 2, 3, 4)])
def test_forged_segments_are_refused_even_if_the_point_comes_before_the_break(forged: tuple[int, ...]) -> None:
    cluster = busy(logged_cluster())
    segments, link = files(cluster, "segment"), ""
    for number in forged:
        link = forge(cluster, segments[number], link)
    with pytest.raises(DamagedError, match=r"disagree|differ"):
        read(cluster, segments[forged[0]].after + 1, allow=["log_unsigned"])
    with pytest.raises(DamagedError):
        roll_up(cluster.services, CLUSTER)
    assert files(cluster, "rollup") == []


def test_a_segment_beyond_the_head_needs_the_override_and_is_not_signed() -> None:
    cluster = busy(logged_cluster())
    head, last = cluster.revision, parse_header(cluster.services.bucket.read(files(cluster, "segment")[-1].key))
    header = last.model_copy(update={"after": head, "chain_before": last.chain})
    store_segment(cluster.services.bucket, header, [put_event(b"/registry/forged", b"x", head + 1)])
    settle(cluster)
    assert [file.last for file in files(cluster, "rollup")] == [head]
    assert read(cluster, head) == written(cluster, head)
    with pytest.raises(RefusedError, match=f"after {head} cannot be authenticated"):
        read(cluster, head + 1)


def test_after_a_lost_table_only_the_unsigned_tail_needs_the_override() -> None:
    cluster = busy(logged_cluster())
    roll_up(cluster.services, CLUSTER)
    signed = cluster.revision
    busy(cluster).services.captures.remove(CLUSTER)
    cluster.start_timeline()
    assert roll_up(cluster.services, CLUSTER).unsigned == 4
    assert read_survey(cluster.services.reader, CLUSTER, cluster.services.clock()).unsigned_since is None
    assert read(cluster, signed) == written(cluster, signed)
    with pytest.raises(RefusedError, match="the table has no record") as refusal:
        read(cluster, signed + 1)
    assert refusal.value.code == "log_unsigned"
    assert read(cluster, cluster.revision, allow=["log_unsigned"]) == written(cluster, cluster.revision)


def test_the_tail_of_an_ended_timeline_is_readable_and_gets_signed() -> None:
    cluster = busy(logged_cluster())
    last = cluster.revision
    for _ in range(2):
        cluster.put("/registry/lost")
        cluster.start_timeline("gap")
        busy(cluster, 1)
    assert read(cluster, last) == written(cluster, last)
    settle(cluster)
    cluster.capture(timedelta(days=3))
    state = cluster.services.captures.get(CLUSTER)
    assert state is not None
    assert state.ended == ()
    assert read(cluster, last) == written(cluster, last)


@pytest.mark.parametrize("fault", ["missing", "altered"])
def test_a_lost_segment_leaves_the_earlier_ones_unsigned(fault: str) -> None:
    cluster = busy(logged_cluster())
    lost = files(cluster, "segment")[2]
    if fault == "missing":
        cluster.services.bucket.remove([lost.key])
        assert roll_up(cluster.services, CLUSTER).unsigned == 2
        assert [(file.after, file.last) for file in files(cluster, "rollup")] == [(lost.last, cluster.revision)]
    else:
        flip_last_byte(cluster, lost)
        with pytest.raises(DamagedError, match=lost.key):
            roll_up(cluster.services, CLUSTER)
        assert files(cluster, "rollup") == []
    with pytest.raises(RefusedError, match="cannot be authenticated"):
        read(cluster, lost.after)
    assert read(cluster, lost.after, allow=["log_unsigned"]) == written(cluster, lost.after)
    with pytest.raises(DamagedError):
        read(cluster, cluster.revision, allow=["log_unsigned"])


@pytest.mark.parametrize("fault", ["forged", "forged without a signature", "other key", "missing"])
def test_a_bad_rollup_is_refused_with_no_override(fault: str) -> None:
    cluster = busy(logged_cluster())
    settle(cluster)
    (rollup,) = files(cluster, "rollup")
    settle(busy(cluster))
    if fault.startswith("forged"):
        forge(cluster, rollup)
    if fault == "other key":
        cluster.services.signing = Signing(MemorySigningKey())
    gone = {"forged without a signature": [signature_key(rollup.key)], "missing": [rollup.key]}
    cluster.services.bucket.remove(gone.get(fault, []))
    with pytest.raises(DamagedError):
        read(cluster, FIRST + 1, allow=["log_unsigned"])


def test_rollups_from_before_the_signing_key_need_the_override() -> None:
    cluster = logged_cluster()
    signing, cluster.services.signing = cluster.services.signing, Signing()
    settle(busy(cluster))
    assert not [key for key in cluster.services.bucket.objects if key.endswith(".sig")]
    cluster.services.signing = signing
    settle(busy(cluster))
    with pytest.raises(RefusedError, match="has no signature"):
        read(cluster, FIRST + 1)
    assert read(cluster, FIRST + 1, allow=["log_unsigned"]) == written(cluster, FIRST + 1)


def test_an_installation_that_does_not_sign_needs_no_override() -> None:
    cluster = busy(logged_cluster())
    cluster.services.signing = Signing()
    cluster.services.captures.remove(CLUSTER)
    assert read(cluster, cluster.revision) == written(cluster, cluster.revision)


def test_a_rollup_keeps_what_its_segments_could_recover() -> None:
    cluster = logged_cluster()
    cluster.backup()
    busy(cluster).capture()
    headers = [parse_header(cluster.services.bucket.read(file.key)) for file in files(cluster, "segment")]
    before = read_timeline(cluster.services.reader, CLUSTER)
    settle(cluster)
    (rollup,) = files(cluster, "rollup")
    header = parse_header(cluster.services.bucket.read(rollup.key))
    assert header.polls == tuple(poll for each in headers for poll in each.polls)
    assert files(cluster, "segment") == []
    assert read_timeline(cluster.services.reader, CLUSTER) == before
    assert read(cluster, cluster.revision) == written(cluster, cluster.revision)


def test_a_reader_that_listed_the_segments_can_finish() -> None:
    cluster = busy(logged_cluster())
    log = open_log(cluster.services, CLUSTER, files(cluster, "segment")[0].timeline)
    assert len(roll_up(cluster.services, CLUSTER).written) == 1
    again = roll_up(cluster.services, CLUSTER)
    assert (again.written, again.deleted) == ((), 0)
    assert list(log.events(FIRST, cluster.revision)) == written(cluster, cluster.revision)


@pytest.mark.parametrize("rolled_up", [False, True])
def test_captures_may_continue_while_a_reader_downloads_its_base(rolled_up: bool) -> None:
    cluster = busy(logged_cluster())
    log, listed = open_log(cluster.services, CLUSTER, files(cluster, "segment")[0].timeline), cluster.revision
    busy(cluster, 2)
    if rolled_up:
        roll_up(cluster.services, CLUSTER)
    assert list(log.events(FIRST, listed)) == written(cluster, listed)


def test_a_rollup_that_cannot_be_read_back_is_written_again_from_its_segments() -> None:
    cluster = busy(logged_cluster())
    roll_up(cluster.services, CLUSTER)
    flip_last_byte(cluster, files(cluster, "rollup")[0])
    cluster.services.clock.advance(HOUR)
    with pytest.raises(DamagedError, match="index"):
        roll_up(cluster.services, CLUSTER)
    assert len(files(cluster, "segment")) == 5
    settle(cluster)
    assert files(cluster, "segment") == []
    assert read(cluster, cluster.revision) == written(cluster, cluster.revision)


@pytest.mark.parametrize("operation", ["read", "put", "remove"])
def test_a_run_that_is_killed_at_any_call_loses_nothing(operation: Operation) -> None:
    for call in count(1):
        cluster = busy(logged_cluster(), 2)
        roll_up(cluster.services, CLUSTER)
        busy(cluster, 2).services.clock.advance(HOUR)
        cluster.services.store = FaultyBucket(cluster.services.bucket, [Fault(operation, reset, call)])
        try:
            roll_up(cluster.services, CLUSTER)
        except TransientError:
            cluster.services.store = None
        else:
            break
        assert read(cluster, cluster.revision) == written(cluster, cluster.revision)
        settle(busy(cluster, 1))
        cluster.services.captures.remove(CLUSTER)
        assert read(cluster, cluster.revision) == written(cluster, cluster.revision)
        assert files(cluster, "segment") == []
    assert call > 1


def test_a_run_that_another_overtakes_leaves_overlapping_rollups_that_agree() -> None:
    cluster = busy(logged_cluster())

    class Overtaken(FaultyBucket):
        def put(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:
            cluster.services.store = None
            if key.endswith(".sig"):
                roll_up(busy(cluster).services, CLUSTER)
            return super().put(key, body, content_type=content_type)

    cluster.services.store = Overtaken(cluster.services.bucket, [])
    settle(cluster)
    cluster.services.captures.remove(CLUSTER)
    assert (len(files(cluster, "rollup")), files(cluster, "segment")) == (2, [])
    assert read(cluster, cluster.revision) == written(cluster, cluster.revision)


def test_a_backlog_becomes_several_rollups() -> None:
    cluster = logged_cluster()
    for _ in range(6):
        busy(cluster, 1).capture(HOUR)
    settle(cluster)
    assert (len(files(cluster, "rollup")), files(cluster, "segment")) == (4, [])
    cluster.services.captures.remove(CLUSTER)
    assert read(cluster, cluster.revision) == written(cluster, cluster.revision)


def test_rollups_are_locked_for_as_long_as_their_base() -> None:
    cluster = logged_cluster()
    services = cluster.services
    spec = services.clusters.get(CLUSTER).model_copy(update={"lock": LockSpec(mode="compliance", days=3)})
    services.clusters.put(spec, replace=True)
    bases = []
    for _ in range(2):
        busy(cluster, 1)
        bases.append(cluster.backup())
        settle(busy(cluster))
    locks = services.bucket.locks
    expected = [locks[f"{CLUSTER}/{base}/manifest.json"] for base in bases]
    assert expected[0] != expected[1]
    assert [locks[file.key] for file in files(cluster, "rollup")] == expected
    assert [locks[signature_key(file.key)] for file in files(cluster, "rollup")] == expected


def test_the_rollup_removes_the_uploads_of_nodes_unless_a_capture_may_still_read_them() -> None:
    cluster = busy(logged_cluster(), 1)
    bucket, (abandoned, emptied, unread) = cluster.services.bucket, (upload_key(CLUSTER, slot) for slot in range(3))
    bucket.put(abandoned, b"events")
    cluster.services.clock.advance(HOUR)
    bucket.put(emptied, b"")
    bucket.put(unread, b"events")
    roll_up(cluster.services, CLUSTER)
    assert [each.key for each in bucket.list(f"{CLUSTER}/log/") if each.key.endswith(".upload")] == [unread]

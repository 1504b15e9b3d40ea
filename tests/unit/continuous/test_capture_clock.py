"""A clock that was ahead, and is then corrected."""

from datetime import timedelta

import pytest

from builders.continuous_log import CLUSTER, LoggedCluster
from builders.services import services_with
from builders.specs import cluster_spec
from doubles.memory_signing import MemorySigningKey
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.catalogue.catalog import list_backups
from holdfast.continuous.capture import capture_once
from holdfast.continuous.points import resolve_point
from holdfast.continuous.rollup import roll_up
from holdfast.continuous.status import LogChecker
from holdfast.continuous.stored_heads import StoredHeads
from holdfast.continuous.timeline import read_timeline
from holdfast.errors import RefusedError, TransientError
from holdfast.models.continuous import CaptureState, RecoveryPoint, RecoveryTarget

MINUTE, AHEAD = timedelta(minutes=1), timedelta(hours=2)


def capture(cluster: LoggedCluster, after: timedelta = MINUTE) -> CaptureState:
    cluster.services.clock.advance(after)
    return capture_once(cluster.services, CLUSTER)


def failures(cluster: LoggedCluster) -> set[str]:
    services, spec = cluster.services, cluster.services.clusters.get(CLUSTER)
    _, findings = LogChecker(services, [spec]).check(spec, list_backups(services.reader, CLUSTER))
    return {finding.code for finding in findings if finding.level == "refuse"}


def point(cluster: LoggedCluster, **target: object) -> RecoveryPoint:
    return resolve_point(cluster.services, CLUSTER, RecoveryTarget.model_validate(target))


@pytest.fixture
def cluster() -> LoggedCluster:
    cluster = LoggedCluster(services_with(cluster_spec(continuous=True)))
    cluster.services.member.events = cluster.history
    cluster.put("/first")
    capture(cluster)
    cluster.backup()
    capture(cluster)
    return cluster


@pytest.mark.parametrize("begins_timeline", [False, True])
@pytest.mark.parametrize("ahead", [AHEAD, timedelta(days=400)])
def test_captures_continue_after_the_correction(
    cluster: LoggedCluster, ahead: timedelta, *, begins_timeline: bool
) -> None:
    misdated = cluster.put("/while-ahead")
    if begins_timeline:
        cluster.services.member.compact_revision = misdated
    capture(cluster, ahead)
    roll_up(cluster.services, CLUSTER)
    capture(cluster, MINUTE - ahead)
    cluster.backup()
    capture(cluster)
    for _ in range(4):  # the records outlast the heads
        revision = cluster.put("/later")
        now = capture(cluster, timedelta(days=1)).until
        roll_up(cluster.services, CLUSTER)
        assert point(cluster, newest=True).revision == point(cluster, at=now).revision == revision
        timeline = read_timeline(cluster.services.reader, CLUSTER)
        assert [gap.reason for gap in timeline.gaps] == ["gap" if begins_timeline else "clock"]
        assert timeline.ranges[0].end <= timeline.ranges[1].start
        assert not failures(cluster)


def test_every_revision_before_the_correction_stays_recoverable_with_a_note(cluster: LoggedCluster) -> None:
    misdated = cluster.put("/while-ahead")
    capture(cluster, AHEAD)
    uncaptured = cluster.put("/before-the-next-capture")
    capture(cluster, MINUTE - AHEAD)
    for revision in (misdated, uncaptured):
        found = point(cluster, revision=revision)
        assert found.at <= cluster.services.clock()
        assert any("clock was ahead" in note for note in found.notes)
    cluster.services.clock.advance(10 * MINUTE)
    with pytest.raises(RefusedError, match="clock had been ahead"):
        point(cluster, at=cluster.services.clock() - MINUTE)


def test_log_that_ends_in_the_future_never_looks_fresh(cluster: LoggedCluster) -> None:
    capture(cluster, AHEAD)
    cluster.services.clock.advance(-AHEAD)
    assert "clock_suspect" in failures(cluster)
    cluster.services.member.facts_result = TransientError("etcd_unreachable", "etcd has stopped")
    with pytest.raises(TransientError):
        capture(cluster)
    cluster.services.clock.advance(AHEAD)
    assert "log_lagging" in failures(cluster)


def test_small_step_back_breaks_nothing_and_skips_no_write(cluster: LoggedCluster) -> None:
    before, revision = capture(cluster), cluster.put("/a")
    state = capture(cluster, -timedelta(seconds=5))
    assert (state.timeline, state.revision) == (before.timeline, revision)


def test_head_that_a_store_kept_from_the_future_does_not_replace_the_new_one(cluster: LoggedCluster) -> None:
    services, store, signing = cluster.services, MemoryBucket(), Signing(key=MemorySigningKey())
    vars(services)["captures"] = StoredHeads(services.captures, store, lambda _: True, list, lambda: signing)
    capture(cluster, AHEAD)
    (locked,) = store.list("")
    body = store.read(locked.key)
    corrected = capture(cluster, MINUTE - AHEAD)
    assert [info.key < locked.key for info in store.list("")] == [True]
    store.put(locked.key, body)
    assert capture(cluster).timeline == corrected.timeline

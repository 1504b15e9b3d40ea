"""How much a capture reads at once, and how much log may follow a backup."""

from datetime import timedelta

import pytest

from builders.continuous_log import CLUSTER, LoggedCluster
from builders.services import START, services_with
from builders.specs import cluster_spec
from holdfast.adapters.etcd.base import MAX_BACKLOG_BYTES
from holdfast.common.log_keys import parse_timeline_id
from holdfast.continuous.capture import capture_once
from holdfast.continuous.rules.volume import BYTES_PER_EVENT, MAX_VOLUME, add_volume, is_too_large
from holdfast.models.continuous import CaptureState, LogVolume


def capture(cluster: LoggedCluster) -> CaptureState:
    cluster.services.clock.advance(timedelta(minutes=1))
    return capture_once(cluster.services, CLUSTER)


@pytest.fixture
def cluster() -> LoggedCluster:
    cluster = LoggedCluster(services_with(cluster_spec(continuous=True)))
    cluster.services.member.events = cluster.history
    cluster.put("/registry/configmaps/default/a")
    capture_once(cluster.services, CLUSTER, start_backup=False)
    cluster.backup()
    assert capture(cluster).due_backup is None
    return cluster


def pretend_to_capture(cluster: LoggedCluster, events: int) -> None:
    """Capture one write, and count it as this many."""
    cluster.put("/registry/configmaps/default/a")
    state = capture(cluster)
    volume = add_volume(state.volume, events - 1, 0, state.revision, state.until)
    assert cluster.services.captures.advance(state.model_copy(update={"serial": state.serial + 1, "volume": volume}))


def test_a_backlog_of_few_but_large_revisions_is_not_read(cluster: LoggedCluster) -> None:
    for _ in range(MAX_BACKLOG_BYTES >> 20):
        cluster.put("/registry/configmaps/default/large", bytes(1 << 20))

    assert parse_timeline_id(capture(cluster).timeline)[1] == "backlog"
    cluster.put("/registry/configmaps/default/a")
    assert capture(cluster).timeline == capture(cluster).timeline


def test_a_long_log_starts_one_backup_and_keeps_its_timeline(cluster: LoggedCluster) -> None:
    before, started = capture(cluster), cluster.services.executions.payloads
    pretend_to_capture(cluster, MAX_VOLUME - 3)
    capture(cluster)
    assert not started

    cluster.put("/registry/configmaps/default/a", bytes(2 * BYTES_PER_EVENT))
    capture(cluster)
    assert len(started) == 1

    cluster.backup()
    state = capture(cluster)
    assert (state.timeline, state.due_backup, len(started)) == (before.timeline, None, 1)


def test_only_the_log_since_the_last_backup_counts(cluster: LoggedCluster) -> None:
    pretend_to_capture(cluster, MAX_VOLUME * 3 // 4)
    cluster.backup()
    pretend_to_capture(cluster, MAX_VOLUME * 3 // 4)
    assert capture(cluster).due_backup is None

    pretend_to_capture(cluster, MAX_VOLUME // 4)
    assert capture(cluster).due_backup is not None


def test_the_count_of_a_long_log_stays_small() -> None:
    parts: tuple[LogVolume, ...] = ()
    while not is_too_large(parts):
        parts = add_volume(parts, 1000, 0, 1, START)

    assert len(parts) <= 8

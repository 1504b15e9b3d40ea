"""Captures from the etcd double: what continues a timeline, what breaks it, and the backup that follows a break."""

import json
from collections.abc import Callable
from datetime import timedelta
from unittest.mock import Mock

import pytest

from builders.continuous_log import CLUSTER, LoggedCluster
from builders.etcd_facts import etcd_facts, failure, status
from builders.machine import BackupMachine
from builders.services import services_with
from builders.specs import cluster_spec
from holdfast.adapters.etcd.base import MAX_BACKLOG
from holdfast.backup.rules.abandoned import FinalRestore, final_keys
from holdfast.catalogue.rules.restore_history import PastRestore, history_key
from holdfast.common.log_keys import parse_timeline_id
from holdfast.continuous.capture import capture_once
from holdfast.continuous.log import Log, keep_segment, list_log, open_log, store_segment
from holdfast.continuous.rollup import roll_up
from holdfast.continuous.rules.heads import head_of
from holdfast.continuous.scheduled_capture import ScheduledCaptures
from holdfast.continuous.timeline import read_timeline
from holdfast.errors import HoldfastError, TransientError
from holdfast.formats.snapshot.events import Event, put_event
from holdfast.models.continuous import CaptureEvent, CaptureState
from holdfast.models.run import RunRecord
from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP

MINUTE = timedelta(minutes=1)
LAST_KEY = "/registry/configmaps/default/b"
OUTAGE = TransientError("state_unavailable", "the table is unavailable")


def capture(cluster: LoggedCluster, after: timedelta = MINUTE) -> CaptureState:
    cluster.services.clock.advance(after)
    return capture_once(cluster.services, CLUSTER)


def log_of(cluster: LoggedCluster, state: CaptureState) -> Log:
    return Log(cluster.services.reader, CLUSTER, list_log(cluster.services.reader, CLUSTER, state.timeline))


def assert_logged(cluster: LoggedCluster, state: CaptureState) -> None:
    """Assert that the timeline has every event since its start, and that the state is the head of its chain."""
    log = log_of(cluster, state)
    after = log.files[0].after
    assert state.revision == cluster.revision
    assert list(log.events(after, state.revision)) == [each for each in cluster.history if each.revision > after]
    assert log.open(max(log.files, key=lambda file: file.until)).header.chain == state.chain


def reason_of(state: CaptureState) -> str:
    return parse_timeline_id(state.timeline)[1]


def started(cluster: LoggedCluster) -> list[str]:
    return list(cluster.services.executions.payloads)


@pytest.fixture
def new() -> LoggedCluster:
    cluster = LoggedCluster(services_with(cluster_spec(continuous=True)))
    cluster.services.member.events, cluster.services.member.raft_offset = cluster.history, 100
    cluster.put("/registry/configmaps/default/a")
    return cluster


@pytest.fixture
def cluster(new: LoggedCluster) -> LoggedCluster:
    """A cluster with a timeline, the backup that it started, and one more revision in the log."""
    capture(new)
    new.backup()
    new.put(LAST_KEY)
    assert capture(new).due_backup is None
    return new


def test_first_capture_starts_a_timeline_and_a_backup(new: LoggedCluster) -> None:
    state = capture(new)
    (file,) = list_log(new.services.reader, CLUSTER)
    assert (reason_of(state), file.after, file.last) == ("start", new.revision, new.revision)
    assert [json.loads(each) for each in new.services.executions.payloads.values()] == [
        {"cluster": CLUSTER, "kind": "recurring"}
    ]
    assert new.services.member.open_streams == 0


def test_writes_after_the_backup_are_recoverable(cluster: LoggedCluster) -> None:
    cluster.services.member.lease_ttls = {7: 3600}
    cluster.put("/registry/events/default/e", lease=7)
    cluster.delete("/registry/configmaps/default/a", "/registry/configmaps/default/b")
    state = capture(cluster)
    assert_logged(cluster, state)
    assert log_of(cluster, state).headers(state.revision - 1, state.revision)[0].leases == {7: 3600}
    timeline = read_timeline(cluster.services.reader, CLUSTER)
    assert ([each.last_revision for each in timeline.ranges], timeline.gaps) == ([cluster.revision], ())


def test_range_of_an_idle_cluster_keeps_growing(cluster: LoggedCluster) -> None:
    before, after = capture(cluster), capture(cluster)
    assert (after.revision, after.chain) == (before.revision, before.chain)
    assert read_timeline(cluster.services.reader, CLUSTER).ranges[0].end > before.until + MINUTE / 2


def test_capture_does_not_need_the_lease(cluster: LoggedCluster) -> None:
    now = cluster.services.clock()
    cluster.services.leases.acquire(CLUSTER, "a-restore", now=now, expires_at=now + 60 * MINUTE)
    cluster.put("/a")
    assert_logged(cluster, capture(cluster))


def compact(cluster: LoggedCluster) -> None:
    cluster.services.member.compact_revision = cluster.put("/a")


def fall_behind(cluster: LoggedCluster) -> None:
    cluster.revision += MAX_BACKLOG
    cluster.put("/a")


def skip_a_revision(cluster: LoggedCluster) -> None:
    cluster.revision += 1
    cluster.put("/a")


def change_the_cluster_id(cluster: LoggedCluster) -> None:
    cluster.services.member.facts_result = etcd_facts().model_copy(update={"cluster_id": "c2"})


def go_back(cluster: LoggedCluster) -> None:
    cluster.revision = cluster.history.pop().revision - 1


def reuse_revisions(cluster: LoggedCluster) -> None:
    go_back(cluster)
    cluster.put("/a")
    cluster.put("/b")


def restore_the_last_capture(cluster: LoggedCluster) -> None:
    cluster.services.member.raft_offset = 3 - cluster.revision
    cluster.put("/a")


def bump_the_revision(cluster: LoggedCluster) -> None:
    cluster.revision += MIN_REVISION_BUMP
    compact(cluster)


def upgrade(cluster: LoggedCluster) -> None:
    cluster.services.member.facts_result = etcd_facts(status(1, version="3.6.6"), status(2), status(3))


@pytest.mark.parametrize(
    ("event", "reason"),
    [
        (compact, "gap"),
        (skip_a_revision, "gap"),
        (fall_behind, "backlog"),
        (change_the_cluster_id, "restore"),
        (go_back, "restore"),
        (reuse_revisions, "restore"),
        (restore_the_last_capture, "restore"),
        (bump_the_revision, "restore"),
        (upgrade, "upgrade"),
    ],
)
def test_break_starts_a_timeline_and_a_backup(
    cluster: LoggedCluster, event: Callable[[LoggedCluster], None], reason: str
) -> None:
    before = capture(cluster)
    event(cluster)
    state = capture(cluster)
    assert (reason_of(state), state.revision, len(started(cluster))) == (reason, cluster.revision, 2)
    assert [(head.timeline, head.chain) for head in state.ended] == [(before.timeline, before.chain)]
    assert [(gap.reason, gap.end) for gap in read_timeline(cluster.services.reader, CLUSTER).gaps] == [(reason, None)]

    cluster.backup()
    cluster.put("/c")
    following = capture(cluster)
    assert following.timeline == state.timeline
    assert_logged(cluster, following)
    ranges = read_timeline(cluster.services.reader, CLUSTER).ranges
    assert [each.last_revision for each in ranges] == [before.revision, cluster.revision]
    earlier = open_log(cluster.services, CLUSTER, before.timeline)
    assert [each.key for each in earlier.events(before.revision - 1, before.revision)] == [LAST_KEY.encode()]


def test_writes_before_an_upgrade_stay_in_the_old_timeline(cluster: LoggedCluster) -> None:
    revision = cluster.put("/a")
    upgrade(cluster)
    assert capture(cluster).ended[-1].revision == revision


def test_another_member_continues_the_timeline_even_if_it_is_older(cluster: LoggedCluster) -> None:
    before = capture(cluster)
    members = status(2, leader=2, version="3.5.30"), status(3, leader=2)
    cluster.services.member.facts_result = etcd_facts(*members, failures=(failure(1),))
    cluster.put("/a")
    state = capture(cluster)
    assert (state.timeline, state.route and state.route.member) == (before.timeline, members[0].endpoint)
    assert_logged(cluster, state)


def test_old_etcd_may_drop_the_deletions_of_the_last_stored_revision(cluster: LoggedCluster) -> None:
    cluster.delete("/registry/configmaps/default/a")
    before = capture(cluster)
    cluster.services.member.compact_revision = cluster.revision
    assert capture(cluster).timeline == before.timeline
    cluster.put("/a")
    state = capture(cluster)
    assert state.timeline == before.timeline
    assert_logged(cluster, state)


def test_capture_that_is_killed_before_it_advances_leaves_no_gap(cluster: LoggedCluster) -> None:
    before = capture(cluster)
    cluster.put("/a")
    cluster.services.captures.fail("advance", OUTAGE)
    with pytest.raises(TransientError, match="state_unavailable"):
        capture(cluster)
    cluster.put("/b")
    state = capture(cluster)
    assert state.timeline == before.timeline
    assert [file.after for file in log_of(cluster, state).files[-2:]] == [before.revision] * 2
    assert_logged(cluster, state)


def test_of_two_captures_at_once_the_slower_one_continues_after_the_faster(
    cluster: LoggedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    captures = cluster.services.captures

    def overtake(state: CaptureState) -> bool:
        monkeypatch.undo()
        cluster.put("/b")
        capture(cluster)
        return captures.advance(state)

    cluster.put("/a")
    monkeypatch.setattr(captures, "advance", overtake)
    state = capture(cluster)
    assert (state, reason_of(state)) == (captures.get(CLUSTER), "start")
    assert_logged(cluster, state)


def test_lost_table_leaves_no_gap_while_etcd_can_confirm_the_log(cluster: LoggedCluster) -> None:
    before = capture(cluster)
    cluster.services.captures.remove(CLUSTER)
    cluster.put("/a")
    state = capture(cluster)
    assert state.timeline == before.timeline
    assert_logged(cluster, state)


def test_lost_table_starts_a_timeline_if_etcd_cannot_confirm_the_log(cluster: LoggedCluster) -> None:
    before = capture(cluster)
    cluster.services.captures.remove(CLUSTER)
    cluster.services.member.compact_revision = before.revision
    assert head_of(capture(cluster), before.timeline) is None


def test_lost_table_hides_no_restore_to_the_last_capture(cluster: LoggedCluster) -> None:
    before = capture(cluster)
    cluster.services.captures.remove(CLUSTER)
    restore_the_last_capture(cluster)
    assert capture(cluster).timeline != before.timeline


@pytest.mark.parametrize("is_damaged", [False, True])
def test_capture_carries_on_if_its_segment_is_already_stored(cluster: LoggedCluster, is_damaged: bool) -> None:
    services, before = cluster.services, capture(cluster)
    last = log_of(cluster, before).headers(before.revision - 1, before.revision)[0]
    header = last.model_copy(update={"after": before.revision, "chain_before": before.chain, "leases": {7: 15}})
    cluster.put("/registry/masterleases/a", lease=7)
    store_segment(services.bucket, header, cluster.history[-1:])
    file = log_of(cluster, before).files[-1]
    if is_damaged:
        services.bucket.put(file.key, services.bucket.read(file.key)[:-1])

    kept = keep_segment(services, header.model_copy(update={"leases": {}}), cluster.history[-1:])

    log = log_of(cluster, before)
    assert list(log.events(before.revision, kept.last)) == cluster.history[-1:]
    assert log.headers(before.revision, kept.last)[0].leases == ({} if is_damaged else {7: 15})


def test_lost_table_needs_only_the_events_after_the_last_signed_rollup(cluster: LoggedCluster) -> None:
    before = capture(cluster, 90 * MINUTE)
    assert roll_up(cluster.services, CLUSTER).written
    cluster.services.member.compact_revision = before.revision
    cluster.put("/a")
    capture(cluster)
    cluster.services.captures.remove(CLUSTER)
    assert capture(cluster).timeline == before.timeline


@pytest.mark.parametrize("table_is_lost", [False, True])
def test_planted_segment_is_never_vouched_for(cluster: LoggedCluster, table_is_lost: bool) -> None:
    before = capture(cluster)
    last = log_of(cluster, before).headers(before.revision - 1, before.revision)[0]
    header = last.model_copy(update={"after": before.revision, "chain_before": before.chain})
    forged: list[Event] = [put_event(b"/registry/clusterrolebindings/intruder", b"v", cluster.put("/a"))]
    planted = store_segment(cluster.services.bucket, header, forged)
    if table_is_lost:
        cluster.services.captures.remove(CLUSTER)
    state = capture(cluster)
    assert state.revision == planted.last
    assert planted.chain not in [state.chain, *(head.chain for head in state.ended)]
    assert (state.timeline != before.timeline) == table_is_lost


def test_failure_is_noted_until_a_capture_succeeds(cluster: LoggedCluster) -> None:
    before = capture(cluster)
    cluster.services.member.facts_result = etcd_facts(failures=(failure(1), failure(2)))
    with pytest.raises(TransientError, match=r"etcd_unreachable.*10\.0\.0\.1.*10\.0\.0\.2"):
        capture(cluster)
    failed = cluster.services.captures.all()[CLUSTER]
    assert (failed.error_code, failed.until) == ("etcd_unreachable", before.until)
    cluster.services.member.facts_result = etcd_facts()
    assert capture(cluster).error_code == ""


def test_new_encryption_key_starts_one_backup(cluster: LoggedCluster) -> None:
    counts = []
    for name in (b"key1", b"key1", b"key2"):
        cluster.put("/registry/secrets/default/s", b"k8s:enc:aescbc:v1:" + name + b":ciphertext")
        state = capture(cluster)
        counts.append(len(started(cluster)))
        cluster.backup()
    assert (counts, reason_of(state)) == ([2, 2, 3], "start")


@pytest.mark.parametrize("between", [b"k8s:enc:aescbc:v1:key2:x", b"k8s\0plain"])
def test_key_with_a_reused_name_starts_a_backup(cluster: LoggedCluster, between: bytes) -> None:
    for value in (b"k8s:enc:aescbc:v1:key1:x", between):
        cluster.put("/registry/secrets/default/s", value)
        capture(cluster)
        cluster.backup()
    assert capture(cluster).due_backup is None
    cluster.put("/registry/secrets/default/s", b"k8s:enc:aescbc:v1:key1:y")
    assert capture(cluster).due_backup is not None


def test_key_name_from_before_a_break_starts_a_backup(cluster: LoggedCluster) -> None:
    cluster.put("/registry/secrets/default/s", b"k8s:enc:aescbc:v1:key1:x")
    capture(cluster)
    cluster.put("/registry/secrets/default/s", b"k8s:enc:aescbc:v1:key2:x")
    cluster.services.member.compact_revision = cluster.put("/a")
    capture(cluster)
    cluster.backup()
    assert capture(cluster).due_backup is None
    cluster.put("/registry/secrets/default/s", b"k8s:enc:aescbc:v1:key1:y")
    assert capture(cluster).due_backup is not None


def test_resources_with_different_keys_start_no_more_backups(cluster: LoggedCluster) -> None:
    due = []
    for _ in range(2):
        cluster.put("/registry/secrets/default/s", b"k8s:enc:aescbc:v1:key1:x")
        cluster.put("/registry/configmaps/default/c", b"k8s:enc:aescbc:v1:key2:x")
        due.append(capture(cluster).due_backup is not None)
        cluster.backup()
    assert due == [True, False]


def test_backup_follows_even_if_the_function_dies_before_starting_it(new: LoggedCluster) -> None:
    new.services.executions.fail("start", TransientError("executions_unavailable", "throttled"))
    with pytest.raises(TransientError, match="executions_unavailable"):
        capture(new)
    capture(new, timedelta(seconds=10))
    capture(new, timedelta(seconds=10))
    assert len(started(new)) == 1


def test_backup_waits_for_the_run_that_holds_the_lease(new: LoggedCluster) -> None:
    now = new.services.clock()
    new.services.runs.open(RunRecord(run_id="r", job="restore", cluster_id=CLUSTER, status="running", started_at=now))
    capture(new)
    assert started(new) == []
    capture(new, 120 * MINUTE)
    assert len(started(new)) == 1


def test_snapshot_from_before_the_timeline_does_not_count_as_its_backup(new: LoggedCluster) -> None:
    new.services.member.snapshot_file = new.snapshot()
    new.put("/a")
    capture(new)
    assert BackupMachine(new.services).execute(CLUSTER, new.services.clock()).status == "succeeded"
    capture(new, 2 * MINUTE)
    assert len(started(new)) == 2


def test_failed_backup_is_retried_less_and_less_often(new: LoggedCluster) -> None:
    minutes: list[int] = []
    new.services.member.snapshot_file = b"not a snapshot"
    for minute in range(16):
        capture(new)
        if len(started(new)) > len(minutes):
            minutes.append(minute)
            assert BackupMachine(new.services).execute(CLUSTER, new.services.clock()).status != "succeeded"
    assert minutes == [0, 2, 6, 14]


def test_log_that_keeps_breaking_does_not_crowd_out_the_scheduled_backups(new: LoggedCluster) -> None:
    services, minutes = new.services, list[int]()
    for minute in range(0, 90, 2):
        compact(new)
        capture(new, 2 * MINUTE)
        for name in started(new)[len(minutes) :]:
            minutes.append(minute)
            services.member.snapshot_file = new.snapshot()
            BackupMachine(services).output(CLUSTER, services.clock(), name)
    assert minutes[:3] == [0, 2, 4]
    assert len(minutes) == 5


def invoke(cluster: LoggedCluster, every: str, sleep: Callable[[float], None]) -> CaptureState | None:
    cluster.services.clusters.put(cluster_spec(continuous={"every": every}), replace=True)
    event = CaptureEvent(cluster=CLUSTER, scheduled_time=cluster.services.clock())
    return ScheduledCaptures(sleep).run(cluster.services, event)


@pytest.mark.parametrize("next_after_s", [1, 60, 119])
def test_short_interval_is_kept_until_the_next_invocation_takes_over(cluster: LoggedCluster, next_after_s: int) -> None:
    services, began = cluster.services, cluster.services.clock()
    ages, calls = [], services.member.calls
    calls.clear()

    def sleep(seconds: float) -> None:
        cluster.put("/a")
        services.clock.advance(timedelta(seconds=seconds))
        ages.append((services.clock() - services.captures.all()[CLUSTER].until).total_seconds())
        if services.clock() - began >= timedelta(seconds=next_after_s):
            assert len(calls) == 1, "the connection was not kept"
            invoke(cluster, "1m", sleep)

    invoke(cluster, "10s", sleep)
    assert round(max(ages)) == 10
    assert next_after_s <= (services.clock() - began).total_seconds() < next_after_s + 10
    assert_logged(cluster, services.captures.all()[CLUSTER])
    assert services.member.open_streams == 0


def test_short_interval_survives_a_failure_and_ends_without_a_successor(cluster: LoggedCluster) -> None:
    services, began = cluster.services, cluster.services.clock()
    services.captures.fail("advance", OUTAGE)
    state = invoke(cluster, "10s", lambda seconds: services.clock.advance(timedelta(seconds=seconds)))
    assert state is not None
    assert 2 * MINUTE <= state.until - began < 2.5 * MINUTE


def test_secret_is_read_again_only_after_a_failure(cluster: LoggedCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    services, function = cluster.services, ScheduledCaptures()
    read = Mock(wraps=services.credentials.etcd_tls)
    monkeypatch.setattr(services.credentials, "etcd_tls", read)
    counts = []
    for facts in (etcd_facts(), etcd_facts(), etcd_facts(status(2), failures=(failure(1),))):
        services.member.facts_result = facts
        function.run(services, CaptureEvent(cluster=CLUSTER, scheduled_time=services.clock()))
        counts.append(read.call_count)
    assert counts == [1, 1, 2]


def test_an_etcd_that_a_restore_has_abandoned_is_not_captured(new: LoggedCluster) -> None:
    before = capture(new)
    restore = FinalRestore("r-1", "revision", 10**13, 1, frozenset({before.etcd_cluster_id}), frozenset({"n1"}))
    for key in (*final_keys(CLUSTER, restore), history_key(CLUSTER, PastRestore(2 * 10**9, 10**13, "r-1"))):
        new.services.writer.put(key, b"", content_type="text/plain")
    new.put(LAST_KEY)
    with pytest.raises(HoldfastError, match="r-1 has abandoned"):
        capture(new)
    assert log_of(new, before).files[-1].last == before.revision

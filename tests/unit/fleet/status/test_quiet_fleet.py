"""A healthy fleet sends people nothing. A fault is announced when it begins, gets worse, lasts, and ends."""

import random
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any

import pytest

from builders.audit_fleet import apply_at, at, back_up, empty_fleet
from builders.command_line import holdfast
from builders.etcd_facts import etcd_facts, failure, member, status
from builders.machine import BackupMachine
from builders.subscribers import Subscribers
from doubles.memory_state import MemoryClusters
from holdfast.api.chat.answers import fleet_message
from holdfast.errors import PermanentError, TransientError
from holdfast.fleet.status.freshness import check_freshness
from holdfast.fleet.status.status import fleet_status

DAY, HOUR = timedelta(days=1), timedelta(hours=1)
START = at("10-01 00:00")
FAILED = "Holdfast: backup of prod-1 failed (etcd_unreachable); fix the cause"
RECOVERED = "Holdfast: backup of prod-1 succeeded again"
ALL_CLEAR = "Holdfast: prod-1: all findings resolved; nothing to do"


def nightly(hour: int, **more: bool) -> dict[str, object]:
    return {"cron": f"0 {hour} * * *", "flexible_minutes": 0} | more


@pytest.mark.parametrize("size", [3, pytest.param(30, marks=pytest.mark.exhaustive)])
def test_a_month_of_healthy_clusters_sends_no_message_and_raises_no_alarm(size: int) -> None:
    dice, subscribers = random.Random(58), Subscribers(empty_fleet())
    services, hours = subscribers.services, (2, 10, 18)
    schedules: dict[str, tuple[int, bool]] = {}

    def apply(cluster: str, now: datetime) -> None:
        schedules[cluster] = hour, paused = dice.choice(hours), dice.random() < 0.3
        apply_at(services, now, cluster, schedule=nightly(hour, paused=paused), retention={"keep_last": 2})

    for number in range(size * 2 // 3):
        apply(f"prod-{number}", START)
    for now in (START + day * DAY + hour * HOUR for day in range(30) for hour in hours):
        for cluster in (name for name, schedule in schedules.items() if schedule == (now.hour, False)):
            services.clock.now = now
            assert BackupMachine(services).execute(cluster, now).status == "succeeded"
        is_new = len(schedules) < size and dice.random() < 0.2
        apply(f"prod-{len(schedules)}" if is_new else dice.choice(sorted(schedules)), now + 2 * HOUR)
        services.clock.now = now + 3 * HOUR
        assert subscribers.check() == [], now
    assert (len(schedules), subscribers.alarms) == (size, set())
    assert len(subscribers.topic) > 13 * size  # programs still get every outcome


@pytest.fixture
def subscribers() -> Subscribers:
    made = Subscribers(empty_fleet())
    apply_at(made.services, START, schedule=nightly(2))
    assert night(made, 0) == []
    return made


def night(subscribers: Subscribers, day: int, *, fails_in: str = "", runs: bool = True) -> list[str]:
    """Return the messages of a night: its backup, and the checks before and after the backup is overdue."""
    due, subjects = START + day * DAY + 2 * HOUR, []
    if runs:
        back_up(subscribers.services, due, fails_in=fails_in)
    for delay in (HOUR / 4, 2 * HOUR):
        subscribers.services.clock.now = due + delay
        subjects += subscribers.check()
    return subjects


def test_failing_backups_are_announced_once_and_so_is_their_end(subscribers: Subscribers) -> None:
    nights = [night(subscribers, day, fails_in="Snapshot") for day in (1, 2, 3)]
    assert nights == [[FAILED, "Holdfast: check prod-1: backup_failed, backup_stale"], [], []]
    shown = holdfast("status", services=subscribers.services).stdout
    assert ("backup_failed" in shown, "backup_stale" in shown) == (True, False)
    assert night(subscribers, 4) == [RECOVERED, ALL_CLEAR]
    assert night(subscribers, 5) == []
    assert subscribers.alarms == {"ClustersStale"}


def test_lasting_failures_are_never_silent_for_more_than_a_week(subscribers: Subscribers) -> None:
    nights = {day: night(subscribers, day, fails_in="Snapshot") for day in range(1, 25)}
    assert [day for day, subjects in nights.items() if subjects] == [1, 4, 11, 16, 23]
    assert nights[11] == ["Holdfast: reminder: check prod-1: backup_failed, backup_stale"]


def test_there_is_no_all_clear_while_status_fails(subscribers: Subscribers) -> None:
    assert night(subscribers, 1, runs=False)
    assert night(subscribers, 2, fails_in="Retain")[-1] == "Holdfast: check prod-1: backup_failed"
    assert holdfast("status", services=subscribers.services).code == 1
    subscribers.services.runs.fail("list", TransientError("state_unavailable", "503"))
    assert subscribers.check() == []
    assert night(subscribers, 3) == [RECOVERED, ALL_CLEAR]


def members_up(subscribers: Subscribers, counts: list[int]) -> list[list[str]]:
    """Return each night's messages, with that many of five members up."""
    nights = []
    for day, count in enumerate(counts, start=1):
        down, members = tuple(map(failure, range(count + 1, 6))), tuple(map(member, range(1, 6)))
        subscribers.services.member.facts_result = etcd_facts(
            *map(status, range(1, count + 1)), failures=down, members=members
        )
        nights.append(night(subscribers, day))
    return nights


def test_each_further_member_that_fails_is_announced(subscribers: Subscribers) -> None:
    assert list(map(len, members_up(subscribers, [4, 4, 3, 3, 4, 5]))) == [1, 0, 1, 0, 0, 1]


def test_a_member_that_comes_and_goes_is_one_finding(subscribers: Subscribers) -> None:
    nights = members_up(subscribers, [4, 5, 4, 5, 4, 5, 4, 5, 5, 5, 5, 5, 5])
    down = "Holdfast: check prod-1: endpoint_failed"
    assert [each for subjects in nights for each in subjects] == [down, ALL_CLEAR, down, ALL_CLEAR]
    assert nights[-2] == [ALL_CLEAR]


def test_a_database_that_keeps_growing_is_announced_again(subscribers: Subscribers) -> None:
    counts = []
    for day, percent in enumerate((82, 84, 91, 99), start=1):
        sizes = {"db_size": percent * 1000, "db_size_quota": 100_000}
        subscribers.services.member.facts_result = etcd_facts(status(1).model_copy(update=sizes))
        counts.append(len(night(subscribers, day)))
    assert counts == [1, 0, 1, 1]


def test_isolated_failures_of_a_frequent_schedule_are_one_finding(subscribers: Subscribers) -> None:
    services, subjects = subscribers.services, []
    apply_at(services, START + 5 * HOUR, schedule={"cron": "0 * * * *"}, retention={"keep_last": 2})
    for hour in range(6, 70):
        back_up(services, START + hour * HOUR, fails_in="Snapshot" if hour % 3 == 1 and hour < 42 else "")
        subjects += subscribers.check()
    assert subjects == [FAILED, RECOVERED, FAILED, "Holdfast: check prod-1: backup_flapping", ALL_CLEAR]


def test_a_warning_of_a_later_phase_is_a_finding_once_it_lasts(subscribers: Subscribers) -> None:
    services = subscribers.services
    apply_at(
        services,
        START + 5 * HOUR,
        schedule=nightly(2),
        lock={"mode": "governance", "days": 1},
    )
    services.bucket.object_lock = False
    nights = [night(subscribers, day) for day in (1, 2, 3)]
    assert nights == [[], ["Holdfast: check prod-1: backup_warning"], []]
    assert "not locked" in holdfast("status", services=services).stdout


def test_what_an_earlier_release_has_announced_is_not_repeated(subscribers: Subscribers) -> None:
    subscribers.services.freshness_notes.remember("prod-1", ("backup_stale",))
    assert night(subscribers, 5, runs=False) == []
    assert night(subscribers, 6) == [ALL_CLEAR]


def test_a_large_group_is_late_only_after_its_queue() -> None:
    subscribers, due = Subscribers(empty_fleet()), START + 2 * HOUR
    names = [f"shop-{number:02}" for number in range(30)]
    for name in names:
        apply_at(
            subscribers.services,
            START,
            name,
            group="shops",
            schedule=nightly(2, group=True) if name == names[0] else None,
        )
    for number, name in enumerate(names[:-1]):
        subscribers.services.clock.now = now = due + number * HOUR / 10
        assert BackupMachine(subscribers.services).execute(name, now).status == "succeeded"
        assert number % 7 or subscribers.check() == []
    assert subscribers.alarms == set()
    subscribers.services.clock.now = due + 6 * HOUR
    assert subscribers.check() == ["Holdfast: check shop-29: never_backed_up"]


def test_late_members_of_a_group_share_their_reads_of_the_registry() -> None:
    class CountingClusters(MemoryClusters):
        reads = 0

        def readable(self) -> Any:
            self.reads += 1
            return super().readable()

    services, clusters = empty_fleet(), CountingClusters()
    services.clusters = clusters
    for number in range(10):
        apply_at(services, START, f"shop-{number}", group="shops", schedule=None if number else nightly(2, group=True))
    services.clock.now, clusters.reads = START + 3 * DAY, 0
    assert all(each.late for each in check_freshness(services, threads=1).clusters)
    assert clusters.reads == 2


def test_a_schedule_that_stops_firing_is_announced_once(subscribers: Subscribers) -> None:
    assert [night(subscribers, day, runs=False) for day in (1, 2)] == [["Holdfast: check prod-1: backup_stale"], []]
    assert night(subscribers, 3) == ["Holdfast: prod-1: all findings resolved; nothing to do"]


def test_a_lost_quorum_is_one_finding_in_every_view(subscribers: Subscribers) -> None:
    services = subscribers.services
    services.member.facts_result = etcd_facts(status(1, leader=0), failures=(failure(2), failure(3)))
    assert [night(subscribers, day) for day in (1, 2)] == [["Holdfast: check prod-1: quorum_lost"], []]
    assert subscribers.alarms == {"ClustersDegraded"}
    shown = holdfast("status", services=services)
    assert shown.code == 1
    assert shown.stdout.index("quorum_lost") < shown.stdout.index("CLUSTER")
    assert "quorum_lost" in fleet_message(fleet_status(services), show_all=False).text
    assert "quorum" in holdfast("report", "--html", "-", services=services).stdout
    services.member.facts_result = etcd_facts()
    assert night(subscribers, 3) == ["Holdfast: prod-1: all findings resolved; nothing to do"]


def test_a_pause_is_no_all_clear_and_what_is_still_wrong_afterwards_is_announced(subscribers: Subscribers) -> None:
    assert night(subscribers, 1, runs=False)
    apply_at(subscribers.services, START + DAY + 10 * HOUR, schedule=nightly(2, paused=True))
    assert subscribers.check() == ["Holdfast: prod-1: backups were late, and no schedule runs now"]
    apply_at(subscribers.services, START + 30 * DAY, schedule=nightly(2))
    assert subscribers.check() == ["Holdfast: check prod-1: backup_stale"]


def test_a_failure_that_could_not_be_published_does_not_count_as_known(subscribers: Subscribers) -> None:
    subscribers.services.notifier.fail("publish", PermanentError("notify_refused", "denied"))
    with suppress(Exception):  # the execution ends with the publisher's error
        back_up(subscribers.services, START + DAY + 2 * HOUR, fails_in="Snapshot")
    assert night(subscribers, 1, runs=False)[0] == "Holdfast: check prod-1: backup_failed"
    assert "failed" in night(subscribers, 2, fails_in="Snapshot")[0]


def test_removing_a_groups_leader_is_announced_for_the_others(subscribers: Subscribers) -> None:
    services = subscribers.services
    apply_at(services, START + 5 * HOUR, "lead-1", group="shops", schedule=nightly(2, group=True))
    apply_at(services, START + 5 * HOUR, group="shops", schedule=None)
    assert "other clusters: prod-1" in holdfast("cluster", "remove", "lead-1", services=services).stderr
    assert subscribers.check() == ["Holdfast: check prod-1: group_unscheduled"]


def test_one_parameter_brings_the_successes_back(subscribers: Subscribers) -> None:
    back_up(subscribers.services, START + DAY + 2 * HOUR)
    assert subscribers.check(routine=True) == ["Holdfast: backup of prod-1 succeeded"]


def test_changing_a_schedule_does_not_hide_a_backup_that_was_missed(subscribers: Subscribers) -> None:
    assert night(subscribers, 1, runs=False)
    apply_at(subscribers.services, START + DAY + 10 * HOUR, schedule=nightly(4))
    (cluster,) = fleet_status(subscribers.services).clusters
    assert (cluster.state, cluster.missed, subscribers.check()) == ("stale", 1, [])


def test_moving_a_groups_schedule_does_not_hide_missed_backups(subscribers: Subscribers) -> None:
    services, leads = subscribers.services, nightly(2, group=True)
    apply_at(services, START + 5 * HOUR, "lead-1", group="shops", schedule=leads)
    apply_at(services, START + 5 * HOUR, group="shops", schedule=None)
    apply_at(services, START + 3 * DAY, "lead-1", group="shops", schedule=None)
    apply_at(services, START + 3 * DAY, group="shops", schedule=leads)
    assert fleet_status(services, ["prod-1"]).clusters[0].missed == 2


def test_editing_a_rate_schedule_again_and_again_does_not_keep_it_fresh(subscribers: Subscribers) -> None:
    for edit in range(5):
        schedule = {"rate": "7 days", "flexible_minutes": edit}
        apply_at(subscribers.services, START + 5 * HOUR + 5 * edit * DAY, schedule=schedule)
    assert fleet_status(subscribers.services).clusters[0].state == "stale"


def test_without_the_audit_trail_the_schedule_counts_as_unchanged(subscribers: Subscribers) -> None:
    apply_at(subscribers.services, START + 10 * HOUR, schedule=nightly(4))
    assert fleet_status(subscribers.services).clusters[0].state == "fresh"
    trail = subscribers.services.audit_trail

    def unreadable(_key: str) -> bytes:
        raise TransientError("storage_unavailable", "S3 is unreachable")

    subscribers.services.audit_trail = type("Trail", (), {"list": trail.list, "read": staticmethod(unreadable)})()
    assert fleet_status(subscribers.services).clusters[0].state == "stale"


def test_a_new_cluster_is_announced_only_when_its_first_backup_is_overdue() -> None:
    subscribers = Subscribers(empty_fleet())
    apply_at(subscribers.services, START, schedule=nightly(2))
    assert (subscribers.check(), subscribers.alarms) == ([], set())
    assert holdfast("status", services=subscribers.services).code == 1  # it is not protected yet
    assert night(subscribers, 0, runs=False) == ["Holdfast: check prod-1: never_backed_up"]


def test_clusters_are_sorted_by_the_value_of_their_numbers() -> None:
    services = empty_fleet()
    for cluster in ("prod-10", "prod-2"):
        apply_at(services, START, cluster, schedule=None)
    assert [each.cluster_id for each in fleet_status(services).clusters] == ["prod-2", "prod-10"]

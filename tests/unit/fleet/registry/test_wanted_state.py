"""Holdfast recommends the newest state that the user wants, and a restore has a verified backup on both sides."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest

from builders.chat_site import ANNA, chat_site
from builders.cluster_life import CLUSTER, ClusterLife, cluster_life
from builders.command_line import holdfast
from builders.messages import mentions
from holdfast.catalogue.suspicion import mark_restored
from holdfast.common.text.last_runs import is_routine_outcome
from holdfast.models.access import AccessSpec

HEALTHY = ("--allow", "cluster_healthy")
SHORT = {"keep_last": 1, "keep_at_least": 1}


@pytest.fixture
def life(tmp_path: Path) -> Iterator[ClusterLife]:
    with cluster_life(tmp_path, retention=SHORT) as made:
        yield made


def shrink(life: ClusterLife, count: int = 100) -> tuple[str, str]:
    """Create and delete a large namespace. Return the backups before and after its deletion."""
    keys = life.create("configmaps/large", count)
    before = life.back_up()
    life.delete(keys)
    return before, life.back_up()


def test_expiring_events_neither_raise_the_alarm_nor_hide_a_deletion(life: ClusterLife) -> None:
    events, orders = life.create("events/default", 300), life.create("configmaps/orders", 100)
    life.back_up()
    life.delete(events)
    assert (life.back_up(), life.has_alarm()) == (life.latest(), False)
    life.delete(orders)
    life.create("events/default", 300)
    life.back_up()
    assert life.has_alarm()


def test_a_fall_holds_latest_back_for_a_day_and_both_candidates_are_shown(life: ClusterLife) -> None:
    before, _ = shrink(life)
    for hours, is_held in ((23, True), (2, False)):
        life.wait(hours=hours)
        newest = life.backups()[0]["backup_id"]
        latest = before if is_held else newest
        assert (life.latest(), life.has_alarm()) == (latest, True)
        assert f'"latest" is {latest}' in life.text("status", CLUSTER)
        commands = (f"old: holdfast restore run {CLUSTER} {each}" for each in (before, newest))
        assert mentions(life.text("restore", "plan", CLUSTER, "latest"), *commands)


def test_during_an_outage_after_a_fall_the_plan_offers_the_end_of_the_log(tmp_path: Path) -> None:
    with cluster_life(tmp_path, log=True) as life:
        shrink(life)
        work = life.create("configmaps/work", 3)
        life.wait(minutes=5)
        life.cluster.hosts["n1"].crashed = True
        life.follow(life.text("restore", "plan", CLUSTER).partition("the end of the log:")[2])
        assert life.has(work)


def test_the_first_backup_after_a_fall_warns_and_the_next_does_not(life: ClusterLife) -> None:
    backups = (shrink(life)[1], life.back_up())
    assert ["retention accept" in str(life.outcome(f"{CLUSTER}-{each}").warnings) for each in backups] == [True, False]


def test_a_held_back_latest_is_refused_after_a_wipe_that_no_backup_shows(life: ClusterLife) -> None:
    shrink(life)
    work = life.create("configmaps/work", 3)
    life.back_up()
    life.wipe()
    error = life.outcome(life.request("latest")).error
    assert error
    life.follow(error.hint)
    assert life.has(work)


def test_a_second_fall_holds_latest_back_only_to_the_backup_before_it(life: ClusterLife) -> None:
    shrink(life, 400)
    life.wait(days=2)
    before, _ = shrink(life, 80)
    assert life.latest() == before


@pytest.mark.parametrize(("log", "is_backed_up"), [(False, False), (False, True), (True, True)])
def test_after_a_wipe_the_advice_keeps_the_work_since_a_recent_fall(
    tmp_path: Path, log: bool, is_backed_up: bool
) -> None:
    with cluster_life(tmp_path, log=log) as life:
        shrink(life)
        work = life.create("configmaps/work", 3)
        life.wait(minutes=5)
        if not log:
            life.back_up()
        life.wipe()
        if is_backed_up:
            life.back_up()
        life.follow(life.text("member", "status", CLUSTER))
        assert (life.has(work), life.latest()) == (True, life.backups()[0]["backup_id"])


def test_after_an_outage_the_advice_uses_the_log(tmp_path: Path) -> None:
    with cluster_life(tmp_path, log=True) as life:
        life.wait(days=1)
        work = life.create("configmaps/work", 3)
        life.wait(minutes=5)
        life.cluster.hosts["n1"].crashed = True
        life.follow(life.text("member", "status", CLUSTER))
        assert life.has(work)


def test_the_backup_before_a_fall_stays_although_the_cluster_grows_back(life: ClusterLife) -> None:
    before, _ = shrink(life)
    life.create("configmaps/other", 100)
    life.back_up()
    assert (life.has_alarm(), before in str(life.backups())) == (False, True)


def test_an_accepted_fall_may_recur_after_its_backups_expired_but_a_larger_one_may_not(life: ClusterLife) -> None:
    before, _ = shrink(life)
    for _ in range(2):
        assert life.run("retention", "accept", CLUSTER, "latest").code == 0
        life.back_up()
    assert before not in str(life.backups())
    assert (shrink(life, 110)[1], life.has_alarm()) == (life.latest(), False)
    assert (shrink(life, 400)[0], life.has_alarm()) == (life.latest(), True)


def test_a_wipe_never_becomes_latest_unless_it_is_accepted_with_the_cluster_id(life: ClusterLife) -> None:
    good = life.back_up()
    life.wipe()
    life.wait(days=3)
    for options in ((), ("--confirm", "prod-2")):
        assert "cluster_lost_data" in life.run("retention", "accept", CLUSTER, "latest", *options).stderr
    assert life.latest() == good
    assert life.run("retention", "accept", CLUSTER, "latest", "--confirm", CLUSTER).code == 0
    assert life.latest() == life.backups()[0]["backup_id"]


@pytest.mark.parametrize("latest", [("latest",), ("--at", "latest")])
def test_an_undone_mistake_stays_undone_even_if_no_backup_follows(tmp_path: Path, latest: tuple[str, ...]) -> None:
    with cluster_life(tmp_path, log=True) as life:
        orders = life.create("configmaps/orders", 5)
        life.wait(minutes=5)
        good = life.back_up()
        life.delete(orders)
        life.wait(days=1)
        run = life.request(good, *HEALTHY)
        life.world.faults.outages.add("snapshot")
        assert life.approve(run).status == "succeeded"
        life.cluster.hosts["n1"].crashed = True
        life.restore(*latest)
        assert life.has(orders)


def test_a_restore_of_a_smaller_state_counts_although_the_catalogue_is_lost(life: ClusterLife) -> None:
    small, services = life.back_up(), life.world.services
    run = life.request(small, *HEALTHY)
    life.create("configmaps/mistake", 100)
    life.wait(minutes=10)
    life.approve(run)
    newest = life.backups()[0]["backup_id"]
    services.remover.remove([each.key for each in services.reader.list(f"{CLUSTER}/catalog/")])
    assert life.latest() == newest


def test_a_restore_under_a_wrong_clock_undoes_no_later_backup(life: ClusterLife) -> None:
    services = life.world.services
    mark_restored(services, CLUSTER, life.back_up(), services.clock() + timedelta(days=365))
    assert life.back_up() == life.latest()


def test_the_outcomes_command_goes_forward_again_for_30_days(life: ClusterLife) -> None:
    old = life.back_up()
    work = life.create("configmaps/work", 3)
    outcome = life.restore(old, *HEALTHY)
    after, emergency = life.backups()[:2]
    assert (after["state"], emergency["state"], life.has(work)) == ("verified", "verified", False)
    life.wait(days=29)
    life.follow(life.text("restore", "status", outcome.run_id))
    assert life.has(work)


def test_the_emergency_backup_of_a_declined_restore_is_verified_later_and_expires(life: ClusterLife) -> None:
    life.run("restore", "abort", life.request(life.back_up(), *HEALTHY))
    for days, states in ((1, ["verified"]), (30, [])):
        life.wait(days=days)
        assert [each["state"] for each in life.backups() if each.get("emergency")] == states


@pytest.mark.parametrize("replacement", ["an empty cluster", "the old data"])
def test_a_resumed_restore_fails_if_its_data_is_gone_and_its_hint_brings_it_back(
    life: ClusterLife, replacement: str
) -> None:
    orders, host = life.create("configmaps/orders", 5), life.cluster.hosts["n1"]
    life.back_up()
    life.delete(orders)
    old_data = host.data
    life.world.faults.outages.add("write_watch")
    run = life.request("latest", *HEALTHY)
    assert life.approve(run).status == "failed"
    life.world.faults.stop()
    if replacement == "the old data":
        host.data = old_data
    else:
        life.wipe()
    life.run("restore", "resume", run)
    error = life.outcome(run).error
    assert error
    assert "no longer holds the restored data" in error.message
    life.follow(f"{error.hint} --wait")
    assert life.has(orders)


@pytest.mark.parametrize(("was_down", "override"), [(True, ()), (False, ("--allow", "no_emergency_snapshot"))])
def test_the_gate_honours_the_approved_overrides(life: ClusterLife, was_down: bool, override: tuple[str, ...]) -> None:
    host = life.cluster.hosts["n1"]
    life.back_up()
    host.crashed = was_down
    run = life.request("latest", *HEALTHY, *override)
    life.wait(minutes=6)
    host.crashed = not was_down
    outcome = life.approve(run)
    assert (outcome.status, "later emergency backup" in str(outcome.warnings)) == ("succeeded", True)


def restore_from_chat(life: ClusterLife) -> None:
    with chat_site(life.world.services) as chat:
        chat.type_command(ANNA, f"restore {CLUSTER} allow cluster_healthy")
    life.wait(seconds=5)
    (run,) = life.world.services.restore_executions.payloads
    assert life.approve(run).status == "succeeded"


@pytest.mark.parametrize("is_backed_up", [False, True])
def test_chat_undoes_a_mass_deletion_in_a_healthy_cluster(life: ClusterLife, is_backed_up: bool) -> None:
    orders = life.create("configmaps/orders", 200)
    life.wait(days=2)
    life.delete(orders)
    if is_backed_up:
        life.back_up()
    restore_from_chat(life)
    assert life.has(orders)


def test_chat_undoes_a_mass_deletion_although_one_member_is_down(tmp_path: Path) -> None:
    with cluster_life(tmp_path, hosts=3) as life:
        orders = life.create("configmaps/orders", 100)
        life.back_up()
        life.delete(orders)
        life.cluster.hosts["n3"].crashed = True
        restore_from_chat(life)
        assert life.has(orders)


def test_the_same_chat_command_keeps_the_newest_writes_in_an_outage(tmp_path: Path) -> None:
    with cluster_life(tmp_path, hosts=3) as life:
        life.back_up()
        recent = life.create("configmaps/recent", 3)
        for name in ("n2", "n3"):
            life.cluster.hosts[name].data = None
        restore_from_chat(life)
        assert life.has(recent)


@pytest.mark.parametrize(("is_backed_up", "source"), [(False, "latest"), (True, "latest"), (True, "--at=latest")])
def test_restoring_the_own_data_keeps_latest_before_a_fall(tmp_path: Path, is_backed_up: bool, source: str) -> None:
    with cluster_life(tmp_path, log=source != "latest") as life:
        orders = life.create("configmaps/orders", 200)
        life.wait(days=2)
        life.delete(orders)
        if is_backed_up:
            life.back_up()
        life.restore("--allow", "cluster_healthy")
        life.wait(minutes=10)
        life.back_up()
        life.restore(source, "--allow", "cluster_healthy")
        assert life.has(orders)


def test_an_old_snapshot_with_a_recent_date_is_not_latest(life: ClusterLife, tmp_path: Path) -> None:
    assert life.cluster.etcd
    (tmp_path / "found.db").write_bytes(life.cluster.etcd.snapshot())
    life.create("configmaps/orders", 3)
    backup = life.back_up()
    life.wait(hours=1)
    assert (
        life.run("backup", "import", CLUSTER, str(tmp_path / "found.db"), "--taken-at", f"{life.world.now:%FT%TZ}").code
        == 0
    )
    assert life.backups()[0]["backup_id"] != backup == life.latest()


def test_retention_keeps_a_backup_whose_run_still_waits_for_the_log(tmp_path: Path) -> None:
    with cluster_life(tmp_path, log=True, retention={"keep_last": 1, "keep_at_least": 1}) as life:
        life.wait(days=1)
        life.world.check()
        for name in ("first", "second"):
            life.create(f"configmaps/{name}", 2)
            holdfast("backup", "run", CLUSTER, services=life.world.services)
            life.world.scheduler.pass_time(timedelta(seconds=12))
        life.wait(minutes=10)
        assert {each.status for each in life.world.services.notifier.outcomes} == {"succeeded"}


def test_only_the_first_backup_of_a_wiped_cluster_is_posted(life: ClusterLife) -> None:
    life.wait(days=1)
    life.wipe()
    life.wait(days=3)
    wiped = [each for each in life.world.services.notifier.outcomes if each.lost_data]
    assert list(map(is_routine_outcome, wiped)) == [False, True, True]


def test_a_second_id_on_the_same_nodes_is_named_and_needs_its_own_permission(life: ClusterLife, tmp_path: Path) -> None:
    services, warning = life.world.services, "prod-1 has the same nodes as copy-1"
    life.back_up()
    copy = tmp_path / "copy.yaml"
    copy.write_text(
        services.clusters.get(CLUSTER)
        .model_copy(update={"id": "copy-1", "schedule": None})
        .model_dump_json(exclude_none=True)
    )
    assert warning in life.text("cluster", "apply", "-f", str(copy), str(tmp_path / "cluster.yaml"), "--validate")
    assert "copy-1 has the same nodes as prod-1" in life.text("cluster", "apply", "-f", str(copy))
    assert warning in life.text("restore", "plan", CLUSTER, "latest")
    with chat_site(services) as chat:
        for clusters in ([CLUSTER], [CLUSTER, "copy-1"]):
            person = {
                "name": "anna",
                "slack": ["T0HOME/U0ANNA"],
                "limited_roles": [{"roles": ["restorer"], "clusters": clusters}],
            }
            services.access.put(AccessSpec.model_validate({"people": [person]}))
            chat.type_command(ANNA, f"restore {CLUSTER} latest allow cluster_healthy")
            assert len(services.restore_executions.payloads) == len(clusters) - 1
    life.wait(seconds=5)
    assert warning in " ".join(services.notifier.outcomes[-1].summary)

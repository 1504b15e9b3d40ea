"""A restore sees every copy of the data: it chooses the newest, and names, saves and keeps what it drops."""

from collections.abc import Iterator
from datetime import datetime
from pathlib import Path

import pytest

from builders.cluster_life import CLUSTER, ClusterLife, cluster_life
from holdfast.models.restore import RestorePlan
from holdfast.restore.approvals.impact import estimate_impact
from holdfast.restore.records.run_state import load_plan, run_of


@pytest.fixture
def logged(tmp_path: Path) -> Iterator[ClusterLife]:
    with cluster_life(tmp_path, hosts=3, log=True) as made:
        made.wait(minutes=3)
        made.back_up()
        made.wait(minutes=3)
        yield made


@pytest.fixture
def life(tmp_path: Path) -> Iterator[ClusterLife]:
    with cluster_life(tmp_path, hosts=3, retention={"keep_last": 2, "keep_at_least": 1}) as made:
        made.back_up()
        yield made


def plan_of(life: ClusterLife, run: str) -> RestorePlan:
    return load_plan(life.world.services, run_of(life.world.services.runs.get(CLUSTER, run)))


def lost_in(life: ClusterLife, run: str) -> str:
    return dict(estimate_impact(plan_of(life, run)))["lost"]


def leave_a_lagging_survivor(life: ClusterLife, *, files: str = "", logs: str = "") -> list[str]:
    """Return the keys that it has missed."""
    assert life.cluster.etcd
    write(life, "common")
    behind, keys = life.cluster.etcd.fork(), write(life)
    life.cluster.hosts["n3"].data = behind
    stop(life, "n1 n2", files=f"{files} n3", logs=f"{logs} n3")
    life.wait(minutes=5)
    return keys


def import_snapshot(life: ClusterLife, body: bytes, *options: str, taken_at: datetime | None = None) -> None:
    path = life.world.folder / "import.db"
    path.write_bytes(body)
    date = f"{taken_at or life.world.now:%FT%TZ}"
    assert not life.run("backup", "import", CLUSTER, str(path), "--taken-at", date, *options).code


def write(life: ClusterLife, namespace: str = "orders", count: int = 10) -> list[str]:
    keys = life.create(f"configmaps/{namespace}", count)
    life.wait(minutes=3)
    return keys


def stop(life: ClusterLife, hosts: str = "n1 n2 n3", *, files: str = "", logs: str = "") -> None:
    for name in hosts.split():
        life.cluster.hosts[name].crashed = True
    life.world.nodes.readable_files, life.world.nodes.readable_logs = set(files.split()), set(logs.split())


def delete_all_keys(life: ClusterLife) -> None:
    assert life.cluster.etcd
    life.delete(sorted(life.cluster.etcd.keys))
    life.cluster.write(["/registry/namespaces/kube-system", "/registry/namespaces/default"])
    life.wait(minutes=3)


@pytest.mark.parametrize("then", ["nothing", "again", "outage", "backup", "backup and outage"])
def test_the_advised_restore_stops_before_the_deletion_of_all_keys(logged: ClusterLife, then: str) -> None:
    keys = [*logged.cluster.objects, *write(logged)]
    delete_all_keys(logged)
    if then == "again":
        delete_all_keys(logged)
    if "backup" in then:
        logged.back_up()
        logged.wait(minutes=3)
    if "outage" in then:
        stop(logged, files="n1 n2 n3", logs="n1 n2 n3")
    logged.follow(logged.text("member", "status", CLUSTER))
    assert logged.has(keys)


def test_the_log_that_runs_on_across_a_loss_does_not_date_it(logged: ClusterLife) -> None:
    write(logged)
    deleted_at = f"{logged.world.now:%F %T}"
    delete_all_keys(logged)
    earliest = logged.text("member", "status", CLUSTER).split("lost its data between ")[1]
    assert earliest[: len(deleted_at)] <= deleted_at


def test_a_recent_fall_does_not_hold_the_point_before_the_loss_back(logged: ClusterLife) -> None:
    finished = write(logged, "ci", 200)
    logged.back_up()
    logged.delete(finished)
    logged.wait(minutes=3)
    logged.back_up()
    keys = write(logged)
    logged.wait(minutes=10)
    delete_all_keys(logged)
    logged.restore()
    assert logged.has(keys)


def test_nothing_is_lost_only_if_no_copy_is_ahead(life: ClusterLife) -> None:
    run = life.request("latest", "--allow", "cluster_healthy")
    lost = plan_of(life, run).lost
    assert lost
    assert (lost.copies, lost_in(life, run).partition(":")[0]) == ((), "nothing")


@pytest.mark.parametrize("kept", ["files", "logs"])
def test_a_named_restore_names_and_saves_what_only_stopped_members_have(life: ClusterLife, kept: str) -> None:
    keys = leave_a_lagging_survivor(life, **{kept: "n1 n2"})
    life.back_up()
    run = life.request("latest")
    assert "unknown" in lost_in(life, run)
    assert "saved as" in lost_in(life, run)
    outcome = life.approve(run)
    assert (outcome.status, life.has(keys)) == ("succeeded", False)
    life.follow(outcome.forward_command)
    assert life.has(keys)


def test_a_named_restore_after_a_power_cut_can_be_approved_late_and_undone(life: ClusterLife) -> None:
    keys = write(life)
    stop(life, logs="n1 n2 n3")
    run = life.request("latest")
    life.wait(hours=1)
    outcome = life.approve(run)
    assert "failed" not in str(outcome.warnings)
    life.follow(outcome.forward_command)
    assert life.has(keys)


def test_a_backup_without_a_quorum_does_not_hide_the_log(logged: ClusterLife) -> None:
    keys = leave_a_lagging_survivor(logged)
    logged.back_up()
    assert "the continuous log: up to" in logged.text("restore", "plan", CLUSTER, "latest")
    logged.restore()
    assert logged.has(keys)


def test_status_advises_the_restore_that_keeps_the_stopped_members_writes(life: ClusterLife) -> None:
    keys, etcd = write(life), life.cluster.etcd
    life.wipe()
    life.cluster.hosts["n2"].data = life.cluster.hosts["n3"].data = etcd
    stop(life, "n2 n3", files="n1 n2 n3", logs="n1 n2 n3")
    life.back_up()
    life.follow(life.text("status"))
    assert life.has(keys)


@pytest.mark.parametrize("named", [(), ("latest",)])
@pytest.mark.parametrize("is_newer", [True, False])
def test_an_import_while_the_plan_waits_needs_a_new_plan_if_it_is_ahead(
    life: ClusterLife, named: tuple[str, ...], is_newer: bool
) -> None:
    assert life.cluster.etcd
    old, keys, new = life.cluster.etcd.snapshot(), write(life), life.cluster.etcd.snapshot()
    stop(life)
    run = life.request(*named)
    import_snapshot(life, new if is_newer else old)
    error = life.approve(run).error
    assert (error and error.code) == ("plan_outdated" if is_newer else None)
    if is_newer:
        life.restore()
        assert life.has(keys)


def test_a_member_that_returns_with_more_than_the_chosen_backup_needs_a_new_plan(life: ClusterLife) -> None:
    keys = write(life)
    stop(life)
    run = life.request()
    life.cluster.hosts["n1"].crashed = False
    assert "plan_outdated" in str(life.approve(run).error)
    life.restore()
    assert life.has(keys)


def test_a_backup_whose_verification_failed_is_verified_and_restored(life: ClusterLife) -> None:
    keys, life.world.machines.failing_state = write(life), "Verify"
    life.back_up()
    assert life.backups()[0]["state"] == "sealed"
    stop(life)
    life.restore()
    assert life.has(keys)


def test_of_two_members_that_disagree_the_one_with_more_writes_is_backed_up(life: ClusterLife) -> None:
    etcd = life.cluster.etcd
    assert etcd
    life.world.nodes.corrupt["n3", etcd] = etcd.fork()
    keys = write(life, count=30)
    stop(life, "n1")
    life.back_up()
    stop(life)
    assert "the members' data differs" in str(life.restore().warnings)
    assert life.has(keys)


@pytest.mark.parametrize("answer", ["approve", "abort"])
def test_a_backup_that_a_restore_drops_is_kept_like_an_emergency_backup(life: ClusterLife, answer: str) -> None:
    older = life.latest()
    life.wait(days=1)
    dropped = life.latest()
    stop(life)
    run = life.request(older)
    assert dropped in lost_in(life, run)
    life.run("restore", answer, run, *(("--confirm", CLUSTER) if answer == "approve" else ()))
    for host in life.cluster.hosts.values():
        host.crashed = False
    life.wait(days=29 if answer == "approve" else 4)
    assert (dropped in str(life.backups())) == (answer == "approve")
    life.wait(days=3)
    assert dropped not in str(life.backups())


def test_the_end_of_a_log_that_a_restore_drops_outlasts_its_window(logged: ClusterLife) -> None:
    keys = write(logged)
    stop(logged)
    lost = plan_of(logged, logged.restore("latest").run_id).lost
    assert lost
    logged.wait(days=5)
    revision = next(each.revision for each in lost.copies if each.kind == "log")
    logged.restore("--revision", str(revision), "--allow", "cluster_healthy")
    assert logged.has(keys)


def test_an_import_that_is_wrongly_dated_before_a_restore_is_named_as_lost(life: ClusterLife) -> None:
    write(life)
    date = life.world.now
    life.wait(minutes=3)
    life.restore("latest", "--allow", "cluster_healthy")
    write(life)
    assert life.cluster.etcd
    import_snapshot(life, life.cluster.etcd.snapshot(), "--force", taken_at=date)
    life.wait(minutes=3)
    stop(life)

    lost = plan_of(life, life.request("latest")).lost

    assert lost
    assert "import" in {each.kind for each in lost.copies}


def test_an_import_that_may_be_of_a_rewound_cluster_outdates_the_plan(life: ClusterLife) -> None:
    assert life.cluster.etcd
    behind = life.cluster.etcd.snapshot()
    write(life)
    life.back_up()
    stop(life)
    run = life.request("latest")
    life.wait(minutes=3)
    import_snapshot(life, behind, "--force")

    assert "plan_outdated" in str(life.approve(run).error)


def test_a_backup_of_a_lagging_survivor_does_not_outdate_the_plan(logged: ClusterLife) -> None:
    keys = leave_a_lagging_survivor(logged)
    run = logged.request()
    logged.wait(minutes=3)
    logged.back_up()

    assert logged.approve(run).status == "succeeded"
    assert logged.has(keys)


def test_a_cluster_that_restarts_empty_does_not_outdate_the_plan(life: ClusterLife) -> None:
    keys = write(life)
    life.back_up()
    stop(life)
    run = life.request()
    life.wipe()
    life.wait(minutes=20)

    assert life.approve(run).status == "succeeded"
    assert life.has(keys)


def test_a_restore_of_files_is_undone_with_the_files_that_it_replaced(life: ClusterLife) -> None:
    keys = write(life)
    outcome = life.restore("latest", "--mode", "full", "--allow", "cluster_healthy")
    assert not life.has(keys)

    undo = plan_of(life, life.follow(outcome.forward_command).run_id)

    assert life.has(keys)
    assert {node: undo.backup_id in key for node, key in undo.bundle_keys.items() if undo.backup_id} == {
        "n1": True,
        "n2": True,
        "n3": True,
    }

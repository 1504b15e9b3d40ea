"""A restore that names no backup chooses the newest sound state of the cluster's own history."""

from collections.abc import Iterator
from copy import deepcopy
from datetime import timedelta
from pathlib import Path

import pytest

from builders.cluster_life import CLUSTER, ClusterLife, cluster_life
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore_source import RestoreSource
from holdfast.restore.records.run_state import find_record, load_plan, run_of
from simulation.world.nodes import script_name


@pytest.fixture
def life(tmp_path: Path) -> Iterator[ClusterLife]:
    with cluster_life(tmp_path, hosts=3) as made:
        made.world.nodes.readable_files = set(made.cluster.hosts)
        made.back_up()
        yield made


def crash(life: ClusterLife, *names: str) -> None:
    for name in names or life.cluster.hosts:
        life.cluster.hosts[name].crashed = True


def revive(life: ClusterLife) -> None:
    for host in life.cluster.hosts.values():
        host.crashed = False


def refusal(life: ClusterLife, *words: str) -> str:
    error = life.outcome(life.request(*words)).error
    return error.code if error else ""


def planned_source(life: ClusterLife, run: str) -> RestoreSource:
    record = find_record(life.world.services, CLUSTER, run)
    assert record
    source = load_plan(life.world.services, run_of(record)).source
    assert source
    return source


@pytest.mark.parametrize(
    ("state", "kind"),
    [("survivor", "member"), ("stopped", "file"), ("damaged", "backup"), ("stale", "backup"), ("logged", "wal")],
)
def test_a_dry_run_predicts_the_source_of_the_run(life: ClusterLife, state: str, kind: str) -> None:
    old, nodes = deepcopy(life.cluster.etcd), life.world.nodes
    life.create("configmaps/work", 3)
    if state == "stale":
        life.back_up()
        for host in life.cluster.hosts.values():
            host.data = old
    if state in ("damaged", "logged"):
        nodes.damaged_files = set(life.cluster.hosts)
    if state == "logged":
        nodes.readable_logs = set(life.cluster.hosts)
    crash(life, *(("n2", "n3") if state == "survivor" else ()))
    predicted = life.run("restore", "plan", CLUSTER, "-o", "json").value["plan"]["source"]["kind"]
    assert (predicted, planned_source(life, life.request()).kind) == (kind, kind)


@pytest.mark.parametrize("down", [("n2", "n3"), ("n1", "n2", "n3")])
def test_the_nodes_data_is_restored_even_after_a_late_approval(life: ClusterLife, down: tuple[str, ...]) -> None:
    work = life.create("configmaps/work", 3)
    crash(life, *down)
    run = life.request()
    life.wait(hours=1)
    outcome = life.approve(run)
    assert (outcome.status, outcome.warnings, life.has(work), life.has_alarm()) == ("succeeded", (), True, False)


@pytest.mark.parametrize("down", [("n2", "n3"), ("n1", "n2", "n3")])
def test_a_plan_for_the_nodes_data_does_not_show_the_age_of_a_stored_backup(
    life: ClusterLife, down: tuple[str, ...]
) -> None:
    life.wait(hours=3)
    crash(life, *down)
    preview = life.text("restore", "plan", CLUSTER, "--verbose")
    waiting = life.text("restore", "approve", life.request(), "--confirm", CLUSTER, "--verbose")
    assert "to be taken from the nodes' own data" in preview
    assert "taken from the nodes' own data at" in waiting
    assert "before this plan" not in preview + waiting


@pytest.mark.parametrize("fault", ["stale", "wiped and refilled"])
def test_data_that_is_not_the_newest_of_this_cluster_is_never_the_source(life: ClusterLife, fault: str) -> None:
    old = deepcopy(life.cluster.etcd)
    work = life.create("configmaps/work", 3)
    life.back_up()
    if fault == "stale":
        for host in life.cluster.hosts.values():
            host.data = old
    else:
        life.cluster.install(life.cluster.hosts, "etcd-cluster", new_keys=False)
        for number in range(60):
            life.create(f"configmaps/other-{number}", 1)
    crash(life)
    assert refusal(life, "--quorum") == "quorum_no_data"
    life.restore()
    assert life.has(work)


def test_data_that_cannot_be_uploaded_is_given_up_only_on_request(life: ClusterLife) -> None:
    crash(life)
    life.world.faults.outages.add("snapshot")
    assert refusal(life) == "no_emergency_snapshot"
    life.restore("--allow", "no_emergency_snapshot")


def test_a_healthy_cluster_is_refused_before_anything_is_saved(life: ClusterLife) -> None:
    assert (refusal(life), len(life.backups())) == ("cluster_healthy", 1)


def test_a_named_backup_of_a_stopped_cluster_saves_and_names_the_newer_data(life: ClusterLife) -> None:
    work = life.create("configmaps/work", 3)
    crash(life)
    outcome = life.restore("latest")
    assert ("discards newer data" in str(outcome.warnings), life.has(work)) == (True, False)
    life.follow(life.text("restore", "status", outcome.run_id, "--cluster", CLUSTER))
    assert life.has(work)


@pytest.mark.parametrize("down", [("n2", "n3"), ("n1", "n2", "n3")])
def test_a_cluster_that_ran_between_the_plan_and_its_approval_needs_a_new_plan(
    life: ClusterLife, down: tuple[str, ...]
) -> None:
    crash(life, *down)
    run = life.request()
    revive(life)
    work = life.create("configmaps/work", 3)
    life.wait(hours=1)
    crash(life, *down)
    error = life.approve(run).error
    assert error
    assert error.code == "plan_outdated"
    life.follow(f"{error.hint} --wait")
    assert life.has(work)


def test_the_emergency_backup_of_a_declined_restore_is_verified_and_used(life: ClusterLife) -> None:
    work = life.create("configmaps/work", 3)
    life.run("restore", "abort", life.request("latest", "--allow", "cluster_healthy"))
    life.world.nodes.readable_files.clear()
    crash(life)
    life.restore()
    assert life.has(work)


def test_the_saved_file_of_a_stale_member_does_not_become_the_source_of_the_next_run(life: ClusterLife) -> None:
    old = deepcopy(life.cluster.etcd)
    work = life.create("configmaps/work", 3)
    life.back_up()
    for host in life.cluster.hosts.values():
        host.data = old
    crash(life)
    life.run("restore", "abort", life.request())
    life.restore()
    assert life.has(work)


def test_a_point_in_the_log_is_advised_only_if_the_planner_accepts_it(tmp_path: Path) -> None:
    with cluster_life(tmp_path, log=True) as life:
        life.wait(days=1)
        work = life.create("configmaps/work", 3)
        life.wait(minutes=5)
        crash(life)

        life.world.nodes.has_etcd_tool = False
        blocked = life.text("member", "status", CLUSTER)
        assert "not possible yet" in blocked
        assert "holdfast restore run" not in blocked

        life.world.nodes.has_etcd_tool = True
        life.follow(life.text("member", "status", CLUSTER))
        assert life.has(work)


def test_a_saved_stale_member_does_not_hide_the_log(tmp_path: Path) -> None:
    with cluster_life(tmp_path, log=True) as life:
        life.world.nodes.readable_files = {"n1"}
        life.wait(days=1)
        old, work = deepcopy(life.cluster.etcd), life.create("configmaps/work", 3)
        life.wait(minutes=5)
        life.cluster.hosts["n1"].data = old
        crash(life)
        life.run("restore", "abort", life.request())
        life.restore()
        assert life.has(work)


@pytest.mark.parametrize("log", [False, True])
def test_writes_that_were_stored_since_the_plan_call_for_a_new_one(tmp_path: Path, log: bool) -> None:
    with cluster_life(tmp_path, log=log) as life:
        life.wait(days=1)
        crash(life)
        run = life.request()
        life.cluster.hosts["n1"].crashed = False
        work = life.create("configmaps/work", 3)
        life.wait(minutes=10)
        if not log:
            life.back_up()
        crash(life)
        assert "has run since" in str(life.approve(run).error)
        life.restore()
        assert life.has(work)


@pytest.mark.parametrize("lags", [True, False])
def test_a_file_that_cannot_be_uploaded_needs_the_override_only_if_it_may_be_newer(
    life: ClusterLife, lags: bool
) -> None:
    old = deepcopy(life.cluster.etcd)
    life.create("configmaps/work", 3)
    if lags:
        life.cluster.hosts["n3"].data = old
    life.world.nodes.full_disks = {"n1", "n2"}
    crash(life)
    if lags:
        assert refusal(life) == "no_emergency_snapshot"
    assert planned_source(life, life.request(*["--allow", "no_emergency_snapshot"] * lags)).node == "n3"


@pytest.mark.parametrize("full", [{"n1"}, {"n1", "n2"}, {"n1", "n2", "n3"}])
def test_logs_that_cannot_be_uploaded_need_the_override_unless_a_majority_is_left(
    life: ClusterLife, full: set[str]
) -> None:
    work, nodes = life.create("configmaps/work", 3), life.world.nodes
    nodes.readable_files, nodes.readable_logs, nodes.full_disks = set(), set(life.cluster.hosts), full
    crash(life)
    if len(full) > 1:
        assert refusal(life) == "no_emergency_snapshot"
    else:
        life.restore()
        assert life.has(work)


@pytest.mark.parametrize("answer", ["abort", "approve"])
def test_writes_that_no_majority_had_are_not_the_latest_state_until_restored(life: ClusterLife, answer: str) -> None:
    backup, nodes = life.latest(), life.world.nodes
    life.create("configmaps/unanswered", 3)
    assert life.cluster.etcd
    life.cluster.etcd.uncommitted = 3
    nodes.readable_files, nodes.readable_logs = set(), {"n3"}
    crash(life)
    run = life.request()
    copy = planned_source(life, run).backup
    life.run("restore", answer, run, *(("--confirm", CLUSTER) if answer == "approve" else ()))
    doubts = next(each.get("doubts", ()) for each in life.backups() if each["backup_id"] == copy)
    assert [each["code"] for each in doubts] == (["uncommitted"] if answer == "abort" else [])
    assert (life.latest() == backup) == (answer == "abort")


@pytest.mark.parametrize("left", ["nothing", "a lagging member", "an empty cluster"])
def test_committed_writes_that_only_a_declined_plan_saved_are_restored(life: ClusterLife, left: str) -> None:
    life.create("configmaps/early", 2)
    lagging, nodes = deepcopy(life.cluster.etcd), life.world.nodes
    committed = life.create("configmaps/committed", 10)
    life.create("configmaps/unanswered", 1)
    assert life.cluster.etcd
    life.cluster.etcd.uncommitted = 1
    nodes.readable_files, nodes.readable_logs = set(), {"n3"}
    crash(life)
    life.run("restore", "abort", life.request())
    nodes.readable_logs = set()
    if left == "a lagging member":
        nodes.readable_files, life.cluster.hosts["n1"].data = {"n1"}, lagging
    if left == "an empty cluster":
        life.cluster.install(life.cluster.hosts, "etcd-cluster", new_keys=False)
    outcome = life.restore()
    assert life.has(committed)
    assert any("may never have committed" in each for each in outcome.warnings)


@pytest.mark.parametrize("down", [("n2", "n3"), ("n1", "n2", "n3")])
def test_a_cluster_that_ran_after_its_inspection_is_not_called_damaged(
    life: ClusterLife, down: tuple[str, ...]
) -> None:
    nodes, program = life.world.nodes, life.world.nodes.program
    meanwhile: list[str] = []

    def run_briefly_before_first_copy(node: str, command: Command) -> CommandResult:
        if script_name(command) == "snapshot" and not meanwhile:
            revive(life)
            meanwhile.extend(life.create("configmaps/meanwhile", 5))
            crash(life, *down)
        return program(node, command)

    nodes.program = run_briefly_before_first_copy
    crash(life, *down)
    assert "the data is intact" in life.text("restore", "approve", life.request(), "--confirm", CLUSTER, "-v")
    assert meanwhile
    assert life.has(meanwhile)


def test_a_declined_replay_is_not_called_good_and_offers_the_log_that_it_displaces(tmp_path: Path) -> None:
    with cluster_life(tmp_path, hosts=3, log=True) as life:
        life.back_up()
        life.wait(minutes=2)
        lagging = deepcopy(life.cluster.etcd)
        life.create("configmaps/replayed", 10)
        assert life.cluster.etcd
        life.cluster.etcd.uncommitted, life.world.nodes.readable_logs = 1, {"n3"}
        crash(life)
        life.run("restore", "abort", life.request())
        life.world.nodes.readable_logs = set()
        revive(life)
        vars(life.cluster.etcd).update(vars(lagging))  # in place, because the model follows this object
        diverged = life.create("configmaps/diverged", 3)
        life.wait(minutes=5)
        crash(life)
        assert "may never have committed" in life.text("restore", "plan", CLUSTER)
        plan = life.text("restore", "plan", CLUSTER, "--verbose")
        assert "good backup" not in plan
        assert f"the end of the continuous log: holdfast restore run {CLUSTER} --at latest" in plan
        life.restore("--at", "latest")
        assert life.has(diverged)


@pytest.mark.parametrize("search_s", [0, 90])
def test_a_member_that_returns_during_the_search_is_not_passed_over(life: ClusterLife, search_s: int) -> None:
    lagging, work = deepcopy(life.cluster.etcd), life.create("configmaps/work", 3)
    nodes, program = life.world.nodes, life.world.nodes.program
    life.cluster.hosts["n3"].data, nodes.damaged_files, nodes.unreachable = lagging, {"n2"}, frozenset({"n1"})

    def boot_during_the_copy(node: str, command: Command) -> CommandResult:
        if script_name(command) == "snapshot" and nodes.unreachable:
            nodes.unreachable = frozenset()
            life.world.clock.advance(timedelta(seconds=search_s))
        return program(node, command)

    nodes.program = boot_during_the_copy
    crash(life)
    run = life.request()
    error = (life.outcome(run) if search_s else life.approve(run)).error
    assert error
    assert (error.code, "n1" in error.message) == ("plan_outdated", True)
    life.restore()
    assert life.has(work)

"""After a cluster ran on from older data, a restore shows both histories, wherever each of them is kept."""

from collections.abc import Iterator
from copy import deepcopy
from pathlib import Path

import pytest

from builders.cluster_life import CLUSTER, ClusterLife, cluster_life
from holdfast.catalogue.catalog import load_manifest
from holdfast.restore.approvals.impact import estimate_impact
from holdfast.restore.records.run_state import load_plan, run_of
from simulation.world.etcd import Etcd


@pytest.fixture
def life(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[ClusterLife]:
    places = getattr(request.node, "callspec", None)
    with cluster_life(tmp_path, hosts=3, log=bool(places and "continuous log" in places.params.values())) as made:
        made.back_up()
        made.wait(minutes=3)
        yield made


def set_crashed(life: ClusterLife, is_crashed: bool) -> None:
    for host in life.cluster.hosts.values():
        host.crashed = is_crashed


def summary_of(life: ClusterLife, run: str) -> dict[str, str]:
    services = life.world.services
    return dict(estimate_impact(load_plan(services, run_of(services.runs.get(CLUSTER, run)))))


def keep_in(life: ClusterLife, place: str) -> None:
    nodes = life.world.nodes
    if place == "backup":
        life.back_up()
    elif place == "continuous log":
        life.wait(minutes=5)
    elif place == "files":
        nodes.readable_files = set(life.cluster.hosts)
    elif place == "write-ahead logs":
        nodes.readable_logs = set(life.cluster.hosts)
    else:
        life.create("configmaps/unanswered", 1)
        assert life.cluster.etcd
        life.cluster.etcd.uncommitted, nodes.readable_logs = 1, {"n3"}
        set_crashed(life, True)
        life.run("restore", "abort", life.request())
        nodes.readable_logs = set()
        set_crashed(life, False)


def diverge(life: ClusterLife, first: str, second: str, writes: int) -> tuple[list[str], list[str]]:
    """Make ten writes, go back to the data before them, make other `writes`, and cut the power."""
    image, abandoned = deepcopy(life.cluster.etcd), life.create("configmaps/first", 10)
    keep_in(life, first)
    vars(life.cluster.etcd).update(vars(image))  # in place, because the model follows this object
    continued = life.create("configmaps/second", writes)
    keep_in(life, second)
    set_crashed(life, True)
    return abandoned, continued


def choose_alternative(life: ClusterLife, summary: dict[str, str]) -> None:
    *preparations, restore = summary["alternatives"].split("\n")[0].partition(": ")[2].split(" && ")
    for command in preparations:
        assert life.run(*command.split()[1:]).code == 0
    life.restore(*restore.split()[4:])


@pytest.mark.parametrize(
    ("first", "second", "writes"),
    [
        ("backup", "files", 3),
        ("backup", "files", 10),
        ("backup", "write-ahead logs", 3),
        ("backup", "write-ahead logs", 20),
        ("backup", "backup", 3),
        ("backup", "backup", 20),
        ("continuous log", "files", 3),
        ("continuous log", "files", 20),
        ("continuous log", "continuous log", 3),
        ("declined plan", "files", 3),
        ("declined plan", "backup", 20),
        ("declined plan", "continuous log", 20),
    ],
)
def test_the_plan_restores_one_history_and_its_alternative_the_other(
    life: ClusterLife, first: str, second: str, writes: int
) -> None:
    histories = diverge(life, first, second, writes)
    run = life.request()
    summary = summary_of(life, run)
    assert summary["diverged"].count("has writes that the source lacks") == 1
    assert not summary["lost"].startswith(("no ", "nothing"))
    assert "the source lacks" in str(life.approve(run).warnings)
    (dropped,) = (each for each in histories if not life.has(each))
    set_crashed(life, True)
    choose_alternative(life, summary)
    assert life.has(dropped)


def test_a_history_that_the_user_chose_stays_chosen_although_its_revision_is_lower(life: ClusterLife) -> None:
    _, continued = diverge(life, "backup", "files", 3)
    life.run("restore", "abort", run := life.request())
    choose_alternative(life, summary_of(life, run))
    set_crashed(life, True)
    assert (life.restore().warnings, life.has(continued)) == ((), True)


def test_a_history_that_a_declined_plan_saved_is_still_offered_when_the_disks_are_gone(life: ClusterLife) -> None:
    _, continued = diverge(life, "backup", "files", 3)
    life.run("restore", "abort", life.request())
    life.world.nodes.readable_files = set()
    life.run("restore", "abort", run := life.request())
    choose_alternative(life, summary_of(life, run))
    assert life.has(continued)


def test_a_dry_run_says_that_it_has_not_compared_the_nodes_data(life: ClusterLife) -> None:
    diverge(life, "backup", "files", 3)
    plan = life.text("restore", "plan", CLUSTER)
    assert "may have writes of its own" in plan
    assert "not compared the nodes' data" in plan


@pytest.mark.parametrize("fault", ["lag", "wipe"])
def test_members_without_writes_of_their_own_are_no_other_history(life: ClusterLife, fault: str) -> None:
    if fault == "lag":
        diverge(life, "backup", "files", 0)
    else:
        life.cluster.install(life.cluster.hosts, "etcd-cluster", new_keys=False)
        keep_in(life, "files")
        set_crashed(life, True)
    assert summary_of(life, life.request()).keys().isdisjoint(("diverged", "not compared"))


def test_a_backup_that_cannot_be_compared_is_named_and_does_not_stop_the_restore(life: ClusterLife) -> None:
    services, work = life.world.services, life.create("configmaps/work", 3)
    (snapshot,) = (each for each in services.reader.list("") if "snapshot.db" in each.key)
    services.writer.put(snapshot.key, bytes(snapshot.size), content_type="application/zstd")
    keep_in(life, "files")
    set_crashed(life, True)
    run = life.request()
    assert summary_of(life, run)["not compared"].startswith("the backup of")
    assert (life.approve(run).status, life.has(work)) == ("succeeded", True)


def renew_lease(life: ClusterLife, times: int) -> None:
    """A compaction leaves only the last of these writes, so they prove no fork."""
    for _ in range(times):
        life.cluster.write(["/registry/leases/kube-system/scheduler"])


@pytest.mark.parametrize("evidence", ["write-ahead logs", "continuous log", "backup"])
def test_a_fork_is_shown_even_if_the_source_has_compacted_every_trace_of_it(life: ClusterLife, evidence: str) -> None:
    abandoned, _ = diverge(life, evidence if evidence == "continuous log" else "backup", "files", 0)
    set_crashed(life, False)
    short_lived = life.create("configmaps/second", 15)
    keep_in(life, evidence)
    life.delete(short_lived)
    renew_lease(life, 5)
    set_crashed(life, True)
    life.run("restore", "abort", run := life.request())
    summary = summary_of(life, run)
    assert "may have writes that the source lacks" in summary["diverged"]
    choose_alternative(life, summary)
    assert life.has(abandoned)


@pytest.mark.parametrize("then", ["members are replaced", "many plans are declined"])
def test_the_backups_of_the_repair_do_not_crowd_out_the_other_history(life: ClusterLife, then: str) -> None:
    diverge(life, "backup" if then == "members are replaced" else "declined plan", "files", 20)
    if then == "members are replaced":
        set_crashed(life, False)
        for node in ("n2", "n3"):
            life.cluster.hosts[node].crashed = True
            life.approve(life.run("member", "replace", CLUSTER, node, "-o", "json").value["started"]["run_id"])
        set_crashed(life, True)
    else:
        for _ in range(11):
            life.run("restore", "abort", life.request())
    assert "has writes that the source lacks" in summary_of(life, life.request())["diverged"]


@pytest.mark.parametrize("kind", ["imported", "after a mass deletion"])
def test_a_doubted_backup_of_another_history_is_shown_too(life: ClusterLife, tmp_path: Path, kind: str) -> None:
    etcd, file = life.cluster.etcd, tmp_path / "other.db"
    assert etcd
    renew_lease(life, 100)
    image = deepcopy(etcd)
    life.create("configmaps/first", 3)
    if kind == "imported":
        file.write_bytes(etcd.snapshot())
        assert life.run("backup", "import", CLUSTER, str(file), "--taken-at", life.world.now.isoformat()).code == 0
    else:
        life.delete(life.cluster.objects[2:])
        life.back_up()
    vars(etcd).update(vars(image))
    life.create("configmaps/second", 60)
    keep_in(life, "files")
    set_crashed(life, True)
    assert "has writes that the source lacks" in summary_of(life, life.request())["diverged"]


def test_a_backup_notices_a_fork_although_the_revision_has_caught_up(life: ClusterLife) -> None:
    abandoned, _ = diverge(life, "backup", "backup", 20)
    set_crashed(life, False)
    assert "went back to older data" in life.text("status", CLUSTER)
    for _ in range(3):
        renew_lease(life, 1)
        life.back_up()
    life.run("restore", "abort", run := life.request("--allow", "cluster_healthy"))
    choose_alternative(life, summary_of(life, run))
    assert life.has(abandoned)
    assert "went back" not in life.text("status", CLUSTER)


@pytest.mark.parametrize("complication", ["a revision bump", "a wipe", "a damaged backup"])
def test_a_backup_notices_a_manual_restore_of_older_data(life: ClusterLife, complication: str) -> None:
    etcd, services = life.cluster.etcd, life.world.services
    assert etcd
    bump = 10**9 if complication == "a revision bump" else 0
    restored = Etcd.restored(etcd.snapshot(), etcd.members, "manual", bump)
    life.create("configmaps/first", 10)
    last = life.back_up()
    if complication == "a wipe":
        life.cluster.install(life.cluster.hosts, "etcd-cluster", new_keys=False)
        life.back_up()
    if complication == "a damaged backup":
        snapshot = load_manifest(services.reader, CLUSTER, life.back_up())[0].snapshot
        services.writer.put(snapshot.key, bytes(snapshot.size))
    vars(life.cluster.etcd).update(vars(restored))
    life.create("configmaps/second", 30)
    life.back_up()
    assert f"{last} {'may have' if bump else 'has'} writes that the cluster lost" in life.text("status", CLUSTER)


@pytest.mark.parametrize("delay_s", range(4))  # the order of the copies' ids depends on the run's
def test_a_saved_member_that_was_not_chosen_does_not_look_like_a_rewind(life: ClusterLife, delay_s: int) -> None:
    assert life.cluster.etcd
    forced = life.cluster.etcd.fork()
    forced.write("/registry/configmaps/forced/item", b"x", life.world.now)
    life.create("configmaps/first", 10)
    life.back_up()
    life.wait(seconds=delay_s)
    life.cluster.hosts["n3"].data = forced
    keep_in(life, "files")
    set_crashed(life, True)
    assert "the data on n3" in str(life.restore().warnings)
    life.back_up()
    assert "backup_revision_fell" not in life.text("status", CLUSTER)


def test_a_member_that_stays_out_of_a_running_cluster_is_saved_even_without_proof_of_a_fork(life: ClusterLife) -> None:
    assert life.cluster.etcd
    apart, key = life.cluster.etcd.fork(), "/registry/configmaps/apart/item"
    apart.write(key, b"x", life.world.now)
    renew_lease(life, 5)
    life.back_up()
    life.cluster.hosts["n3"].data, life.cluster.hosts["n3"].crashed = apart, True
    keep_in(life, "files")
    life.run("restore", "abort", run := life.request("--allow", "cluster_healthy"))
    assert "may have writes" in summary_of(life, run)["diverged"]
    life.back_up()
    assert "backup_revision_fell" not in life.text("status", CLUSTER)
    choose_alternative(life, summary_of(life, run))
    assert life.has([key])


def import_ahead_of_survivor(life: ClusterLife, tmp_path: Path) -> list[str]:
    """Import a salvage, and return the keys that it has and the only readable node lacks."""
    assert life.cluster.etcd
    life.create("configmaps/first", 3)
    behind, keys = deepcopy(life.cluster.etcd), life.create("configmaps/last", 15)
    salvaged, taken_at = tmp_path / "salvaged.db", life.world.now.isoformat()
    salvaged.write_bytes(life.cluster.etcd.snapshot())
    life.wait(minutes=1)
    vars(life.cluster.etcd).update(vars(behind))
    life.world.nodes.readable_files = {"n3"}
    set_crashed(life, True)
    assert life.run("backup", "import", CLUSTER, str(salvaged), "--taken-at", taken_at).code == 0
    return keys


def test_a_newer_import_is_not_passed_over_unasked(life: ClusterLife, tmp_path: Path) -> None:
    keys = import_ahead_of_survivor(life, tmp_path)
    refusal = life.outcome(life.request()).error
    assert refusal
    life.follow(refusal.hint)
    assert (refusal.code, life.has(keys)) == ("no_emergency_snapshot", True)


def test_the_survivors_copy_does_not_displace_a_newer_import_as_latest(life: ClusterLife, tmp_path: Path) -> None:
    keys = import_ahead_of_survivor(life, tmp_path)
    assert life.outcome(life.request()).error
    life.restore("latest")
    assert life.has(keys)


def test_the_approver_sees_an_import_that_is_given_up(life: ClusterLife, tmp_path: Path) -> None:
    import_ahead_of_survivor(life, tmp_path)
    run = life.request("--allow", "no_emergency_snapshot")
    assert "the imported backup" in summary_of(life, run)["not used"]
    assert life.approve(run).status == "succeeded"


def test_an_import_that_the_cluster_has_run_on_without_blocks_no_restore(life: ClusterLife, tmp_path: Path) -> None:
    import_ahead_of_survivor(life, tmp_path)
    set_crashed(life, False)
    life.back_up()
    keys = life.create("configmaps/since", 2)
    set_crashed(life, True)
    life.restore()
    assert life.has(keys)

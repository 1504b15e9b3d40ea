"""Without a continuous log, a run builds its point from a member's write-ahead log."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from builders.bolt_writer import etcd_database, put
from builders.cluster_life import CLUSTER, ClusterLife, cluster_life
from builders.object_restores import stored_object
from builders.role_checks import RoleServices
from builders.wal_writer import WalWriter, put_request
from doubles.memory_executions import MemoryFunction
from holdfast.continuous.rules.merges import mergeable_bases
from holdfast.errors import RefusedError
from holdfast.formats.snapshot.source import BytesSource
from holdfast.formats.wal.history import replayed_history
from holdfast.formats.wal.log import read_log
from holdfast.models.continuous import RecoveryTarget
from holdfast.restore.source.wal_copy import copy_log
from holdfast.restore.source.wal_point import replay_bases

BEFORE_DELETION = ("--before-deletion", "cm/orders/item-1", "--allow", "cluster_healthy")


@pytest.fixture
def life(tmp_path: Path) -> Iterator[ClusterLife]:
    with cluster_life(tmp_path, hosts=3) as made:
        made.world.nodes.readable_files, made.world.nodes.readable_logs = {*made.cluster.hosts}, {*made.cluster.hosts}
        made.back_up()
        yield made


def delete_all_keys(life: ClusterLife) -> None:
    assert life.cluster.etcd
    life.cluster.write(["/registry/namespaces/kube-system"], sorted(life.cluster.etcd.keys))


@pytest.mark.parametrize("by", ["deletion", "revision"])
def test_a_point_is_restored_although_a_backup_followed_it(life: ClusterLife, by: str) -> None:
    assert life.cluster.etcd
    keys, wanted, revision = life.create("configmaps/orders", 3), {**life.cluster.etcd.keys}, life.cluster.etcd.revision
    life.delete(keys)
    life.create("configmaps/later", 1)
    life.back_up()
    life.restore(*(BEFORE_DELETION if by == "deletion" else ("--revision", str(revision), *BEFORE_DELETION[2:])))
    assert (life.cluster.etcd.keys, life.has_alarm()) == (wanted, False)


def test_a_declined_point_is_verified_but_never_the_latest(life: ClusterLife) -> None:
    life.delete(life.create("configmaps/orders", 3))
    life.run("restore", "abort", life.request(*BEFORE_DELETION))
    (point,) = (each for each in life.backups() if "-p-" in each["backup_id"])
    assert point["state"] == "verified"
    assert life.latest() != point["backup_id"]


def test_a_log_that_does_not_reach_back_is_refused_with_the_backup_that_has_the_object(life: ClusterLife) -> None:
    keys, backup = life.create("configmaps/orders", 3), life.back_up()
    life.delete(keys)
    life.restore(life.back_up(), "--allow", "cluster_healthy")  # which starts a new log
    error = life.outcome(life.request(*BEFORE_DELETION)).error
    assert error
    assert (error.code, "does not reach back" in error.message, backup in error.hint) == (
        "point_unrecoverable",
        True,
        True,
    )


def test_a_time_is_refused_if_no_lease_dates_the_writes(life: ClusterLife) -> None:
    life.create("configmaps/orders", 3)
    error = life.outcome(life.request("--at", f"{life.world.now:%FT%TZ}", *BEFORE_DELETION[2:])).error
    assert "no Lease" in str(error)


def test_commands_that_only_read_use_the_log_and_leave_nothing_behind(life: ClusterLife, tmp_path: Path) -> None:
    services = life.world.services
    role: Any = RoleServices(services, "CopyLogFunction")
    function = MemoryFunction(lambda _: copy_log(role, CLUSTER, life.world.sleep).model_dump_json())
    services.copy_log_function = function
    life.delete(life.create("configmaps/orders", 3))
    life.back_up()
    backups, life.world.nodes.full_disks = life.backups(), {"n1"}
    (incident,) = life.run("timeline", CLUSTER, "-o", "json").value["changes"]["incidents"]
    life.world.nodes.full_disks = set()
    plan = life.run("restore", "plan", CLUSTER, *BEFORE_DELETION, "-o", "json").value["plan"]
    assert (incident["count"], plan["point"]["revision"]) == (3, incident["revision"] - 1)
    versions = life.run("object", "history", CLUSTER, "cm/orders/item-1", "-o", "json").value["versions"]
    assert [each["change"] for each in versions] == ["removed", "added"]
    assert life.run("object", "get", CLUSTER, "cm/item-1", "--revision", str(versions[1]["revision"])).code == 0
    assert "wrote 3 of" in life.text("object", "extract", CLUSTER, *BEFORE_DELETION[:2], "-o", f"{tmp_path}/out")
    assert (len(life.backups()), role.denied) == (len(backups), set())
    life.wait(days=2)
    assert not list(services.reader.list(f"{CLUSTER}/imports/"))


def test_the_timeline_says_that_incidents_are_unknown_if_no_log_can_be_copied(life: ClusterLife) -> None:
    life.world.nodes.full_disks = {*life.cluster.hosts}
    assert "Incidents are unknown" in life.text("timeline", CLUSTER)


def test_an_unsigned_backup_is_passed_over_as_a_base(life: ClusterLife) -> None:
    services, signed, unsigned = life.world.services, life.latest(), life.back_up()
    services.remover.remove([f"{CLUSTER}/{unsigned}/manifest.sig"])
    assert [each.backup for each in replay_bases(services, CLUSTER, RecoveryTarget(newest=True), ())] == [signed]


def test_a_database_above_the_limit_is_refused_with_a_salvage(life: ClusterLife) -> None:
    target = RecoveryTarget(before_deletion="ns/shop")
    (base,) = replay_bases(life.world.services, CLUSTER, target, ())
    large = base.model_copy(update={"snapshot": base.snapshot.model_copy(update={"raw_size": 5 << 30})})
    with pytest.raises(RefusedError) as refusal:
        mergeable_bases(CLUSTER, [large], target)
    assert (refusal.value.code, "snapshot salvage" in refusal.value.hint) == ("point_too_large", True)
    assert mergeable_bases(CLUSTER, [base, large], target) == (base,)


def test_a_deletion_that_a_backup_interrupted_is_found_from_an_older_base(life: ClusterLife) -> None:
    etcd, keys = life.cluster.etcd, life.create("configmaps/orders", 2)
    assert etcd
    before = etcd.revision
    life.delete(keys[:1])
    life.back_up()
    life.delete(keys[1:])
    lease = stored_object("v1", "Lease", "scheduler", spec={"renewTime": life.world.now.isoformat()})
    etcd.write("/registry/leases/kube-system/scheduler", json.dumps(lease).encode(), life.world.now)
    life.cluster.churn()
    plan = life.run("restore", "plan", CLUSTER, *BEFORE_DELETION, "-o", "json").value["plan"]
    assert plan["point"]["revision"] == before


@pytest.mark.parametrize("then", ["nothing", "backup", "outage"])
def test_the_unnamed_restore_stops_before_the_deletion_of_all_keys(life: ClusterLife, then: str) -> None:
    assert life.cluster.etcd
    life.cluster.churn()
    wanted = {**life.cluster.etcd.keys}
    delete_all_keys(life)
    if then == "backup":
        life.back_up()
    for host in life.cluster.hosts.values():
        host.crashed = then == "outage"
    life.restore()
    assert life.cluster.etcd.keys == wanted


def test_a_log_that_cannot_be_copied_is_given_up_only_on_request(life: ClusterLife) -> None:
    keys = life.cluster.objects
    delete_all_keys(life)
    life.world.nodes.full_disks = {*life.cluster.hosts}
    assert "write-ahead logs may have newer data" in str(life.outcome(life.request()).error)
    life.restore("--allow", "no_emergency_snapshot")
    assert life.has(keys)


def test_a_wiped_and_refilled_cluster_gets_its_backup(life: ClusterLife) -> None:
    keys = life.cluster.objects
    life.wipe()
    life.create("configmaps/other", 90)
    life.restore()
    assert life.has(keys)


def test_another_members_log_is_used_if_the_first_cannot_be_copied(life: ClusterLife) -> None:
    life.delete(keys := life.create("configmaps/orders", 3))
    life.world.nodes.full_disks = {"n1"}
    life.restore(*BEFORE_DELETION)
    assert life.has(keys)


def test_a_declined_point_is_named_once_it_is_the_only_copy(life: ClusterLife) -> None:
    life.delete(life.create("configmaps/orders", 3))
    life.run("restore", "abort", life.request(*BEFORE_DELETION))
    life.wipe()
    (point,) = (each["backup_id"] for each in life.backups() if "-p-" in each["backup_id"])
    assert point in life.text("restore", "plan", CLUSTER)


@pytest.mark.parametrize("is_in_old_log", [False, True])
def test_a_deletion_is_found_after_continuous_backup_was_turned_off(tmp_path: Path, is_in_old_log: bool) -> None:
    with cluster_life(tmp_path, hosts=3, log=True) as life:
        life.wait(minutes=3)
        life.back_up()
        life.delete(keys := life.create("configmaps/orders", 3))
        life.wait(minutes=3)
        file = life.world.folder / "cluster.yaml"
        file.write_text(json.dumps(json.loads(file.read_text()) | {"continuous": False, "capture_transport": None}))
        assert life.run("cluster", "apply", "-f", str(file)).code == 0
        if not is_in_old_log:
            life.world.nodes.readable_logs = {*life.cluster.hosts}
            life.wait(minutes=20)
            keys = life.create("configmaps/orders", 5)
            life.back_up()
            life.delete(keys)
        life.restore(*BEFORE_DELETION)
        assert life.has(keys)


def test_a_history_ends_where_a_client_knew_more_than_the_replay() -> None:
    log = WalWriter(index=13)  # the base has applied entry 17
    keys = [b"a", b"b", b"c", b"d"]
    log.append(*(put_request(key, b"v") for key in (*keys, b"certain")))
    log.append(put_request(b"a", b"w", if_modified=99), put_request(b"doubtful", b"v"))
    base = BytesSource(etcd_database([put(revision, key) for revision, key in enumerate(keys, 2)]))
    with replayed_history(
        base, read_log({name: BytesSource(data) for name, data in log.files().items()}), None
    ) as history:
        assert (history.last, history.certain, "knew a revision" in history.ending) == (6, 6, True)

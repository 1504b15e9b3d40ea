"""A plan names, and a run saves, the copies of the data that a restore would lose."""

from pathlib import Path

from builders.cluster_life import CLUSTER, cluster_life
from holdfast.models.data_copy import DataCopy
from holdfast.restore.source.rules.copy_choice import choose_copy
from simulation.events.members import _fork, _stop


def test_an_emptied_member_does_not_hide_a_disk_that_was_not_read() -> None:
    emptied = DataCopy(kind="member", name="n1", condition="read", revision=5, objection="emptied", is_complete=True)
    unread = DataCopy(kind="file", name="n2", condition="unread")
    backup = DataCopy(kind="backup", name="last", condition="verified", revision=90)
    assert "n2" in [each.name for each in choose_copy([emptied, unread], backup).copies]


def test_of_many_later_backups_the_plan_names_the_newest(tmp_path: Path) -> None:
    with cluster_life(tmp_path) as life:
        backups = []
        for _ in range(12):
            life.cluster.churn()
            backups.append(life.back_up())
        lost = life.run("restore", "plan", CLUSTER, backups[0], "-o", "json").value["plan"]["lost"]["copies"]
    assert sorted(each["name"] for each in lost if each["kind"] == "backup") == backups[2:]


def test_each_lost_history_is_saved(tmp_path: Path) -> None:
    with cluster_life(tmp_path, hosts=3) as life:
        backup, cluster = life.back_up(), life.cluster
        forced = _fork(life.world, cluster, 2)
        assert cluster.etcd
        cluster.etcd.elections.append(cluster.etcd.revision)
        cluster.churn()
        cluster.hosts["n3"].data = forced
        _stop(life.world, cluster, "n1 n2 n3", logs="n1 n2 n3")
        life.request(backup)
        assert len(life.backups()) == 3

"""The timeline between the backup of an emptied cluster and the next capture."""

from builders.command_line import holdfast
from builders.continuous_log import LoggedCluster, logged_cluster
from builders.fake_node_backups import CLUSTER
from builders.messages import mentions


def test_the_timeline_does_not_ask_for_another_backup_of_the_emptied_cluster() -> None:
    cluster = logged_cluster()
    cluster.backup()
    cluster.put("/registry/configmaps/default/since")
    cluster.capture()
    wiped = LoggedCluster(cluster.services)
    wiped.put("/registry/configmaps/default/new")
    wiped.start_timeline("restore")
    wiped.put("/registry/configmaps/default/newer")
    wiped.backup()
    findings = holdfast("timeline", CLUSTER, "-o", "json", services=cluster.services).value["findings"]
    (finding,) = (each for each in findings if each["code"] == "log_interrupted")
    assert mentions(finding["text"], "lost its data")
    assert mentions(finding["hint"], f"holdfast status {CLUSTER}")

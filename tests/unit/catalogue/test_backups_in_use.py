"""Scheduled backups continue while a restore waits for approval, and each of them applies retention."""

from builders.fake_node_backups import CLUSTER, with_advancing_clock
from builders.gated_cluster import gated_cluster
from builders.machine import BackupMachine
from holdfast.catalogue.retention import plan_retention
from holdfast.models.retention import RetentionSpec


def test_retention_keeps_the_backup_of_a_restore_that_waits_or_can_be_resumed() -> None:
    cluster = gated_cluster()
    services, retention = cluster.services, RetentionSpec(keep_last=1, keep_at_least=1)
    services.clusters.put(services.clusters.get(CLUSTER).model_copy(update={"retention": retention}), replace=True)

    def back_up_on_schedule() -> None:
        cluster.wait(hours=1)
        assert with_advancing_clock(BackupMachine(services)).execute(CLUSTER, services.clock()).status == "succeeded"

    def reason() -> str:
        verdicts = plan_retention(services, CLUSTER).plan.verdicts
        return next((each.reason for each in verdicts if each.backup_id == cluster.backup), "removed")

    outcome = cluster.execute(back_up_on_schedule)
    back_up_on_schedule()
    assert reason() == f"in use by the run {outcome.run_id}"
    cluster.wait(days=3)
    assert not reason().startswith("in use")

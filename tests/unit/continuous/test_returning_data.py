"""The gate lists the stopped members' data again, also if the plan restores a backup."""

from pathlib import Path

import pytest

from builders.cluster_life import CLUSTER, cluster_life


@pytest.mark.parametrize(("returned", "code"), [({"n2"}, "plan_outdated"), (set(), None)])
def test_data_that_is_put_back_before_the_approval_needs_a_new_plan(
    tmp_path: Path, returned: set[str], code: str | None
) -> None:
    with cluster_life(tmp_path, hosts=3) as life:
        life.wait(minutes=3)
        life.back_up()
        life.create("configmaps/billing", 7)
        life.wait(minutes=3)
        for host in life.cluster.hosts.values():
            host.crashed = True
        run = life.run("restore", "run", CLUSTER, "-o", "json").value["started"]["run_id"]
        life.world.nodes.readable_files = life.world.nodes.readable_logs = returned
        life.run("restore", "approve", run, "--confirm", CLUSTER)
        outcome = life.world.services.runs.get(CLUSTER, run).outcome
        assert outcome
        assert (outcome.error.code if outcome.error else None) == code

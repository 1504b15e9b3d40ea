"""Write access to the bucket must not alter a running backup, whose plan decides what nodes run as root."""

import pytest

from builders.fake_node_backups import CLUSTER, RUN, run, three_node_cluster
from holdfast.common.naming import run_key


@pytest.mark.parametrize("phase", ["Snapshot", "Secrets", "Seal"])
def test_overwritten_plan_is_neither_executed_nor_sealed(phase: str) -> None:
    services, _ = three_node_cluster()
    key = run_key(CLUSTER, RUN, "plan.json")

    def overwrite_plan(entered: str) -> None:
        if entered == phase:
            body = services.bucket.read(key).replace(b"/etc/kubernetes/pki", b"/root/of/somebody")
            assert body != services.bucket.read(key)
            services.bucket.put(key, body)

    outcome = run(services, on_phase=overwrite_plan)
    assert outcome.error
    assert (outcome.error.code, outcome.phase) == ("backup_plan_changed", phase)
    assert not [stored for stored in services.bucket.objects if stored.endswith("manifest.json")]

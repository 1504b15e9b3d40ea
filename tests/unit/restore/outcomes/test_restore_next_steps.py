"""The final message of a restore lists what the user should do afterwards."""

from typing import Any

import pytest

from builders.changes import RUN, begin, record_step, restore_plan, set_progress, step
from builders.services import services_with
from holdfast.adapters.notify.message import body
from holdfast.restore.outcomes import outcome
from holdfast.restore.records.run_state import run_of

COMMAND = "holdfast credentials kubeconfig prod-1 --ssh n1 --replace"


@pytest.mark.parametrize(
    ("plan", "named"),
    [
        ({"mode": "full"}, True),
        ({"mode": "new-hosts", "driver": "gke-onprem-admin"}, True),
        ({"mode": "etcd", "driver": "gke-onprem-advanced"}, True),
        ({"mode": "etcd", "driver": "gke-onprem-admin"}, False),
    ],
)
def test_the_command_for_a_new_kubeconfig_is_shown_if_the_old_one_may_be_invalid(
    plan: dict[str, Any], named: bool
) -> None:
    services = services_with()
    begin(services, plan=restore_plan(**plan))
    set_progress(services, "Finished")
    result = outcome.finish(services, run_of(services.runs.get("prod-1", RUN)))
    assert any(COMMAND in warning for warning in result.warnings) == named
    assert (COMMAND in body(result)) == named


def test_kubelet_files_missing_from_the_backup_are_listed_with_the_command_that_writes_them() -> None:
    services, warning_text = (
        services_with(),
        "n1: the backup has no /var/lib/kubelet/instance-config.yaml: write it: echo 1 >it",
    )
    begin(services, plan=restore_plan(steps=(step("start-kubelet", "RestartCluster", "start_kubelet"),)))
    record_step(services, "start-kubelet", report={"active": True})
    record_step(services, "start-kubelet", ("n1",), report={"active": True, "warnings": [warning_text]}, attempt=2)
    set_progress(services, "Finished")
    result = outcome.finish(services, run_of(services.runs.get("prod-1", RUN)))
    assert warning_text in result.warnings
    assert warning_text in body(result)

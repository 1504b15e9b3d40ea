"""Runs that can no longer be finished do not block changes to a cluster's registration forever."""

from datetime import timedelta

import pytest

from builders.changes import (
    RUN,
    begin,
    end,
    record_approval,
    record_step,
    restore_plan,
    set_progress,
    wait_for_approval,
)
from builders.runs import failed as failed_outcome
from builders.runs import run_record, succeeded
from builders.services import MemoryServices, services_with
from doubles.storage_faults import Fault, FaultyBucket
from holdfast.errors import HoldfastError, PermanentError, RefusedError, TransientError
from holdfast.fleet.registry.clusters import remove_cluster
from holdfast.fleet.registry.unfinished import registration_lease
from holdfast.models.restore import StepRecord
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.run_state import PLAN, put_with_hash, run_of

CLUSTER = "prod-1"


def failed(services: MemoryServices) -> MemoryServices:
    begin(services)
    record_approval(services)
    set_progress(services, "Restore")
    record_step(services, "stop-api")
    record_step(services, "swap")
    end(services, code="restore_tool_failed", phase="Restore")
    return services


def another_failed(services: MemoryServices, name: str) -> None:
    """Add a later failed restore that is also past its point of no return."""
    first = services.runs.get(CLUSTER, RUN)
    later = first.started_at + timedelta(hours=1)
    record = run_record(name, job="restore", execution=name, started_at=later, spec=first.spec)
    services.runs.open(record)
    run = run_of(record)
    put_with_hash(services, run, PLAN, restore_plan(run_id=name).model_dump_json().encode())
    fields = {"step": "swap", "node": "n1", "attempt": 1, "at": later, "started_at": later, "status": "started"}
    Journal(services, run).append(StepRecord.model_validate(fields))
    services.runs.close(failed_outcome(run_id=name, job="restore", started_at=later, phase="Restore"))


def test_abandoning_the_newest_restore_also_abandons_earlier_ones() -> None:
    services = failed(services_with())
    another_failed(services, "another")
    with pytest.raises(RefusedError, match="cluster_at_work") as caught:
        remove_cluster(services, CLUSTER, abandon=RUN)
    assert "--abandon another" in caught.value.hint
    remove_cluster(services, CLUSTER, abandon="another")


@pytest.mark.parametrize("family", [TransientError, PermanentError])
def test_a_failed_restore_whose_store_is_gone_can_be_abandoned(family: type[HoldfastError]) -> None:
    """The lost store may be the reason why the cluster is being moved to another one."""
    services = failed(services_with())
    gone = Fault("read", lambda: family("storage_unavailable", "connection timed out"), times=9)
    services.store = FaultyBucket(services.bucket, [gone])
    with pytest.raises(RefusedError, match=r"cluster_at_work.*connection timed out") as caught:
        remove_cluster(services, CLUSTER)
    assert f"--abandon {RUN}" in caught.value.hint
    remove_cluster(services, CLUSTER, abandon=RUN)


def test_a_restore_awaiting_approval_is_found_behind_a_later_successful_one() -> None:
    services = services_with()
    begin(services)
    wait_for_approval(services)
    later = services.runs.get(CLUSTER, RUN).started_at + timedelta(hours=1)
    services.runs.close(succeeded("another", job="restore", started_at=later))
    with pytest.raises(RefusedError, match=rf"cluster_at_work.*{RUN}.*approval, but a later run") as refused:
        remove_cluster(services, CLUSTER)
    assert refused.value.hint == f"Cancel it: holdfast restore abort {RUN}"


def test_a_concurrent_change_of_the_registration_is_refused() -> None:
    services = services_with()
    with registration_lease(services, CLUSTER), pytest.raises(TransientError, match="cluster_being_changed"):
        remove_cluster(services, CLUSTER)

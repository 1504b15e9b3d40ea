"""A cluster cannot be removed or moved to other nodes while one of its runs is unfinished."""

from collections.abc import Callable
from datetime import timedelta

import pytest

from builders.changes import RUN, begin, end, record_approval, record_step, set_progress, wait_for_approval
from builders.runs import run_record, succeeded
from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec
from holdfast.errors import PermanentError, RefusedError, TransientError
from holdfast.fleet.registry.clusters import apply_cluster, remove_cluster
from holdfast.fleet.registry.unfinished import registration_lease
from holdfast.models.cluster import ClusterSpec
from holdfast.runs.leases import lease_cluster

CLUSTER = "prod-1"
SPAN = timedelta(minutes=15)


def moved_spec() -> ClusterSpec:
    """Return a moved spec. It keeps one endpoint, so that it counts as the same cluster."""
    transport = cluster_spec().model_dump(mode="json")["transport"]
    return cluster_spec(transport=transport | {"endpoints": [transport["endpoints"][0], "https://10.0.0.9:2379"]})


def remove(services: MemoryServices, abandon: str = "") -> None:
    remove_cluster(services, CLUSTER, abandon=abandon)


def move(services: MemoryServices, abandon: str = "") -> None:
    apply_cluster(services, moved_spec(), abandon=abandon)


def move_store(services: MemoryServices, abandon: str = "") -> None:
    apply_cluster(services, cluster_spec(storage={"folder": "team"}), replace=True, abandon=abandon)


type Change = Callable[..., None]
each_change = pytest.mark.parametrize("change", [remove, move, move_store])


def restoring(*steps: str) -> MemoryServices:
    services = services_with()
    begin(services)
    record_approval(services)
    set_progress(services, "Restore")
    for step in steps:
        record_step(services, step)
    return services


def waiting() -> MemoryServices:
    services = services_with()
    begin(services)
    wait_for_approval(services)
    return services


def failed(*steps: str) -> MemoryServices:
    services = restoring(*steps)
    end(services, code="restore_tool_failed", phase="Restore")
    return services


def stopped() -> MemoryServices:
    """Set up a run that was stopped before its outcome was recorded."""
    services = restoring("stop-api")
    services.restore_executions.stop(RUN, "stopped in the console")
    return services


def refusal(services: MemoryServices, change: Change, **options: str) -> RefusedError:
    with pytest.raises(RefusedError) as caught:
        change(services, **options)
    assert services.clusters.get(CLUSTER) == cluster_spec()
    return caught.value


@each_change
@pytest.mark.parametrize(
    ("services", "command"),
    [
        (restoring, "restore abort"),
        (waiting, "restore approve"),
        (lambda: failed("stop-api", "swap"), "restore resume"),
        (lambda: failed("stop-api"), "restore abort"),
        (stopped, "restore abort"),
    ],
)
def test_an_unfinished_restore_is_reported_with_the_next_command(
    services: Callable[[], MemoryServices], command: str, change: Change
) -> None:
    doubles = services()
    error = refusal(doubles, change)
    assert error.code == "cluster_at_work"
    assert RUN in error.message
    assert f"holdfast {command} {RUN}" in error.hint
    assert doubles.leases.holder(CLUSTER) is None


def rolled_back() -> MemoryServices:
    services = restoring("stop-api")
    record_step(services, "stop-api", undo=True)
    end(services, code="restore_tool_failed", phase="Restore")
    return services


def repeated() -> MemoryServices:
    """Set up a failed restore that was followed by a successful one."""
    services = failed("stop-api", "swap")
    later = services.runs.get(CLUSTER, RUN).started_at + timedelta(hours=1)
    services.runs.close(succeeded("another", job="restore", started_at=later))
    return services


def completed() -> MemoryServices:
    services = restoring("stop-api", "swap")
    end(services)
    return services


@each_change
@pytest.mark.parametrize("services", [failed, rolled_back, repeated, completed])
def test_a_restore_that_left_nothing_unfinished_blocks_no_change(
    services: Callable[[], MemoryServices], change: Change
) -> None:
    change(services())


@each_change
def test_a_failed_restore_can_be_abandoned_by_id_but_a_running_one_cannot(change: Change) -> None:
    assert refusal(restoring("stop-api"), change, abandon=RUN).code == "cluster_at_work"
    assert f"--abandon {RUN} to holdfast cluster apply" in refusal(failed("stop-api"), change, abandon="another").hint
    change(failed("stop-api"), abandon=RUN)


@each_change
def test_a_running_backup_blocks_the_change(change: Change) -> None:
    services = services_with()
    now = services.clock()
    services.leases.acquire(CLUSTER, "a-backup", now=now, expires_at=now + SPAN)
    assert refusal(services, change).code == "lease_held"
    services.runs.open(run_record("a-backup"))
    error = refusal(services, change)
    assert (error.code, "holdfast run watch a-backup" in error.hint) == ("cluster_at_work", True)
    assert services.leases.holder(CLUSTER) == "a-backup"


def test_harmless_changes_are_applied_during_a_run() -> None:
    services = restoring("stop-api")
    services.runs.fail("list", PermanentError("state_refused", "runs must not be listed"))
    assert apply_cluster(services, cluster_spec()).change == "unchanged"
    changed = cluster_spec(description="x", schedule={"rate": "1 hour"}, retention={"keep_last": 50})
    assert apply_cluster(services, changed).change == "updated"


def test_a_cluster_removed_during_its_restore_can_be_registered_again() -> None:
    services = restoring("stop-api")
    services.clusters.remove(CLUSTER)
    assert apply_cluster(services, cluster_spec()).change == "created"


def test_a_run_that_starts_while_a_spec_is_written_retries_and_gets_the_new_spec() -> None:
    services = services_with()
    with registration_lease(services, CLUSTER):
        with pytest.raises(TransientError, match="cluster_being_changed"):
            lease_cluster(services, CLUSTER, "a-run", SPAN)
        services.clusters.put(moved_spec(), replace=True)
    assert lease_cluster(services, CLUSTER, "a-run", SPAN) == moved_spec()


def test_a_run_of_an_unknown_cluster_leaves_the_lease_free() -> None:
    services = services_with()
    with pytest.raises(PermanentError, match="cluster_unknown"):
        lease_cluster(services, "ghost", "a-run", SPAN)
    services.clock.advance(timedelta(seconds=1))
    with registration_lease(services, "ghost"):
        assert str(services.leases.holder("ghost")).startswith("registration-")

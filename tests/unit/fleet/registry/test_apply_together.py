"""Files that are applied together are compared with the whole fleet as it was."""

import pytest

from builders.audit_fleet import empty_fleet
from builders.specs import cluster_spec
from holdfast.fleet.registry.batch import apply_all
from holdfast.fleet.registry.clusters import apply_cluster

NIGHTLY = {"cron": "0 2 * * *"}


@pytest.mark.parametrize("dry_run", [True, False])
def test_dissolving_a_group_names_the_member_that_loses_its_schedule(dry_run: bool) -> None:
    services = empty_fleet()
    hub = cluster_spec(id="hub", group="north", schedule=NIGHTLY | {"group": True})
    apply_all(services, [hub, cluster_spec(id="till", group="north", schedule=None)])
    results = apply_all(
        services, [cluster_spec(id="hub", schedule=NIGHTLY), cluster_spec(id="till", schedule=None)], dry_run=dry_run
    )
    assert [[each.text for each in result.weakened] for result, _ in results] == [
        [],
        ["scheduled backups are turned off"],
    ]


@pytest.mark.parametrize("recovering", [True, False])
def test_a_pipeline_resumes_a_cluster_unless_a_recovery_paused_it(recovering: bool) -> None:
    services, running = empty_fleet(), cluster_spec(schedule=NIGHTLY)
    apply_cluster(services, cluster_spec(schedule=NIGHTLY | {"paused": True}), recovering=recovering)
    for _ in range(2):
        ((result, _),) = apply_all(services, [running])
        assert (
            (services.clusters.get("prod-1") != running) == ("holdfast recover" in str(result.warnings)) == recovering
        )
    apply_cluster(services, running)
    assert services.clusters.get("prod-1") == running

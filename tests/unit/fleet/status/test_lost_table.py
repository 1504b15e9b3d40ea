"""An empty table is not mistaken for a new installation."""

from typing import Never

import pytest

from builders.command_line import holdfast
from builders.services import MemoryServices, services_with
from doubles.memory_state import MemoryAccess, MemoryClusters
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.errors import RefusedError, TransientError
from holdfast.fleet.status.freshness import check_freshness, report_changes
from holdfast.fleet.status.rules.metrics import freshness_metrics
from holdfast.models.access import AccessSpec, Caller
from holdfast.models.evidence import InstallationFacts
from holdfast.runs.audit.recording import reconcile
from holdfast.runs.permission import authorize

ANNA = Caller(kind="iam", id="arn:aws:iam::123456789012:user/anna")
ACCESS = AccessSpec.model_validate({"people": [{"name": "anna", "roles": ["admin"], "iam": [ANNA.id]}]})


class UnreachableBucket(MemoryBucket):
    def list(self, prefix: str) -> Never:
        raise TransientError("storage_unavailable", f"{prefix}: timed out")


def emptied(*, hourly_checks: int = 0) -> MemoryServices:
    services = services_with()
    services.access.put(ACCESS)
    reconcile(services, InstallationFacts())
    services.clusters, services.access = MemoryClusters(), MemoryAccess()
    for _ in range(hourly_checks):
        reconcile(services, InstallationFacts())
    return services


@pytest.mark.parametrize("hourly_checks", [0, 2])
def test_a_lost_access_file_denies_access_until_it_is_stored_again(hourly_checks: int) -> None:
    services = emptied(hourly_checks=hourly_checks)
    with pytest.raises(RefusedError, match="access_denied"):
        authorize(services, ANNA, "view")
    assert "holdfast recover" in holdfast("access", "show", services=services).stderr
    services.access.put(ACCESS)
    assert authorize(services, ANNA, "view").allowed


def test_iam_callers_keep_their_access_only_if_the_trail_shows_that_there_never_was_a_file() -> None:
    services = services_with()
    reconcile(services, InstallationFacts())
    assert authorize(services, ANNA, "restore").allowed
    services.audit_trail = UnreachableBucket()
    with pytest.raises(TransientError):
        authorize(services, ANNA, "view")


@pytest.mark.parametrize("hourly_checks", [0, 2])
@pytest.mark.parametrize("command", ["status", "freshness"])
def test_a_lost_cluster_is_a_finding(command: str, hourly_checks: int) -> None:
    result = holdfast(command, "-o", "json", services=emptied(hourly_checks=hourly_checks))
    (cluster,) = result.value["clusters"]
    assert (result.code, cluster["cluster_id"], cluster["findings"][0]["code"]) == (1, "prod-1", "cluster_lost")


def test_a_lost_cluster_is_announced_and_counts_towards_the_alarm() -> None:
    services = emptied()
    report = check_freshness(services)
    assert next(freshness_metrics("holdfast", report))["FreshnessCheckFailed"] == 1
    assert report_changes(services, report)


def test_the_hourly_check_records_a_loss_once() -> None:
    keys = [each.key for each in emptied(hourly_checks=3).audit_trail.list("_evidence/configuration/prod-1/")]
    assert len(keys) == 2


def test_removing_a_lost_cluster_clears_its_finding_for_good() -> None:
    services = emptied(hourly_checks=1)
    assert holdfast("cluster", "remove", "prod-1", services=services).code == 0
    reconcile(services, InstallationFacts())
    assert holdfast("status", services=services).code == 0
    assert "cluster_unknown" in holdfast("cluster", "remove", "prod-1", services=services).stderr


def test_an_unreadable_trail_hides_no_cluster_and_never_confirms_an_empty_table() -> None:
    services = services_with()
    services.audit_trail = UnreachableBucket()
    assert len(check_freshness(services).clusters) == 1
    services.clusters = MemoryClusters()
    with pytest.raises(TransientError):
        check_freshness(services)

"""A stack with copies writes those records again from which a recovery would take the settings."""

from datetime import timedelta

import pytest

from builders.replication import WITH_COPIES
from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.common.naming import cluster_file_key
from holdfast.models.access import AccessSpec
from holdfast.models.audit import ACCESS, Configuration
from holdfast.runs.audit.recording import expected_subjects, reconcile, record_configuration
from holdfast.runs.audit.trail import entries


def rewritten_after(hours: int, services: MemoryServices, subject: str) -> list[bool]:
    """Return for each of the subject's records whether the hourly job writes it at that time."""
    services.clock.advance(timedelta(hours=hours))
    started = services.clock()
    reconcile(services, WITH_COPIES)
    trail = services.audit_trail
    keys = [entry.key for entry in entries(trail, Configuration, subject)]
    return [info.modified > started for key in keys for info in trail.list(key)]


@pytest.fixture
def services() -> MemoryServices:
    """A stack whose cluster file was changed once."""
    services = services_with()
    services.audit_trail = MemoryBucket(clock=services.clock)
    for spec in (cluster_spec(schedule=None), cluster_spec()):
        record_configuration(services, "prod-1", spec)
        services.clock.advance(timedelta(seconds=1))
    return services


def test_only_the_cluster_file_that_is_in_effect_is_written_again(services: MemoryServices) -> None:
    assert rewritten_after(1, services, "prod-1") == [False, True]


@pytest.mark.parametrize(("hours", "expected"), [(23, False), (24, True)])
def test_it_is_not_while_a_backup_has_written_it_within_a_day(
    services: MemoryServices, hours: int, expected: bool
) -> None:
    services.audit_trail.put(cluster_file_key("prod-1"), b"{}")
    assert rewritten_after(hours, services, "prod-1") == [False, expected]


def test_a_cluster_that_the_table_has_lost_stays_in_the_copies(services: MemoryServices) -> None:
    services.clusters.remove("prod-1")
    assert rewritten_after(1, services, "prod-1")[:2] == [False, True]


def test_a_removed_cluster_is_no_longer_expected_but_the_access_file_always_is(services: MemoryServices) -> None:
    record_configuration(services, "lab", cluster_spec("lab"))
    record_configuration(services, ACCESS, AccessSpec())
    services.clock.advance(timedelta(seconds=1))
    for subject in ("lab", ACCESS):
        record_configuration(services, subject, None)
    assert expected_subjects(services) == {"prod-1", ACCESS}

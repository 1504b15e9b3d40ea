"""The copies in another account are enough, whenever they began and whatever has expired.

e2e/test_first_steps_on_aws.py follows the printed commands onto a real machine.
"""

from dataclasses import dataclass
from datetime import timedelta

import pytest

from builders.captured_cluster import HOUR, CapturedCluster, captured_cluster, content_at, content_of
from builders.continuous_log import CLUSTER
from builders.replication import WITH_COPIES, Replication
from builders.services import MemoryServices
from holdfast.continuous.points import resolve_point
from holdfast.continuous.rollup import roll_up
from holdfast.fleet.recovery.execution import recover
from holdfast.fleet.recovery.plan import plan_recovery
from holdfast.fleet.recovery.source import Source
from holdfast.fleet.registry.clusters import remove_cluster
from holdfast.models.access import AccessSpec
from holdfast.models.audit import ACCESS, Configuration
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.evidence import InstallationFacts
from holdfast.runs.audit.recording import reconcile, record_configuration
from holdfast.runs.audit.trail import entries

ACCESS_FILE = AccessSpec.model_validate(
    {"people": [{"name": "anna", "roles": ["admin"], "iam": ["arn:aws:iam::123456789012:user/anna"]}]}
)


@dataclass
class Account:
    """A stack whose cluster was registered a day before its copies were set up."""

    cluster: CapturedCluster
    copies: Replication

    def live(self, days: int, installation: InstallationFacts = WITH_COPIES) -> None:
        """Back up daily. The hourly jobs run twice a day, which only makes the copies older."""
        services = self.cluster.services
        for half_day in range(2 * days):
            self.cluster.write()
            self.cluster.poll(12 * HOUR)
            if half_day % 2:
                self.cluster.proved_backup()
            self.copies.run(services.clock())
            roll_up(services, CLUSTER)
            reconcile(services, installation)
            self.copies.run(services.clock())

    def lose(self) -> tuple[MemoryServices, list[str]]:
        """Return a new stack that has recovered from the copies, and the codes of its findings."""
        old, new = self.cluster.services, MemoryServices()
        assert old.signing.key
        self.copies.run(old.clock())
        new.clock.now = old.clock() + HOUR
        source = Source("s3://copies", self.copies.replica, trusted=(old.signing.key.public_key(),))
        plan = plan_recovery(new, source, newest=1)
        return new, [finding.code for finding in (*plan.findings, *recover(new, plan, source))]


def account(days_to_keep: int, access: AccessSpec | None = ACCESS_FILE) -> Account:
    cluster = captured_cluster(schedule={"rate": "1 day"})
    services = cluster.services
    services.audit_trail = services.bucket
    cluster.put("/registry/namespaces/kube-system")
    if access:
        services.access.put(access)
        record_configuration(services, ACCESS, access)
    reconcile(services, InstallationFacts())
    services.clock.advance(timedelta(days=1))
    cluster.poll()
    return Account(cluster, Replication(services.bucket, days_to_keep))


@pytest.mark.parametrize(("days_to_keep", "days"), [(30, 1), (1, 4), pytest.param(30, 33, marks=pytest.mark.slow)])
def test_a_new_stack_gets_the_files_and_the_last_capture(days_to_keep: int, days: int) -> None:
    old = account(days_to_keep)
    old.live(days)
    last = old.cluster.write()
    old.cluster.poll()

    new, codes = old.lose()

    assert codes == ["log_unsigned"]
    assert new.access.get() == ACCESS_FILE
    assert new.clusters.get(CLUSTER).transport == old.cluster.services.clusters.get(CLUSTER).transport
    point = resolve_point(new, CLUSTER, RecoveryTarget(newest=True), allow=["log_unsigned"])
    assert point.revision == last
    assert content_of(new, point, ["log_unsigned"]) == content_at(old.cluster.history, last)


def test_keeping_the_copies_fresh_adds_no_record() -> None:
    old = account(30)
    old.live(1)
    trail = old.cluster.services.audit_trail
    records = list(entries(trail, Configuration))
    old.live(1)
    assert list(entries(trail, Configuration)) == records


def test_a_stack_that_never_had_an_access_file_is_not_doubted() -> None:
    old = account(1, access=None)
    old.live(3)
    assert "access_unknown" not in old.lose()[1]


def test_copies_that_lack_the_access_file_say_so() -> None:
    """An earlier release did not write its records again."""
    old = account(30)
    services = old.cluster.services
    record_configuration(services, "_installation", WITH_COPIES)
    old.cluster.proved_backup()
    new, codes = old.lose()
    assert ("access_unknown" in codes, new.access.get()) == (True, None)


def test_a_removed_cluster_does_not_come_back_when_its_removal_has_expired() -> None:
    old = account(1)
    old.live(1)
    services = old.cluster.services
    remove_cluster(services, CLUSTER)
    for _ in range(3):
        services.clock.advance(timedelta(days=1))
        reconcile(services, WITH_COPIES)
        old.copies.run(services.clock())
    assert not list(entries(old.copies.replica, Configuration, CLUSTER))

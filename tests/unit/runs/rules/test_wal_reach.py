"""A backup warns if the write-ahead log does not reach back to the previous backup."""

from datetime import UTC, datetime

import pytest

from builders.fake_nodes import FakeNodes, nodes_spec
from builders.machine import BackupMachine
from builders.services import services_with
from builders.specs import cluster_spec
from holdfast.runs.rules.wal_reach import check_wal_reach, wal_reach_s


def listing(first: int, *hours: float) -> str:
    return "".join(f"{hour * 3600:.0f} {number:016x}-{0:016x}.wal\n" for number, hour in enumerate(hours, first))


@pytest.mark.parametrize(
    ("text", "hours"),
    [
        (listing(7, 1, 2, 3, 4, 4.1), 4),
        (listing(7, 1, 1.1, 1.2, 1.3, 73), 72),
        (listing(0, 1, 2, 3, 4, 5), 0),
        (listing(7, 1, 2), 0),
        ("stat: no file\n", 0),
    ],
)
def test_the_reach_is_known_once_etcd_has_removed_a_file(text: str, hours: int) -> None:
    assert wal_reach_s(text) == hours * 3600


@pytest.mark.parametrize(("hours", "continuous", "warns"), [(4, False, True), (7, False, False), (4, True, False)])
def test_a_short_log_matters_only_without_continuous_backup(hours: int, continuous: bool, warns: bool) -> None:
    spec = cluster_spec(schedule={"cron": "0 */6 * * *"}, continuous=continuous)
    findings = check_wal_reach(spec, [hours * 3600], datetime(2026, 10, 1, tzinfo=UTC))
    assert [each.code for each in findings] == ["wal_too_short"] * warns


def test_a_paused_schedule_has_no_interval_to_compare() -> None:
    spec = cluster_spec(schedule={"cron": "0 */6 * * *", "paused": True})
    assert not list(check_wal_reach(spec, [3600], datetime(2026, 10, 1, tzinfo=UTC)))


@pytest.mark.parametrize("own", [None, {"rate": "1 day"}])
@pytest.mark.parametrize(("rate", "warns"), [("6 hours", True), ("1 hour", False)])
def test_a_member_of_a_group_is_compared_with_the_groups_schedule(rate: str, warns: bool, own: object) -> None:
    services = services_with(nodes_spec("prod-2", group="site", schedule=own))
    services.clusters.put(cluster_spec("prod-1", group="site", schedule={"rate": rate, "group": True}), replace=True)
    services.transport = FakeNodes(services, wal_files=listing(7, 1, 2, 3, 4, 4.1)).transport()

    outcome = BackupMachine(services).execute("prod-2", services.clock())

    assert outcome.status == "succeeded"
    assert any("write-ahead log covers about 4.0 h" in each for each in outcome.warnings) == warns

"""Holds, locks and retention on each store: removed backups lose every version, and kept ones stay intact."""

from datetime import UTC, datetime, timedelta

import pytest
from botocore.exceptions import ClientError

from builders.s3_server import LOCKED_ERROR
from builders.sites import Site
from builders.stored_backups import StackResources, StoredCluster, register_cluster
from holdfast.common.naming import backup_prefix

pytestmark = pytest.mark.exhaustive


# test_locks_contract.py and test_retention.py always run on both stores.
@pytest.fixture(params=["minio", pytest.param("ceph", marks=pytest.mark.exhaustive)])
def site(request: pytest.FixtureRequest) -> Site:
    found: Site = request.getfixturevalue(request.param)
    return found


@pytest.fixture
def four_backups(controlled: StackResources, site: Site) -> tuple[StoredCluster, list[str]]:
    """A cluster with four verified backups, oldest first, whose retention rule now keeps only one."""
    keep = register_cluster(controlled, site)
    now = datetime.now(UTC)
    outcomes = [keep.backup(now - timedelta(days=days)) for days in (4, 3, 2, 1)]
    assert [outcome.status for outcome in outcomes] == ["succeeded"] * 4
    return keep.with_rule(keep_last=1, keep_at_least=1), [str(outcome.backup_id) for outcome in outcomes]


def verdicts(keep: StoredCluster) -> dict[str, tuple[bool, str]]:
    """Return the verdict of `holdfast retention plan` for each backup."""
    result = keep.holdfast("retention", "plan", keep.cluster)
    assert result.code == 0, result.stderr
    return {item["backup_id"]: (item["keep"], item["reason"]) for item in result.value["plan"]["verdicts"]}


def test_exactly_the_planned_backups_are_removed_once(four_backups: tuple[StoredCluster, list[str]]) -> None:
    keep, ids = four_backups
    untouched = keep.versions(backup_prefix(keep.cluster, ids[3]))
    shown = keep.holdfast("retention", "plan", keep.cluster).value
    assert [item["backup_id"] for item in shown["plan"]["verdicts"] if not item["keep"]] == ids[2::-1]
    applied = keep.holdfast("retention", "apply", keep.cluster, "--digest", shown["digest"])
    assert applied.code == 0, applied.stderr
    assert applied.value["applied"]["removed"] == ids[:3]
    for removed_id in ids[:3]:
        assert keep.versions(backup_prefix(keep.cluster, removed_id)) == []
    assert keep.versions(backup_prefix(keep.cluster, ids[3])) == untouched
    assert [entry["backup_id"] for entry in keep.list_backups()] == [ids[3]]
    again = keep.holdfast("retention", "apply", keep.cluster, "--digest", shown["digest"])
    assert (again.code, again.error["code"]) == (3, "retention_plan_changed")
    assert keep.holdfast("retention", "apply", keep.cluster, "--yes").value["applied"]["removed"] == []


def test_a_held_backup_stays_until_it_is_released(four_backups: tuple[StoredCluster, list[str]]) -> None:
    keep, ids = four_backups
    held = keep.holdfast("backup", "hold", keep.cluster, ids[0], "--reason", "before the upgrade")
    assert held.code == 0, held.stderr
    assert held.value["without_object_lock"] == []
    assert {item["held"] for item in keep.protections(ids[0])} == {True}
    is_kept, reason = verdicts(keep)[ids[0]]
    assert is_kept
    assert "held" in reason
    assert keep.holdfast("retention", "apply", keep.cluster, "--yes").value["applied"]["removed"] == ids[1:3]
    assert keep.holdfast("backup", "verify", keep.cluster, ids[0]).code == 0

    version = keep.client.head_object(Bucket=keep.snapshots, Key=keep.manifest_key(ids[0]))["VersionId"]
    with pytest.raises(ClientError, match=LOCKED_ERROR):
        keep.client.delete_object(Bucket=keep.snapshots, Key=keep.manifest_key(ids[0]), VersionId=version)

    assert keep.holdfast("backup", "unhold", keep.cluster, ids[0]).code == 0
    assert keep.holdfast("retention", "apply", keep.cluster, "--yes").value["applied"]["removed"] == [ids[0]]
    assert keep.versions(backup_prefix(keep.cluster, ids[0])) == []


def test_a_locked_backup_is_reported_and_stays_intact(four_backups: tuple[StoredCluster, list[str]]) -> None:
    keep, ids = four_backups
    until = datetime.now(UTC) + timedelta(days=2)
    for key in keep.keys_of(ids[1]):
        keep.services.locks.lock(key, "governance", until)
    before = keep.versions(backup_prefix(keep.cluster, ids[1]))
    is_kept, reason = verdicts(keep)[ids[1]]
    assert is_kept
    assert f"locked until {until:%Y-%m-%d}" in reason
    assert keep.holdfast("retention", "apply", keep.cluster, "--yes").value["applied"]["removed"] == [ids[0], ids[2]]
    assert keep.versions(backup_prefix(keep.cluster, ids[1])) == before
    assert keep.holdfast("backup", "verify", keep.cluster, ids[1], "--no-record").code == 0


def test_a_backup_that_is_locked_after_the_plan_was_made_loses_nothing(
    four_backups: tuple[StoredCluster, list[str]],
) -> None:
    keep, ids = four_backups
    shown = keep.holdfast("retention", "plan", keep.cluster).value
    until = datetime.now(UTC) + timedelta(days=2)
    for key in keep.keys_of(ids[0]):
        keep.services.locks.lock(key, "compliance", until)
    before = keep.versions(backup_prefix(keep.cluster, ids[0]))
    keep.holdfast("retention", "apply", keep.cluster, "--digest", shown["digest"])
    assert keep.versions(backup_prefix(keep.cluster, ids[0])) == before
    assert keep.holdfast("backup", "verify", keep.cluster, ids[0], "--no-record").code == 0


@pytest.mark.parametrize("mode", ["governance", "compliance"])
def test_configured_lock_protects_every_backup_once_it_is_sealed(
    controlled: StackResources, site: Site, mode: str
) -> None:
    keep = register_cluster(
        controlled, site, lock={"mode": mode, "days": 3}, retention={"keep_last": 1, "keep_at_least": 1}
    )
    now = datetime.now(UTC)
    first, second = (str(keep.backup(now - timedelta(hours=hours)).backup_id) for hours in (2, 1))
    assert [entry["state"] for entry in keep.list_backups()] == ["verified", "verified"]
    for row in keep.protections(first):
        if row["key"] == keep.manifest_key(first) or row["key"].endswith("snapshot.db.zst"):
            assert row["mode"] == mode
    is_kept, reason = verdicts(keep)[first]
    assert (is_kept, "locked until" in reason) == (True, True)
    key = keep.manifest_key(second)
    version = keep.client.head_object(Bucket=keep.snapshots, Key=key)["VersionId"]
    with pytest.raises(ClientError, match=LOCKED_ERROR):
        keep.client.delete_object(Bucket=keep.snapshots, Key=key, VersionId=version)

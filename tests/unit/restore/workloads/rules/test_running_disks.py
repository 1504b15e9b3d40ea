"""Which volumes and claims a restore keeps. scenario/test_production.py has the real controllers judge the result."""

import random

import pytest

from builders.running import Mixed, changed, disk, named, node, owned_by, pod, revision, using, workload
from builders.undoes import Object
from holdfast.objects.rules.manifest import dig

BASE = [named("Namespace", "shop"), node("w1"), node("w2")]
DB = workload("StatefulSet", name="db")
FIRST, SECOND = (pod("db-0", DB, f"w{number}", number=number, **using("data")) for number in (1, 2))
OLD, LIVE = disk("old", "data"), disk("live", "data")
POLICY = "spec persistentVolumeReclaimPolicy"
TERMINATING = "metadata deletionTimestamp", "2026-01-01T00:00:00Z"


def mixed(backup: list[Object], newest: list[Object]) -> Mixed:
    return Mixed([*BASE, DB, revision(DB), *backup], [*BASE, DB, revision(DB), *newest])


def policy(volume: Object) -> str:
    return str(dig(volume, *POLICY.split()))


def released(volume: Object, to: str = "Retain") -> Object:
    return changed(changed(volume, "status phase", "Released"), POLICY, to)


@pytest.mark.parametrize("remains", [[], [released(OLD[0], "Delete")]])
def test_a_claim_keeps_its_live_volume_and_its_pod_if_the_old_one_is_deleted(remains: list[Object]) -> None:
    result = mixed([*OLD, FIRST], [*LIVE, SECOND, *remains])
    assert [result[each] for each in (*LIVE, SECOND)] == [*LIVE, SECOND]
    assert (result[OLD[0]], result.selection.effects) == (remains[0] if remains else {}, ())


def test_a_claim_gets_its_retained_volume_back_and_the_other_is_retained_and_named() -> None:
    result = mixed([*OLD, FIRST], [*LIVE, SECOND, released(OLD[0])])
    assert (result[OLD[1]], result[OLD[0]]) == (OLD[1], changed(OLD[0], POLICY, "Retain"))
    assert result[LIVE[0]] == released(LIVE[0])
    assert (result.pods, result.named("disk_swapped")) == ({"db-0-1": "Pending w1"}, ["shop/data"])


def test_a_retained_volume_whose_record_was_deleted_returns_unbound_and_is_named() -> None:
    old = disk("old", "data", "Retain")
    result = mixed([*old, FIRST], [*LIVE, SECOND])
    assert (result[LIVE[1]], result[old[0]], result.named("volume_retained")) == (LIVE[1], released(old[0]), ["old"])


def test_a_returning_pod_is_scheduled_again_if_its_claim_has_another_volume() -> None:
    assert mixed([*OLD, FIRST], LIVE).pods == {"db-0-1": "Pending"}


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_claim_keeps_its_size(is_deleted: bool) -> None:
    volume, claim = disk("old", "data", size="5Gi")
    result = mixed(OLD, [released(volume)] if is_deleted else [volume, claim])
    sizes = result[volume]["spec"]["capacity"], result[claim]["spec"]["resources"]["requests"]
    assert (sizes, result[volume]["status"]["phase"]) == (({"storage": "5Gi"},) * 2, "Bound")


@pytest.mark.parametrize("deleted", [(0,), (1,), (0, 1)])
def test_a_pending_deletion_is_undone(deleted: tuple[int, ...]) -> None:
    newest = [changed(each, *TERMINATING) if number in deleted else each for number, each in enumerate(OLD)]
    result = mixed([*OLD, FIRST], [*newest, FIRST])
    assert [result[each] for each in (*OLD, FIRST)] == [*OLD, FIRST]


@pytest.mark.parametrize(("before", "now"), [("Delete", "Retain"), ("Retain", "Delete")])
def test_a_volume_is_retained_if_either_state_says_so(before: str, now: str) -> None:
    assert policy(mixed(disk("d", "data", before), disk("d", "data", now))[disk("d", "data")[0]]) == "Retain"


def test_a_later_claim_outlives_an_owner_that_disappears() -> None:
    later = workload("StatefulSet", name="later")
    claim = LIVE[1] | {"metadata": LIVE[1]["metadata"] | owned_by(later)}
    result = mixed([], [later, LIVE[0], claim])
    assert (result[claim]["metadata"]["ownerReferences"], result[LIVE[0]]) == ([], LIVE[0])


@pytest.mark.parametrize(("when_scaled", "after"), [("Retain", "Delete"), ("Delete", "Retain")])
def test_a_scale_down_cannot_delete_a_later_disk(when_scaled: str, after: str) -> None:
    db = workload("StatefulSet", name="my-db", persistentVolumeClaimRetentionPolicy={"whenScaled": when_scaled})
    volume, claim = disk("second", "data-my-db-1")
    result = mixed([db], [changed(db, "spec replicas", 2), volume, claim])
    assert (result[claim], policy(result[volume])) == (claim, after)
    assert result.named("volume_retained") == ["second"] * (after == "Retain")


@pytest.mark.parametrize("replicas", [1, 2])
def test_a_scale_down_cannot_delete_a_disk_that_the_backup_has_too(replicas: int) -> None:
    db = workload("StatefulSet", name="b", persistentVolumeClaimRetentionPolicy={"whenScaled": "Delete"})
    volume, claim = disk("second", "data-b-1")
    users = [pod("b-1", db, **using("data-b-1"))] * (replicas - 1)
    result = mixed([db, volume, claim], [changed(db, "spec replicas", replicas), *users, volume, claim])
    assert (policy(result[volume]), result.named("volume_retained")) == (
        ("Retain", ["second"]) if users else ("Delete", [])
    )


def test_a_volume_whose_namespace_disappears_is_reserved_for_its_claim() -> None:
    result = Mixed([], [*BASE, *LIVE])
    reference = result[LIVE[0]]["spec"]["claimRef"]
    assert (result[LIVE[1]], policy(result[LIVE[0]]), result.named("volume_retained")) == ({}, "Retain", ["live"])
    assert (reference["namespace"], reference["name"], "uid" in reference) == ("shop", "data", False)


def test_a_volume_stays_with_the_claim_that_has_taken_it() -> None:
    volume, claim = disk("old", "other")
    volume, claim = changed(volume, "spec claimRef uid", "other"), changed(claim, "metadata uid", "other")
    result = mixed(OLD, [volume, claim])
    assert (result[volume], result[claim], result.named("disk_gone")) == (volume, claim, ["shop/data"])


def test_a_disk_that_was_imported_again_cannot_be_deleted_through_its_old_volume() -> None:
    volume, claim = disk("imported", "other")
    result = mixed(OLD, [changed(volume, "spec csi volumeHandle", "old"), claim])
    assert policy(result[OLD[0]]) == "Retain"


@pytest.mark.parametrize("prefix", ["", "handle-"])
def test_a_storage_drivers_records_follow_their_volume(prefix: str) -> None:
    def driver(name: str, replica: str = "a") -> list[Object]:
        record = named("Volume", f"shop/{prefix}{name}", apiVersion="longhorn.io/v1beta2")
        return [
            record,
            named("Replica", f"shop/{name}-r-{replica}", owned_by(record), apiVersion="longhorn.io/v1beta2"),
        ]

    def state(name: str, replica: str = "a") -> list[Object]:
        volume, claim = disk(name, "data")
        return [*driver(name, replica), changed(volume, "spec csi volumeHandle", prefix + name), claim]

    result = mixed(state("old"), [*state("live"), *driver("lively")])
    assert [result[each] for each in (*driver("old"), *driver("lively"))] == [{}] * 4
    assert [result[each] for each in driver("live")] == driver("live")
    rebuilt = mixed(state("old"), state("old", "b"))
    assert [bool(rebuilt[driver("old", each)[1]]) for each in "ab"] == [False, True]


def _random_disks(chance: random.Random) -> list[Object]:
    objects = []
    for name, claim in zip(chance.sample("abcd", 3), chance.sample(["x", "y", "z"], 3), strict=True):
        volume, bound = disk(name, claim, chance.choice(["Delete", "Retain"]))
        volume, bound = changed(volume, "spec claimRef uid", name + claim), changed(bound, "metadata uid", name + claim)
        free = changed(changed(volume, "spec claimRef", None), "status phase", "Available")
        objects += chance.choice([[volume, bound], [volume, bound], [released(volume)], [free], []])
    return objects


def test_no_disk_with_data_is_ever_forgotten_deleted_or_offered_to_a_stranger() -> None:
    for seed in range(1000):
        chance = random.Random(seed)
        backup, newest = _random_disks(chance), _random_disks(chance)
        result = Mixed([*BASE[: chance.randint(0, 1) or bool(backup)], *backup], [*BASE, *newest])
        claims = {each["metadata"]["uid"]: each for each in result.objects.values() if each["kind"].endswith("Claim")}
        for volume in (each for each in newest if dig(each, "spec", "claimRef")):
            after, name = result[volume], volume["metadata"]["name"]
            assert after["spec"]["claimRef"]["name"] == volume["spec"]["claimRef"]["name"], seed
            is_bound = dig(claims.get(after["spec"]["claimRef"].get("uid")), "spec", "volumeName") == name
            assert is_bound or policy(after) == "Retain", seed

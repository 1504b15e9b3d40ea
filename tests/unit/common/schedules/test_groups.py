"""Which clusters are backed up together, in which order, and on which schedule."""

import pytest

from builders.specs import cluster_spec
from holdfast.common.schedules.groups import group_members, refuse_second_group_schedule, with_effective_schedules
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.cluster import ClusterSpec

NIGHTLY = {"cron": "0 1 * * *", "group": True}


def member(name: str, **changes: object) -> ClusterSpec:
    return cluster_spec(name, **{"group": "site-a", "schedule": None} | changes)


ADMIN = member("m-admin", schedule=NIGHTLY)
SITE = (member("a-user"), ADMIN, member("z-user"), member("elsewhere", group="site-b"))


def test_the_cluster_with_the_schedule_comes_first() -> None:
    assert [spec.id for spec in group_members(SITE, "site-a")] == ["m-admin", "a-user", "z-user"]


def test_a_group_without_clusters_is_unknown() -> None:
    with pytest.raises(PermanentError) as error:
        group_members(SITE, "site-c")
    assert error.value.code == "group_unknown"


def test_members_inherit_the_schedule_of_the_group() -> None:
    own = member("own", schedule={"cron": "0 5 * * *"})
    scheduled = {spec.id: spec.schedule for spec in with_effective_schedules((*SITE, own))}
    assert scheduled["a-user"] == scheduled["z-user"] == ADMIN.schedule
    assert (scheduled["elsewhere"], scheduled["own"]) == (None, own.schedule)


def test_a_second_schedule_of_the_same_group_is_refused() -> None:
    with pytest.raises(RefusedError) as error:
        refuse_second_group_schedule(SITE, member("a-user", schedule=NIGHTLY))
    assert error.value.code == "group_scheduled"
    refuse_second_group_schedule(SITE, ADMIN)
    refuse_second_group_schedule(SITE, member("other", group="site-b", schedule=NIGHTLY))


@pytest.mark.parametrize("changes", [{"group": None}, {"schedule": NIGHTLY | {"adopt": True}}])
def test_group_schedule_needs_a_group_and_cannot_adopt(changes: dict[str, object]) -> None:
    with pytest.raises(ValueError, match="schedule"):
        member("m-admin", **{"schedule": NIGHTLY} | changes)

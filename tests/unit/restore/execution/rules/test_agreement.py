"""Comparing the nodes' reports with each other and with the backup."""

from dataclasses import replace
from typing import Any

import pytest

from builders.restore_shapes import (
    KUBEADM,
    NOW,
    RUN,
    Shape,
    backup,
    facts,
    observed_cluster,
    one_down,
    replacement,
    request,
    spec,
    survey,
)
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.errors import PermanentError
from holdfast.models.restore import RestorePlan
from holdfast.restore.execution.rules.agreement import check_agreement
from holdfast.restore.execution.rules.restore_plan import REVISIONS_PER_S, plan_restore
from holdfast.restore.execution.rules.restored_hash import hash_after_restore
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.replace_plan import plan_replacement

SHAPE = Shape(members=2)


def plan(*, bumps: bool, chosen: ChosenBackup | None = None) -> RestorePlan:
    surveys = tuple(survey(SHAPE, node) for node in SHAPE.nodes)
    before = ObservedCluster(surveys=surveys, facts={each.node: facts(each, tool_bumps=bumps) for each in surveys})
    return plan_restore(
        KUBEADM,
        spec(SHAPE),
        before,
        chosen or backup(SHAPE),
        request(),
        run_id=RUN,
        token="t",
        emergency=None,
        findings=(),
        now=NOW,
    )


def error_code(name: str, step: str, one: dict[str, Any], other: dict[str, Any], restore_plan: RestorePlan) -> str:
    """Return the error code, or "" if the reports agree."""
    try:
        check_agreement(name, restore_plan.step(step), {"n1": one, "n2": other}, restore_plan)
    except PermanentError as error:
        return error.code
    return ""


BUMPED = int(NOW.timestamp()) * REVISIONS_PER_S - 9_000
REBUILT = {"members": ["a1", "b2"], "bumped": BUMPED, "tool": "etcdutl 3.5.21"}
NOT_BUMPED = REBUILT | {"bumped": 0}


@pytest.mark.parametrize(
    ("one", "other", "bumps", "code"),
    [
        (REBUILT, REBUILT, True, ""),
        (REBUILT, REBUILT | {"members": ["b2", "a1"]}, True, ""),
        (REBUILT, REBUILT | {"members": ["a1", "b3"]}, True, "members_differ"),
        (REBUILT, NOT_BUMPED, True, "members_differ"),
        (NOT_BUMPED, NOT_BUMPED, True, "members_differ"),
        (NOT_BUMPED, NOT_BUMPED, False, ""),
        (REBUILT, REBUILT, False, "members_differ"),
    ],
)
def test_all_nodes_must_rebuild_the_same_members_with_the_requested_bump(
    one: dict[str, Any], other: dict[str, Any], bumps: bool, code: str
) -> None:
    assert error_code("same-members", "rebuild", one, other, plan(bumps=bumps)) == code


AT = {"at": 9_000, "revision": 9_000, "hash": 4242, "compact_revision": 0}
AT_NEWEST = AT | {"at": 0}


@pytest.mark.parametrize(
    ("one", "other", "bumps", "code"),
    [
        (AT, AT, False, ""),
        (AT, AT | {"revision": 9_003}, False, ""),
        (AT, AT | {"hash": 1}, False, "hash_differs"),
        (AT, AT | {"hash": 1, "revision": 9_003}, False, "hash_differs"),
        (AT | {"hash": 1}, AT | {"hash": 1}, False, "hash_differs"),
        (AT | {"hash": 1}, AT | {"hash": 1}, True, ""),
        (AT, AT | {"hash": 1}, True, "hash_differs"),
        (AT, AT | {"compact_revision": 8_000}, False, "hash_not_compared"),
        (AT_NEWEST, AT_NEWEST, True, ""),
        (AT_NEWEST, AT_NEWEST | {"hash": 1}, True, "hash_differs"),
        (AT_NEWEST, AT_NEWEST | {"hash": 1, "revision": 9_003}, True, "hash_not_compared"),
        (AT_NEWEST, AT | {"at": 8_999}, True, "hash_not_compared"),
    ],
)
def test_hashes_must_match_each_other_and_without_a_bump_also_the_backup(
    one: dict[str, Any], other: dict[str, Any], bumps: bool, code: str
) -> None:
    assert error_code("same-hash", "etcd-ready", one, other, plan(bumps=bumps)) == code


BUMPED_REVISION = BUMPED + 9_000
AT_BUMPED = {"at": BUMPED_REVISION, "revision": BUMPED_REVISION, "hash": 0, "compact_revision": BUMPED_REVISION}


def test_members_with_a_bumped_revision_match_the_backup() -> None:
    chosen = backup(SHAPE)
    assert chosen.verified
    database = chosen.verified.database.model_copy(update={"living_crc": 77})
    restore_plan = plan(
        bumps=True, chosen=replace(chosen, verified=chosen.verified.model_copy(update={"database": database}))
    )
    expected = hash_after_restore(database, BUMPED)
    assert expected
    good = AT_BUMPED | {"hash": expected.hash}
    assert error_code("same-hash", "etcd-ready", good, good, restore_plan) == ""
    assert (
        error_code("same-hash", "etcd-ready", good | {"at": 0, "alike": 2}, good | {"at": 0, "alike": 2}, restore_plan)
        == ""
    )
    assert error_code("same-hash", "etcd-ready", AT_BUMPED, AT_BUMPED, restore_plan) == "hash_differs"
    assert error_code("same-hash", "etcd-ready", AT_BUMPED, AT_BUMPED, plan(bumps=True)) == ""


def test_members_under_writes_are_compared_at_their_own_revisions() -> None:
    """A replacement's plan has no revision, and its cluster keeps accepting writes."""
    shape = Shape()
    restore_plan = plan_replacement(
        KUBEADM, spec(shape), one_down(shape), "n3", replacement(), run_id=RUN, emergency=None, findings=(), now=NOW
    )
    step = restore_plan.step("etcd-ready")
    reports = {
        "n1": AT_NEWEST | {"alike": 3},
        "n2": AT_NEWEST | {"alike": 3, "revision": 9_001, "hash": 7},
        "n3": AT_NEWEST | {"alike": 3, "revision": 9_002, "hash": 8},
    }
    check_agreement("same-hash", step, reports, restore_plan)
    for one, code in (
        ({"alike": 2}, "hash_not_compared"),
        ({"alike": 0}, "hash_not_compared"),
        ({"revision": 9_001, "hash": 9}, "hash_differs"),
    ):
        with pytest.raises(PermanentError) as caught:
            check_agreement("same-hash", step, reports | {"n1": reports["n1"] | one}, restore_plan)
        assert caught.value.code == code


def test_object_counts_must_match_the_backup() -> None:
    restore_plan = plan(bumps=False)
    step = restore_plan.step("count-keys")
    counted = {"revision": 9_000, "keys": 13, "other": 2, "resources": {"pods": 7, "secrets": 4}}
    check_agreement("same-counts", step, {"n1": counted}, restore_plan)
    for resources in ({"pods": 7}, {"pods": 8, "secrets": 4}, {"pods": 7, "secrets": 4, "more": 1}):
        with pytest.raises(PermanentError) as caught:
            check_agreement("same-counts", step, {"n1": counted | {"resources": resources}}, restore_plan)
        assert caught.value.code == "counts_differ"
    with pytest.raises(PermanentError):
        check_agreement("same-counts", step, {"n1": counted | {"other": 3}}, restore_plan)


def test_below_another_prefix_the_total_is_compared() -> None:
    restore_plan = plan(bumps=False).model_copy(update={"counts": {"other keys": 13}})
    step, counted = restore_plan.step("count-keys"), {"other": 11, "resources": {"pods": 2}}
    check_agreement("same-counts", step, {"n1": counted}, restore_plan)
    with pytest.raises(PermanentError, match="12 of 13"):
        check_agreement("same-counts", step, {"n1": counted | {"other": 10}}, restore_plan)


def test_without_counts_nothing_is_compared() -> None:
    restore_plan = plan(bumps=False).model_copy(update={"counts": {}})
    check_agreement("same-counts", restore_plan.step("count-keys"), {"n1": {"resources": {"pods": 1}}}, restore_plan)


WITH_LEADER = {"cluster_id": "c", "leader": "a1"}


@pytest.mark.parametrize(
    ("other", "code"),
    [
        (WITH_LEADER, ""),
        (WITH_LEADER | {"leader": "b2"}, "leaders_differ"),
        (WITH_LEADER | {"cluster_id": "d"}, "leaders_differ"),
        (WITH_LEADER | {"leader": "0"}, "leaders_differ"),
    ],
)
def test_all_members_follow_one_leader(other: dict[str, Any], code: str) -> None:
    assert error_code("one-leader", "etcd-ready", WITH_LEADER, other, plan(bumps=True)) == code


def test_plan_uses_only_existing_checks() -> None:
    restore_plan = plan(bumps=True)
    names = {name for step in restore_plan.steps for name in step.agree}
    assert names == {"same-members", "same-hash", "same-counts", "one-leader"}
    assert observed_cluster(SHAPE).etcd is None

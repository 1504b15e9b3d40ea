"""Merging the reports of several etcd members."""

import pytest

from builders.etcd_facts import failure, member, status
from builders.node_facts import GIB, node_etcd, survey, tools_without
from holdfast.backup.rules.node_requirements import why_unusable
from holdfast.errors import RefusedError
from holdfast.models.etcd import Alarm
from holdfast.runs.rules.node_facts import merge_etcd_reports, unusable_nodes


def test_each_member_has_one_status_whatever_the_order() -> None:
    facts = merge_etcd_reports((), (node_etcd(3), node_etcd(1), node_etcd(2)), (failure(4),))
    assert [each.member_id for each in facts.statuses] == ["a1", "a2", "a3"]
    assert (facts.cluster_id, facts.failures) == ("c", (failure(4),))


def test_two_nodes_that_report_the_same_member_yield_one_status() -> None:
    assert len(merge_etcd_reports((), (node_etcd(1), node_etcd(1, node="n9")), ()).statuses) == 1


def test_nodes_of_two_clusters_are_refused_with_their_names() -> None:
    with pytest.raises(RefusedError, match="n2 is in other") as caught:
        merge_etcd_reports((), (node_etcd(1), node_etcd(2, cluster="other")), ())
    assert caught.value.code == "etcd_clusters_differ"


def test_member_list_comes_from_the_most_advanced_voter() -> None:
    old = node_etcd(1, members=1, status=status(1, applied=10))
    learner = node_etcd(2, members=2, status=status(2, applied=99, is_learner=True))
    newest = node_etcd(3, members=3, status=status(3, applied=50))
    assert merge_etcd_reports((), (old, learner, newest), ()).members == tuple(member(each) for each in (1, 2, 3))


def test_a_list_from_a_learner_is_better_than_none() -> None:
    learner = node_etcd(2, status=status(2, is_learner=True))
    assert len(merge_etcd_reports((), (node_etcd(1, members=0), learner), ()).members) == 3


def test_listed_alarms_are_merged_with_alarms_in_statuses() -> None:
    nospace, corrupt = Alarm(member_id="a", kind="NOSPACE"), Alarm(member_id="b", kind="CORRUPT")
    with_alarm = status(2).model_copy(update={"errors": ("memberID:11 alarm:CORRUPT ",)})
    found = merge_etcd_reports(
        (), (node_etcd(1, alarms=(nospace,)), node_etcd(2, alarms=(nospace,), status=with_alarm)), ()
    )
    assert found.alarms == (nospace, corrupt)


def test_unusable_nodes_are_returned_with_the_reason() -> None:
    surveys = (
        survey(1),
        survey(2, work_free=GIB),
        survey(3, tools=tools_without("curl")),
        survey(4, data_on_work_disk=False, data_free=GIB // 2),
        survey(5, root=False),
        survey(6, tools=tools_without("crictl")),
        survey(7, etcd=None),
    )
    reasons = unusable_nodes(surveys, GIB, why_unusable)
    assert {node: reason.split(",")[0] for node, reason in reasons.items()} == {
        "n2": "1.1 GB are free in the work directory",
        "n3": "it has no curl",
        "n4": "536.9 MB are free on etcd's file system",
        "n5": "commands do not run as root there",
        "n6": "it has none of crictl",
    }


def test_a_wiped_first_member_that_leads_only_itself_does_not_count_for_the_cluster() -> None:
    alone = status(1).model_copy(update={"leader_id": "a1", "revision": 5})
    others = (node_etcd(n, status=status(n).model_copy(update={"leader_id": "a2", "revision": 900})) for n in (2, 3))
    facts = merge_etcd_reports((), (node_etcd(1, members=1, status=alone), *others), ())
    assert [each.member_id for each in facts.statuses] == ["a2", "a3"]
    assert [(each.endpoint, each.code) for each in facts.failures] == [("n1", "etcd_clusters_differ")]


def test_a_member_list_that_lacks_a_new_learner_is_no_split() -> None:
    learner = node_etcd(3, status=status(3, is_learner=True))
    assert merge_etcd_reports((), (node_etcd(1, members=2), node_etcd(2, members=2), learner), ()).failures == ()


@pytest.mark.parametrize(("revision", "strays"), [(900, ["n1"]), (100, [])])
def test_a_member_that_leads_only_itself_is_a_stray_if_a_leaderless_one_is_ahead(
    revision: int, strays: list[str]
) -> None:
    alone = node_etcd(1, members=1, status=status(1).model_copy(update={"leader_id": "a1", "revision": 400}))
    survivor = node_etcd(3, status=status(3).model_copy(update={"leader_id": "0", "revision": revision}))
    assert [each.endpoint for each in merge_etcd_reports((), (alone, survivor), ()).failures] == strays

"""Quorum arithmetic, and how a member replacement affects the quorum."""

from dataclasses import replace

import pytest

from builders.etcd_facts import etcd_facts, member, status
from builders.moves import blank
from builders.restore_shapes import (
    KUBEADM,
    NOW,
    VERSION,
    Shape,
    facts,
    observed_cluster,
    one_down,
    replacement,
    spec,
    survey,
)
from holdfast.errors import RefusedError
from holdfast.models.etcd import Alarm, EtcdFacts
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.inspection.rules.quorum import Tally, healthy_voters, quorum_of, tally
from holdfast.restore.plan.rules.checks.replace_findings import forecast_quorum, replacement_findings
from holdfast.restore.plan.rules.checks.restore_node_checks import check_cluster_health
from holdfast.restore.plan.rules.hosts.member_move import new_machine_for
from holdfast.restore.plan.rules.replace_plan import plan_replacement


@pytest.mark.parametrize(("voters", "needed"), [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (7, 4)])
def test_a_quorum_is_more_than_half(voters: int, needed: int) -> None:
    assert quorum_of(voters) == needed
    assert Tally(voters, needed).has_quorum
    assert not Tally(voters, needed - 1).has_quorum


def test_zero_voters_have_no_quorum() -> None:
    assert not Tally(0, 0).has_quorum


def test_only_voters_with_a_leader_and_no_corruption_are_healthy() -> None:
    result = etcd_facts(
        status(1),
        status(2, leader=0),
        status(3, is_learner=True),
        status(4),
        members=(member(1), member(2), member(3, is_learner=True), member(4), member(5)),
        alarms=(Alarm(member_id="a4", kind="CORRUPT"),),
    )
    assert healthy_voters(result) == {"a1"}
    assert tally(result) == Tally(voters=4, healthy=1)


def test_responding_members_are_counted_without_a_member_list() -> None:
    assert tally(etcd_facts(status(1), members=())) == Tally(voters=1, healthy=1)


@pytest.mark.parametrize(("responding", "refused"), [((1,), False), ((1, 2), True)])
def test_health_is_judged_by_all_member_nodes_if_the_member_list_is_unavailable(
    responding: tuple[int, ...], refused: bool
) -> None:
    """Right after a loss of quorum, the last member still reports a leader."""
    etcd = etcd_facts(*map(status, responding), members=())
    observed = replace(observed_cluster(Shape(members=3)), etcd=etcd, members=())
    assert [finding.code for finding in check_cluster_health(observed)] == (["cluster_healthy"] if refused else [])


def codes(before: ObservedCluster, node: str = "n3", shape: Shape | None = None) -> list[tuple[str, str]]:
    result = replacement_findings(KUBEADM, spec(shape or Shape()), before, node, replacement(node), NOW)
    return [(finding.level, finding.code) for finding in result]


def test_no_restore_is_advised_while_the_only_member_is_healthy() -> None:
    shape, observed = cluster(1)
    findings = replacement_findings(KUBEADM, spec(shape), observed, "n1", replacement("n1"), NOW)
    (hint,) = (each.hint for each in findings if each.code == "quorum_would_be_lost")
    assert hint.endswith("holdfast member status prod-1")


def cluster(members: int, *down: int) -> tuple[Shape, ObservedCluster]:
    shape = Shape(members=members)
    alive = [number for number in range(1, members + 1) if number not in down]
    etcd = etcd_facts(
        *(status(number, leader=alive[0], version=VERSION) for number in alive),
        members=tuple(member(number) for number in range(1, members + 1)),
    )
    return shape, observed_cluster(shape, etcd=etcd, nodes={f"a{number}": f"n{number}" for number in alive})


@pytest.mark.parametrize(
    ("members", "down", "allowed"),
    [
        (3, (3,), True),
        (3, (2, 3), False),
        (1, (1,), False),
        (2, (1,), False),
        (4, (3,), True),
        (4, (3, 4), False),
        (5, (3,), True),
        (5, (3, 4), True),
        (5, (2, 3, 4), False),
    ],
)
def test_a_replacement_needs_a_quorum_before_and_after(members: int, down: tuple[int, ...], *, allowed: bool) -> None:
    if len(down) == members:
        shape = Shape(members=members)
        before = observed_cluster(shape)
    else:
        shape, before = cluster(members, *down)
    node = f"n{down[0]}"
    assert codes(before, node, shape) == ([] if allowed else [("refuse", "quorum_would_be_lost")])


def test_forecast_has_a_tally_for_each_stage() -> None:
    forecast = forecast_quorum(one_down(Shape()), "n3")
    assert forecast is not None
    assert (forecast.before, forecast.after_removal, forecast.after_promotion) == (
        Tally(3, 2),
        Tally(2, 2),
        Tally(3, 3),
    )


def test_already_removed_member_is_only_added() -> None:
    shape, before = cluster(3, 3)
    assert before.etcd is not None
    two = before.etcd.model_copy(update={"members": (member(1), member(2))})
    before = replace(before, etcd=two, members=two.members)
    assert codes(before) == []
    plan = plan_replacement(
        KUBEADM, spec(shape), before, "n3", replacement(), run_id="r-1", emergency=None, findings=(), now=NOW
    )
    names = [step.name for step in plan.steps]
    assert "remove-member" not in names
    assert next(step.name for step in plan.steps if step.no_return) == "put-aside"
    assert plan.step("etcd-ready").commands[0].values["voters"] == "3"


def test_learner_from_an_earlier_attempt_is_removed_first() -> None:
    shape, before = cluster(3, 3)
    assert before.etcd is not None
    members = (member(1), member(2), member(3, name="", is_learner=True))
    before = replace(before, etcd=before.etcd.model_copy(update={"members": members}), members=members)
    assert codes(before) == []
    plan = plan_replacement(
        KUBEADM, spec(shape), before, "n3", replacement(), run_id="r-1", emergency=None, findings=(), now=NOW
    )
    assert plan.step("remove-member").commands[0].values["member_id"] == "a3"
    assert plan.step("etcd-ready").commands[0].values["voters"] == "3"


def test_a_healthy_member_is_not_replaced() -> None:
    _, before = cluster(3)
    assert codes(before) == [("refuse", "member_healthy")]


@pytest.mark.parametrize("unhealthy", [status(3, leader=0), status(3)])
def test_responding_but_unhealthy_member_is_replaced(unhealthy: object) -> None:
    _, before = cluster(3, 3)
    assert before.etcd is not None
    alarms = () if unhealthy.leader_id == "0" else (Alarm(member_id="a3", kind="CORRUPT"),)  # type: ignore[attr-defined]
    etcd: EtcdFacts = before.etcd.model_copy(update={"statuses": (*before.etcd.statuses, unhealthy), "alarms": alarms})
    assert codes(replace(before, etcd=etcd, nodes={**before.nodes, "a3": "n3"})) == []


def test_half_joined_member_blocks_the_replacement() -> None:
    _, before = cluster(3, 3)
    assert before.etcd is not None
    members = (*before.etcd.members, member(4, name="", is_learner=True))
    before = replace(before, etcd=before.etcd.model_copy(update={"members": members}), members=members)
    assert codes(before) == [("refuse", "member_half_joined")]


def test_target_node_must_be_reachable_and_other_nodes_only_warn() -> None:
    shape, before = cluster(5, 3)
    remaining = tuple(each for each in before.surveys if each.node != "n3")
    assert ("refuse", "node_unreachable") in codes(replace(before, surveys=remaining), "n3", shape)
    remaining = tuple(each for each in before.surveys if each.node != "n5")
    assert codes(replace(before, surveys=remaining), "n3", shape) == [("warn", "node_unreachable")]


def test_naming_the_lost_machine_leads_to_the_command_for_the_new_one() -> None:
    shape, before = cluster(3, 3)
    observed = replace(before, surveys=(*before.surveys[:2], blank("n3")))
    finding = replacement_findings(KUBEADM, spec(shape), observed, "old-3", replacement("old-3"), NOW)[0]
    assert finding.hint.endswith("holdfast member replace prod-1 n3 --wait")


def test_the_lost_members_name_stands_for_the_only_blank_machine() -> None:
    _, before = cluster(3, 2)
    lost = before.member_list()[2].name
    observed = replace(before, surveys=(*before.surveys[:2], blank("n4")))
    assert new_machine_for(observed, ("n1", "n2", "n4"), lost) == "n4"
    assert new_machine_for(observed, ("n1", "n2", "n4"), "typo") == "typo"
    two = replace(observed, surveys=(*observed.surveys, blank("n5")))
    assert new_machine_for(two, ("n1", "n2", "n4", "n5"), lost) == lost


def test_other_guardrails_refuse_the_replacement() -> None:
    _, before = cluster(3, 3)
    node = survey(Shape(), "n3")

    def with_facts(**changes: object) -> ObservedCluster:
        return replace(before, facts={**before.facts, "n3": facts(node, **changes)})

    assert codes(before, "n9")[0] == ("refuse", "node_unknown")
    assert codes(with_facts(data_free=1)) == [("refuse", "restore_disk_short")]
    assert codes(with_facts(certificates=(("/x.crt", 0),))) == [("refuse", "certificate_expires")]
    assert codes(with_facts(unfinished=("r",))) == [("refuse", "unfinished_restore")]
    lost = tuple(each.model_copy(update={"etcd": None}) if each.node == "n3" else each for each in before.surveys)
    assert ("refuse", "layout_unknown") in codes(replace(before, surveys=lost))


def test_first_refusal_is_raised_if_no_plan_is_possible() -> None:
    _, before = cluster(3, 2, 3)
    no_members = observed_cluster(Shape())
    result = replacement_findings(KUBEADM, spec(Shape()), no_members, "n3", replacement(), NOW)
    with pytest.raises(RefusedError) as caught:
        plan_replacement(
            KUBEADM,
            spec(Shape()),
            no_members,
            "n3",
            replacement(),
            run_id="r",
            emergency=None,
            findings=result,
            now=NOW,
        )
    assert caught.value.code == "quorum_would_be_lost"
    del before

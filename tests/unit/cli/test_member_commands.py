"""`holdfast member` on doubles: health, quorum and possible replacements."""

import json

import pytest

from builders.command_line import holdfast
from builders.etcd_facts import etcd_facts, failure, member, status
from builders.fake_node_restores import restorable_cluster
from builders.messages import mentions
from builders.runs import run_record
from builders.services import services_with
from holdfast.cli.restores.member_view import member_view, quorum_line
from holdfast.models.health import CureCommand, Diagnosis
from holdfast.models.members import MemberReport, MemberRow
from holdfast.models.restore import ChangeRequest


@pytest.fixture(autouse=True)
def _no_sleep(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.sleep", lambda _: None)


def test_healthy_members_are_shown_with_their_nodes_and_nothing_to_replace() -> None:
    services, _, _ = restorable_cluster()
    result = holdfast("member", "status", "prod-1", services=services)
    assert result.code == 0, result.stderr
    assert mentions(result.stdout, "quorum: 3 of 3", "2", "needed", "1 more")
    assert "replaced" not in result.stdout
    assert result.stdout.startswith("prod-1: the cluster is healthy")
    node, row = (line.split() for line in result.stdout.splitlines() if line.startswith("n2 "))
    assert (node[-3:], row[2:5]) == (["follower", "ready", "intact"], ["n2", "healthy", "follower"])


def test_lost_member_on_a_reachable_node_is_shown_with_its_replace_command() -> None:
    services, nodes, _ = restorable_cluster()
    nodes.etcd_down = frozenset({"n3"})
    nodes.health = {name: {"data": "damaged"} for name in nodes.etcd_down}
    result = holdfast("member", "status", "prod-1", services=services)
    assert "one more failure would lose the quorum" in result.stdout
    assert result.stdout.endswith("holdfast member replace prod-1 n3 --wait\n")
    (found,) = holdfast("member", "status", "prod-1", "-o", "json", services=services).value["members"]["replacements"]
    assert (found["node"], found["refusals"]) == ("n3", [])


def test_without_quorum_no_member_can_be_replaced() -> None:
    services, nodes, _ = restorable_cluster()
    nodes.etcd_down = frozenset({"n2", "n3"})
    nodes.health = {name: {"data": "damaged"} for name in nodes.etcd_down}
    result = holdfast("member", "status", "prod-1", services=services)
    assert mentions(result.stdout, "quorum: lost", "1 of 3", "2", "needed")
    assert "member replace" not in result.stdout
    found = holdfast("member", "status", "prod-1", "-o", "json", services=services).value["members"]["replacements"]
    assert [each["refusals"][0]["code"] for each in found] == ["quorum_would_be_lost"] * 2
    assert result.stdout.endswith("holdfast restore run prod-1 --wait\n")


def test_without_a_member_list_every_node_has_a_row_and_no_member_is_denied() -> None:
    services, nodes, _ = restorable_cluster()
    nodes.etcd_down = frozenset({"n1", "n2", "n3"})
    shown = holdfast("member", "status", "prod-1", services=services).stdout
    assert [line.split()[0] for line in shown.splitlines() if " yes " in line] == ["n1", "n2", "n3"]
    assert "no member" not in shown.replace("no member responds", "")


def test_unreachable_node_is_reported_with_the_reason() -> None:
    services, nodes, _ = restorable_cluster()
    nodes.unreachable = frozenset({"n3"})
    report = holdfast("member", "status", "prod-1", "-o", "json", services=services).value["members"]
    row = next(each for each in report["members"] if each["name"] == "n3")
    assert (row["health"], row["node"], row["db_size"]) == ("no answer", "n3", None)
    assert row["problem"]
    assert [each["code"] for each in report["replacements"][0]["refusals"]] == ["node_unreachable"]


def test_members_are_shown_but_not_replaceable_with_transport_etcd() -> None:
    services = services_with()
    services.member.facts_result = etcd_facts(
        status(1), status(2), failures=(failure(3),), members=(member(1), member(2), member(3), member(4, name=""))
    )
    report = holdfast("member", "status", "prod-1", "-o", "json", services=services).value["members"]
    assert [row["health"] for row in report["members"]] == ["not started", "healthy", "healthy", "no answer"]
    assert (report["voters"], report["healthy"], report["may_fail"], report["replacements"]) == (4, 2, -1, [])
    assert "ssh or ssm" in report["notes"][0]


def test_a_survivor_that_cannot_list_the_members_is_one_of_three() -> None:
    services = services_with()
    facts = etcd_facts(status(1), failures=(failure(2), failure(3)))
    services.member.facts_result = facts.model_copy(update={"members": ()})
    assert mentions(holdfast("member", "status", "prod-1", services=services).stdout, "quorum: lost", "1 of 3")


def test_replace_starts_a_run_that_waits_for_an_approval() -> None:
    services, _, _ = restorable_cluster()
    appears = [
        lambda: services.runs.open(run_record(next(iter(services.restore_executions.payloads)), job="replace-member"))
    ]
    result = holdfast("member", "replace", "prod-1", "n3", services=services, while_waiting=appears)
    (name,) = services.restore_executions.payloads
    assert json.loads(services.restore_executions.payloads[name]) == {
        "cluster": "prod-1",
        "replace": "n3",
        "requested_by": services.identity.name,
    }
    assert ChangeRequest.model_validate_json(services.restore_executions.payloads[name]).replace == "n3"
    assert f"holdfast restore approve {name}" in result.stdout


def test_invalid_node_name_is_a_usage_error() -> None:
    services, _, _ = restorable_cluster()
    result = holdfast("member", "replace", "prod-1", "N 3;", "-o", "json", services=services)
    assert (result.code, result.error["code"], services.restore_executions.payloads) == (2, "input_invalid", {})


def test_a_command_for_the_workstation_is_not_listed_under_a_node() -> None:
    commands = (CureCommand(line="there", nodes=("n1",)), CureCommand(line="here"))
    verdict = Diagnosis(cause="unknown", summary="down", data="unknown", advice="Do this.", commands=commands)
    report = MemberReport(
        cluster_id="demo", members=(), voters=0, healthy=0, needed=1, may_fail=-1, replacements=(), verdict=verdict
    )
    assert list(member_view(report))[-4:] == ["On n1, as root:", "  there", "On this machine:", "  here"]


@pytest.mark.parametrize(("running", "words"), [(2, "1 more would bring it back"), (3, "enough members are running")])
def test_members_without_a_leader_count_towards_the_missing_quorum(running: int, words: str) -> None:
    rows = tuple(
        MemberRow(name=f"n{number}", member_id=str(number), health="no leader" if number < running else "no answer")
        for number in range(5)
    )
    report = MemberReport(
        cluster_id="prod-1", members=rows, voters=5, healthy=0, needed=3, may_fail=-3, replacements=()
    )
    assert words in quorum_line(report)

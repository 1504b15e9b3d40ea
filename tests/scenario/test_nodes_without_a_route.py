"""Nodes that Holdfast reaches, but that have no route to the store."""

import json

import pytest

from builders.command_line import holdfast
from builders.etcd_facts import etcd_facts, status
from builders.fake_node_backups import CLUSTER, RUN, attach_transport, leftovers, manifest_of, run, three_node_cluster
from builders.fake_node_restores import restorable_cluster, run_started_state
from builders.fake_nodes import FakeNodes, failure, nodes_spec
from builders.services import services_with
from holdfast.backup.rules.member_choice import choose_member, standby_members
from holdfast.backup.rules.store_routes import RouteReport, judge_routes
from holdfast.catalogue.catalog import load_manifest


def test_a_backup_moves_to_the_next_member_and_records_it() -> None:
    services, nodes = three_node_cluster()
    nodes.cut_off = frozenset({"n2"})
    manifest = manifest_of(services, run(services, repeat=True))
    assert (manifest.source.node, manifest.source.member_name) == ("n3", "n3")
    assert "n2 (its snapshot failed" in manifest.source.reason
    assert manifest.failed_bundle_nodes == ("n2",)
    assert leftovers(services) == []


def test_every_member_gets_an_attempt() -> None:
    services = services_with(nodes_spec(count=5))
    attach_transport(FakeNodes(services, count=5, members=5, cut_off=frozenset({"n2", "n3", "n4", "n5"})))
    assert manifest_of(services, run(services)).source.node == "n1"


def test_the_stored_plan_has_no_field_that_earlier_releases_reject() -> None:
    services, _ = three_node_cluster()
    manifest_of(services, run(services))
    assert "standbys" not in json.loads(services.reader.read(f"{CLUSTER}/runs/{RUN}/plan.json"))


@pytest.mark.parametrize("code", ["upload_unreachable", "upload_untrusted", "node_disk_full", "node_snapshot_failed"])
def test_a_restore_saves_the_writes_through_the_last_member_that_can(code: str) -> None:
    services, nodes, backup = restorable_cluster()
    nodes.snapshot_results = [failure(code)] * 2
    plan = run_started_state(services, backup=backup, allow=("cluster_healthy",))
    assert plan.emergency
    assert load_manifest(services.reader, CLUSTER, plan.emergency)[0].source.node == "n1"


def test_without_a_quorum_a_member_that_is_behind_is_no_standby() -> None:
    statuses = [
        status(number).model_copy(update={"leader_id": "0", "revision": revision, "raft_applied_index": revision})
        for number, revision in ((1, 90), (2, 100), (3, 100))
    ]
    facts = etcd_facts(*statuses)
    nodes = {each.member_id: f"n{number}" for number, each in enumerate(statuses, start=1)}
    assert [each.node for each in standby_members(facts, choose_member(facts), {}, nodes)] == ["n3"]


@pytest.mark.parametrize(
    ("cut_off", "level", "code"), [((), "", 0), (("n2",), "warn", 0), (("n1", "n2", "n3"), "refuse", 3)]
)
def test_cluster_check_names_each_node_without_a_route(cut_off: tuple[str, ...], level: str, code: int) -> None:
    services, nodes = three_node_cluster()
    attach_transport(nodes, polls=0)
    nodes.cut_off = frozenset(cut_off)
    result = holdfast("cluster", "check", CLUSTER, "-o", "json", services=services)
    findings = [each for each in json.loads(result.stdout)["check"]["findings"] if each["code"] == "upload_unreachable"]
    assert [(each["level"], each["text"].split()[0]) for each in findings] == [(level, node) for node in cut_off]
    assert result.code == code


@pytest.mark.parametrize(
    ("answer", "codes"),
    [
        ({"http": "403", "s3_error": "AccessDenied"}, []),
        ({"http": "403"}, ["upload_unreachable"]),  # a proxy's page
        ({"http": "503", "s3_error": "SlowDown"}, ["upload_unreachable"]),
        ({"curl_code": 60}, ["upload_untrusted"]),
    ],
)
def test_only_an_answer_from_the_store_proves_the_route(answer: dict[str, object], codes: list[str]) -> None:
    report = RouteReport.model_validate({"answers": [{"host": "s3.example", "curl_code": 0, **answer}]})
    assert [each.code for each in judge_routes({"n1": report}, {"n1"})] == codes

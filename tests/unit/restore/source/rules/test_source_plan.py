"""Which of the nodes' data a restore reads, and which of it may be its source."""

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from builders.changes import restore_plan
from builders.etcd_facts import etcd_facts, status
from builders.listings import DAMAGED, GOOD, Fields, day, history, state
from builders.node_copies import node_copy
from builders.restore_shapes import Shape, backup, observed_cluster, request
from holdfast.catalogue.rules.assessment import assess_backups
from holdfast.distributions import distribution_of
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.backup import MemberDoubt
from holdfast.models.data_loss import LossOnNodes
from holdfast.models.etcd import Alarm, MemberStatus
from holdfast.models.node import NodeEtcd
from holdfast.models.restore_source import NodeCopy, OwnHistory, RestoreSource, SourceSearch
from holdfast.models.salvage import SalvageReport
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.source.rules.source_plan import (
    assessment_problem,
    data_on_nodes,
    history_problem,
    is_saved_in,
    logs_on_nodes,
    may_pass_over_newer_data,
    needs_source,
    newer_data_findings,
    newest_copy,
    other_histories,
    predict_source,
    salvage_of,
    with_copied_files,
    with_overrides,
    without_own_data,
)

PLANNER = distribution_of("kubeadm").planner
# Like OpenShift's planner, whose choice of a survivor needs that distribution's surveys.
VENDOR: Any = SimpleNamespace(restores_own_data=False, restores_stopped_data=True, quorum_survivor=lambda _: "n1")


def cluster(*statuses: MemberStatus, wal_size: int = 1000, **changes: Any) -> ObservedCluster:
    """Return three nodes with a database and a write-ahead log each, on which these members respond."""
    etcd = etcd_facts(*statuses, alarms=changes.pop("alarms", ())) if statuses else None
    etcds = tuple(NodeEtcd(node=f"n{each.member_id[1:]}", cluster_id="c1", status=each) for each in statuses)
    observed = observed_cluster(Shape(), etcd=etcd, etcds=etcds, **changes)
    sizes = {"db_size": 10**8, "wal_size": wal_size}
    return replace(observed, facts={node: facts.model_copy(update=sizes) for node, facts in observed.facts.items()})


def alone(number: int, revision: int) -> MemberStatus:
    return status(number, leader=0).model_copy(update={"revision": revision})


def doubt(contradiction: Any) -> dict[str, Any]:
    return {"doubts": (MemberDoubt(member="n1", member_id="a1", contradiction=contradiction, revision=5),)}


@pytest.mark.parametrize(
    ("observed", "databases", "logs"),
    [
        pytest.param(cluster(), "file file file", "n1 n2 n3", id="all have stopped"),
        pytest.param(cluster(alone(1, 900)), "file file file", "n1 n2 n3", id="no leader"),
        pytest.param(cluster(status(1), status(2)), "snapshot snapshot file", "", id="a quorum"),
        pytest.param(cluster(status(1, is_learner=True)), "- file file", "n2 n3", id="a learner"),
        pytest.param(
            cluster(status(1), status(2), alarms=(Alarm(member_id="a1", kind="CORRUPT"),)),
            "- snapshot file",
            "",
            id="corrupt",
        ),
    ],
)
def test_a_member_with_a_leader_gives_a_snapshot_and_any_other_its_files(
    observed: ObservedCluster, databases: str, logs: str
) -> None:
    found = {data.node: "file" if data.file else "snapshot" for data in data_on_nodes(observed)}
    assert " ".join(found.get(node, "-") for node in ("n1", "n2", "n3")) == databases
    assert " ".join(log.node for log in logs_on_nodes(observed) if log.is_log) == logs


@pytest.mark.parametrize(
    ("observed", "stored", "source", "rejected"),
    [
        pytest.param(cluster(alone(1, 900), alone(2, 800)), 700, "member n1", "", id="the newest member"),
        pytest.param(cluster(alone(1, 900), alone(2, 800)), 900, "member n1", "n2", id="one is behind the backup"),
        pytest.param(cluster(alone(1, 900), alone(2, 800)), 901, "wal", "n1 n2", id="both are"),
        pytest.param(cluster(alone(1, 900), alone(2, 800), **doubt("outvoted")), 700, "member n2", "n1", id="outvoted"),
        pytest.param(cluster(alone(1, 900), alone(2, 800), **doubt("disputed")), 700, "member n2", "n1", id="disputed"),
        pytest.param(cluster(wal_size=0), 700, "file", "", id="only database files"),
    ],
)
def test_a_dry_run_predicts_the_newest_data_that_nothing_contradicts(
    observed: ObservedCluster, stored: int, source: str, rejected: str
) -> None:
    prediction = predict_source(PLANNER, observed, OwnHistory(revision=stored))
    assert prediction.source
    assert f"{prediction.source.kind} {prediction.source.node}".strip() == source
    assert " ".join(text.split()[0] for text in prediction.rejected) == rejected


@pytest.mark.parametrize(
    ("observed", "expected"),
    [
        pytest.param(cluster(alone(1, 10**8)), [("warn", "newer data on n1")], id="a member is ahead"),
        pytest.param(cluster(), [("warn", "write-ahead logs on")], id="logs"),
        pytest.param(cluster(wal_size=0), [("info", "database files on")], id="database files"),
        pytest.param(cluster(status(1), status(2), status(3)), [], id="the cluster works"),
    ],
)
def test_naming_a_backup_in_an_outage_points_out_the_nodes_data(
    observed: ObservedCluster, expected: list[tuple[str, str]]
) -> None:
    findings = newer_data_findings("prod-1", observed, backup(Shape()))
    for finding, (level, words) in zip(findings, expected, strict=True):
        assert (finding.level, words in finding.text) == (level, True)


@pytest.mark.parametrize(("members", "is_rejected"), [((), False), (("n1",), False), (("n2",), True)])
def test_if_the_revision_proves_nothing_only_known_members_count(members: tuple[str, ...], is_rejected: bool) -> None:
    assert bool(history_problem("n1", 50, OwnHistory(revision=50, nodes=members))) == is_rejected


@pytest.mark.parametrize(
    ("fields", "is_rejected"), [(GOOD, False), (state(100), False), (DAMAGED, True), (state(identity="bbbbbbbb"), True)]
)
def test_damage_or_a_wipe_rules_a_nodes_data_out_but_a_fall_does_not(fields: Fields, is_rejected: bool) -> None:
    assert bool(assessment_problem(assess_backups(history(state(), fields))[0])) == is_rejected


def test_a_member_that_a_restore_abandoned_is_not_read() -> None:
    observed = cluster(alone(1, 900))
    observed = replace(observed, etcds=(observed.etcds[0].model_copy(update={"abandoned": True}),))
    assert [data.node for data in (*data_on_nodes(observed), *logs_on_nodes(observed))] == ["n2", "n3"] * 2


def test_a_member_that_runs_on_emptied_data_is_not_read() -> None:
    loss = LossOnNodes(cluster_id="prod-1", after=day(0), before=day(1), evidence="", command="")
    assert [data.node for data in data_on_nodes(cluster(status(1), status(2), lost_data=loss))] == ["n3"]


def test_one_error_about_damage_rules_a_running_database_out() -> None:
    damaged = alone(1, 900).model_copy(update={"errors": ("no leader", "database disk image is malformed")})
    assert predict_source(PLANNER, cluster(damaged), OwnHistory()).rejected == ("n1 has a damaged database",)


def test_the_newest_readable_copy_is_saved_whatever_its_problem() -> None:
    copies = [
        node_copy("n1", 40),
        node_copy("n2", 50, problem="was wiped"),
        node_copy("n3", None, reported_revision=60),
    ]
    assert (newest_copy(copies), newest_copy(copies[2:])) == (copies[1], None)


@pytest.mark.parametrize(("reported", "expected"), [(0, True), (51, True), (50, False)])
def test_a_failed_upload_may_hide_newer_data_unless_its_revision_is_known(reported: int, expected: bool) -> None:
    chosen, unread = node_copy("n1", 50), node_copy("n2", None, is_unread=True, reported_revision=reported)
    assert may_pass_over_newer_data(SourceSearch(copies=(chosen, unread)), chosen) == expected


@pytest.mark.parametrize(("is_split", "expected"), [(False, ["n4"]), (True, ["n2", "n3", "n4"])])
def test_the_newest_sound_copy_of_every_other_history_is_kept(is_split: bool, expected: list[str]) -> None:
    chosen = node_copy("n1", 50)
    others = (
        node_copy("n3", 30, history=1),
        node_copy("n4", 35, history=1),
        node_copy("n5", 9, history=2, problem="x"),
    )
    search = SourceSearch(copies=(chosen, node_copy("n2", 45), *others), is_split=is_split)
    assert [copy.node for copy in other_histories(search, chosen)] == expected


def test_the_logs_vouch_only_for_their_own_revision_and_history() -> None:
    chosen, report = node_copy("n1", 50), SalvageReport(base="n1", base_revision=40, revision=50)
    search = SourceSearch(copies=(chosen, node_copy("n2", 45)), salvage=report)
    assert (salvage_of(search, chosen), salvage_of(search, search.copies[1])) == (report, None)
    assert salvage_of(SourceSearch(copies=search.copies), chosen) is None

    forked = salvage_of(SourceSearch(copies=(chosen, node_copy("n2", 45, history=1)), salvage=report), chosen)
    assert forked
    assert (forked.diverged, "n2" in forked.gap) == (("n2",), True)


@pytest.mark.parametrize(
    ("copies", "log_problems", "levels", "saved"),
    [
        pytest.param([node_copy("n1", 5), node_copy("n2", 6)], [], [], 1, id="all were read"),
        pytest.param([node_copy("n1", 5)], ["n1 is full"], ["warn"], 0, id="a log was not"),
        pytest.param([node_copy("n1", None, problem="failed", is_unread=True)], [], ["warn"], None, id="none was"),
        pytest.param([node_copy("n1", 5, problem="is damaged")], [], ["info"], 0, id="damaged, but saved"),
    ],
)
def test_a_plan_names_the_newest_saved_file_and_warns_about_those_that_were_not_saved(
    copies: list[NodeCopy], log_problems: list[str], levels: list[str], saved: int | None
) -> None:
    plan = with_copied_files(restore_plan(revision=100), copies, log_problems)
    assert [finding.level for finding in plan.findings if finding.code == "no_emergency_snapshot"] == levels
    assert plan.emergency == (None if saved is None else copies[saved].backup_id)


@pytest.mark.parametrize(("revision", "warnings"), [(5, 0), (101, 1)])
def test_a_saved_file_that_is_ahead_of_the_named_backup_is_pointed_out_once(revision: int, warnings: int) -> None:
    copies = [node_copy("n1", revision)]
    plan = with_copied_files(with_copied_files(restore_plan(revision=100), copies), copies)
    assert [finding.code for finding in plan.findings].count("newer_on_nodes") == warnings


@pytest.mark.parametrize(("changes", "expected"), [({}, False), ({"backup": None}, True)])
def test_a_source_is_looked_for_only_if_the_request_names_none(changes: dict[str, Any], expected: bool) -> None:
    assert needs_source(PLANNER, request(**changes)) == expected


@pytest.mark.parametrize(("kind", "expected"), [("wal", [True, True, False]), ("file", [False, True, False])])
def test_only_a_log_has_the_data_of_a_member_that_is_behind_it(kind: Any, expected: list[bool]) -> None:
    assert [is_saved_in(RestoreSource(kind=kind, revision=50), revision) for revision in (49, 50, 51)] == expected


@pytest.mark.parametrize(
    ("observed", "stored", "kind"),
    [
        pytest.param(cluster(alone(1, 900)), 900, "vendor", id="a member survives"),
        pytest.param(cluster(alone(1, 900)), 901, None, id="it is behind the backup"),
        pytest.param(cluster(status(1), status(2), status(3)), 900, None, id="the cluster works"),
        pytest.param(cluster(), 900, "wal", id="all have stopped"),
        pytest.param(cluster(wal_size=0), 900, None, id="and have no logs"),
        pytest.param(cluster(alone(1, 900), alone(2, 800), **doubt("outvoted")), 700, "member", id="one is corrupt"),
    ],
)
def test_a_vendors_script_gets_only_a_running_member_that_has_kept_up(
    observed: ObservedCluster, stored: int, kind: str | None
) -> None:
    source = predict_source(VENDOR, observed, OwnHistory(revision=stored)).source
    assert (source and source.kind) == kind


def test_without_sound_data_on_the_nodes_only_a_restore_that_allows_it_uses_a_backup() -> None:
    stored = RestoreSource(kind="backup", backup=backup(Shape()).manifest.backup_id)
    unnamed = request(backup=None)
    assert without_own_data(unnamed, stored, ["n1 is damaged"]).rejected == ("n1 is damaged",)
    with pytest.raises(RefusedError, match="n1 is damaged"):
        without_own_data(request(backup=None, quorum=True), stored, ["n1 is damaged"])
    with pytest.raises(PermanentError, match="no_verified_backup"):
        without_own_data(unnamed, None, [])


def test_an_alternative_inherits_only_the_overrides_that_are_about_the_machines() -> None:
    source = RestoreSource(kind="wal", alternatives=("restore",))
    allowing = request(allow=("cluster_healthy", "no_emergency_snapshot"))
    assert with_overrides(source, allowing).alternatives == ("restore --allow cluster_healthy",)

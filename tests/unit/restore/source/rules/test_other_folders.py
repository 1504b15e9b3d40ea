"""Lost data is recognized from the nodes alone, and the folders around the empty one are offered with care."""

import lzma
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from builders.changes import restore_plan
from builders.recorded_outages import Recording, read_recordings
from holdfast.models.data_copy import DataCopy
from holdfast.models.health import DataFolder, Peer
from holdfast.models.node import MemberContents
from holdfast.models.plan import warn
from holdfast.models.restore_source import RestoreSource
from holdfast.restore.approvals.rules.gate import why_source_is_outdated
from holdfast.restore.diagnosis.rules.emptied_data import loss_on_nodes
from holdfast.restore.inspection.rules.membership import unseen_members
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.source.rules.copy_list import reported_copies
from holdfast.restore.source.rules.source_plan import data_on_nodes, logs_on_nodes

REPORTS = Path(__file__).parents[4] / "data/outage-reports.jsonl.xz"
BAK = "/var/lib/etcd.bak/member"


@cache
def working() -> Recording:
    return next(each for each in read_recordings(lzma.decompress(REPORTS.read_bytes())) if each.title == "load")


def folder(path: str = BAK, *, minutes_ago: int = 3, **fields: Any) -> DataFolder:
    written = int((working().now - timedelta(minutes=minutes_ago)).timestamp())
    files = ((4_000_000, written), (64_000_000, written))
    return DataFolder(path=path, files=files, **{"is_own": True, "revision": 9_000} | fields)


def emptied(*folders: DataFolder, days_later: int = 0, raft_index: int = 10**6) -> Recording:
    """Its data began two minutes ago. Its certificate authority is from a few minutes before the recording."""
    recording = working()
    observed, now = recording.observed, recording.now + timedelta(days=days_later)
    assert observed.etcd
    contents = MemberContents(keys=200, cluster_uid="new", created_at=now - timedelta(minutes=2))
    statuses = tuple(each.model_copy(update={"raft_index": raft_index}) for each in observed.etcd.statuses)
    facts = {
        node: each.model_copy(update={"health": each.health.model_copy(update={"folders": folders})})
        for node, each in observed.facts.items()
        if each.health
    }
    etcd = observed.etcd.model_copy(update={"statuses": statuses})
    observed = replace(observed, facts=facts, etcd=etcd, contents=dict.fromkeys(observed.contents, contents))
    return replace(recording, observed=observed, now=now)


def running_beside(former: DataFolder, raft_index: int) -> Recording:
    recording = emptied(former)
    etcds = tuple(
        each.model_copy(update={"status": each.status.model_copy(update={"raft_index": raft_index})})
        for each in recording.observed.etcds
    )
    observed = replace(recording.observed, etcds=etcds, contents=working().observed.contents)
    return replace(recording, observed=observed)


def with_loss(recording: Recording, **fields: Any) -> ObservedCluster:
    observed = replace(recording.observed, **fields)
    loss = loss_on_nodes(emptied(folder()).observed, "prod", recording.now)
    return replace(observed, lost_data=loss)


def test_former_data_beside_a_young_etcd_is_named_and_restored() -> None:
    verdict = emptied(folder()).diagnose(has_backup=False)
    assert (verdict.cause, verdict.cure, verdict.data) == ("data_lost", "restore_own_data", "unchecked")
    assert any("/var/lib/etcd.bak" in each and "revision 9000, last written" in each for each in verdict.evidence)


def test_data_that_is_much_younger_than_its_authority_is_lost() -> None:
    verdict = emptied(days_later=30).diagnose(has_backup=False)
    assert (verdict.cause, verdict.cure, verdict.data) == ("data_lost", "restore_backup", "lost")


@pytest.mark.parametrize(
    "recording",
    [
        emptied,
        lambda: emptied(days_later=30, raft_index=50),
        lambda: emptied(folder(minutes_ago=0)),
        lambda: emptied(folder(minutes_ago=10**5)),
        lambda: emptied(folder("/var/lib/etcd-events/member", is_own=False)),
    ],
    ids=["a new cluster", "restored data", "a copy of the running data", "an earlier cluster's", "another etcd's"],
)
def test_young_data_alone_is_no_loss(recording: Callable[[], Recording]) -> None:
    assert recording().diagnose(has_backup=False).cause == "healthy"


def test_a_restore_reads_the_folders_database_and_log() -> None:
    observed = with_loss(emptied(folder()))
    assert {each.file for each in data_on_nodes(observed)} == {f"{BAK}/snap/db"}
    assert [(each.node, each.file) for each in logs_on_nodes(observed)] == [(f"n{n}", f"{BAK}/wal") for n in (1, 2, 3)]


@pytest.mark.parametrize("revisions", [(5_000, 9_000), (9_000, 5_000)])
def test_of_two_folders_on_a_node_the_higher_revision_is_restored(revisions: tuple[int, int]) -> None:
    folders = (folder(f"/var/lib/etcd.{revision}/member", revision=revision) for revision in revisions)
    observed = with_loss(emptied(*folders))
    assert {data.file for data in data_on_nodes(observed)} == {"/var/lib/etcd.9000/member/snap/db"}


@pytest.mark.parametrize(
    "path",
    [
        "/var/lib/etcd/old-20261201T101500Z",
        "/var/lib/etcd.split-20261201T101500Z/member",
        "/var/lib/rancher/k3s/server/db/etcd-old-1796120100/member",
    ],
)
def test_what_a_restore_has_set_aside_is_never_chosen(path: str) -> None:
    assert data_on_nodes(with_loss(emptied(folder(path)))) == []


def test_a_folder_that_the_cluster_ran_on_without_is_not_chosen() -> None:
    recording = emptied(folder(minutes_ago=60))
    assert data_on_nodes(with_loss(recording, backed_up_at=recording.now - timedelta(minutes=30))) == []


def test_a_folder_that_is_not_chosen_is_still_among_the_copies() -> None:
    observed = with_loss(emptied(folder(), folder("/var/lib/restored/member", is_own=False, revision=10**9)))
    objections = {each.folder: each.objection for each in reported_copies(observed) if each.folder}
    assert objections == {BAK: "", "/var/lib/restored/member": "doubted"}


def test_a_working_cluster_restores_from_no_other_folder() -> None:
    assert {each.file for each in data_on_nodes(emptied(folder()).observed)} == {None}


def test_a_member_counts_as_working_only_with_the_clusters_id_and_leader() -> None:
    observed = working().observed
    absent = next(each for each in observed.etcds if not each.status.is_leader)
    reports = [each for each in observed.etcds if each is not absent]
    member = next(each for each in observed.member_list() if each.member_id == absent.status.member_id)

    def state(**fields: str) -> str:
        own = {"member_id": member.member_id, "leader_id": absent.status.leader_id, "cluster_id": absent.cluster_id}
        peer = Peer.model_validate({"url": member.peer_urls[0], "port": "open"} | own | fields)
        return unseen_members(observed.member_list(), reports, [peer])[0].state

    assert (state(), state(cluster_id="abc"), state(leader_id=member.member_id)) == ("working", "unknown", "listening")


@pytest.mark.parametrize(("path", "is_outdated"), [(BAK, False), ("", True)])
def test_the_emptied_clusters_revision_does_not_outdate_a_plan_for_another_folder(path: str, is_outdated: bool) -> None:
    copy = DataCopy(kind="file", name="n1", condition="read", revision=409, folder=path)
    source = RestoreSource(kind="file", node="n1", revision=409, folder=copy if path else None)
    plan = restore_plan(source=source, revision=409, findings=(warn("cluster_lost_data", "it is empty", "Restore."),))
    assert bool(why_source_is_outdated(plan, 428)) == is_outdated


@pytest.mark.parametrize("has_backup", [True, False])
@pytest.mark.parametrize(("raft_index", "days_ago", "is_named"), [(5, 0, True), (5, 8, False), (10**6, 0, False)])
def test_a_manual_restore_is_not_called_healthy_beside_its_former_data(
    raft_index: int, days_ago: int, is_named: bool, has_backup: bool
) -> None:
    verdict = running_beside(folder(minutes_ago=days_ago * 24 * 60), raft_index).diagnose(has_backup=has_backup)
    assert ("later writes may be only in /var/lib/etcd.bak" in verdict.summary) == is_named


@pytest.mark.parametrize(("minutes_ago", "cause"), [(1, "healthy"), (5, "unchecked")])
def test_data_from_before_holdfasts_own_restore_raises_no_doubt(minutes_ago: int, cause: str) -> None:
    restored_at = working().now - timedelta(minutes=minutes_ago)
    recording = running_beside(folder(minutes_ago=3), raft_index=5)
    observed = replace(recording.observed, last_restore=int(restored_at.timestamp()))
    assert replace(recording, observed=observed).diagnose().cause == cause

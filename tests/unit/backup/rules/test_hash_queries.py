"""Which members are asked for which hash. scenario/test_large_cluster_comparison.py counts a real etcd's scans."""

from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from holdfast.backup.rules.comparison import conclude_comparison, difference_warnings
from holdfast.backup.rules.hash_queries import ComparedCluster, next_query
from holdfast.formats.node_output.etcd_metrics import read_compactions
from holdfast.models.comparison import Compactions, Comparison, HashProgress, MemberHash
from holdfast.models.etcd import HashKV

LARGE = ComparedCluster(("n1", "n2", "n3"), leader="n1", size=10**9, version="3.5.30", revision=900, compacted=500)
SNAPSHOT = HashKV(hash=7, revision=900, compact_revision=500)
SETTLED = Compactions(revision=500, earlier=200, has_finished_one=True, idle_s=100)
RESTARTED = Compactions(revision=500, earlier=200, has_finished_one=False)
COMPACTING = Compactions(revision=800, earlier=500, has_finished_one=True, is_running=True)
IN_TURN = ["scanned n2 900", "scanned n3 900", "scanned n1 900"]


def compare(
    cluster: ComparedCluster, *reports: Compactions | None, **odd: dict[str, HashKV | None]
) -> tuple[list[str], Comparison]:
    """Return the queries for hashes, and the result. `odd` has the answers that differ, by the kind of query."""
    progress, asked = HashProgress(), []
    while query := next_query(cluster, progress):
        answers: dict[str, Any] = dict(zip(cluster.members, reports, strict=False))
        if query.kind != "compactions":
            asked.append(f"{query.kind} {','.join(query.members)} {query.revision}")
            usual = SNAPSHOT if query.kind == "scanned" else HashKV(hash=1, revision=query.revision, compact_revision=9)
            hashes = {member: odd.get(query.kind, {}).get(member, usual) for member in query.members}
            answers = {member: MemberHash(member=member, hash_kv=hashed) for member, hashed in hashes.items()}
        progress = progress.model_copy(update={query.kind: getattr(progress, query.kind) | answers})
    return asked, conclude_comparison(SNAPSHOT, cluster.members, progress, ())


@pytest.mark.parametrize(
    ("reports", "queries", "result"),
    [
        ((SETTLED, SETTLED, SETTLED), ["stored n1,n2,n3 500"], "equal"),
        ((SETTLED, COMPACTING, COMPACTING), ["stored n1,n2,n3 500"], "equal"),
        ((SETTLED, RESTARTED, SETTLED), ["stored n1,n3 500"], "incomplete"),
        ((SETTLED, RESTARTED, RESTARTED), [], "incomplete"),
        ((None, None, None), ["stored n2 500", "stored n3 500", "stored n1 500"], "equal"),
    ],
)
def test_a_large_cluster_is_asked_only_for_what_it_has_stored(
    reports: tuple[Compactions | None, ...], queries: list[str], result: str
) -> None:
    asked, comparison = compare(LARGE, *reports)
    assert (asked, comparison.result, comparison.compared_revision) == (queries, result, 500 if queries else 0)


@pytest.mark.parametrize("changes", [{"size": 99_000_000}, {"is_suspected": True}])
def test_a_working_cluster_is_scanned_in_turn_and_its_leader_last(changes: dict[str, Any]) -> None:
    assert compare(replace(LARGE, is_routine=True, **changes))[0] == IN_TURN


def test_a_cluster_that_accepts_no_writes_is_scanned_at_once() -> None:
    assert compare(replace(LARGE, accepts_writes=False))[0] == ["scanned n1,n2,n3 900"]


@pytest.mark.parametrize(
    ("version", "report"),
    [
        ("3.4.37", SETTLED),
        ("3.5.4", SETTLED),
        ("3.6.4", RESTARTED),
        ("3.6.4", SETTLED.model_copy(update={"idle_s": 9999})),
    ],
)
def test_without_a_recent_stored_hash_a_routine_diagnosis_does_not_scan(version: str, report: Compactions) -> None:
    cluster = replace(LARGE, version=version)
    assert compare(cluster, report, report, report)[0] == IN_TURN
    assert compare(replace(cluster, is_routine=True), report, report, report)[0] == []


def test_the_only_member_of_a_large_cluster_is_not_called_equal() -> None:
    asked, comparison = compare(replace(LARGE, members=("n1",)), SETTLED)
    assert (asked, comparison.result) == ([], "incomplete")


@pytest.mark.parametrize(
    ("scan", "result", "revision"),
    [
        (SNAPSHOT.model_copy(update={"hash": 8}), "different", 900),
        (SNAPSHOT, "equal", None),
        (None, "different", 500),
        (HashKV(hash=8, revision=900, compact_revision=800), "different", 500),
    ],
    ids=["confirmed", "compacted away", "timed out", "compacted meanwhile"],
)
def test_only_a_complete_scan_overrules_a_stored_difference(
    scan: HashKV | None, result: str, revision: int | None
) -> None:
    stored = HashKV(hash=2, revision=500, compact_revision=9)
    asked, comparison = compare(LARGE, SETTLED, SETTLED, SETTLED, stored={"n3": stored}, scanned={"n3": scan})
    assert (asked[1:], comparison.result) == (IN_TURN, result)
    warnings = difference_warnings("prod-1", comparison)
    assert [f"at revision {revision}," in warning for warning in warnings] == [True] * (revision is not None)


def reading(revision: str, begun: int, finished: int) -> str:
    return (
        f"etcd_debugging_mvcc_compact_revision {revision}\n"
        "etcd_debugging_mvcc_db_compaction_last 1.8e+09\n"
        f"etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count {finished}\n"
        f"etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds_count {begun}\n"
    )


def test_a_compaction_that_no_counter_shows_yet_is_running() -> None:
    report = read_compactions(reading("500", 3, 3) + reading("1.798992806e+13", 3, 3), 1_800_000_060)
    assert report == Compactions(
        revision=17989928060000, earlier=500, has_finished_one=True, is_running=True, idle_s=60
    )


@given(st.text(max_size=20), st.text(max_size=40))
def test_any_text_is_read_or_ignored(revision: str, value: str) -> None:
    report = read_compactions(2 * reading(revision, 1, 1) + f'{{"value":"{value}"}}', 0)
    assert report is None or not report.is_running

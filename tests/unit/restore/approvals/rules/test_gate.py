"""The gate's verdicts for a run that has already stopped its cluster, and the restore history's keys.

restore/execution/test_restore_gate.py covers the verdicts before that, through whole runs.
"""

from datetime import timedelta

import pytest

from builders.changes import BACKUP, RUN, restore_plan
from builders.runs import NOON
from holdfast.catalogue.rules.restore_history import PastRestore, history_key, next_serial, parse_history
from holdfast.models.gate import Assumptions, Datastore
from holdfast.restore.approvals.rules.gate import GateFacts, Inspection, Interruption, Stage, decide

OLD = Datastore(cluster_id="c1", revision=900, has_quorum=True)
PLAN = restore_plan(revision=77, assumes=Assumptions(datastore=OLD, last_restore=5))
LATER = NOON + timedelta(hours=1)


def old(**changes: object) -> Datastore:
    return OLD.model_copy(update=changes)


@pytest.mark.parametrize(
    ("stage", "datastore", "later_backup", "action"),
    [
        pytest.param("quiet", None, None, "proceed", id="etcd died after its clients were stopped"),
        pytest.param("stopped", old(revision=950), None, "refuse", id="started again by someone"),
        pytest.param("stopped", old(revision=950, has_quorum=False), None, "back up", id="a stopped SQLite file"),
        pytest.param("irreversible", None, None, "proceed", id="still down"),
        pytest.param("irreversible", None, BACKUP, "refuse", id="ran, and is down again"),
        pytest.param("irreversible", old(revision=950), BACKUP, "back up", id="runs on its old data"),
        pytest.param("irreversible", old(revision=950, has_quorum=False), None, "try to back up", id="one old member"),
        pytest.param("irreversible", old(cluster_id="c2", revision=77), None, "proceed", id="just restored"),
        pytest.param("irreversible", old(cluster_id="c2", revision=99), None, "back up", id="restored and written to"),
        pytest.param("irreversible", old(revision=3, is_wiped=True), None, "back up", id="rebooted without data"),
        pytest.param("irreversible", old(revision=3, is_wiped=True), BACKUP, "refuse", id="reinstalled and in use"),
        pytest.param("irreversible", old(cluster_id="c2", revision=10**13), None, "refuse", id="restored manually"),
    ],
)
def test_verdict_after_the_shutdown_began(
    stage: Stage, datastore: Datastore | None, later_backup: str | None, action: str
) -> None:
    facts = GateFacts(
        now=LATER, stage=stage, interruption=Interruption(NOON, later_backup), inspection=Inspection(OLD, datastore)
    )
    assert decide(PLAN, facts).action == action


@pytest.mark.parametrize(
    ("planned", "now", "action"),
    [(2000, 4, "refuse"), (2000, 2000, "proceed"), (2000, 0, "proceed"), (0, 4, "proceed")],
)
def test_a_new_raft_log_shows_a_restore_that_kept_the_id_and_the_revision(planned: int, now: int, action: str) -> None:
    seen = Inspection(old(raft_index=planned), old(raft_index=now))
    assert decide(PLAN, GateFacts(now=LATER, stage="prepared", inspection=seen)).action == action


@pytest.mark.parametrize(("raft_index", "is_refused"), [(21, True), (94, False), (0, False)])
def test_a_short_raft_log_shows_that_a_wiped_cluster_has_been_restored(raft_index: int, *, is_refused: bool) -> None:
    seen = Inspection(old(revision=10, raft_index=13, is_wiped=True), old(revision=91, raft_index=raft_index))
    assert (decide(PLAN, GateFacts(now=LATER, stage="prepared", inspection=seen)).action == "refuse") == is_refused


@pytest.mark.parametrize(
    ("serial", "run", "action"), [(5, "known", "proceed"), (6, RUN, "proceed"), (6, "x", "refuse")]
)
def test_only_a_newer_restore_by_another_run_outdates_a_plan(serial: int, run: str, action: str) -> None:
    facts = GateFacts(now=LATER, stage="new", history=(PastRestore(serial, 1, run),))
    assert decide(PLAN, facts).action == action


def test_the_history_is_ordered_by_serial_and_ignores_foreign_keys() -> None:
    restores = (PastRestore(9, 2 * 10**13, "b"), PastRestore(10, 77, "a"))
    foreign = ("prod-1/restores/", "prod-1/restores/notes.txt", f"prod-1/restores/1.{10**19}.a.entry")
    keys = sorted((*foreign, *(history_key("prod-1", each) for each in restores)))
    assert parse_history("prod-1", keys) == restores


def test_serials_rise_although_the_clock_goes_back() -> None:
    first = PastRestore(next_serial((), LATER), 1, "a")
    assert next_serial((first,), NOON) > first.serial

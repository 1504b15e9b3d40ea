"""A process works on four backups at once. Neither a restore nor a healthy cluster waits for one that hangs."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from pathlib import Path

import pytest

from builders.data_folders import Scripted, local_runner
from builders.waiting import wait_for
from holdfast.adapters.executions.asl import Json
from holdfast.adapters.executions.runner import LocalExecutions, Runner
from holdfast.adapters.executions.turns import BACKUPS_AT_ONCE, BackupTurns
from holdfast.backup.rules.backup_plan import is_overtaken
from holdfast.common.naming import due_run_id
from holdfast.models.run import BackupRun, RunRecord

STATES = ("Started", "Snapshot", "Verify", "Retain")


def _task(state: str, following: str) -> Json:
    payload = {"state": state, "name.$": "$$.Execution.Name"}
    task = {"Type": "Task", "Resource": "arn:aws:states:::lambda:invoke", "ResultPath": None}
    ending = {"Next": following} if following else {"End": True}
    return task | {"Parameters": {"FunctionName": "f", "Payload": payload}} | ending


MACHINE = {
    "StartAt": STATES[0],
    "States": {state: _task(state, following) for state, following in pairwise((*STATES, ""))},
}


class Backups:
    """Executions whose names start with `stuck` stay in one state until they are released."""

    def __init__(self, stuck_in: str) -> None:
        self.program = Scripted(MACHINE, self._work)
        self.released, self.stuck, self._stuck_in = threading.Event(), list[str](), stuck_in
        self.runner: Runner

    def _work(self, event: Json) -> None:
        if event["name"].startswith("stuck") and event["state"] == self._stuck_in:
            self.stuck.append(event["name"])
            self.released.wait(60)

    def start(self, name: str, **request: object) -> None:
        LocalExecutions(self.runner, "backup").start(name, json.dumps(request))

    def has_succeeded(self, name: str) -> bool:
        return LocalExecutions(self.runner, "backup").view(name).status == "SUCCEEDED"


@contextmanager
def ten_stuck(folder: Path, state: str, inspection_s: float = 60) -> Iterator[Backups]:
    backups = Backups(state)
    with local_runner(folder, backups.program) as backups.runner:
        backups.runner.turns = BackupTurns(inspection_s)
        for number in range(10):
            backups.start(f"stuck-{number}")
        try:
            wait_for(lambda: len(backups.stuck) >= BACKUPS_AT_ONCE, "the first backups")
            yield backups
        finally:
            backups.runner.closing.set()
            backups.released.set()


@pytest.mark.parametrize("request_of_restore", [{"target": {"newest": True}}, {"verify": "x", "urgent": True}])
@pytest.mark.parametrize("inspection_s", [0.01, 60])
def test_only_a_restores_runs_pass_four_that_are_verifying(
    tmp_path: Path, request_of_restore: Json, inspection_s: float
) -> None:
    with ten_stuck(tmp_path, "Verify", inspection_s) as backups:
        backups.start("for-restore", **request_of_restore)
        wait_for(lambda: backups.has_succeeded("for-restore"), "the restore's run")
        assert (len(backups.stuck), backups.runner.turns.is_full) == (BACKUPS_AT_ONCE, True)
        backups.released.set()
        backups.runner.wait()
        assert all(backups.has_succeeded(f"stuck-{number}") for number in range(10))
        assert not backups.runner.turns.is_full


def test_clusters_that_hang_give_up_their_turns(tmp_path: Path) -> None:
    with ten_stuck(tmp_path, "Started", inspection_s=0.05) as backups:
        backups.start("healthy")
        wait_for(lambda: backups.has_succeeded("healthy"), "the healthy cluster's backup")
        assert not any(backups.has_succeeded(name) for name in backups.stuck)


def test_a_backup_that_never_began_is_not_reported_when_its_process_ends(tmp_path: Path) -> None:
    with ten_stuck(tmp_path, "Snapshot") as backups:
        begun = set(backups.stuck)
    program = Scripted(MACHINE)
    with local_runner(tmp_path, program) as runner:
        runner.settle()
        runner.wait()
        assert runner.table.unsettled() == []
    assert {end["name"] for end in program.ends} == begun


@pytest.mark.parametrize(
    ("minutes", "status", "is_skipped"),
    [(1, "succeeded", True), (1, "failed", False), (-1, "succeeded", False), (90, "succeeded", False)],
)
def test_the_backup_for_a_log_is_skipped_if_a_later_one_was_faster(minutes: int, status: str, is_skipped: bool) -> None:
    at = datetime(2027, 1, 9, tzinfo=UTC)
    name = due_run_id("prod-1", at)
    fields = {"cluster_id": "prod-1", "backup_id": name.removeprefix("prod-1-"), "kind": "recurring"}
    run = BackupRun.model_validate(fields | {"run_id": name, "started_at": at})
    later = {"run_id": "other", "started_at": at + timedelta(minutes=minutes), "status": status}
    assert is_overtaken(run, [RunRecord.model_validate(fields | later)], at + timedelta(minutes=5)) is is_skipped

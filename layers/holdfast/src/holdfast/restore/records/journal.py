"""The journal of a run: the progress of each step on each node.

Each record is one small object that is never overwritten:

    <cluster>/runs/<run>/steps/<step>.<node>.<attempt>.<do|undo>.<started|again|done|failed>.json

The object names alone show a run's progress, so a LIST is enough to read it. The objects hold the scripts' reports. If
a Lambda function dies between running a command and writing "done", only "started" remains. The step's directory on the
node then shows how the command ended.

Some steps repeat in rounds. Every round except the last ends with the status "again".

A step's results stay valid unless the nodes' reports disagree. In that case, every node runs the step again, with a
higher attempt number than any of the conflicting results. The same goes for a step whose effect was reverted when the
run failed (guards.py), and for one whose input has changed (later_merged_snapshot.py).
"""

import logging
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Literal, get_args

from holdfast.adapters.storage.base import ObjectReader
from holdfast.common.naming import run_key
from holdfast.errors import RefusedError
from holdfast.models.restore import ChangeRun, RestoreStep, StepRecord
from holdfast.restore.execution.rules.rounds import ROUND_VARIABLES
from holdfast.runs.services import Services

_LOG = logging.getLogger(__name__)
Status = Literal["started", "again", "done", "failed"]
# The node name used when a record holds the result of comparing all nodes' reports.
ALL_NODES = "-"
# The suffix of the step name in the record that a step's effect was reverted.
REVERTED = "-reverted"


@dataclass(frozen=True, order=True)
class Mark:
    """The fields that are encoded in a record's name."""

    step: str
    node: str
    attempt: int
    undo: bool
    status: Status

    @property
    def name(self) -> str:
        return f"{self.step}.{self.node}.{self.attempt}.{'undo' if self.undo else 'do'}.{self.status}.json"


class Journal:
    """The records of one run: those that existed when the journal was opened, and those written through it since."""

    def __init__(self, services: Services, run: ChangeRun, reader: ObjectReader | None = None) -> None:
        """Open the journal in `reader` (default: the cluster's store)."""
        self._services, self._run, self._reader = services, run, reader or services.reader
        prefix = run_key(run.cluster_id, run.run_id, "steps/")
        parsed = (_parse_mark(info.key.removeprefix(prefix)) for info in self._reader.list(prefix))
        self._marks = {mark for mark in parsed if mark}
        self._next_values: dict[tuple[str, str, int], dict[str, str]] = {}

    @property
    def marks(self) -> frozenset[Mark]:
        return frozenset(self._marks)

    def __iter__(self) -> Iterator[Mark]:
        return iter(self.marks)

    def append(self, record: StepRecord) -> None:
        mark = Mark(record.step, record.node, record.attempt, record.undo, record.status)
        if mark in self._marks:
            return
        try:
            self._services.writer.put_if_absent(self._key(mark), record.model_dump_json(indent=2).encode())
        except RefusedError as error:
            if error.code != "object_exists":  # a concurrent poll wrote the same record
                raise
        self._marks.add(mark)
        fields = {"step": mark.step, "node": mark.node, "attempt": mark.attempt, "undo": mark.undo}
        _LOG.info("%s: %s", mark.step, mark.status, extra=fields)

    def repeat(self, step: RestoreStep, now: datetime) -> None:
        """Have every node run a finished step again."""
        attempt = max(self.last_attempt(step, each.node) for each in step.commands)
        self.append(StepRecord(step=step.name, node=ALL_NODES, attempt=attempt, status="again", at=now, started_at=now))

    def attempt(self, step: str, node: str) -> int:
        """Return the current attempt number. It advances after a failure, a finished round or a disagreement."""
        last = max((mark.attempt for mark in self._marks_for(step, node)), default=1)
        if last <= (invalid := self._last_invalid_attempt(step)):
            return invalid + 1
        has_ended = any(
            mark.attempt == last and not mark.undo and mark.status in ("failed", "again")
            for mark in self._marks_for(step, node)
        )
        return last + 1 if has_ended else last

    def last_round(self, step: str, node: str) -> int:
        """Return the attempt number of the last round that ended with "again", or 0."""
        invalid = self._last_invalid_attempt(step)
        rounds = (
            mark.attempt for mark in self._marks_for(step, node) if mark.status == "again" and mark.attempt > invalid
        )
        return max(rounds, default=0)

    def next_values(self, step: str, node: str) -> dict[str, str]:
        """Return the variables that the last round set for the next one."""
        last = self.last_round(step, node)
        if not last:
            return {}
        if (step, node, last) not in self._next_values:
            stored = self._read(Mark(step, node, last, undo=False, status="again")).next
            self._next_values[step, node, last] = {name: stored[name] for name in stored if name in ROUND_VARIABLES}
        return self._next_values[step, node, last]

    def is_done(self, step: RestoreStep, node: str) -> bool:
        return any(mark.node == node for mark in self._done(step.name))

    def is_agreed(self, step: RestoreStep) -> bool:
        return not step.agree or self._last_verdict(step.name, "done") > self._last_verdict(step.name, "again")

    def was_started(self, step: RestoreStep, node: str) -> bool:
        return any(not mark.undo for mark in self._marks_for(step.name, node))

    def last_attempt(self, step: RestoreStep, node: str) -> int:
        """Return the number of the last attempt to run the step, ignoring rollbacks."""
        return max((mark.attempt for mark in self._marks_for(step.name, node) if not mark.undo), default=1)

    def is_undone(self, step: RestoreStep, node: str) -> bool:
        return self._has(step.name, node, undo=True, status="done")

    def is_reverted(self, step: RestoreStep, node: str) -> bool:
        """Return whether the effect of the step's last attempt was reverted when the run failed."""
        name = f"{step.name}{REVERTED}"
        return Mark(name, ALL_NODES, self.last_attempt(step, node), undo=False, status="done") in self._marks

    def undo_attempt(self, step: str, node: str) -> int:
        undo_marks = [mark for mark in self._marks_for(step, node) if mark.undo]
        last = max((mark.attempt for mark in undo_marks), default=1)
        failed = any(mark.attempt == last and mark.status == "failed" for mark in undo_marks)
        return last + 1 if failed else last

    @property
    def rollback_started(self) -> bool:
        return any(mark.undo for mark in self._marks)

    def reports(self, step: RestoreStep) -> dict[str, dict[str, object]]:
        """Return the latest report of each node on which the step is done."""
        last = {mark.node: mark for mark in self._done(step.name)}
        return {node: self._read(mark).report for node, mark in last.items()}

    def agreement_attempt(self, step: RestoreStep) -> int:
        """Return the attempt number for recording the comparison between nodes: the highest attempt on any node."""
        return max((mark.attempt for mark in self._done(step.name)), default=1)

    def _done(self, step: str) -> list[Mark]:
        """Return the valid "done" marks, ordered by node and attempt."""
        invalid = self._last_invalid_attempt(step)
        marks = (mark for mark in self._marks if mark.step == step and not mark.undo and mark.status == "done")
        return sorted(mark for mark in marks if mark.node != ALL_NODES and mark.attempt > invalid)

    def _last_invalid_attempt(self, step: str) -> int:
        """Return the last attempt that a disagreement between the nodes or a repetition has invalidated, or 0."""
        if self._last_verdict(step, "done") > (repeated := self._last_verdict(step, "again")):
            return repeated
        return max((mark.attempt for mark in self._marks_for(step, ALL_NODES)), default=0)

    def _last_verdict(self, step: str, status: Status) -> int:
        return max((mark.attempt for mark in self._marks_for(step, ALL_NODES) if mark.status == status), default=0)

    def still_down_warnings(self) -> tuple[str, ...]:
        """Return warnings for components that are down after a rollback. They may have been down before the run."""
        undone = sorted(mark for mark in self._marks if mark.undo and mark.status == "done")
        down = [(mark.node, name) for mark in undone for name in self._read(mark).report.get("down", ())]
        return tuple(
            f"{name}'s files on {node} are back in place. {name} is not running there; "
            "it may have been down before the restore"
            for node, name in down
        )

    def records(self) -> tuple[StepRecord, ...]:
        """Return all records, oldest first."""
        return tuple(sorted((self._read(mark) for mark in self._marks), key=lambda record: (record.at, record.step)))

    def records_of(self, steps: Collection[str]) -> tuple[StepRecord, ...]:
        """Return the records of the finished rounds of these steps, oldest first."""
        ended = (mark for mark in self._marks if mark.step in steps and mark.status in ("again", "done"))
        return tuple(sorted((self._read(mark) for mark in ended if mark.node != ALL_NODES), key=lambda each: each.at))

    def run_records(self, step: str) -> tuple[StepRecord, ...]:
        """Return the records that belong to no node, oldest first."""
        return tuple(map(self._read, sorted(self._marks_for(step, ALL_NODES))))

    def _marks_for(self, step: str, node: str) -> list[Mark]:
        return [mark for mark in self._marks if mark.step == step and mark.node == node]

    def _has(self, step: str, node: str, *, undo: bool, status: Status) -> bool:
        return any(mark.undo == undo and mark.status == status for mark in self._marks_for(step, node))

    def _key(self, mark: Mark) -> str:
        return run_key(self._run.cluster_id, self._run.run_id, f"steps/{mark.name}")

    def _read(self, mark: Mark) -> StepRecord:
        return StepRecord.model_validate_json(self._reader.read(self._key(mark)))


def refuse_rollback_begun(journal: Journal, run_id: str) -> None:
    """Raise RefusedError `run_taken_back` if a rollback has begun.

    Such a run cannot be resumed, because the journal still marks its undone steps as done.
    """
    if journal.rollback_started:
        raise RefusedError(
            "run_taken_back",
            f"the rollback of the run {run_id} has begun, so the run cannot be resumed",
            hint=f"To finish the rollback: holdfast restore abort {run_id}",
        )


def _parse_mark(name: str) -> Mark | None:
    """Parse a record's name, or return None. Only the node name may contain dots."""
    step, _, rest = name.partition(".")
    parts = rest.rsplit(".", 4)
    if len(parts) != 5 or parts[4] != "json" or parts[2] not in ("do", "undo") or not parts[1].isdecimal():
        return None
    status = next((each for each in get_args(Status) if each == parts[3]), None)
    return Mark(step, parts[0], int(parts[1]), parts[2] == "undo", status) if status else None

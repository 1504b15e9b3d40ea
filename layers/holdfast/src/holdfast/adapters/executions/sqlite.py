"""The executions of a data folder in its SQLite file. Each change is atomic, so one process wins every race.

A running execution has an `owner`, the process that runs it. One that waits for an answer has none, but a `checkpoint`
from which any process can continue. `reports_left` is positive until the end of a failed one has been handled.
"""

import json
import time
from datetime import UTC, datetime, timedelta
from sqlite3 import Row
from typing import Any, NamedTuple

from holdfast.adapters.executions.base import ExecutionView, Status
from holdfast.adapters.sqlite import Database
from holdfast.errors import PermanentError

# As in Step Functions, and in the template's rules for executions that have stopped.
_HISTORY = timedelta(days=90)
_REPORT_ATTEMPTS = 10


class Execution(NamedTuple):
    machine: str
    name: str


class ExecutionTable:
    def __init__(self, database: Database) -> None:
        self._database = database

    def _set(self, execution: Execution, condition: str, *arguments: Any, **values: Any) -> bool:
        columns = ", ".join(f"{column} = ?" for column in values)
        statement = f"UPDATE executions SET {columns} WHERE machine = ? AND name = ? AND {condition}"  # noqa: S608
        return self._database.change(statement, *values.values(), *execution, *arguments)

    def add(self, execution: Execution, payload: str, owner: str) -> bool:
        statement = (
            "INSERT OR IGNORE INTO executions (machine, name, status, input, started_at, owner)"
            " VALUES (?, ?, 'RUNNING', ?, ?, ?)"
        )
        return self._database.change(statement, *execution, payload, time.time(), owner)

    def get(self, execution: Execution) -> Row:
        row = self._database.row("SELECT * FROM executions WHERE machine = ? AND name = ?", *execution)
        if row is None:
            hint = "List the runs: holdfast run list CLUSTER"
            raise PermanentError("run_unknown", f"there is no execution {execution.name}", hint=hint)
        return row

    def unsettled(self) -> list[Row]:
        return self._database.rows("SELECT * FROM executions WHERE status = 'RUNNING' OR reports_left > 0")

    def enter(self, execution: Execution, state: str) -> None:
        entered = [*json.loads(self.get(execution)["entered"]), (state, time.time())]
        self._set(execution, "status = 'RUNNING'", entered=json.dumps(entered))

    def succeed(self, execution: Execution, output: str) -> None:
        self._set(execution, "status = 'RUNNING'", status="SUCCEEDED", output=output, token=None)

    def fail(self, execution: Execution, status: Status, error: str, cause: str, owner: str) -> bool:
        """End a running execution, and make `owner` responsible for reporting that."""
        values = {"status": status, "error": error, "cause": cause, "owner": owner, "reports_left": _REPORT_ATTEMPTS}
        return self._set(execution, "status = 'RUNNING'", token=None, **values)

    def take_over(self, execution: Execution, former: str | None, owner: str) -> bool:
        return self._set(execution, "owner IS ?", former, owner=owner)

    def note_report(self, execution: Execution, *, done: bool) -> None:
        left = 0 if done else self.get(execution)["reports_left"] - 1
        self._set(execution, "reports_left > 0", reports_left=left)

    def ask(self, execution: Execution, token: str, expires_at: float) -> None:
        self._set(execution, "status = 'RUNNING'", token=token, token_expires_at=expires_at, answer=None)

    def park(self, execution: Execution, checkpoint: str) -> bool:
        """Give up an execution until its answer arrives. Returns False if it already has."""
        return self._set(execution, "status = 'RUNNING' AND answer IS NULL", owner=None, checkpoint=checkpoint)

    def waiting_for(self, token: str) -> Row | None:
        return self._database.row("SELECT * FROM executions WHERE token = ?", token)

    def answer(self, execution: Execution, token: str, answer: str, owner: str) -> bool | None:
        """Store the answer. Returns whether `owner` must continue the execution, or None if it was not waiting."""
        if self._set(execution, "token = ? AND owner IS NOT NULL", token, token=None, answer=answer):
            return False
        return (
            self._set(execution, "token = ? AND owner IS NULL", token, token=None, answer=answer, owner=owner) or None
        )

    def expire(self, now: datetime) -> None:
        statement = "DELETE FROM executions WHERE started_at < ? AND status != 'RUNNING'"
        self._database.change(statement, (now - _HISTORY).timestamp())


def view_of(row: Row) -> ExecutionView:
    entered = json.loads(row["entered"])
    return ExecutionView(
        name=row["name"],
        status=row["status"],
        phases=tuple(state for state, _ in entered),
        times=tuple(datetime.fromtimestamp(at, UTC) for _, at in entered),
        error=row["error"],
        cause=row["cause"],
        input=row["input"],
        output=row["output"],
    )

"""Runs state machines in this process's threads, as Step Functions would: with retries, waits and timeouts.

An execution whose process has died is not continued. The next process marks it as aborted and reports that, so the
run's lease is released and the operator decides whether to resume it.
"""

import json
import logging
import math
import secrets
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from sqlite3 import Row
from typing import Any, Protocol

from holdfast.adapters.executions.asl import Interpreter, Json, StatesError, new_execution
from holdfast.adapters.executions.base import ExecutionView, Status
from holdfast.adapters.executions.failures import question_closed
from holdfast.adapters.executions.processes import Processes
from holdfast.adapters.executions.sqlite import Execution, ExecutionTable, view_of
from holdfast.adapters.executions.turns import BackupTurns
from holdfast.adapters.sqlite import Database
from holdfast.common.text.failure import error_of
from holdfast.errors import HoldfastError

INTERRUPTED = "Holdfast.Interrupted"
_QUEUED = "Queued"  # recorded like a state
_POLL_S = 0.25
_RETRY_S = 30
_REMEMBERED = 1000
_LOG = logging.getLogger(__name__)


class Program(Protocol):
    """The state machines and their functions."""

    def definition(self, machine: str) -> Json: ...

    def invoke(self, function: str, event: Json, timeout_s: float) -> Any:
        """Return the result of a function, named as in a definition. Raises StatesError."""

    def report_end(self, machine: str, detail: Json) -> None:
        """Handle the status change of an execution that did not succeed. Raises StatesError."""


class Runner:
    """`on_interrupted` is called with each execution of a dead process, after its end has been reported."""

    def __init__(
        self,
        database: Database,
        processes: Processes,
        program: Program,
        on_interrupted: Callable[[Execution, ExecutionView], None] = lambda *_: None,
    ) -> None:
        self.table, self.program = ExecutionTable(database), program
        self.closing = threading.Event()
        self.turns = BackupTurns()
        self.on_end: Callable[[Execution], None] = lambda _: None
        self._database, self._processes, self._on_interrupted = database, processes, on_interrupted
        self.started: deque[Execution] = deque(maxlen=_REMEMBERED)  # by a request or an answer, the newest last
        self._threads: dict[threading.Thread, Execution] = {}
        self._starting = threading.Lock()  # a thread cannot be joined before it has started
        # Executions whose end this process could not record or report, as on a full disk, and when to try again.
        self._dropped: dict[Execution, float] = {}

    @property
    def active(self) -> list[Execution]:
        """The executions that this process is working on."""
        return list(dict.fromkeys(self._threads.copy().values()))

    def wait(self) -> None:
        """Wait until every execution of this process has ended or is waiting for an answer."""
        while True:
            with self._starting:
                thread = next(iter(self._threads.copy()), None)
            if thread is None:
                return
            thread.join()

    def start(self, execution: Execution, payload: str) -> bool:
        with suppress(HoldfastError):  # on a full disk, what is left of the reserve has to do
            self._database.reserve()
        if new := self.table.add(execution, payload, self._processes.own_name()):
            self.started.append(execution)
            if self.turns.enqueue(execution, payload):
                with suppress(HoldfastError):  # on a full disk, it only counts as begun
                    self.table.enter(execution, _QUEUED)
            self._spawn(execution, partial(self._run, execution))
        return new

    def view(self, execution: Execution) -> ExecutionView:
        row = self.table.get(execution)
        if row["status"] == "RUNNING":
            self._settle(row)
        return view_of(self.table.get(execution))

    def stop(self, execution: Execution, cause: str) -> None:
        self.table.get(execution)
        if self.table.fail(execution, "ABORTED", "Holdfast.Aborted", cause, self._processes.own_name()):
            self._spawn(execution, partial(self._report, execution))

    def answer(self, token: str, answer: Json) -> None:
        row = self.table.waiting_for(token)
        if row is None or row["token_expires_at"] <= time.time() or not self._answer(row, answer):
            raise question_closed()
        if (execution := Execution(row["machine"], row["name"])) not in self.started:
            self.started.append(execution)

    def settle(self) -> None:
        """Start handling the executions of dead processes, and the questions that have timed out."""
        for row in self.table.unsettled():
            self._settle(row)
        self._processes.remove_dead()

    def _settle(self, row: Row) -> None:
        execution, owner = Execution(row["machine"], row["name"]), row["owner"]
        if owner is None:
            if row["token_expires_at"] <= time.time():
                self._answer(row, {"error": "States.Timeout", "cause": ""})
        elif not self._processes.is_alive(owner) or self._dropped.get(execution, math.inf) <= time.monotonic():
            own = self._processes.own_name()
            with self._database.transaction():
                taken = self.table.take_over(execution, owner, own)
                if taken:
                    self.table.fail(execution, "ABORTED", INTERRUPTED, "its process ended", own)
            if taken:
                self._dropped.pop(execution, None)
                self._spawn(execution, partial(self._report, execution))

    def _answer(self, row: Row, answer: Json) -> bool:
        execution = Execution(row["machine"], row["name"])
        must_continue = self.table.answer(execution, row["token"], json.dumps(answer), self._processes.own_name())
        if must_continue:
            self._spawn(execution, partial(self._run, execution))
        return must_continue is not None

    def _spawn(self, execution: Execution, work: Callable[[], None]) -> None:
        def guarded() -> None:
            try:
                work()
                self.on_end(execution)
            except HoldfastError as error:
                self._dropped[execution] = time.monotonic() + _RETRY_S
                if not self.closing.is_set():
                    _LOG.warning("warning: could not record the end of %s: %s", execution.name, error.message)
            finally:
                self._threads.pop(thread, None)

        thread = threading.Thread(target=guarded, name=execution.name, daemon=True)
        with self._starting:
            self._threads[thread] = execution
            thread.start()

    def _run(self, execution: Execution) -> None:
        status: Status = "FAILED"
        try:
            output = _Run(self, execution, execution.machine).continue_from(self.table.get(execution))
        except _LeftError:
            return
        except _TimedOutError:
            status, name, cause = "TIMED_OUT", "States.Timeout", ""
        except StatesError as error:
            name, cause = error.name, error.cause
        except Exception as error:  # noqa: BLE001 - or the execution would stay running, without a thread
            name, cause = "States.Runtime", f"{type(error).__name__}: {error}"
        else:
            self.table.succeed(execution, json.dumps(output))
            return
        finally:
            self.turns.leave(execution)
        if self.table.fail(execution, status, name, cause, self._processes.own_name()):
            self._report(execution)

    def _report(self, execution: Execution) -> None:
        row = self.table.get(execution)
        if not row["reports_left"]:
            return
        if row["error"] == INTERRUPTED and view_of(row).phases == (_QUEUED,):  # it has left nothing to clean up
            self.table.note_report(execution, done=True)
            return
        detail = {field: row[field] for field in ("name", "status", "input", "error", "cause")}
        if row["error"] == INTERRUPTED:
            detail["status"] = "FAILED"  # the error's name is trusted only with this status
        try:
            self.program.report_end(execution.machine, detail | {"startDate": int(row["started_at"] * 1000)})
        except StatesError as error:
            reason = error_of(error.name, error.cause).message
            _LOG.warning("warning: could not clean up after %s yet: %s", row["name"], reason)
            self._dropped[execution] = time.monotonic() + _RETRY_S
            self.table.note_report(execution, done=False)
            return
        self.table.note_report(execution, done=True)
        if row["error"] == INTERRUPTED:
            self._on_interrupted(execution, view_of(row))


class LocalExecutions:
    """The `Executions` of one state machine."""

    def __init__(self, runner: Runner, machine: str) -> None:
        self._runner, self._machine = runner, machine

    def start(self, name: str, payload: str) -> bool:
        return self._runner.start(Execution(self._machine, name), payload)

    def start_once(self, name: str, payload: str) -> bool:
        return self.start(name, payload)

    def view(self, name: str) -> ExecutionView:
        return self._runner.view(Execution(self._machine, name))

    def stop(self, name: str, cause: str) -> None:
        self._runner.stop(Execution(self._machine, name), cause)

    def answer(self, token: str, payload: str) -> None:
        self._runner.answer(token, {"output": json.loads(payload)})

    def decline(self, token: str, error: str, cause: str) -> None:
        self._runner.answer(token, {"error": error, "cause": cause})


class _LeftError(Exception):
    """This thread no longer runs the execution: it was stopped or is waiting for an answer, or the process ends."""


class _TimedOutError(Exception):
    """The execution has exceeded its state machine's timeout."""


class _Run(Interpreter):
    """Runs `machine`, which is the execution's own or a phase nested in it."""

    def __init__(self, runner: Runner, execution: Execution, machine: str) -> None:
        self._runner, self._table, self._execution = runner, runner.table, execution
        self._definition = runner.program.definition(machine)
        self._is_nested = machine != execution.machine
        self._deadline = time.time() + self._definition.get("TimeoutSeconds", float("inf"))
        self._state = ""
        self._is_answered = False

    def continue_from(self, row: Row) -> Any:
        self._deadline -= time.time() - row["started_at"]
        data, started_at = json.loads(row["input"]), datetime.fromtimestamp(row["started_at"], UTC)
        context = new_execution(*self._execution, started_at, data)
        if row["checkpoint"] is None:
            self._runner.turns.begin(self._execution, self._check)
            return self.interpret(self._definition, context, data)
        self._is_answered = True
        state, data = json.loads(row["checkpoint"])
        return self.interpret(self._definition, context, data, state)

    def _check(self) -> None:
        if self._runner.closing.is_set() or self._table.get(self._execution)["status"] != "RUNNING":
            raise _LeftError
        if time.time() >= self._deadline:
            raise _TimedOutError

    def _timeout_s(self, state: str) -> float:
        return float(self._definition["States"][state].get("TimeoutSeconds", self._deadline - time.time()))

    def _enter(self, state: str, _data: Any) -> None:
        self._check()
        self._runner.turns.enter(self._execution, state, self._check)
        self._state = state
        if not self._is_nested and not self._is_answered and state in self._definition["States"]:
            with suppress(HoldfastError):  # on a full disk, the run must still reach the state that cleans up
                self._table.enter(self._execution, state)

    def _invoke(self, state: str, function: str, event: Json) -> Any:
        if self._is_answered:  # the process that parked the execution has asked the question
            return None
        return self._runner.program.invoke(function, event, self._timeout_s(state))

    def _wait(self, seconds: int) -> None:
        self._back_off(seconds)

    def _back_off(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        while (left := until - time.monotonic()) > 0:
            self._runner.closing.wait(min(left, _POLL_S))
            self._check()

    def _new_token(self, _data: Json) -> str:
        token = secrets.token_urlsafe(32)
        if not self._is_answered:
            self._table.ask(self._execution, token, time.time() + self._timeout_s(self._state))
        return token

    def _await_answer(self, _token: str, data: Json) -> Any:
        self._is_answered = False
        if self._table.park(self._execution, json.dumps([self._state, data])):
            raise _LeftError
        self._check()
        answer = json.loads(self._table.get(self._execution)["answer"])
        if "error" in answer:
            raise StatesError(answer["error"], answer["cause"])
        return answer["output"]

    def _run_items(self, items: list[Callable[[], Any]], at_once: int) -> list[Any]:
        with ThreadPoolExecutor(max(int(at_once), 1)) as pool:
            return list(pool.map(lambda item: item(), items))

    def _run_nested(self, machine: str, execution: Json) -> Any:
        if machine != "phase":
            return self._run_child(Execution(machine, execution["Name"]), execution["Input"])
        nested = _Run(self._runner, self._execution, machine)
        try:
            return nested.interpret(nested._definition, execution, execution["Input"])
        except _TimedOutError:
            raise StatesError("Execution.TIMED_OUT") from None

    def _run_child(self, child: Execution, data: Json) -> Any:
        """Run an execution that commands can follow under its own name."""
        self._runner.start(child, json.dumps(data))
        while (view := self._runner.view(child)).status == "RUNNING":
            self._back_off(_POLL_S)
        if view.status != "SUCCEEDED":
            raise StatesError(view.error, view.cause)
        return json.loads(view.output)

"""Calls the handlers in functions/ as Lambda would, and reads the definitions in statemachine/."""

import json
import logging
import re
import threading
import time
import traceback
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from datetime import UTC, datetime
from functools import cache
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from typing import TYPE_CHECKING, Any

from holdfast.adapters.executions.asl import Json, StatesError, checked
from holdfast.errors import FAMILIES, HoldfastError, PermanentError, TransientError
from holdfast.runtime.data_folder.timed_out_threads import Overdue, end_thread
from holdfast.runtime.workstation import project

if TYPE_CHECKING:
    from holdfast.runs.services import Services

type _Handler = Callable[[Json, Any], Any]

_LOG = logging.getLogger(__name__)
_REPORT_TIMEOUT_S = 300
_REPORTERS = {"backup": "backup_stopped", "restore": "restore_stopped"}


@cache
def _project() -> Path:
    return project.editable_clone(project.PACKAGE) or project.BUNDLED


@cache
def _definition(machine: str) -> Json:
    return checked(json.loads((_project() / "statemachine" / f"{machine}.asl.json").read_text()))


class Functions:
    """The `Program` of a runner. The stack traces of unexpected errors are appended to `error_log`."""

    def __init__(self, services: Callable[[], "Services"], work_dir: Callable[[], Path], error_log: Path) -> None:
        self._services, self._work_dir, self._error_log = services, work_dir, error_log
        # As in Lambda, a loaded function keeps its variables between calls, and handles one call at a time.
        self._idle: dict[str, list[_Handler]] = defaultdict(list)
        self._loading = threading.Lock()
        self._log_handler: logging.Handler | None = None

    def close(self) -> None:
        if self._log_handler:
            self._log_handler.removeFilter(self._to_stderr)

    def definition(self, machine: str) -> Json:
        return _definition(machine)

    def invoke(self, function: str, event: Json, timeout_s: float) -> Any:
        name = "_".join(re.findall("[A-Z][a-z]+", function.removesuffix("Function}"))).lower()
        return self._invoke(name, event, timeout_s)

    def report_end(self, machine: str, detail: Json) -> None:
        if machine in _REPORTERS:
            self._invoke(_REPORTERS[machine], {"detail": detail}, _REPORT_TIMEOUT_S)

    def call(self, name: str, event: Json, timeout_s: float) -> Any:
        """Return the result of the function in the folder `name`, or raise its error."""
        from holdfast.common.text.failure import error_of

        try:
            return self._invoke(name, event, timeout_s)
        except StatesError as failure:
            if failure.name == "States.Timeout":
                raise TransientError("functions_unavailable", f"{name} timed out after {timeout_s:.0f} s") from None
            error = error_of(failure.name, failure.cause)
        family = next(each for each in FAMILIES if each.family == error.family)
        raise family(error.code, error.message, hint=error.hint)

    def _invoke(self, name: str, event: Json, timeout_s: float) -> Any:
        result: Future[Any] = Future()

        def work() -> None:
            with suppress(Overdue):
                try:
                    result.set_result(self._handle(name, json.loads(json.dumps(event))))
                except Exception as error:  # noqa: BLE001 - the state machine decides what an error means
                    result.set_exception(self._states_error(name, error))

        thread = threading.Thread(target=work, name=name, daemon=True)
        started = time.monotonic()
        thread.start()
        thread.join(timeout_s)
        _log_call(name, result, time.monotonic() - started)
        if not result.done():
            end_thread(thread)
            raise StatesError("States.Timeout")
        return result.result()

    def _handle(self, name: str, event: Json) -> Any:
        with self._loading:
            from holdfast.runtime.handler import in_process, logger

            if self._log_handler is None:
                self._log_handler = logger.registered_handler
                self._log_handler.addFilter(self._to_stderr)
            handler = self._idle[name].pop() if self._idle[name] else _load(name)
        with in_process(self._services(), self._work_dir()):
            result = handler(event, None)
        self._idle[name].append(handler)
        return result

    def _to_stderr(self, record: logging.LogRecord) -> bool:
        """Print the features' warnings as a command does. Lambda's log is on standard output, which is for results."""
        if record.levelno >= logging.WARNING and logging.lastResort:
            logging.lastResort.handle(record)
        return False

    def _states_error(self, name: str, error: Exception) -> StatesError:
        kind, message = type(error).__name__, str(error)
        if isinstance(error, HoldfastError) and error.code == "unclassified" and error.__context__:
            kind = PermanentError.__name__
            message = json.dumps(json.loads(message) | {"hint": self._log(name, error.__context__)})
        elif not isinstance(error, HoldfastError):  # outside its handler, such as while that is loaded
            fields = {"code": "unclassified", "message": f"{kind}: {message}"[:500], "hint": self._log(name, error)}
            kind, message = PermanentError.__name__, json.dumps(fields)
        return StatesError(kind, json.dumps({"errorMessage": message, "errorType": kind}))

    def _log(self, name: str, error: BaseException) -> str:
        """Store a stack trace, and return the hint that leads to it."""
        try:
            self._error_log.touch(0o600)
            with self._error_log.open("a") as log:
                log.write(
                    f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ} {name}\n{''.join(traceback.format_exception(error))}"
                )
        except OSError as failure:
            return f"Its stack trace could not be saved in {self._error_log}: {failure.strerror}"
        return f"See the stack trace in {self._error_log}"


class LocalFunction:
    """A `Function` in this process."""

    def __init__(self, functions: Functions, name: str, timeout_s: float) -> None:
        self._functions, self._name, self._timeout_s = functions, name, timeout_s

    def call(self, payload: str) -> str:
        return json.dumps(self._functions.call(self._name, json.loads(payload), self._timeout_s))


def _log_call(name: str, result: Future[Any], seconds: float) -> None:
    if not result.done():
        _LOG.debug("function %s: timed out after %.2f s", name, seconds)
    elif isinstance(error := result.exception(), StatesError):
        from holdfast.common.text.failure import error_of

        failure = error_of(error.name, error.cause)
        _LOG.debug("function %s: failed after %.2f s: error[%s]: %s", name, seconds, failure.code, failure.message)
    elif name.startswith(("backup_", "restore_", "drill_")):  # the others run every minute
        _LOG.debug("function %s: returned after %.2f s", name, seconds)


def _load(name: str) -> _Handler:
    path = _project() / "functions" / name / "app.py"
    spec = spec_from_file_location(name, path)
    if spec is None or spec.loader is None:
        raise ImportError(path=str(path))
    module = module_from_spec(spec)
    spec.loader.exec_module(module)
    handler: _Handler = module.handler
    return handler

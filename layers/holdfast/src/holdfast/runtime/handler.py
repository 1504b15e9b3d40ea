"""The wrapper for Lambda handlers: parse the event, call the handler and classify any error.

Step Functions matches errors by class name, so each error is re-raised as its family (`TransientError`, `RefusedError`,
…), with its code, message, hint and phase as JSON. Unclassified errors become `PermanentError` and are never retried.
"""

import json
import logging
import os
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from difflib import get_close_matches
from functools import cache, wraps
from pathlib import Path
from typing import Any, NamedTuple

from aws_lambda_powertools import Logger, Metrics
from aws_lambda_powertools.metrics import MetricUnit
from aws_lambda_powertools.utilities.typing import LambdaContext
from pydantic import BaseModel, ValidationError
from pydantic_core import ErrorDetails

from holdfast.common.text.log_query import log_query
from holdfast.errors import (
    FAMILIES,
    HoldfastError,
    InvalidInputError,
    PermanentError,
)
from holdfast.models.run import Outcome
from holdfast.runs.services import Services
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices

logger = Logger(service="holdfast")
metrics = Metrics(namespace="Holdfast", service="holdfast")
_ID = re.compile(r"[\w.-]{1,100}")

type Work[E: BaseModel] = Callable[[E, Services], BaseModel | None]
type Handler = Callable[[dict[str, Any], LambdaContext], Any]


class _Caller(NamedTuple):
    services: Services
    work_dir: Path


_caller: ContextVar[_Caller | None] = ContextVar("caller", default=None)
logger.addFilter(lambda _record: _caller.get() is None)


def _is_wanted(record: logging.LogRecord) -> bool:
    """Drop the features' lines about their steps outside Lambda, where standard output belongs to a command."""
    return record.name == "holdfast" or record.levelno > logging.INFO or "AWS_LAMBDA_FUNCTION_NAME" in os.environ


logger.registered_handler.addFilter(_is_wanted)
# The fields of a result that say what was decided. Other fields may hold user data, and are never logged.
_DECISIONS = ("status", "result", "done", "backup_id", "step", "checked", "late", "has_notified")


class RunEnded(Exception):  # noqa: N818 - the raising function itself has not failed
    """Raised to mark the execution as failed, after the run's failure has been reported."""

    def __init__(self, outcome: Outcome) -> None:
        super().__init__(outcome.run_id)
        self.outcome = outcome

    def as_error(self) -> Exception:
        """Return an exception named after the outcome's code, since Step Functions displays the class name."""
        error = self.outcome.error
        if error is None:
            return PermanentError("unclassified", f"{self.outcome.run_id} ended without an error")
        error_class: type[Exception] = type(error.code, (Exception,), {})
        return error_class(f"{error.message}. {error.hint}")


@cache
def settings() -> Settings:
    return Settings.from_environment(os.environ)


@cache
def services() -> AwsServices:
    """Return the services, cached so that clients and connections are reused between invocations."""
    return AwsServices(settings())


@contextmanager
def in_process(services: Services, work_dir: Path) -> Iterator[None]:
    """Let this thread call handlers outside Lambda: with these services, and without writing logs or metrics."""
    token = _caller.set(_Caller(services, work_dir))
    try:
        yield
    finally:
        _caller.reset(token)


def is_in_process() -> bool:
    """Return whether the handler was called by a command, not by Lambda."""
    return _caller.get() is not None


def work_dir() -> Path:
    """Return the directory for a function's temporary files."""
    caller = _caller.get()
    return caller.work_dir if caller else Path(settings().work_dir)


def _current_services() -> Services:
    caller = _caller.get()
    return caller.services if caller else services()


def state[E: BaseModel](phase: str, event_type: type[E]) -> Callable[[Work[E]], Handler]:
    """Turn `work(event, services)` into a Lambda handler that parses its event as `event_type`.

    `phase` is the name of the state, as it appears in logs, metrics and errors.
    """

    def decorate(work: Work[E]) -> Handler:
        @wraps(work)
        def handle(event: dict[str, Any], _context: LambdaContext) -> Any:
            keys = {"phase": phase}
            try:
                parsed = parse(event_type, event)
                keys |= _subject_keys(parsed)
                if not _caller.get():
                    logger.append_keys(**keys)
                result = work(parsed, _current_services())
            except RunEnded as ended:
                logger.info("the run has ended", extra=_decisions(ended.outcome))
                raise ended.as_error() from None
            except Exception as error:
                # This is the only place where unexpected exceptions are classified.
                classified = _explained(classify_error(error, keys))
                logger.exception(
                    classified.message, extra={"code": classified.code, "family": classified.family, "phase": phase}
                )
                _count(f"{phase}Failed")
                raise for_step_functions(classified, phase) from None
            logger.info("%s is done", phase, extra=_decisions(result))
            _count(f"{phase}Done")
            return None if result is None else result.model_dump(mode="json")

        in_lambda = logger.inject_lambda_context(metrics.log_metrics(handle), clear_state=True)

        @wraps(work)
        def handler(event: dict[str, Any], context: LambdaContext) -> Any:
            return handle(event, context) if _caller.get() else in_lambda(event, context)

        return handler

    return decorate


def _subject_keys(event: BaseModel) -> dict[str, str]:
    """Return the cluster and the run that an event is about, as far as it names them."""
    sources = (getattr(event, "run", None), event, getattr(event, "request", None), getattr(event, "input", None))
    keys: dict[str, str] = {}
    for key, field in (("cluster", "cluster_id"), ("cluster", "cluster"), ("run", "run_id"), ("run", "execution")):
        for source in sources:
            value = source.get(field) if isinstance(source, dict) else getattr(source, field, None)
            if isinstance(value, str) and _ID.fullmatch(value):
                keys.setdefault(key, value)
    return keys


def _decisions(result: BaseModel | None) -> dict[str, object]:
    values = ((name, getattr(result, name, None)) for name in _DECISIONS)
    return {name: value for name, value in values if isinstance(value, int) or _ID.fullmatch(str(value or ""))}


def _count(name: str) -> None:
    if not _caller.get():
        metrics.add_metric(name=name, unit=MetricUnit.Count, value=1)


def write_metrics(documents: Iterable[Mapping[str, Any]]) -> None:
    """Emit metrics as log lines (status/rules/metrics.py). This needs no API call or permission and never blocks."""
    if _caller.get():
        return
    for document in documents:
        print(json.dumps(document), flush=True)  # noqa: T201 - standard output is the function's log


def parse[E: BaseModel](event_type: type[E], event: object) -> E:
    """Parse an event. Raises InvalidInputError `input_invalid`, naming the invalid fields but never their values."""
    try:
        return event_type.model_validate(event)
    except ValidationError as error:
        raise _invalid_input(event_type, error) from error


def _invalid_input(event_type: type[BaseModel], error: ValidationError) -> InvalidInputError:
    fields = "; ".join(_field_error(event_type, each) for each in error.errors(include_input=False, include_url=False))
    hint = "see the sample inputs in events/: console-backup.json, console-restore.json"
    return InvalidInputError("input_invalid", fields[:1000], hint=hint)


# Error text for ids that do not match their pattern.
_ID_ERRORS = {
    "cluster": "not a valid cluster id (see holdfast cluster list)",
    "backup": "not a valid backup id (see holdfast backup list)",
    "resume": "not a valid run id (see holdfast run list)",
    "abort": "not a valid run id (see holdfast run list)",
}


def _field_error(event_type: type[BaseModel], error: ErrorDetails) -> str:
    field = ".".join(map(str, error["loc"])) or "input"
    if error["type"] == "missing":
        return f"{field}: is missing"
    if error["type"] == "extra_forbidden":
        similar = get_close_matches(field.lower(), event_type.model_fields, n=1)
        return f"{field}: there is no such field" + (f" (did you mean {similar[0]}?)" if similar else "")
    if error["type"] == "string_pattern_mismatch" and field in _ID_ERRORS:
        return f"{field}: is {_ID_ERRORS[field]}"
    return f"{field}: {error['msg'].removeprefix('Value error, ')}"


def classify_error(error: Exception, log_keys: Mapping[str, str] | None = None) -> HoldfastError:
    """Return the error as a HoldfastError. Unknown errors are permanent. `log_keys` find their stack trace."""
    if isinstance(error, HoldfastError):
        return error
    text = f"{type(error).__name__}: {error}"[:500]
    query = log_query(os.environ.get("HOLDFAST_STACK_NAME", "STACK"), level="ERROR", **(log_keys or {}))
    return PermanentError("unclassified", text, hint=f"see the stack trace in the function's log: {query}")


def _explained(error: HoldfastError) -> HoldfastError:
    if error.code != "cluster_unknown":
        return error
    from holdfast.fleet.registry.lookup import explain_error  # imported late, to keep cold starts short

    return explain_error(_current_services(), error)


def for_step_functions(error: HoldfastError, phase: str) -> HoldfastError:
    """Rewrap the error in its family's class, with a JSON message that holds the details for the Failed state."""
    family = next(each for each in FAMILIES if isinstance(error, each))
    wrapped = family(error.code, error.message, hint=error.hint)
    details = {"code": error.code, "message": error.message[:2000], "hint": error.hint, "phase": phase}
    if error.step:
        details["step"] = error.step
    wrapped.args = (json.dumps(details, ensure_ascii=False),)
    return wrapped

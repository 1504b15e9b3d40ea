"""Lambda in process: invokes the handlers in functions/ with a test's services."""

import json
import re
import tempfile
from datetime import datetime
from functools import cache
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from typing import Any, cast

from builders.asl import DefinitionError, Json, StatesError
from builders.role_checks import RoleServices
from holdfast.models.run import Outcome
from holdfast.runs.services import Services
from holdfast.runtime.handler import in_process

_FOLDER = Path(__file__).parents[2] / "functions"


class RuntimeExit(BaseException):
    """Ends a function's process: none of Holdfast's error handling runs, and Lambda reports Runtime.ExitError."""


def invoke(services: Services, function: str, event: Json) -> Any:
    """Invoke a function by its name in a definition, such as `${BackupSealFunction}`. Raises StatesError.

    Raises DefinitionError if the function's role does not allow what it did. A data folder has no roles.
    """
    handler, payload = _handler(function), json.loads(json.dumps(event))
    checked = RoleServices(services, function.strip("${}"))
    try:
        with in_process(cast("Services", checked), Path(tempfile.gettempdir())):
            return handler(payload, None)
    except RuntimeExit as killed:
        cause = {"errorType": "Runtime.ExitError", "errorMessage": "Runtime exited with error: signal: killed"}
        raise StatesError("Runtime.ExitError", json.dumps(cause)) from killed
    except Exception as error:
        raise function_error(error) from error
    finally:
        if checked.denied and not services.streams_snapshots:
            raise DefinitionError(f"template.yaml does not allow {checked.role}: {sorted(checked.denied)}")


def function_error(error: Exception) -> StatesError:
    """Return what Step Functions sees when a handler raises `error`."""
    name = type(error).__name__
    return StatesError(name, json.dumps({"errorMessage": str(error), "errorType": name}))


def report_end(services: Services, function: str, execution: Json, error: StatesError | None = None) -> Outcome | None:
    """Send a function EventBridge's event for an execution that failed with `error`, or else was stopped."""
    detail = {
        "executionArn": execution["Id"],
        "name": execution["Name"],
        "status": "ABORTED",
        "startDate": int(datetime.fromisoformat(execution["StartTime"]).timestamp() * 1000),
        "input": json.dumps(execution["Input"]),
    }
    if error:
        detail |= {"status": "FAILED", "error": error.name, "cause": error.cause}
    result = invoke(services, function, {"source": "aws.states", "detail": detail})
    return Outcome.model_validate(result) if result else None


@cache
def _handler(function: str) -> Any:
    words = re.findall("[A-Z][a-z]+", function.removesuffix("Function}"))
    name = "_".join(words).lower()
    spec = spec_from_file_location(name, _FOLDER / name / "app.py")
    assert spec
    assert spec.loader
    module = module_from_spec(spec)
    spec.loader.exec_module(module)
    return module.handler

"""The interpreter of the state machines, with the checkout's definitions and without a clock.

Only Wait states take time: retries follow at once, nothing times out by itself, and a Map runs its items one after the
other.
"""

import json
from functools import cache
from pathlib import Path
from typing import Any

from holdfast.adapters.executions import asl
from holdfast.adapters.executions.asl import DefinitionError, Json, StatesError, checked, new_execution

__all__ = ["DefinitionError", "Interpreter", "Json", "StatesError", "checked", "definition", "new_execution"]

_FOLDER = Path(__file__).parents[2] / "statemachine"


class Interpreter(asl.Interpreter):
    def _run_nested(self, machine: str, execution: Json) -> Any:
        return self.interpret(definition(machine), execution, execution["Input"])


@cache
def definition(name: str) -> Json:
    return checked(json.loads((_FOLDER / f"{name}.asl.json").read_text()))

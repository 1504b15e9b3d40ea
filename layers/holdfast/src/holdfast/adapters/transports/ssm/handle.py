"""The state passed between polls of a step: the last command sent, and how to read its response."""

from typing import Literal

from pydantic import ValidationError

from holdfast.errors import PermanentError
from holdfast.models.base import StoredModel

# What the last command does. "key" requests the node's public key, or the step's state if it has already started.
# "step" starts or finds the step.
Phase = Literal["key", "step"]


class Handle(StoredModel):
    """The last command sent for a step.

    `command` is its id, and `sent` is when it was sent. `away_since` is when delivery started failing, or 0. Both times
    are Unix timestamps. `failures` counts consecutive commands that the agent could not run.
    """

    phase: Phase
    command: str
    sent: int
    away_since: int = 0
    failures: int = 0

    def text(self) -> str:
        return self.model_dump_json(exclude_defaults=True)


def read_handle(text: str) -> Handle:
    try:
        return Handle.model_validate_json(text)
    except ValidationError as error:
        raise PermanentError("ssm_handle_unreadable", "the step's handle is not a valid SSM handle") from error

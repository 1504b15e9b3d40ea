"""The error shared by all parsers."""

from typing import Any

from pydantic import BaseModel, ValidationError

from holdfast.errors import PermanentError


def unreadable(source: str, reason: str) -> PermanentError:
    """Build the error. `source` names a file or command. Neither argument may quote the raw output."""
    return PermanentError(
        "node_output_unreadable",
        f"{source}: {reason}",
        hint="Run the command manually on the node, as root, and check its output.",
    )


def build_model[M: BaseModel](source: str, model: type[M], **fields: Any) -> M:
    """Build a model from parsed fields. Raises PermanentError `node_output_unreadable` naming the invalid fields."""
    try:
        return model.model_validate(fields)
    except ValidationError as error:
        invalid_fields = sorted({".".join(str(part) for part in each["loc"]) for each in error.errors()})
        raise unreadable(source, f"{model.__name__} has an invalid {', '.join(invalid_fields)[:200]}") from None

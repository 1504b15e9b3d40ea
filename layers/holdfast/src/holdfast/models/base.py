"""Base models, and the identifier types used in keys and names."""

import re
from datetime import datetime
from typing import Annotated, Any

from pydantic import AfterValidator, AwareDatetime, BaseModel, ConfigDict, Field, StringConstraints, model_validator

JSON_NAMES = ConfigDict(validate_by_name=True, serialize_by_alias=True)


def json_name(name: str) -> object:
    """Annotate a field that has another name in stored data, events and output. Its model needs JSON_NAMES."""
    return Field(validation_alias=name, serialization_alias=name)


class Model(BaseModel):
    """A frozen model that rejects unknown fields, so that a typo in a file is noticed."""

    model_config = ConfigDict(frozen=True, extra="forbid", hide_input_in_errors=True, defer_build=True)


class StoredModel(Model):
    """A model that a newer Holdfast may have written. Unknown fields are ignored rather than rejected."""

    model_config = ConfigDict(frozen=True, extra="ignore", hide_input_in_errors=True, defer_build=True)


class ExecutionInput(Model):
    """A state machine's input. A user may have typed or pasted it, so whitespace around strings is stripped.

    Keys that Step Functions adds to the input of a nested execution are dropped. One example is
    `AWS_STEP_FUNCTIONS_STARTED_BY_EXECUTION_ID`, which links the execution to its parent in the console.
    """

    @model_validator(mode="before")
    @classmethod
    def _normalize(cls, data: Any) -> Any:
        if not isinstance(data, dict):
            return data
        return {
            name: value.strip() if isinstance(value, str) else value
            for name, value in data.items()
            if not str(name).startswith("AWS_STEP_FUNCTIONS")
        }


def _in_utc(moment: datetime) -> datetime:
    if moment.utcoffset() is None or moment.utcoffset().total_seconds() != 0:  # type: ignore[union-attr]
        raise ValueError("must be in UTC")
    return moment


Utc = Annotated[AwareDatetime, AfterValidator(_in_utc)]

# A cluster id becomes part of S3 keys, schedule names and execution names (at most 80 characters with the backup id).
ClusterId = Annotated[str, StringConstraints(pattern=r"^[a-z0-9](?:[a-z0-9-]{0,46}[a-z0-9])?$")]
_BACKUP_ID = r"^\d{8}T\d{6}Z-[rmp]-[0-9a-f]{6}$"
BackupId = Annotated[str, StringConstraints(pattern=_BACKUP_ID)]
# How a request refers to a backup: by its id or its name (catalogue/short_ids.py).
BackupReference = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,79}$")]
RunId = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9_-]{1,80}$")]
Sha256Hex = Annotated[str, StringConstraints(pattern=r"^[0-9a-f]{64}$")]


def id_or_none(reference: str | None) -> str | None:
    """Return a `BackupReference` if it is a full id, or None if it has yet to be resolved."""
    return reference if reference and re.fullmatch(_BACKUP_ID, reference) else None


def is_merged(backup: str | None) -> bool:
    """Return whether a backup was merged from the continuous log. Its id has the letter `p`, for point."""
    return backup is not None and "Z-p-" in backup

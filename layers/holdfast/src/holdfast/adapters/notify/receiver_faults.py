"""Why a data folder's notifications do not reach a receiver. The scheduler records that, and `status` reports it."""

from datetime import datetime

from holdfast.adapters.sqlite import Database
from holdfast.errors import HoldfastError
from holdfast.models.base import StoredModel, Utc


class ReceiverFault(StoredModel):
    """`since` is the first failure in a row, and `at` the last."""

    since: Utc
    at: Utc
    has_dropped: bool
    code: str
    message: str


def read_fault(database: Database, secret: str) -> ReceiverFault | None:
    text = database.note(_note(secret))
    return ReceiverFault.model_validate_json(text) if text else None


def record_fault(database: Database, secret: str, error: HoldfastError, now: datetime, *, is_dropped: bool) -> None:
    former = read_fault(database, secret)
    fault = ReceiverFault(
        since=min(former.since, now) if former else now,
        at=now,
        has_dropped=is_dropped or bool(former and former.has_dropped),
        code=error.code,
        message=error.message,
    )
    database.put_note(_note(secret), fault.model_dump_json())


def clear_fault(database: Database, secret: str) -> None:
    if database.note(_note(secret)):
        database.put_note(_note(secret), "")


def _note(secret: str) -> str:
    return f"fault of {secret}"

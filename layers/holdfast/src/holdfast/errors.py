"""The exception hierarchy. Callers act on an error's family; operators identify the exact case by its code.

    HoldfastError
    ├── TransientError        retryable: a timeout, throttling, a reset connection
    └── PermanentError        a retry would fail too; unclassified errors are permanent
        ├── InvalidInputError   the caller's input is invalid (a YAML file, an event, an argument)
        ├── DamagedError        stored data is corrupt
        └── RefusedError        a guardrail blocked the operation before any change

Codes are stable and listed in docs/reference/errors.md (a test compares the two). Messages never contain secrets.
"""

from collections.abc import Callable, Sequence
from typing import ClassVar


class HoldfastError(Exception):
    """The base error. `code` is stable snake_case, `message` says what happened, and `hint` says what to do.

    `step` is the restore step, and `key` the stored object, that the message names. Most errors set neither.
    """

    family: ClassVar[str] = "permanent"

    def __init__(self, code: str, message: str, *, hint: str = "", step: str = "", key: str = "") -> None:
        super().__init__(f"{code}: {message}")
        self.code = code
        self.message = message
        self.hint = hint
        self.step = step
        self.key = key


class TransientError(HoldfastError):
    family = "transient"


class PermanentError(HoldfastError):
    family = "permanent"


class InvalidInputError(PermanentError):
    family = "invalid"


class DamagedError(PermanentError):
    family = "damaged"


class RefusedError(PermanentError):
    family = "refused"


# Most specific first, since a DamagedError is also a PermanentError.
FAMILIES: tuple[type[HoldfastError], ...] = (
    TransientError,
    DamagedError,
    InvalidInputError,
    RefusedError,
    PermanentError,
)


def none_on[T](code: str, call: Callable[[], T]) -> T | None:
    """Return the result of `call`, or None if it raises a PermanentError with this code, such as `object_not_found`."""
    try:
        return call()
    except PermanentError as error:
        if error.code != code:
            raise
        return None


def combine_errors(
    code: str, failures: Sequence[tuple[str, str]], errors: Sequence[HoldfastError], *, hint: str
) -> HoldfastError:
    """Combine the failures of several targets into one error.

    `failures` lists the (code, message) of every failure. `errors` lists the exceptions, where available. If all
    failures have the same code, the result keeps it. Otherwise the result takes the `code` argument, and is transient
    if any of the exceptions is.
    """
    if len({failure_code for failure_code, _ in failures}) == 1 and errors:
        first = errors[0]
        return type(first)(first.code, "; ".join(message for _, message in failures), hint=first.hint)
    family = TransientError if any(isinstance(error, TransientError) for error in errors) else PermanentError
    return family(code, "; ".join(f"{failure_code}: {message}" for failure_code, message in failures), hint=hint)

"""Refuse the commands that cannot work on Windows."""

from holdfast.adapters.system import is_windows
from holdfast.errors import InvalidInputError


def require_posix(subject: str) -> None:
    """Raise InvalidInputError `usage` on Windows, which lacks shared SSH connections and POSIX file locks."""
    if is_windows():
        raise windows_refusal(subject)


def windows_refusal(subject: str) -> InvalidInputError:
    hint = "Run Holdfast in WSL (wsl --install), or in its container image."
    return InvalidInputError("usage", f"{subject} does not work on Windows", hint=hint)

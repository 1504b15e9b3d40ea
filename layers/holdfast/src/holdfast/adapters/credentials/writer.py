"""The contract for storing secrets. Only the CLI uses it; no Lambda function is allowed to write secrets."""

from typing import Protocol

from pydantic import SecretStr

from holdfast.errors import RefusedError


class SecretWriter(Protocol):
    """Stores secrets.

    Methods raise PermanentError `secret_access_denied` or `secrets_refused`, or TransientError `secrets_unavailable`.
    """

    def exists(self, name: str) -> bool:
        """Return whether the secret exists, even if scheduled for deletion.

        Returns False if access is denied. That is safe: without `replace`, `put` never overwrites an existing secret.
        """

    def put(self, name: str, text: SecretStr, *, replace: bool) -> bool:
        """Store the secret and return whether it is new.

        Raises RefusedError `secret_exists` if it exists and `replace` is false, or if it is scheduled for deletion.
        """


class DryRunWriter:
    """Returns what `writer` would return, without storing anything."""

    def __init__(self, writer: SecretWriter) -> None:
        self._writer = writer

    def exists(self, name: str) -> bool:
        return self._writer.exists(name)

    def put(self, name: str, text: SecretStr, *, replace: bool) -> bool:  # noqa: ARG002 - part of the contract
        exists = self.exists(name)
        if exists and not replace:
            raise secret_exists(name)
        return not exists


def secret_exists(name: str) -> RefusedError:
    return RefusedError(
        "secret_exists",
        f"the secret {name} already exists",
        hint="pass --replace to overwrite it",
    )


def secret_deleted(name: str) -> RefusedError:
    return RefusedError(
        "secret_exists",
        f"the secret {name} is scheduled for deletion, so its name is still in use",
        hint=f"pass --replace, after you have brought it back: aws secretsmanager restore-secret --secret-id {name}",
    )

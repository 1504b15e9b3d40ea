"""Credentials as files in a data folder, and data keys that are wrapped with a key from it."""

import os
import shlex
from collections.abc import Callable, Iterable
from pathlib import Path
from urllib.parse import quote

from pydantic import SecretStr

from holdfast.adapters.credentials.decoding import decode_text
from holdfast.adapters.credentials.failures import SecretFormat, secret_malformed
from holdfast.adapters.credentials.parsing import ParsedCredentials
from holdfast.adapters.credentials.writer import secret_exists
from holdfast.adapters.sqlite import Database
from holdfast.errors import PermanentError

_NONCE_BYTES = 12


def secret_path(folder: Path, name: str) -> Path:
    return folder / quote(name, safe="")


def _how_to_store(path: Path, secret_format: SecretFormat) -> str:
    return (
        f"The file {secret_format.file} needs {secret_format.content}. To store it: "
        f"install -m 600 {secret_format.file} {shlex.quote(str(path))}"
    )


class FolderCredentials(ParsedCredentials):
    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._assumed: dict[str, SecretStr] = {}

    def assume(self, names: Iterable[str], text: SecretStr) -> None:
        """Let a dry run read secrets that it does not store."""
        self._assumed |= dict.fromkeys(names, text)

    def _text(self, name: str, secret_format: SecretFormat) -> str:
        if name in self._assumed:
            return self._assumed[name].get_secret_value()
        path = secret_path(self._folder, name)
        try:
            text = decode_text(path.read_bytes())
        except FileNotFoundError:
            hint = _how_to_store(path, secret_format)
            raise PermanentError("secret_not_found", f"the secret {name} does not exist", hint=hint) from None
        except OSError as error:
            hint = "Make it a file that the folder's owner can read."
            raise PermanentError("secret_access_denied", f"cannot read {path}: {error.strerror}", hint=hint) from None
        if text is None:
            raise secret_malformed(name, "it is not UTF-8 text", secret_format)
        if not text.strip():
            hint = _how_to_store(path, secret_format)
            raise PermanentError("secret_malformed", f"the secret {name} is invalid: it is empty", hint=hint)
        return text


class FolderSecretWriter:
    """`write` replaces a file in `folder` atomically. The database only serializes the writers."""

    def __init__(self, database: Database, folder: Path, write: Callable[[Path, bytes], None]) -> None:
        self._database, self._folder, self._write = database, folder, write

    def exists(self, name: str) -> bool:
        return secret_path(self._folder, name).exists()

    def put(self, name: str, text: SecretStr, *, replace: bool) -> bool:
        with self._database.transaction():
            exists = self.exists(name)
            if exists and not replace:
                raise secret_exists(name)
            self._write(secret_path(self._folder, name), text.get_secret_value().encode())
        return not exists


class DerivedDataKeys:
    """Wraps data keys with AES-GCM, under a key that is derived from `secret`."""

    def __init__(self, secret: bytes) -> None:
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM
        from cryptography.hazmat.primitives.hashes import SHA256
        from cryptography.hazmat.primitives.kdf.hkdf import HKDF

        self._cipher = AESGCM(HKDF(SHA256(), 32, None, b"holdfast data keys").derive(secret))

    def generate(self, owner: str) -> tuple[bytes, bytes]:
        key, nonce = os.urandom(32), os.urandom(_NONCE_BYTES)
        return key, nonce + self._cipher.encrypt(nonce, key, owner.encode())

    def unwrap(self, wrapped: bytes, owner: str) -> bytes:
        from cryptography.exceptions import InvalidTag

        try:
            return self._cipher.decrypt(wrapped[:_NONCE_BYTES], wrapped[_NONCE_BYTES:], owner.encode())
        except InvalidTag, ValueError:
            text = f"the key was not generated for {owner} in this folder"
            raise PermanentError("secrets_refused", text, hint="Run the backup again.") from None

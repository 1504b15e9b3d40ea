"""The public keys that a data folder trusts besides its own: what the parameter TrustedKeys is to a stack."""

from collections.abc import Callable, Iterable
from pathlib import Path

from holdfast.adapters.signing.public_keys import pem, read_trusted
from holdfast.errors import InvalidInputError, PermanentError

TRUSTED_KEYS = "trusted-keys.pem"


class TrustedKeysFile:
    """Keys are in DER. `write` replaces a file atomically."""

    def __init__(self, folder: Path, write: Callable[[Path, bytes], None]) -> None:
        self._path, self._write = folder / TRUSTED_KEYS, write

    def read(self) -> tuple[bytes, ...]:
        """Read the file each time, so that a running scheduler learns what `recover` has added."""
        try:
            return read_trusted(self._path.read_text(encoding="utf-8-sig", errors="replace"))
        except FileNotFoundError:
            return ()
        except OSError as error:
            raise PermanentError("file_failed", f"cannot read {self._path}: {error.strerror}") from error
        except InvalidInputError as error:
            raise InvalidInputError(error.code, f"{self._path}: {error.message}", hint=error.hint) from error

    def add(self, keys: Iterable[bytes]) -> None:
        self._write(self._path, "".join(map(pem, dict.fromkeys((*self.read(), *keys)))).encode())

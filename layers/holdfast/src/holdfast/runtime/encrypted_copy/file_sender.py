"""Sends one file of the folder to its copy, unless the copy has it, or has a sound one that this would replace."""

import hmac
import os
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, TYPE_CHECKING

from pydantic import ValidationError

from holdfast.adapters.signing.public_keys import read_trusted
from holdfast.adapters.signing.trusted_file import TRUSTED_KEYS
from holdfast.catalogue.rules.folder_copy import KnownFile, LocalFile, is_object, recipients_hash, was_sent_by
from holdfast.errors import InvalidInputError
from holdfast.models.continuous import CaptureState
from holdfast.models.folder_copy import CopiedFile, CopySettings
from holdfast.runtime.encrypted_copy.destinations import Destination
from holdfast.runtime.encrypted_copy.local_files import Changes, local_file
from holdfast.runtime.encrypted_copy.recovery_key import parse_recipient
from holdfast.runtime.encrypted_copy.streams import Hashed, chunks_of, encrypt, hash_of
from holdfast.runtime.workstation.data_files import CAPTURES

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePrivateKey


class UnreadableError(Exception):
    """A file of the folder cannot be read. It is no OSError, so that it is not blamed on the destination."""


class StoppedError(Exception):
    """The round has ended, so the file is no longer needed."""


@dataclass
class FileSender:
    """Thread-safe. `on_bytes` gets each number of bytes read. With `trusts_folder`, no change counts as damage."""

    root: Path
    settings: CopySettings
    destination: Destination
    signing_key: "EllipticCurvePrivateKey"
    writer: str
    on_bytes: Callable[[int], None]
    trusts_folder: bool = False
    stopping: threading.Event = field(default_factory=threading.Event)

    def send(self, name: str, known: KnownFile | None, version: str) -> KnownFile | None:
        """Return the file's new record, or None if it has vanished. Raises UnreadableError."""
        try:
            file = (self.root / name).open("rb")
        except FileNotFoundError:
            return None
        except OSError as error:
            raise UnreadableError(f"{self.root / name}: {error.strerror}") from error
        with file:
            local = local_file(os.fstat(file.fileno()))
            if known is None:
                return self._upload(name, file, local, version)
            digest = self._digest(hash_of(self._chunks(file)))
            if digest != known.file.digest and not self._may_replace(known.file, file, local, digest):
                return known._replace(damaged_ns=local.changed_ns)
            if digest != known.file.digest or known.is_gone or known.file.recipients != recipients_hash(self.settings):
                return self._upload(name, file, local, version)
            same = known.file._replace(modified_ns=local.modified_ns)
            return known._replace(file=same, is_in_base=known.is_in_base and same == known.file, damaged_ns=0)

    def _upload(self, name: str, file: IO[bytes], local: LocalFile, version: str) -> KnownFile:
        def counted(chunk: bytes) -> bytes:
            self.on_bytes(len(chunk))
            return plain.add(chunk)

        plain, recipients = Hashed(), [parse_recipient(text) for text in self.settings.recipients]
        draft = CopiedFile(name, 0, local.modified_ns, "", recipients_hash(self.settings), version, 0, "")
        with self.destination.writer(draft.key, local.size) as write:
            stored = encrypt(map(counted, self._chunks(file)), write, recipients)
        return KnownFile(
            draft._replace(
                size=plain.size,
                digest=self._digest(plain),
                stored_size=stored.size,
                stored_sha256=stored.sha256.hexdigest(),
            )
        )

    def _chunks(self, file: IO[bytes]) -> Iterator[bytes]:
        try:
            for chunk in chunks_of(file):
                if self.stopping.is_set():
                    raise StoppedError
                yield chunk
        except OSError as error:
            raise UnreadableError(f"{file.name}: {error.strerror}") from error

    def _digest(self, plain: Hashed) -> str:
        """The part before the dot names the key, because digests of two keys cannot be compared."""
        secret = self.signing_key.private_numbers().private_value.to_bytes(32)
        keyed = hmac.digest(secret, b"holdfast copy digest\n" + plain.sha256.digest(), "sha256")
        return f"{self.settings.signing_key[:6]}.{keyed.hex()[:32]}"

    def _may_replace(self, copied: CopiedFile, file: IO[bytes], local: LocalFile, digest: str) -> bool:
        if self.trusts_folder or digest.partition(".")[0] != copied.digest.partition(".")[0]:
            return True
        if is_object(copied.name):
            changes, is_foreign = Changes(self.root), not was_sent_by(copied.key, self.writer)
            return copied.name in changes.touched or (is_foreign and copied.name in changes.created)
        # People edit the other files. A disk that changes one leaves its time alone.
        was_written = local.modified_ns != copied.modified_ns
        return was_written and _is_plausible(copied.name, b"".join(self._chunks(file)))


def _is_plausible(name: str, content: bytes) -> bool:
    try:
        if name.startswith(f"{CAPTURES}/"):
            CaptureState.model_validate_json(content)
        if name == TRUSTED_KEYS:
            read_trusted(content.decode("utf-8-sig", "replace"))
    except ValidationError, InvalidInputError:
        return False
    return bool(content.strip(b"\0 \r\n"))

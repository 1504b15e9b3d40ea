"""Keep a bucket's objects encrypted with age, under their usual keys. Callers see the plain content and its size.

Objects that were stored before the encryption began are read as they are. An object is held in memory as a whole.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Protocol

import pyrage

from holdfast.adapters.storage.base import Bucket, CompletedUpload, ObjectInfo, ObjectReader, Upload
from holdfast.errors import DamagedError, PermanentError, RefusedError, TransientError

type Recipient = pyrage.x25519.Recipient | pyrage.ssh.Recipient
type Identity = pyrage.x25519.Identity | pyrage.ssh.Identity

KEY_MISSING = "recovery_key_missing"
# The layout of a file: https://age-encryption.org/v1
_MAGIC, _MAC_LINE = b"age-encryption.org/v1\n", b"\n--- "
_MAC_BYTES, _NONCE_BYTES, _CHUNK_BYTES, _TAG_BYTES = 44, 16, 64 * 1024, 16
_MAX_HEADER_BYTES = 64 * 1024
# pyrage has one exception for every cause, so only this text tells a wrong key from damage.
_NO_KEY = "No matching keys found"


class Keyring(Protocol):
    def identities(self) -> Sequence[Identity]:
        """Return the keys that open objects."""

    def recipients(self) -> Sequence[Recipient]:
        """Return whom to encrypt for, or nothing to store objects as they are. The first is this keyring's own."""


def decrypt(body: bytes, identities: Sequence[Identity], key: str, store: str = "BUCKET") -> bytes:
    """Raises PermanentError `recovery_key_missing`, and DamagedError `object_sha256_mismatch`."""
    try:
        return pyrage.decrypt(body, list(identities) or [pyrage.x25519.Identity.generate()])
    except (pyrage.DecryptError, OSError) as error:
        if str(error) != _NO_KEY:
            text = f"{key} has changed since it was encrypted"
            raise DamagedError("object_sha256_mismatch", text, hint="Use another backup.") from error
    cluster_id = key.partition("/")[0]
    hint = f"Pass the recovery key once: holdfast recover {cluster_id} --from {store} --recovery-key KEY-FILE"
    raise PermanentError(KEY_MISSING, f"{key} is encrypted, and this installation lacks its key", hint=hint)


class DecryptingReader:
    """Listing an object takes one more request, for its header. `store` is what a hint passes to `recover --from`."""

    def __init__(self, reader: ObjectReader, keyring: Keyring, store: str = "BUCKET") -> None:
        self._reader, self._keyring, self._store = reader, keyring, store

    def head(self, key: str) -> ObjectInfo:
        return self._plain_info(self._reader.head(key))

    def read(self, key: str, *, start: int = 0, end: int | None = None) -> bytes:
        """Also raises the errors of `decrypt`."""
        body = self._reader.read(key)
        if body.startswith(_MAGIC):
            body = decrypt(body, self._keyring.identities(), key, self._store)
        if end is not None and end > len(body):
            raise TransientError("storage_unavailable", f"{key} has fewer than {end} bytes")
        return body[start:end]

    def folders(self, prefix: str) -> Iterator[str]:
        return self._reader.folders(prefix)

    def _plain_info(self, info: ObjectInfo) -> ObjectInfo:
        if info.size <= len(_MAGIC):
            return info
        start = self._reader.read(info.key, end=min(info.size, _MAX_HEADER_BYTES))
        if not start.startswith(_MAGIC) or _MAC_LINE not in start:
            return info
        payload = info.size - start.index(_MAC_LINE) - len(_MAC_LINE) - _MAC_BYTES - _NONCE_BYTES
        chunks = -(-payload // (_CHUNK_BYTES + _TAG_BYTES))
        return replace(info, size=max(payload - chunks * _TAG_BYTES, 0), checksum="")

    def list(self, prefix: str) -> Iterator[ObjectInfo]:
        for info in self._reader.list(prefix):
            try:
                yield self._plain_info(info)
            except PermanentError as error:
                if error.code != "object_not_found":  # it has just been removed
                    raise


class EncryptedBucket(DecryptingReader):
    def __init__(self, bucket: Bucket, keyring: Keyring, store: str = "BUCKET") -> None:
        super().__init__(bucket, keyring, store)
        self._bucket = bucket

    def put(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:
        stored, content_type = self._stored_form(body, content_type)
        return self._bucket.put(key, stored, content_type=content_type)

    def put_if_absent(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:
        stored, content_type = self._stored_form(body, content_type)
        try:
            return self._bucket.put_if_absent(key, stored, content_type=content_type)
        except RefusedError as error:  # no two encryptions are equal
            if error.code != "object_exists" or self.read(key) != body:
                raise
            return self._bucket.head(key).version_id

    def start_upload(self, key: str) -> Upload:
        return _BufferedUpload(self, key)

    def abort_uploads(self, prefix: str) -> int:
        return self._bucket.abort_uploads(prefix)

    def remove(self, keys: Iterable[str]) -> int:
        return self._bucket.remove(keys)

    def _stored_form(self, body: bytes, content_type: str) -> tuple[bytes, str]:
        recipients = self._keyring.recipients()
        if not recipients:
            return body, content_type
        # Our own entry is there twice. If one is damaged, the other reveals that, so it does not pass for a wrong key.
        return pyrage.encrypt(body, [recipients[0], *recipients]), "application/octet-stream"


class _BufferedUpload:
    def __init__(self, bucket: EncryptedBucket, key: str) -> None:
        self._bucket, self._key = bucket, key
        self._parts: dict[int, bytes] = {}

    def part(self, number: int, data: bytes | bytearray) -> None:
        self._parts[number] = bytes(data)

    def complete(self) -> CompletedUpload:
        body = b"".join(self._parts[number] for number in sorted(self._parts))
        version_id = self._bucket.put(self._key, body, content_type="application/octet-stream")
        return CompletedUpload(checksum="", version_id=version_id)

    def abort(self) -> None:
        self._parts.clear()

"""The keys with which a data folder encrypts the secrets that it sends to a cluster's own store.

Each object is encrypted for the recovery keys, and for an identity that stays in the folder, so that the folder reads
it unattended. The store has the folder's identities too, encrypted for the recovery keys:

    <cluster>/recovery/identities/<recipient>.<digest of the recovery keys>.age

`holdfast recover` fetches them, so a new folder need not keep the recovery key, and a new key opens older objects.
"""

import hashlib
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import pyrage
from pyrage import x25519

from holdfast.adapters.credentials.folder import secret_path
from holdfast.adapters.storage.base import Bucket, ObjectReader
from holdfast.adapters.storage.encrypted import Identity, Recipient, decrypt
from holdfast.adapters.storage.folder_files import FolderFiles
from holdfast.common.naming import cluster_prefix
from holdfast.errors import PermanentError
from holdfast.runtime.encrypted_copy.recovery_key import parse_recipient, public_keys
from holdfast.runtime.encrypted_copy.settings import recovery_keys
from holdfast.runtime.workstation.data_files import CREDENTIALS

# An identity file of age. New objects are encrypted for its first line, which this folder has generated.
_IDENTITIES = str(secret_path(Path(CREDENTIALS), "holdfast-folder/identities"))
_AGE_KEY = re.compile(rb"AGE-SECRET-KEY-[0-9A-Z]+")
_MAX_STORED_BYTES = 64 * 1024


class FolderKeyring:
    def __init__(self, root: Path) -> None:
        self._root, self._files = root, FolderFiles(root)
        self.path = root / _IDENTITIES

    @property
    def is_encrypting(self) -> bool:
        """Once it has begun, the loss of the recovery keys' settings does not end the encryption."""
        return self.path.exists() or bool(recovery_keys(self._root).recipients)

    def identities(self) -> list[x25519.Identity]:
        return _parse(self._content())

    def recipients(self) -> list[Recipient]:
        if not self.is_encrypting:
            return []
        return [self._own().to_public(), *map(parse_recipient, recovery_keys(self._root).recipients)]

    def renew(self) -> None:
        """Encrypt for a new identity from now on, because the replaced recovery keys open the earlier ones."""
        if self.path.exists():
            self._change(lambda content: _line(x25519.Identity.generate()) + content)

    def add(self, identities: Iterable[x25519.Identity]) -> None:
        """Keep another folder's identities. They only decrypt, since anyone could have put them into the store."""
        self._own()
        self._change(lambda content: content + b"".join(line for line in map(_line, identities) if line not in content))

    def store(self, bucket: Bucket, cluster_id: str) -> None:
        """Give a cluster's store the identities that it lacks for today's recovery keys."""
        recipients = recovery_keys(self._root).recipients
        if not recipients:
            return
        self._own()
        digest = hashlib.sha256("\n".join(sorted(recipients)).encode()).hexdigest()[:8]
        stored = {info.key for info in bucket.list(_prefix(cluster_id))}
        for identity in self.identities():
            if (key := f"{_prefix(cluster_id)}{identity.to_public()}.{digest}.age") not in stored:
                body = pyrage.encrypt(_line(identity), list(map(parse_recipient, recipients)))
                bucket.put(key, body, content_type="application/octet-stream")

    def _own(self) -> x25519.Identity:
        if not _parse(self._content().partition(b"\n")[0]):
            self._change(_with_own_identity)
        return self.identities()[0]

    def _content(self) -> bytes:
        with self._files.errors(_IDENTITIES):
            return self.path.read_bytes() if self.path.exists() else b""

    def _change(self, change: Callable[[bytes], bytes]) -> None:
        with self._files.errors(_IDENTITIES), self._files.stage() as staged, self._files.locked():
            content = self._content()
            if (changed := change(content)) != content:
                staged.file.write(changed)
                staged.sync()
                self._files.commit(staged, _IDENTITIES)


def has_identities(store: ObjectReader, cluster_id: str, other_than: Iterable[Identity] = ()) -> bool:
    """Return whether a cluster's store names an identity for which its secrets may be encrypted."""
    known = public_keys(other_than)
    names = (info.key.removeprefix(_prefix(cluster_id)) for info in store.list(_prefix(cluster_id)))
    return any(name.partition(".")[0] not in known for name in names)


def stored_identities(store: ObjectReader, cluster_id: str, keys: Sequence[Identity]) -> Iterator[x25519.Identity]:
    """Yield the identities in a cluster's store that these recovery keys open."""
    for info in store.list(_prefix(cluster_id)):
        body = store.read(info.key) if info.size <= _MAX_STORED_BYTES else b""
        with suppress(PermanentError):  # `has_identities` reports it, unless another object has it too
            yield from _parse(decrypt(body, keys, info.key))


def _with_own_identity(content: bytes) -> bytes:
    """Another process may have created it meanwhile."""
    return content if _parse(content.partition(b"\n")[0]) else _line(x25519.Identity.generate()) + content


def _parse(content: bytes) -> list[x25519.Identity]:
    identities = []
    for text in _AGE_KEY.findall(content):
        with suppress(pyrage.IdentityError):  # a damaged line must not cost the others
            identities.append(x25519.Identity.from_str(text.decode()))
    return identities


def _line(identity: x25519.Identity) -> bytes:
    return f"{identity}\n".encode()


def _prefix(cluster_id: str) -> str:
    return f"{cluster_prefix(cluster_id)}recovery/identities/"

"""Collect listed objects on disk, encrypted where necessary, and write them as a snapshot."""

import hashlib
import os
from collections.abc import Iterator, Mapping
from typing import Any, BinaryIO, NamedTuple

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from holdfast.adapters.storage.sorted_file import sort_lines
from holdfast.formats.kubernetes.listed import ENCRYPTED_PREFIX, GAP_PREFIX, NONCE_BYTES
from holdfast.formats.kubernetes.masking import should_encrypt
from holdfast.formats.snapshot.events import put_event, revision_key
from holdfast.formats.snapshot.writer import Record, write_snapshot

# A revision must leave room for a restore to bump it. Lines count down from here, so that they sort newest first.
_LIMIT = 1 << 62
# The revision of an object whose resourceVersion is no usable number, which an aggregated API is free to return.
_UNKNOWN_REVISION = 1


class Mark(NamedTuple):
    """How much a spool holds."""

    objects: int = 0
    size: int = 0
    lines_size: int = 0
    revision: int = 0


class Spool:
    """`records` and `lines` are empty files: for the records, and for the revision and position of each."""

    def __init__(self, records: BinaryIO, lines: BinaryIO, data_key: bytes) -> None:
        self._records, self._lines, self._cipher = records, lines, AESGCM(data_key)
        self.mark = Mark()

    def add(self, folder: str, obj: dict[str, Any], text: str) -> None:
        """Add an object, whose JSON is `text`."""
        meta = obj["metadata"]
        key = (folder + "/".join(filter(None, (meta.get("namespace"), meta["name"])))).encode(errors="replace")
        version, value = str(meta.get("resourceVersion", "")), text.encode()
        revision = _revision(version)
        if should_encrypt(obj, text):
            # A data key encrypts one stored snapshot, in which each etcd key occurs once, so no nonce repeats.
            identity = f"\0{meta.get('uid')}\0{version}".encode(errors="replace")
            nonce = hashlib.sha256(key + (identity if revision != _UNKNOWN_REVISION else os.urandom(16))).digest()
            nonce = nonce[:NONCE_BYTES]
            value = ENCRYPTED_PREFIX + nonce + self._cipher.encrypt(nonce, value, key)
        objects, size, lines_size, newest = self.mark
        length = self._records.write(put_event(key, value, revision).data)
        lines_size += self._lines.write(b"%016x %016x %x\n" % (_LIMIT - revision, _LIMIT - size, length))
        self.mark = Mark(objects + 1, size + length, lines_size, max(newest, revision))

    def rewind(self, mark: Mark) -> None:
        """Drop the objects that were added after `mark`."""
        for file, size in ((self._records, mark.size), (self._lines, mark.lines_size)):
            file.seek(size)
            file.truncate()
        self.mark = mark

    def write(self, file: BinaryIO, revision: int, gaps: Mapping[str, str]) -> None:
        """Write a snapshot at `revision`, or at that of the newest object if one was listed later."""
        revision = max(revision, self.mark.revision)
        write_snapshot(file, self._newest_first(revision, gaps), revision=revision)

    def _newest_first(self, revision: int, gaps: Mapping[str, str]) -> Iterator[Record]:
        """A record's position in the spool serves as its sub-revision, because objects can share a revision."""
        for number, (resource, reason) in enumerate(gaps.items()):
            yield put_event(GAP_PREFIX + resource.encode(), reason.encode(), revision, sub=_LIMIT - number).record
        self._records.flush()
        self._lines.seek(0)
        for line in sort_lines(self._lines):
            age, distance, length = (int(each, 16) for each in line.split())
            position = _LIMIT - distance
            yield revision_key(_LIMIT - age, position), os.pread(self._records.fileno(), length, position)


def _revision(version: str) -> int:
    is_usable = version.isascii() and version.isdecimal() and len(version) < 20 and 0 < int(version) < _LIMIT
    return int(version) if is_usable else _UNKNOWN_REVISION

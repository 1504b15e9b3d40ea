"""Write etcd's write-ahead log, for logs that are too large or too unusual to get from a real etcd."""

import io
import tarfile
from collections.abc import Mapping

import google_crc32c

from builders.bolt_writer import varint, with_checksum


def message(**fields: int | bytes) -> bytes:
    """Encode fields that are named f1, f2 and so on."""
    parts = []
    for name, value in fields.items():
        tag = int(name[1:]) << 3
        parts += (
            [varint(tag), varint(value)] if isinstance(value, int) else [varint(tag | 2), varint(len(value)), value]
        )
    return b"".join(parts)


def put_request(key: bytes, value: bytes, *, lease: int = 0, if_modified: int | None = None) -> bytes:
    """With `if_modified`, return the transaction with which kube-apiserver updates an object."""
    put = message(f1=key, f2=value, f3=lease)
    if if_modified is None:
        return message(f4=put, f100=message(f1=7))
    comparison = message(f2=2, f3=key, f6=if_modified)
    return message(f6=message(f1=comparison, f2=message(f2=put), f3=message(f1=message(f1=key))), f100=message(f1=7))


def delete_request(key: bytes) -> bytes:
    return message(f5=message(f1=key))


def grant_request(lease: int, ttl: int = 3600) -> bytes:
    return message(f8=message(f1=ttl, f2=lease))


class WalWriter:
    """`index` is that of the last entry. `size` counts the bytes of the current file."""

    def __init__(self, member_id: int = 1, cluster_id: int = 9, *, index: int = 0, term: int = 2) -> None:
        self.index, self.term, self.size = index, term, 0
        self._identity, self._crc = message(f1=member_id, f2=cluster_id), 0
        self._files: dict[str, list[bytes]] = {}
        self.cut()

    def cut(self) -> None:
        """Start the next file."""
        self._current = self._files[f"{len(self._files):016x}-{self.index:016x}.wal"] = []
        self.size = 0
        self._record(4, b"")
        self._record(1, self._identity)

    def append(self, *requests: bytes, commits: bool = True) -> None:
        for request in requests:
            self.index += 1
            self._record(2, message(f1=0, f2=self.term, f3=self.index, f4=request))
        if commits:
            self._record(3, message(f1=self.term, f2=0, f3=self.index))

    def snapshot(self, index: int, term: int) -> None:
        self._record(5, message(f1=index, f2=term))

    def _record(self, kind: int, data: bytes) -> None:
        self._crc = google_crc32c.extend(self._crc, data)
        record = message(f1=kind, f2=self._crc, **({"f3": data} if data else {}))
        padding = -len(record) % 8
        self._current.append(
            (len(record) | (padding and (0x80 | padding) << 56)).to_bytes(8, "little") + record + bytes(padding)
        )
        self.size += len(self._current[-1])

    def files(self) -> dict[str, bytes]:
        """Return the files, the last one with unused space."""
        last = max(self._files)
        return {name: b"".join(records) + bytes(1024 * (name == last)) for name, records in self._files.items()}


def uploaded_log(files: Mapping[str, bytes]) -> bytes:
    """Return what a node uploads: a tar archive, followed by its hash."""
    body = io.BytesIO()
    with tarfile.open(fileobj=body, mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return with_checksum(body.getvalue())

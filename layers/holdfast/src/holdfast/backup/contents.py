"""Finding etcd databases in a file: raw, compressed, in a zip or tar, or nested.

Entries are recognized by content, because K3s and RKE use arbitrary names. Memory use is constant.
"""

import errno
import io
import os
import re
import struct
import tarfile
import tempfile
import zipfile
import zlib
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, BinaryIO

from holdfast.backup.unpacking import Readable, buffered, chunks_of, free_bytes, slices, too_large
from holdfast.common.text.name_lists import join_first
from holdfast.errors import HoldfastError, InvalidInputError
from holdfast.formats.snapshot.compression import decompress_frames, invalid_compression
from holdfast.formats.snapshot.foreign import diagnose_file, encrypted_file_error, unsupported_compression
from holdfast.formats.snapshot.start import START_BYTES, looks_like_database
from holdfast.formats.snapshot.stream_compression import detect_compression

MAX_DEPTH = 4
MAX_ENTRIES = 10_000
# The limit on the total size of the files skipped in a tar archive. Tar streams cannot seek, so skipping means reading.
MAX_SKIPPED_BYTES = 1 << 30
_MAX_METADATA_BYTES = 4 << 20
_MAX_NAMES = 10
# Unsupported zip compression methods.
_ZIP_METHODS = {9: "Deflate64, which Windows uses for files over 2 GB", 12: "bzip2", 14: "LZMA", 93: "zstd", 95: "xz"}
_READ_ERRORS = (
    zipfile.BadZipFile,
    tarfile.TarError,
    zlib.error,
    struct.error,
    EOFError,
    ValueError,
    ArithmeticError,
    NotImplementedError,
)


class DatabaseScanner:
    """One scan of a file for etcd databases.

    `database_names` lists the databases found. Unless there is exactly one, `scan_error` returns the error to raise.
    Files whose names match `also` are treated as databases, whatever they hold.
    """

    def __init__(self, work_dir: Path | None = None, also: re.Pattern[str] | None = None) -> None:
        self._work_dir, self._also = work_dir, also
        self.database_names: list[str] = []
        self.link_names: list[str] = []  # the links in tar archives, which are not followed
        self._others: list[tuple[str, HoldfastError]] = []
        self._entries = self._skipped_bytes = 0

    def databases(self, file: "io.BufferedReader[Any]", name: str = "", depth: int = 0) -> Generator[io.BufferedReader]:
        """Yield each database in `file`. Read each one before advancing to the next.

        Raises DamagedError `snapshot_compression_invalid` or InvalidInputError `snapshot_archive_too_large`.
        """
        start = file.peek(START_BYTES)
        nested = self._unwrap(file, start, name, depth + 1)
        if looks_like_database(start) or (self._also and self._also.search(name)):
            self.database_names.append(name)
            yield file
        elif nested is None:
            self._add_other(name, diagnose_file(start))
        elif depth == MAX_DEPTH:
            self._add_other(
                name, unsupported_compression(f"archives or compression are nested more than {MAX_DEPTH} levels deep")
            )
        else:
            yield from nested

    def _unwrap(
        self, file: "io.BufferedReader[Any]", start: bytes, name: str, depth: int
    ) -> Iterator[io.BufferedReader] | None:
        """Return the databases inside `file`, or None if `file` is neither compressed nor an archive."""
        if compression := detect_compression(start):
            return self.databases(buffered(decompress_frames(compression, slices(chunks_of(file)))), name, depth)
        if start.startswith((b"PK\3\4", b"PK\5\6")):
            return self._in_zip(file, name, depth)
        if start.startswith(b"ustar", 257):
            return self._in_tar(file, name, depth)
        return None

    def scan_error(self) -> HoldfastError:
        if self.database_names:
            return _several_snapshots_error(self.database_names)
        unreadable = [
            error for _, error in self._others if error.code in ("snapshot_encrypted", "snapshot_packing_unknown")
        ]
        if unreadable or len(self._others) == 1:
            return unreadable[0] if unreadable else self._others[0][1]
        names = [name for name, _ in self._others]
        detail = (
            f"none of its {len(names)} files is an etcd database: {join_first(names, _MAX_NAMES)}"
            if names
            else "it is empty"
        )
        hint = "Check whether the snapshot is in another file, probably in the same directory."
        if any("pki/" in name or name.endswith((".key", ".crt", ".pem")) for name in names):
            hint = f"This looks like a secrets bundle, with a node's certificates and files. {hint}"
        return InvalidInputError("snapshot_not_in_archive", f"the archive holds no snapshot: {detail}", hint=hint)

    def _add_other(self, name: str, error: HoldfastError) -> None:
        self._others.append((name, error))

    def _count_entry(self) -> None:
        self._entries += 1
        if self._entries > MAX_ENTRIES:
            raise self._limit_error(f"more than {MAX_ENTRIES} files")

    def _limit_error(self, excess: str) -> InvalidInputError:
        if len(self.database_names) > 1:
            return _several_snapshots_error(self.database_names)
        hint = "Unpack the snapshot, and inspect that file."
        return InvalidInputError(
            "snapshot_archive_too_large", f"the archive holds {excess}, not counting any snapshot", hint=hint
        )

    def _in_zip(self, file: "io.BufferedReader[Any]", name: str, depth: int) -> Iterator[io.BufferedReader]:
        with (
            self._seekable(file) as seekable,
            _archive_errors("zip"),
            zipfile.ZipFile(_BoundedReads(seekable)) as archive,
        ):
            for entry in archive.infolist():
                self._count_entry()
                inner = _display_name(name, entry.filename)
                if entry.is_dir():
                    continue
                if entry.flag_bits & 1:
                    self._add_other(inner, encrypted_file_error(f"{inner} is password-protected"))
                elif entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
                    method = _ZIP_METHODS.get(entry.compress_type, f"method {entry.compress_type}")
                    self._add_other(
                        inner, unsupported_compression(f"{inner} uses an unsupported compression method: {method}")
                    )
                else:
                    with archive.open(entry) as content:
                        yield from self.databases(buffered(_entry_chunks(content, "zip")), inner, depth)

    def _in_tar(self, file: "io.BufferedReader[Any]", name: str, depth: int) -> Iterator[io.BufferedReader]:
        source = _BoundedHeaders(file)
        with _archive_errors("tar"), tarfile.open(fileobj=source, mode="r|") as archive:  # type: ignore[call-overload]
            for entry in archive:
                self._count_entry()
                source.renew()
                content = archive.extractfile(entry) if entry.isreg() else None
                if content is None:
                    self.link_names += [_display_name(name, entry.name)] if entry.issym() or entry.islnk() else []
                    continue
                chunks = source.content(_entry_chunks(content, "tar"))
                yield from self.databases(buffered(chunks), _display_name(name, entry.name), depth)
                for chunk in chunks:
                    self._skipped_bytes += len(chunk)
                    if self._skipped_bytes > MAX_SKIPPED_BYTES:
                        raise self._limit_error(f"more than {MAX_SKIPPED_BYTES >> 30} GiB")

    @contextmanager
    def _seekable(self, file: "io.BufferedReader[Any]") -> Iterator[BinaryIO]:
        """Copy an unseekable stream to a temporary file, because a zip archive's directory is at its end."""
        if file.seekable():
            yield file
            return
        with tempfile.TemporaryFile(dir=self._work_dir) as copy:
            remaining = free_bytes(self._work_dir)
            for chunk in chunks_of(file):
                remaining -= len(chunk)
                if remaining < 0:
                    raise too_large("there is no space for a copy of the zip archive")
                copy.write(chunk)
            yield copy


class _BoundedReads:
    """Limits reads by zipfile, which loads a directory of any declared size into memory."""

    def __init__(self, file: BinaryIO) -> None:
        self._file = file
        self.tell, self.seekable = file.tell, file.seekable

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        try:
            return self._file.seek(offset, whence)
        except OSError as error:
            if error.errno == errno.EINVAL:
                raise zipfile.BadZipFile(f"invalid entry offset {offset}") from error
            raise

    def read(self, size: int = -1) -> bytes:
        data = self._file.read(min(size, _MAX_METADATA_BYTES + 1) if size >= 0 else _MAX_METADATA_BYTES + 1)
        if len(data) > _MAX_METADATA_BYTES:
            raise zipfile.BadZipFile(f"its list of files is larger than {_MAX_METADATA_BYTES} bytes")
        return data


class _BoundedHeaders:
    """Limits reads by tarfile, which loads a header of any declared size into memory."""

    def __init__(self, file: Readable) -> None:
        self._file = file
        self._remaining = _MAX_METADATA_BYTES

    def read(self, size: int) -> bytes:
        data = self._file.read(size)
        self._remaining -= len(data)
        if self._remaining < 0:
            raise tarfile.ReadError(f"the header of an entry is larger than {_MAX_METADATA_BYTES} bytes")
        return data

    def renew(self) -> None:
        self._remaining = _MAX_METADATA_BYTES

    def content(self, chunks: Iterator[bytes]) -> Iterator[bytes]:
        """Yield an entry's content. The size limit applies only to headers."""
        for chunk in chunks:
            self.renew()
            yield chunk


@contextmanager
def _archive_errors(archive: str) -> Iterator[None]:
    try:
        yield
    except _READ_ERRORS as error:
        raise invalid_compression(f"the {archive} archive cannot be read ({error})") from error


def _entry_chunks(content: Readable, archive: str) -> Iterator[bytes]:
    with _archive_errors(archive):
        yield from chunks_of(content)


def _display_name(outer: str, name: str) -> str:
    """Return an entry's name, escaped for display."""
    escaped = name if name.isprintable() else ascii(name)
    return f"{outer}: {escaped}" if outer else escaped


def _several_snapshots_error(names: list[str]) -> InvalidInputError:
    return InvalidInputError(
        "snapshot_several",
        f"the archive holds {len(names)} snapshots: {join_first(names, _MAX_NAMES)}",
        hint="Choose one: `unzip -p FILE NAME | holdfast snapshot inspect -`, or `tar -xOf FILE NAME | …`.",
    )

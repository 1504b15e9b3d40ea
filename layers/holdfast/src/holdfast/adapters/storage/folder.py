"""A bucket in a data folder: the object KEY is the file SIDE/KEY, and its lock is the file locks/SIDE/KEY.

Only an object's current version is kept. Unlike in S3, a key cannot also be the folder of other keys. Locks stop
Holdfast from removing an object, but not the folder's owner.
"""

import builtins
import json
import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import IO

from holdfast.adapters.storage.base import CompletedUpload, LockState, ObjectInfo, SentPart
from holdfast.adapters.storage.checksums import composite_etag
from holdfast.adapters.storage.folder_files import FolderFiles, StagedFile, is_file_name, recorded_checksum
from holdfast.adapters.storage.folder_uploads import FolderUploads, write_chunks
from holdfast.adapters.storage.lock_rules import blocks_removal, locked, needs_lock, whole_second
from holdfast.adapters.system import sync_folder
from holdfast.errors import PermanentError, RefusedError, TransientError
from holdfast.models.cluster import LockMode
from holdfast.models.storage import BucketKind

_MODES: dict[str | None, LockMode | None] = {None: None, "GOVERNANCE": "governance", "COMPLIANCE": "compliance"}


class FolderBucket:
    """The Bucket and ObjectLocks of one side of a data folder. It keeps no state, and reading changes nothing."""

    def __init__(
        self, root: Path, bucket_kind: BucketKind, *, clock: Callable[[], datetime] = lambda: datetime.now(UTC)
    ) -> None:
        self._files, self._bucket_kind, self._clock = FolderFiles(root), bucket_kind, clock
        self._uploads = FolderUploads(self._files, bucket_kind)

    def open(self, key: str) -> IO[bytes]:
        """Open the object. The file keeps its contents even if the object is replaced or removed."""
        with self._files.errors(self._name(key)):
            try:
                return self._files.path(self._name(key)).open("rb")
            except FileNotFoundError, IsADirectoryError, NotADirectoryError:
                self._files.require_root()
                raise PermanentError("object_not_found", f"{self._where(key)} does not exist") from None

    def head(self, key: str) -> ObjectInfo:
        with self._files.errors(self._name(key)), self.open(key) as file:
            return replace(_info(key, os.fstat(file.fileno())), checksum=recorded_checksum(file))

    def read(self, key: str, *, start: int = 0, end: int | None = None) -> bytes:
        with self._files.errors(self._name(key)), self.open(key) as file:
            if end is not None and end > os.fstat(file.fileno()).st_size:
                raise TransientError("storage_unavailable", f"{self._where(key)} has fewer than {end} bytes")
            file.seek(start)
            return file.read(-1 if end is None else end - start)

    def folders(self, prefix: str) -> Iterator[str]:
        with self._files.errors(self._name(prefix)):
            for key, _ in self._entries(prefix):
                # A crash can leave an empty folder, which holds no object.
                if key.endswith("/") and next(self._walk(key), None):
                    yield key

    def put(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:  # noqa: ARG002
        self.put_chunks(key, (body,))
        return None

    def put_chunks(self, key: str, chunks: Iterable[bytes], content_md5: str = "") -> None:
        """Store an object of any size. Raises TransientError `storage_bytes_changed` if `content_md5` differs."""
        with self._files.errors(self._name(key)), self._files.stage() as staged:
            staged.sync(f"etag:{write_chunks(staged.file, chunks, content_md5, key).hex()}")
            with self._files.locked():
                self._commit(staged, key)

    def put_if_absent(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:  # noqa: ARG002
        with self._files.errors(self._name(key)), self._files.stage() as staged:
            staged.sync(f"etag:{write_chunks(staged.file, (body,), '', key).hex()}")
            path = self._files.path(self._name(key))
            with self._files.locked():
                if not path.is_file():
                    self._commit(staged, key)
                elif path.read_bytes() == body:
                    sync_folder(path.parent)  # its writer may have been killed before doing so
                else:
                    raise RefusedError("object_exists", f"{path} already exists with different content")
        return None

    def start_upload(self, key: str) -> "FolderUpload":
        with self._files.errors(self._name(key)):
            return FolderUpload(self, key, self._uploads.begin(key))

    def add_part(
        self, key: str, upload_id: str, number: int, chunks: Iterable[bytes | bytearray], content_md5: str = ""
    ) -> None:
        with self._files.errors(self._name(key)):
            self._uploads.add_part(key, upload_id, number, chunks, content_md5)

    def sent_parts(self, key: str, upload_id: str) -> tuple[SentPart, ...]:
        with self._files.errors(self._name(key)):
            return self._uploads.parts(key, upload_id)

    def assemble(self, key: str, upload_id: str, parts: Sequence[SentPart]) -> CompletedUpload:
        """Make the object from these parts, and end the upload. Raises PermanentError `upload_gone`."""
        with self._files.errors(self._name(key)):
            with self._files.stage() as staged:
                staged.file.writelines(self._uploads.chunks(key, upload_id, parts))
                staged.sync(composite_etag([bytes.fromhex(part.etag) for part in parts]))
                checksum = recorded_checksum(staged.file)
                with self._files.locked():
                    self._commit(staged, key)
            self._uploads.abort(key, upload_id)
        return CompletedUpload(checksum=checksum, version_id=None)

    def abort_upload(self, key: str, upload_id: str) -> None:
        with self._files.errors(self._name(key)):
            self._uploads.abort(key, upload_id)

    def abort_uploads(self, prefix: str) -> int:
        with self._files.errors(self._name(prefix)):
            return self._uploads.abort_below(prefix)

    def remove(self, keys: Iterable[str]) -> int:
        return sum(self._remove_one(key) for key in keys)

    def lock(self, key: str, mode: LockMode, until: datetime) -> None:
        until = whole_second(until)

        def extend(current: LockState) -> LockState:
            is_needed = needs_lock(current, mode, until, self._where(key))
            return replace(current, mode=mode, until=until) if is_needed else current

        self._change_lock(key, extend)

    def hold(self, key: str) -> None:
        self._change_lock(key, lambda current: replace(current, held=True))

    def release(self, key: str) -> None:
        self._change_lock(key, lambda current: replace(current, held=False))

    def lock_state(self, key: str) -> LockState:
        self.open(key).close()
        with self._files.errors(self._lock_name(key)):
            try:
                return _parse_lock(self._files.path(self._lock_name(key)).read_bytes())
            except FileNotFoundError:
                return LockState()

    def _change_lock(self, key: str, change: Callable[[LockState], LockState]) -> None:
        with self._files.errors(self._lock_name(key)), self._files.stage() as staged, self._files.locked():
            current = self.lock_state(key)
            wanted = change(current)
            if wanted == LockState():
                self._files.remove(self._lock_name(key))
            elif wanted != current:
                staged.file.write(_format_lock(wanted))
                staged.sync()
                self._files.commit(staged, self._lock_name(key))

    def _commit(self, staged: StagedFile, key: str) -> None:
        self._files.commit(staged, self._name(key))
        self._files.remove(self._lock_name(key))

    def _remove_one(self, key: str) -> bool:
        with self._files.errors(self._name(key)), self._files.locked():
            if not self._files.path(self._name(key)).is_file():
                return False
            if blocks_removal(self.lock_state(key), self._clock()):
                raise locked(self._where(key), "protected by a lock or a hold")
            self._files.remove(self._lock_name(key))
            self._files.remove(self._name(key))
            return True

    def _entries(self, prefix: str) -> builtins.list[tuple[str, os.DirEntry[str]]]:
        """Return the matching entries of the prefix's own folder, in key order. A folder's key ends with a slash."""
        folder, slash, start = prefix.rpartition("/")
        if slash and not is_file_name(folder):
            return []
        try:
            with os.scandir(self._files.root / self._bucket_kind / folder) as entries:
                found = [each for each in entries if each.name.startswith(start)]
        except FileNotFoundError, NotADirectoryError:
            self._files.require_root()
            return []
        keyed = ((f"{folder}{slash}{each.name}{'/' if each.is_dir() else ''}", each) for each in found)
        return sorted(keyed, key=lambda pair: pair[0])

    def _walk(self, prefix: str) -> Iterator[ObjectInfo]:
        for key, entry in self._entries(prefix):
            if key.endswith("/"):
                yield from self._walk(key)
                continue
            try:
                stat = entry.stat()
            except FileNotFoundError:  # another process has just removed it
                continue
            yield _info(key, stat)

    def _name(self, key: str) -> str:
        return f"{self._bucket_kind}/{key}"

    def _lock_name(self, key: str) -> str:
        return f"locks/{self._name(key)}"

    def _where(self, key: str) -> str:
        return str(self._files.root / self._name(key))

    def list(self, prefix: str) -> Iterator[ObjectInfo]:
        with self._files.errors(self._name(prefix)):
            yield from self._walk(prefix)


class FolderUpload:
    """An upload by this process."""

    def __init__(self, bucket: FolderBucket, key: str, upload_id: str) -> None:
        self._bucket, self._key = bucket, key
        self.id = upload_id

    def part(self, number: int, data: bytes | bytearray) -> None:
        try:
            self._bucket.add_part(self._key, self.id, number, (data,))
        except PermanentError as error:
            if error.code != "upload_gone":
                raise
            raise TransientError(error.code, error.message, hint=error.hint) from error

    def complete(self) -> CompletedUpload:
        return self._bucket.assemble(self._key, self.id, self._bucket.sent_parts(self._key, self.id))

    def abort(self) -> None:
        self._bucket.abort_upload(self._key, self.id)


def _info(key: str, stat: os.stat_result) -> ObjectInfo:
    return ObjectInfo(key=key, size=stat.st_size, modified=datetime.fromtimestamp(stat.st_mtime, UTC))


def _parse_lock(text: bytes) -> LockState:
    try:
        saved = json.loads(text)
        until = datetime.fromisoformat(saved["until"]).astimezone(UTC) if saved["until"] else None
        return LockState(_MODES[saved["mode"]], until, held=saved["hold"] == "ON")
    except ValueError, KeyError, TypeError:  # a damaged lock must neither block a restore nor end early
        return LockState(held=True)


def _format_lock(state: LockState) -> bytes:
    mode, until = state.mode and state.mode.upper(), state.until and state.until.isoformat()
    return json.dumps({"mode": mode, "until": until, "hold": "ON" if state.held else "OFF"}).encode()

"""The unfinished uploads of a data folder. They are on disk, so another process can continue or abort them.

    .holdfast-uploads/SIDE/ID/key          the object's key
    .holdfast-uploads/SIDE/ID/NUMBER.MD5   one part

Parts are not synced: only the object that is assembled from them is, and a backup's verification reads all of it.

Unfinished uploads are in `.holdfast-uploads/`, and the cluster's next backup removes them. A copy of the folder does
not need them.
"""

import hashlib
import re
import secrets
import shutil
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import IO

from holdfast.adapters.storage.base import SentPart
from holdfast.adapters.storage.checksums import base64_text
from holdfast.adapters.storage.folder_files import FolderFiles
from holdfast.errors import PermanentError, TransientError
from holdfast.models.storage import BucketKind

UPLOADS = ".holdfast-uploads"
_PART = re.compile(r"(\d+)\.([0-9a-f]{32})")
_COPY_BYTES = 1 << 20


class FolderUploads:
    """The uploads to one bucket. Every method can raise OSError."""

    def __init__(self, files: FolderFiles, bucket_kind: BucketKind) -> None:
        self._files, self._bucket_kind = files, bucket_kind
        self._folder = files.root / UPLOADS / bucket_kind

    def begin(self, key: str) -> str:
        self._files.path(key)
        upload_id = secrets.token_hex(16)
        with self._files.stage() as staged:
            staged.file.write(key.encode())
            staged.sync()
            with self._files.locked():
                self._files.commit(staged, f"{UPLOADS}/{self._bucket_kind}/{upload_id}/key")
        return upload_id

    def add_part(
        self, key: str, upload_id: str, number: int, chunks: Iterable[bytes | bytearray], content_md5: str = ""
    ) -> None:
        """Store a part in place of any earlier one with its number.

        Raises PermanentError `upload_gone`, or TransientError `storage_bytes_changed`.
        """
        folder = self._require(key, upload_id)
        with self._files.stage() as staged:
            digest = write_chunks(staged.file, chunks, content_md5, key)
            staged.file.flush()
            with self._files.locked():
                self._require(key, upload_id)
                for earlier in folder.glob(f"{number}.*"):
                    earlier.unlink()
                staged.path.replace(folder / f"{number}.{digest.hex()}")

    def parts(self, key: str, upload_id: str) -> tuple[SentPart, ...]:
        """List the parts in order. Raises PermanentError `upload_gone`."""
        with self._files.locked():
            matches = ((_PART.fullmatch(path.name), path) for path in self._require(key, upload_id).iterdir())
            parts = [SentPart(int(match[1]), path.stat().st_size, match[2]) for match, path in matches if match]
        return tuple(sorted(parts, key=lambda part: part.number))

    def chunks(self, key: str, upload_id: str, parts: Sequence[SentPart]) -> Iterator[bytes]:
        """Yield the contents of these parts. Raises PermanentError `upload_gone` if one is missing."""
        folder = self._require(key, upload_id)
        for part in parts:
            try:
                file = (folder / f"{part.number}.{part.etag}").open("rb")
            except FileNotFoundError:
                raise self._gone(key) from None
            with file:
                while chunk := file.read(_COPY_BYTES):
                    yield chunk

    def abort(self, key: str, upload_id: str) -> None:
        with self._files.locked():
            if self._key_of(upload_id) == key:
                self._remove(upload_id)

    def abort_below(self, prefix: str) -> int:
        """Abort the uploads under the prefix, and free the space of whatever killed processes were writing."""
        count = 0
        with self._files.locked():
            self._files.sweep()
            for upload_id in [each.name for each in self._folder.glob("*/")]:
                key = self._key_of(upload_id)
                if key is None:  # its creation or removal was interrupted
                    shutil.rmtree(self._folder / upload_id)
                elif key.startswith(prefix):
                    self._remove(upload_id)
                    count += 1
        return count

    def _remove(self, upload_id: str) -> None:
        (self._folder / upload_id / "key").unlink()  # first, so that no upload exists with only some of its parts
        shutil.rmtree(self._folder / upload_id)

    def _key_of(self, upload_id: str) -> str | None:
        try:
            return (self._folder / upload_id / "key").read_text(encoding="utf-8") if upload_id.isalnum() else None
        except FileNotFoundError:
            return None

    def _require(self, key: str, upload_id: str) -> Path:
        if self._key_of(upload_id) != key:
            self._files.require_root()
            raise self._gone(key)
        return self._folder / upload_id

    def _gone(self, key: str) -> PermanentError:
        text = f"{self._files.root / self._bucket_kind / key}: the upload no longer exists"
        return PermanentError("upload_gone", text, hint="Run the backup again. Another run aborted the upload.")


def write_chunks(file: IO[bytes], chunks: Iterable[bytes | bytearray], content_md5: str, key: str) -> bytes:
    """Write the chunks and return their MD5. Raises TransientError `storage_bytes_changed` if it is another."""
    md5 = hashlib.md5(usedforsecurity=False)
    for chunk in chunks:
        md5.update(chunk)
        file.write(chunk)
    if content_md5 and content_md5 != base64_text(md5.digest()):
        raise TransientError("storage_bytes_changed", f"{key}: the data does not match its checksum")
    return md5.digest()

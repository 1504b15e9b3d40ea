"""Signed URLs for the objects of a data folder, and the answers to them.

No server listens at these URLs: a node passes them back through the relay (adapters/transports/relay.py). A URL allows
one method on one object or part until it expires. Its key is in the folder, so every process accepts it.
"""

import hmac
import io
import secrets
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import UTC, datetime
from functools import cached_property
from pathlib import Path
from typing import IO
from urllib.parse import parse_qsl, quote, unquote, urlencode

from pydantic import SecretStr

from holdfast.adapters.storage.base import Bucket, CompletedUpload, SentPart, UrlSettings
from holdfast.adapters.storage.folder import FolderBucket
from holdfast.adapters.storage.folder_files import FolderFiles
from holdfast.adapters.storage.folder_uploads import UPLOADS, write_chunks
from holdfast.errors import PermanentError, none_on
from holdfast.models.storage import BucketKind

# RFC 6761 reserves .invalid, so the name never resolves.
FOLDER_ORIGIN = "http://data-folder.invalid/"
_URL_KEY = f"{UPLOADS}/url-key"
_MAX_BUNDLE_BYTES = 1 << 30  # it is held in memory


class _SignedUrls:
    def __init__(self, root: Path, name: str, clock: Callable[[], datetime]) -> None:
        self._files, self._base_url, self._clock = FolderFiles(root), f"{FOLDER_ORIGIN}{name}/", clock

    def put_url(self, key: str, *, expires_s: int) -> SecretStr:
        return self._url("PUT", key, expires_s)

    def read_url(self, key: str, *, expires_s: int) -> SecretStr:
        return self._url("GET", key, expires_s)

    def url_use(self, _key: str, /) -> UrlSettings:
        return UrlSettings()

    def issued(self, url: str) -> bool:
        """Return whether the URL names one of these objects. It may still be invalid."""
        return url.startswith(self._base_url)

    def _url(self, method: str, key: str, expires_s: int, **query: str) -> SecretStr:
        until = int(self._clock().timestamp()) + expires_s
        unsigned = f"{self._base_url}{quote(key)}?{urlencode({**query, 'until': until})}"
        return SecretStr(f"{unsigned}&signature={self._sign(method, unsigned)}")

    def _check(self, method: str, url: str) -> tuple[str, dict[str, str]]:
        unsigned, _, signature = url.rpartition("&signature=")
        if not self.issued(url) or not hmac.compare_digest(signature.encode(), self._sign(method, unsigned).encode()):
            raise PermanentError("upload_denied", "Holdfast did not grant this request")
        path, _, text = unsigned.removeprefix(self._base_url).partition("?")
        query = dict(parse_qsl(text))
        if self._clock().timestamp() > int(query["until"]):
            raise PermanentError("upload_url_expired", "the URL has expired")
        return unquote(path), query

    def _sign(self, method: str, unsigned: str) -> str:
        return hmac.new(self._key, f"{method} {unsigned}".encode(), "sha256").hexdigest()

    @cached_property
    def _key(self) -> bytes:
        path = self._files.path(_URL_KEY)
        with self._files.errors(_URL_KEY):
            if not _has_content(path):
                with self._files.stage() as staged, self._files.locked():
                    if not _has_content(path):
                        staged.file.write(secrets.token_bytes(32))
                        staged.sync()
                        self._files.commit(staged, _URL_KEY)
            return path.read_bytes()


class FolderGrants(_SignedUrls):
    """The UploadGrants of one side of a data folder."""

    def __init__(
        self, root: Path, bucket_kind: BucketKind, *, clock: Callable[[], datetime] = lambda: datetime.now(UTC)
    ) -> None:
        super().__init__(root, bucket_kind, clock)
        self._bucket = FolderBucket(root, bucket_kind)

    def begin_upload(self, key: str, *, content_type: str) -> str:  # noqa: ARG002
        return self._bucket.start_upload(key).id

    def part_urls(self, key: str, upload_id: str, count: int, *, expires_s: int) -> list[SecretStr]:
        return [self._url("PUT", key, expires_s, upload=upload_id, part=str(each)) for each in range(1, count + 1)]

    def sent_parts(self, key: str, upload_id: str) -> tuple[SentPart, ...]:
        return self._bucket.sent_parts(key, upload_id)

    def complete_upload(self, key: str, upload_id: str, parts: Sequence[SentPart]) -> CompletedUpload:
        try:
            return self._bucket.assemble(key, upload_id, parts)
        except PermanentError as error:
            stored = none_on("object_not_found", lambda: self._bucket.head(key))
            if error.code != "upload_gone" or stored is None or stored.size != sum(part.size for part in parts):
                raise
            return CompletedUpload(checksum=stored.checksum, version_id=None)

    def abort_upload(self, key: str, upload_id: str) -> None:
        self._bucket.abort_upload(key, upload_id)

    def download(self, url: str) -> IO[bytes]:
        """Open the URL's object. Raises PermanentError `upload_denied`, `upload_url_expired` or the bucket's errors."""
        key, _ = self._check("GET", url)
        return self._bucket.open(key)

    def upload(self, url: str, chunks: Iterable[bytes], content_md5: str) -> None:
        """Store the URL's object or part. Raises the same errors as `download`."""
        key, query = self._check("PUT", url)
        if "upload" in query:
            self._bucket.add_part(key, query["upload"], int(query["part"]), chunks, content_md5)
        else:
            self._bucket.put_chunks(key, chunks, content_md5)


class BundleGrants(_SignedUrls):
    """URLs for whole objects of a bucket that only this process can read or write, because it is encrypted."""

    def __init__(self, root: Path, bucket: Callable[[], Bucket]) -> None:
        super().__init__(root, "store", lambda: datetime.now(UTC))
        self._bucket = bucket

    def download(self, url: str) -> IO[bytes]:
        """Raises the same errors as `FolderGrants.download`."""
        key, _ = self._check("GET", url)
        file = io.BytesIO(self._bucket().read(key))
        file.name = key
        return file

    def upload(self, url: str, chunks: Iterable[bytes], content_md5: str) -> None:
        """Also raises PermanentError `upload_too_large`."""
        key, _ = self._check("PUT", url)
        file = io.BytesIO()
        write_chunks(file, _bounded(chunks, key), content_md5, key)
        self._bucket().put(key, file.getvalue(), content_type="application/octet-stream")


def _bounded(chunks: Iterable[bytes], key: str) -> Iterator[bytes]:
    size = 0
    for chunk in chunks:
        size += len(chunk)
        if size > _MAX_BUNDLE_BYTES:
            raise PermanentError("upload_too_large", f"{key} has more than {_MAX_BUNDLE_BYTES} bytes")
        yield chunk


def _has_content(path: Path) -> bool:
    """An interrupted copy of the folder may have left an empty key, with which anyone could sign."""
    return path.exists() and path.stat().st_size > 0

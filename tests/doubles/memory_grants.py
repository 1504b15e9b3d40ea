"""In-memory presigned uploads. Also simulates how the store responds to a node's HTTP requests."""

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Literal
from urllib.parse import parse_qs, quote, unquote, urlencode, urlsplit

from pydantic import SecretStr

from holdfast.adapters.faults import FaultInjector
from holdfast.adapters.storage.base import CompletedUpload, SentPart, UrlSettings
from holdfast.adapters.storage.checksums import base64_text, composite_etag, md5_digest
from holdfast.adapters.storage.memory import MemoryBucket, MemoryUpload
from holdfast.errors import PermanentError, TransientError


@dataclass(frozen=True)
class HttpResponse:
    """The HTTP response to a node."""

    status: int
    body: bytes = b""


class MemoryGrants(FaultInjector):
    """Presigned URLs for a `MemoryBucket`. Uploads belong to the bucket, so `abort_uploads` finds them.

    URLs look like `memory://bucket/key?method=PUT&until=...&upload=...&part=...`. Tests call `receive` to use a URL and
    `refuse_next` to inject failures. `url_use` returns the `settings` attribute.
    """

    def __init__(self, bucket: MemoryBucket, *, clock: Callable[[], datetime] = lambda: datetime.now(UTC)) -> None:
        super().__init__()
        self._bucket = bucket
        self._clock = clock
        self._uploads: dict[str, MemoryUpload] = {}
        self._refusals: deque[int] = deque()
        self.settings = UrlSettings()

    def begin_upload(self, key: str, *, content_type: str) -> str:
        self._raise_injected("begin_upload")
        upload_id = f"upload-{len(self._uploads) + 1}"
        self._uploads[upload_id] = self._bucket.start_upload(key, content_type=content_type)
        return upload_id

    def part_urls(self, key: str, upload_id: str, count: int, *, expires_s: int) -> list[SecretStr]:
        self._raise_injected("part_urls")
        return [self._url("PUT", key, expires_s, upload=upload_id, part=str(number)) for number in range(1, count + 1)]

    def sent_parts(self, key: str, upload_id: str) -> tuple[SentPart, ...]:
        self._raise_injected("sent_parts")
        return _parts_of(self._open_upload(key, upload_id))

    def complete_upload(self, key: str, upload_id: str, parts: Sequence[SentPart]) -> CompletedUpload:
        self._raise_injected("complete_upload")
        try:
            upload = self._open_upload(key, upload_id)
        except PermanentError:
            stored = self._bucket.objects.get(key)
            if stored is None or len(stored.body) != sum(part.size for part in parts):
                raise
            return CompletedUpload(checksum=stored.checksum, version_id=None)
        if not set(parts) <= set(_parts_of(upload)):
            raise PermanentError("storage_failed", f"{key}: the store returned 400 InvalidPart")
        bodies = [upload.parts[part.number] for part in parts]
        checksum = composite_etag([md5_digest(body) for body in bodies])
        upload.end(b"".join(bodies), checksum)
        return CompletedUpload(checksum=checksum, version_id=None)

    def abort_upload(self, key: str, upload_id: str) -> None:
        self._raise_injected("abort_upload")
        upload = self._uploads.get(upload_id)
        if upload is not None and upload.key == key:
            upload.abort()

    def put_url(self, key: str, *, expires_s: int) -> SecretStr:
        self._raise_injected("put_url")
        return self._url("PUT", key, expires_s)

    def read_url(self, key: str, *, expires_s: int) -> SecretStr:
        self._raise_injected("read_url")
        return self._url("GET", key, expires_s)

    def url_use(self, _key: str, /) -> UrlSettings:
        self._raise_injected("url_use")
        return self.settings

    def refuse_next(self, *statuses: int) -> None:
        """Reject the next requests with these HTTP statuses, without side effects."""
        self._refusals.extend(statuses)

    def receive(
        self,
        url: SecretStr | str,
        body: bytes | None = None,
        *,
        method: Literal["GET", "PUT"] = "PUT",
        content_md5: str = "",
    ) -> HttpResponse:
        """Handle a node's PUT of `body`, or its GET."""
        if self._refusals:
            return HttpResponse(self._refusals.popleft())
        parts = urlsplit(url if isinstance(url, str) else url.get_secret_value())
        query = {name: values[0] for name, values in parse_qs(parts.query).items()}
        key = unquote(parts.path).removeprefix("/")
        if query["method"] != method or self._clock().timestamp() > float(query["until"]):
            return HttpResponse(403)
        if method == "GET":
            stored = self._bucket.objects.get(key)
            return HttpResponse(200, stored.body) if stored else HttpResponse(404)
        data = body or b""
        if content_md5 and content_md5 != base64_text(md5_digest(data)):
            return HttpResponse(400)
        return self._handle_put(key, query, data)

    def _handle_put(self, key: str, query: dict[str, str], data: bytes) -> HttpResponse:
        if "upload" not in query:
            self._bucket.put(key, data, content_type="application/octet-stream")
            return HttpResponse(200)
        try:
            self._uploads[query["upload"]].part(int(query["part"]), data)
        except TransientError:
            return HttpResponse(404)
        return HttpResponse(200)

    def _open_upload(self, key: str, upload_id: str) -> MemoryUpload:
        upload = self._uploads.get(upload_id)
        if upload is None or upload.key != key or upload not in self._bucket.unfinished:
            raise PermanentError("upload_gone", f"{key}: the multipart upload no longer exists")
        return upload

    def _url(self, method: str, key: str, expires_s: int, **query: str) -> SecretStr:
        until = (self._clock() + timedelta(seconds=expires_s)).timestamp()
        text = urlencode({"method": method, "until": f"{until:.6f}", **query})
        return SecretStr(f"memory://{self._bucket.name}/{quote(key)}?{text}")


def _parts_of(upload: MemoryUpload) -> tuple[SentPart, ...]:
    return tuple(SentPart(number, len(data), md5_digest(data).hex()) for number, data in sorted(upload.parts.items()))

"""Carry out a node's presigned request on its behalf, in the data folder or at a cluster's own store."""

import os
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from functools import partial
from http import HTTPStatus
from pathlib import Path
from urllib.parse import urlsplit
from xml.sax.saxutils import escape

from holdfast.adapters.storage.base import UrlSettings
from holdfast.adapters.storage.folder_files import FolderFiles
from holdfast.adapters.storage.folder_grants import BundleGrants, FolderGrants
from holdfast.errors import HoldfastError, PermanentError, TransientError

CHUNK_BYTES = 4 << 20
_STORE_TIMEOUTS_S = (20, 60)  # to connect and to read, as for curl in node_scripts/common.sh
# The S3 responses that node_scripts/common.sh understands.
_REFUSALS = {
    "object_not_found": (404, "NoSuchKey"),
    "storage_bytes_changed": (400, "BadDigest"),
    "upload_denied": (403, "AccessDenied"),
    "upload_gone": (404, "NoSuchUpload"),
    "upload_url_expired": (403, "AccessDenied"),
}


@dataclass(frozen=True)
class NodeRequest:
    """A GET, or a PUT of the `size` bytes in `body`."""

    url: str = field(repr=False)
    body: Iterable[bytes] | None = None
    size: int = 0
    content_md5: str = ""
    settings: UrlSettings = field(default_factory=UrlSettings)


@dataclass(frozen=True)
class NodeResponse:
    """An HTTP response. `error` is set if the fault is on Holdfast's side, and repeating the request cannot help."""

    status: int
    body: Iterable[bytes] = ()
    error: HoldfastError | None = None


class RelayedRequests:
    """Answers requests as S3 would. The caller decides which URLs a node may use; their signatures are checked here."""

    def __init__(self, root: Path, *bundles: BundleGrants) -> None:
        self._files = FolderFiles(root)
        self._sides: list[FolderGrants | BundleGrants] = [
            FolderGrants(root, "snapshots"),
            FolderGrants(root, "secrets"),
        ]
        self._sides += bundles

    @contextmanager
    def answer(self, request: NodeRequest) -> Iterator[NodeResponse]:
        """Yield the response, whose body can be read inside the block and raises Holdfast errors."""
        grants = next((each for each in self._sides if each.issued(request.url)), None)
        with ExitStack() as stack:
            try:
                response = self._in_folder(grants, request, stack) if grants else _at_store(request, stack)
            except HoldfastError as error:
                response = error_response(error)
            yield response

    def _in_folder(self, grants: FolderGrants | BundleGrants, request: NodeRequest, stack: ExitStack) -> NodeResponse:
        if request.body is not None:
            grants.upload(request.url, request.body, request.content_md5)
            return NodeResponse(200)
        file = stack.enter_context(grants.download(request.url))

        def chunks() -> Iterator[bytes]:
            with self._files.errors(file.name):
                yield from iter(partial(file.read, CHUNK_BYTES), b"")

        return NodeResponse(200, chunks())


def error_response(error: HoldfastError) -> NodeResponse:
    is_transient = isinstance(error, TransientError)
    status, code = _REFUSALS.get(error.code, (503 if is_transient else 409, error.code))
    body = f"<Error><Code>{code}</Code><Message>{escape(error.message)}</Message></Error>\n".encode()
    return NodeResponse(status, (body,), None if is_transient or error.code in _REFUSALS else error)


def _at_store(request: NodeRequest, stack: ExitStack) -> NodeResponse:
    """Send the request with the SDK's HTTP client, which trusts the same certificates and follows no redirect."""
    from botocore.awsrequest import AWSPreparedRequest
    from botocore.httpsession import URLLib3Session
    from botocore.utils import get_environ_proxies

    from holdfast.adapters.storage.machine_cas import machine_ca_file
    from holdfast.adapters.storage.s3_stores import ca_file

    url, settings = request.url, request.settings
    proxies = {"http": settings.proxy, "https": settings.proxy} if settings.proxy else get_environ_proxies(url)
    verify = ca_file(settings.ca) if settings.ca else os.environ.get("AWS_CA_BUNDLE") or machine_ca_file() or True
    session = stack.enter_context(closing(URLLib3Session(verify=verify, proxies=proxies, timeout=_STORE_TIMEOUTS_S)))
    method, headers = ("GET", {}) if request.body is None else ("PUT", _put_headers(request))
    with _store_errors(url):
        response = session.send(AWSPreparedRequest(method, url, headers, request.body, stream_output=True))
        stack.callback(response.raw.close)
        if response.status_code >= HTTPStatus.MULTIPLE_CHOICES:  # the client may have read such a body already
            return NodeResponse(response.status_code, (response.content,))
    response.raw.enforce_content_length = True  # the client leaves that to its caller

    def chunks() -> Iterator[bytes]:
        with _store_errors(url):
            yield from response.raw.stream(CHUNK_BYTES, decode_content=False)

    return NodeResponse(response.status_code, chunks())


def _put_headers(request: NodeRequest) -> dict[str, str]:
    headers = dict(line.split(": ", 1) for line in request.settings.put_headers)
    if request.content_md5:
        headers["Content-MD5"] = request.content_md5
    return {**headers, "Content-Length": str(request.size)}


@contextmanager
def _store_errors(url: str) -> Iterator[None]:
    """Translate the HTTP client's errors without quoting them, because they contain the signed URL."""
    from botocore.exceptions import BotoCoreError, SSLError
    from urllib3.exceptions import HTTPError

    host = urlsplit(url).netloc
    try:
        yield
    except (BotoCoreError, HTTPError) as error:
        if isinstance(error, SSLError) and "CERTIFICATE_VERIFY_FAILED" in str(error):
            hint = "If the store uses a private CA, set `ca` in the storage settings."
            raise PermanentError("storage_tls", f"the certificate of {host} is not trusted", hint=hint) from None
        text = f"the connection from Holdfast's machine to {host} failed ({type(error).__name__})"
        raise TransientError("storage_unavailable", text) from None

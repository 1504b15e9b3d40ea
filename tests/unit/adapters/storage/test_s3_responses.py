"""Every operation recognizes a server that is not an S3 API, and describes what it returned."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import pytest

from builders.s3_server import SESSION
from builders.stores import storage, stores
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.s3_client import s3_client
from holdfast.adapters.storage.s3_grants import S3Grants
from holdfast.adapters.storage.s3_probing import S3Probe
from holdfast.adapters.storage.s3_responses import describe_non_s3_response
from holdfast.backup.rules.store_findings import store_findings
from holdfast.errors import PermanentError

HTML = b"<!doctype html><html><head><meta charset='utf-8'></head><body><div id='root'></div></body></html>"
XHTML = b"<html><body><form action='/login'>Sign in</form></body></html>"


@contextmanager
def serving(status: int, headers: Mapping[str, str], body: bytes) -> Iterator[str]:
    """Yield the URL of a server that sends the same response to every request."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"  # otherwise botocore waits a second for "100 Continue"

        def respond(self) -> None:
            self.rfile.read(int(self.headers.get("Content-Length") or 0))
            self.send_response(status)
            for name, value in {"Content-Length": str(len(body)), **headers}.items():
                self.send_header(name, value)
            self.end_headers()
            if self.command != "HEAD":
                self.wfile.write(body)

        def log_message(self, *_: object) -> None: ...

    for method in ("GET", "PUT", "POST", "DELETE", "HEAD"):
        setattr(Handler, f"do_{method}", Handler.respond)
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    thread = Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True)
    thread.start()
    try:
        yield f"http://127.0.0.1:{server.server_port}"
    finally:
        server.shutdown()
        server.server_close()
        thread.join()


RESPONSES = {
    "html": (200, {"Content-Type": "text/html; charset=utf-8"}, HTML, "a web page"),
    "xhtml": (200, {"Content-Type": "text/html"}, XHTML, "a web page"),
    "a login": (302, {"Location": "https://sso.example/login?state=abc"}, b"", "a redirect to sso.example"),
    "no method": (405, {"Content-Type": "text/html"}, b"<html><h1>405 Not Allowed</h1></html>", "a web page"),
    "nothing at a path": (404, {"Content-Type": "text/plain"}, b"404 page not found\n", "unrecognized content"),
    "another API": (200, {"Content-Type": "application/json"}, b'{"status": "ok"}', "JSON from another API"),
    "nothing": (200, {}, b"", "an empty page"),
}

OPERATIONS: dict[str, Callable[[S3Bucket, S3Grants], object]] = {
    "put": lambda bucket, _: bucket.put("a", b"x"),
    "put_if_absent": lambda bucket, _: bucket.put_if_absent("a", b"x"),
    "read": lambda bucket, _: bucket.read("a"),
    "head": lambda bucket, _: bucket.head("a"),
    "list": lambda bucket, _: list(bucket.list("a")),
    "folders": lambda bucket, _: list(bucket.folders("a")),
    "start_upload": lambda bucket, _: bucket.start_upload("a"),
    "abort_uploads": lambda bucket, _: bucket.abort_uploads("a"),
    "remove": lambda bucket, _: bucket.remove(["a"]),
    "begin_upload": lambda _, grants: grants.begin_upload("a", content_type="application/zstd"),
    "sent_parts": lambda _, grants: grants.sent_parts("a", "id"),
}


@pytest.mark.parametrize(("status", "headers", "body", "description"), RESPONSES.values(), ids=RESPONSES)
def test_every_operation_reports_a_server_that_is_not_s3(
    status: int, headers: dict[str, str], body: bytes, description: str
) -> None:
    with serving(status, headers, body) as url:
        client = s3_client(SESSION, endpoint_url=url)
        for operation_name, call in OPERATIONS.items():
            if (operation_name, status) == ("head", 404):
                continue  # a real store returns 404 too
            with pytest.raises(PermanentError) as caught:
                call(S3Bucket(client, "bucket"), S3Grants(client, "bucket"))
            assert (operation_name, caught.value.code) == (operation_name, "storage_not_s3")
            # A stored object may be JSON, so only the missing ETag gives the server away.
            stored = "JSON" in description and operation_name in ("read", "head")
            assert f"it returned {'unrecognized content' if stored else description}" in caught.value.message
            assert "state=" not in caught.value.message


@pytest.mark.parametrize(("status", "headers", "body", "description"), RESPONSES.values(), ids=RESPONSES)
def test_store_check_refuses_a_server_that_is_not_s3(
    status: int, headers: dict[str, str], body: bytes, description: str
) -> None:
    with serving(status, headers, body) as url:
        s3_stores = stores()
        probe = S3Probe(s3_stores, {"snapshots": "unused", "secrets": "unused"}, s3_stores.kms_client)
        spec = storage(endpoint=url, bucket="bucket")
        found = store_findings(spec, probe.inspect("lab", spec, "snapshots", "check-1"))
    assert "storage_not_s3" in [each.code for each in found if each.level == "refuse"]
    assert any(description in each.text for each in found)


@pytest.mark.parametrize(
    ("operation", "status", "headers", "body"),
    [
        ("GetObject", 200, {"etag": '"1"', "content-type": "application/json"}, None),
        ("GetObject", 200, {"etag": '"1"', "content-type": "text/html", "x-amz-request-id": "1"}, None),
        ("HeadObject", 404, {"content-type": "application/xml"}, b""),
        ("HeadObject", 404, {"content-type": "text/html", "content-length": "153"}, b""),
        ("HeadBucket", 200, {}, b""),
        ("HeadBucket", 301, {"x-amz-bucket-region": "eu-west-1"}, b""),
        ("PutObject", 307, {"location": "https://b.s3.eu-west-1.example/"}, b"<?xml version='1.0'?><Error></Error>"),
        ("PutObject", 502, {"content-type": "text/html"}, b"<html>502 Bad Gateway</html>"),
        ("PutObject", 413, {"content-type": "text/html"}, b"<html>413 Request Entity Too Large</html>"),
        ("ListObjectsV2", 200, {}, b"<?xml version='1.0'?>\n<ListBucketResult></ListBucketResult>"),
        ("ListParts", 200, {}, b"<?xml version='1.0'?><s3:ListPartsResponse></s3:ListPartsResponse>"),
        ("ListObjectsV2", 200, {"x-amz-id-2": "1"}, b"<Error><Code>InternalError</Code></Error>"),
        ("CompleteMultipartUpload", 200, {}, b"   \n"),
        ("DeleteObject", 204, {}, b""),
        ("PutObject", 200, {"etag": '"1"', "content-type": "text/html", "content-length": "0"}, b""),
    ],
)
def test_responses_of_stores_and_their_proxies_are_left_to_botocore(
    operation: str, status: int, headers: dict[str, str], body: bytes | None
) -> None:
    assert describe_non_s3_response(operation, status, headers, body) == ""

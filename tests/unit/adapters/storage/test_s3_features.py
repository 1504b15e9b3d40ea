"""The adapter does without what a store lacks, but never on AWS S3, and never because a request was denied."""

from typing import Any

import pytest
from botocore.stub import Stubber

from builders.fault_proxy import HttpFault, fault_proxy
from builders.s3_server import client_of, new_bucket
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.errors import PermanentError, RefusedError


def _answer(method: str, target: str, status: int, code: str, header: str = "") -> HttpFault:
    return HttpFault(method, target, "answer", times=99, status=status, code=code, required_header=header)


def _versions(client: Any, bucket: str) -> list[str]:
    listing = client.list_object_versions(Bucket=bucket)
    return [entry["Key"] for entry in (*listing.get("Versions", ()), *listing.get("DeleteMarkers", ()))]


@pytest.mark.parametrize("header", ["if-none-match", "x-amz-checksum-sha256"])
def test_a_rejected_header_is_not_sent_again(s3_url: str, bucket: str, header: str) -> None:
    fault = _answer("PUT", "", 501, "NotImplemented", header)
    with fault_proxy(s3_url, [fault]) as proxy:
        store = S3Bucket(client_of(proxy.url), bucket)
        store.put_if_absent("first", b"1")
        rejected = fault.hits
        store.put_if_absent("second", b"2")
        with pytest.raises(RefusedError, match="object_exists"):
            store.put_if_absent("first", b"other")
        assert (store.read("first"), fault.hits) == (b"1", rejected)
    assert rejected


@pytest.mark.parametrize(("status", "code"), [(501, "NotImplemented"), (403, "AccessDenied")])
def test_a_bucket_without_versions_needs_no_listing_of_them(
    s3_url: str, direct: Any, bucket: str, status: int, code: str
) -> None:
    direct.put_object(Bucket=bucket, Key="a/b", Body=b"x")
    with fault_proxy(s3_url, [_answer("GET", "versions", status, code)]) as proxy:
        assert S3Bucket(client_of(proxy.url), bucket, plain_policy=True).remove(["a/b", "a/missing"]) == 1
    assert _versions(direct, bucket) == []


def test_a_denied_listing_hides_nothing_in_a_bucket_with_versions(s3_url: str, direct: Any) -> None:
    bucket = new_bucket(direct, versioned=True)
    direct.put_object(Bucket=bucket, Key="a/b", Body=b"x")
    with fault_proxy(s3_url, [_answer("GET", "versions", 403, "AccessDenied")]) as proxy:
        store = S3Bucket(client_of(proxy.url), bucket, plain_policy=True)
        with pytest.raises(PermanentError, match="access denied for ListObjectVersions") as error:
            store.remove(["a/b"])
    assert "s3:ListBucketVersions" in error.value.hint
    assert _versions(direct, bucket) == ["a/b"]


def test_aws_s3_gives_up_no_feature() -> None:
    client = client_of("https://s3.eu-central-1.amazonaws.com")
    store = S3Bucket(client, "bucket", plain_policy=True)
    with Stubber(client) as aws:
        aws.add_client_error("put_object", "NotImplemented", http_status_code=501)
        with pytest.raises(PermanentError, match="storage_failed"):
            store.put_if_absent("key", b"x")
        aws.add_response("create_multipart_upload", {"UploadId": "1"})
        aws.add_response("abort_multipart_upload", {})
        with pytest.raises(PermanentError, match="storage_checksum_unsupported"):
            store.start_upload("key")


@pytest.mark.parametrize(
    ("response", "code"),
    [
        (("AccessDenied", "Forbidden: Bucket size quota is reached", 403), "storage_full"),
        (("InvalidRequest", "Bad request: Date is too old", 400), "storage_clock_skew"),
    ],
)
def test_garages_own_words_get_the_usual_codes(response: tuple[str, str, int], code: str) -> None:
    client = client_of("http://127.0.0.1:3900")
    with Stubber(client) as garage:
        for _ in range(2):  # the second request is without the checksum header
            garage.add_client_error("get_object", *response)
        with pytest.raises(PermanentError, match=code):
            S3Bucket(client, "bucket").read("key")

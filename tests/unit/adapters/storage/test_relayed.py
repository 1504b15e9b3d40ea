"""A node gets from the relay what it would get from the store itself."""

from pathlib import Path
from typing import Any

import pytest

from builders.fault_proxy import HttpFault, fault_proxy
from builders.s3_server import client_of
from holdfast.adapters.storage.relayed import NodeRequest, RelayedRequests
from holdfast.errors import TransientError


def download(root: Path, endpoint: str, bucket: str) -> tuple[int, bytes]:
    url = client_of(endpoint).generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "snapshot"})
    with RelayedRequests(root).answer(NodeRequest(url)) as response:
        return response.status, b"".join(response.body)


def test_an_error_arrives_with_its_code(tmp_path: Path, s3_url: str, bucket: str) -> None:
    status, body = download(tmp_path, s3_url, bucket)
    assert (status, b"<Code>NoSuchKey</Code>" in body) == (404, True)


def test_a_download_that_is_cut_short_does_not_pass_for_complete(
    tmp_path: Path, s3_url: str, direct: Any, bucket: str
) -> None:
    direct.put_object(Bucket=bucket, Key="snapshot", Body=bytes(1000))
    with fault_proxy(s3_url, [HttpFault("GET", "snapshot", "cut")]) as proxy:
        with pytest.raises(TransientError, match="storage_unavailable"):
            download(tmp_path, proxy.url, bucket)
        assert download(tmp_path, proxy.url, bucket) == (200, bytes(1000))

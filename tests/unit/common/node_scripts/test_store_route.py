"""node_scripts/store_route.sh with the real curl, and the findings that its report leads to."""

import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import pytest

from holdfast.adapters.storage.s3_grants import S3Grants
from holdfast.adapters.transports.steps import assignments
from holdfast.backup.rules.store_routes import RouteReport, judge_routes
from holdfast.common import node_scripts as node


def codes_for(url: str, folder: Path) -> list[str]:
    values = assignments({"snapshots_url": url, "secrets_url": url, "environment_file": "/nowhere", "no_proxy": "*"})
    script = values + node.script("common") + node.script("store_route")
    output = subprocess.run(["sh"], input=script, cwd=folder, capture_output=True, text=True, check=True).stdout
    assert "Signature" not in output
    return [each.code for each in judge_routes({"n1": RouteReport.model_validate_json(output)}, {"n1"})]


def test_a_store_that_lacks_the_object_is_reachable(client: Any, bucket: str, tmp_path: Path) -> None:
    assert codes_for(S3Grants(client, bucket).read_url("a/absent", expires_s=60).get_secret_value(), tmp_path) == []


def test_a_closed_port_is_not(tmp_path: Path) -> None:
    assert codes_for("http://127.0.0.1:1/a?X-Amz-Signature=0", tmp_path) == ["upload_unreachable"]


@pytest.mark.parametrize(
    ("body", "codes"),
    [
        (b"<Error><Code>AccessDenied</Code><BucketName>b</BucketName></Error>", []),
        (b"<html>Blocked by policy</html>", ["upload_unreachable"]),
    ],
)
def test_a_denial_counts_only_if_it_is_in_s3s_format(tmp_path: Path, body: bytes, codes: list[str]) -> None:
    class Denial(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.wfile.write(b"HTTP/1.0 403 Forbidden\r\n\r\n" + body)

    with HTTPServer(("127.0.0.1", 0), Denial) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            assert codes_for(f"http://127.0.0.1:{server.server_port}/a", tmp_path) == codes
        finally:
            server.shutdown()

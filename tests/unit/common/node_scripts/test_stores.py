"""Nodes and a self-hosted store with its own CA, proxy and headers, using the real curl and our signed URLs."""

import hashlib
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from builders.connect_proxy import ConnectProxy, connect_proxy
from builders.fault_proxy import FaultProxy, HttpFault, fault_proxy
from builders.restore_node import RestoreNode
from builders.s3_server import new_bucket
from builders.shell import NodeProgram, ScriptResult, Shell, toolbox
from builders.stores import server_tls, storage, stores
from holdfast.adapters.storage.base import UploadGrants, UrlSettings
from holdfast.backup.urls import script_variables
from holdfast.models.node import BundleReport
from holdfast_emulator.pki import CertificateAuthority, issue_ca

KMS = {"kind": "kms", "key": "a-key", "secrets_key": "the-key-for-secrets"}
# Simulates a bucket policy that requires the KMS key for secrets.
REQUIRE_KMS_KEY = HttpFault(
    "PUT", "", "answer", times=99, status=403, code="AccessDenied",
    exempt_header=("x-amz-server-side-encryption-aws-kms-key-id", "the-key-for-secrets"),
)  # fmt: skip


@dataclass
class PrivateStore:
    """A store with a private CA, whose bucket requires encryption headers."""

    proxy: FaultProxy
    authority: CertificateAuthority
    bucket: str
    direct: Any

    def grants(self, **changes: Any) -> UploadGrants:
        fields = {"endpoint": self.proxy.url, "secrets_bucket": self.bucket, "ca": self.authority.certificate}
        spec = storage(**{"encryption": KMS, **fields, **changes})
        return stores().open(spec, "secrets", "unused").grants


@pytest.fixture
def store(s3_url: str, client: Any, tmp_path: Path) -> Iterator[PrivateStore]:
    authority = issue_ca("The store's authority")
    with fault_proxy(s3_url, [REQUIRE_KMS_KEY], tls=server_tls(authority, tmp_path)) as proxy:
        yield PrivateStore(proxy, authority, new_bucket(client), client)


def send_bundle(
    folder: Path, grants: UploadGrants, use: UrlSettings, shell: Shell = "dash", **environment: str
) -> ScriptResult:
    secret = folder / "etc" / "sa.key"
    secret.parent.mkdir()
    secret.write_text("PRIVATE")
    secrets = {
        f"{name}_url": grants.put_url(name, expires_s=60).get_secret_value() for name in ("bundle", "certificates")
    }
    values = {"paths": str(secret.parent), "encryption_config": "", **script_variables(use)}
    tools = toolbox(folder / "bin", shell)
    program = NodeProgram("bundle", folder / "step", shell, tools, values, secrets, environment)
    result = program.run()
    assert program.remaining_files() == set()
    return result


@pytest.mark.parametrize("shell", ["dash", "busybox"])
def test_bundle_is_uploaded_to_a_store_with_a_private_ca_and_required_headers(
    store: PrivateStore, tmp_path: Path, shell: Shell
) -> None:
    grants = store.grants()
    result = send_bundle(tmp_path, grants, grants.url_use("bundle"), shell)
    assert result.exit_code == 0, result
    body = store.direct.get_object(Bucket=store.bucket, Key="bundle")["Body"].read()
    assert hashlib.sha256(body).hexdigest() == BundleReport.model_validate(result.report).object_sha256
    sent = [headers for headers in store.proxy.headers if "content-md5" in headers]
    assert {item["x-amz-server-side-encryption"] for item in sent} == {"aws:kms"}
    assert len(sent) == 2


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({"ca": ""}, "upload_untrusted"),
        ({"ca": "another"}, "upload_untrusted"),
        ({"put_headers": ()}, "upload_denied"),
        ({"proxy": "http://127.0.0.1:1"}, "upload_unreachable"),
    ],
)
def test_each_wrong_store_setting_has_its_own_code(
    store: PrivateStore, tmp_path: Path, changes: dict[str, Any], code: str
) -> None:
    grants = store.grants()
    use = grants.url_use("bundle")
    if changes.get("ca"):
        changes = {"ca": issue_ca().certificate}
    result = send_bundle(tmp_path, grants, UrlSettings(**{**vars(use), **changes}))
    assert result.code == code
    assert store.direct.list_objects_v2(Bucket=store.bucket)["KeyCount"] == 0
    assert ("127.0.0.1:1" in result.report["message"]) == ("proxy" in changes)


@pytest.fixture
def proxy() -> Iterator[ConnectProxy]:
    with connect_proxy() as proxy:
        yield proxy


def test_store_proxy_overrides_the_node_proxy(store: PrivateStore, proxy: ConnectProxy, tmp_path: Path) -> None:
    grants = store.grants(proxy=proxy.url)
    result = send_bundle(tmp_path, grants, grants.url_use("bundle"), https_proxy="http://127.0.0.1:1")
    assert result.exit_code == 0, result
    assert set(proxy.targets) == {store.proxy.url.removeprefix("https://")}


@pytest.mark.parametrize("shell", ["dash", "busybox"])
def test_restore_download_uses_the_same_ca_and_proxy(
    store: PrivateStore, proxy: ConnectProxy, tmp_path: Path, shell: Shell
) -> None:
    """Other backup tools use the store's CA for backups but forget it for restores."""
    raw = b"x" * 512
    raw += hashlib.sha256(raw).digest()
    compressed = subprocess.run(["zstd", "-q", "-c"], input=raw, capture_output=True, check=True, timeout=30).stdout
    store.direct.put_object(Bucket=store.bucket, Key="snapshot", Body=compressed)
    grants = store.grants(proxy=proxy.url)
    node = RestoreNode(tmp_path / "node", shell)
    url = {"snapshot_url": grants.read_url("snapshot", expires_s=60).get_secret_value()}
    values = {"sha256": raw[-32:].hex(), "raw_size": str(len(raw)), "compression": "zstd"}
    assert node.run("fetch", url, **values).code == "download_untrusted"
    assert node.run_ok("fetch", url, **values, **script_variables(grants.url_use("snapshot"))) == {"bytes": len(raw)}
    assert (node.keep / "snapshot.db").read_bytes() == raw
    assert proxy.targets

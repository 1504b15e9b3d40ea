"""K3s and RKE2 have no etcdctl, so our scripts query etcd over HTTP.

A real member with TLS must return the same results over HTTP as it does to a gRPC client.
"""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from holdfast.common import node_scripts as node
from holdfast.runtime.workstation.etcd_binaries import etcd_version
from holdfast_emulator.etcd_cluster import LocalEtcd


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalEtcd]:
    with LocalEtcd.start(tmp_path_factory.mktemp("etcd"), members=1) as cluster:
        cluster.writer().put_many([(b"/registry/a", b"1"), (b"/registry/b", b"2")])
        yield cluster


@pytest.fixture
def data_dir(etcd: LocalEtcd, tmp_path: Path) -> Path:
    """The parts of a server's data directory that a request needs."""
    tls, configuration = tmp_path / "server/tls/etcd", tmp_path / "server/db/etcd/config"
    for path in (tls, configuration.parent):
        path.mkdir(parents=True)
    configuration.write_text(f"listen-client-urls: {etcd.endpoints[0]}\n")
    for name, secret in {"server-ca.crt": "ca", "client.crt": "cert", "client.key": "key"}.items():
        (tls / name).write_text(getattr(etcd.tls, secret).get_secret_value())
    return tmp_path


def etcd_http(data_dir: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    script = (
        f'data={data_dir} product=k3s\n{node.script("processes")}{node.script("k3s/functions/k3s")}\netcd_http "$@"'
    )
    return subprocess.run(["sh", "-c", script, "sh", *arguments], capture_output=True, text=True, check=False)


def test_status_and_members_match_those_of_the_grpc_client(etcd: LocalEtcd, data_dir: Path) -> None:
    (status,) = etcd.client().facts().statuses
    response = json.loads(etcd_http(data_dir, "maintenance/status").stdout)
    assert int(response["header"]["member_id"]) == int(status.member_id, 16)
    (member,) = json.loads(etcd_http(data_dir, "cluster/member/list").stdout)["members"]
    assert int(member["ID"]) == int(status.member_id, 16)


def test_hash_is_returned_by_releases_that_support_the_request(etcd: LocalEtcd, data_dir: Path) -> None:
    (status,) = etcd.client().facts().statuses
    result = etcd_http(data_dir, "maintenance/hashkv", json.dumps({"revision": str(status.revision)}))
    if etcd_version() == "3.5.1":
        assert (result.returncode, result.stdout) == (1, "")
    else:
        assert json.loads(result.stdout)["hash"] == etcd.client().hash_kv(etcd.endpoints[0], status.revision).hash


def test_connection_errors_use_the_wording_of_etcdctl(data_dir: Path) -> None:
    """runs/rules/etcdctl.py classifies errors by this wording."""
    configuration = data_dir / "server/db/etcd/config"
    original = configuration.read_text()
    configuration.write_text("listen-client-urls: https://127.0.0.1:1\n")
    assert "connection refused" in etcd_http(data_dir, "maintenance/status").stderr
    configuration.write_text("name: x\n")
    assert "no https client URL" in etcd_http(data_dir, "maintenance/status").stderr
    configuration.write_text(original)
    (data_dir / "server/tls/etcd/server-ca.crt").write_text((data_dir / "server/tls/etcd/client.crt").read_text())
    assert "x509" in etcd_http(data_dir, "maintenance/status").stderr
